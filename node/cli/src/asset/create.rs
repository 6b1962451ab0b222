//! `cairn asset create`.

use cairn_base::exit::Failure;
use cairn_client::Create;
use clap::Args;

use super::{
    Sending,
    idempotency::Idempotency,
    json_text,
    recipient::Recipient,
    sending::{sent, signed},
    signers,
};
use crate::{
    Context,
    client::{Client, failure},
    number,
    print::Printed,
    profile::{Connection, Signer},
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    signer: Signer,
    /// What the asset is: a JSON object, or @FILE
    #[arg(long, value_name = "JSON")]
    data: String,
    /// Metadata of this transaction: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    /// Amount for each --to that names none
    #[arg(long, default_value_t = 1, value_parser = number::amount)]
    amount: u64,
    /// Owner of an output: a public key, or several joined by + that own it together, with an
    /// optional :AMOUNT; repeat it for several outputs [default: the issuer]
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]")]
    to: Vec<Recipient>,
    /// Make the same asset from the same arguments each time, so that a repeated command adds nothing;
    /// without this flag, each command makes a new asset
    #[arg(long)]
    idempotent: bool,
    #[command(flatten)]
    idempotency: Idempotency,
    #[command(flatten)]
    sending: Sending,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let client = Client::new(&arguments.connection, context)?;
    let keys = signers(&arguments.signer, context)?;
    let [issuer] = &keys[..] else {
        return Err(Failure::general("an asset has one issuer: give one --key"));
    };
    let Arguments { data, metadata, amount, to, idempotency, sending, .. } = arguments;
    let asset = Create::new(json_text("--data", data)?).wait(sending.wait.into());
    let asset = asset.metadata(json_text("--metadata", metadata)?);
    let asset = match &to[..] {
        [] => asset.to(issuer.public(), *amount),
        to => to.iter().map(|to| to.share(to.amount.unwrap_or(*amount))).fold(asset, Create::share),
    };
    let asset = idempotency.idempotency_key.iter().fold(asset, Create::idempotency_key);
    let asset = if arguments.idempotent { asset.deterministic() } else { asset };
    let printed = match sending.is_dry_run() {
        true => client.library().sign_create(&asset, issuer).map(|it| signed(&it)),
        false => client.library().create(&asset, issuer).map(|it| sent(&it)),
    };
    printed.map_err(failure)
}
