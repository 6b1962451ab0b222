//! `cairn tx certify`: gets the receipt that a signed transaction has expired, or was committed.

use std::path::PathBuf;

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{ErrorCode, Prepared};
use cairn_ledger::{
    json::Strictness,
    transaction::{group, parse},
};
use cairn_tables::json::Json;
use clap::Args;
use serde_json::value::RawValue;

use crate::{
    console::print::Printed,
    context::{Context, client::failure, ledgers::Ledgers, profile::Connection},
    verify,
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// A file with the signed transaction, or with a group or an offer; - is stdin
    file: PathBuf,
    /// Your trust file, or the genesis of the chain that you trust
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    genesis: PathBuf,
    /// Succeed even if the transaction turns out to be committed
    #[arg(long)]
    allow_committed: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let trust = verify::read_trust(&arguments.genesis)?;
    let transaction = verify::read(&arguments.file).and_then(signed);
    let named = |why| Failure::general(format!("{}: {why}", arguments.file.display()));
    let transaction = transaction.map_err(named)?;
    let client = Ledgers::open(&arguments.connection, context)?.for_signed(&transaction)?;
    let receipt = client.library().certify(&transaction, &trust).map_err(failure)?;
    let has_expired = matches!(receipt.refusal(), Some(ErrorCode::Expired));
    let receipt = Json::parse(&receipt.json).map_err(Failure::general)?;
    let printed = Printed { table: format!("{receipt:#}\n"), json: Some(receipt) };
    if !has_expired && !arguments.allow_committed {
        let why = "the receipt proves that the transaction is committed, so do not replace it; --allow-committed accepts that";
        return Err(printed.before(Failure::new(ExitCode::OtherOutcome, why), context.output));
    }
    let fate = if has_expired {
        "has expired: it was never committed, and never will be"
    } else {
        "is committed"
    };
    note!("the receipt proves that the transaction {fate}");
    Ok(printed)
}

/// The transaction of a file. Of a group it is the signed member with the earliest deadline.
fn signed(text: Vec<u8>) -> Result<Vec<u8>, String> {
    if !text.trim_ascii_start().starts_with(b"[") {
        return Ok(text);
    }
    let members: Vec<&RawValue> =
        serde_json::from_slice(&text).map_err(|error| format!("no JSON: {error}"))?;
    let members: Vec<_> = members.iter().map(|member| member.get().as_bytes()).collect();
    let hash = group::hash(&members).map_err(|error| format!("no JSON: {error}"))?;
    let signed = members.into_iter().filter_map(|member| {
        let completed = Prepared::read(member).ok().and_then(|prepared| prepared.signed());
        parse(completed.as_deref().unwrap_or(member).into(), Strictness::Strict).ok()
    });
    // The expiry of any other transaction says nothing about this group.
    let bound = signed.filter(|member| member.group().is_some_and(|group| group.hash == hash));
    let first = bound.min_by_key(|member| member.terms().and_then(|terms| terms.until));
    let why = "a list must be one whole group, unchanged, with at least one signed member";
    first.map(|member| member.bytes().to_vec()).ok_or_else(|| why.to_owned())
}
