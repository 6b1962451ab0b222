//! `cairn tx`: sends signed transactions and shows their state.

mod certify;
pub(super) mod cosign;
mod send;
mod status;
mod terms;

use std::path::PathBuf;

use cairn_base::exit::Failure;
use cairn_client::{Decimals, Operation, TransactionId, api::operation_named};
use cairn_tables::json::Json;
use clap::{
    Args, Subcommand,
    builder::{PossibleValuesParser, TypedValueParser},
};

use crate::{
    asset::{self, ReceiptArguments, stops::Stops},
    console::{
        Output,
        pasted::pasted,
        print::{Printed, Row, Rows, cell, table},
    },
    context::{
        Context,
        client::{Client, query, text},
        ledgers::Ledgers,
        names::AssetName,
        profile::Connection,
        scales::{self, Scales},
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show the state and content of a transaction
    Show(Show),
    /// Send signed transactions in batches; sending one twice is harmless
    Send(send::Arguments),
    /// Prepare a transfer that its owners sign on different machines
    Prepare(Box<cosign::Prepare>),
    /// Sign a prepared transaction, offline; the last signature makes it ready to send
    Sign(cosign::Sign),
    /// Combine the signatures of several people for one transaction
    Combine {
        /// The signed copies of the transaction
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Fetch the receipt of a transaction, which proves the federation's decision to anyone
    Receipt(ReceiptArguments),
    /// Get a receipt that proves that a signed transaction has expired for good, or that it was committed
    Certify(certify::Arguments),
    /// List the transactions of an asset, oldest first
    List(List),
}

#[derive(Debug, Args)]
pub(super) struct Show {
    /// The transaction's id
    #[arg(value_parser = pasted::<TransactionId>)]
    id: TransactionId,
    /// Print only the transaction, byte for byte as it was sent
    #[arg(long)]
    raw: bool,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(super) struct List {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    #[arg(long)]
    asset: AssetName,
    /// Only transactions with this operation
    #[arg(long, value_parser = listed_operation(), ignore_case = true)]
    operation: Option<Operation>,
    /// Only the newest transaction
    #[arg(long)]
    last: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Parses an operation by which API v1 selects transactions.
fn listed_operation() -> impl TypedValueParser<Value = Operation> {
    PossibleValuesParser::new(["create", "transfer"])
        .try_map(|word| operation_named(&word.to_ascii_uppercase()).ok_or("no such operation"))
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Show(arguments) => show(arguments, context),
        Command::Send(arguments) => send::run(arguments, context),
        Command::Prepare(arguments) => cosign::prepare(arguments, context),
        Command::Sign(arguments) => cosign::sign(arguments, context),
        Command::Combine { files } => cosign::combine(files),
        Command::Receipt(arguments) => asset::receipt(arguments, context),
        Command::Certify(arguments) => certify::run(arguments, context),
        Command::List(arguments) => list(arguments, context),
    }
}

fn show(arguments: &Show, context: &Context) -> Result<Printed, Failure> {
    let Show { id, raw, connection } = arguments;
    let client = Ledgers::open(connection, context)?.having(id)?;
    if *raw {
        let transaction = match client.library().transaction(id) {
            Err(cairn_client::Error::NotFound(_)) => client.caught_up()?.transaction(id)?,
            found => found.map_err(crate::context::client::failure)?,
        };
        let text = String::from_utf8_lossy(transaction.bytes());
        return Ok(Printed { table: format!("{text}\n"), json: None });
    }
    let answer = status::find(&client, id, connection.stale)?;
    let mut report = answer.json()?;
    client.library().shard_name().inspect(|name| report.set("shard", *name));
    if report["status"] == "committed" && report["transaction"].is_null() {
        let transaction = client.get(&format!("/api/v1/transactions/{id}"))?.json()?;
        report.set("transaction", transaction);
    }
    if !report["transaction"].is_null() {
        let scales = Scales::on(&client)?;
        let found =
            decimals(&report["transaction"], |it| scales.of_class(it), |it| scales.of_asset(it));
        // A transaction that is not committed can name an asset that does not exist.
        let is_committed = report["status"] == "committed";
        let found = found.map_err(|Failure { code, message }| {
            Failure::new(
                code,
                format!("the transaction is committed, but cannot be shown: {message}"),
            )
        });
        scales::mark(&mut report, if is_committed { found? } else { found.unwrap_or_default() });
        let asset = asset::asset_of(&report["transaction"]).and_then(|id| id.parse().ok());
        if let Some(asset) = asset.filter(|_| is_committed && context.output == Output::Table) {
            // The state is a remark, so a transaction is shown without it too.
            let words = Stops::on(&client).of(&asset).unwrap_or_default();
            if !words.is_empty() {
                note!(
                    "asset {asset} now: {}; cairn asset show {asset} says more",
                    words.join(", ")
                );
            }
        }
    }
    if context.output == Output::Json {
        return Ok(Printed { table: String::new(), json: Some(report) });
    }
    Ok(Printed { table: described(&report), json: None })
}

fn described(report: &Json) -> String {
    let mut fields =
        vec![("transaction", text(&report["id"])), ("status", cell(&report["status"]))];
    fields.extend(report["shard"].as_str().map(|name| ("shard", name.to_owned())));
    if !report["height"].is_null() {
        let place = format!("block {}, index {}", report["height"], report["index"]);
        fields.push(("decided in", place));
    }
    if let Some(why) = report["reason"]["message"].as_str() {
        let why = cairn_client::api::time::with_dates(why);
        fields.push(("reason", format!("{}: {why}", text(&report["reason"]["code"]))));
    }
    fields.extend(asset::cells::erasure(report).map(|it| ("erased", it)));
    fields.extend(content(&report["transaction"], scales::of(report)));
    let rows: Vec<Vec<String>> =
        fields.into_iter().map(|(name, value)| vec![name.to_owned(), value]).collect();
    table(&rows)
}

/// The decimals of a transaction's amounts: those of the class of a new asset, or those of its asset.
pub(super) fn decimals(
    transaction: &Json,
    of_class: impl Fn(Option<&str>) -> Result<Decimals, Failure>,
    of_asset: impl Fn(&TransactionId) -> Result<Decimals, Failure>,
) -> Result<Decimals, Failure> {
    let terms = terms::of(transaction).unwrap_or_default();
    let spent = transaction["asset"]["id"].as_str().and_then(|id| id.parse().ok());
    match spent.or(terms.paid_asset()) {
        Some(asset) => of_asset(&asset),
        None => {
            of_class(terms.class.as_ref().filter(|_| terms.has_shares()).map(|it| it.name.as_str()))
        }
    }
}

/// What a transaction says.
pub(super) fn content(transaction: &Json, decimals: Decimals) -> Vec<(&'static str, String)> {
    let mut fields = Vec::new();
    if !transaction.is_null() {
        fields.push(("operation", cell(&transaction["operation"])));
        fields.extend(terms::of_register(transaction));
        let paid = terms::of(transaction).and_then(|it| it.paid_asset()).map(|id| id.to_string());
        fields.push((
            "asset",
            paid.as_deref().or(asset::asset_of(transaction)).unwrap_or("-").to_owned(),
        ));
        if !transaction["asset"]["data"].is_null() {
            fields
                .push(("data", asset::cells::readable(&transaction["asset"]["data"]).to_string()));
        }
        fields.push(("metadata", asset::cells::whole(&asset::cells::metadata(transaction))));
        fields.extend(terms::described(transaction));
    }
    let is_act = asset::acts::terms(transaction).is_some_and(|it| it.authority.is_some());
    for input in transaction["inputs"].elements() {
        let fulfills = &input["fulfills"];
        // How many of them have to sign stands in the output that is spent.
        let from = asset::owners(&input["owners_before"]).replace(" and ", ", ");
        let spends = match fulfills["transaction_id"].as_str() {
            Some(id) => format!("{from}, spends {id}:{}", fulfills["output_index"]),
            None => from,
        };
        fields.push((if is_act { "authority" } else { "from" }, spends));
    }
    let terms = terms::of(transaction).unwrap_or_default();
    for (index, output) in (0..).zip(transaction["outputs"].elements()) {
        let amount = decimals.text(text(&output["amount"]));
        let to = asset::required_signers(&output["condition"]["details"]);
        fields.push(terms::output(&terms, index, &to, &amount));
    }
    fields
}

fn list(arguments: &List, context: &Context) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    if arguments.last {
        ledgers.only("--last")?;
    }
    let rows = Rows::new(context.output, &["operation", "transaction", "outputs", "metadata"]);
    ledgers.print_each(Some(&arguments.asset), rows, |part, rows| {
        part.asset.map_or(Ok(()), |asset| list_on(&part.client, asset, arguments, rows))
    })
}

fn list_on(
    client: &Client,
    asset: TransactionId,
    List { operation, last, .. }: &List,
    rows: &mut Rows,
) -> Result<(), Failure> {
    let mut pairs = vec![("asset_id", asset.to_string())];
    pairs.extend(operation.map(|operation| ("operation", operation.name().to_owned())));
    pairs.extend(last.then(|| ("last_tx", "true".to_owned())));
    let all = client.get(&format!("/api/v1/transactions{}", query(pairs)))?.json()?;
    let page = all.elements().iter().map(|transaction| {
        let outputs = transaction["outputs"].elements().len();
        let cells = vec![
            asset::cells::operation(transaction),
            text(&transaction["id"]),
            outputs.to_string(),
            cell(&asset::cells::own_metadata(transaction)),
        ];
        Row::line(cells, transaction)
    });
    let _ = rows.print(page.collect())?;
    // A transfer is listed under its own id too.
    if let Some(other) = all.elements().first().and_then(asset::asset_of)
        && other != asset.to_string()
        && all.elements()[0]["id"] == asset.to_string().as_str()
    {
        note!("{asset} is a transfer: cairn tx list --asset {other} lists all of its asset");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_report_is_described_with_the_fields_that_it_has() {
        let refused = json!({
            "id": "a", "status": "refused", "height": 3, "index": 0,
            "reason": { "code": "DOUBLE_SPEND", "message": "spent" },
        });
        let text = described(&refused.into());
        assert!(
            text.contains("block 3, index 0") && text.contains("DOUBLE_SPEND: spent"),
            "{text}"
        );
        let [y, z] = [1, 2].map(|byte| cairn_client::PublicKey([byte; 32]));
        let committed = json!({
            "id": "b", "status": "committed", "height": 4, "index": 1,
            "transaction": {
                "id": "b", "operation": "TRANSFER", "asset": { "id": "a" }, "metadata": { "km": 1 },
                "inputs": [{ "owners_before": ["X"],
                    "fulfills": { "transaction_id": "a", "output_index": 2 } }],
                "outputs": [{ "amount": "5", "condition": { "details": {
                    "type": "threshold-sha-256", "threshold": 1,
                    "subconditions": [{ "public_key": y }, { "public_key": z }] } } }],
            },
        });
        let text = described(&committed.into());
        let to = format!("1 of 2: {y}, {z}, amount 5");
        for said in ["X, spends a:2", &to, "{\"km\":1}", "asset        a"] {
            assert!(text.contains(said), "{said}: {text}");
        }
    }
}
