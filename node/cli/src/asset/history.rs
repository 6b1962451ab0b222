//! `cairn asset history`: all transactions of an asset.

use std::collections::BTreeSet;

use cairn_client::{Query, TransactionId};
use clap::Args;

use super::cells;
use crate::{
    Context,
    certified::ReadSource,
    client::{Client, failure, json_of},
    dates::{self, Moment},
    json::Json,
    ledgers::Ledgers,
    names::{self, AssetName},
    pages::{Item, rows_of},
    print::{Printed, Rows, cell},
};
use cairn_base::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The asset: its id, CLASS/VALUE of a unique field, or a CLASS with one asset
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
    ledgers.print_each(Some(&arguments.asset), Rows::new(context.output, HEAD), |part, rows| {
        part.asset.map_or(Ok(()), |id| print(&part.client, id, arguments, rows))
    })
}

fn print(
    client: &Client,
    id: TransactionId,
    arguments: &Arguments,
    rows: &mut Rows,
) -> Result<(), Failure> {
    client.check_asset(&id)?;
    let before = arguments.since.map_or(Ok(0), |time| time.height_before(client))?;
    let last = arguments.until.map_or(Ok(u64::MAX), |time| time.height_until(client))?;
    let height = |item: &Item| json_of(item)["height"].as_u64().unwrap_or(last);

    for page in client.library().pages(&format!("/api/v2/assets/{id}/history"), Query::new()) {
        let mut page = page.map_err(failure)?;
        let is_past = page.items.last().is_some_and(|item| height(item) > last);
        page.items.retain(|item| (before + 1..=last).contains(&height(item)));
        if !rows.print(rows_of(&page, lines))? || is_past {
            break;
        }
    }
    Ok(())
}

/// The columns of [`lines`].
pub(crate) const HEAD: &[&str] =
    &["height", "operation", "transaction", "amount", "to", "metadata", "time", "notes"];

/// One line for each output of a transaction.
pub(crate) fn lines(transaction: &Json) -> Vec<Vec<String>> {
    let line = |output: &Json| {
        vec![
            cell(&transaction["height"]),
            cells::operation(transaction),
            cell(&transaction["id"]),
            cell(&output["amount"]),
            receiver(output),
            cell(&cells::own_metadata(transaction)),
            cells::time(&transaction["time_ms"]),
            notes(transaction, output).join("; "),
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
    let goes_back = |output: &Json| {
        let is_owner = |input: &Json| {
            !input["fulfills"].is_null() && input["owners_before"] == output["public_keys"]
        };
        output["retired"].is_null()
            && output["moved_to"].is_null()
            && output["escrow"].is_null()
            && transaction["inputs"].elements().iter().all(is_owner)
    };
    goes_back(output) && !transaction["outputs"].elements().iter().all(goes_back)
}

fn notes(transaction: &Json, output: &Json) -> Vec<String> {
    let terms = &transaction["metadata"]["$cairn"];
    let mut notes = Vec::from_iter(cells::escrow(output));
    notes.extend(is_change(transaction, output).then(|| "change".to_owned()));
    notes.extend(output["moved_to"].as_str().map(|chain| format!("on chain {chain:.8}")));
    let is_moved = terms["move"].is_null() || !output["moved_to"].is_null();
    notes.extend(
        transaction["move_id"].as_str().filter(|_| is_moved).map(|id| format!("move {id}")),
    );
    // A retired output can list any key. With a class or a subject, all `owners_before` have signed.
    let class = terms["class"]["name"].as_str();
    notes.extend(class.map(|name| format!("class {name}")));
    if output["retired"] == true || class.is_some() || !terms["about"].is_null() {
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
