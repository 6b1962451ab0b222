//! `cairn erase`: shows what an erasure removes, asks, and commits it or votes for it.

mod preview;
mod unproven;

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
};

use cairn_api_types::VoteCount;
use cairn_base::{exit::Failure, text};
use cairn_client::{
    SigningKey, TransactionId,
    api::erasures::{ErasurePlan, PLAN_TRANSACTIONS_MAX, PlanRequest},
    planned_erasures,
};
use cairn_keys::member::MemberKey;
use cairn_ledger::erasure::Ground;
use clap::{ArgGroup, Args};
use serde_json::{Value, json};

use crate::{
    console::{pasted::pasted, print::Printed},
    context::{
        Context,
        client::{Client, failure, repeatable_failure},
        names::AssetName,
        profile::{Connection, Signer},
    },
    erasure::{self, Waiting},
};

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("what").required(true).multiple(true)), after_help = "\
Data and metadata go; ids, keys, amounts and times stay. It cannot be undone. After an error, run the command
again: it leaves out what is erased.

Examples:
  cairn erase --asset ID --key shop.key --wait
  cairn erase --file ids.txt --key shop.key --dry-run
  cairn erase --file ids.txt --vote --key member.key")]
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
    /// The transactions that lack their data because of an erasure that a restore has taken back
    #[arg(long, group = "what", conflicts_with_all = ["transactions", "asset", "file"])]
    unproven: bool,
    /// Erase only on this ground [default: the first one of the class that holds]
    #[arg(long, ignore_case = true, value_parser = ["issuer", "owner", "administrator", "retention"])]
    ground: Option<String>,
    /// Vote for the erasure with a member key; the vote that completes a quorum erases
    #[arg(long, conflicts_with = "ground")]
    vote: bool,
    /// Show what would go and what would stay, and send nothing
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Do not ask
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
    let (files, client) =
        (context.profile.keys(&arguments.signer)?, Client::new(&arguments.connection, context)?);
    let (member, mut keys) = match (arguments.vote, &files[..]) {
        (true, [file]) => (Some(MemberKey::read(file)?), Vec::new()),
        (true, _) => return Err(Failure::general("one member votes at a time: give one --key")),
        (false, _) => {
            (None, files.iter().map(|it| cairn_keys::read(it)).collect::<Result<_, _>>()?)
        }
    };
    keys.sort_by_key(SigningKey::public);
    keys.dedup_by_key(|key| key.public());
    let request = arguments.request(&client, &keys)?;
    let plan = client.library().plan_erasure(&request).map_err(failure)?;
    preview::check(&plan)?;
    if arguments.unproven {
        unproven::check(&plan)?;
    }
    if let Some(shard) = client.library().shard_name().filter(|_| !arguments.asset.is_empty()) {
        note!(
            "this erases on {shard} alone: cairn asset history shows the transactions on other shards"
        );
    }
    if let Some(member) = &member {
        client.library().member_name(member.public()).map_err(failure)?;
    }
    if arguments.dry_run {
        let json = serde_json::to_string(&plan).map_err(Failure::general)?;
        return Ok(Printed {
            table: preview::text(&plan),
            json: cairn_tables::json::Json::parse(json.as_bytes()).ok(),
        });
    }
    note!("{}", preview::text(&plan).trim_end());
    if !plan.declarations.is_empty() && !arguments.yes {
        confirm(arguments.vote)?;
    }
    let Some(member) = member.filter(|_| !plan.declarations.is_empty()) else {
        return erase(&client, &plan, &keys, &arguments.waiting);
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
            erase(&client, &plan, &[SigningKey::from_seed(chain.0)], &arguments.waiting)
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
        let elected = self.vote.then(|| Ground::Election.to_string());
        Ok(PlanRequest {
            transactions: Vec::from_iter(ids),
            assets: self.asset.iter().map(|it| it.resolve(client)).collect::<Result<_, _>>()?,
            signers: keys.iter().map(SigningKey::public).collect(),
            ground: elected.or_else(|| self.ground.as_deref().map(str::to_lowercase)),
        })
    }
}

fn erase(
    client: &Client,
    plan: &ErasurePlan,
    keys: &[SigningKey],
    waiting: &Waiting,
) -> Result<Printed, Failure> {
    let new = client.library().erase(plan, &Vec::from_iter(keys)).map_err(repeatable_failure)?;
    let earlier: BTreeSet<_> = plan.items.iter().filter_map(|it| it.erasure).collect();
    let all: Vec<_> = earlier.iter().chain(&new).collect();
    let count = preview::erasable(plan).count();
    let mut json =
        json!({"erasures": all, "transactions": count, "committed": true, "confirmed": false});
    let mut fields: Vec<_> = all.iter().map(|id| ("erasure", id.to_string())).collect();
    // A confirmation includes all earlier erasures.
    let last = new.last().or(earlier.first().filter(|_| earlier.len() == 1));
    let state = if all.is_empty() {
        "there was nothing to erase".to_owned()
    } else if waiting.is_asked() {
        let status = erasure::awaited(client, last.copied(), waiting);
        let confirmed = status.and_then(|it| erasure::require_all(&it));
        confirmed.map_err(|it| {
            it.advise("the erasure is committed, and `cairn erasure status` asks again")
        })?;
        json["confirmed"] = true.into();
        "confirmed by all validators".to_owned()
    } else {
        "committed; `cairn erasure status` shows which validators have carried it out".to_owned()
    };
    fields.push(("state", state));
    Ok(Printed::fields(&fields, json))
}

/// Sends the votes that this member has not cast yet. A plan is no [`cairn_client::ballot::Ballot`]: it can need several elections,
/// and its declarations take the path of every other erasure.
fn vote(
    client: &cairn_client::Client,
    plan: &ErasurePlan,
    member: &MemberKey,
) -> Result<(), Failure> {
    let (chain, mut cast) = (client.chain_for_terms().map_err(failure)?, BTreeSet::new());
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
        let (power, needed, names) = (count.power(), count.needed(), count.voted());
        let fields = [
            ("state", "proposed; nothing is erased yet".to_owned()),
            ("votes", format!("{power} of {needed} needed: {}", names.join(", "))),
            ("to agree", "other members run cairn erase --vote with the same transactions".to_owned()),
        ];
        let json = json!({"committed": false, "power": power, "needed_power": needed, "voters": planned.voters});
        (power < needed).then(|| Printed::fields(&fields, json))
    })
}

fn confirm(is_vote: bool) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::general(
            "an erasure cannot be undone: add --yes to confirm it; nothing was sent",
        ));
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
