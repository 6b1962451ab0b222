//! Releases orphaned locks: those of a writer that died before it locked its primary key.
//!
//! TiKV rolls such a transaction back on request. `tikv-client` 0.4 should send this request, but
//! does not recognise TiKV's "transaction not found" and returns it to the caller each time. This
//! module sends the request through the call that resolves locks before garbage collection.

use std::ops::Range;

use tikv_client::{
    BoundRange, Key, ProtoLockInfo, Timestamp, TimestampExt, TransactionClient,
    transaction::ResolveLocksOptions,
};

use crate::error::AttemptError;

/// Maximum number of locks per scan.
const LOCKS_AT_ONCE: u32 = 1024;

/// Releases a lock that the transaction `writer` holds in the range `among`, once its time to live
/// is over. This also settles its other locks, because TiKV then has a record of the rollback.
pub(crate) async fn release(
    client: TransactionClient,
    mut key_range: Range<Vec<u8>>,
    writer: u64,
) -> Result<(), AttemptError> {
    let began = Timestamp::from_version(writer);
    while key_range.start < key_range.end {
        let range = key_range.start.clone()..key_range.end.clone();
        let locks = client.scan_locks(&began, bounds(range), LOCKS_AT_ONCE).await?;
        let is_last = locks.len() < LOCKS_AT_ONCE as usize;
        let Some(last) = locks.iter().map(|lock| &lock.key).max() else { return Ok(()) };
        key_range.start = after(last);
        let Some(lock) = locks.into_iter().find(|lock| lock.lock_version == writer) else {
            if is_last {
                return Ok(());
            }
            continue;
        };
        if has_expired(&lock, &client.current_timestamp().await?) {
            tracing::info!(writer, "releasing the locks of a dead writer");
            client.cleanup_locks(only(&lock.key), &began, ResolveLocksOptions::default()).await?;
        }
        return Ok(());
    }
    Ok(())
}

/// Whether the time to live of a lock is over.
pub(crate) fn has_expired(lock: &ProtoLockInfo, now: &Timestamp) -> bool {
    let began = Timestamp::from_version(lock.lock_version).physical;
    now.physical > began.saturating_add_unsigned(lock.lock_ttl)
}

fn bounds(keys: Range<Vec<u8>>) -> BoundRange {
    BoundRange::from(Key::from(keys.start)..Key::from(keys.end))
}

/// The range that contains only this key.
pub(crate) fn only(key: &[u8]) -> BoundRange {
    bounds(key.to_vec()..after(key))
}

/// The next possible key.
pub(crate) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// The smallest range that contains these keys.
pub(crate) fn span<'k>(keys: impl Iterator<Item = &'k [u8]> + Clone) -> Range<Vec<u8>> {
    let first = keys.clone().min().unwrap_or_default();
    let last = keys.max().unwrap_or_default();
    first.to_vec()..after(last)
}
