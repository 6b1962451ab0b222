//! Tracks the transactions for whose decision a client waits. If two clients send the same transaction at the same
//! time with `mode=commit`, the second fails, as in BigchainDB.

use std::collections::HashSet;

use cairn_ledger::{ids::TransactionId, json::Strictness, transaction};
use parking_lot::Mutex;

/// The ids of the transactions for which a request with `mode=commit` is in progress.
#[derive(Debug, Default)]
pub(crate) struct AwaitedTransactions {
    ids: Mutex<HashSet<TransactionId>>,
}

/// Keeps a transaction registered until it is dropped.
pub(super) struct Registration<'a> {
    awaited: &'a AwaitedTransactions,
    id: TransactionId,
}

/// Another request waits for the transaction with this id.
pub(super) struct AlreadyAwaited(pub(super) TransactionId);

impl AwaitedTransactions {
    /// Registers the transaction in `bytes`, or fails if it is registered already. Returns `None`, and lets the request
    /// go on, in two cases: the bytes have no id, so admission will reject them; or they are a member of a group that
    /// is registered already.
    pub(super) fn register(
        &self,
        bytes: &[u8],
    ) -> Result<Option<Registration<'_>>, AlreadyAwaited> {
        let Some(id) = transaction::claimed_id(bytes) else { return Ok(None) };
        let is_new = self.ids.lock().insert(id);
        if is_new {
            return Ok(Some(Registration { awaited: self, id }));
        }
        // The parties to a group have each other's members. One that sends another's member first must not make the
        // request of that party fail.
        let parsed = transaction::parse(bytes.into(), Strictness::Strict);
        let is_group_member = parsed.is_ok_and(|parsed| parsed.group().is_some());
        if is_group_member { Ok(None) } else { Err(AlreadyAwaited(id)) }
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.awaited.ids.lock().remove(&self.id);
    }
}
