//! `cairn asset split`.

use cairn_base::exit::Failure;
use cairn_client::{Create, Share, Split};
use clap::Args;
use serde_json::json;

use super::{
    Annotations, Idempotency, Quantity,
    circulation::check_no_record,
    json_text, public_keys,
    recipient::{Recipient, keys_of},
    signers,
};
use crate::{
    console::print::Printed,
    context::{
        Context,
        amounts::{self, Amount},
        client::{failure, repeatable_failure},
        known_keys,
        ledgers::Ledgers,
        names,
        profile::{Connection, Signer},
    },
    group,
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The asset to retire; give an amount if it has more than one share
    #[arg(value_name = "ASSET[:AMOUNT]")]
    parent: Quantity,
    /// Data of a new asset: a JSON object, or @FILE; repeat it for up to 15
    #[arg(long, value_name = "JSON", required = true)]
    part: Vec<String>,
    /// Class of the new assets [default: the class of the retired asset]
    #[arg(long, value_name = "NAME", value_parser = names::class)]
    class: Option<String>,
    /// Amount of each new asset; or repeat it, once for each --part [default: 1, if one share is retired]
    #[arg(long, value_parser = amounts::amount)]
    amount: Vec<Amount>,
    /// Owner of the new assets [default: the first --key]
    #[arg(long, value_name = "KEY[+KEY]", value_parser = Recipient::without_amount)]
    to: Option<Recipient>,
    #[command(flatten)]
    annotations: Annotations,
    /// Metadata of the transfer that retires the asset; --metadata sets the metadata of the new assets
    #[arg(long, value_name = "JSON", default_value = "null")]
    retire_metadata: String,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { part, amount, to, annotations, idempotency, .. } = arguments;
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let keys = signers(&arguments.signer, context)?;
    let ([owner @ issuer] | [owner, issuer]) = &keys[..] else {
        return Err(Failure::general(
            "give the --key of the owner, and then at most that of an issuer",
        ));
    };
    let parent = arguments.parent.asset(&ledgers)?;
    check_no_record(&parent, &ledgers)?;
    let retired = arguments.parent.shares(&parent, &ledgers)?;
    known_keys::check(keys_of(to), &public_keys(&keys), &ledgers, context)?;
    let client = ledgers.choose(|shards| shards.home(&parent))?;
    let one = [Amount::from(1)];
    let is_single = amount.is_empty() && retired == 1 && ledgers.decimals(&parent)?.is_zero();
    let amount = if is_single { &one[..] } else { amount };
    if ![1, part.len()].contains(&amount.len()) {
        return Err(Failure::general(
            "say how many shares each new asset has: give one --amount for all, or one for each --part",
        ));
    }
    let inherited =
        client.library().origin_or_state(&parent, &[]).map_err(failure)?.class.map(|it| it.name);
    let class = arguments.class.clone().or(inherited);
    let decimals = ledgers.class_decimals(class.as_deref())?;
    let split = Split::of(parent, retired)
        .seals(annotations.sealed.seals()?)
        .metadata(json_text("--retire-metadata", &arguments.retire_metadata)?);
    let mut split = idempotency.idempotency_key.iter().fold(split, Split::idempotency_key);
    for (data, amount) in part.iter().zip(amount.iter().cycle()) {
        let amount = amount.shares(decimals)?;
        let share = to.as_ref().map_or(Share::to(owner.public(), amount), |to| to.share(amount));
        let part = annotations.on_part(Create::new(json_text("--part", data)?).share(share))?;
        split = split.part(class.iter().fold(part, Create::class));
    }
    let failed = if idempotency.idempotency_key.is_some() { repeatable_failure } else { failure };
    let members = match ledgers.shards() {
        Some(shards) => shards.split(&split, owner, issuer).map_err(failed)?.value,
        None => client.library().split(&split, owner, issuer).map_err(failed)?,
    };
    let assets: Vec<_> = members[1..].iter().map(|member| member.asset).collect();
    Ok(group::committed(&members, json!({ "parent": parent, "assets": assets })))
}
