//! The store in TiKV: one validator, one key prefix.
//!
//! | part | holds |
//! |---|---|
//! | [`AuthenticatedKeys`] | the keys in TiKV ([`families`]), each value with a keyed hash whose secret is on the validator's volume |
//! | [`RemoteBlocks`] | the blocks among them, in pieces; a cache; the damaged blocks |
//! | [`keyring`] | the key that encrypts each block, on the volume; [`removal`] destroys it to erase or prune |
//! | [`Committer`] | the commit, mostly to the [`tail`] on the volume |
//! | [`Mover`] | the tip in TiKV: one key there ([`stored_tip`]), and a copy on the volume ([`pinned`]) |
//! | [`Indexer`] | the tip that reads see, and the [index](crate::index); [`indexing`] gives it the blocks |
//! | [`Pager`] | the pages of the index, and of the search index, in TiKV; the resume points for [`resuming`] |
//! | [`Publisher`] | the [`resume_key`], under which [`publishing`] leaves the way to the last resume point in TiKV |
//! | [`Scrub`] | the thread that compares all keys and the index with the blocks |
//!
//! A commit appends its block to the tail. A thread then writes the pieces of the tail's blocks to TiKV, in their
//! [`stripes`], moves the tip there, and pins it. A start compares the two tips, and so detects a rollback of TiKV
//! ([`tip_selection`]). It records the lost height ([`highest_stored`]), and uses again what has survived
//! ([`later_blocks`]). [`remote`] has the calls to TiKV, and [`fault_injection`] the
//! faults for the simulation. [`install`] installs a snapshot, and [`backfill`] stores the blocks before it. [`batch`]
//! reads blocks, and [`sizes`] adds up their bytes.
//!
//! A *row* in this module is a key with its value in TiKV, unless it is called a row of the index. The keys of a store
//! begin with `v-VALIDATOR/VOLUME/`, where `VOLUME` follows from the secret. So a validator that has lost its volume,
//! and cannot resume, begins under a new prefix, and the keys of its *earlier volume* stay in TiKV.
//!
//! A thread that holds several locks takes them in this order: [`TikvStore::fetching`], [`Committer::commits`],
//! [`RemoteBlocks::rewriting`], the locks of the [`Mover`] or those of the [`Indexer`].

mod authenticated;
mod backfill;
mod background;
mod batch;
mod commit;
mod families;
pub mod fault_injection;
mod highest_stored;
mod indexing;
mod install;
mod keyring;
mod later_blocks;
mod layout;
mod mover;
mod opening;
mod pinned;
mod publishing;
mod remote;
mod remote_blocks;
mod removal;
mod repair;
mod resume_key;
mod resuming;
mod scrub;
mod signals;
mod sizes;
mod stored_tip;
mod stripes;
mod tail;
#[cfg(test)]
mod tests;
mod tip_selection;

use std::{path::Path, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    genesis::Genesis,
    ids::{Hash, Height},
    planted,
    recovery::is_recovery,
    state::{Changes, StateHash},
};
use cairn_tikv::{CallError, Space};
use parking_lot::Mutex;

#[cfg(feature = "testing")]
pub(crate) use self::remote::UpdateFn;
pub(crate) use self::remote_blocks::{BlockPart, BlockParts, RemoteBlocks};
use self::{
    authenticated::{AuthenticatedKeys, Secret},
    background::Background,
    commit::Committer,
    layout::Layout,
    mover::Mover,
    opening::OpenedKeys,
    publishing::Retained,
    remote::{TikvKeys, all_keys},
    scrub::Scrub,
    signals::Signals,
};
pub use self::{
    layout::CacheSize,
    resume_key::{KeyPlace, Occasion, Publisher, ResumeKey, ResumeKeyError},
    scrub::ScrubReport,
};
pub(crate) use self::{
    layout::has_layout,
    remote::{RemoteKeys, remove_range},
};
use super::{
    BlockWithChanges, DamageCounts, Findings, IdRange, Maintenance, SnapshotPart, Snapshots, Store,
    StoreError, StoreReader, StoreStatus, StoreWriter, TikvStatus,
    files::{Directory, exists},
    index::{Indexer, Limits, read_from_index},
    next_block::NextBlock,
    paged::{self, Pager, ResumePoint, Ticket},
    threads::Workers,
};

// The files in the data directory, beside the pinned tip.
const INDEX_DIRECTORY: &str = "rows";
const SECRET_FILE: &str = "tikv.secret";
const KEYRING_FILE: &str = "tikv.keys";
const KEYRING_PARTS_DIRECTORY: &str = "tikv.keys.d";
/// Exists after damage was found. The scrub then verifies all rows without delay.
const DAMAGE_NOTE: &str = "tikv.damaged";
/// Exists after the state has diverged. The next start then scrubs before the validator votes.
const DIVERGENCE_NOTE: &str = "tikv.diverged";
const SCRUB_POSITION_FILE: &str = "tikv.scrub";

/// Ends each message about blocks that TiKV has lost.
pub const LOST_TIKV_ADVICE: &str = "keep the data directory, which may have the only copy of the last blocks, \
    and follow \"If TiKV is lost\" in docs/guides/tikv.md";

/// A process that is about to end begins no further move of its tail after this time.
const LAST_MOVE_WITHIN: Duration = Duration::from_secs(2);

/// What tests change, and the size of the cache.
#[derive(Clone, Copy, Debug)]
struct Options {
    limits: Limits,
    cache: CacheSize,
    /// See [`Committer::always_waits`].
    always_waits: bool,
    /// Without its [`Background`], a test takes the steps of those threads itself.
    has_background: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            cache: CacheSize::default(),
            always_waits: false,
            has_background: true,
        }
    }
}

/// A store in TiKV. The validator's volume has the newest blocks, and a cache of the index.
pub struct TikvStore {
    tikv: Arc<AuthenticatedKeys>,
    blocks: Arc<RemoteBlocks>,
    index: Arc<Indexer>,
    /// Held while the absent or pruned heights change: during a backfill, a pruning, or the installation of a snapshot.
    fetching: Mutex<()>,
    committer: Committer,
    mover: Arc<Mover>,
    pager: Arc<Pager>,
    layout: Layout,
    secret: Secret,
    background: Background,
    scrub: Arc<Scrub>,
    signals: Arc<Signals>,
    /// The keys of all volumes that this validator has had, from which an erasure deletes blocks too. `None` if an
    /// erasure must leave them alone.
    all_volumes: Option<TikvKeys>,
    /// This process has deleted the pruned blocks up to here from TiKV.
    deleted_to: Mutex<Height>,
    retained: Mutex<Retained>,
    /// See [`TikvStatus::lost_to`].
    lost_to: Height,
    highest: highest_stored::HighestStored,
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
    /// [`StoreError::InUse`], [`StoreError::FormatTooNew`]; [`StoreError::Foreign`] when the directory belongs to
    /// another chain; [`StoreError::Unreachable`] when TiKV does not respond. Removed or rolled back rows cause no
    /// error: they are logged, and the store continues from a tip whose blocks exist, or from the genesis. A pruned
    /// store cannot start again from the genesis without a backup, so it fails with [`StoreError::Corrupt`] if no such
    /// tip is left.
    pub fn open(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
    ) -> Result<Self, StoreError> {
        Self::open_recording(
            space,
            directory,
            genesis,
            validator,
            CacheSize::default(),
            None,
            &Findings::ignored(),
        )
    }

    /// Does [`TikvStore::open`], and adds to `findings` what is wrong, now and later. With `backup`, a pruned
    /// store can rebuild its index, or start again from the genesis.
    ///
    /// # Errors
    /// As [`TikvStore::open`].
    pub fn open_recording(
        space: Space,
        directory: &Path,
        genesis: Arc<Genesis>,
        validator: &str,
        cache: CacheSize,
        backup: Option<crate::BackupBlocks>,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let directory = Self::claim_directory(directory, &genesis, findings)?.with_backup(backup);
        let options = Options { cache, ..Options::default() };
        Self::open_wrapped(
            space,
            directory.into(),
            genesis,
            validator,
            options,
            findings,
            unwrapped,
        )
    }

    /// Opens the store in the directory of an open embedded store, for a change of the store.
    ///
    /// # Errors
    /// As [`TikvStore::open`].
    pub fn open_beside(
        space: Space,
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        validator: &str,
        cache: CacheSize,
    ) -> Result<Self, StoreError> {
        let options = Options { cache, ..Options::default() };
        let findings = &Findings::ignored();
        Self::open_wrapped(space, directory, genesis, validator, options, findings, unwrapped)
    }

    /// Keeps erasures from deleting blocks of the validator's other volumes, one of which may still be in use.
    pub fn spare_other_volumes(&mut self) {
        self.all_volumes = None;
    }

    /// The data directory, which stays locked while a clone exists.
    pub fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.directory)
    }

    /// Whether a directory has the files of such a store.
    ///
    /// # Errors
    /// When the system cannot tell.
    pub fn is_in(directory: &Path) -> Result<bool, StoreError> {
        exists(&directory.join(SECRET_FILE))
    }

    /// Where the store of a directory has its keys, below the chain's prefix. `None` if it has no such store.
    ///
    /// # Errors
    /// When the store's secret cannot be read.
    pub fn path_in_tikv(directory: &Path, validator: &str) -> Result<Option<String>, StoreError> {
        if !Self::is_in(directory)? {
            return Ok(None);
        }
        let secret = Secret::read(&directory.join(SECRET_FILE))?;
        Ok(Some(format!("v-{validator}/{}", secret.volume())))
    }

    /// The tip among the keys of any volume. Only that volume's secret could prove it.
    ///
    /// # Errors
    /// When TiKV does not respond.
    pub async fn unverified_tip(keys: &Space) -> Result<Option<Tip>, CallError> {
        // A missing tip counts as an empty value, which cannot be decoded.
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
        let Some(path) = Self::path_in_tikv(directory, validator)? else { return Ok(()) };
        // Without an index, the first start may have ended before it wrote a key.
        if !exists(&directory.join(INDEX_DIRECTORY))? {
            return Ok(());
        }
        let keys = TikvKeys::new(space.subspace(&path));
        if keys.scan_keys(all_keys(), 1)?.is_empty() {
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
            KEYRING_FILE,
            KEYRING_PARTS_DIRECTORY,
            pinned::FILE,
            highest_stored::FILE,
            tail::DIRECTORY,
            layout::FILE,
            paged::CACHE_FILE,
            paged::KEPT_RESUME_POINTS_FILE,
            resume_key::ID_FILE,
            // The drafts and leftovers of the index, which `IndexDirectory` keeps beside it.
            "rows-partial",
            "rows-new",
            "rows-removed",
            "rows-unusable",
            INDEX_DIRECTORY,
            // The damage note of the index. `DAMAGE_NOTE` is that of the rows in TiKV.
            "rows.damaged",
            DAMAGE_NOTE,
            DIVERGENCE_NOTE,
            SCRUB_POSITION_FILE,
        ])?;
        if let Some(space) = space
            && let Some(path) = Self::path_in_tikv(directory.path(), validator)?
        {
            remove_range(&TikvKeys::new(space.subspace(&path)), all_keys())?;
        }
        // The secret goes last, because the prefix of the keys follows from it.
        directory.remove(&[SECRET_FILE])
    }

    fn claim_directory(
        path: &Path,
        genesis: &Genesis,
        findings: &Findings,
    ) -> Result<Directory, StoreError> {
        let chain = genesis.chain();
        Directory::claim(path, chain, findings, |path| Ok(pinned::is_of_chain(path, chain)))
    }

    /// `wrap` may put faults between the store and TiKV.
    fn open_wrapped(
        space: Space,
        directory: Arc<Directory>,
        genesis: Arc<Genesis>,
        validator: &str,
        options: Options,
        findings: &Findings,
        wrap: impl FnOnce(TikvKeys) -> Arc<dyn RemoteKeys>,
    ) -> Result<Self, StoreError> {
        let secret = Secret::read_or_create(&directory.join(SECRET_FILE))?;
        let space = validator_space(validator, &space);
        let remote = wrap(TikvKeys::new(space.subspace(&secret.volume())));
        let all_volumes = TikvKeys::new(space);
        opening::log_other_volumes(&all_volumes, &secret.volume(), findings)?;
        let opened = OpenedKeys::open(remote, directory, secret, genesis, findings)?;
        let mut store = Self::start(opened, options, findings)?;
        store.all_volumes = Some(all_volumes);
        Ok(store)
    }

    /// Compares the rows in TiKV and the index with the blocks. From the genesis up to the first block that it cannot
    /// check, it also compares each block with its parent and the state in its header. Wrong rows are written again,
    /// and a wrong index is rebuilt.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] when TiKV does not respond.
    pub fn scrub(&self) -> Result<ScrubReport, StoreError> {
        self.scrub.run()
    }

    /// Does [`TikvStore::read_if_stored`], but fails for a *distrusted* block: one that is readable, but in which a
    /// transaction is marked as erased without proof, so that a peer has to supply it again.
    fn read_if_trusted<T>(
        &self,
        height: Height,
        read: impl FnOnce() -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        // A block stays distrusted when it is pruned, but no peer is asked for it then. So it must not fail as damaged.
        if height > self.pruned_to() && self.blocks.is_distrusted(height) {
            return Err(StoreError::Damaged { height });
        }
        self.read_if_stored(height, read)
    }

    /// Runs a read of a block, if the store has that height. If the read finds damage, the block is listed for a
    /// repair, and the error is [`StoreError::Damaged`].
    fn read_if_stored<T>(
        &self,
        height: Height,
        read: impl FnOnce() -> Result<Option<T>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        if height == Height(0) || height > self.index.height() {
            return Ok(None);
        }
        if self.absent_heights().contains(&height) {
            return Err(StoreError::Unreachable(crate::error::missing_history(
                self.absent_count() as u64,
            )));
        }
        read().map_err(|error| match error {
            StoreError::Corrupt { .. } => {
                self.scrub.report_damaged_block(height, &error);
                StoreError::Damaged { height }
            }
            other => other,
        })
    }
}

/// The `wrap` of [`TikvStore::open_wrapped`] that injects no faults.
fn unwrapped(keys: TikvKeys) -> Arc<dyn RemoteKeys> {
    Arc::new(keys)
}

/// The keys of all volumes of a validator.
fn validator_space(validator: &str, chain: &Space) -> Space {
    chain.subspace(&format!("v-{validator}"))
}

impl Drop for TikvStore {
    fn drop(&mut self) {
        self.signals.request(|requests| requests.is_dropped = true);
        self.index.abandon();
        self.workers.join();
        self.background.stop();
    }
}

impl StoreReader for TikvStore {
    read_from_index!();

    fn block_tree(&self) -> Arc<crate::BlockTree> {
        Arc::clone(&self.directory.block_tree)
    }

    fn pager(&self) -> Option<Arc<Pager>> {
        Some(Arc::clone(&self.pager))
    }

    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.read_if_trusted(height, || {
            let read_ahead_to =
                backfill::last_in_sequence(&self.index, height, self.index.height());
            self.blocks.block(height, read_ahead_to).map(Some)
        })
    }

    fn written_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        if height <= self.index.height() {
            return self.block(height);
        }
        Ok(self.later_block(height)?.map(Arc::new))
    }

    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        // A distrusted block has a correct header.
        self.read_if_stored(height, || self.blocks.header(height).map(Some))
    }

    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        self.read_if_trusted(place.height, || self.blocks.transaction(place))
    }

    fn prefetch(&self, places: &[Place]) {
        let _scope = paged::rehearse(self, places, |place| self.transaction(**place));
    }

    fn pruned_to(&self) -> Height {
        self.tikv.keyring.pruned_to()
    }

    fn unavailable_because(&self) -> Option<String> {
        if let Some(why) = self.tikv.unavailable_because()
            && self.committer.waits_for_tikv()
        {
            return Some(why);
        }
        self.index.complete_index().err().map(|error| error.to_string())
    }
}

impl StoreWriter for TikvStore {
    /// The new hash survives a restart only after the next commit, which writes it into the tip in TiKV. A start takes
    /// the hash from that tip and not from the index, so after an earlier restart the past is computed again.
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        self.index.set_past(state)
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        if planted!(ReplayedRecoveryEndsLoss) && is_recovery(&block.header) {
            self.abandon_lost_blocks()?;
        }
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
    fn unloaded_filter_bytes(&self) -> u64 {
        self.index.index().unloaded_filter_bytes()
    }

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
        self.tikv.write_empty_note(&self.directory.join(DIVERGENCE_NOTE));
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
            // If another thread has stored or pruned the block meanwhile, `backfill` returns 0, and it is skipped.
            let repaired = if self.absent_heights().contains(&first.header.height) {
                self.backfill(blocks)?.max(1)
            } else {
                self.replace_block(first)?;
                1
            };
            blocks = &blocks[repaired..];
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
        self.blocks.distrust(height);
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

    fn write_resume_point(&self, resume_point: ResumePoint) -> Result<Ticket, StoreError> {
        self.save_resume_point(resume_point)
    }

    fn publish_resume_point(&self, ticket: &Ticket, tickets: Vec<u8>) -> Result<(), StoreError> {
        self.publish(ticket, tickets)
    }

    fn withdraw_resume_points(&self) -> Result<(), StoreError> {
        self.withdraw()
    }

    fn abandon_lost_blocks(&self) -> Result<(), StoreError> {
        self.signals.retry(|| self.highest.abandon(&self.tikv, &self.tip()))
    }

    /// Nothing more is prunable if a size that is not in memory cannot be read, as while TiKV is unreachable.
    fn prune_height_for(&self, bytes: u64) -> Height {
        self.newest_blocks_within(bytes).map_or_else(|_| self.pruned_to(), |newest| newest.after)
    }

    /// 0 if a size that is not in memory cannot be read, as while TiKV is unreachable.
    fn block_bytes(&self) -> u64 {
        self.newest_blocks_within(u64::MAX).map_or(0, |newest| newest.bytes)
    }
}

impl Snapshots for TikvStore {
    fn output_count(&self) -> u64 {
        self.index.output_count()
    }

    fn chunk(&self, height: Height, range: IdRange) -> Result<Option<Vec<u8>>, StoreError> {
        self.index.chunk(height, range)
    }

    fn wait_for_chunk(&self, height: Height, range: IdRange) {
        self.index.wait_for_chunk(height, range);
    }

    fn unfinished(&self) -> Option<crate::UnfinishedSnapshot> {
        self.index.unfinished()
    }

    fn discard_unfinished(&self) {
        self.index.discard_unfinished();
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
        let absent = self.absent_heights();
        if absent.is_empty() { None } else { Some(absent.start) }
    }

    fn absent_count(&self) -> usize {
        let absent = self.absent_heights();
        absent.end.0.saturating_sub(absent.start.0) as usize
    }
}

impl Store for TikvStore {
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self)
    }

    fn status(&self) -> StoreStatus {
        let tail = self.tikv.tail.size();
        let tikv = TikvStatus {
            unreachable_because: self.tikv.unavailable_because(),
            tail_blocks: tail.blocks,
            tail_bytes: tail.bytes,
            tail_age: tail.age,
            lost_to: self.lost_to,
            highest_stored: self.highest.height_above(&self.tip()),
            files: self.pager.usage(),
        };
        StoreStatus { name: Some("tikv"), change: None, tikv: Some(tikv) }
    }

    fn interrupt(&self) {
        self.tikv.close();
        self.index.interrupt();
        self.signals.request(|requests| requests.is_interrupted = true);
    }

    fn stop(&self) {
        self.signals.request(|requests| requests.is_stopping = true);
        self.index.stop();
        self.workers.join();
        self.background.stop();
        // The next start moves what is left.
        let since_stop = Stopwatch::start();
        let has_time =
            || !self.signals.requests().is_interrupted || since_stop.elapsed() < LAST_MOVE_WITHIN;
        while self.tikv.tail.first().is_some() && has_time() && self.mover.move_batch().is_ok() {}
        self.mover.raise_due_watermark();
    }
}
