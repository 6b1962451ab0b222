//! `cairn asset create`.

use cairn_base::{clock, exit::Failure};
use cairn_client::Create;
use cairn_ledger::ids::ChainId;
use clap::Args;

use super::{
    Delivery, json_text,
    recipient::{Recipient, keys_of},
    signers, stops,
    writing::Details,
};
use crate::{
    console::print::Printed,
    context::{
        Context,
        amounts::{self, Amount},
        dates::utc,
        known_keys,
        ledgers::Ledgers,
        names::{self, AssetName},
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    signer: Signer,
    /// Data of the asset: a JSON object, or @FILE
    #[arg(long, value_name = "JSON")]
    data: String,
    /// Class of the asset; --key must be one of its issuers
    #[arg(long, value_name = "NAME", value_parser = names::class)]
    class: Option<String>,
    /// An asset from which the new one is made; a transaction of the same group must retire shares of it.
    /// Repeat it for several
    #[arg(long, value_name = "ASSET", requires = "prepare")]
    parent: Vec<AssetName>,
    /// Amount for each --to without its own :AMOUNT, in the decimals of the class
    #[arg(long, default_value = "1", value_parser = amounts::amount)]
    amount: Amount,
    /// Owner of an output: an address, or several joined by + that own it together, with an
    /// optional :AMOUNT; repeat it for several outputs [default: the issuer]
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]")]
    to: Vec<Recipient>,
    /// Make the same asset from the same arguments each time, so that a repeated command adds nothing;
    /// without this flag, each command makes a new asset
    #[arg(long)]
    idempotent: bool,
    /// Id of the chain on which the transaction is valid. Give it if the command cannot ask a validator: with
    /// --dry-run offline, or with an API key that may only write [default: the validator's chain]
    #[arg(long, value_name = "ID", value_parser = chain_id)]
    chain: Option<ChainId>,
    #[command(flatten)]
    details: Details,
    #[command(flatten)]
    delivery: Delivery,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let keys = signers(&arguments.signer, context)?;
    let [issuer] = &keys[..] else {
        return Err(Failure::general("an asset has one issuer: give one --key"));
    };
    let Arguments { data, class, parent, amount, to, details, delivery, .. } = arguments;
    let asset = details.on_create(Create::new(json_text("--data", data)?))?;
    let asset = class.iter().fold(asset, Create::class);
    let asset = arguments.chain.into_iter().fold(asset, Create::chain);
    let asset = parent
        .iter()
        .try_fold(asset, |asset, it| ledgers.resolve(it).map(|id| asset.parent(id)))?;
    let rules = ledgers.class_rules(class.as_deref())?;
    let decimals = rules.decimals;
    let asset = match &to[..] {
        [] => asset.to(issuer.public(), amount.shares(decimals)?),
        to => to
            .iter()
            .try_fold(asset, |asset, to| to.share_or(amount, decimals).map(|it| asset.share(it)))?,
    };
    known_keys::check(keys_of(to), &[issuer.public()], &ledgers, context)?;
    let asset = if arguments.idempotent { asset.deterministic() } else { asset };
    let printed = delivery.create(&ledgers, asset, details.until, issuer)?;
    if rules.authority.is_some() || rules.records {
        note_stop(&ledgers, &printed);
    }
    if let Some(field) = &rules.expires_field
        && let Some(since_ms) = expired_since(&ledgers, &printed)
    {
        note!(
            "warning: by its field `{field}`, the asset has been expired since {}, so it can get no other owner",
            utc(since_ms)
        );
    }
    Ok(printed)
}

fn chain_id(text: &str) -> Result<ChainId, &'static str> {
    serde_json::from_value(text.into()).map_err(
        |_| "must be 64 hexadecimal digits, as `cairn status -o json` prints in `chain_id`",
    )
}

/// Says what has ended or stops the asset of an earlier run. An error must not hide the result.
fn note_stop(ledgers: &Ledgers, created: &Printed) {
    let earlier = created.json.as_ref().filter(|result| result["resubmitted"] == true);
    let Some(Ok(asset)) = earlier.and_then(|result| result["asset_id"].as_str()).map(str::parse)
    else {
        return;
    };
    let Ok(state) = ledgers.asset_state(&asset) else { return };
    let words = stops::words(&state);
    if !words.is_empty() {
        note!(
            "warning: nothing was written: an earlier run has created the asset, which is {} now",
            words.join(" and ")
        );
    }
}

/// When the asset that was just committed has expired, if it has. An error must not hide that it was created.
fn expired_since(ledgers: &Ledgers, created: &Printed) -> Option<u64> {
    let created = created.json.as_ref().filter(|it| it["outcome"] == "committed")?;
    let standing = ledgers.standing(&created["asset_id"].as_str()?.parse().ok()?).ok()?;
    standing.expires_ms.filter(|_| standing.is_expired(clock::unix_ms()))
}
