//! The store in TiKV: one validator, one key prefix. Its memory does not grow with the ledger.
//!
//! * [`families`]: the keys, one module for each family. The blocks are in TiKV, in pieces. The
//!   rows for transactions, spent outputs, owners and assets follow from them.
//! * [`stored_tip`]: the tip, which is one key. The pieces of a block are written, and the tip is moved
//!   to it, at the same time; then the validator pins that tip, which commits the block. Blocks
//!   above the pinned tip do not exist.
//! * [`index`]: those rows, on the validator's own volume. [`writer`] writes them behind the
//!   commits; [`overlay`] answers for the blocks that they do not cover yet. [`reading`] asks the
//!   overlay, then the rows ([`index_reads`]).
//! * [`authenticated`]: every value in TiKV has a keyed hash, whose secret is on that volume.
//! * [`pinned`]: the tip on that volume, which takes precedence, so that a rollback of TiKV is
//!   detected.
//! * [`opening`]: the tip from which a validator continues. [`scrub`]: compares every row with the
//!   blocks, and writes wrong ones again. [`remote`]: the calls to TiKV. [`fault_injection`]: faults for the
//!   simulation.

mod authenticated;
mod families;
pub mod fault_injection;
mod index;
mod index_reads;
mod opening;
mod overlay;
mod pinned;
mod reading;
mod remote;
mod scrub;
mod stored_tip;
#[cfg(test)]
mod tests;
mod writer;

use std::{
    collections::BTreeSet,
    ops::RangeInclusive,
    path::Path,
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    genesis::Genesis,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    protocol::Protocol,
    rules::{Reads, View},
    state::{Changes, StateHash},
};
use cairn_tikv::{Pair, Space};
use parking_lot::{Condvar, Mutex, RwLock};
pub use scrub::ScrubReport;
use tokio::sync::watch;

use self::{
    authenticated::{AuthenticatedKeys, Secret},
    families::{TIP, block_rows},
    index::Index,
    overlay::Overlay,
    pinned::Pinned,
    remote::{RemoteKeys, TikvKeys},
    stored_tip::StoredTip,
    writer::Work,
};
use super::{
    DamageCounts, Located, Spent, Store, StoreError, Stretch,
    files::{Directory, io_error},
    recent::Recent,
    rows::Rows,
};

/// Limits that tests reduce.
#[derive(Clone, Copy, Debug)]
struct Options {
    /// Commits wait while the overlay is larger.
    pending_bytes_max: usize,
    /// The size of the blocks whose rows are written together. Large files are more efficient than
    /// many small ones. Opening the store replays at most this much, plus the pending blocks.
    batch_bytes: usize,
    /// The interval between scrubs.
    scrub_every: Duration,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            pending_bytes_max: 48 * 1024 * 1024,
            batch_bytes: 16 * 1024 * 1024,
            scrub_every: Duration::from_secs(24 * 60 * 60),
        }
    }
}

/// Blocks and state in TiKV.
pub struct TikvStore {
    shared: Arc<Shared>,
    workers: Mutex<Vec<JoinHandle<()>>>,
}

struct Shared {
    genesis: Arc<Genesis>,
    options: Options,
    tikv: Arc<AuthenticatedKeys>,
    index: Index,
    /// Identifies this process in the tip, so that an older process detects a newer one.
    me: [u8; 16],
    state: RwLock<State>,
    commits: Mutex<Commits>,
    recent: Mutex<Recent>,
    /// Blocks that could not be read.
    damaged: Mutex<BTreeSet<Height>>,
    counts: Mutex<DamageCounts>,
    tips: watch::Sender<Height>,
    work: Mutex<Work>,
    /// Signals a change of `work` or `state`.
    changed: Condvar,
    /// Signals the end of the store, or a reason to scrub.
    ending: Condvar,
    /// Dropped last, so that the directory stays locked until then.
    directory: Directory,
}

/// The state that reads see. It changes only by complete blocks.
struct State {
    tip: Tip,
    hash: StateHash,
    overlay: Overlay,
}

/// The state of commits.
struct Commits {
    pinned: Pinned,
    /// Why all later commits fail.
    over: Option<String>,
}

impl std::fmt::Debug for TikvStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TikvStore").field("keys", &self.shared.tikv.name()).finish_non_exhaustive()
    }
}

impl TikvStore {
    /// Opens the store of a validator in TiKV. The directory is on the validator's own volume. It
    /// is created if necessary and locked until the store is dropped. It contains the secret that
    /// authenticates the rows, and the pinned tip.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] when the directory belongs to another chain or a newer version, or
    /// is in use; [`StoreError::Unreachable`] when TiKV does not respond. Removed or rolled back
    /// rows cause no error: they are logged, and the store continues from the last tip whose blocks
    /// exist.
    pub fn open(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
    ) -> Result<Self, StoreError> {
        let plain = |remote: TikvKeys| -> Arc<dyn RemoteKeys> { Arc::new(remote) };
        Self::open_over(space, directory, genesis, validator, Options::default(), plain)
    }

    fn open_over(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
        options: Options,
        over: impl FnOnce(TikvKeys) -> Arc<dyn RemoteKeys>,
    ) -> Result<Self, StoreError> {
        let chain = genesis.chain();
        let held = Directory::claim(directory, chain, |path| Ok(pinned::is_of_chain(path, chain)))?;
        let secret = Secret::read_or_make(&held.join("tikv.secret"))?;
        let all = space.below(&format!("v-{validator}"));
        let remote = over(TikvKeys::new(all.below(&secret.volume())));
        opening::log_other_volumes(&TikvKeys::new(all), &secret.volume())?;
        Self::start(Shared::open(remote, held, secret, genesis, options)?, directory)
    }

    fn start(shared: Shared, directory: &Path) -> Result<Self, StoreError> {
        let shared = Arc::new(shared);
        let run = |name: &str, work: fn(&Shared)| {
            let shared = Arc::clone(&shared);
            thread::Builder::new()
                .name(name.to_owned())
                .spawn(move || work(&shared))
                .map_err(io_error("starting a thread for", directory))
        };
        let store = Self { shared: Arc::clone(&shared), workers: Mutex::default() };
        shared.fill_index()?;
        store.workers.lock().push(run("rows", Shared::write_rows)?);
        shared.replay()?;
        shared.scrub_after_damage()?;
        store.workers.lock().push(run("scrub", Shared::scrub_periodically)?);
        Ok(store)
    }

    /// Compares all rows with the blocks, and the blocks with their certificates and the state in
    /// their headers. Wrong rows are written again.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] when TiKV does not respond.
    pub fn scrub(&self) -> Result<ScrubReport, StoreError> {
        self.shared.scrub(true)
    }
}

impl Drop for TikvStore {
    fn drop(&mut self) {
        self.shared.end(|work| work.abandoned = true);
        for worker in self.workers.get_mut().drain(..) {
            // A panic of the thread was already printed.
            let _ = worker.join();
        }
    }
}

impl Shared {
    fn end(&self, how: impl Fn(&mut Work)) {
        how(&mut self.work.lock());
        self.changed.notify_all();
        self.ending.notify_all();
    }

    /// Wakes threads that wait for blocks or for their rows.
    fn notify(&self) {
        // With the lock, no thread is between its check and its wait, where it would miss the
        // signal.
        drop(self.work.lock());
        self.changed.notify_all();
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        let rows = Rows::of(block, changes);
        let mut commits = self.commits.lock();
        let before = {
            // Detects errors of the caller before anything is written.
            let state = self.state.read();
            super::assert_next(&state.tip, block);
            let after = state.hash.rows() + rows.created.len() as u64;
            assert_eq!(
                after.checked_sub(rows.spent.len() as u64),
                Some(changes.state.rows()),
                "changes and their state hash count the same outputs"
            );
            state.tip.clone()
        };
        if let Some(why) = &commits.over {
            return Err(StoreError::Foreign(why.clone()));
        }
        self.wait_for_rows()?;
        self.directory.prepare_for(&block.header, &self.genesis)?;
        let pieces = block_rows(block, self.genesis.validators().len(), &rows);
        let tip = Tip::after(&block.header, changes.state.root());
        let stored = StoredTip { tip, state: changes.state.clone(), writer: self.me };
        let written =
            self.write(before, &stored, pieces).and_then(|()| commits.pinned.pin(&stored));
        if let Err(error) = written {
            // An unreachable store may have stored the block, so the caller repeats the commit.
            // After any other error, all later commits fail.
            if !matches!(error, StoreError::Unreachable(_)) {
                commits.over = Some(error.to_string());
            }
            return Err(error);
        }
        self.recent.lock().put(Arc::clone(block));
        {
            let mut state = self.state.write();
            state.overlay.push(stored.tip.block, Arc::new(rows));
            state.tip = stored.tip;
            state.hash = stored.state;
        }
        self.notify();
        self.tips.send_replace(block.header.height);
        Ok(())
    }

    /// Writes the pieces of a block and updates the tip concurrently. The block is committed when
    /// the validator has pinned the tip after that.
    fn write(&self, before: Tip, stored: &StoredTip, pieces: Vec<Pair>) -> Result<(), StoreError> {
        let (stored, tikv) = (stored.clone(), Arc::clone(&self.tikv));
        let next = move |value: Option<&[u8]>| {
            let found = value.and_then(|value| StoredTip::decode(value).ok());
            match found {
                Some(found) if found.writer == stored.writer && found.tip == before => {
                    Ok(Some(stored.encode()))
                }
                // An earlier attempt whose response was lost.
                Some(found) if found == stored => Ok(None),
                Some(found) if found.writer != stored.writer => Err(StoreError::Foreign(format!(
                    "another process writes the keys below {} in TiKV; one is to go on alone",
                    tikv.name()
                ))),
                _ => Err(StoreError::Corrupt {
                    path: tikv.readable(TIP),
                    at: 0,
                    what: "the tip was removed or put back by another hand; \
                           the next start goes on from what is there"
                        .to_owned(),
                }),
            }
        };
        self.tikv.update_and_put(TIP, next, pieces)
    }
}

impl Store for TikvStore {
    fn tip(&self) -> (Tip, StateHash) {
        let state = self.shared.state.read();
        (state.tip.clone(), state.hash.clone())
    }

    fn tips(&self) -> watch::Receiver<Height> {
        self.shared.tips.subscribe()
    }

    fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        self.shared.view(reads)
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        self.shared.commit(block, changes)
    }

    fn require(&self, protocol: Protocol) -> Result<(), StoreError> {
        self.shared.directory.require(protocol, &self.shared.genesis)
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.shared.of_block(height, || self.shared.block(height))
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.shared.of_block(height, || self.shared.header(height))
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        self.shared.of_block(place.height, || self.shared.transaction(place))
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        self.shared.locate(id)
    }

    fn transactions_along(
        &self,
        asset: &TransactionId,
        stretch: &Stretch,
    ) -> Result<Vec<Place>, StoreError> {
        self.shared.transactions_along(asset, stretch)
    }

    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        self.shared.last_transaction_of(asset)
    }

    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        self.shared.outputs_of(owner, spent, most)
    }

    fn outputs_between(
        &self,
        owner: &PublicKey,
        heights: RangeInclusive<Height>,
        newest_first: bool,
        least: usize,
    ) -> Result<Vec<(Height, OutputReference)>, StoreError> {
        self.shared.outputs_between(owner, &heights, newest_first, least)
    }

    fn damaged(&self) -> Vec<Height> {
        self.shared.damaged.lock().iter().copied().collect()
    }

    fn repair(&self, block: &Block) -> Result<(), StoreError> {
        self.shared.repair(block)
    }

    fn damage_counts(&self) -> DamageCounts {
        *self.shared.counts.lock()
    }

    fn scrub(&self) -> Result<(), StoreError> {
        self.shared.scrub(true).map(|_| ())
    }

    fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        self.shared.end(|work| work.scrub_every = Some(period));
        Ok(())
    }

    fn suspect(&self) {
        self.shared.tikv.suspect();
    }

    fn unavailable_because(&self) -> Option<String> {
        self.shared.tikv.unavailable_because()
    }

    fn interrupt(&self) {
        self.shared.tikv.close();
        self.shared.end(|work| work.closing = true);
    }

    fn stop(&self) {
        self.shared.end(|work| work.stopping = true);
        for worker in self.workers.lock().drain(..) {
            // A panic of the thread was already printed.
            let _ = worker.join();
        }
    }
}
