//! `cairn verify file`: proves by a receipt that a committed transaction has attached a file.

use std::path::PathBuf;

use cairn_base::{
    clock,
    exit::{ExitCode, Failure},
};
use cairn_client::{
    AttachedBy, Error, NotFound, PublicKey, Subject, TransactionId, api::registers::AssetStatus,
    attachment,
};
use cairn_ledger::terms::File;
use cairn_verifier::{Outcome, Trust};
use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use super::{Basis, ReceiptCheck, table, verdict};
use crate::{
    asset::{Caveats, stops},
    console::{
        pasted::pasted,
        print::{Printed, harmless},
    },
    context::{
        Context,
        client::{Client, failure},
        names::{self, AssetName},
        profile::Connection,
    },
};

const OFFLINE: &str =
    "not checked: a receipt does not show a later retirement, withdrawal, expiry or freeze";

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
    /// The transaction or attestation that attached the file
    #[arg(long, value_name = "ID", value_parser = pasted::<TransactionId>, group = "source")]
    transaction: Option<TransactionId>,
    /// Look for the file in the transactions of this asset; attestations about the asset count only with
    /// --signer
    #[arg(long, group = "source")]
    asset: Option<AssetName>,
    /// The key that must have signed that transaction or attestation
    #[arg(long, value_name = "KEY", value_parser = names::key, conflicts_with = "receipt")]
    signer: Option<PublicKey>,
    /// What counts as success
    #[arg(long, value_enum, ignore_case = true, default_value_t = Expected::InForce)]
    expect: Expected,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Expected {
    /// The file was attached, and no asset or attestation with the file is withdrawn, retired, deleted, expired,
    /// frozen or unchecked.
    InForce,
    /// The file was attached, whatever has happened since.
    Attached,
}

/// Whether an attachment still counts.
#[derive(Default)]
struct State {
    rows: Vec<(&'static str, String)>,
    /// One word for each thing that stops it.
    stops: Vec<String>,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let path = arguments.file.display();
    let fail = |why: String| Failure::general(harmless(&format!("{path}: {why}")));
    let (trust, basis) = Basis::read(&arguments.genesis)?;
    let file =
        attachment(&arguments.file).map_err(|error| fail(format!("cannot be read: {error}")))?;
    let (client, checks) = match &arguments.receipt {
        Some(receipt) => (None, vec![ReceiptCheck::on(receipt, &trust)]),
        None => {
            let client = Client::new(&arguments.connection, context)?;
            let checks = fetch(arguments, &client, &file, &trust)?;
            (Some(client), checks)
        }
    };
    let File { size, sha256, .. } = file;
    let content = format!("{path} has {size} bytes with SHA-256 {sha256}, and is attached to:");
    let mut tables = vec![harmless(&content) + "\n"];
    let mut attachments = Vec::new();
    let mut doubts = Vec::new();
    for check in &checks {
        let (table, mut json) = proof(check, &file, &basis).map_err(fail)?;
        let source = &check.source;
        let (rows, doubt) = if let Some(client) = &client {
            let State { rows, stops } = State::read(client, check)?;
            json["stops"] = json!(stops);
            let doubt = format!("{source} is not in force: {}", stops.join(", "));
            (rows, (!stops.is_empty()).then_some(doubt))
        } else {
            let doubt = format!(
                "{source} does not show whether the file is still in force; without --receipt, a validator is asked"
            );
            (vec![("state", OFFLINE.to_owned())], Some(doubt))
        };
        if let Some(doubt) = doubt.filter(|_| arguments.expect == Expected::InForce) {
            json["valid"] = false.into();
            doubts.push(doubt);
        }
        tables.push(Printed::fields(&rows, Value::Null).table + &table);
        attachments.push(json);
    }
    let is_complete = checks.len() < AttachedBy::RECEIPTS_MAX;
    if !is_complete {
        tables.push("(more transactions may have this file)\n".to_owned());
        if arguments.expect == Expected::InForce {
            doubts.push("further transactions may have the file, and were not checked".to_owned());
        }
    }
    let json = json!({
        "valid": doubts.is_empty(), "file": path.to_string(), "size": size, "sha256": sha256,
        "attachments": attachments, "complete": is_complete,
    });
    let printed = Printed { table: tables.join("\n"), json: Some(json.into()) };
    if doubts.is_empty() {
        return Ok(printed);
    }
    // Anybody can attach a withdrawn certificate to a new asset, so one attachment in force is not enough.
    let choice = if checks.len() > 1 {
        "--asset, --signer or --transaction selects among them, and "
    } else {
        ""
    };
    let why = format!(
        "{path}: {}. {choice}--expect attached proves only that it was attached",
        doubts.join("; ")
    );
    Err(printed.before(Failure::new(ExitCode::NotInForce, harmless(&why)), context.output))
}

impl State {
    /// That of the asset or the statement that has the file, and of the asset that the statement is about.
    fn read(client: &Client, check: &ReceiptCheck) -> Result<Self, Failure> {
        let subject = match check.content.terms.about {
            Some(Subject::Asset(id)) => Some(id),
            Some(Subject::Key(_)) | None => None,
        };
        let mut state = Self::default();
        for asset in check.content.asset().parse().ok().into_iter().chain(subject) {
            let caveats = Caveats::read(client, &asset)?;
            let found = client.library().asset_state(&asset).map_err(failure)?;
            match (found.status(clock::unix_ms()), &stops::words(&found)[..]) {
                (AssetStatus::InForce, _) => {}
                (status, []) => state.stops.push(status.to_string()),
                (_, words) => state.stops.extend(words.iter().map(|it| (*it).to_owned())),
            }
            let rows = caveats.stops().into_iter();
            state.rows.extend(rows.map(|(name, text)| (name, format!("{text} (asset {asset})"))));
        }
        Ok(state)
    }
}

/// The verdict on a receipt if it proves the file, or why it does not.
fn proof(check: &ReceiptCheck, file: &File, basis: &Basis) -> Result<(String, Value), String> {
    let proven = check.answer.as_ref().map_err(|_| check.complaint().unwrap_or_default())?;
    let source = &check.source;
    let content = &check.content;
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
    let mut json = verdict(proven, basis);
    (json["name"], json["asset_id"]) = (json!(attached.name), json!(content.asset()));
    Ok((table(check, proven, basis, false), json))
}

/// The receipts of the transactions that are said to have the file, at least one. Revoked statements are
/// left out.
fn fetch(
    arguments: &Arguments,
    client: &Client,
    file: &File,
    trust: &Trust,
) -> Result<Vec<ReceiptCheck>, Failure> {
    let mut by = AttachedBy::default();
    // The command judges the state of each asset by itself.
    by.allow_stopped = true;
    by.asset = arguments.asset.as_ref().map(|asset| asset.resolve(client)).transpose()?;
    (by.signer, by.transaction) = (arguments.signer, arguments.transaction);
    let receipts = client.library().verify_file(file, by, trust).map_err(|error| match error {
        Error::NotFound(NotFound::File(_)) if by.asset.is_some() && by.signer.is_none() => {
            failure(error).advise("with --signer, that key's statements about the asset count too")
        }
        error => failure(error),
    })?;
    if (by.asset, by.signer, by.transaction) == (None, None, None) {
        note!("anybody can attach any file: look at who signed, and for which asset");
    }
    let checks = receipts.into_iter().map(|receipt| {
        let id = TransactionId(receipt.proven.transaction_id.unwrap_or_default());
        let check = ReceiptCheck::of(format!("transaction {id}"), Ok(receipt.json), trust);
        if check.content.terms.about.is_some() {
            note!("{} knows no revocation of statement {id}", client.url());
        }
        check
    });
    Ok(checks.collect())
}
