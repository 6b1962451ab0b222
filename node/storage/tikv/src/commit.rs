//! Commits a transaction, and proves the commit by reading it back.
//!
//! With two phases, TiKV first locks all keys and then commits them; with one phase it does both in one request.
//! [`read_back`] explains why the answer of `tikv-client` is no proof.

use std::{collections::HashMap, time::Duration};

use tikv_client::{Timestamp, TimestampExt, Transaction, TransactionClient};

use crate::{
    Write,
    client::transaction_options,
    error::{AttemptError, RetryAction, failed_before_commit},
    ranges::{single_key_range, to_bound_range},
    reads::to_pair,
};

/// The number of phases of a commit.
#[derive(Clone, Copy)]
pub(crate) enum Phases {
    /// One phase, if the transaction fits into one request; otherwise `tikv-client` uses two by itself. TiKV may still
    /// decline the one phase, which fails the attempt with [`RetryAction::TwoPhases`].
    One,
    Two,
}

pub(crate) async fn begin_transaction(
    client: &TransactionClient,
    phases: Phases,
) -> Result<Transaction, AttemptError> {
    let options = match phases {
        Phases::One => transaction_options().try_one_pc(),
        Phases::Two => transaction_options(),
    };
    Ok(client.begin_with_options(options).await?)
}

/// Commits the writes, unless one of their keys, or of `read_keys`, has changed since the
/// transaction began.
pub(crate) async fn commit_writes(
    client: &TransactionClient,
    mut transaction: Transaction,
    writes: Vec<Write>,
    read_keys: Vec<Vec<u8>>,
) -> Result<(), AttemptError> {
    for write in &writes {
        match write {
            Write::Put(key, value) => transaction.put(key.clone(), value.clone()).await?,
            Write::Delete(key) => transaction.delete(key.clone()).await?,
        }
    }
    // Keys that are only read must be locked, or their changes would not be noticed.
    let is_written = |key: &[u8]| writes.iter().any(|write| write.key() == key);
    let only_read: Vec<_> = read_keys.into_iter().filter(|key| !is_written(key)).collect();
    let key_count = writes.len() + only_read.len();
    if !only_read.is_empty() {
        transaction.lock_keys(only_read).await?;
    }
    commit_and_read_back(client, transaction, key_count, CommitProof::AllValues(writes)).await
}

/// What must be read back before a commit counts as successful.
pub(crate) enum CommitProof {
    /// All written values.
    AllValues(Vec<Write>),
    /// Only the last key of a transaction with sorted rows. `tikv-client` sends the keys region by region, and stops at
    /// a region that PD cannot name. So if any key is unsent, the last key is too. One case goes unnoticed: the
    /// transaction spans two regions, and the first region splits while PD is unreachable. So only `Client::put_each`
    /// uses this proof, and its callers must be able to detect and restore a missing row.
    ///
    /// The value is not compared. So this proves nothing if the key had a value before, as when a damaged row is
    /// repaired.
    LastKey(Vec<u8>),
}

pub(crate) async fn commit_and_read_back(
    client: &TransactionClient,
    transaction: Transaction,
    key_count: usize,
    proof: CommitProof,
) -> Result<(), AttemptError> {
    let commit_time = commit_transaction(client, transaction, key_count).await?;
    read_back(client, commit_time, proof).await
}

/// Commits a transaction that writes or locks `key_count` keys. Returns the time of the commit, which only
/// [`read_back`] proves. When the commit has certainly failed, its locks are released, because they would block other
/// clients for seconds.
pub(crate) async fn commit_transaction(
    client: &TransactionClient,
    mut transaction: Transaction,
    key_count: usize,
) -> Result<Timestamp, AttemptError> {
    let error = match transaction.commit().await {
        Ok(Some(commit_time)) => return wait_for_pd(client, commit_time).await,
        // `tikv-client` returns no time only for a transaction without keys, which no caller commits.
        Ok(None) => return Err(AttemptError::new(RetryAction::Reconnect, "a commit has no time")),
        Err(error) => error,
    };
    // A single key is not locked if its first phase fails. After `OnePcFailure` it is: TiKV has locked it instead of
    // committing it.
    let may_hold_locks = key_count > 1 || matches!(error, tikv_client::Error::OnePcFailure);
    if failed_before_commit(&error)
        && may_hold_locks
        && let Err(error) = transaction.rollback().await
    {
        // The locks expire after their time to live.
        tracing::debug!(target: "cairn_tikv::writes", %error, "locks could not be released");
    }
    Err(error.into())
}

/// Waits until PD's clock has reached the time of a commit, and returns that time. A store gives a one-phase commit the
/// timestamp after the latest read that it has served, which PD may not have issued yet. A new snapshot would then miss
/// the commit, and reading it back would push the next commit further ahead.
async fn wait_for_pd(
    client: &TransactionClient,
    commit_time: Timestamp,
) -> Result<Timestamp, AttemptError> {
    while client.current_timestamp().await?.version() < commit_time.version() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Ok(commit_time)
}

/// Checks that a commit has written what `tikv-client` reports, by reading at the commit's
/// timestamp.
///
/// `tikv-client` 0.4 iterates over the regions of a commit with a stream that ends, instead of
/// failing, at a region that PD cannot name (`stream::iter(Err(error))` in its
/// `transaction/requests.rs`). When PD becomes unreachable at that moment, for example together
/// with the leading store, the commit is reported as successful although some keys, or all, were
/// never sent. Its answer does not show the difference.
pub(crate) async fn read_back(
    client: &TransactionClient,
    commit_time: Timestamp,
    proof: CommitProof,
) -> Result<(), AttemptError> {
    let mut snapshot = client.snapshot(commit_time, transaction_options());
    let is_complete = match proof {
        CommitProof::AllValues(writes) => {
            let keys: Vec<_> = writes.iter().map(|write| write.key().to_vec()).collect();
            let values: HashMap<_, _> = snapshot.batch_get(keys).await?.map(to_pair).collect();
            // Of several writes to one key the last write counts.
            let last_writes: HashMap<_, _> =
                writes.iter().map(|write| (write.key(), write)).collect();
            last_writes.into_values().all(|write| match write {
                Write::Put(key, value) => values.get(key) == Some(value),
                Write::Delete(key) => !values.contains_key(key),
            })
        }
        // Reads only the key, because the value may be long.
        CommitProof::LastKey(key) => {
            let range = to_bound_range(single_key_range(&key));
            snapshot.scan_keys(range, 1).await?.next().is_some()
        }
    };
    if is_complete {
        return Ok(());
    }
    tracing::warn!(
        target: "cairn_tikv::writes",
        "a commit was reported as successful but is incomplete: PD could not name all regions"
    );
    Err(AttemptError::new(RetryAction::Reconnect, "a commit was called done and is not"))
}
