//! Tracks the transactions for whose decision a client waits. If two clients send the same transaction at the same
//! time with `mode=commit`, the second fails, as in BigchainDB.
//!
//! Anyone can claim any id. So until admission has checked a request, it excludes only requests with the same bytes.
//! After the check, it excludes all requests with its id.

use std::{
    collections::HashSet,
    hash::{BuildHasher, RandomState},
};

use cairn_ledger::{ids::TransactionId, json::Strictness, transaction};
use parking_lot::Mutex;

/// The transactions for which a request with `mode=commit` is in progress.
#[derive(Debug, Default)]
pub(crate) struct AwaitedTransactions {
    keys: Mutex<HashSet<Key>>,
    hasher: RandomState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Key {
    id: TransactionId,
    /// A hash of the exact bytes. `None` for a checked transaction, whose id is proven.
    fingerprint: Option<u64>,
}

/// Keeps a transaction registered until it is dropped.
pub(super) struct Registration<'a> {
    awaited: &'a AwaitedTransactions,
    key: Key,
}

/// Another request waits for the transaction with this id.
pub(super) struct AlreadyAwaited(pub(super) TransactionId);

impl AwaitedTransactions {
    /// Registers unchecked bytes, or fails if they are registered already. Returns `None`, and lets the request
    /// go on, in two cases: the bytes have no id, so admission will reject them; or they are a member of a group that
    /// is registered already.
    pub(super) fn register_bytes(
        &self,
        bytes: &[u8],
    ) -> Result<Option<Registration<'_>>, AlreadyAwaited> {
        let Some(id) = transaction::claimed_id(bytes) else { return Ok(None) };
        self.register(Key { id, fingerprint: Some(self.hasher.hash_one(bytes)) }, bytes)
    }

    /// Registers the id of a checked transaction, or fails if it is registered already. Returns `None` for a member of
    /// a group that is registered already.
    pub(super) fn register_id(
        &self,
        id: TransactionId,
        bytes: &[u8],
    ) -> Result<Option<Registration<'_>>, AlreadyAwaited> {
        self.register(Key { id, fingerprint: None }, bytes)
    }

    fn register(&self, key: Key, bytes: &[u8]) -> Result<Option<Registration<'_>>, AlreadyAwaited> {
        let is_new = self.keys.lock().insert(key);
        if is_new {
            return Ok(Some(Registration { awaited: self, key }));
        }
        // Each party to a group may have the signed members of the others. If one party sends another party's member
        // first, that party's own request must still succeed.
        let parsed = transaction::parse(bytes.into(), Strictness::Strict);
        let is_group_member = parsed.is_ok_and(|parsed| parsed.group().is_some());
        if is_group_member { Ok(None) } else { Err(AlreadyAwaited(key.id)) }
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.awaited.keys.lock().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unchecked_bytes_exclude_only_the_same_bytes() {
        let id = TransactionId::default();
        let forged = format!(r#"{{"id":"{id}"}}"#).into_bytes();
        let real = format!(r#"{{"id":"{id}","version":"2.0"}}"#).into_bytes();
        let awaited = AwaitedTransactions::default();
        let held = [
            awaited.register_bytes(&forged),
            awaited.register_bytes(&real),
            awaited.register_id(id, &real),
        ];
        assert!(held.iter().all(|registration| matches!(registration, Ok(Some(_)))));
        assert!(awaited.register_bytes(&real).is_err());
        assert!(awaited.register_id(id, &real).is_err());
        drop(held);
        assert!(awaited.keys.lock().is_empty());
    }
}
