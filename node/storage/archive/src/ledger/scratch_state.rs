//! The state of a verification that stores no blocks: the newest rows in memory, the others in a temporary LSM tree.
//!
//! | key | value |
//! |---|---|
//! | the id of a committed transaction | empty |
//! | an output, or a key of the registry | its spender or value in 32 bytes, or the longer row of an unspent output |

use std::{collections::HashMap, io, mem, path::Path};

use cairn_ledger::{
    condition::Fingerprint,
    cores::Cores,
    encoding::{DecodeError, Reader, Writer},
    ids::{OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, OutputState, Reads, View},
    state::Changes,
};
use cairn_store::{pool::AllCores, sorted};
use fjall::{Database, Keyspace, UserKey, UserValue};

use crate::{
    Error, Monitor,
    scratch::{ScratchDirectory, default_parent},
};

/// The memory for the newest rows.
const RECENT_BYTES: usize = 32 << 20;
/// The memory of a row beside its key and value.
const ROW_OVERHEAD_BYTES: usize = 100;
/// The memory for blocks and filters of the tree.
const CACHE_BYTES: u64 = 32 << 20;

pub(super) struct ScratchState {
    recent: HashMap<UserKey, UserValue>,
    recent_bytes: usize,
    pub(super) recent_bytes_max: usize,
    tree: Option<(Keyspace, Database)>,
    /// Dropped after the tree.
    directory: Option<ScratchDirectory>,
}

impl ScratchState {
    /// Fails at once if `parent` cannot be written. Without it, a small ledger needs no disk.
    pub(super) fn new(parent: Option<&Path>) -> Result<Self, Error> {
        let directory = parent.map(ScratchDirectory::new).transpose().map_err(unusable)?;
        Ok(Self {
            recent: HashMap::new(),
            recent_bytes: 0,
            recent_bytes_max: RECENT_BYTES,
            tree: None,
            directory,
        })
    }

    pub(super) fn view(&self, reads: &Reads) -> Result<View, Error> {
        let outputs = look_up(&reads.outputs, |at| match self.get(&key_of(at))? {
            Some(value) => decode(&value).map_err(|error| io::Error::other(error).into()),
            None => Ok(OutputState::Unknown),
        });
        let transactions = look_up(&reads.transactions, |id| Ok(self.get(&id.0)?.is_some()));
        let failed = |error| self.failed("reading", error);
        Ok(View { transactions: transactions.map_err(failed)?, outputs: outputs.map_err(failed)? })
    }

    pub(super) fn apply(&mut self, changes: &Changes, monitor: &dyn Monitor) -> Result<(), Error> {
        for (id, _) in &changes.committed {
            self.put(&id.0, &[]);
        }
        for (at, row) in &changes.created {
            self.put(&key_of(at), &encode(row));
        }
        for (at, spender) in changes.spent.iter().chain(&changes.entries) {
            self.put(&key_of(at), &spender.0);
        }
        if self.recent_bytes > self.recent_bytes_max { self.spill(monitor) } else { Ok(()) }
    }

    fn spill(&mut self, monitor: &dyn Monitor) -> Result<(), Error> {
        if self.tree.is_none() {
            self.open_tree(monitor)?;
        }
        let Some((rows, _)) = &self.tree else {
            self.recent_bytes_max = usize::MAX;
            return Ok(());
        };
        self.recent_bytes = 0;
        let recent = mem::take(&mut self.recent).into_iter().collect();
        sorted::ingest(rows, recent).map_err(|error| self.failed("writing", error))
    }

    fn open_tree(&mut self, monitor: &dyn Monitor) -> Result<(), Error> {
        if self.directory.is_none()
            && let Some(parent) = default_parent()
        {
            self.directory = Some(ScratchDirectory::new(&parent).map_err(unusable)?);
        }
        monitor.spills_to(self.path());
        let open = |path: &Path| {
            let database = sorted::open(&path.join("rows"), CACHE_BYTES)?;
            Ok((database.keyspace("rows", sorted::partitioned_options)?, database))
        };
        self.tree =
            self.path().map(open).transpose().map_err(|error| self.failed("opening", error))?;
        Ok(())
    }

    fn get(&self, key: &[u8]) -> Result<Option<UserValue>, fjall::Error> {
        match (self.recent.get(key), &self.tree) {
            (None, Some((rows, _))) => rows.get(key),
            (recent, _) => Ok(recent.cloned()),
        }
    }

    fn put(&mut self, key: &[u8], value: &[u8]) {
        self.recent_bytes += key.len() + value.len() + ROW_OVERHEAD_BYTES;
        self.recent.insert(key.into(), value.into());
    }

    fn path(&self) -> Option<&Path> {
        self.directory.as_ref().map(|it| &*it.path)
    }

    fn failed(&self, doing: &'static str, error: fjall::Error) -> Error {
        unusable(
            sorted::store_error(doing, self.path().expect("only the tree fails"), error).into(),
        )
    }
}

fn unusable(cause: Error) -> Error {
    Error::Scratch(Box::new(cause))
}

fn look_up<K: Copy + Eq + std::hash::Hash + Sync, V: Send>(
    keys: &[K],
    get: impl Fn(&K) -> Result<V, fjall::Error> + Sync,
) -> Result<HashMap<K, V>, fjall::Error> {
    let values = AllCores.map(keys, |_, share| share.iter().map(&get).collect::<Vec<_>>());
    keys.iter().zip(values.into_iter().flatten()).map(|(key, value)| Ok((*key, value?))).collect()
}

fn key_of(at: &OutputReference) -> Vec<u8> {
    [&at.transaction.0[..], &at.index.to_be_bytes()].concat()
}

fn encode(OutputRow { asset, amount, condition, owners }: &OutputRow) -> Vec<u8> {
    let mut writer = Writer::with_capacity(128);
    writer
        .raw(&asset.0)
        .u64(*amount)
        .u8(condition.threshold.into())
        .raw(&condition.sha256)
        .u64(condition.cost);
    for owner in owners {
        writer.raw(&owner.0);
    }
    writer.finish()
}

fn decode(value: &[u8]) -> Result<OutputState, DecodeError> {
    let mut reader = Reader::new("row", value);
    let id = TransactionId(reader.array()?);
    if reader.is_done() {
        return Ok(OutputState::Spent(id));
    }
    let amount = reader.u64()?;
    let condition =
        Fingerprint { threshold: reader.u8()? == 1, sha256: reader.array()?, cost: reader.u64()? };
    let owners = reader.rest().as_chunks().0.iter().copied().map(PublicKey).collect();
    Ok(OutputState::Unspent(OutputRow { asset: id, amount, condition, owners }))
}
