//! `cairn statement`: the opening balances of a key, its movements, and its closing balances.

use std::cell::LazyCell;

use cairn_accounts::csv;
use cairn_api_types::time::Zone;
use cairn_base::exit::{ExitCode, Failure};
use cairn_client::api::accounts::{
    AccountStatement, Amounts, Balance, BalanceEntry, MovementKind, StatementEntry,
};
use cairn_ledger::{class::Decimals, ids::ChainId};
use cairn_tables::json::Json;
use clap::Args;
use serde_json::json;

use super::{Account, When, balances, explain, sheet::Sheet, when_indexed};
use crate::{
    asset::cells,
    console::{
        pasted::pasted,
        print::{Printed, cell},
    },
    context::{
        Context,
        client::json_of,
        dates::{self, Moment},
        names,
        pages::Item,
        scales::marked,
    },
};

const TABLE_HEAD: [&str; 8] =
    ["time", "kind", "asset", "amount", "balance", "counterparties", "transaction", "metadata"];

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    account: Account,
    /// The first day or moment [default: the beginning of the chain]
    #[arg(long, value_name = "DATE", value_parser = checked)]
    since: Option<String>,
    /// The last day or moment, which is included [default: now]
    #[arg(long, value_name = "DATE", value_parser = checked, conflicts_with = "as_of")]
    until: Option<String>,
    /// End with the block at this height
    #[arg(long, value_name = "HEIGHT")]
    as_of: Option<u64>,
    /// Show times in this zone, such as Asia/Tokyo, and use it for dates that have no zone [default: times are shown
    /// in the zone of --since or --until, or in UTC]
    #[arg(long, allow_hyphen_values = true, value_parser = pasted::<Zone>)]
    zone: Option<Zone>,
}

/// A date stays a text until `--zone` is known.
fn checked(text: &str) -> Result<String, String> {
    dates::moment(text).map(|_| text.to_owned())
}

pub(crate) fn run(
    Arguments { account, since, until, as_of, zone }: &Arguments,
    context: &Context,
) -> Result<Printed, Failure> {
    let [since, until] = [("--since", since), ("--until", until)].map(|(flag, text)| {
        let read = text.as_deref().map(|it| dates::moment_in(it, *zone)).transpose();
        read.map_err(|why| Failure::new(ExitCode::Usage, format!("{flag}: {why}")))
    });
    let since = since?;
    let until = until?;
    let zone = zone.or(since.into_iter().chain(until).find_map(Moment::zone)).unwrap_or(Zone::UTC);
    if since.zip(until).is_some_and(|(since, until)| since.start_ms() >= until.end_ms()) {
        return Err(Failure::new(ExitCode::Usage, "--since is after --until"));
    }
    let (ledgers, owner) = account.open(context)?;
    let (client, query) = account.on_one(&ledgers, "a statement with its running balance")?;
    let mut first = query.clone().page_size(1);
    if let Some(since) = since {
        since.note_zone("--since");
        first = first.since_ms(since.start_ms());
    }
    let library = client.library();
    let end = When { at: until, as_of: *as_of };
    let first = end.select(first, "--until");
    let AccountStatement { cutoff, opening_height, .. } =
        when_indexed(|| library.account_statement(&owner, first.clone()))?;
    explain(cutoff, end.last_ms().or(since.map(Moment::start_ms)));
    let head: &[&str] = if context.is_csv { &csv::STATEMENT_HEAD } else { &TABLE_HEAD };
    let mut sheet = Sheet::new(&client, context, head);
    let add_balances = |sheet: &mut Sheet<'_>, kind: &str, time_ms: Option<u64>, height| {
        let pages = || balances(&client, &owner, query.clone().as_of(height));
        let asset_of = |entry: &BalanceEntry| Some(entry.balance.asset_id);
        sheet.add(pages, asset_of, |sheet, &BalanceEntry { balance, decimals, .. }| {
            let Balance { asset_id, amounts, .. } = &balance;
            let name = sheet.asset_name(asset_id, balance.home)?;
            let cells = if context.is_csv {
csv::balance_cells(kind, time_ms.map(|ms| zone.at(ms)), height, &balance, &name, decimals)
} else {
let asset = with_id(&name, asset_id);
                    let held = described(*amounts, "", decimals);
                    ["", kind, &asset, "", &held].map(str::to_owned).into()
};
            let is_final = cutoff.is_final || height < cutoff.as_of;
            let json = json!({
                "kind": kind, "asset_id": asset_id, "height": height, "balance": amounts, "final": is_final,
            });
            Ok((cells, marked(json, decimals)))
        })
    };
    add_balances(&mut sheet, "opening", since.map(Moment::start_ms), opening_height)?;
    let period = query.clone().parameter("opening_height", opening_height).as_of(cutoff.as_of);
    let links = LazyCell::new(|| client.link_names());
    let ledger = |chain: ChainId| match links.get(&chain.to_string()) {
        Some(name) if context.is_csv => format!("{name} ({chain})"),
        Some(name) => name.clone(),
        None => chain.to_string(),
    };
    let style = csv::Style { zone, key: &names::shown, ledger: &ledger };
    sheet.add(
        || library.pages(&format!("/api/v2/accounts/{owner}/statement"), period.clone()),
        |item: &Item| json_of(item)["asset_id"].as_str()?.parse().ok(),
        |sheet, item: &Item| {
            let entry: StatementEntry = serde_json::from_str(item.get()).map_err(|why| {
                Failure::general(format!("{} lists an invalid movement: {why}", client.url()))
            })?;
            let name = sheet.asset_name(&entry.movement.asset_id, entry.movement.home)?;
            let json = json_of(item);
            let cells = if context.is_csv {
                csv::movement_cells(&entry, &name, &style)
            } else {
                table_cells(&entry, &json, &name, &style)
            };
            Ok((cells, json))
        },
    )?;
    add_balances(&mut sheet, "closing", end.last_ms(), cutoff.as_of)?;
    sheet.flush().map(|()| Printed::nothing())
}

fn table_cells(
    entry: &StatementEntry,
    json: &Json,
    asset_name: &str,
    style: &csv::Style<'_>,
) -> Vec<String> {
    let movement = &entry.movement;
    let elsewhere = entry.moved.as_ref().map(|it| match movement.kind {
        MovementKind::MovedIn => format!(
            "(move from {}, in the name of {})",
            (style.ledger)(it.from_chain),
            names::all_shown(&it.refund_to)
        ),
        _ => format!(" (move to {})", (style.ledger)(it.to_chain)),
    });
    let group = movement.group.map(|hash| format!(" in group {:.8}", hash.to_string()));
    let refund = entry.refund_of.map(|id| format!(", refund of {:.8}", id.to_string()));
    vec![
        style.zone.at(movement.decided.time_ms / 1000 * 1000).to_string(),
        entry.kind_name().to_owned() + &group.unwrap_or_default() + &refund.unwrap_or_default(),
        with_id(asset_name, &movement.asset_id),
        described(movement.net, "+", entry.decimals),
        described(movement.balance, "", entry.decimals),
        csv::counterparties(movement, style.key) + &elsewhere.unwrap_or_default(),
        movement.transaction_id.to_string(),
        cell(&cells::own_metadata(json)),
    ]
}

/// Several assets can have one name.
fn with_id(name: &str, id: &impl ToString) -> String {
    format!("{name} {:.8}", id.to_string())
}

/// The amounts that are not zero, such as `-30, +30 escrow out`.
fn described(amounts: Amounts, plus: &str, decimals: Decimals) -> String {
    let parts =
        <[i128; 4]>::from(amounts).into_iter().zip(["", " joint", " escrow in", " escrow out"]);
    let part = |(amount, name)| {
        format!("{}{}{name}", if amount > 0 { plus } else { "" }, decimals.text(amount))
    };
    let parts: Vec<_> = parts.filter(|(amount, _)| *amount != 0).map(part).collect();
    if parts.is_empty() { decimals.text(0) } else { parts.join(", ") }
}
