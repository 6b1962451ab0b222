//! Idempotency keys: the ledger commits at most one transaction for each payer and key.
//!
//! The registry keeps the keys that were used.

use sha2::{Digest, Sha256};

use crate::{
    ids::{Hash, OutputReference, PublicKey, TransactionId},
    terms,
    transaction::RESERVED,
};

/// Domain tag of a key's row. Ids of transactions are SHA3 hashes, so none equals that of a row.
const ROW_TAG: &[u8] = b"cairn/idempotency/1";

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
    #[doc(hidden)]
    pub fn row(&self) -> OutputReference {
        let hash = Sha256::new_with_prefix(ROW_TAG).chain_update(self.payer.0);
        let transaction = TransactionId(hash.chain_update(self.hash.0).finalize().into());
        OutputReference { transaction, index: crate::registry::HASHED }
    }

    /// Adds the key to metadata: JSON text that is `null` or an object with members.
    #[doc(hidden)]
    pub fn add_to(&self, metadata: &str) -> String {
        self.add_with(None, metadata)
    }

    /// Like [`Self::add_to`], with the hash of a request, by which a client can recognise its own payment. The rules do
    /// not compare it.
    #[doc(hidden)]
    pub fn add_with(&self, request: Option<&str>, metadata: &str) -> String {
        let Self { payer, hash } = self;
        let mut fields = format!(r#""key":"{hash}","payer":"{payer}""#);
        if let Some(request) = request {
            fields += &format!(r#","request":"{}""#, Hash(Sha256::digest(request).into()));
        }
        let members = format!(r#"{{"idempotency":{{{fields}}}}}"#);
        if metadata.contains(RESERVED)
            && let Ok(merged) = terms::add_members(metadata, &members)
        {
            return merged;
        }
        // The caller's text stays as it is, after the new member. Merging fails only for invalid JSON, which is passed
        // on like this, for the parser of transactions to refuse.
        let member = format!(r#""{RESERVED}":{members}"#);
        match metadata.trim_start().strip_prefix('{') {
            Some(rest) => format!("{{{member},{rest}"),
            None => format!("{{{member}}}"),
        }
    }
}

#[cfg(test)]
mod tests;
