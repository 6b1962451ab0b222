//! The `cairn` command: one module for each subcommand. Each returns its result or a [`Failure`];
//! this module prints it and sets the exit code.
//!
//! These modules are shared by the subcommands:
//!
//! * `console` prints results and progress, handles Ctrl-C, and parses numbers as people type them.
//! * `context` has the profile, the client with its error messages, and names and dates in flags.
//! * `help` has the groups of `cairn --help`, and the notes and examples of each command.
//! * `signing` has the flags of a transaction whose keys may be on several machines.
//! * `admin_port` sends requests to a node's admin port.
//! * `validator_config` reads a validator's configuration.

#[macro_use]
mod console;

mod accounts;
mod admin_port;
mod archive;
mod asset;
mod attest;
mod authority;
mod backup;
mod bigchaindb;
mod certified;
mod class;
mod context;
mod custody;
mod dev;
mod doctor;
mod erase;
mod erasure;
mod escrow;
mod federation;
mod first_access;
mod gateway;
mod group;
pub mod help;
mod key;
mod ledger;
mod link;
mod manual;
mod node;
mod observer;
mod openapi;
mod policy;
mod private_files;
mod query;
mod reader;
mod record;
mod signing;
mod sink;
mod status;
mod support;
mod swap;
mod tikv;
mod top;
mod transactions;
mod trust;
mod validator_config;
mod verify;
mod watch;

use std::{io::Write, path::PathBuf};

use cairn_base::exit::{ExitCode, Failure};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use rustix::process::Signal;
use tokio::signal::unix::{SignalKind, signal};

use self::{print::Printed, profile::Profile};
use crate::{
    console::{Output, print},
    context::{Context, profile},
    dev::{genesis, logs},
};

/// A blockchain database that several organisations run together.
#[derive(Debug, Parser)]
#[command(name = "cairn", version, propagate_version = true)]
struct Cli {
    /// Format of results [default: table]
    #[arg(
        short,
        long,
        global = true,
        value_enum,
        ignore_case = true,
        env = "CAIRN_OUTPUT",
        hide_env = true
    )]
    output: Option<Format>,
    /// File with default settings; see cairn profile --help
    #[arg(long, global = true, value_name = "FILE", env = "CAIRN_PROFILE", hide_env = true)]
    profile: Option<PathBuf>,
    #[command(subcommand)]
    command: Command,
}

/// The values of `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// For people.
    Table,
    /// For programs: one JSON value on stdout; for lists, one value a line.
    Json,
    /// For spreadsheets; only balance, statement, asset holders and asset supply.
    Csv,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one validator or observer
    Node(node::Arguments),
    /// Run a federation on this machine, to try it out
    Dev(dev::Arguments),
    /// Generate and show keys
    #[command(subcommand)]
    Key(key::Command),
    /// Create, transfer and show assets
    #[command(subcommand)]
    Asset(asset::Command),
    /// Declare classes: who may issue a kind of asset, and which data it has
    #[command(subcommand)]
    Class(class::Command),
    /// Read, update and delete records: assets whose data changes
    #[command(subcommand)]
    Record(record::Command),
    /// Freeze, reassign and withdraw assets, as the authority of their class
    #[command(subcommand)]
    Authority(authority::Command),
    /// Record who has physical custody of an asset
    #[command(subcommand)]
    Custody(custody::Command),
    /// Exchange assets with another key, all or nothing
    #[command(subcommand)]
    Swap(swap::Command),
    /// Set an amount aside that its receiver can claim until a deadline
    #[command(subcommand)]
    Escrow(escrow::Command),
    /// Make, revoke and list attestations: signed claims about an asset or a key
    #[command(subcommand)]
    Attest(attest::Command),
    /// Manage the keys that decrypt sealed fields, and add readers
    #[command(subcommand)]
    Reader(reader::Command),
    /// Decrypt the sealed fields of a transaction
    Open(reader::Open),
    /// Remove the data of transactions from all validators, for ever
    Erase(erase::Arguments),
    /// List erasures, and verify that the validators have carried them out
    #[command(subcommand)]
    Erasure(erasure::Command),
    /// Commit several transactions together, all or none
    #[command(subcommand)]
    Group(group::Command),
    /// Show a key's balance of each asset, now or at a date
    Balance(accounts::BalanceArguments),
    /// Show the movements of a key between two dates, with opening and closing balance
    Statement(accounts::statement::Arguments),
    /// Send, co-sign and look up transactions, and fetch their receipts
    #[command(name = "tx", subcommand)]
    Transactions(transactions::Command),
    /// Find assets and outputs by their fields or words
    #[command(subcommand)]
    Query(query::Command),
    /// Print transactions and blocks as they are decided
    Watch(watch::Arguments),
    /// Copy the ledger into PostgreSQL, or send its events to a webhook or NATS
    #[command(subcommand)]
    Sink(Box<sink::Command>),
    /// Serve a plain HTTP API that signs for the accounts of one organisation
    Gateway(Box<gateway::Arguments>),
    /// Show height and readiness of validators
    Status(status::Arguments),
    /// Monitor a federation on one screen
    Top(top::Arguments),
    /// Show the logs of the validators of cairn dev
    Logs(logs::Arguments),
    /// Collect logs, status and configuration for a bug report, without secrets
    Support(support::Arguments),
    /// Check and repair the files of a stopped validator
    Doctor(doctor::Arguments),
    /// List a ledger's data in TiKV, and delete data that no node needs
    #[command(subcommand)]
    Tikv(tikv::Command),
    /// Write the ledger of a stopped validator into a file
    Export(ledger::Export),
    /// Create a data directory from an exported ledger, or import a BigchainDB network
    Import(ImportCommand),
    /// Back up the blocks of a running validator, and restore them
    #[command(subcommand)]
    Backup(backup::Command),
    /// Create, show and check the genesis, the document that founds a chain
    #[command(subcommand)]
    Genesis(genesis::Command),
    /// Found a federation, change its validators, upgrade or recover it
    #[command(subcommand)]
    Federation(federation::Command),
    /// Admit and set up observers, which follow the chain without a vote
    #[command(subcommand)]
    Observer(observer::ObserverCommand),
    /// Show or vote on who may create assets and classes
    #[command(subcommand)]
    Policy(policy::Command),
    /// Link this ledger with others, so that assets can move between them
    #[command(subcommand)]
    Link(link::LinkCommand),
    /// Show moves between ledgers; cairn asset move starts one
    #[command(subcommand)]
    Move(link::moves::MoveCommand),
    /// Make and check a trust file, against which proofs are verified
    #[command(subcommand)]
    Trust(trust::Command),
    /// Print a digest: a fingerprint of all blocks so far
    Digest(verify::digest::DigestArguments),
    /// Verify receipts, digests, certified reads, attached files and exported ledgers
    #[command(subcommand)]
    Verify(verify::Command),
    /// Print the OpenAPI document of API v2
    Openapi,
    /// Show or store default settings: URLs, key, output format
    #[command(subcommand)]
    Profile(profile::Command),
    /// Show the version of this program
    Version,
    /// Print the completions for a shell
    Completions(manual::Completions),
    /// Write the manual pages
    Man(manual::Man),
}

/// The name of the subcommand comes before that of a file.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
struct ImportCommand {
    #[command(subcommand)]
    source: Option<ImportSource>,
    #[command(flatten)]
    ledger: Option<ledger::Import>,
}

#[derive(Debug, Subcommand)]
enum ImportSource {
    /// Send the transactions of a BigchainDB 2.x network to a federation
    Bigchaindb(bigchaindb::Arguments),
}

/// The clap definition of all commands and flags, with their help.
pub fn command() -> clap::Command {
    help::attach(Cli::command())
}

/// Makes writes beyond the limit on the size of a file fail, as on a full disk. By default the signal
/// ends the process, without a word.
fn outlive_file_size_limit() -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _within = runtime.enter();
    // The handler stays when this is dropped.
    signal(SignalKind::from_raw(Signal::XFSZ.as_raw())).map(drop)
}

/// Parses and runs the command line of this process.
pub fn main() -> ExitCode {
    // Without the handler everything else works.
    let _ = outlive_file_size_limit();
    let mut program = command();
    let parsed = program.try_get_matches_from_mut(std::env::args_os()).and_then(|mut matches| {
        Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut program))
    });
    let cli = match parsed {
        Ok(cli) => cli,
        Err(error) => {
            // clap returns `--help` and `--version` as errors too; their exit code is 0.
            let code = if error.use_stderr() { ExitCode::Usage } else { ExitCode::Ok };
            let _ = error.print();
            return code;
        }
    };
    match run(cli) {
        Ok(()) => ExitCode::Ok,
        Err(failure) => {
            // Unlike `eprintln!`, this does not panic when stderr is closed.
            let _ = writeln!(std::io::stderr(), "cairn: {failure}");
            failure.code
        }
    }
}

fn run(cli: Cli) -> Result<(), Failure> {
    let Cli { output, profile: profile_flag, command } = cli;
    // A validator has its own configuration file; an invalid profile must not stop it.
    let profile = match &command {
        Command::Node(_)
        | Command::Dev(_)
        | Command::Logs(_)
        | Command::Version
        | Command::Completions(_)
        | Command::Man(_)
        | Command::Profile(profile::Command::Init { .. }) => Profile::default(),
        _ => Profile::load(profile_flag.as_deref())?,
    };
    let is_csv = output == Some(Format::Csv);
    let output = match output {
        None => profile.output().unwrap_or(Output::Table),
        Some(Format::Csv) if !has_csv(&command) => {
            let why = "only cairn balance, cairn statement, cairn asset holders and cairn asset supply \
                       print CSV: use --output json or table";
            return Err(Failure::new(ExitCode::Usage, why));
        }
        Some(Format::Table | Format::Csv) => Output::Table,
        Some(Format::Json) => Output::Json,
    };
    let context = Context { output, is_csv, profile, profile_flag };
    if writes_ledger_data(&command) {
        private_files::make_all_private();
    }
    let printed = execute(command, &context)?;
    let text = printed.text(output);
    // The command may have changed the ledger, so the error contains its result.
    print::out(&text).map(|_| ()).map_err(|failure| Failure {
        message: format!("{failure}:\n{}", text.trim_end()),
        ..failure
    })
}

fn writes_ledger_data(command: &Command) -> bool {
    use Command::{Backup, Doctor, Export, Import, Node, Sink};
    matches!(command, Node(_) | Backup(_) | Export(_) | Import(_) | Doctor(_) | Sink(_))
}

fn has_csv(command: &Command) -> bool {
    use asset::Command::{Holders, Supply};
    matches!(
        command,
        Command::Balance(_) | Command::Statement(_) | Command::Asset(Holders(_) | Supply(_))
    )
}

fn version() -> Printed {
    let version = env!("CARGO_PKG_VERSION");
    Printed::fields(&[("cairn", version.to_owned())], serde_json::json!({ "cairn": version }))
}

fn execute(command: Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Node(arguments) => node::run(&arguments),
        Command::Dev(arguments) => dev::run(&arguments, context.output),
        Command::Key(command) => key::run(command, context),
        Command::Reader(command) => reader::run(&command, context),
        Command::Open(arguments) => reader::open(&arguments, context),
        Command::Genesis(command) => genesis::run(command),
        Command::Federation(command) => federation::run(command, context),
        Command::Asset(command) => asset::run(command, context),
        Command::Class(command) => class::run(&command, context),
        Command::Record(command) => record::run(&command, context),
        Command::Authority(command) => authority::run(&command, context),
        Command::Custody(command) => custody::run(&command, context),
        Command::Swap(command) => swap::run(&command, context),
        Command::Escrow(command) => escrow::run(&command, context),
        Command::Attest(command) => attest::run(&command, context),
        Command::Group(command) => group::run(&command, context),
        Command::Balance(arguments) => accounts::balance(&arguments, context),
        Command::Statement(arguments) => accounts::statement::run(&arguments, context),
        Command::Transactions(command) => transactions::run(&command, context),
        Command::Status(arguments) => status::run(&arguments, context),
        Command::Top(arguments) => top::run(&arguments, context),
        Command::Query(command) => query::run(&command, context),
        Command::Watch(arguments) => watch::run(&arguments, context),
        Command::Sink(command) => sink::run(*command, context),
        Command::Gateway(arguments) => gateway::run(*arguments, context),
        Command::Logs(arguments) => logs::run(&arguments, context.output),
        Command::Support(arguments) => support::run(&arguments, context),
        Command::Version => Ok(version()),
        Command::Tikv(command) => tikv::run(command),
        Command::Doctor(arguments) => doctor::run(&arguments, context.output),
        Command::Export(arguments) => ledger::export(&arguments),
        Command::Import(ImportCommand {
            source: Some(ImportSource::Bigchaindb(arguments)),
            ..
        }) => bigchaindb::run(&arguments, context),
        Command::Import(ImportCommand { ledger, .. }) => {
            ledger::import(&ledger.expect("required without a subcommand"))
        }
        Command::Backup(command) => backup::run(&command, context),
        Command::Observer(command) => observer::run(&command, context),
        Command::Erase(arguments) => erase::run(&arguments, context),
        Command::Erasure(command) => erasure::run(&command, context),
        Command::Policy(command) => policy::run(&command, context),
        Command::Link(command) => link::run(&command, context, |file| Ok(trust::read(file)?.0)),
        Command::Move(command) => link::moves::run(&command, context),
        Command::Trust(command) => trust::run(&command, context),
        Command::Digest(arguments) => verify::digest::print(&arguments, context),
        Command::Verify(command) => verify::run(&command, context),
        Command::Profile(command) => profile::run(&command, context),
        Command::Completions(arguments) => Ok(manual::completions(&arguments)),
        Command::Man(arguments) => manual::man(&arguments),
        Command::Openapi => Ok(openapi::run()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_clap_definition_is_valid() {
        command().debug_assert();
    }

    /// A command line, whether it is valid, and why.
    #[rustfmt::skip]
    const LINES: &[(&str, bool, &str)] = &[
        ("cairn dev",                                                        true,  "all defaults"),
        ("cairn key replace --key a.key --successor b.key",                  true,  "a replacement"),
        ("cairn key replace --key a.key",                                    false, "no successor"),
        ("cairn asset allowance give EUR 5 --spender KEY --deadline 1d",     true,  "an allowance"),
        ("cairn asset allowance give EUR 5 --spender KEY",                   false, "it needs an end"),
        ("cairn asset allowance list",                                       false, "whose?"),
        ("cairn dev --gateway 127.0.0.1:9980",                               true,  "with a gateway"),
        ("cairn gateway --config g.toml --listen localhost:1",               true,  "it serves"),
        ("cairn gateway --listen 9980",                                      false, "no address"),
        ("cairn gateway export treasury",                                    false, "no file for the key"),
        ("cairn dev --validators 7 --data-dir d --base-port 1 --order memory",   true,  "all flags"),
        ("cairn dev --validators 0",                                         false, "nobody"),
        ("cairn dev --validators 129",                                       false, "too many"),
        ("cairn node --config c.toml --log debug --api 127.0.0.1:1",         true,  "flags over the file"),
        ("cairn node --config c.toml --create-keys --log-format json",       true,  "in Kubernetes"),
        ("cairn node --config c.toml --create-keys=false",                   true,  "a flag against the file"),
        ("cairn node --config c.toml --log-format xml",                      false, "no such format"),
        ("cairn node",                                                       false, "no configuration"),
        ("cairn key new --output json",                                      true,  "the format after the command"),
        ("cairn --output JSON key new",                                      true,  "in capitals"),
        ("cairn --output yaml key new",                                      false, "no such format"),
        ("cairn key show a.key --private",                                   true,  "the private half on demand"),
        ("cairn key api --name alice",                                       true,  "a key for the API"),
        ("cairn genesis new --name n --validator name=a,consensus_key=x,member_key=y --out g", false, "keys that are none"),
        ("cairn asset create --key k --data {}",                             true,  "the least"),
        ("cairn asset create --key k --data {} --idempotent --amount 1,000,000", true, "the same asset each time"),
        ("cairn asset create --key k --data {} --amount 1,000",              false, "a thousand, or one"),
        ("cairn asset create --key k",                                       false, "no data"),
        ("cairn asset create --data {}",                                     true,  "the key is the profile's"),
        ("cairn asset transfer --key k --asset zz --to x",                   false, "no id"),
        ("cairn class create KWH --reissuable",                                true,  "a name in any case"),
        ("cairn class create a/b",                                             false, "no name of a class"),
        ("cairn class create a --immutable --threshold 1",                     false, "of whom?"),
        ("cairn class create kwh --decimals 3 --unique plant+month --expires-field until", true,  "a register"),
        ("cairn class create kwh --decimals 19",                                false, "too fine"),
        ("cairn class create car --records --unique-optional plate --compare exact --home s", true,  "only an optional field"),
        ("cairn class create car --compare looks",                              false, "which values?"),
        ("cairn class update car --records",                                    false, "it never changes"),
        ("cairn class update kwh --authority-may freeze,withdraw --one-share=false", true,  "a power less"),
        ("cairn class update kwh --authority-may mint",                         false, "no such power"),
        ("cairn authority freeze --asset stone/A-17 --reason stolen",           true,  "an asset"),
        ("cairn authority freeze --asset stone/A-17",                           false, "why?"),
        ("cairn authority unfreeze --class kwh --reason over",                  false, "which key?"),
        ("cairn authority show --asset kwh --class kwh --owner KEY",            false, "an asset, or a key"),
        ("cairn authority show --class kwh --owner KEY",                        true,  "a key"),
        ("cairn authority show",                                                false, "of what?"),
        ("cairn authority withdraw --asset kwh --owner KEY --amount 0.5 --reason r", true,  "a part"),
        ("cairn authority reassign --asset kwh --owner KEY --reason r",          false, "to whom?"),
        ("cairn record update car/W1 --revision 1 --data @car.json",            true,  "by its name"),
        ("cairn record update car/W1 --data {}",                                false, "which revision was read?"),
        ("cairn record delete car/W1 --revision 0",                             false, "they count from 1"),
        ("cairn record accept car/W1 car/W2",                                   true,  "several records"),
        ("cairn class create car --editor KEY",                                 false, "only records have editors"),
        ("cairn class replace-authority bond --yes",                            false, "by which keys?"),
        ("cairn record history car/W1 --since 2026-12-01",                      true,  "a period"),
        ("cairn record list --class car --sort -asset.km",                      true,  "like a query"),
        ("cairn custody hand-over --asset stone/A-17",                          false, "to whom?"),
        ("cairn asset issue KWH 5000 --deadline 1h",                              true,  "by its class"),
        ("cairn asset issue KWH",                                              false, "how much?"),
        ("cairn asset create --data {} --parent ore/7",                        false, "only in a group"),
        ("cairn swap accept o.json --give EUR:9000",                           false, "for what?"),
        ("cairn attest asset diamond/A-17",                                    false, "states nothing"),
        ("cairn federation members --at-height 7",                           true,  "who votes"),
        ("cairn federation propose remove a --key k",                        true,  "one less"),
        ("cairn federation propose power a 0 --key k",                       false, "that removes it"),
        ("cairn federation propose add a --key k",                           false, "without keys"),
        ("cairn federation recover --admin a:1,b:1",                         true,  "makes the document"),
        ("cairn federation recover",                                         false, "of which validators?"),
        ("cairn federation recover sign r.json --key k",                     true,  "approves it"),
        ("cairn federation recover apply a.json b.json --admin a:1",         true,  "signed apart"),
        ("cairn backup create --to s3://b/p --admin a:1,b:1 --result r",     true,  "for programs"),
        ("cairn backup restore b --to-time 2026-12-20 --to-height 7 --data d", false, "until when?"),
        ("cairn backup delete b",                                            false, "unconfirmed"),
        ("cairn verify receipt r.json --genesis g.json",                     true,  "offline"),
        ("cairn verify receipt r.json --trust t.json",                       true,  "with a trust file"),
        ("cairn tx receipt --block 7 --index 1 --checkpoint 3",              true,  "a place"),
        ("cairn tx receipt --block 7",                                       false, "which of its transactions?"),
        ("cairn trust add t.json --recovery 76",                             false, "without the block's id"),
        ("cairn digest --save-proof p.json",                                 true,  "on the node's word"),
        ("cairn verify digest cairn-digest:1",                               false, "no digest"),
        ("cairn verify receipt r.json --trust t.json --proof p.json",        false, "a proof without its digest"),
        ("cairn verify receipt r.json",                                      false, "against what?"),
        ("cairn verify receipt a.json b.json - --genesis g.json",            true,  "several, one of them piped"),
        ("cairn verify file a.pdf --trust t.json --receipt r.json",          true,  "a file, offline"),
        ("cairn verify file a.pdf --trust t --receipt r --asset kwh",        false, "two sources"),
        ("cairn tx certify signed.json --trust t.json",                      true,  "the receipt of an expiry"),
        ("cairn verify receipt --genesis g.json",                            false, "no receipt"),
        ("cairn asset transfer --key k --asset 0101010101010101010101010101010101010101010101010101010101010101", false, "to nobody"),
        ("cairn asset list",                                                 true,  "what the profile's key holds"),
        ("cairn balance --asset KWH --at 2026-12-31 -o csv",                  true,  "at the end of a day"),
        ("cairn asset holders KWH --at 2026-12-31 --as-of 7",                 false, "a date, or a height"),
        ("cairn statement --since 2026-12-01 --until 2026-12-31",             true,  "a month"),
        ("cairn tx send - --wait accepted --batch 10",                       true,  "from a pipe"),
        ("cairn tx send f --batch 1001",                                     false, "more than the API takes"),
        ("cairn tx send f --wait forever",                                   false, "no such thing to wait for"),
        ("cairn tx list",                                                    false, "of what?"),
        ("cairn query assets --sort -asset.price --limit 5 --as-of 7 --explain", true, "all flags"),
        ("cairn query assets --all --limit 5",                               false, "all, or five"),
        ("cairn query outputs --spent --unspent",                            false, "neither, or both"),
        ("cairn query assets --since 2026-12-01 --until 2026-12-31 -o json", true, "by date"),
        ("cairn query assets --since yesterday",                             false, "when?"),
        ("cairn doctor --config c.toml -o json",                             true,  "a stopped validator"),
        ("cairn tikv list --config c.toml",                                   true,  "the prefix of a node"),
        ("cairn tikv delete gold/v-bob/ --pd a:1,b:1 --yes",                  true,  "a former validator"),
        ("cairn tikv delete gold// --pd a:1 --yes",                           false, "a name is missing"),
        ("cairn tikv delete gold --yes",                                      false, "in which TiKV?"),
        ("cairn tikv list gold --pd a:1 --ca-file ca.pem",                    false, "TLS needs three files"),
        ("cairn doctor",                                                     false, "whose files?"),
        ("cairn dev stop --data-dir d",                                          true,  "from another terminal"),
        ("cairn dev --validators 7 stop",                                    false, "start, or stop?"),
        ("cairn logs validator-1 --follow",                                  true,  "of one"),
        ("cairn asset import a.csv --key k --field a=b.c --dry-run",         true,  "a table"),
        ("cairn asset import a.csv --class c --amount-column n",             true,  "amounts by row"),
        ("cairn asset import a.csv --amount-column n --amount 2",            false, "which amount?"),
        ("cairn policy vote --assets any --nobody-makes-classes",            true,  "both parts"),
        ("cairn policy vote --anybody-makes-classes --nobody-makes-classes", false, "who?"),
        ("cairn observer revoke auditor --key k",                            true,  "by name"),
        ("cairn observer admit auditor --key k",                             false, "which key?"),
        ("cairn policy vote --key k",                                        false, "for what?"),
        ("cairn query text assets words",                                    true,  "by words"),
        ("cairn query text blocks words",                                    false, "blocks have none"),
        ("cairn watch --from 3:1 --operation create --operation TRANSFER",   true,  "two kinds"),
        ("cairn sink postgres --once --trust t.json --listen 9988",          true,  "a port alone"),
        ("cairn sink nats --server nats://a --name a/b",                     false, "no name of a sink"),
        ("cairn watch --events votes",                                       false, "no such events"),
        ("cairn status --url http://a --url http://b --ca c.pem --api-key k", true, "several"),
        ("cairn top --admin 127.0.0.1:9986,[::1]:1 --admin http://a:2/ --interval 0.5", true, "three of them"),
        ("cairn top --once --output json",                                   true,  "those of cairn dev"),
        ("cairn top --admin localhost",                                      false, "at which port?"),
        ("cairn top --interval 0",                                           false, "all the time"),
        ("cairn top --interval 3601",                                        false, "never"),
        ("cairn top --interval NaN",                                         false, "when?"),
        ("cairn export --config c --out -",                                  true,  "into a pipe"),
        ("cairn import f --genesis g --data-dir d",                              true,  "the least"),
        ("cairn import f --data-dir d",                                          false, "whom to trust?"),
        ("cairn import",                                                     false, "what?"),
        ("cairn import bigchaindb http://old:9984/api/v1/ --from 7",         true,  "another network"),
        ("cairn import bigchaindb",                                          false, "from where?"),
        ("cairn import bigchaindb --genesis g --data-dir d",                     false, "that is a file: ./bigchaindb"),
        ("cairn profile init --url https://a",                               true,  "one URL"),
        ("cairn completions fish",                                           true,  "a shell"),
        ("cairn completions cmd",                                            false, "no shell"),
        ("cairn man d",                                                      true,  "a directory"),
        ("cairn",                                                            false, "nothing to do"),
    ];

    #[test]
    fn command_lines_parse_or_are_rejected() {
        let key = "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD";
        for (line, fine, why) in LINES {
            let parsed =
                Cli::try_parse_from(line.split(' ').map(|it| if it == "KEY" { key } else { it }));
            assert_eq!(parsed.is_ok(), *fine, "{why}: {line}");
        }
    }
}
