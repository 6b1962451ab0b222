//! `cairn asset create`.

use cairn_base::clock;
use cairn_ledger::transaction::build::{self, Share};
use clap::Args;

use super::{
    Sending,
    idempotency::{Earlier, Idempotency},
    json_text,
    recipient::Recipient,
    send, signers,
};
use crate::{
    Context,
    client::Client,
    number,
    print::Printed,
    profile::{Connection, Signer},
};
use cairn_base::exit::Failure;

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
    let amount = arguments.amount;
    let shares: Vec<Share> = match &arguments.to[..] {
        [] => vec![Share::to(issuer.public(), amount)],
        to => to.iter().map(|to| to.share(to.amount.unwrap_or(amount))).collect(),
    };
    let data = json_text("--data", &arguments.data)?;
    let metadata = json_text("--metadata", &arguments.metadata)?;
    let key = arguments.idempotency.key(&client, issuer.public())?;
    let metadata = key.map(|key| key.add_to(&metadata)).unwrap_or(metadata);
    let distinct = (!arguments.idempotent).then(|| issuer.with_entropy(clock::random()));
    let issuer = distinct.as_ref().unwrap_or(issuer);
    let transaction = build::create(&data, &metadata, &shares, issuer).map_err(Failure::general)?;
    let repeated = || {
        let found = key.map(|key| Earlier::find(&client, &key, 0)).transpose()?.flatten();
        let Some(earlier) = found else { return Ok(None) };
        let outputs = earlier.transaction.outputs().iter().map(|it| (it.amount, &it.condition));
        let is_same = earlier.has(&["asset", "data"], &data)
            && earlier.has(&["metadata"], &metadata)
            && outputs.eq(shares.iter().map(|it| (it.amount, &it.condition)));
        match is_same {
            true => earlier.printed(&arguments.sending).map(Some),
            false => Err(earlier.differs("other data, metadata or owners")),
        }
    };
    if let Some(printed) = repeated()? {
        return Ok(printed);
    }
    // Another run with the same key may be faster.
    send(&client, &transaction, &arguments.sending)
        .or_else(|failure| repeated().ok().flatten().ok_or(failure))
}
