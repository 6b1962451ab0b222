//! Looks up many keys, so that their reads of the disk run at the same time, and no commit waits for them.
//!
//! A first *attempt* holds the lock of the tables, and reads only what is in memory or in the page cache. For a key that
//! needs the disk, it asks only the memtables, and *defers* the key. The files never change, so many threads then look
//! for the deferred keys in them, without the lock. The two answers together are that of the whole index.

use std::{
    collections::HashMap,
    hash::Hash,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread,
};

use cairn_ledger::{
    cores::{Cores, OneCore},
    ids::TransactionId,
    rules::{OutputState, Reads, View},
};

use super::{Index, Tables, entry::output_key, file::Wait, lookups::Lookup, run::Run};
use crate::{
    StoreError,
    pool::{self, AllCores},
};

/// The most reads that one call has in flight. An SSD or a cloud volume is busy with these.
const READERS_MAX: usize = 64;
/// The most threads that all calls together add to their own.
const ALL_READERS_MAX: usize = 8 * READERS_MAX;
/// [`Index::find_together`] releases the lock after so many keys.
const KEYS_PER_LOCK: usize = 64;

static READERS: AtomicUsize = AtomicUsize::new(0);

/// The first attempt for some keys.
struct Attempt<V> {
    /// A value for each key, one list for each share of the work. For a deferred key it is that of the memtables.
    shares: Vec<Vec<V>>,
    /// The indexes of the deferred keys.
    deferred: Vec<usize>,
}

/// The files of an index at one time.
pub(super) struct Files {
    pub(super) runs: Vec<Arc<Run>>,
    /// The length of the rows in them.
    pub(super) row_bytes: u64,
    /// What the cache of unspent outputs had then for the deferred keys.
    pub(super) cached: HashMap<u64, u64>,
}

impl Files {
    pub(super) fn of(tables: &Tables) -> Self {
        Self { runs: tables.runs.clone(), row_bytes: tables.file_end(), cached: HashMap::new() }
    }
}

impl Index {
    /// See [`crate::StoreReader::view`].
    pub(crate) fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        let Reads { outputs, transactions } = reads;
        let tables = self.tables.read();
        let output_attempt =
            self.attempt(&AllCores, &tables, outputs, |lookup, at| lookup.output(at))?;
        // A transaction with an unspent output is committed, so it needs no further read.
        let unspent = outputs.iter().zip(output_attempt.shares.iter().flatten());
        let unspent = unspent.filter(|(_, output)| matches!(output, OutputState::Unspent(_)));
        let mut committed: Vec<_> = unspent.map(|(at, _)| at.transaction).collect();
        committed.sort_unstable();
        let is_committed = |lookup: &Lookup<'_>, id: &TransactionId| {
            Ok(committed.binary_search(id).is_ok() || lookup.transaction(id)?.is_some())
        };
        let (states, id_attempt) = pool::join(
            outputs.len(),
            || by_key(outputs, output_attempt.shares),
            || {
                let attempt = self.attempt(&AllCores, &tables, transactions, is_committed)?;
                Ok::<_, StoreError>((by_key(transactions, attempt.shares), attempt.deferred))
            },
        );
        let (are_committed, deferred_ids) = id_attempt?;
        let mut view = View { transactions: are_committed, outputs: states };
        if output_attempt.deferred.is_empty() && deferred_ids.is_empty() {
            return Ok(view);
        }
        let deferred = Reads {
            outputs: output_attempt.deferred.iter().map(|&index| outputs[index]).collect(),
            transactions: deferred_ids.iter().map(|&index| transactions[index]).collect(),
        };
        let mut files = Files::of(&tables);
        let keys = deferred.outputs.iter().map(output_key);
        files.cached.extend(keys.filter_map(|key| Some((key, tables.cache.get(key)?))));
        drop(tables);
        complete(&mut view, deferred, &Lookup::in_files(self, &files))?;
        Ok(view)
    }

    /// See [`crate::StoreReader::view_if_cached`]. It is for a few keys.
    pub(crate) fn view_if_cached(&self, reads: &Reads) -> Option<View> {
        let tables = self.tables.read();
        let lookup = Lookup::in_tables(self, &tables, Wait::Never);
        let outputs = reads.outputs.iter().map(|at| Some((*at, lookup.output(at).ok()?)));
        let ids = reads.transactions.iter();
        let transactions = ids.map(|id| Some((*id, lookup.transaction(id).ok()?.is_some())));
        Some(View {
            transactions: transactions.collect::<Option<_>>()?,
            outputs: outputs.collect::<Option<_>>()?,
        })
    }

    /// Finds a row, or a part of one, for each key. Unlike in a view, the results may be of different heights.
    pub(super) fn find_together<K: Sync, V: Send>(
        &self,
        keys: &[K],
        find: impl Fn(&Lookup<'_>, &K) -> Result<Option<V>, StoreError> + Sync,
    ) -> Result<Vec<Option<V>>, StoreError> {
        let mut values = Vec::with_capacity(keys.len());
        let mut deferred = Vec::new();
        for keys in keys.chunks(KEYS_PER_LOCK) {
            let attempt = self.attempt(&OneCore, &self.tables.read(), keys, &find)?;
            deferred.extend(attempt.deferred.iter().map(|index| values.len() + index));
            values.extend(attempt.shares.into_iter().flatten());
        }
        // A row in the memtables is newer than any in the files.
        deferred.retain(|&index| values[index].is_none());
        if !deferred.is_empty() {
            let files = Files::of(&self.tables.read());
            let lookup = Lookup::in_files(self, &files);
            let found = read_together(&deferred, |&index| find(&lookup, &keys[index]))?;
            for (index, value) in deferred.into_iter().zip(found) {
                values[index] = value;
            }
        }
        Ok(values)
    }

    fn attempt<K: Sync, V: Send>(
        &self,
        cores: &impl Cores,
        tables: &Tables,
        keys: &[K],
        find: impl Fn(&Lookup<'_>, &K) -> Result<V, StoreError> + Sync,
    ) -> Result<Attempt<V>, StoreError> {
        let whole = Lookup::in_tables(self, tables, Wait::Never);
        let recent = whole.without_files();
        let shares = cores.map(keys, |first, share| {
            let mut values = Vec::with_capacity(share.len());
            let mut deferred = Vec::new();
            for (index, key) in (first..).zip(share) {
                // An error other than the need to wait occurs again in the files, and is returned then.
                values.push(find(&whole, key).or_else(|_| {
                    deferred.push(index);
                    find(&recent, key)
                })?);
            }
            Ok::<_, StoreError>((values, deferred))
        });
        let mut attempt = Attempt { shares: Vec::new(), deferred: Vec::new() };
        for share in shares {
            let (values, deferred) = share?;
            attempt.shares.push(values);
            attempt.deferred.extend(deferred);
        }
        Ok(attempt)
    }
}

/// Adds to a view what the files say of its deferred keys.
fn complete(view: &mut View, deferred: Reads, files: &Lookup<'_>) -> Result<(), StoreError> {
    let states = read_together(&deferred.outputs, |at| files.output(at))?;
    for (at, in_files) in deferred.outputs.iter().zip(states) {
        let state = view.outputs.get_mut(at).expect("a deferred key has a value");
        // An output and its spender may be in different places, and either may be the newer row.
        if matches!(in_files, OutputState::Spent(_)) || *state == OutputState::Unknown {
            *state = in_files;
        }
        if matches!(state, OutputState::Unspent(_)) {
            view.transactions.entry(at.transaction).and_modify(|is_committed| *is_committed = true);
        }
    }
    let mut ids = deferred.transactions;
    ids.retain(|id| !view.transactions[id]);
    let are_committed = read_together(&ids, |id| Ok(files.transaction(id)?.is_some()))?;
    view.transactions.extend(ids.into_iter().zip(are_committed));
    Ok(())
}

/// Calls `read` for each key, on this thread and on new ones, which have its priority. A thread costs much less than
/// the read that it waits for.
fn read_together<K: Sync, V: Send>(
    keys: &[K],
    read: impl Fn(&K) -> Result<V, StoreError> + Sync,
) -> Result<Vec<V>, StoreError> {
    let next = AtomicUsize::new(0);
    let read_next_keys = || {
        let mut values = Vec::new();
        loop {
            let index = next.fetch_add(1, Relaxed);
            let Some(key) = keys.get(index) else { return Ok(values) };
            let value = read(key).inspect_err(|_| next.store(keys.len(), Relaxed))?;
            values.push((index, value));
        }
    };
    let shares: Vec<Result<_, StoreError>> = thread::scope(|scope| {
        let start = |_| {
            // Where the reads are quick, the first threads do all the work.
            let permit = (next.load(Relaxed) < keys.len()).then(Permit::take)??;
            let reader = thread::Builder::new().name("read".to_owned());
            let work = move || {
                let _permit = permit;
                read_next_keys()
            };
            reader.spawn_scoped(scope, work).ok()
        };
        let readers: Vec<_> = (1..READERS_MAX.min(keys.len())).map_while(start).collect();
        let own = read_next_keys();
        let ends = readers.into_iter().map(|reader| reader.join());
        ends.map(|end| end.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .chain([own])
            .collect()
    });
    let mut values = Vec::with_capacity(keys.len());
    for share in shares {
        values.extend(share?);
    }
    assert_eq!(values.len(), keys.len(), "each key is read once");
    values.sort_unstable_by_key(|(index, _)| *index);
    Ok(values.into_iter().map(|(_, value)| value).collect())
}

/// The right to one of [`ALL_READERS_MAX`] threads.
struct Permit;

impl Permit {
    fn take() -> Option<Self> {
        // The count is restored when the permit is dropped, also if it is not granted.
        let permit = Self;
        (READERS.fetch_add(1, Relaxed) < ALL_READERS_MAX).then_some(permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        READERS.fetch_sub(1, Relaxed);
    }
}

/// Maps each key to its value from an [`Attempt`].
fn by_key<K: Copy + Eq + Hash, V>(keys: &[K], shares: Vec<Vec<V>>) -> HashMap<K, V> {
    let mut values = HashMap::with_capacity(keys.len());
    values.extend(keys.iter().copied().zip(shares.into_iter().flatten()));
    values
}
