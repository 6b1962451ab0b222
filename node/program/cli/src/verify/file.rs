//! `cairn verify file`: proves by a receipt that a committed transaction has attached a file.

use std::path::PathBuf;

use cairn_base::exit::Failure;
use cairn_client::{Query, TransactionId, api::Step, attachment};
use cairn_ledger::terms::File;
use cairn_verifier::{Outcome, Trust};
use clap::Args;
use serde_json::{Value, json};

use super::{ReceiptCheck, read_trust, table};
use crate::{
    console::{
        pasted::pasted,
        print::{Printed, harmless},
    },
    context::{
        Context,
        client::{Client, failure},
        names::AssetName,
        profile::Connection,
    },
};

/// The most transactions that are verified and shown for one file.
const SHOWN_MAX: usize = 20;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The file; its name does not matter
    file: PathBuf,
    /// Your trust file, or the genesis of the chain that you trust
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    genesis: PathBuf,
    /// The receipt of the transaction that attached it; no validator is asked
    #[arg(long, value_name = "FILE", group = "source")]
    receipt: Option<PathBuf>,
    /// The transaction or statement that attached it
    #[arg(long, value_name = "ID", value_parser = pasted::<TransactionId>, group = "source")]
    transaction: Option<TransactionId>,
    /// The asset of which a transaction attached it; statements about the asset do not count
    #[arg(long, group = "source")]
    asset: Option<AssetName>,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let path = arguments.file.display();
    let fail = |why: String| Failure::general(harmless(&format!("{path}: {why}")));
    let trust = read_trust(&arguments.genesis)?;
    let file =
        attachment(&arguments.file).map_err(|error| fail(format!("cannot be read: {error}")))?;
    let checks = match &arguments.receipt {
        Some(receipt) => vec![ReceiptCheck::on(receipt, &trust)],
        None => fetch(arguments, &Client::new(&arguments.connection, context)?, &file, &trust)?,
    };
    let File { size, sha256, .. } = file;
    let content = format!("{path} has {size} bytes with SHA-256 {sha256}, and is attached to:");
    let (mut tables, mut attachments) = (vec![harmless(&content) + "\n"], Vec::new());
    for check in &checks {
        let (table, json) = proof(check, &file).map_err(fail)?;
        tables.push(table);
        attachments.push(json);
    }
    let json = json!({
        "valid": true, "file": path.to_string(), "size": size, "sha256": sha256, "attachments": attachments,
    });
    Ok(Printed { table: tables.join("\n"), json: Some(json.into()) })
}

/// The verdict on a receipt if it proves the file, or why it does not.
fn proof(check: &ReceiptCheck, file: &File) -> Result<(String, Value), String> {
    let proven = check.answer.as_ref().map_err(|_| check.complaint().unwrap_or_default())?;
    let (source, content) = (&check.source, &check.content);
    if proven.outcome != Outcome::Committed {
        return Err(format!("{source} shows a refusal, which attaches nothing"));
    }
    if content.hides_terms {
        return Err(format!(
            "{source} lacks the data, and so the attached files: use the whole receipt"
        ));
    }
    let files = &content.terms.files;
    let Some(attached) = files.iter().find(|it| (it.size, it.sha256) == (file.size, file.sha256))
    else {
        let described =
            |it: &File| format!("{} ({} bytes, SHA-256 {})", it.name, it.size, it.sha256);
        let others = files.iter().map(described).collect::<Vec<_>>().join(", ");
        let others = if files.is_empty() { "no file" } else { &others };
        return Err(format!(
            "does not match: this is {}, and {source} has {others}",
            described(file)
        ));
    };
    let mut json = proven.to_json();
    (json["name"], json["asset_id"]) = (json!(attached.name), json!(content.asset()));
    Ok((table(check, proven, false), json))
}

/// The receipts of the transactions that are said to have the file, at least one. Revoked statements are
/// left out.
fn fetch(
    arguments: &Arguments,
    client: &Client,
    file: &File,
    trust: &Trust,
) -> Result<Vec<ReceiptCheck>, Failure> {
    let asset = arguments.asset.as_ref().map(|asset| asset.resolve(client)).transpose()?;
    let ids = arguments.transaction.map_or_else(|| find(client, file, asset), |id| Ok(vec![id]))?;
    let mut checks = Vec::new();
    for id in ids {
        let check = receipt_of(client, id, asset, trust)?;
        if check.content.terms.about.is_none() || !is_revoked(client, id, trust)? {
            checks.push(check);
        }
    }
    if checks.is_empty() {
        return Err(Failure::general("each statement that was found with this file is revoked"));
    }
    Ok(checks)
}

/// The receipt of a committed transaction, which a validator has listed for `asset`.
fn receipt_of(
    client: &Client,
    id: TransactionId,
    asset: Option<TransactionId>,
    trust: &Trust,
) -> Result<ReceiptCheck, Failure> {
    let receipt = client.library().verify(&id, trust).map_err(failure)?;
    let check = ReceiptCheck::of(format!("transaction {id}"), Ok(receipt.json), trust);
    match asset.filter(|asset| asset.to_string() != check.content.asset()) {
        None => Ok(check),
        Some(asset) => Err(Failure::general(format!(
            "{} lists transaction {id} for asset {asset}, and its receipt shows another asset",
            client.url()
        ))),
    }
}

/// Asks whether a statement is revoked, and prints the answer. Only a revocation has a proof.
fn is_revoked(client: &Client, statement: TransactionId, trust: &Trust) -> Result<bool, Failure> {
    let second = client.library().history(&statement).items().take(2).last();
    let second = second.transpose().map_err(failure)?.filter(|step| step.id != statement);
    let Some(Step { id, .. }) = second else {
        note!("{} knows no revocation of statement {statement}", client.url());
        return Ok(false);
    };
    receipt_of(client, id, Some(statement), trust)?;
    note!("statement {statement} is revoked, by transaction {id}");
    Ok(true)
}

fn find(
    client: &Client,
    file: &File,
    asset: Option<TransactionId>,
) -> Result<Vec<TransactionId>, Failure> {
    // Anybody can attach the hash with a false size.
    let is_wanted = |step: &Step| {
        asset.is_none_or(|asset| step.asset_id == Some(asset))
            && step.files.iter().any(|it| (it.size, it.sha256) == (file.size, file.sha256))
    };
    let steps = client.library().transactions(Query::new().file(&file.sha256)).items();
    let steps = steps.filter(|step| step.as_ref().map_or(true, is_wanted)).take(SHOWN_MAX + 1);
    let ids = steps.map(|step| step.map(|step| step.id).map_err(failure));
    let mut ids = ids.collect::<Result<Vec<_>, _>>()?;
    if ids.is_empty() {
        let (scope, hint) = match asset {
            Some(asset) => {
                (format!(" of asset {asset}"), "; without --asset, statements are searched too")
            }
            None => (String::new(), ""),
        };
        return Err(Failure::general(format!(
            "{} lists no transaction{scope} with this file (SHA-256 {}): it was changed, or never attached{hint}",
            client.url(),
            file.sha256
        )));
    }
    if ids.len() > SHOWN_MAX {
        note!(
            "more than {SHOWN_MAX} transactions have this file: --asset or --transaction selects others"
        );
        ids.truncate(SHOWN_MAX);
    }
    if asset.is_none() {
        note!("anybody can attach any file: look at who signed, and for which asset");
    }
    Ok(ids)
}
