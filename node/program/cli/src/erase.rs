//! `cairn erase`: shows what an erasure removes, asks, and commits it or votes for it.

mod commit;
pub(crate) mod left;
mod preview;
pub(crate) mod reach;
mod shards;
mod unproven;

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
};

use cairn_api_types::VoteCount;
use cairn_base::{clock::Stopwatch, exit::Failure, text};
use cairn_client::{
    SigningKey, TransactionId,
    api::erasures::{ErasurePlan, PLAN_TRANSACTIONS_MAX, PlanRequest},
    planned_erasures,
};
use cairn_keys::member::MemberKey;
use cairn_ledger::erasure::Ground;
use cairn_tables::json::Json;
use clap::{ArgGroup, Args};
use serde_json::{Value, json};

use self::{commit::Committed, left::Left, reach::Reach};
use crate::{
    console::{pasted::pasted, print::Printed},
    context::{
        Context,
        client::{Client, failure, repeatable_failure},
        ledgers::Ledgers,
        names::AssetName,
        profile::{Connection, Signer},
    },
    erasure::Waiting,
};

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true).multiple(true)))]
pub(super) struct Arguments {
    /// Ids of transactions
    #[arg(value_name = "TRANSACTION", value_parser = pasted::<TransactionId>, value_delimiter = ',', group = "what")]
    transactions: Vec<TransactionId>,
    /// All transactions of this asset so far; repeat it for several
    #[arg(long, value_name = "ASSET", group = "what")]
    asset: Vec<AssetName>,
    /// A file with ids of transactions, one a line, or the output of an import; - is stdin
    #[arg(long, value_name = "FILE", group = "what")]
    file: Option<PathBuf>,
    /// Erase again the transactions whose data is missing because a restore has undone their erasure
    #[arg(long, group = "what", conflicts_with_all = ["transactions", "asset", "file"])]
    unproven: bool,
    /// Erase only in this role, or because of the retention period [default: the first ground that the class
    /// allows and that applies]
    #[arg(long, ignore_case = true, value_parser = ["issuer", "owner", "administrator", "retention"])]
    ground: Option<String>,
    /// Vote for the erasure with a member key; the data is erased once a quorum has voted
    #[arg(long, conflicts_with = "ground")]
    vote: bool,
    /// Succeed even if data of the asset may remain on another federation's ledger or, with --shard or --url,
    /// on other shards
    #[arg(long, requires = "asset")]
    only_here: bool,
    /// Show what would be erased and what would stay, and send nothing
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let files = context.profile.keys(&arguments.signer)?;
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let (member, mut keys) = match (arguments.vote, &files[..]) {
        (true, [file]) => (Some(MemberKey::read(file)?), Vec::new()),
        (true, _) => return Err(Failure::general("one member votes at a time: give one --key")),
        (false, _) => {
            (None, files.iter().map(|it| cairn_keys::read(it)).collect::<Result<_, _>>()?)
        }
    };
    keys.sort_by_key(SigningKey::public);
    keys.dedup_by_key(|key| key.public());
    // An id of a transaction and a member key belong to one shard.
    let names_ids =
        !arguments.transactions.is_empty() || arguments.file.is_some() || arguments.unproven;
    let spans_shards = !names_ids && !arguments.vote;
    if let Some(all) = ledgers.shards().filter(|it| spans_shards && it.all().len() > 1) {
        return shards::run(arguments, all, &keys, context);
    }
    let client = ledgers.only("this")?;
    let request = arguments.request(&client, &keys)?;
    let plan = client.library().plan_erasure(&request).map_err(failure)?;
    preview::check(&plan)?;
    if arguments.unproven {
        unproven::check(&client, &plan)?;
    }
    let left = arguments.left_beside(&client, &request)?;
    let may_have_more = arguments.unproven && request.transactions.len() == PLAN_TRANSACTIONS_MAX;
    let finish = |plan: &ErasurePlan, keys: &[SigningKey]| {
        let printed = erase(&client, plan, keys, arguments, &left)?;
        if may_have_more {
            let why = format!(
                "these were the first {PLAN_TRANSACTIONS_MAX} transactions: run the command again for the others"
            );
            return Err(printed.before(Failure::general(why), context.output));
        }
        left::conclude(printed, &left, context)
    };
    if let Some(member) = &member {
        client.library().member_name(member.public()).map_err(failure)?;
    }
    if arguments.dry_run {
        let json = serde_json::to_string(&left::DryRun { plan: &plan, left: &left })
            .map_err(Failure::general)?;
        let json = Json::parse(json.as_bytes()).map_err(Failure::general)?;
        return left::conclude(
            Printed { table: preview::text(&plan), json: Some(json) },
            &left,
            context,
        );
    }
    if !plan.declarations.is_empty() && !arguments.unproven {
        client.library().check_writable().map_err(failure)?;
    }
    note!("{}", preview::text(&plan).trim_end());
    if !plan.declarations.is_empty() && !arguments.yes {
        confirm(arguments.vote, &left)?;
    }
    let Some(member) = member.filter(|_| !plan.declarations.is_empty()) else {
        return finish(&plan, &keys);
    };
    vote(client.library(), &plan, &member)?;
    // Later transactions of an asset are no part of what the members have seen.
    let transactions = plan.items.iter().map(|it| it.transaction_id).collect();
    let request = PlanRequest { transactions, assets: Vec::new(), ..request };
    let plan = client.library().plan_erasure(&request).map_err(repeatable_failure)?;
    match open_election(&plan) {
        Some(open) if arguments.waiting.is_asked() => Err(Failure::general(format!(
            "the vote is committed, and nothing is erased yet\n{}",
            open.table.trim_end()
        ))),
        Some(open) => Ok(open),
        // Anybody may declare what is elected. With this key, two members that do so send the same bytes.
        None => {
            let chain = client.library().chain_for_terms().map_err(repeatable_failure)?;
            finish(&plan, &[SigningKey::from_seed(chain.0)])
        }
    }
}

impl Arguments {
    fn request(&self, client: &Client, keys: &[SigningKey]) -> Result<PlanRequest, Failure> {
        let mut ids = self.file.as_deref().map(read_ids).transpose()?.unwrap_or_default();
        ids.extend(&self.transactions);
        if self.unproven {
            ids.extend(unproven::ids(client)?);
        }
        if ids.len() > PLAN_TRANSACTIONS_MAX {
            return Err(Failure::general(format!(
                "these are {} transactions, and one command erases at most {PLAN_TRANSACTIONS_MAX}: divide the list",
                ids.len()
            )));
        }
        Ok(PlanRequest {
            transactions: Vec::from_iter(ids),
            assets: self.asset.iter().map(|it| it.resolve(client)).collect::<Result<_, _>>()?,
            ..self.authority(keys)
        })
    }

    /// A request with only the signers and the ground.
    fn authority(&self, keys: &[SigningKey]) -> PlanRequest {
        let elected = self.vote.then(|| Ground::Election.to_string());
        PlanRequest {
            signers: keys.iter().map(SigningKey::public).collect(),
            ground: elected.or_else(|| self.ground.as_deref().map(str::to_lowercase)),
            ..PlanRequest::default()
        }
    }

    /// The other ledgers with data of the assets of a request.
    fn left_beside(&self, client: &Client, request: &PlanRequest) -> Result<Vec<Left>, Failure> {
        if self.only_here {
            return Ok(Vec::new());
        }
        let starts = Vec::from_iter(request.assets.iter().map(|id| (client.clone(), *id)));
        Ok(Reach::of(&starts)?.left_beside(client, request))
    }
}

fn erase(
    client: &Client,
    plan: &ErasurePlan,
    keys: &[SigningKey],
    Arguments { waiting, unproven, .. }: &Arguments,
    left: &[Left],
) -> Result<Printed, Failure> {
    let mut committed = Committed::send(client, plan, keys, *unproven)?;
    let confirmed = committed.await_validators(client, waiting, &Stopwatch::start());
    confirmed.map_err(|it| if left.is_empty() { it } else { it.advise(&left::text(left)) })?;
    let mut json = json!(committed);
    json["left"] = json!(left);
    Ok(Printed::fields(&committed.fields(), json))
}

/// Sends the votes that this member has not cast yet. A plan is no [`cairn_client::ballot::Ballot`]: it can need several elections,
/// and its declarations take the path of every other erasure.
fn vote(
    client: &cairn_client::Client,
    plan: &ErasurePlan,
    member: &MemberKey,
) -> Result<(), Failure> {
    let chain = client.chain_for_terms().map_err(failure)?;
    let mut cast = BTreeSet::new();
    for (erasure, planned) in
        planned_erasures(plan).map_err(failure)?.iter().zip(&plan.declarations)
    {
        let has_voted = VoteCount::of(&planned.voters).has_voted(member.public());
        if !has_voted && cast.insert(erasure.vote_key(&member.public())) {
            let vote =
                member.sign_with(|key| erasure.vote(chain, key).map_err(Failure::general))??;
            client
                .send(&vote, cairn_client::Wait::Committed)
                .map_err(crate::context::client::repeatable_failure)?;
        }
    }
    Ok(())
}

/// The count of the votes, while they are no quorum.
fn open_election(plan: &ErasurePlan) -> Option<Printed> {
    plan.declarations.iter().find_map(|planned| {
        let count = VoteCount::of(&planned.voters);
        let power = count.power();
        let needed = count.needed();
        let names = count.voted();
        let fields = [
            ("state", "proposed; nothing is erased yet".to_owned()),
            ("votes", format!("{power} of {needed} needed: {}", names.join(", "))),
            ("to agree", "other members run cairn erase --vote with the same transactions".to_owned()),
        ];
        let json = json!({"committed": false, "power": power, "needed_power": needed, "voters": planned.voters});
        (power < needed).then(|| Printed::fields(&fields, json))
    })
}

fn confirm(is_vote: bool, left: &[Left]) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::general(
            "an erasure cannot be undone: add --yes to confirm it; nothing was sent",
        ));
    }
    if !left.is_empty() {
        note!("{}", left::text(left));
    }
    note!(
        "{} It cannot be undone. [y/N]",
        if is_vote { "Vote for this erasure?" } else { "Erase this?" }
    );
    let answer = io::stdin().lines().next().transpose().map_err(Failure::general)?;
    let agrees = answer.is_some_and(|it| ["y", "yes"].contains(&&*it.trim().to_lowercase()));
    agrees.then_some(()).ok_or_else(|| Failure::general("nothing was erased"))
}

fn read_ids(path: &Path) -> Result<BTreeSet<TransactionId>, Failure> {
    let read = text::read(if path == "-" { Path::new("/dev/stdin") } else { path });
    let ids = read.map_err(|error| error.to_string()).and_then(|text| ids_in(&text));
    ids.map_err(|why| Failure::general(format!("--file {}: {why}", path.display())))
}

/// A line has one id, or is a row that an import has committed. Another table could have the ids of assets, so
/// it is an error.
fn ids_in(text: &str) -> Result<BTreeSet<TransactionId>, String> {
    let lines = match serde_json::from_str::<Vec<Value>>(text) {
        Ok(array) => Vec::from_iter(array.iter().map(Value::to_string)),
        Err(_) => text.lines().map(str::to_owned).collect(),
    };
    let mut ids = BTreeSet::new();
    for (number, line) in (1..).zip(&lines) {
        let why = |_| {
            format!(
                "line {number} must be one id of 64 hexadecimal digits: keep only the column with the ids of transactions"
            )
        };
        ids.extend(id_cell(line).map(|it| it.parse::<TransactionId>()).transpose().map_err(why)?);
    }
    if ids.is_empty() { Err("it has no id".to_owned()) } else { Ok(ids) }
}

/// The part of a line that must be an id. `None` for a heading or an empty line.
fn id_cell(line: &str) -> Option<String> {
    if let Ok(report) = serde_json::from_str::<Value>(line)
        && report["status"] == "committed"
        && let Some(id) = report["id"].as_str()
    {
        return Some(id.to_owned());
    }
    let cell = line.split('#').next().unwrap_or_default().trim().trim_end_matches([',', ';']);
    let cell = text::bare(cell).to_lowercase();
    match Vec::from_iter(cell.split_whitespace())[..] {
        []
        | ["id" | "transaction" | "transaction_id"]
        | ["transaction", "id"]
        | ["row", "asset", "status", ..] => None,
        [_, id, "committed", ..] | [_, id, "was", "there", "already", ..] => Some(id.to_owned()),
        _ => Some(cell.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_has_one_id_a_line_or_is_rejected() {
        #[rustfmt::skip]
        let table = [
            ("ID\r\n\"@1\",\r\n\r\n @2 # Ann\r\n@1", Some(2)),
            ("Transaction ID\n@1",                   Some(1)),
            ("[\"@1\",\n \"@2\"]",                   Some(2)),
            ("row asset status\n2  @1  committed 7", Some(1)),
            ("2  @1  was there already  -",          Some(1)),
            (r#"{"id":"@1","status":"committed"}"#,  Some(1)),
            (r#"{"id":"@1","status":"differs"}"#,    None),
            ("2  @1  differs  -  name",              None),
            ("@1,@2",                                None),
            ("asset_id\n@1",                         None),
            ("@1\n@",                                None),
            ("# nothing\n",                          None),
        ];
        for (text, count) in table {
            assert_eq!(
                ids_in(&text.replace('@', &"A".repeat(63))).ok().map(|it| it.len()),
                count,
                "{text}"
            );
        }
    }
}
