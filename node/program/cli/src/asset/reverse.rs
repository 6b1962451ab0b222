//! `cairn asset reverse`.

use cairn_base::exit::Failure;
use cairn_client::{PublicKey, Reversal, TransactionId};
use clap::Args;
use serde_json::json;

use super::{json_text, sent_as, signers};
use crate::{
    console::{pasted::pasted, print::Printed},
    context::{
        Context,
        client::{failure, remember_decimals, repeatable_failure},
        ledgers::Ledgers,
        names,
        profile::{Connection, Signer},
        scales::Scales,
    },
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The transaction of the payment
    #[arg(value_name = "TX", value_parser = pasted::<TransactionId>)]
    payment: TransactionId,
    /// If the authority signs and the payment has several receivers: the receiver whose part is returned
    #[arg(long, value_name = "KEY", value_parser = names::key)]
    owner: Option<PublicKey>,
    /// Further metadata, if the receiver signs: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { payment, owner, metadata, signer, connection } = arguments;
    let client = Ledgers::open(connection, context)?.having(payment)?;
    let keys = signers(signer, context)?;
    let reversal = Reversal::of(*payment).metadata(json_text("--metadata", metadata)?);
    let reversal = owner.iter().copied().fold(reversal, Reversal::receiver);
    client.library().current_height().map_err(failure)?;
    let asset = client.transaction(payment)?.asset();
    remember_decimals(asset, Scales::on(&client)?.of_asset(&asset)?);
    let sent = client.library().reverse(&reversal, &Vec::from_iter(&keys));
    let sent = sent.map_err(repeatable_failure)?;
    let asset = client.find_home(asset).map_or(asset, |it| it.1);
    Ok(sent_as(&sent, &[("asset_id", json!(asset)), ("reverses", json!(payment))]))
}
