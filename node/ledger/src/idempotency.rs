//! Idempotency keys: the ledger commits at most one transaction for each payer and key.
//!
//! The state keeps a used key as a spent output that no transaction has created, so stores and
//! snapshots hold it among the spenders. It is no part of the state's hash.

use sha2::{Digest, Sha256};

use crate::ids::{Hash, OutputReference, PublicKey, TransactionId};

/// Domain tag of a key's row. Ids of transactions are SHA3 hashes, so none equals that of a row.
const ROW_TAG: &[u8] = b"cairn/idempotency/1";
/// The index in a key's row. No transaction has so many outputs.
const ROW_INDEX: u32 = u32::MAX;

/// Names one payment of one payer, however often it is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct IdempotencyKey {
    /// A key that signs an input. So no other person can use up the payer's keys.
    pub payer: PublicKey,
    /// The SHA-256 of the payer's text for the payment, or any other 32 bytes.
    pub hash: Hash,
}

impl IdempotencyKey {
    /// The key for a text, such as the number of an invoice.
    pub fn of_text(payer: PublicKey, text: &str) -> Self {
        Self { payer, hash: Hash(Sha256::digest(text).into()) }
    }

    /// The row of the state whose spender is the transaction that used the key.
    pub fn row(&self) -> OutputReference {
        let hash = Sha256::new_with_prefix(ROW_TAG).chain_update(self.payer.0);
        let transaction = TransactionId(hash.chain_update(self.hash.0).finalize().into());
        OutputReference { transaction, index: ROW_INDEX }
    }

    /// Whether a row can be that of a key, and so be spent although no transaction created it.
    pub fn is_row(at: &OutputReference) -> bool {
        at.index == ROW_INDEX
    }

    /// Adds the key to metadata: JSON text that is `null` or an object with members.
    pub fn add_to(&self, metadata: &str) -> String {
        self.add_with(None, metadata)
    }

    /// The same with the hash of a request, by which a client can recognise its own payment. The rules do
    /// not compare it.
    pub fn add_with(&self, request: Option<&str>, metadata: &str) -> String {
        let Self { payer, hash } = self;
        let request =
            request.map(|it| format!(r#","request":"{}""#, Hash(Sha256::digest(it).into())));
        let fields = format!(r#""key":"{hash}","payer":"{payer}"{}"#, request.unwrap_or_default());
        let member = format!(r#""$cairn":{{"idempotency":{{{fields}}}}}"#);
        match metadata.trim_start().strip_prefix('{') {
            Some(members) => format!("{{{member},{members}"),
            None => format!("{{{member}}}"),
        }
    }
}

#[cfg(test)]
mod tests;
