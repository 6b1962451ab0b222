//! The calls that write. They report success or failure only when that is proven.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::Duration,
};

use tikv_client::{Timestamp, TimestampExt, Transaction, TransactionClient};

use crate::{
    CallError, Client, Inserted, Pair, Write,
    call::{Call, CallKind, RetryState},
    client::{options, snapshot},
    error::{AttemptError, RetryAction, failed_before_commit},
    limits::{bytes_of, check_key, check_pair, check_writes},
    orphaned_locks::{only, release, span},
};

/// Maximum size of the rows that are committed together, in bytes. `tikv-client` splits requests at
/// 16 KiB, and one-phase commit needs a single request.
const GROUP_BYTES: usize = 12 << 10;
/// Maximum number of concurrent commits of one call. With three stores, 16 are twice as fast as 4.
const GROUPS_CONCURRENT_MAX: usize = 16;

impl Client {
    /// Writes a key that has no value yet. The result says what the key contains afterwards.
    ///
    /// # Errors
    /// [`CallError::Refused`] for a value that is empty or too large. [`CallError::Unreachable`]
    /// when the result is unknown; repeating the call finds out.
    pub async fn insert(&self, key: Vec<u8>, value: Vec<u8>) -> Result<Inserted, CallError> {
        let bytes = key.len() + value.len();
        let call = self.begin(CallKind::Insert, bytes, Some(span([&key[..]].into_iter()))).await?;
        let inserted = insert(&call, key, value).await;
        call.report(inserted)
    }

    /// Writes rows that never change later, in any order. When it fails, some rows may be written
    /// and others not. Of rows with the same key the last one counts.
    ///
    /// Only the last row of each group is read back, which misses one rare case (see
    /// `CommitProof`). A caller that cannot accept it must keep a register of its rows, as Cairn's
    /// store does, or use [`Client::write`].
    ///
    /// # Errors
    /// [`CallError::Refused`] for a row that is empty or too large. [`CallError::Unreachable`] when
    /// some rows may be missing; they may still be written some seconds later.
    pub async fn put_each(&self, rows: Vec<Pair>) -> Result<(), CallError> {
        if rows.is_empty() {
            return Ok(());
        }
        let key_range = span(rows.iter().map(|(key, _)| key.as_slice()));
        let bytes = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
        let call = self.begin(CallKind::PutEach, bytes, Some(key_range)).await?;
        let put = async {
            rows.iter().try_for_each(|(key, value)| check_pair(key, value))?;
            call.run_all(GROUPS_CONCURRENT_MAX, groups(rows), put_group).await.map(|_| ())
        };
        let put = put.await;
        call.report(put)
    }

    /// Writes several keys atomically, whatever their values were. At most 4 MiB.
    ///
    /// # Errors
    /// [`CallError::Refused`] when the writes are too large. [`CallError::Unreachable`] when the
    /// result is unknown.
    pub async fn write(&self, writes: Vec<Write>) -> Result<(), CallError> {
        if writes.is_empty() {
            return Ok(());
        }
        let key_range = span(writes.iter().map(key_of));
        let call = self.begin(CallKind::Write, bytes_of(&writes), Some(key_range)).await?;
        let written = async {
            check_writes(&writes)?;
            let write = |client| {
                let writes = writes.clone();
                async move {
                    let transaction = begin(&client, false).await?;
                    commit(&client, transaction, writes, vec![]).await
                }
            };
            call.retry(write).await
        };
        let written = written.await;
        call.report(written)
    }

    /// Reads keys and writes what `decide` makes of their values, as one transaction. When another
    /// client changes one of these keys in the meantime, it reads and decides again. `decide` gets
    /// the values in the order of `keys` and returns writes and a result. When it returns an error,
    /// nothing is written.
    ///
    /// `decide` must recognise its own writes: when the answer to a commit is lost, it is called
    /// again and may see the values that it wrote. A panic in `decide` counts as a failed attempt.
    /// Log and store only compare and set, or raise to a maximum, so a second call changes nothing.
    ///
    /// # Errors
    /// As [`Client::write`]. After [`CallError::Unreachable`] the writes may have succeeded; a
    /// repeated call decides again.
    pub async fn update<T, E>(
        &self,
        keys: Vec<Vec<u8>>,
        decide: impl Fn(&[Option<Vec<u8>>]) -> Result<(Vec<Write>, T), E> + Send + Sync + 'static,
    ) -> Result<Result<T, E>, CallError>
    where
        T: Send + 'static,
        E: Send + 'static,
    {
        let call =
            self.begin(CallKind::Update, 0, Some(span(keys.iter().map(Vec::as_slice)))).await?;
        let updated = async {
            keys.iter().try_for_each(|key| check_key(key))?;
            let decide: Arc<DecideFn<T, E>> = Arc::new(decide);
            let update = |client| update(client, keys.clone(), Arc::clone(&decide));
            call.retry(update).await
        };
        let updated = updated.await;
        call.report(updated)
    }
}

fn key_of(write: &Write) -> &[u8] {
    match write {
        Write::Put(key, _) | Write::Delete(key) => key,
    }
}

/// Inserts a value. After every retriable error it reads the key, because with one-phase commit not
/// even a conflict proves that the value was not written. When the key has no value, the insert is
/// repeated; if an earlier one arrives late, it finds the same value.
async fn insert(call: &Call, key: Vec<u8>, value: Vec<u8>) -> Result<Inserted, CallError> {
    check_pair(&key, &value)?;
    let mut one_phase = true;
    let mut retries = RetryState::new();
    loop {
        let pair = (key.clone(), value.clone());
        let tried = call.attempt(|client| insert_once(client, pair, one_phase)).await;
        let Err(failure) = tried else { return Ok(Inserted::Written) };
        if failure.is_final() {
            return Err(failure.into_call_error());
        }
        one_phase &= failure.action != RetryAction::TwoPhases;
        let asked = key.clone();
        let read = |client| async move { Ok(snapshot(&client).await?.get(asked).await?) };
        match call.attempt(read).await {
            Ok(Some(there)) if there == value => return Ok(Inserted::Written),
            Ok(Some(there)) => return Ok(Inserted::Taken(there)),
            Ok(None) => call.pause(&mut retries, failure).await?,
            Err(unread) => call.pause(&mut retries, unread).await?,
        }
    }
}

async fn insert_once(
    client: TransactionClient,
    (key, value): Pair,
    one_phase: bool,
) -> Result<(), AttemptError> {
    let mut transaction = begin(&client, one_phase).await?;
    transaction.insert(key.clone(), value.clone()).await?;
    finish(&client, transaction, 1, CommitProof::All(vec![Write::Put(key, value)])).await
}

/// Sorts rows by key and groups them, so that a group lies in one region if possible. A group has
/// at most [`GROUP_BYTES`], or one row.
fn groups(rows: Vec<Pair>) -> Vec<Vec<Pair>> {
    let mut groups: Vec<Vec<Pair>> = vec![];
    let mut remaining = 0;
    for (key, value) in rows.into_iter().collect::<BTreeMap<_, _>>() {
        let bytes = key.len() + value.len();
        match groups.last_mut() {
            Some(group) if bytes <= remaining => {
                group.push((key, value));
                remaining -= bytes;
            }
            _ => {
                groups.push(vec![(key, value)]);
                remaining = GROUP_BYTES.saturating_sub(bytes);
            }
        }
    }
    groups
}

/// Rows that never change can be committed in one phase, because a late commit writes the same
/// values. For a group that spans two regions `tikv-client` uses two phases.
async fn put_group(call: Call, rows: Vec<Pair>) -> Result<(), CallError> {
    let mut one_phase = true;
    let mut retries = RetryState::new();
    loop {
        let put = |client| put_once(client, rows.clone(), one_phase);
        let Err(failure) = call.attempt(put).await else { return Ok(()) };
        one_phase &= failure.action != RetryAction::TwoPhases;
        call.pause(&mut retries, failure).await?;
    }
}

async fn put_once(
    client: TransactionClient,
    rows: Vec<Pair>,
    one_phase: bool,
) -> Result<(), AttemptError> {
    let mut transaction = begin(&client, one_phase).await?;
    let count = rows.len();
    let last = rows.last().map(|(key, _)| key.clone()).unwrap_or_default();
    for (key, value) in rows {
        transaction.put(key, value).await?;
    }
    finish(&client, transaction, count, CommitProof::Last(last)).await
}

pub(crate) type DecideFn<T, E> =
    dyn Fn(&[Option<Vec<u8>>]) -> Result<(Vec<Write>, T), E> + Send + Sync;

pub(crate) async fn update<T, E>(
    client: TransactionClient,
    keys: Vec<Vec<u8>>,
    decide: Arc<DecideFn<T, E>>,
) -> Result<Result<T, E>, AttemptError> {
    let mut transaction = begin(&client, false).await?;
    let values = match &keys[..] {
        [key] => vec![transaction.get(key.clone()).await?],
        _ => {
            let pairs = transaction.batch_get(keys.clone()).await?;
            let found: BTreeMap<Vec<u8>, _> = pairs.map(|pair| (pair.0.into(), pair.1)).collect();
            keys.iter().map(|key| found.get(key).cloned()).collect()
        }
    };
    let (writes, decided) = match decide(&values) {
        Ok(decided) => decided,
        Err(error) => return Ok(Err(error)),
    };
    if !writes.is_empty() {
        check_writes(&writes)
            .map_err(|refused| AttemptError::new(RetryAction::Never, refused.to_string()))?;
        // The written keys may differ from those that were read.
        let key_range = span(writes.iter().map(key_of));
        if let Err(failure) = commit(&client, transaction, writes, keys).await {
            if let Some(writer) = failure.orphaned_writer {
                release(client, key_range, writer).await?;
            }
            return Err(failure);
        }
    }
    Ok(Ok(decided))
}

pub(crate) async fn begin(
    client: &TransactionClient,
    one_phase: bool,
) -> Result<Transaction, AttemptError> {
    let options = if one_phase { options().try_one_pc() } else { options() };
    Ok(client.begin_with_options(options).await?)
}

/// Commits the writes, unless one of their keys, or of the keys in `read`, has changed since the
/// transaction began.
async fn commit(
    client: &TransactionClient,
    mut transaction: Transaction,
    writes: Vec<Write>,
    read: Vec<Vec<u8>>,
) -> Result<(), AttemptError> {
    for write in &writes {
        match write {
            Write::Put(key, value) => transaction.put(key.clone(), value.clone()).await?,
            Write::Delete(key) => transaction.delete(key.clone()).await?,
        }
    }
    // Keys that are only read must be locked, or their changes would not be noticed.
    let is_written = |key: &[u8]| writes.iter().any(|write| key_of(write) == key);
    let only_read: Vec<_> = read.into_iter().filter(|key| !is_written(key)).collect();
    let keys = writes.len() + only_read.len();
    if !only_read.is_empty() {
        transaction.lock_keys(only_read).await?;
    }
    finish(client, transaction, keys, CommitProof::All(writes)).await
}

/// What must be read back before a commit counts as successful.
pub(crate) enum CommitProof {
    /// All written values.
    All(Vec<Write>),
    /// The last key of sorted rows, because unsent keys are always those after some key. This
    /// misses rows only when a group spans two regions, and the first one splits while PD is
    /// unreachable.
    Last(Vec<u8>),
}

/// Commits the transaction and reads the result back.
async fn finish(
    client: &TransactionClient,
    transaction: Transaction,
    keys: usize,
    proof: CommitProof,
) -> Result<(), AttemptError> {
    let at = commit_transaction(client, transaction, keys).await?;
    read_back(client, at, proof).await
}

/// Returns the time of the commit, which only [`read_back`] proves. When the commit has certainly failed, its
/// locks are released, because they would block others for seconds.
pub(crate) async fn commit_transaction(
    client: &TransactionClient,
    mut transaction: Transaction,
    keys: usize,
) -> Result<Timestamp, AttemptError> {
    let error = match transaction.commit().await {
        Ok(Some(at)) => return wait_for_pd(client, at).await,
        Ok(None) => return Err(AttemptError::new(RetryAction::Reconnect, "a commit has no time")),
        Err(error) => error,
    };
    let one_phase_failed = matches!(error, tikv_client::Error::OnePcFailure);
    if failed_before_commit(&error)
        && (keys > 1 || one_phase_failed)
        && let Err(error) = transaction.rollback().await
    {
        // They expire after their time to live.
        tracing::debug!(%error, "locks could not be released");
    }
    Err(error.into())
}

/// A store gives a one-phase commit the timestamp after the latest read that it has served. A read at
/// that timestamp would push the next commit beyond PD's clock, where a new snapshot misses it.
async fn wait_for_pd(client: &TransactionClient, at: Timestamp) -> Result<Timestamp, AttemptError> {
    while client.current_timestamp().await?.version() < at.version() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Ok(at)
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
    at: Timestamp,
    proof: CommitProof,
) -> Result<(), AttemptError> {
    let mut snapshot = client.snapshot(at, options());
    let is_in = match proof {
        CommitProof::All(writes) => {
            let keys: Vec<_> = writes.iter().map(|write| key_of(write).to_vec()).collect();
            let found = snapshot.batch_get(keys).await?;
            let found: HashMap<Vec<u8>, _> = found.map(|pair| (pair.0.into(), pair.1)).collect();
            // Of several writes to one key the last one counts.
            let after: HashMap<_, _> = writes.iter().map(|write| (key_of(write), write)).collect();
            after.into_values().all(|write| match write {
                Write::Put(key, value) => found.get(key) == Some(value),
                Write::Delete(key) => !found.contains_key(key),
            })
        }
        // Reads only the key, because the value may be long.
        CommitProof::Last(key) => snapshot.scan_keys(only(&key), 1).await?.next().is_some(),
    };
    if is_in {
        return Ok(());
    }
    tracing::warn!(
        "a commit was reported as successful but is incomplete: PD could not name all regions"
    );
    Err(AttemptError::new(RetryAction::Reconnect, "a commit was called done and is not"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_sorted_and_fit_one_request() {
        let row = |key: u8, bytes: usize| (vec![key], vec![key; bytes - 1]);
        let rows =
            vec![row(3, 6 << 10), row(1, 6 << 10), row(2, 6 << 10), row(4, 64 << 10), row(5, 1)];
        let keys: Vec<Vec<u8>> = groups(rows)
            .iter()
            .map(|group| group.iter().map(|(key, _)| key[0]).collect())
            .collect();
        assert_eq!(keys, [vec![1, 2], vec![3], vec![4], vec![5]]);
    }

    #[test]
    fn the_last_of_several_rows_with_one_key_counts() {
        let row = |value: u8| (vec![1], vec![value]);
        assert_eq!(groups(vec![row(1), row(2)]), [[row(2)]]);
    }
}
