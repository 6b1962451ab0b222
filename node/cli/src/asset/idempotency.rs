//! `--idempotency-key`: a command that is repeated finds the transaction of its first run.

use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::PublicKey,
    json::{self, Strictness},
    protocol::Protocol,
    transaction::Parsed,
};
use clap::Args;
use serde_json::Value;

use super::sending::{Sending, sent, signed_transaction};
use crate::{client::Client, json::Json, print::Printed};
use cairn_base::exit::Failure;

#[derive(Debug, Args)]
pub(super) struct Idempotency {
    /// A name for this transaction, such as the number of an invoice. The ledger commits one transaction for
    /// each payer and name, so the command can be repeated. The payer is the first --key or --owner
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    idempotency_key: Option<String>,
}

/// A script with a variable that is not set would make all of its payments one.
fn not_blank(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("it is empty") } else { Ok(text.to_owned()) }
}

impl Idempotency {
    /// The key, if the flag is given. Fails on a chain without such keys.
    pub(super) fn key(
        &self,
        client: &Client,
        payer: PublicKey,
    ) -> Result<Option<IdempotencyKey>, Failure> {
        let Some(text) = &self.idempotency_key else { return Ok(None) };
        let status = client.get("/api/v2/status")?.json()?;
        let protocol = status["protocol"].as_u64().and_then(|it| u16::try_from(it).ok());
        let protocol = protocol.map_or(Protocol::V1, Protocol::of);
        if !protocol.has_idempotency_keys() {
            return Err(Failure::general(format!(
                "--idempotency-key needs protocol 3, and this chain has protocol {protocol}; nothing \
                 was sent. Its members can upgrade it. Until then, write the transaction to a file \
                 with --dry-run: cairn tx send can be repeated"
            )));
        }
        Ok(Some(IdempotencyKey::of_text(payer, text)))
    }
}

/// The committed transaction of a key.
pub(super) struct Earlier {
    pub(super) transaction: Parsed,
    report: Json,
}

impl Earlier {
    /// Looks for it at `min_height` or later.
    pub(super) fn find(
        client: &Client,
        key: &IdempotencyKey,
        min_height: u64,
    ) -> Result<Option<Self>, Failure> {
        let IdempotencyKey { payer, hash } = key;
        let path = format!("/api/v2/idempotency-keys/{payer}/{hash}?min_height={min_height}");
        let Some(answer) = client.find(&path)? else { return Ok(None) };
        let mut report = answer.json()?;
        let signed = signed_transaction(&report)
            .filter(|it| it.idempotency_key() == Some(key))
            .ok_or_else(|| {
                Failure::general(format!("{} returned a transaction without this key", answer.url))
            })?;
        report.set("resubmitted", Value::Bool(true));
        Ok(Some(Self { transaction: Parsed::clone(&signed), report }))
    }

    /// Whether the part of the transaction at a path equals a JSON text, in the form that is signed.
    pub(super) fn has(&self, path: &[&str], text: &str) -> bool {
        let canonical = |bytes, path: &[&str]| {
            let (whole, mut text) = (json::parse(bytes, Strictness::Strict).ok()?, Vec::new());
            json::write_canonical(
                path.iter().try_fold(&whole, |it, name| it.get(name))?,
                &mut text,
            );
            Some(text)
        };
        canonical(self.transaction.bytes(), path)
            .is_some_and(|it| Some(it) == canonical(text.as_bytes(), &[]))
    }

    /// The failure for a command that differs from the first one in `what`.
    pub(super) fn differs(&self, what: &str) -> Failure {
        Failure::general(format!(
            "this idempotency key was used for transaction {}, which has {what}; nothing more was \
             written. Give each transaction a key of its own",
            self.transaction.id()
        ))
    }

    /// The result of the repeated command.
    pub(super) fn printed(&self, sending: &Sending) -> Result<Printed, Failure> {
        if sending.is_dry_run() {
            note!("the transaction of this idempotency key is committed already");
            let text = String::from_utf8_lossy(self.transaction.bytes());
            return Ok(Printed { table: format!("{text}\n"), json: None });
        }
        sent(&self.report, &self.report["transaction"])
    }
}
