//! The store on the validator's own volume.
//!
//! * [`segments`]: the block log. One write and one fdatasync there commit a block with outcomes,
//!   certificate and position in the ordered log. Everything else is rebuilt from it. [`scan`]
//!   finds its records at the start, [`record`] defines their layout.
//! * [`outputs`]: the unspent outputs, in memory. [`snapshot`] saves them on disk.
//! * [`index`]: the query index, which [`indexing`] writes behind the commits. [`Pending`] answers
//!   for the blocks that it does not contain yet.
//! * [`opening`] and [`replay`]: the start. [`repair`]: damaged blocks. [`scrub`]: finds damage in
//!   all of these files; [`renewal`]: replaces a damaged or partial query index.
//! * [`chunks`]: the state at a height, for a validator that joins. [`install`]: begins with such a
//!   state; [`backfill`]: the blocks before it.

mod backfill;
mod chunks;
mod cores;
mod index;
mod indexing;
mod install;
mod opening;
mod outputs;
mod record;
mod renewal;
mod repair;
mod replay;
mod scan;
mod scrub;
mod segments;
mod snapshot;
#[cfg(test)]
mod tests;

use std::{
    collections::HashSet,
    ops::RangeInclusive,
    path::{Path, PathBuf},
    sync::{Arc, OnceLock},
    thread::{self, JoinHandle},
    time::Duration,
};

use cairn_ledger::{
    block::{self, Block, Header, Place, Tip},
    genesis::Genesis,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    limits::BLOCK_BYTES_MAX,
    protocol::Protocol,
    rules::{OutputState, Reads, View},
    state::{Changes, StateHash},
};
use cairn_metrics::Histogram;
use parking_lot::{Condvar, Mutex, RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::sync::watch;

pub use self::chunks::IdRange;
use self::{
    chunks::SpentSince,
    index::Index,
    outputs::Outputs,
    renewal::Renewal,
    repair::Damage,
    replay::{Blocks, Decode},
    segments::Log,
    snapshot::{Copy, End, Keeper},
};
use super::{
    DamageCounts, DamagedBlocks, Located, Spent, Store, StoreError, Stretch,
    files::{Directory, corrupt, io_error},
    pending::{Pending, TransactionStatus},
    recent::Recent,
    rows::Rows,
    whole_blocks,
};
use cairn_base::{clock::Stopwatch, pace::Pace};

/// Limits that tests reduce.
#[derive(Clone, Copy, Debug)]
struct Options {
    segment_bytes: u64,
    /// A snapshot is written after this many bytes of changes, or more if the state is large.
    delta_bytes: u64,
    /// The rows of pending blocks are written to the index when they have this weight in total.
    /// Until then they are in memory, and are read again after a crash.
    index_weight: usize,
    /// Commits wait while the pending rows have a greater weight. A transaction usually has two or
    /// three rows, but may have a thousand.
    pending_weight_max: usize,
    /// The maximum size of a chunk of a snapshot.
    chunk_bytes: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes: segments::SEGMENT_BYTES,
            delta_bytes: 16 * 1024 * 1024,
            index_weight: 128 * 1024,
            pending_weight_max: 256 * 1024,
            chunk_bytes: BLOCK_BYTES_MAX,
        }
    }
}

/// Blocks and state in a directory.
#[derive(Debug)]
pub struct Embedded {
    shared: Arc<Shared>,
    workers: Mutex<Vec<JoinHandle<()>>>,
}

#[derive(Debug)]
struct Shared {
    genesis: Arc<Genesis>,
    options: Options,
    blocks: PathBuf,
    log: Log,
    /// `None` while the index is opened again. Code that needs both locks locks `state` first.
    index: RwLock<Option<Index>>,
    /// The index that will replace the current one. It is locked, before all other locks, while an
    /// index is written or replaced.
    renewal: Mutex<Option<Renewal>>,
    state: RwLock<State>,
    /// For the snapshots that peers are fetching.
    spent_since: Mutex<Vec<SpentSince>>,
    /// Locked by the thread that writes the state to the disk.
    keeper: Mutex<Keeper>,
    recent: Mutex<Recent>,
    damage: Mutex<Damage>,
    tips: watch::Sender<Height>,
    /// Code that needs both locks locks this one before `state`.
    work: Mutex<Work>,
    /// The durations of snapshots.
    snapshot_seconds: OnceLock<Histogram>,
    /// Signals a change of `work` or `state`.
    changed: Condvar,
    /// Dropped last, so that the directory stays locked until then.
    directory: Directory,
}

/// The state that reads see. It changes only by complete blocks.
#[derive(Debug)]
struct State {
    tip: Tip,
    /// The header of the last block; `None` before the first block.
    header: Option<Header>,
    hash: StateHash,
    outputs: Outputs,
    pending: Pending,
}

/// Requests to the background threads.
#[derive(Debug, Default)]
struct Work {
    /// Index all blocks, then end.
    stopping: bool,
    /// End immediately.
    abandoned: bool,
    /// Commits do not wait for the index.
    interrupted: bool,
    /// Why the index cannot be written any more.
    index_error: Option<String>,
    /// The next block for the index that replaces a damaged or partial one, while there is one.
    renewal: Option<Height>,
    /// Why the last attempt at that failed, and when.
    renewal_error: Option<(String, Stopwatch)>,
}

impl Embedded {
    /// Records the duration of each snapshot in this histogram.
    pub fn count_snapshots(&self, seconds: Histogram) {
        // A second histogram is ignored.
        let _ = self.shared.snapshot_seconds.set(seconds);
    }

    /// Opens the store in a directory, which is created if necessary, and locked until the store is
    /// dropped.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] when the directory belongs to another chain or a newer version, or
    /// is in use; [`StoreError::Corrupt`] when a committed block is damaged and cannot be fetched.
    /// Damaged snapshots and indexes cause no error: they are rebuilt.
    pub fn open(
        directory: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
    ) -> Result<Self, StoreError> {
        Self::open_with(directory, genesis, damaged, Options::default())
    }

    fn open_with(
        directory: &Path,
        genesis: Arc<Genesis>,
        damaged: DamagedBlocks,
        options: Options,
    ) -> Result<Self, StoreError> {
        let shared = Arc::new(Shared::open(directory, genesis, damaged, options)?);
        let store = Self { shared, workers: Mutex::default() };
        store.run("index", Shared::keep_index)?;
        store.run("snapshot", Shared::keep_state)?;
        Ok(store)
    }

    fn run(
        &self,
        name: &str,
        work: impl FnOnce(&Shared) + Send + 'static,
    ) -> Result<(), StoreError> {
        let shared = Arc::clone(&self.shared);
        let worker = thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || work(&shared))
            .map_err(io_error("starting a thread for", &self.shared.blocks))?;
        self.workers.lock().push(worker);
        Ok(())
    }
}

impl Drop for Embedded {
    fn drop(&mut self) {
        self.shared.work.lock().abandoned = true;
        self.shared.changed.notify_all();
        for worker in self.workers.get_mut().drain(..) {
            worker.thread().unpark();
            // A panic of the thread was already printed.
            let _ = worker.join();
        }
    }
}

impl Shared {
    /// Wakes threads that wait for blocks or for the index.
    fn notify(&self) {
        // With the lock, no thread is between its check and its wait, where it would miss the
        // signal.
        drop(self.work.lock());
        self.changed.notify_all();
    }

    /// The main function of the thread that writes the state to the disk: changes, and sometimes a
    /// snapshot.
    fn keep_state(&self) {
        while self.wait_for_block_after(self.kept_height()) {
            let mut keeper = self.keeper.lock();
            let (state, steps) = self.changes();
            let (end, outputs) = (state.end(), state.outputs.len());
            drop(state);
            keeper.follow(&self.log, &end, &steps);
            if keeper.is_snapshot_due(outputs, self.options.delta_bytes) {
                self.write_snapshot(&mut keeper);
            }
            self.forget_unused_snapshots();
        }
        if !self.work.lock().abandoned
            && let Err(error) = self.keeper.lock().sync()
        {
            tracing::warn!(target: "cairn_node::store::embedded", %error, "the state is made again from the blocks it lacks");
        }
    }

    /// The height up to which the state is on the disk.
    fn kept_height(&self) -> Height {
        self.keeper.lock().height()
    }

    /// Waits for a block after that height. Returns false if there will be none.
    fn wait_for_block_after(&self, height: Height) -> bool {
        let mut work = self.work.lock();
        loop {
            let is_there = self.state.read().tip.height > height;
            if work.abandoned || work.stopping || is_there {
                return is_there && !work.abandoned;
            }
            self.changed.wait(&mut work);
        }
    }

    /// The state, and its changes since the last call.
    fn changes(&self) -> (RwLockReadGuard<'_, State>, Vec<u8>) {
        let mut state = self.state.write();
        let steps = state.outputs.take_steps();
        (RwLockWriteGuard::downgrade(state), steps)
    }

    /// Returns whether it was written.
    fn write_snapshot(&self, keeper: &mut Keeper) -> bool {
        let watch = Stopwatch::start();
        let written = keeper.write_snapshot(&self.log, |number| {
            let (state, steps) = self.changes();
            Copy { end: state.end(), steps, rows: state.outputs.encode_shard(number) }
        });
        match &written {
            Ok(()) => {
                if let Some(seconds) = self.snapshot_seconds.get() {
                    seconds.observe(watch.seconds());
                }
            }
            Err(error) => {
                tracing::warn!(target: "cairn_node::store::embedded", %error, "a snapshot could not be written: the next start replays more")
            }
        }
        written.is_ok()
    }

    /// A cached block, or the stored one, decoded by `decode`.
    fn block(&self, height: Height, decode: Decode) -> Result<Option<Arc<Block>>, StoreError> {
        // A block is in the log shortly before it is part of the state.
        if height > self.state.read().tip.height {
            return Ok(None);
        }
        if let Some(block) = self.recent.lock().get(height) {
            return Ok(Some(block));
        }
        let blocks = Blocks { genesis: &self.genesis, directory: &self.blocks, log: &self.log };
        let block = self.of_block(height, || blocks.read(height, decode))?;
        Ok(block.map(Arc::new))
    }

    fn read_header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.of_block(height, || {
            let front = self.log.read_part(height, 0..Block::HEAD_BYTES)?;
            let header = front.map(|front| block::front(&front)).transpose();
            header.map_err(|error| corrupt(&self.blocks, height.0, error.to_string()))
        })
    }

    /// The status of a transaction. Committed has precedence over refused.
    fn status(
        state: &State,
        index: &Index,
        id: &TransactionId,
    ) -> Result<Option<TransactionStatus>, StoreError> {
        match state.pending.status(id) {
            Some(status @ TransactionStatus::Committed { .. }) => Ok(Some(status)),
            later => match index.status(id)? {
                Some(status @ TransactionStatus::Committed { .. }) => Ok(Some(status)),
                earlier => Ok(later.or(earlier)),
            },
        }
    }

    fn output(
        state: &State,
        index: &Index,
        at: &OutputReference,
    ) -> Result<OutputState, StoreError> {
        if let Some(row) = state.outputs.get(at) {
            return Ok(OutputState::Unspent(row));
        }
        let spender = match state.pending.spender(at) {
            Some(spender) => Some(spender),
            None => index.spender(at)?,
        };
        Ok(spender.map_or(OutputState::Unknown, OutputState::Spent))
    }

    /// The place of the CREATE transaction of an asset.
    fn made(
        state: &State,
        index: &Index,
        asset: &TransactionId,
    ) -> Result<Option<Place>, StoreError> {
        match Self::status(state, index, asset)? {
            Some(TransactionStatus::Committed { place, created: true }) => Ok(Some(place)),
            _ => Ok(None),
        }
    }
}

impl State {
    fn end(&self) -> End {
        let (height, block) = (self.tip.height, self.tip.block);
        End { height, block, state: self.hash.clone(), header: self.header.clone() }
    }

    fn apply(&mut self, block: &Block, rows: Rows, changes: &Changes) {
        for created in &rows.created {
            let is_new = self.outputs.insert(created.at, created.row.clone());
            assert!(is_new, "{:?} is made once", created.at);
        }
        for (at, _) in &rows.spent {
            let row = self.outputs.remove(at);
            assert!(row.is_some(), "only unspent outputs are spent");
        }
        self.tip = Tip::after(&block.header, changes.state.root());
        self.header = Some(block.header.clone());
        self.hash = changes.state.clone();
        // Behind a gap, the rows are read together with those of the blocks in it.
        if self.pending.end().next() == self.tip.height {
            self.pending.push(self.tip.block, Arc::new(rows));
        }
    }
}

impl Store for Embedded {
    fn tip(&self) -> (Tip, StateHash) {
        let state = self.shared.state.read();
        (state.tip.clone(), state.hash.clone())
    }

    fn tips(&self) -> watch::Receiver<Height> {
        self.shared.tips.subscribe()
    }

    fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        self.shared.with_index(|state, index| {
            let mut view = View::default();
            view.outputs.reserve(reads.outputs.len());
            view.transactions.reserve(reads.transactions.len());
            // A transaction with an unspent output is committed, so the index is not needed.
            let mut committed = HashSet::new();
            for at in &reads.outputs {
                let output = Shared::output(state, index, at)?;
                if matches!(output, OutputState::Unspent(_)) {
                    committed.insert(at.transaction);
                }
                view.outputs.insert(*at, output);
            }
            for id in &reads.transactions {
                let is_committed = committed.contains(id)
                    || matches!(
                        Shared::status(state, index, id)?,
                        Some(TransactionStatus::Committed { .. })
                    );
                view.transactions.insert(*id, is_committed);
            }
            Ok(view)
        })
    }

    fn require(&self, protocol: Protocol) -> Result<(), StoreError> {
        self.shared.directory.require(protocol, &self.shared.genesis)
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        let shared = &self.shared;
        let rows = Rows::of(block, changes);
        {
            // Detects errors of the caller before anything is written.
            let state = shared.state.read();
            super::assert_next(&state.tip, block);
            let after = state.outputs.len() + rows.created.len() as u64;
            assert_eq!(
                after - rows.spent.len() as u64,
                changes.state.rows(),
                "changes and their state hash count the same outputs"
            );
        }
        shared.wait_for_index()?;
        shared.directory.prepare_for(&block.header, &shared.genesis)?;
        let bytes = block.encode(shared.genesis.validators().len());
        shared.log.append(block.header.height, &bytes)?;
        shared.recent.lock().put(Arc::clone(block));
        shared.state.write().apply(block, rows, changes);
        shared.notify();
        shared.tips.send_replace(block.header.height);
        Ok(())
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        let block = self.shared.block(height, Block::decode)?;
        if let Some(block) = &block {
            self.shared.recent.lock().put(Arc::clone(block));
        }
        Ok(block)
    }

    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.shared.block(height, Block::decode_own)
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        let shared = &self.shared;
        if place.height > shared.state.read().tip.height {
            return Ok(None);
        }
        let kept = shared.recent.lock().get(place.height);
        if let Some(block) = kept {
            return Ok(block.body.get(place.index as usize).cloned());
        }
        let (within, partial_to) = shared.with_index(|state, index| {
            let within = match state.pending.rows(place.height) {
                Some(rows) => rows.body(place.index),
                None => index.body(place)?,
            };
            Ok((within, index.partial_to()))
        })?;
        if partial_to >= Some(place.height) {
            let block = self.block_to_index(place.height)?;
            return Ok(block.and_then(|block| block.body.get(place.index as usize).cloned()));
        }
        let Some(within) = within else { return Ok(None) };
        shared.of_block(place.height, || {
            let Some(head) = shared.log.read_part(place.height, 0..Block::HEAD_BYTES)? else {
                return Ok(None);
            };
            let start = Block::body_at(&head).ok_or_else(|| {
                corrupt(&shared.blocks, 0, format!("block {} does not begin as one", place.height))
            })?;
            let part = start + within.start..start + within.end;
            Ok(shared.log.read_part(place.height, part)?.map(Arc::from))
        })
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        let shared = &self.shared;
        {
            let state = shared.state.read();
            if height >= state.tip.height {
                return Ok(state.header.clone().filter(|header| header.height == height));
            }
        }
        if let Some(block) = shared.recent.lock().get(height) {
            return Ok(Some(block.header.clone()));
        }
        shared.read_header(height)
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        let status = self.shared.with_index(|state, index| Shared::status(state, index, id))?;
        Ok(status.map(Located::from))
    }

    fn transactions_along(
        &self,
        asset: &TransactionId,
        stretch: &Stretch,
    ) -> Result<Vec<Place>, StoreError> {
        self.shared.with_whole_index(|state, index| {
            let made = Shared::made(state, index, asset)?.map(Ok);
            let indexed = state.pending.indexed().min(stretch.to);
            let transfers = index.transfers_along(asset, indexed, stretch);
            let pending = state.pending.transfers(asset).map(Ok);
            stretch.select(made.into_iter().chain(transfers).chain(pending))
        })
    }

    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        self.shared.with_whole_index(|state, index| {
            if let Some(place) = state.pending.transfers(asset).next_back() {
                return Ok(Some(place));
            }
            match index.transfers(asset, state.pending.indexed()).next_back() {
                Some(place) => place.map(Some),
                None => Shared::made(state, index, asset),
            }
        })
    }

    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        self.shared.with_whole_index(|state, index| {
            let heights = Height(0)..=state.pending.indexed();
            let indexed = index.outputs(owner, &heights);
            let all = indexed.chain(state.pending.outputs(owner).map(Ok));
            let all = all.map(|output| output.map(|(_, at)| at));
            let wanted = |at: &Result<OutputReference, StoreError>| match (spent, at) {
                // Errors are returned, not filtered out.
                (Spent::Either, _) | (_, Err(_)) => true,
                (Spent::Yes, Ok(at)) => !state.outputs.contains(at),
                (Spent::No, Ok(at)) => state.outputs.contains(at),
            };
            all.filter(wanted).take(most).collect()
        })
    }

    fn outputs_between(
        &self,
        owner: &PublicKey,
        heights: RangeInclusive<Height>,
        newest_first: bool,
        least: usize,
    ) -> Result<Vec<(Height, OutputReference)>, StoreError> {
        self.shared.with_whole_index(|state, index| {
            let indexed = *heights.start()..=state.pending.indexed().min(*heights.end());
            let indexed = index.outputs(owner, &indexed);
            let pending = state.pending.outputs(owner);
            let pending = pending.filter(|(height, _)| heights.contains(height)).map(Ok);
            if newest_first {
                whole_blocks(pending.rev().chain(indexed.rev()), least)
            } else {
                whole_blocks(indexed.chain(pending), least)
            }
        })
    }

    fn unavailable_because(&self) -> Option<String> {
        self.shared.state.read().unindexed().map(|error| error.to_string())
    }

    fn incomplete_because(&self) -> Option<String> {
        self.shared.incomplete_because()
    }

    fn embedded(&self) -> Option<&Embedded> {
        Some(self)
    }

    fn damaged(&self) -> Vec<Height> {
        self.shared.damage.lock().heights.iter().copied().collect()
    }

    fn repair(&self, block: &Block) -> Result<(), StoreError> {
        self.shared.repair(block)
    }

    fn damage_counts(&self) -> DamageCounts {
        self.shared.damage.lock().counts()
    }

    fn scrub(&self) -> Result<(), StoreError> {
        self.shared.scrub(&Pace::at_once());
        self.shared.wait_for_repairs();
        if self.shared.genesis.validators().len() > 1 {
            self.damaged().into_iter().try_for_each(|height| self.shared.log.give_up(height))?;
        }
        Ok(())
    }

    fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        self.run("scrub", move |shared| shared.scrub_periodically(period))
    }

    fn interrupt(&self) {
        self.shared.work.lock().interrupted = true;
        self.shared.changed.notify_all();
    }

    fn stop(&self) {
        self.shared.work.lock().stopping = true;
        self.shared.changed.notify_all();
        for worker in self.workers.lock().drain(..) {
            worker.thread().unpark();
            // A panic of the thread was already printed.
            let _ = worker.join();
        }
    }
}
