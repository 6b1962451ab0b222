//! Reads an entry of the outbox, which may hold any text.

use cairn_client::signed_unit;
use cairn_ledger::ids::ChainId;
use serde_json::{Value, json};

use crate::outbox::printable;

pub(crate) struct Entry {
    pub(crate) key: String,
    pub(crate) transactions: Vec<String>,
}

impl Entry {
    /// What decides the entry, or why it is not sent, for `outbox_examined`.
    pub(crate) fn finding(&self, chain: ChainId) -> Value {
        let fault = |why: &str| json!({"key": self.key, "fault": printable(why)});
        // A group is committed as a whole, so its first member stands for all.
        let first = match signed_unit(&self.transactions) {
            Ok(mut members) => members.swap_remove(0),
            Err(refusal) => return fault(&refusal.to_string()),
        };
        match first.terms().map(|terms| (terms.chain, terms.until)) {
            Some((Some(named), Some(until))) if named == chain => json!({
                "key": self.key,
                "id": first.id(),
                "body_hash": first.body_hash(),
                "until_ms": i64::try_from(until).unwrap_or(i64::MAX),
            }),
            _ => fault(&format!("the transaction needs a deadline, and the chain {chain}")),
        }
    }
}
