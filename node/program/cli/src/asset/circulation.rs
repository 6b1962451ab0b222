//! `cairn asset issue` and `retire`: the commands that change the supply of an asset.

use cairn_base::exit::Failure;
use cairn_client::{Create, Share, TransactionId, Transfer};
use clap::Args;

use super::{
    Delivery, Merges, Quantity, only_signer,
    recipient::{Recipient, keys_of},
    signers,
    writing::Details,
};
use crate::{
    console::print::Printed,
    context::{
        Context,
        amounts::{self, Amount},
        known_keys,
        ledgers::Ledgers,
        names::AssetName,
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Args)]
pub(crate) struct Issue {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    asset: AssetName,
    /// The amount to issue, in the decimals of the class
    #[arg(value_parser = amounts::amount)]
    amount: Amount,
    /// Owner of the new shares: an address, or several joined by + [default: the issuer]
    #[arg(long, value_name = "KEY[+KEY]", value_parser = Recipient::without_amount)]
    to: Option<Recipient>,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
pub(crate) struct Retire {
    #[command(flatten)]
    quantity: Quantity,
    #[command(flatten)]
    merges: Merges,
    #[command(flatten)]
    options: Options,
}

#[derive(Debug, Args)]
struct Options {
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    details: Details,
    #[command(flatten)]
    delivery: Delivery,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn issue(arguments: &Issue, context: &Context) -> Result<Printed, Failure> {
    let Issue { asset, amount, to, options } = arguments;
    let ledgers = Ledgers::open(&options.connection, context)?;
    let issuer = only_signer(&options.signer, context)?;
    let asset = ledgers.resolve(asset)?;
    let amount = amount.shares(ledgers.decimals(&asset)?)?;
    known_keys::check(keys_of(to), &[issuer.public()], &ledgers, context)?;
    let share = to.as_ref().map_or(Share::to(issuer.public(), amount), |to| to.share(amount));
    let issue = Create::issue(asset).share(share);
    let issue = options.details.on_create(issue)?;
    options.delivery.create(&ledgers, issue, options.details.until, &issuer)
}

pub(super) fn retire(
    Retire { quantity, merges, options }: &Retire,
    context: &Context,
) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(&options.connection, context)?;
    let keys = signers(&options.signer, context)?;
    let asset = quantity.asset(&ledgers)?;
    check_no_record(&asset, &ledgers)?;
    let amount = quantity.shares(&asset, &ledgers)?;
    let retire =
        Transfer::of(asset).retire(keys[0].public(), amount).merge_metadata(merges.metadata()?);
    let owners: Vec<_> = keys.iter().map(cairn_client::SigningKey::public).collect();
    let retire = options.details.on_transfer(retire, &ledgers, &owners)?;
    options.delivery.transfer(&ledgers, retire, &keys)
}

/// Only a deletion retires a record.
pub(super) fn check_no_record(asset: &TransactionId, ledgers: &Ledgers) -> Result<(), Failure> {
    if ledgers.standing(asset)?.rules.records {
        Err(Failure::general(format!(
            "asset {asset} is a record, which is not retired: cairn record delete deletes it"
        )))
    } else {
        Ok(())
    }
}
