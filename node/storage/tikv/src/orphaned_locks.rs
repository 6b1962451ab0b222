//! Releases orphaned locks: those of a writer that died before it locked its primary key.
//!
//! TiKV rolls such a transaction back on request. `tikv-client` 0.4 should send this request, but
//! does not recognise TiKV's "transaction not found" and returns it to the caller each time. This
//! module sends the request through the call that resolves locks before garbage collection.
//!
//! A transaction of TiKV locks its keys before it commits. One of them is its *primary* key, whose state decides the
//! whole transaction; the other locks refer to it.

use std::ops::Range;

use tikv_client::{
    ProtoLockInfo, Timestamp, TimestampExt, TransactionClient, transaction::ResolveLocksOptions,
};

use crate::{
    error::AttemptError,
    ranges::{single_key_range, successor, to_bound_range},
};

/// Maximum number of locks per scan.
const LOCKS_AT_ONCE: u32 = 1024;

/// Releases one lock that a transaction holds in `key_range`, if its time to live is over. `writer`
/// is the start timestamp of the transaction. TiKV records the rollback, so readers can then
/// resolve the other locks of the transaction.
pub(crate) async fn release(
    client: TransactionClient,
    mut key_range: Range<Vec<u8>>,
    writer: u64,
) -> Result<(), AttemptError> {
    let start_time = Timestamp::from_version(writer);
    while key_range.start < key_range.end {
        let unscanned = to_bound_range(key_range.clone());
        let locks = client.scan_locks(&start_time, unscanned, LOCKS_AT_ONCE).await?;
        let is_last_page = locks.len() < LOCKS_AT_ONCE as usize;
        let Some(last_key) = locks.iter().map(|lock| &lock.key).max() else { return Ok(()) };
        key_range.start = successor(last_key);
        let Some(lock) = locks.into_iter().find(|lock| lock.lock_version == writer) else {
            if is_last_page {
                return Ok(());
            }
            continue;
        };
        // `cleanup_locks` would also roll back a writer that is still alive.
        if has_expired(&lock, &client.current_timestamp().await?) {
            tracing::info!(writer, "releasing the locks of a dead writer");
            let locked = to_bound_range(single_key_range(&lock.key));
            client.cleanup_locks(locked, &start_time, ResolveLocksOptions::default()).await?;
        }
        return Ok(());
    }
    Ok(())
}

/// Whether the time to live of a lock is over.
pub(crate) fn has_expired(lock: &ProtoLockInfo, now: &Timestamp) -> bool {
    let start_ms = Timestamp::from_version(lock.lock_version).physical;
    now.physical > start_ms.saturating_add_unsigned(lock.lock_ttl)
}
