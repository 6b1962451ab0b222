//! `cairn asset move`.

use std::time::Duration;

use cairn_base::{clock, exit::Failure};
use cairn_client::{Decimals, Error, Move, Moved};
use clap::Args;
use serde_json::{Value, json};

use super::{
    Idempotency, Merges, json_text, public_keys, recipient::Recipient, shares_of, signers,
};
use crate::{
    console::print::Printed,
    context::{
        Context,
        amounts::{self, Portion},
        client::failure,
        dates::utc,
        deadline, known_keys,
        ledgers::Ledgers,
        names::AssetName,
        profile::{Connection, Signer},
        scales::marked,
        seals::SealFlags,
    },
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The asset: its id on its home ledger, a name such as diamond/A-17, or the name of a class that has only one
    /// asset
    asset: AssetName,
    /// The amount, in the decimals of its class, or `all`; leave it out for an asset of one share
    #[arg(value_name = "AMOUNT", value_parser = amounts::portion)]
    shares: Option<Portion>,
    /// Another way to give AMOUNT
    #[arg(long, value_parser = amounts::portion, conflicts_with = "shares")]
    amount: Option<Portion>,
    /// The destination: the name of a link or a shard
    #[arg(long, value_name = "NAME", value_parser = crate::link::link_name)]
    to_ledger: String,
    /// The owner on that ledger: an address, several joined by +, or '2 of KEY,KEY,KEY'
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]")]
    to: Recipient,
    /// Deadline for the arrival, at most a day ahead: a duration, or a date [default: 15m]
    #[arg(long = "deadline", value_name = "TIME", value_parser = deadline::parse)]
    until: Option<deadline::Deadline>,
    /// How long to wait for the outcome; the move goes on afterwards
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = deadline::duration)]
    timeout: u64,
    /// Return as soon as the shares are locked on this ledger
    #[arg(long)]
    no_wait: bool,
    /// Metadata of the transaction that locks the shares, which stays on this ledger: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    #[command(flatten)]
    merges: Merges,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    sealed: SealFlags,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { asset: name, to, no_wait, .. } = arguments;
    let amount = arguments.shares.as_ref().or(arguments.amount.as_ref());
    if amount.is_some() && to.amount.is_some() {
        return Err(Failure::general("--to has an amount already: leave out the other"));
    }
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let keys = signers(&arguments.signer, context)?;
    let is_chosen = ledgers.shards().is_none();
    let client = ledgers.home(name)?;
    let asset = name.resolve(&client)?;
    let decimals = ledgers.decimals(&asset)?;
    let shares = shares_of(amount.or(to.amount.as_ref()), name, &asset, &ledgers)?;
    known_keys::check(to.keys.clone(), &public_keys(&keys), &ledgers, context)?;
    let wanted = Move::to_owners(asset, &arguments.to_ledger, to.condition.clone())
        .everything()
        .metadata(json_text("--metadata", &arguments.metadata)?, arguments.sealed.seals()?)
        .merge_metadata(arguments.merges.metadata()?)
        .timeout(Duration::from_millis(arguments.timeout));
    let wanted = shares.into_iter().fold(wanted, Move::amount);
    let until = arguments.until.map(|deadline| deadline.of_move(&client, &arguments.to_ledger));
    let wanted = until.transpose()?.into_iter().fold(wanted, Move::until);
    let client = client.library();
    let keys = Vec::from_iter(&keys);
    let wanted = client.shard_name().filter(|_| is_chosen).into_iter().fold(wanted, Move::from);
    let name = arguments.idempotency.idempotency_key.clone().unwrap_or_else(|| {
        let name = format!("move-{}", hex::encode(clock::random::<8>()));
        note!("if this command is interrupted, repeat it with --idempotency-key {name}");
        name
    });
    let wanted = wanted.idempotency_key(&name);
    let hops = match (client.shards(), no_wait) {
        (Some(shards), false) => shards.move_asset(&wanted, &keys),
        (Some(shards), true) => shards.lock(&wanted, &keys),
        (None, false) => client.move_asset(&wanted, &keys).map(|it| vec![it]),
        (None, true) => client.lock(&wanted, &keys).map(|it| vec![it]),
    };
    let hops = hops.map_err(|error| failed(error, &name))?;
    let last = hops.last().expect("a move has a hop");
    Ok(printed(&hops, *no_wait, (decimals, unit(client, last, decimals))))
}

/// A move to another federation carries whole shares, and only their home knows the decimals.
fn unit(client: &cairn_client::Client, moved: &Moved, decimals: Decimals) -> Option<String> {
    let record = &moved.record;
    let there = &moved.to_ledger;
    let shares = moved.amount;
    if decimals.is_zero() && record.home == record.from {
        return None;
    }
    let is_shard = |chain| client.shards().is_some_and(|all| all.of_chain(chain).is_ok());
    if decimals.is_zero() {
        return (!is_shard(record.home)).then(|| {
            let example = Decimals(2).text(shares);
            format!(
                "{shares} of the asset's smallest units: if it has 2 decimals at its home, that is {example}"
            )
        });
    }
    let keeps_decimals =
        is_shard(record.to) || client.link(there, None).is_ok_and(|it| it.link.shard);
    (!keeps_decimals)
        .then(|| format!("{there} knows no decimals of this asset, and shows this as {shares}"))
}

fn failed(error: Error, name: &str) -> Failure {
    let advice = format!(
        "the same command with --idempotency-key {name:?} goes on, and moves nothing twice"
    );
    match &error {
        Error::OutcomeUnknown { .. } => failure(error).advise(&advice),
        Error::Move(cause) if cause.is_unfinished() => failure(error).advise(&advice),
        _ => failure(error),
    }
}

fn printed(
    hops: &[Moved],
    is_only_locked: bool,
    (decimals, unit): (Decimals, Option<String>),
) -> Printed {
    let (last, before) = hops.split_last().expect("a move has a hop");
    let outcome = if is_only_locked { "locked" } else { "arrived" };
    let mut fields = vec![
        (
            outcome,
            format!(
                "{} {} {}",
                decimals.text(last.amount),
                if is_only_locked { "for" } else { "on" },
                last.to_ledger
            ),
        ),
        ("asset", last.record.asset.to_string()),
        ("move", last.id.to_string()),
        ("lock", last.lock.id.to_string()),
    ];
    if let Some(unit) = unit {
        fields.insert(1, ("unit", unit));
    }
    fields.extend(hops[0].from.clone().map(|shard| ("from", shard)));
    fields.extend(
        before
            .iter()
            .map(|hop| ("through", format!("its home {}, by move {}", hop.to_ledger, hop.id))),
    );
    fields.extend(is_only_locked.then(|| ("deadline", utc(last.record.until))));
    fields.extend(
        last.lock.resubmitted.then(|| ("status", "an earlier run has made this move".to_owned())),
    );
    let hop = |it: &Moved| json!({ "move_id": it.id, "transaction_id": it.lock.id, "shard": it.from, "to_ledger": it.to_ledger });
    let json = json!({
        "outcome": outcome, "move_id": last.id, "transaction_id": last.lock.id, "height": last.lock.height,
        "asset_id": last.record.asset, "asset_id_there": last.record.asset_on(last.record.to),
        "amount": last.amount.to_string(), "to_ledger": last.to_ledger, "until_ms": last.record.until,
        "resubmitted": last.lock.resubmitted, "hops": Value::from_iter(hops.iter().map(hop)),
    });
    Printed::fields(&fields, marked(json, decimals))
}
