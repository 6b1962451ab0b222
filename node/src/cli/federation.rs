//! `cairn federation`: shows the validators of a chain, and changes them by elections.

mod machines;
mod recover;

use std::{collections::BTreeMap, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    federation::Member,
    genesis::{PROTOCOLS, Validator},
    ids::{ChainId, PublicKey, TransactionId},
    transaction::{Parsed, build, claimed_id},
    upgrade::approval,
};
use clap::{Args, Subcommand};
use serde::Deserialize;

use super::{
    Context,
    asset::{Sending, send, signers},
    client::{Client, text},
    json::Json,
    pasted::pasted,
    print::{Printed, table},
    profile::{Connection, Signer},
};
use crate::{exit::Failure, node::RunningMembers};

/// How long after a start or a change a validator may take to learn which others vote.
const VOTING_WITHIN: Duration = Duration::from_secs(15);

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Begin a federation on machines of several members
    #[command(
        after_help = "The file that it writes goes from member to member, by mail for instance. It has only \
        public keys and addresses.\n\nExample:\n  \
        cairn federation init bikes --as alice --address alice.example"
    )]
    Init(machines::Init),
    /// Take part in a federation, and configure the validator once all members are in the file
    #[command(after_help = "Examples:\n  \
        cairn federation join bikes.federation --as bob --address bob.example    adds Bob, who sends the file on\n  \
        cairn federation join bikes.federation                                   when all are in it")]
    Join(machines::Join),
    /// Show the validators with their keys and voting power
    #[command(after_help = "Example:\n  cairn federation members --at-height 1200")]
    Members {
        /// The block on which they vote [default: the next one]
        #[arg(long, value_name = "HEIGHT")]
        at_height: Option<u64>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Show open elections and the votes for them
    #[command(after_help = "Example:\n  cairn federation elections --output json")]
    Elections {
        #[command(flatten)]
        connection: Connection,
    },
    /// Propose to add, change or remove a validator, and vote for it
    #[command(subcommand)]
    Propose(Propose),
    /// Vote for an election
    #[command(after_help = "Example:\n  cairn federation approve ELECTION --key member.key")]
    Approve {
        /// Id of the election
        #[arg(value_parser = pasted::<TransactionId>)]
        election: TransactionId,
        #[command(flatten)]
        member: Signing,
    },
    /// Approve the next protocol
    #[command(
        after_help = "The chain changes when members with more than two thirds of the voting power have approved, and all\n\
        validators run a program that supports it. There is no way back. `cairn status` says what is missing.\n\n\
        Example:\n  cairn federation upgrade --key member.key"
    )]
    Upgrade(Signing),
    /// Continue after too many validators have lost their consensus keys for a quorum
    #[command(
        after_help = "Start every validator that is left, those that lost their volumes with an empty one. The document names\n\
        the last block and the new consensus keys. Members with more than two thirds of the voting power sign it\n\
        with their member keys, on one machine after the other or each a copy.\n\n\
        Examples:\n  \
        cairn federation recover --admin alice:9986,bob:9986,carol:9986,dave:9986\n  \
        cairn federation recover sign recovery.json --key member.key\n  \
        cairn federation recover apply recovery.json --admin alice:9986"
    )]
    Recover(recover::Recover),
}

#[derive(Debug, Subcommand)]
pub(super) enum Propose {
    /// Add a validator, or replace the keys of one
    #[command(
        after_help = "The new validator prints its keys when it starts, and follows the chain from then on.\n\n\
        Example:\n  \
        cairn federation propose add erin --consensus-key KEY --member-key KEY \\\n    \
        --address erin.example:9987 --key member.key"
    )]
    Add {
        /// Name of the validator
        name: String,
        /// Public key with which it votes on blocks
        #[arg(long, value_name = "KEY", value_parser = pasted::<PublicKey>)]
        consensus_key: PublicKey,
        /// Public key with which it connects to others and votes in elections
        #[arg(long, value_name = "KEY", value_parser = pasted::<PublicKey>)]
        member_key: PublicKey,
        /// Where other validators connect to it
        #[arg(long, value_name = "HOST[:PORT]", value_parser = machines::with_port)]
        address: String,
        /// Voting power
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
        power: u64,
        #[command(flatten)]
        member: Signing,
    },
    /// Change the voting power of a validator
    #[command(after_help = "Example:\n  cairn federation propose power erin 2 --key member.key")]
    Power {
        /// Name of the validator
        name: String,
        /// Its new voting power
        #[arg(value_parser = clap::value_parser!(u64).range(1..))]
        power: u64,
        #[command(flatten)]
        member: Signing,
    },
    /// Remove a validator
    #[command(after_help = "Example:\n  cairn federation propose remove erin --key member.key")]
    Remove {
        /// Name of the validator
        name: String,
        #[command(flatten)]
        member: Signing,
    },
}

/// Who signs, and where it is sent.
#[derive(Debug, Args)]
pub(super) struct Signing {
    /// `--key` is the member key of a validator.
    #[command(flatten)]
    signer: Signer,
    /// Cast the last vote even if the validators that run are no quorum after the change
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    sending: Sending,
    #[command(flatten)]
    connection: Connection,
}

/// The answer of `GET /api/v2/validators`.
#[derive(Deserialize)]
struct Validators {
    height: u64,
    total_power: u64,
    quorum: u64,
    validators: Vec<Validator>,
    #[serde(default)]
    addresses: BTreeMap<String, String>,
}

/// The part of `GET /api/v2/status` that is about the chain.
#[derive(Deserialize)]
struct ChainFields {
    chain_id: ChainId,
    /// Missing in the answers of programs that know only protocol 1.
    protocol: Option<u16>,
    #[serde(default)]
    voting_validators: Vec<String>,
    #[serde(default)]
    joining: BTreeMap<String, PublicKey>,
}

/// The answer of `GET /api/v2/elections`.
#[derive(Deserialize)]
struct OpenElections {
    quorum: u64,
    elections: Vec<OpenElection>,
}

#[derive(Deserialize)]
struct OpenElection {
    id: TransactionId,
    proposer: PublicKey,
    validator: Validator,
    address: String,
    votes: u64,
}

pub(super) fn run(command: Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Init(arguments) => machines::init(&arguments),
        Command::Join(arguments) => machines::join(&arguments),
        Command::Members { at_height, connection } => {
            members(&Client::new(&connection, context)?, at_height)
        }
        Command::Elections { connection } => elections(&Client::new(&connection, context)?),
        Command::Propose(Propose::Add {
            name,
            consensus_key,
            member_key,
            address,
            power,
            member,
        }) => {
            let validator = Validator { name, consensus_key, member_key, power };
            propose(&member, context, |_| Ok((validator, Some(address))))
        }
        Command::Propose(Propose::Power { name, power, member }) => {
            propose(&member, context, |known| {
                Ok((Validator { power, ..find(known, &name)? }, None))
            })
        }
        Command::Propose(Propose::Remove { name, member }) => propose(&member, context, |known| {
            Ok((Validator { power: 0, ..find(known, &name)? }, None))
        }),
        Command::Upgrade(member) => upgrade(&member, context),
        Command::Recover(command) => recover::run(&command, context),
        Command::Approve { election, member } => {
            let client = Client::new(&member.connection, context)?;
            let election = client.transaction(&election)?;
            match open_election(&client, election.id())? {
                Some(_) => approve(&client, &election, &member, context),
                None => ended(&client, &election),
            }
        }
    }
}

fn find(known: &[Validator], name: &str) -> Result<Validator, Failure> {
    let found = known.iter().find(|validator| validator.name == name).cloned();
    found.ok_or_else(|| {
        let names: Vec<_> = known.iter().map(|validator| validator.name.as_str()).collect();
        Failure::general(format!("no validator is named {name}: there are {}", names.join(", ")))
    })
}

fn validators(client: &Client, height: Option<u64>) -> Result<(Validators, Json), Failure> {
    let query = height.map_or(String::new(), |height| format!("?height={height}"));
    let answer = client.get(&format!("/api/v2/validators{query}"))?.success()?.json()?;
    let read = serde_json::from_str(&answer.to_string()).map_err(Failure::general)?;
    Ok((read, answer))
}

/// An election that is open, and the votes that it needs.
fn open_election(
    client: &Client,
    id: TransactionId,
) -> Result<Option<(OpenElection, u64)>, Failure> {
    let open = open_elections(client)?;
    Ok(open.elections.into_iter().find(|it| it.id == id).map(|it| (it, open.quorum)))
}

fn open_elections(client: &Client) -> Result<OpenElections, Failure> {
    let answer = client.get("/api/v2/elections")?.success()?.json()?;
    serde_json::from_str(&answer.to_string()).map_err(Failure::general)
}

fn members(client: &Client, height: Option<u64>) -> Result<Printed, Failure> {
    let (Validators { height, total_power, quorum, validators, addresses }, json) =
        validators(client, height)?;
    let mut rows = vec![
        ["name", "power", "consensus key", "member key", "address"].map(str::to_owned).to_vec(),
    ];
    rows.extend(validators.into_iter().map(|it| {
        let address = addresses.get(&it.name).map_or("-", String::as_str).to_owned();
        let keys = [it.consensus_key, it.member_key].map(|key| key.to_string());
        [it.name, it.power.to_string()].into_iter().chain(keys).chain([address]).collect()
    }));
    let table =
        format!("{}\nBlock {height} needs {quorum} of {total_power} voting power.\n", table(&rows));
    Ok(Printed { table, json: Some(json) })
}

fn elections(client: &Client) -> Result<Printed, Failure> {
    let answer = client.get("/api/v2/elections")?.success()?.json()?;
    let needed = &answer["quorum"];
    let open = answer["elections"].elements();
    if open.is_empty() {
        return Ok(Printed { table: "No election is open.\n".to_owned(), json: Some(answer) });
    }
    let head =
        ["election", "validator", "power", "votes", "consensus key", "member key", "address"];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    rows.extend(open.iter().map(|it| {
        let votes = format!("{} of {needed} needed", it["votes"]);
        vec![
            text(&it["id"]),
            text(&it["validator"]["name"]),
            it["validator"]["power"].to_string(),
            votes,
            text(&it["validator"]["consensus_key"]),
            text(&it["validator"]["member_key"]),
            it["address"].as_str().filter(|it| !it.is_empty()).unwrap_or("-").to_owned(),
        ]
    }));
    Ok(Printed { table: table(&rows), json: Some(answer) })
}

/// Sends an election and the proposer's vote for it.
fn propose(
    member: &Signing,
    context: &Context,
    change: impl FnOnce(&[Validator]) -> Result<(Validator, Option<String>), Failure>,
) -> Result<Printed, Failure> {
    let client = Client::new(&member.connection, context)?;
    if chain(&client)?.protocol.unwrap_or(1) == 1 {
        return Err(Failure::general(
            "validators do not change in protocol 1: upgrade the chain with `cairn federation upgrade`",
        ));
    }
    let known = validators(&client, None)?.0.validators;
    let (validator, address) = change(&known)?;
    if address.is_none() && known.contains(&validator) {
        let Validator { name, power, .. } = validator;
        return Err(Failure::general(format!("{name} has the voting power {power} already")));
    }
    if known.iter().any(|it| it.name == validator.name && it.member_key != validator.member_key) {
        note!("{} is a validator: this election replaces its keys", validator.name);
    }
    let change = Member { validator, address: address.unwrap_or_default() };
    let [key] = &signers(&member.signer, context)?[..] else {
        return Err(Failure::general("one member proposes an election: give one --key"));
    };
    let seed = seed();
    let bytes = build::validator_election(&change, &seed, &known, key).map_err(Failure::general)?;
    let earlier =
        open_elections(&client)?.elections.into_iter().find(|it| it.proposer == key.public());
    let proposed = send(&client, &bytes, &member.sending).map_err(|failure| {
        match failure.message.contains("ELECTION_POWER") {
            true => failure.advise(&largest_changes(&known)),
            false => failure,
        }
    })?;
    if member.sending.is_dry_run() {
        return Ok(proposed);
    }
    if let Some(OpenElection { id, validator, .. }) = earlier {
        note!("a member has one open election: this ends {id}, which is about {}", validator.name);
    }
    let election =
        cairn_ledger::transaction::parse(bytes.into(), cairn_ledger::json::Strictness::Strict);
    approve(&client, &election.map_err(Failure::general)?, member, context)
}

/// Says how much voting power one election may concern: less than a third of the total before or
/// after it, whichever is larger.
fn largest_changes(known: &[Validator]) -> String {
    let total: u64 = known.iter().map(|validator| validator.power).sum();
    let (added, removed) = (total.saturating_sub(1) / 2, total.saturating_sub(1) / 3);
    format!(
        "the validators have {total} voting power, so one election can add at most {added}, and remove or give new keys to at most {removed}: change the power in steps"
    )
}

/// The answer for an election that is not open: success only if its change is in force.
fn ended(client: &Client, election: &Parsed) -> Result<Printed, Failure> {
    let id = election.id();
    let failed = |why: &str| {
        Failure::general(format!("{id} {why}: `cairn federation elections` lists the open ones"))
    };
    let proposal = election.proposal().map_err(|_| failed("is not an election"))?;
    let Validators { validators: known, addresses, .. } = validators(client, None)?.0;
    let known = known.iter().find(|it| match &proposal.name {
        Some(name) if proposal.power == 0 => it.name == *name,
        _ => it.consensus_key == proposal.consensus_key,
    });
    let is_in_force = known.map_or(proposal.power == 0, |known| {
        let address = proposal.address.as_ref().filter(|it| !it.is_empty());
        known.power == proposal.power
            && proposal.member_key.is_none_or(|key| key == known.member_key)
            && address.is_none_or(|address| addresses.get(&known.name) == Some(address))
    });
    if !is_in_force {
        return Err(failed("is an election that has ended, and its change is not in force"));
    }
    let table = format!("Election {id} has ended, and needs no more votes.\n");
    Ok(Printed { table, json: Some(serde_json::json!({ "election": id, "ended": true }).into()) })
}

fn chain(client: &Client) -> Result<ChainFields, Failure> {
    let answer = client.get("/api/v2/status")?.success()?.json()?;
    serde_json::from_str(&answer.to_string()).map_err(Failure::general)
}

/// Sends a member's approval of the next protocol. Its validator does the rest.
fn upgrade(member: &Signing, context: &Context) -> Result<Printed, Failure> {
    let client = Client::new(&member.connection, context)?;
    let ChainFields { chain_id, protocol, .. } = chain(&client)?;
    let protocol = protocol.unwrap_or(1);
    if protocol >= *PROTOCOLS.end() {
        let table =
            format!("The chain has protocol {protocol}. This program knows no later one.\n");
        return Ok(Printed {
            table,
            json: Some(serde_json::json!({ "protocol": protocol }).into()),
        });
    }
    let [key] = &signers(&member.signer, context)?[..] else {
        return Err(Failure::general("one member approves at a time: give one --key"));
    };
    if validators(&client, None)?.0.validators.iter().all(|it| it.member_key != key.public()) {
        let key = key.public();
        return Err(Failure::general(format!("{key} is not the member key of a validator")));
    }
    let next = protocol + 1;
    let mut printed = send(&client, &approval(chain_id, next, key), &member.sending)?;
    if !member.sending.is_dry_run() {
        printed.table += &format!(
            "\nThis member approves protocol {next}. `cairn status` of its validator says what is missing.\n"
        );
    }
    Ok(printed)
}

/// Elections with the same change need different ids.
fn seed() -> String {
    hex::encode(cairn_base::clock::random::<8>())
}

fn approve(
    client: &Client,
    election: &Parsed,
    member: &Signing,
    context: &Context,
) -> Result<Printed, Failure> {
    let id = election.id();
    let [key] = &signers(&member.signer, context)?[..] else {
        return Err(Failure::general("one member votes at a time: give one --key"));
    };
    let Some(vote) = build::vote_of(key, election) else {
        return Err(Failure::general(format!(
            "{} has no vote in election {id}: --key names the member key of a validator",
            key.public()
        )));
    };
    // A vote that is repeated changes nothing.
    let has_voted = || claimed_id(&vote).is_some_and(|vote| client.transaction(&vote).is_ok());
    if !member.force && !has_voted() {
        check_last_vote(client, id, key.public())?;
    }
    let mut printed = send(client, &vote, &member.sending)?;
    if !member.sending.is_dry_run() {
        // The vote is sent, whether or not its effect can be read.
        let state = match open_election(client, id) {
            Ok(Some((open, needed))) => {
                format!("\nIt has {} of the {needed} votes that it needs.\n", open.votes)
            }
            Ok(None) if ended(client, election).is_ok() => "\nThe change is in force.\n".to_owned(),
            Ok(None) | Err(_) => String::new(),
        };
        printed.table = format!("election   {id}\n{}{state}", printed.table);
        if let Some(json) = &mut printed.json {
            json.set("election", Json::String(id.to_string()));
        }
    }
    Ok(printed)
}

/// Fails if this member's vote would conclude the election, and stop the chain.
fn check_last_vote(client: &Client, id: TransactionId, member: PublicKey) -> Result<(), Failure> {
    let Some((open, needed)) = open_election(client, id)? else { return Ok(()) };
    let known = validators(client, None)?.0.validators;
    let own = known.iter().find(|it| it.member_key == member).map_or(0, |it| it.power);
    if open.votes + own < needed {
        return Ok(());
    }
    let change = Member { validator: open.validator, address: open.address };
    let waited = Stopwatch::start();
    loop {
        let ChainFields { voting_validators, joining, .. } = chain(client)?;
        let running = RunningMembers { voting: &voting_validators, joining: &joining };
        let Err(why) = running.check_quorum_after(&known, &change) else { return Ok(()) };
        if waited.elapsed() > VOTING_WITHIN {
            return Err(Failure::general(format!("election {id}: {why}, or vote with --force")));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}
