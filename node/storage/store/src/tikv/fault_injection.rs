//! Faults that the simulation injects into the calls of a store: some calls never arrive, arrive in
//! part or late, or get no answer. Only the simulation opens a store with them.

use std::{collections::HashMap, ops::Range, path::Path, sync::Arc};

use cairn_ledger::{genesis::Genesis, limits::BLOCK_BYTES_MAX};
use cairn_tikv::{Pair, Space};

use super::{
    Options, TikvStore,
    families::{TIP, blocks},
    remote::{RemoteKeys, TikvKeys, Update},
};
use crate::{Findings, StoreError, index::Limits};

/// The kind of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreCall {
    /// A read.
    Read,
    /// A write of the pieces of a block.
    Block,
    /// An update of the tip.
    Tip,
    /// A write behind the commits.
    Rows,
}

/// The result of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallOutcome {
    /// It succeeds.
    Well,
    /// It is lost.
    Lost,
    /// Half of a write is executed, and the response is lost.
    Half,
    /// It is executed, and the response is lost.
    Unanswered,
    /// The response is lost, and a write is executed when the closure given to [`FaultInjector::keep`] is
    /// called.
    Late,
}

/// Determines the result of each call.
pub trait FaultInjector: Send + Sync + 'static {
    /// The result of the next call.
    fn outcome(&self, call: StoreCall) -> CallOutcome;

    /// Keeps a delayed write, which may be executed after a restart of the validator.
    fn keep(&self, late: Box<dyn FnOnce() + Send>);
}

/// Small limits, so that all code paths run within a few blocks.
const SMALL: Options =
    Options { index: Limits { flush_weight: 256, weight_max: 512, chunk_bytes: BLOCK_BYTES_MAX } };

impl TikvStore {
    /// [`TikvStore::open`] with fault injection.
    ///
    /// # Errors
    /// Those of [`TikvStore::open`].
    pub fn open_with_faults(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
        by: Arc<dyn FaultInjector>,
    ) -> Result<Self, StoreError> {
        let disturb = |remote: TikvKeys| -> Arc<dyn RemoteKeys> {
            Arc::new(FaultyKeys { remote: Arc::new(remote), by })
        };
        let findings = &Findings::ignored();
        let directory = Arc::new(Self::claim(directory, &genesis, findings)?);
        Self::open_over(space, directory, genesis, validator, SMALL, findings, disturb)
    }
}

struct FaultyKeys {
    remote: Arc<TikvKeys>,
    by: Arc<dyn FaultInjector>,
}

fn lost<T>() -> Result<T, StoreError> {
    Err(StoreError::Unreachable("the simulation lost a call".to_owned()))
}

impl FaultyKeys {
    fn read<T>(
        &self,
        call: impl FnOnce(&TikvKeys) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        match self.by.outcome(StoreCall::Read) {
            CallOutcome::Well => call(&self.remote),
            CallOutcome::Lost | CallOutcome::Half | CallOutcome::Unanswered | CallOutcome::Late => {
                lost()
            }
        }
    }

    fn write<W: Send + 'static>(
        &self,
        call: StoreCall,
        what: W,
        halve: impl FnOnce(W) -> Option<W>,
        send: impl FnOnce(&TikvKeys, W) -> Result<(), StoreError> + Send + 'static,
    ) -> Result<(), StoreError> {
        match self.by.outcome(call) {
            CallOutcome::Well => return send(&self.remote, what),
            CallOutcome::Lost => {}
            CallOutcome::Half => halve(what).map_or(Ok(()), |half| send(&self.remote, half))?,
            CallOutcome::Unanswered => send(&self.remote, what)?,
            CallOutcome::Late => {
                let remote = Arc::clone(&self.remote);
                // The response is lost.
                self.by.keep(Box::new(move || drop(send(&remote, what))));
            }
        }
        lost()
    }
}

fn half<T>(mut all: Vec<T>) -> Option<Vec<T>> {
    all.truncate(all.len() / 2);
    Some(all)
}

impl RemoteKeys for FaultyKeys {
    fn name(&self) -> String {
        self.remote.name()
    }

    fn get_many(&self, keys: Vec<Vec<u8>>) -> Result<HashMap<Vec<u8>, Vec<u8>>, StoreError> {
        self.read(|remote| remote.get_many(keys))
    }

    fn scan(
        &self,
        range: Range<Vec<u8>>,
        most: u32,
        backwards: bool,
    ) -> Result<Vec<Pair>, StoreError> {
        self.read(|remote| remote.scan(range, most, backwards))
    }

    fn put_each(&self, rows: Vec<Pair>) -> Result<(), StoreError> {
        let of_block = rows.first().is_some_and(|(key, _)| key.first() == Some(&blocks::LETTER));
        let call = if of_block { StoreCall::Block } else { StoreCall::Rows };
        self.write(call, rows, half, |remote, rows| remote.put_each(rows))
    }

    fn remove_each(&self, keys: Vec<Vec<u8>>) -> Result<(), StoreError> {
        self.write(StoreCall::Rows, keys, half, |remote, keys| remote.remove_each(keys))
    }

    fn update(&self, key: &[u8], decide: Update) -> Result<(), StoreError> {
        let call = if key == TIP { StoreCall::Tip } else { StoreCall::Rows };
        let key = key.to_vec();
        // A single key cannot be written in part.
        self.write(call, decide, |_| None, move |remote, decide| remote.update(&key, decide))
    }

    /// Sequentially, so that a seed always gives the same run. The unit tests execute both
    /// concurrently.
    fn update_and_put(
        &self,
        key: &[u8],
        decide: Update,
        rows: Vec<Pair>,
    ) -> Result<(), StoreError> {
        self.put_each(rows)?;
        self.update(key, decide)
    }

    fn unavailable_because(&self) -> Option<String> {
        self.remote.unavailable_because()
    }

    fn close(&self) {
        self.remote.close();
    }
}
