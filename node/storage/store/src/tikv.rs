//! The store in TiKV: one validator, one key prefix.
//!
//! | part | holds |
//! |---|---|
//! | [`AuthenticatedKeys`] | the keys in TiKV ([`families`]), each value with a keyed hash whose secret is on the validator's volume |
//! | [`BlockKeys`] | the blocks among them, in pieces; a cache; the damaged blocks |
//! | [`keyring`] | the key that encrypts each block, on the volume; [`removal`] destroys it to erase or prune |
//! | [`Committer`] | the tip: one key in TiKV ([`stored_tip`]), and a copy on the volume ([`pinned`]) |
//! | [`Indexer`] | the tip that reads see, and the [index](crate::index) on the volume; [`indexing`] gives it the blocks |
//! | [`Scrub`] | the thread that compares all keys and the index with the blocks |
//!
//! The pieces of a block are written, and the tip is moved to it, at the same time; then the validator
//! pins that tip, which commits the block. Blocks above the pinned tip do not exist. The pinned tip takes
//! precedence, so that a rollback of TiKV is detected ([`opening`]). [`remote`] has the calls to TiKV,
//! and [`fault_injection`] the faults for the simulation. [`install`] begins with a snapshot,
//! and [`backfill`] is the history before it. [`batch`] reads many small blocks at once, and [`sizes`] adds up their bytes.
//!
//! A thread that holds several locks takes them in this order: [`TikvStore::fetching`], [`Committer::commits`],
//! [`BlockKeys::rewriting`], those of the [`Indexer`].

mod authenticated;
mod backfill;
mod batch;
mod block_keys;
mod commit;
mod families;
pub mod fault_injection;
mod indexing;
mod install;
mod keyring;
mod opening;
mod pinned;
mod remote;
mod removal;
mod scrub;
mod signals;
mod sizes;
mod stored_tip;
#[cfg(test)]
mod tests;

use std::{path::Path, sync::Arc, time::Duration};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    genesis::Genesis,
    ids::{Hash, Height},
    state::{Changes, StateHash},
};
use cairn_tikv::{CallError, Space};
use parking_lot::Mutex;
pub use scrub::ScrubReport;

use self::{
    authenticated::{AuthenticatedKeys, Secret},
    block_keys::BlockKeys,
    commit::Committer,
    opening::Opened,
    remote::{RemoteKeys, TikvKeys, remove_range},
    scrub::Scrub,
    signals::Signals,
};
use super::{
    BlockWithChanges, DamageCounts, Findings, IdRange, Maintenance, SnapshotPart, Snapshots, Store,
    StoreError, StoreReader, StoreStatus, StoreWriter,
    files::Directory,
    index::{Indexer, Limits, read_from_index},
    next_block::NextBlock,
    threads::Workers,
};

/// Its files in the data directory, beside the pinned tip.
const INDEX: &str = "rows";
const SECRET: &str = "tikv.secret";
const KEYS: &str = "tikv.keys";
const KEY_PARTS: &str = "tikv.keys.d";
const NOTE: &str = "tikv.damaged";
const DIVERGED: &str = "tikv.diverged";
const SCRUB_POSITION: &str = "tikv.scrub";

/// Limits that tests reduce.
#[derive(Clone, Copy, Debug, Default)]
struct Options {
    index: Limits,
}

/// Blocks and state in TiKV.
pub struct TikvStore {
    tikv: Arc<AuthenticatedKeys>,
    blocks: Arc<BlockKeys>,
    index: Arc<Indexer>,
    /// It is locked while blocks before a snapshot are stored or pruned.
    fetching: Mutex<()>,
    committer: Committer,
    scrub: Arc<Scrub>,
    signals: Arc<Signals>,
    /// The keys of all volumes that this validator has had.
    all_volumes: Option<TikvKeys>,
    /// This process has deleted the pruned blocks up to here from TiKV.
    deleted_to: Mutex<Height>,
    sizes: Mutex<sizes::GroupSizes>,
    workers: Workers,
    /// Dropped last, so that the directory stays locked until then.
    directory: Arc<Directory>,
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
        Self::open_recording(space, directory, genesis, validator, None, &Findings::ignored())
    }

    /// Like [`TikvStore::open`], and adds to `findings` what is wrong, now and later. With `backup`, a pruned
    /// store can rebuild its index.
    ///
    /// # Errors
    /// Those of [`TikvStore::open`].
    pub fn open_recording(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
        backup: Option<crate::BackupBlocks>,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let directory = Arc::new(Self::claim(directory, &genesis, findings)?.with_backup(backup));
        Self::open_over(space, directory, genesis, validator, Options::default(), findings, |it| {
            Arc::new(it)
        })
    }

    /// Opens the store in the directory of an open embedded store.
    ///
    /// # Errors
    /// Those of [`TikvStore::open`].
    pub fn open_beside(
        space: Space,
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        validator: &str,
    ) -> Result<Self, StoreError> {
        let options = Options::default();
        let findings = &Findings::ignored();
        Self::open_over(space, directory, genesis, validator, options, findings, |it| Arc::new(it))
    }

    /// Keeps erasures from deleting blocks of the validator's other volumes, one of which may still be in use.
    pub fn spare_other_volumes(&mut self) {
        self.all_volumes = None;
    }

    /// Its locked directory.
    pub fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.directory)
    }

    /// Whether a directory has the files of such a store.
    pub fn is_in(directory: &Path) -> bool {
        directory.join(SECRET).exists()
    }

    /// Where the store of a directory has its keys, below the chain's prefix. `None` if it has no such store.
    ///
    /// # Errors
    /// When the store's secret cannot be read.
    pub fn path_in_tikv(directory: &Path, validator: &str) -> Result<Option<String>, StoreError> {
        let secret = Self::is_in(directory).then(|| Secret::read(&directory.join(SECRET)));
        Ok(secret.transpose()?.map(|secret| format!("v-{validator}/{}", secret.volume())))
    }

    /// The tip among the keys of any volume. Only that volume's secret could prove it.
    ///
    /// # Errors
    /// When TiKV does not respond.
    pub async fn unverified_tip(keys: &Space) -> Result<Option<Tip>, CallError> {
        let value = keys.client().get(keys.key(families::TIP)).await?.unwrap_or_default();
        let encoded = &value[..value.len().saturating_sub(authenticated::MAC_BYTES)];
        Ok(stored_tip::StoredTip::decode(encoded).ok().map(|stored| stored.tip))
    }

    /// Checks that TiKV has keys of the store in a directory. With a wrong prefix or name it has none.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] if it has none; [`StoreError::Unreachable`] when TiKV does not respond.
    pub fn check_present(
        space: &Space,
        directory: &Path,
        validator: &str,
    ) -> Result<(), StoreError> {
        let path = Self::path_in_tikv(directory, validator)?;
        let Some(path) = path.filter(|_| directory.join(INDEX).exists()) else {
            return Ok(());
        };
        let keys = TikvKeys::new(space.subspace(&path));
        if keys.scan_keys(vec![0]..vec![0xFF], 1)?.is_empty() {
            return Err(StoreError::Foreign(format!("TiKV has no keys below {}", keys.name())));
        }
        Ok(())
    }

    /// Deletes a store that is not open. Without `space`, its keys stay in TiKV.
    ///
    /// # Errors
    /// When TiKV does not respond, or a file cannot be removed. The call may be repeated.
    pub fn delete(
        space: Option<&Space>,
        directory: &Directory,
        validator: &str,
    ) -> Result<(), StoreError> {
        directory.remove(&[
            KEYS,
            KEY_PARTS,
            pinned::FILE,
            "rows-partial",
            "rows-new",
            "rows-removed",
            "rows-unusable",
            INDEX,
            "rows.damaged",
            NOTE,
            DIVERGED,
            SCRUB_POSITION,
        ])?;
        if let Some(space) = space
            && let Some(path) = Self::path_in_tikv(directory.path(), validator)?
        {
            remove_range(&TikvKeys::new(space.subspace(&path)), vec![0]..vec![0xFF])?;
        }
        // Last, because it names the keys.
        directory.remove(&[SECRET])
    }

    fn claim(path: &Path, genesis: &Genesis, findings: &Findings) -> Result<Directory, StoreError> {
        let chain = genesis.chain();
        Directory::claim(path, chain, findings, |path| Ok(pinned::is_of_chain(path, chain)))
    }

    fn open_over(
        space: Space,
        held: Arc<Directory>,
        genesis: Arc<Genesis>,
        validator: &str,
        options: Options,
        findings: &Findings,
        over: impl FnOnce(TikvKeys) -> Arc<dyn RemoteKeys>,
    ) -> Result<Self, StoreError> {
        let secret = Secret::read_or_make(&held.join(SECRET))?;
        let all = space_of(validator, &space);
        let remote = over(TikvKeys::new(all.subspace(&secret.volume())));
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
        self.scrub.run()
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
        if height == Height(0) || height > self.index.height() {
            return Ok(None);
        }
        if self.absent().contains(&height) {
            return Err(StoreError::Unreachable(crate::error::missing_history(
                self.absent_count() as u64,
            )));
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

/// The keys of all volumes of a validator.
fn space_of(validator: &str, chain: &Space) -> Space {
    chain.subspace(&format!("v-{validator}"))
}

impl Drop for TikvStore {
    fn drop(&mut self) {
        self.signals.request(|work| work.abandoned = true);
        self.index.abandon();
        self.workers.join();
    }
}

impl StoreReader for TikvStore {
    read_from_index!();

    fn block_tree(&self) -> Arc<crate::BlockTree> {
        Arc::clone(&self.directory.block_tree)
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.of_trusted_block(height, || {
            let last = backfill::last_in_sequence(&self.index, height, self.index.height());
            self.blocks.block(height, last)
        })
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.of_block(height, || self.blocks.header(height))
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        self.of_trusted_block(place.height, || self.blocks.transaction(place))
    }

    fn pruned_to(&self) -> Height {
        self.tikv.keyring.pruned_to()
    }

    fn unavailable_because(&self) -> Option<String> {
        self.tikv
            .unavailable_because()
            .or_else(|| Some(self.index.complete_index().err()?.to_string()))
    }
}

impl StoreWriter for TikvStore {
    /// The next commit stores it in the tip, and an earlier start computes it again.
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        self.index.set_past(state)
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        self.committer.commit(&[NextBlock { block, changes }])
    }

    fn commit_all(&self, blocks: &[BlockWithChanges]) -> Result<(), StoreError> {
        let blocks: Vec<_> = blocks
            .iter()
            .map(|BlockWithChanges { block, changes }| NextBlock { block, changes })
            .collect();
        self.committer.commit(&blocks)
    }
}

impl Maintenance for TikvStore {
    fn damage_counts(&self) -> DamageCounts {
        let blocks = *self.blocks.counts();
        self.index.add_damage_counts(blocks)
    }

    fn scrub(&self) -> Result<(), StoreError> {
        self.scrub.run().map(|_| ())
    }

    fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        let scrub = Arc::clone(&self.scrub);
        self.workers.spawn("scrub", self.directory.path(), move || scrub.run_periodically(period))
    }

    fn report_divergence(&self) {
        self.tikv.leave_note(&self.directory.join(DIVERGED));
    }

    fn damaged(&self) -> Vec<Height> {
        self.blocks.damaged()
    }

    fn repair(&self, block: &Block) -> Result<(), StoreError> {
        self.repair_all(std::slice::from_ref(block))
    }

    fn repair_all(&self, mut blocks: &[Block]) -> Result<(), StoreError> {
        while let Some(first) = blocks.first() {
            self.index.flush_if_full()?;
            let done = if self.absent().contains(&first.header.height) {
                self.add_earlier(blocks)?.max(1)
            } else {
                self.scrub.repair(first).map(|()| 1)?
            };
            blocks = &blocks[done..];
        }
        Ok(())
    }

    fn first_unindexed(&self) -> Option<Height> {
        self.index.first_unindexed()
    }

    fn index_pruned(&self, block: &Block) -> Result<(), StoreError> {
        self.index.flush_if_full()?;
        self.index.add_earlier(block)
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

    /// Nothing more is prunable while TiKV is unreachable.
    fn prune_height_for(&self, bytes: u64) -> Height {
        self.newest_within(bytes).map_or_else(|_| self.pruned_to(), |newest| newest.after)
    }

    fn block_bytes(&self) -> u64 {
        self.newest_within(u64::MAX).map_or(0, |newest| newest.bytes)
    }
}

impl Snapshots for TikvStore {
    fn output_count(&self) -> u64 {
        self.index.output_count()
    }

    fn chunk(&self, height: Height, range: IdRange) -> Result<Option<Vec<u8>>, StoreError> {
        self.index.chunk(height, range)
    }

    fn install(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        self.install_parts(last, state_root, parts)
    }

    fn first_absent(&self) -> Option<Height> {
        Some(self.absent()).filter(|it| !it.is_empty()).map(|it| it.start)
    }

    fn absent_count(&self) -> usize {
        let absent = self.absent();
        absent.end.0.saturating_sub(absent.start.0) as usize
    }
}

impl Store for TikvStore {
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self)
    }

    fn status(&self) -> StoreStatus {
        StoreStatus { name: Some("tikv"), change: None }
    }

    fn interrupt(&self) {
        self.tikv.close();
        self.index.interrupt();
        self.signals.request(|work| work.closing = true);
    }

    fn stop(&self) {
        self.signals.request(|work| work.stopping = true);
        self.index.stop();
        self.workers.join();
    }
}
