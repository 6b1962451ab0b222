//! `cairn move`: the state of one move, and the moves that are under way.

use std::time::Duration;

use cairn_base::exit::Failure;
use cairn_client::{
    Client, Condition, Decimals,
    api::links::{MoveReport, MoveStage},
};
use cairn_ledger::{
    ids::{ChainId, Hash},
    link::Move,
};
use clap::Subcommand;
use serde_json::json;

use crate::{
    console::{
        pasted::pasted,
        print::{Printed, Row, Rows},
    },
    context::{
        Context,
        client::{self, failure},
        dates::utc,
        ledgers::Ledgers,
        names,
        profile::Connection,
        scales::{Scales, marked},
    },
};

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum MoveCommand {
    /// Show whether a move is under way, has arrived or was refunded
    Show {
        /// The id of the move, or of the transaction that locked its shares
        #[arg(value_parser = pasted::<Hash>)]
        id: Hash,
        /// The ledger on either side.
        #[command(flatten)]
        connection: Connection,
    },
    /// List the moves that are under way from this ledger
    List(Connection),
}

const HEAD: [&str; 6] = ["move", "amount", "asset", "to ledger", "receiver", "deadline"];

/// Runs `cairn move`.
pub(crate) fn run(command: &MoveCommand, context: &Context) -> Result<Printed, Failure> {
    match command {
        MoveCommand::Show { id, connection } => show(id, &Ledgers::reading(connection, context)?),
        MoveCommand::List(connection) => Ledgers::reading(connection, context)?.print_each(
            None,
            Rows::new(context.output, &HEAD),
            |part, rows| {
                let name = ledger_names(part.client.library())?;
                let scales = Scales::on(&part.client)?;
                let row = |it: &MoveReport| {
                    let decimals = decimals(it, &scales)?;
                    Ok(Row::line(cells(it, &name, decimals), &marked(json!(it), decimals)))
                };
                for page in part.client.library().open_moves(None) {
                    let moves = page.map_err(failure)?.items;
                    if !rows.print(moves.iter().map(row).collect::<Result<_, Failure>>()?)? {
                        break;
                    }
                }
                Ok(())
            },
        ),
    }
}

/// Either side knows a move, so a shard that is down matters only if no other does.
fn show(id: &Hash, ledgers: &Ledgers) -> Result<Printed, Failure> {
    let all = match ledgers.shards() {
        Some(shards) => shards.all().to_vec(),
        None => vec![ledgers.first()?.0],
    };
    let mut missing = Failure::general(format!(
        "there is no move {id} here; its destination knows a move only once it has arrived"
    ));
    let mut found = Vec::new();
    for client in &all {
        match client.move_report(id, Duration::ZERO) {
            Ok(report) => found.extend(report.map(|it| (client, it))),
            Err(error) => missing = failure(error),
        }
    }
    let furthest = found
        .into_iter()
        .min_by_key(|(_, it)| (it.state == MoveStage::Locked, it.state == MoveStage::Arrived));
    let (client, report) = furthest.ok_or(missing)?;
    let meaning = match report.state {
        MoveStage::Locked => "the shares are under way",
        MoveStage::Settled | MoveStage::Arrived => "the receiver has got the shares",
        MoveStage::Refunded => "the shares were given back",
    };
    let mut fields = vec![("state", format!("{}: {meaning}", report.state))];
    let decimals = decimals(&report, &Scales::on(&client::Client(client.clone()))?)?;
    fields.extend(HEAD.into_iter().zip(cells(&report, &ledger_names(client)?, decimals)));
    fields.push(("transaction", report.transaction.to_string()));
    fields.extend(client.shard_name().map(|name| ("on shard", name.to_owned())));
    fields.extend(report.problem.clone().map(|why| ("problem", why)));
    let mut json = marked(json!(report), decimals);
    json["shard"] = client.shard_name().into();
    Ok(Printed::fields(&fields, json))
}

/// The names that a ledger has for chains.
fn ledger_names(client: &Client) -> Result<impl Fn(ChainId) -> String, Failure> {
    let links = client.links().map_err(failure)?.links;
    let own = client.shard_name().unwrap_or("this one");
    Ok(move |chain| {
        links.iter().find(|it| it.link.chain == chain).map_or(own, |it| &it.link.name).to_owned()
    })
}

/// The decimals of a move's asset on the ledger that reports it. A voucher of another federation has none.
fn decimals(report: &MoveReport, scales: &Scales<'_>) -> Result<Decimals, Failure> {
    let Some(record) = &report.record else { return Ok(Decimals(0)) };
    let here = if report.state == MoveStage::Arrived { record.to } else { record.from };
    scales.of_asset(&record.asset_on(here))
}

/// The cells of [`HEAD`].
fn cells(
    report: &MoveReport,
    name: &impl Fn(ChainId) -> String,
    decimals: Decimals,
) -> Vec<String> {
    let details =
        report.record.iter().flat_map(|Move { amount, asset, to, receiver, until, .. }| {
            [decimals.text(amount), asset.to_string(), name(*to), owners(receiver), utc(*until)]
        });
    [report.id.to_string()].into_iter().chain(details).collect()
}

fn owners(condition: &Condition) -> String {
    match &condition.keys()[..] {
        [only] => names::shown(only),
        keys => format!("{} of {}", condition.signatures_needed(), names::all_shown(keys)),
    }
}
