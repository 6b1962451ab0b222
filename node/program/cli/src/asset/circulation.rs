//! `cairn asset issue` and `retire`: the commands that change the supply of an asset.

use cairn_base::exit::Failure;
use cairn_client::{Create, Share, Transfer};
use clap::Args;

use super::{
    Delivery, Merges, Quantity, only_signer, recipient::Recipient, signers, writing::Details,
};
use crate::{
    console::{number, print::Printed},
    context::{
        Context,
        ledgers::Ledgers,
        names::AssetName,
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Args)]
pub(crate) struct Issue {
    /// The asset: its id, CLASS/VALUE, or a class with one asset
    asset: AssetName,
    /// The number of new shares
    #[arg(value_parser = number::amount)]
    amount: u64,
    /// Their owner: a public key, or several joined by + [default: the issuer]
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
    let share = to.as_ref().map_or(Share::to(issuer.public(), *amount), |to| to.share(*amount));
    let issue = Create::issue(ledgers.resolve(asset)?).share(share);
    options.delivery.create(&ledgers, options.details.on_create(issue)?, &issuer)
}

pub(super) fn retire(
    Retire { quantity, merges, options }: &Retire,
    context: &Context,
) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(&options.connection, context)?;
    let keys = signers(&options.signer, context)?;
    let (asset, amount) = quantity.resolve(&ledgers)?;
    let retire =
        Transfer::of(asset).retire(keys[0].public(), amount).merge_metadata(merges.metadata()?);
    options.delivery.transfer(&ledgers, options.details.on_transfer(retire)?, &keys)
}
