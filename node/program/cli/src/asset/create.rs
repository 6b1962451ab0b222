//! `cairn asset create`.

use cairn_base::exit::Failure;
use cairn_client::Create;
use clap::Args;

use super::{Delivery, json_text, recipient::Recipient, signers, writing::Details};
use crate::{
    console::print::Printed,
    context::{
        Context,
        amounts::{self, Amount},
        ledgers::Ledgers,
        names::{self, AssetName},
        profile::{Connection, Signer},
    },
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    signer: Signer,
    /// What the asset is: a JSON object, or @FILE
    #[arg(long, value_name = "JSON")]
    data: String,
    /// Its class, of which the key must be an issuer
    #[arg(long, value_name = "NAME", value_parser = names::class)]
    class: Option<String>,
    /// An asset from which it is made, and of which its group retires shares; repeat it for several
    #[arg(long, value_name = "ASSET", requires = "prepare")]
    parent: Vec<AssetName>,
    /// Amount for each --to that names none, in the decimals of the class
    #[arg(long, default_value = "1", value_parser = amounts::amount)]
    amount: Amount,
    /// Owner of an output: a public key, or several joined by + that own it together, with an
    /// optional :AMOUNT; repeat it for several outputs [default: the issuer]
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]")]
    to: Vec<Recipient>,
    /// Make the same asset from the same arguments each time, so that a repeated command adds nothing;
    /// without this flag, each command makes a new asset
    #[arg(long)]
    idempotent: bool,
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
    let asset = parent
        .iter()
        .try_fold(asset, |asset, it| ledgers.resolve(it).map(|id| asset.parent(id)))?;
    let decimals = ledgers.class_decimals(class.as_deref())?;
    let asset = match &to[..] {
        [] => asset.to(issuer.public(), amount.shares(decimals)?),
        to => to
            .iter()
            .try_fold(asset, |asset, to| to.share_or(amount, decimals).map(|it| asset.share(it)))?,
    };
    let asset = if arguments.idempotent { asset.deterministic() } else { asset };
    delivery.create(&ledgers, asset, issuer)
}
