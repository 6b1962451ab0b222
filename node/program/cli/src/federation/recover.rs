//! `cairn federation recover`: continues a chain that cannot decide another block. The validators do the
//! work; this command takes the document from one member to the next.

use std::{
    fs,
    io::{Read, Write},
    path::{Path, PathBuf},
    time::Duration,
};

use cairn_api_types::{
    ApprovalRequest, NodeIdentity, NodeStatus, RecoveryRequest, erasures::ErasureProgress,
};
use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
    files::{self, FileKind},
    text,
};
use cairn_keys::member::MemberKey;
use cairn_ledger::{block::Header, ids::PublicKey, recovery::Document, vote::is_quorum};
use cairn_server::{
    config::{Config, Overrides},
    signed_by_earlier_version,
};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    admin_port::AdminPort,
    console::print::Printed,
    context::{Context, dates, profile::Signer},
    top::Admin,
};

/// Largest document: one with 128 validators that all register a key has 400 KB.
const DOCUMENT_BYTES_MAX: u64 = 4 << 20;

/// Time for the validators to fetch the recovery, connect anew and elect a leader.
const QUORUM_WITHIN: Duration = Duration::from_secs(60);

/// Neither a backup nor a validator knows of blocks that it never got.
const UNDONE: &str = "any later blocks: idempotency keys that they closed, keys that they replaced and allowances that they revoked work again (docs/guides/recovery.md)";

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct Recover {
    #[command(subcommand)]
    step: Option<Step>,
    #[command(flatten)]
    new: Option<New>,
}

#[derive(Debug, Args)]
struct New {
    /// Admin port of a validator, which then asks all others; of several ports, the first that answers is used
    #[arg(
        long,
        env = "CAIRN_ADMIN",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        required = true
    )]
    admin: Vec<Admin>,
    /// Leave out a validator that is gone for good or lies. Blocks that only this validator has are lost, even
    /// acknowledged ones, and nothing stops that validator from voting. Repeat the flag or separate names by commas
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    without: Vec<String>,
    /// Give up a block that a remaining validator has precommitted, although a lost validator may have
    /// acknowledged it to clients. If the remaining validators have no block, give up the whole chain
    #[arg(long)]
    discard_undecided: bool,
    /// The document to write
    #[arg(long, value_name = "FILE", default_value = "recovery.json")]
    out: PathBuf,
    /// The certificate authority of admin ports under TLS, in PEM
    #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Step {
    /// Approve a recovery with a member key, through the validator of that member
    Sign(Sign),
    /// Continue the chain, once members with more than two thirds of the voting power have signed
    Apply {
        /// The document; several copies, if members have signed separate copies
        #[arg(required = true)]
        documents: Vec<PathBuf>,
        /// Admin port of a validator; of several, the first that answers is used
        #[arg(
            long,
            env = "CAIRN_ADMIN",
            value_name = "HOST:PORT",
            value_delimiter = ',',
            default_value = "127.0.0.1:9986"
        )]
        admin: Vec<Admin>,
        /// The certificate authority of an admin port under TLS, in PEM
        #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
        ca: Option<PathBuf>,
    },
}

#[derive(Debug, Args)]
struct Sign {
    /// The document, to which the signature is added; - reads stdin and writes stdout
    document: PathBuf,
    #[command(flatten)]
    signer: Signer,
    /// Admin port of the member's validator; the port in a cairn.toml beside the key is tried too [default: that
    /// port, or 127.0.0.1:9986]
    #[arg(long, env = "CAIRN_ADMIN", value_name = "HOST:PORT", value_delimiter = ',')]
    admin: Vec<Admin>,
    /// The certificate authority of an admin port under TLS, in PEM
    #[arg(long, env = "CAIRN_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Directory in which an earlier version of Cairn kept the file recovery.signed [default: the directory of
    /// the key]
    #[arg(long, value_name = "DIRECTORY")]
    record: Option<PathBuf>,
    /// Sign although an earlier version of Cairn has signed another document for this block. Make sure that the
    /// other document was applied nowhere, and delete all its copies
    #[arg(long)]
    replace: bool,
    /// Sign although the document keeps no block, and so gives up the whole chain
    #[arg(long)]
    discard_undecided: bool,
}

pub(super) fn run(command: &Recover, context: &Context) -> Result<Printed, Failure> {
    match &command.step {
        None => new(command.new.as_ref().expect("required without a subcommand"), context),
        Some(Step::Sign(arguments)) => sign(arguments, context),
        Some(Step::Apply { documents, admin, ca }) => {
            apply(documents, &first_answering(admin, ca.as_deref(), context)?)
        }
    }
}

/// The first port if none answers, so that its error is shown.
fn first_answering<'a>(
    admins: &'a [Admin],
    ca: Option<&Path>,
    context: &Context,
) -> Result<AdminPort<'a>, Failure> {
    let ports = admins.iter().map(|admin| AdminPort::new(admin, ca, context));
    let mut ports = ports.collect::<Result<Vec<_>, _>>()?;
    let answering = ports.iter().position(|port| port.get("/recovery").is_ok());
    Ok(ports.swap_remove(answering.unwrap_or(0)))
}

fn new(arguments: &New, context: &Context) -> Result<Printed, Failure> {
    let New { admin, without, discard_undecided, out, ca } = arguments;
    if files::exists(out).map_err(|error| unwritable(out, &error))? {
        let why = format!("{} exists: name another file with --out", out.display());
        return Err(Failure::general(why));
    }
    let without = without.iter().map(|name| name.trim().to_owned()).collect();
    let request = RecoveryRequest { without, discard_undecided: *discard_undecided };
    let request = serde_json::to_vec(&request).map_err(Failure::general)?;
    let document = first_answering(admin, ca.as_deref(), context)?.post("/recovery", &request)?;
    let document = parse(&document, Path::new("the document"))?;
    check_keeps_blocks(&document, *discard_undecided)?;
    write_new(out, &document)?;
    shown(&document, &out.display().to_string())
}

/// Validators without blocks know only the founders, so they may not have asked those that have the chain.
fn check_keeps_blocks(document: &Document, may_discard: bool) -> Result<(), Failure> {
    if document.height.0 > 0 || may_discard {
        return Ok(());
    }
    let why = "this recovery keeps no block, so it would abandon the whole chain, which a member that joined later may still have";
    Err(Failure::general(why).advise(
        "restore a backup, or list that member as a peer and wait until its blocks are copied; then make a new document. If the chain never had a block, or all are lost for good, add --discard-undecided",
    ))
}

fn sign(arguments: &Sign, context: &Context) -> Result<Printed, Failure> {
    let path = &arguments.document;
    let mut document = read(path)?;
    if document.terms().is_none() {
        let why = "an earlier version made this document, and its signers promise nothing";
        return Err(Failure::general(why).advise("make a new one with `cairn federation recover`"));
    }
    check_keeps_blocks(&document, arguments.discard_undecided)?;
    for file in context.profile.keys(&arguments.signer)? {
        let approved = approve(&document, file, arguments, context)?;
        document.merge(approved).map_err(Failure::general)?;
    }
    if path == Path::new("-") {
        // Stdout has the document.
        eprint!("{}", shown(&document, "-")?.table);
        return Ok(Printed { table: text_of(&document), json: None });
    }
    // Another member may have signed the same file meanwhile.
    if let Ok(newer) = read(path) {
        document.merge(newer).map_err(Failure::general)?;
    }
    write(path, &document)?;
    shown(&document, &path.display().to_string())
}

/// The document with the approval of the member whose key is in a file.
fn approve(
    document: &Document,
    key_file: PathBuf,
    Sign { admin, ca, record, replace, .. }: &Sign,
    context: &Context,
) -> Result<Document, Failure> {
    let member = MemberKey::read(&key_file)?;
    let own = document.validators.iter().find(|it| it.member_key == member.public());
    let stranger = cairn_ledger::recovery::RecoveryError::Stranger(member.public());
    let name = &own.ok_or_else(|| Failure::general(stranger))?.name;
    let key_file = fs::canonicalize(&key_file).unwrap_or(key_file);
    let beside = key_file.parent().unwrap_or(Path::new("."));
    let header = document.block().map_err(Failure::general)?.header;
    let earlier = signed_by_earlier_version(record.as_deref().unwrap_or(beside));
    let earlier = earlier.map_err(Failure::general)?.filter(|_| !replace);
    if earlier.is_some_and(|(height, block)| height == header.height && block != header.id()) {
        let why =
            "recovery.signed records that an earlier version signed another recovery of this block";
        return Err(Failure::general(why).advise(
            "apply that one if it is fully signed; if it was applied nowhere and all its copies are deleted, sign with --replace",
        ));
    }
    let admins = admins_of(admin, beside);
    let mut ports = admins.iter().filter_map(|it| AdminPort::new(it, ca.as_deref(), context).ok());
    let port =
        ports.find(|port| is_validator_of(port, member.public(), document)).ok_or_else(|| {
            let tried: Vec<_> = admins.iter().map(ToString::to_string).collect();
            Failure::general(format!(
                "the validator {name} of this chain does not answer at {}",
                tried.join(", ")
            ))
            .advise(
                "it has to run, because it promises to stop voting; --admin names its admin port",
            )
        })?;
    let request = member.sign_with(|key| ApprovalRequest::new(document.clone(), *replace, key))?;
    let request = serde_json::to_vec(&request.map_err(Failure::general)?);
    let approved = port.post("/recovery/approval", &request.map_err(Failure::general)?)?;
    parse(&approved, Path::new("the validator's answer"))
}

/// The ports at which a member's validator may be: those that were given, and that of a configuration
/// in the directory of its key. Without either, the default.
fn admins_of(given: &[Admin], beside: &Path) -> Vec<Admin> {
    let config = Config::load(&beside.join("cairn.toml"), &Overrides::default()).ok();
    let configured = config.map(|Config { listen, api, .. }| {
        let scheme = if api.admin_tls { "https://" } else { "" };
        if listen.admin.ip().is_unspecified() {
            format!("{scheme}127.0.0.1:{}", listen.admin.port())
        } else {
            format!("{scheme}{}", listen.admin)
        }
    });
    let local = configured.or_else(|| given.is_empty().then(|| "127.0.0.1:9986".to_owned()));
    let local = local.and_then(|it| it.parse().ok()).filter(|it| !given.contains(it));
    given.iter().cloned().chain(local).collect()
}

fn is_validator_of(port: &AdminPort<'_>, member: PublicKey, document: &Document) -> bool {
    let identity = port.get("/identity").ok();
    let identity =
        identity.and_then(|(body, _)| serde_json::from_slice::<NodeIdentity>(&body).ok());
    identity.is_some_and(|it| it.member_key == member && it.chain_id == Some(document.chain_id))
}

fn apply(documents: &[PathBuf], port: &AdminPort<'_>) -> Result<Printed, Failure> {
    let mut all = documents.iter().map(|path| read(path));
    let mut document = all.next().expect("at least one is required")?;
    for other in all {
        document.merge(other?).map_err(|_| {
            Failure::general("the files are of different recoveries or rounds")
                .advise("give only the copies of one, that with the highest `round`")
        })?;
    }
    let (have, total) = document.approved();
    if !is_quorum(have, total) {
        return Err(Failure::general(format!(
            "members with {have} of {total} voting power have signed, more than two thirds are needed"
        )));
    }
    port.put("/recovery", text_of(&document).as_bytes())?;
    let height = document.height.next();
    let header = document.block().map_err(Failure::general)?.header;
    let block = header.id();
    let status = wait_for_quorum(port).map_err(|why| {
        Failure::general(format!(
            "the recovery {height}:{block} is stored and belongs in every trust file, and there is still no quorum: {why}; if validators have other keys than the document names, recover again: that gives them new ones"
        ))
    })?;
    let mut fields = vec![
        ("recovered", format!("the chain continues with block {height}")),
        ("kept", kept_blocks(&header)),
        ("undone", UNDONE.to_owned()),
        (
            "next",
            format!(
                "all who verify receipts: cairn trust add trust.json --recovery {height}:{block} (cairn trust new makes that file)"
            ),
        ),
    ];
    fields.extend(status.erasure.and_then(unfinished_erasures).map(|text| ("erasure", text)));
    let without = document.terms().into_iter().flat_map(|terms| &terms.without);
    fields.extend(without.map(|name| {
        ("next", format!("if {name} is gone for good: cairn federation propose remove {name} --key member.key"))
    }));
    let json =
        json!({ "height": height, "block_id": block, "kept_time_ms": kept_time_ms(&header) });
    Ok(Printed::fields(&fields, json))
}

/// What the validator has left to do for erasures. Without a pending one, its problem says all itself.
fn unfinished_erasures(progress: ErasureProgress) -> Option<String> {
    let why = progress.problem?;
    if progress.pending == 0 {
        return Some(why);
    }
    Some(format!(
        "this validator has not checked yet that all erased data is gone, so it confirms no erasure: {why}. \
         The recovery is complete, and the validator tries again by itself: mend that cause if cairn status still shows it"
    ))
}

/// The time of the last block that a recovery keeps. Its own block is one millisecond later.
fn kept_time_ms(recovery: &Header) -> Option<u64> {
    (recovery.height.0 > 1).then(|| recovery.time_ms.saturating_sub(1))
}

fn kept_blocks(recovery: &Header) -> String {
    let time = kept_time_ms(recovery).map(|ms| format!(", of {}", dates::utc(ms)));
    format!("all blocks up to {}{}", recovery.height.0 - 1, time.unwrap_or_default())
}

/// The error is the validator's last reason.
fn wait_for_quorum(port: &AdminPort<'_>) -> Result<NodeStatus, String> {
    let waited = Stopwatch::start();
    loop {
        let status = port.get("/status").map_err(|failure| failure.message)?.0;
        let status: NodeStatus =
            serde_json::from_slice(&status).map_err(|error| error.to_string())?;
        match status.no_quorum_because.clone() {
            None => return Ok(status),
            Some(why) if waited.elapsed() > QUORUM_WITHIN => return Err(why),
            Some(_) => std::thread::sleep(Duration::from_millis(200)),
        }
    }
}

/// What the members approve.
fn shown(document: &Document, name: &str) -> Result<Printed, Failure> {
    let changes = document.changes().map_err(Failure::general)?;
    let header = document.block().map_err(Failure::general)?.header;
    let block = header.id();
    let (have, total) = document.approved();
    let next = if is_quorum(have, total) {
        format!("cairn federation recover apply {name}")
    } else {
        format!("each member: cairn federation recover sign {name} --key member.key")
    };
    let mut fields = vec![
        ("document", name.to_owned()),
        ("chain", document.chain_id.to_string()),
        ("keeps", kept_blocks(&header)),
        ("block", format!("{} {block}", document.height.next())),
    ];
    fields.extend(changes.iter().map(|(name, key)| ("new key", format!("{name} {key}"))));
    let terms = document.terms().cloned().unwrap_or_default();
    fields.extend(terms.without.iter().map(|name| {
        let risk =
            "blocks that only it has are lost, acknowledged ones too, and it may go on voting";
        ("without", format!("{}: {risk}", name.escape_debug()))
    }));
    fields.extend(terms.discards.iter().map(|block| {
        ("discards", format!("block {block}, which a lost validator may have acknowledged"))
    }));
    let carries = document.proven_round().filter(|round| *round < terms.round);
    fields.push((
        "round",
        match carries {
            Some(earlier) => {
                format!("{}, with the block of round {earlier}, which may be complete", terms.round)
            }
            None => terms.round.to_string(),
        },
    ));
    fields.push(("signed", format!("{have} of {total} voting power")));
    fields.push(("next", next));
    let keys: serde_json::Map<_, _> =
        changes.iter().map(|(name, key)| (name.clone(), json!(key))).collect();
    let json = json!({
        "document": name, "chain_id": document.chain_id, "height": document.height,
        "kept_time_ms": kept_time_ms(&header),
        "new_keys": keys, "signed_power": have, "total_power": total,
        "block_id": block, "round": terms.round, "without": terms.without, "discards": terms.discards,
    });
    Ok(Printed::fields(&fields, json))
}

fn text_of(document: &Document) -> String {
    serde_json::to_string_pretty(document).expect("plain fields always serialise") + "\n"
}

fn read(path: &Path) -> Result<Document, Failure> {
    let fail = |why: &dyn std::fmt::Display| {
        Failure::general(format!("{} cannot be read: {why}", path.display()))
    };
    let mut bytes = Vec::new();
    let size = DOCUMENT_BYTES_MAX;
    if path == Path::new("-") {
        std::io::stdin().take(size).read_to_end(&mut bytes)
    } else {
        fs::File::open(path).and_then(|file| file.take(size).read_to_end(&mut bytes))
    }
    .map_err(|error| fail(&error))?;
    let text = text::decode(bytes).map_err(|error| fail(&error))?;
    parse(text.as_bytes(), path)
}

fn parse(bytes: &[u8], path: &Path) -> Result<Document, Failure> {
    serde_json::from_slice(bytes).map_err(|error| {
        Failure::general(format!("{} is no recovery document: {error}", path.display()))
    })
}

fn write(path: &Path, document: &Document) -> Result<(), Failure> {
    files::replace(path, FileKind::Document, |file| file.write_all(text_of(document).as_bytes()))
        .map_err(|error| unwritable(path, &error))
}

/// It needs no hard link, which the file system of a USB stick may lack.
fn write_new(path: &Path, document: &Document) -> Result<(), Failure> {
    fs::File::create_new(path).map_err(|error| unwritable(path, &error))?;
    write(path, document)
}

fn unwritable(path: &Path, error: &std::io::Error) -> Failure {
    let code = ExitCode::Failed.or_full(error);
    Failure::new(code, format!("{} cannot be written: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::{ErasureProgress, unfinished_erasures};

    #[test]
    fn a_problem_of_erasures_comes_with_what_is_unchecked_and_what_to_do() {
        assert_eq!(unfinished_erasures(ErasureProgress::default()), None);
        let problem = Some("PD does not answer".to_owned());
        let progress = ErasureProgress { pending: 1, problem, ..ErasureProgress::default() };
        let row = unfinished_erasures(progress).unwrap();
        for words in ["erased data is gone", "PD does not answer", "cairn status"] {
            assert!(row.contains(words), "{row}");
        }
    }
}
