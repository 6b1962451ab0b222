//! `cairn link list` and `cairn link show`.

use cairn_base::exit::Failure;
use cairn_client::api::links::LedgerLink;
use cairn_ledger::link::{Direction, Link};
use clap::Args;
use serde_json::json;

use crate::{
    console::print::{Printed, Row, Rows},
    context::{
        Context,
        client::{Client, failure},
        ledgers::Ledgers,
        names::AssetName,
        profile::Connection,
        scales::{Scales, marked},
    },
};

/// The arguments of `cairn link show`.
#[derive(Debug, Args)]
pub(crate) struct ShowLink {
    /// The name of the link
    #[arg(value_parser = crate::link::link_name)]
    name: String,
    /// Also show how many shares of this asset went out and came in
    #[arg(long)]
    asset: Option<AssetName>,
    #[command(flatten)]
    connection: Connection,
}

pub(crate) fn list(connection: &Connection, context: &Context) -> Result<Printed, Failure> {
    let rows =
        Rows::new(context.output, &["link", "state", "cap", "open moves", "chain", "problem"]);
    Ledgers::reading(connection, context)?.print_each(None, rows, |part, rows| {
        let links = part.client.library().links().map_err(failure)?.links;
        rows.print(links.iter().map(row).collect()).map(drop)
    })
}

pub(crate) fn show(
    ShowLink { name, asset, connection }: &ShowLink,
    context: &Context,
) -> Result<Printed, Failure> {
    let client = Client::reading(connection, context)?;
    let asset = asset.as_ref().map(|name| name.resolve(&client)).transpose()?;
    asset.iter().try_for_each(|id| client.check_asset(id))?;
    let found = client.library().link(name, asset.as_ref()).map_err(failure)?;
    let mut fields = described(&found.link);
    fields.push(("open moves", found.status.open_moves.to_string()));
    fields.extend(found.status.problem.clone().map(|why| ("problem", why)));
    let decimals = asset.map(|id| Scales::on(&client)?.of_asset(&id)).transpose()?;
    let decimals = decimals.unwrap_or_default();
    for (name, direction) in
        [("went out", Direction::Out), ("came in, or was refunded", Direction::In)]
    {
        fields.extend(found.tallies.map(|it| (name, decimals.text(it.total(direction)))));
    }
    Ok(Printed::fields(&fields, marked(json!(found), decimals)))
}

pub(crate) fn described(link: &Link) -> Vec<(&'static str, String)> {
    let mut fields = vec![
        ("link", format!("{}, version {}", link.name, link.number)),
        ("state", link.state.to_string()),
        ("chain", link.chain.to_string()),
        ("validators", format!("{}, after block {}", link.validators, link.height)),
        ("cap", cap(link)),
    ];
    fields.extend(
        link.shard.then(|| ("shard", if link.classes { "the first" } else { "yes" }.to_owned())),
    );
    fields.extend(link.urls.iter().map(|url| ("url", url.clone())));
    fields
}

fn row(found @ LedgerLink { link, status, .. }: &LedgerLink) -> Row {
    let cells = vec![
        link.name.clone(),
        link.state.to_string(),
        cap(link),
        status.open_moves.to_string(),
        link.chain.to_string(),
        status.problem.clone().unwrap_or_default(),
    ];
    Row::line(cells, &json!(found))
}

fn cap(link: &Link) -> String {
    link.cap.map_or_else(|| "none".to_owned(), |cap| format!("{cap} smallest units"))
}
