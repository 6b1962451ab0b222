//! `--idempotency-key`: a command that is repeated finds the transaction of its first run.

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct Idempotency {
    /// A name for this transaction, such as an invoice number, that makes the command safe to repeat: the
    /// ledger commits only one transaction for each payer and name. The payer is the first --key or --owner
    #[arg(long, value_name = "TEXT", value_parser = not_blank)]
    pub(crate) idempotency_key: Option<String>,
}

/// A script with a variable that is not set would make all of its payments one.
pub(crate) fn not_blank(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("it is empty") } else { Ok(text.to_owned()) }
}
