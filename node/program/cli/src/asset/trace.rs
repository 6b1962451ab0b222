//! `cairn asset trace`: all that was made from an asset, or all that it was made from.

use cairn_base::exit::Failure;
use cairn_client::api::{Holder, registers::Relative};
use cairn_tables::json::Json;

use super::cells;
use crate::{
    console::print::{Printed, Row, Rows, cell},
    context::{Context, client::failure, ledgers::Ledgers, names::AssetName, profile::Connection},
};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    asset: AssetName,
    /// List the assets that this asset was made from, the newest first
    #[arg(long)]
    back: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let asset = ledgers.resolve(&arguments.asset)?;
    let client = ledgers.first()?;
    let library = client.library();
    let relatives = if arguments.back {
        library.all_ancestors(&asset)
    } else {
        library.all_descendants(&asset)
    };
    let mut rows =
        Rows::new(context.output, &["asset", "class", "status", "held by", "used by", "data"]);
    rows.print(relatives.map_err(failure)?.iter().map(row).collect())?;
    if client.get("/api/v2/status")?.is_incomplete {
        note!(
            "warning: you may read only some classes, and the trace stops at any asset of another class"
        );
    }
    Ok(Printed::nothing())
}

fn row(relative: &Relative) -> Row {
    let text = serde_json::to_vec(relative).expect("all names are texts");
    let json = Json::parse(&text).unwrap_or_default();
    let owners = |outputs: &[Holder], name: &str, has_more: bool| {
        let named = outputs.iter().zip(json[name].elements()).map(|(holder, keys)| {
            let amount = relative.state.decimals.text(&holder.amount);
            format!("{} ({amount})", cells::keys(&keys["public_keys"]))
        });
        let all = Vec::from_iter(named.chain(has_more.then(|| "and more".to_owned())));
        if all.is_empty() { "-".to_owned() } else { all.join(", ") }
    };
    let status = match relative.state.recall {
        Some(_) => format!("{} (recall)", relative.status),
        None => relative.status.to_string(),
    };
    let line = vec![
        relative.asset.id.to_string(),
        cells::class(&json["asset"]),
        status,
        owners(&relative.holders, "holders", !relative.holders_complete),
        owners(&relative.used_by, "used_by", relative.more_used_by),
        cell(&cells::data(&json["asset"])),
    ];
    Row::line(line, &json)
}
