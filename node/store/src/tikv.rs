//! The store in TiKV: one validator, one key prefix. Its memory does not grow with the ledger.
//!
//! | part | holds |
//! |---|---|
//! | [`AuthenticatedKeys`] | the keys in TiKV ([`families`]), each value with a keyed hash whose secret is on the validator's volume |
//! | [`BlockKeys`] | the blocks among them, in pieces; a cache; the damaged blocks |
//! | [`keyring`] | the key that encrypts each block, on the volume; [`removal`] destroys it to erase or prune |
//! | [`Committer`] | the tip: one key in TiKV ([`stored_tip`]), and a copy on the volume ([`pinned`]) |
//! | [`Index`] | the rows for transactions, spent outputs, owners and assets, on the volume |
//! | [`State`] | the tip, and the rows that the index does not have yet ([`overlay`]) |
//! | [`RowReader`], [`RowWriter`] | the reads of rows; the thread that writes them behind the commits |
//! | [`Scrub`] | the thread that compares every row with the blocks, and writes wrong ones again |
//!
//! The pieces of a block are written, and the tip is moved to it, at the same time; then the validator
//! pins that tip, which commits the block. Blocks above the pinned tip do not exist. The pinned tip takes
//! precedence, so that a rollback of TiKV is detected ([`opening`]). [`remote`] has the calls to TiKV,
//! and [`fault_injection`] the faults for the simulation.
//!
//! A thread that holds several locks takes them in this order: [`Committer::commits`] or
//! [`BlockKeys::rewriting`], [`Signals`], [`State`].

mod authenticated;
mod block_keys;
mod commit;
mod families;
pub mod fault_injection;
mod index;
mod index_reads;
mod keyring;
mod opening;
mod overlay;
mod pinned;
mod reading;
mod remote;
mod removal;
mod scrub;
mod signals;
mod stored_tip;
#[cfg(test)]
mod tests;
mod writer;

use std::{ops::RangeInclusive, path::Path, sync::Arc, time::Duration};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    genesis::Genesis,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    protocol::Protocol,
    rules::{Reads, View},
    state::{Changes, StateHash},
};
use cairn_tikv::Space;
use parking_lot::{Mutex, RwLock};
pub use scrub::ScrubReport;
use tokio::sync::watch;

use self::{
    authenticated::{AuthenticatedKeys, Secret},
    block_keys::BlockKeys,
    commit::Committer,
    index::Index,
    opening::Opened,
    overlay::Overlay,
    reading::RowReader,
    remote::{RemoteKeys, TikvKeys},
    scrub::Scrub,
    signals::Signals,
    writer::RowWriter,
};
use super::{
    AssetRange, DamageCounts, Findings, Located, Maintenance, Spent, Store, StoreError,
    StoreReader, StoreWriter, files::Directory, threads::Workers,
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
    tikv: Arc<AuthenticatedKeys>,
    blocks: Arc<BlockKeys>,
    index: Arc<Index>,
    state: Arc<RwLock<State>>,
    reader: RowReader,
    writer: Arc<RowWriter>,
    committer: Committer,
    scrub: Arc<Scrub>,
    signals: Arc<Signals>,
    /// The keys of all volumes that this validator has had.
    all_volumes: Option<TikvKeys>,
    pruning: Mutex<removal::PruningProgress>,
    workers: Workers,
    /// Dropped last, so that the directory stays locked until then.
    directory: Directory,
}

/// The state that reads see. It changes only by complete blocks.
struct State {
    tip: Tip,
    hash: StateHash,
    overlay: Overlay,
}

impl std::fmt::Debug for TikvStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TikvStore").field("keys", &self.tikv.name()).finish_non_exhaustive()
    }
}

impl TikvStore {
    /// Opens the store of a validator in TiKV. The directory is on the validator's own volume. It
    /// is created if necessary and locked until the store is dropped. It contains the secret that
    /// authenticates the rows, and the pinned tip.
    ///
    /// # Errors
    /// [`StoreError::InUse`], [`StoreError::FormatTooNew`]; [`StoreError::Foreign`] when the directory
    /// belongs to another chain; [`StoreError::Unreachable`] when TiKV does not respond. Removed or
    /// rolled back rows cause no error: they are logged, and the store continues from the last tip
    /// whose blocks exist.
    pub fn open(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
    ) -> Result<Self, StoreError> {
        Self::open_recording(space, directory, genesis, validator, &Findings::ignored())
    }

    /// Like [`TikvStore::open`], and adds to `findings` what is wrong, now and later.
    ///
    /// # Errors
    /// Those of [`TikvStore::open`].
    pub fn open_recording(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let plain = |remote: TikvKeys| -> Arc<dyn RemoteKeys> { Arc::new(remote) };
        Self::open_over(space, directory, genesis, validator, Options::default(), findings, plain)
    }

    fn open_over(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
        options: Options,
        findings: &Findings,
        over: impl FnOnce(TikvKeys) -> Arc<dyn RemoteKeys>,
    ) -> Result<Self, StoreError> {
        let chain = genesis.chain();
        let held = Directory::claim(directory, chain, findings, |path| {
            Ok(pinned::is_of_chain(path, chain))
        })?;
        let secret = Secret::read_or_make(&held.join("tikv.secret"))?;
        let all = space.below(&format!("v-{validator}"));
        let remote = over(TikvKeys::new(all.below(&secret.volume())));
        let all = TikvKeys::new(all);
        opening::log_other_volumes(&all, &secret.volume(), findings)?;
        let mut store =
            Self::start(Opened::open(remote, held, secret, genesis, findings)?, options, findings)?;
        store.all_volumes = Some(all);
        Ok(store)
    }

    /// Compares all rows with the blocks, and the blocks with their certificates and the state in
    /// their headers. Wrong rows are written again.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] when TiKV does not respond.
    pub fn scrub(&self) -> Result<ScrubReport, StoreError> {
        self.scrub.run(true)
    }

    fn of_trusted_block<T>(
        &self,
        height: Height,
        read: impl FnOnce() -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        if height > self.pruned_to() && self.blocks.distrusted.lock().contains(&height) {
            return Err(StoreError::Damaged { height });
        }
        self.of_block(height, read)
    }

    /// Reads a part of a block. A damaged block is fetched from a peer.
    fn of_block<T>(
        &self,
        height: Height,
        read: impl FnOnce() -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        if height == Height(0) || height > self.state.read().tip.height {
            return Ok(None);
        }
        read().map_err(|error| match error {
            StoreError::Corrupt { .. } => {
                self.scrub.was_found_damaged(height, &error);
                StoreError::Damaged { height }
            }
            other => other,
        })
    }
}

impl Drop for TikvStore {
    fn drop(&mut self) {
        self.signals.request(|work| work.abandoned = true);
        self.workers.join();
    }
}

impl StoreReader for TikvStore {
    fn tip(&self) -> (Tip, StateHash) {
        let state = self.state.read();
        (state.tip.clone(), state.hash.clone())
    }

    fn tips(&self) -> watch::Receiver<Height> {
        self.committer.tips.subscribe()
    }

    fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        self.reader.view(reads)
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.of_trusted_block(height, || self.blocks.block(height))
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.of_block(height, || self.blocks.header(height))
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        self.of_trusted_block(place.height, || self.blocks.transaction(place))
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        self.reader.locate(id)
    }

    fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        self.reader.transactions_along(asset, range)
    }

    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError> {
        self.reader.last_transaction_of(asset)
    }

    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        self.reader.outputs_of(owner, spent, most)
    }

    fn outputs_between(
        &self,
        owner: &PublicKey,
        heights: RangeInclusive<Height>,
        newest_first: bool,
        least: usize,
    ) -> Result<Vec<(Height, OutputReference)>, StoreError> {
        self.reader.outputs_between(owner, &heights, newest_first, least)
    }

    fn pruned_to(&self) -> Height {
        self.tikv.keyring.pruned_to()
    }

    fn unavailable_because(&self) -> Option<String> {
        self.tikv.unavailable_because()
    }
}

impl StoreWriter for TikvStore {
    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        self.committer.commit(block, changes, &self.directory)
    }

    fn require(&self, protocol: Protocol) -> Result<(), StoreError> {
        self.directory.require(protocol, self.blocks.genesis())
    }
}

impl Maintenance for TikvStore {
    fn damage_counts(&self) -> DamageCounts {
        *self.blocks.counts()
    }

    fn scrub(&self) -> Result<(), StoreError> {
        self.scrub.run(true).map(|_| ())
    }

    fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        self.signals.request(|work| work.scrub_every = Some(period));
        Ok(())
    }

    fn suspect(&self) {
        self.tikv.suspect();
    }

    fn damaged(&self) -> Vec<Height> {
        self.blocks.damaged()
    }

    fn repair(&self, block: &Block) -> Result<(), StoreError> {
        self.scrub.repair(block)
    }

    fn distrust(&self, height: Height) {
        self.blocks.distrusted.lock().insert(height);
    }

    fn erase(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        self.erase_blocks(heights, edit)
    }

    fn prune(&self, to: Height) -> Result<Height, StoreError> {
        self.prune_blocks(to)
    }

    fn prunable_for(&self, bytes: u64) -> Height {
        let mut kept = 0;
        self.with_sizes(|sizes| {
            let too_old = sizes.iter().rev().find(|(_, size)| {
                kept += **size;
                kept > bytes
            });
            too_old.map_or(self.pruned_to(), |(height, _)| *height)
        })
    }

    fn block_bytes(&self) -> u64 {
        self.with_sizes(|sizes| sizes.values().sum())
    }
}

impl Store for TikvStore {
    fn interrupt(&self) {
        self.tikv.close();
        self.signals.request(|work| work.closing = true);
    }

    fn stop(&self) {
        self.signals.request(|work| work.stopping = true);
        self.workers.join();
    }
}
