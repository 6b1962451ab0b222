//! `cairn asset history`: all transactions of an asset.

use std::{cell::LazyCell, collections::BTreeSet, iter};

use cairn_base::exit::Failure;
use cairn_client::{Query, TransactionId};
use cairn_tables::json::Json;
use clap::Args;

use super::{Caveats, acts::Deed, cells};
use crate::{
    certified::ReadSource,
    console::print::{Printed, Row, Rows, cell},
    context::{
        Context,
        client::{failure, json_of},
        dates::{self, Moment},
        ledgers::{Ledgers, Part, note_heights},
        names::{self, AssetName},
        pages::Item,
        scales::{Scales, mark_item},
    },
};

/// So many transactions are aligned with each other.
const ROWS_HELD: usize = 100;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    asset: AssetName,
    /// Only transactions of this day or later
    #[arg(long, value_name = "DATE", value_parser = dates::moment)]
    since: Option<Moment>,
    /// Only transactions up to the end of this day, or up to this time
    #[arg(long, value_name = "DATE", value_parser = dates::moment)]
    until: Option<Moment>,
    #[command(flatten)]
    source: ReadSource,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = arguments.source.ledgers(context, Ledgers::reading)?;
    arguments.since.inspect(|time| time.note_zone("--since"));
    arguments.until.inspect(|time| time.note_zone("--until"));
    let parts = ledgers.parts(Some(&arguments.asset))?;
    let mut lists = Vec::new();
    note_heights(&parts);
    for (part, id) in parts.iter().filter_map(|part| Some((part, part.asset?))) {
        lists.push(timed_rows(part, id, arguments)?.peekable());
    }
    let head = [ledgers.shards().map(|_| "shard").as_slice(), HEAD].concat();
    let mut rows = Rows::new(context.output, &head);
    // The oldest row of all shards is next, and an error comes before any row.
    let mut merged = iter::from_fn(|| {
        let timed = lists
            .iter_mut()
            .filter_map(|list| Some((list.peek()?.as_ref().map_or(0, |it| it.0), list)));
        Some(timed.min_by_key(|it| it.0)?.1.next()?.map(|it| it.1))
    });
    loop {
        let page = merged.by_ref().take(ROWS_HELD).collect::<Result<Vec<_>, _>>()?;
        let is_last = page.len() < ROWS_HELD;
        if !rows.print(page)? || is_last {
            return Ok(Printed::nothing());
        }
    }
}

/// The rows of one ledger, each with the time of its block.
fn timed_rows(
    Part { client, shard, .. }: &Part,
    id: TransactionId,
    arguments: &Arguments,
) -> Result<impl Iterator<Item = Result<(u64, Row), Failure>>, Failure> {
    client.check_asset(&id)?;
    Caveats::note_stops(client, &id);
    let decimals = Scales::on(client)?.of_asset(&id)?;
    let start_ms = arguments.since.map_or(0, Moment::start_ms);
    let end_ms = arguments.until.map_or(u64::MAX, Moment::end_ms);
    let time = move |item: &cairn_client::Result<Item>| {
        item.as_ref().ok().and_then(|it| json_of(it)["time_ms"].as_u64())
    };
    let links = LazyCell::new(move || client.link_names());
    let pages = client.library().pages(&format!("/api/v2/assets/{id}/history"), Query::new());
    let items = pages.items().take_while(move |it| time(it).is_none_or(|ms| ms < end_ms));
    Ok(items.filter(move |it| time(it).is_none_or(|ms| ms >= start_ms)).map(move |item| {
        let mut item = item.map_err(failure)?;
        mark_item(&mut item, decimals);
        let mut row = Row::raw(&item, |it| lines_naming(it, &|chain| links.get(chain).cloned()));
        shard.iter().for_each(|(name, height)| row.set_shard(name, height.0));
        Ok((json_of(&item)["time_ms"].as_u64().unwrap_or(0), row))
    }))
}

/// The columns of [`lines`].
pub(crate) const HEAD: &[&str] =
    &["height", "operation", "transaction", "amount", "to", "metadata", "time", "notes"];

/// One line for each output of a transaction.
pub(crate) fn lines(transaction: &Json) -> Vec<Vec<String>> {
    lines_naming(transaction, &|_| None)
}

/// Gives the name of a linked ledger for the id of its chain.
type LinkName<'a> = &'a dyn Fn(&str) -> Option<String>;

fn lines_naming(transaction: &Json, link_name: LinkName<'_>) -> Vec<Vec<String>> {
    let line = |output: &Json| {
        vec![
            cell(&transaction["height"]),
            cells::operation(transaction),
            cell(&transaction["id"]),
            cells::amount(transaction, &output["amount"]),
            receiver(output),
            cell(&cells::own_metadata(transaction)),
            cells::time(&transaction["time_ms"]),
            notes(transaction, output, link_name).join("; "),
        ]
    };
    transaction["outputs"].elements().iter().map(line).collect()
}

fn receiver(output: &Json) -> String {
    if output["retired"] == true {
        return "(retired)".to_owned();
    }
    if !output["escrow"].is_null() {
        return "(escrow)".to_owned();
    }
    // The history does not say how many of several keys have to sign.
    output["public_keys"].elements().iter().map(names::cell).collect::<Vec<_>>().join(", ")
}

/// Whether an output goes back to the owners of all inputs, while another one does not.
fn is_change(transaction: &Json, output: &Json) -> bool {
    // The inputs of an authority or an editor list its own keys.
    let terms = &transaction["metadata"]["$cairn"];
    let taken_from =
        ["authority", "edit"].map(|it| &terms[it]["from"]).into_iter().find(|it| !it.is_null());
    let goes_back = |output: &Json| {
        let is_owner = |input: &Json| {
            let owners = taken_from.unwrap_or(&input["owners_before"]);
            !input["fulfills"].is_null() && *owners == output["public_keys"]
        };
        output["retired"].is_null()
            && output["moved_to"].is_null()
            && output["escrow"].is_null()
            && transaction["inputs"].elements().iter().all(is_owner)
    };
    goes_back(output) && !transaction["outputs"].elements().iter().all(goes_back)
}

fn notes(transaction: &Json, output: &Json, link_name: LinkName<'_>) -> Vec<String> {
    let terms = &transaction["metadata"]["$cairn"];
    let mut notes = Vec::from_iter(cells::escrow(output));
    let is_change = is_change(transaction, output);
    let act = Deed::of(transaction).filter(|_| !is_change).map(|it| it.described(names::all_short));
    let is_act = act.is_some();
    notes.extend(is_change.then(|| "change".to_owned()).or(act));
    let accepted = terms["accept"]["version"].as_u64();
    notes.extend(accepted.map(|it| format!("the owner accepts version {it} of the class")));
    let ledger = |chain: &str| link_name(chain).unwrap_or_else(|| format!("chain {chain:.8}"));
    notes.extend(output["moved_to"].as_str().map(|chain| format!("on {}", ledger(chain))));
    let is_moved = terms["move"].is_null() || !output["moved_to"].is_null();
    notes.extend(
        transaction["move_id"].as_str().filter(|_| is_moved).map(|id| format!("move {id}")),
    );
    // A retired output can list any key. With a class or a subject, all `owners_before` have signed.
    let class = terms["class"]["name"].as_str();
    notes.extend(class.map(|name| format!("class {name}")));
    if is_act || output["retired"] == true || class.is_some() || !terms["about"].is_null() {
        let inputs = transaction["inputs"].elements().iter();
        let owners: BTreeSet<_> =
            inputs.map(|input| cells::keys(&input["owners_before"])).collect();
        notes.extend(owners.iter().map(|owners| format!("by {owners}")));
    }
    notes.extend(terms["parents"].elements().iter().map(|id| format!("made from {}", cell(id))));
    notes.extend(terms["group"]["hash"].as_str().map(|hash| format!("group {hash}")));
    notes.extend(transaction["files"].elements().iter().map(|it| format!("file {}", it["name"])));
    notes.extend(cells::erasure(transaction).map(|it| format!("erased {it}")));
    notes
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn change_and_retired_shares_are_no_payments() {
        let transfer = json!({
            "inputs": [{ "owners_before": ["A"], "fulfills": {} }],
            "outputs": [{ "public_keys": ["B"], "retired": true }, { "public_keys": ["B"] }, { "public_keys": ["A"] }],
        });
        let lines = lines(&transfer.into());
        let shown: Vec<_> = lines.iter().map(|it| [it[4].as_str(), it[7].as_str()]).collect();
        assert_eq!(shown, [["(retired)", "by A"], ["B", ""], ["A", "change"]]);
    }
}
