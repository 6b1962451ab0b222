//! `cairn custody`: names who keeps an asset, apart from its owner.

use cairn_base::exit::Failure;
use clap::Subcommand;
use serde_json::json;

use crate::{
    asset::{json_text, public_keys, sent_as, signers},
    console::print::Printed,
    context::{
        Context,
        client::repeatable_failure,
        known_keys::{self, TypedKey},
        ledgers::Ledgers,
        names::{self, AssetName},
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Hand an asset over to its next custodian
    HandOver {
        /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
        #[arg(long)]
        asset: AssetName,
        /// The next custodian
        #[arg(long, value_name = "KEY", value_parser = TypedKey::parse)]
        to: TypedKey,
        /// Data about the handover: a JSON object, or @FILE
        #[arg(long, value_name = "JSON", default_value = "null")]
        data: String,
        #[command(flatten)]
        signer: Signer,
        #[command(flatten)]
        connection: Connection,
    },
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    let Command::HandOver { asset, to, data, signer, connection } = command;
    let ledgers = Ledgers::open(connection, context)?;
    let keys = signers(signer, context)?;
    let client = ledgers.home(asset)?;
    let id = ledgers.resolve(asset)?;
    known_keys::check([*to], &public_keys(&keys), &ledgers, context)?;
    let to = &to.key;
    let data = json_text("--data", data)?;
    let sent = client.library().hand_over(&id, *to, &data, &Vec::from_iter(&keys));
    Ok(match sent.map_err(repeatable_failure)? {
        Some(sent) => sent_as(&sent, &[("asset_id", json!(id)), ("custodian", json!(to))]),
        None => Printed::fields(
            &[
                ("asset", id.to_string()),
                ("status", format!("{} is its custodian already", names::shown(to))),
            ],
            json!({ "outcome": "unchanged", "asset_id": id, "custodian": to }),
        ),
    })
}
