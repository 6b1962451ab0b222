//! `cairn asset history`: all transactions of an asset.

use cairn_client::{Query, TransactionId};
use clap::Args;

use crate::{
    Context,
    client::{Client, failure},
    json::Json,
    pages::rows_of,
    pasted::pasted,
    print::{Printed, Rows, cell},
    profile::Connection,
};
use cairn_base::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The asset's id
    #[arg(value_parser = pasted::<TransactionId>)]
    id: TransactionId,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let client = Client::new(&arguments.connection, context)?;
    client.check_asset(&arguments.id)?;
    let path = format!("/api/v2/assets/{}/history", arguments.id);
    let head = ["height", "operation", "transaction", "amount", "to", "metadata"];
    let mut rows = Rows::new(context.output, &head);
    for page in client.library().pages(&path, Query::new()) {
        if !rows.print(rows_of(&page.map_err(failure)?, history_lines))? {
            break;
        }
    }
    Ok(Printed::nothing())
}

/// One line for each output of a transaction.
fn history_lines(transaction: &Json) -> Vec<Vec<String>> {
    let front = [&transaction["height"], &transaction["operation"], &transaction["id"]].map(cell);
    let line = |output: &Json| {
        let mut cells = front.to_vec();
        // The history does not say how many of several keys have to sign.
        let keys: Vec<_> = output["public_keys"].elements().iter().map(cell).collect();
        cells.extend([cell(&output["amount"]), keys.join(", ")]);
        cells.push(cell(&transaction["metadata"]));
        cells
    };
    transaction["outputs"].elements().iter().map(line).collect()
}
