//! Presents a pruned store and its backup as one store with all blocks.
//!
//! The backup is not trusted. A block from it is served only if
//!
//! * its id is in the store's [`cairn_store::BlockTree`], its transactions have its Merkle root, and its validators
//!   have signed its certificate;
//! * all erasures up to the store's last block are known. They must prove its marks, and are applied to it.
//!
//! Every other read of a dropped block fails with [`StoreError::Unreachable`]. Only readers get a [`TieredStore`]. The
//! chain and pruning use the pruned store itself, so they never wait for the backup.

mod classes;
mod erasures;
mod files;
mod gap;
mod recent;
mod store;
#[cfg(test)]
mod tests;
mod times;
mod tree_repair;
mod unreadable;

use std::{path::PathBuf, sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_history::History;
use cairn_ledger::{
    block::{Block, Header, Place},
    genesis::Genesis,
    ids::Height,
};
use cairn_store::{Located, Store, StoreError};
use parking_lot::Mutex;

use self::{
    erasures::{KnownErasures, may_hide_erasure},
    files::{CachedBlocks, Entry, Fault, Files},
    gap::Gap,
    recent::RecentTransactions,
    times::BlockTimes,
    unreadable::Failures,
};
pub use self::{
    tree_repair::TreeRepair,
    unreadable::{describe_damage, unreadable_by, unreadable_in},
};

/// How long [`TieredStore::fill`] works at a time.
const ROUND: Duration = Duration::from_millis(100);

/// How long a read may search the newest blocks for erasures.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(2);

/// What a [`TieredStore`] is made of.
pub struct TieredParts {
    /// The store that prunes.
    pub store: Arc<dyn Store>,
    /// The genesis of its chain.
    pub genesis: Arc<Genesis>,
    /// Its data directory, which gets the list of all erasures and the times of the blocks.
    pub data: PathBuf,
    /// Gives the validators of each height.
    pub history: Box<CurrentHistory>,
    /// The backup.
    pub backup: BackupAccess,
}

type CurrentHistory = dyn Fn() -> Option<Arc<History>> + Send + Sync;

/// Where the backup is, and how it is read.
pub struct BackupAccess {
    /// A directory, or the URL of a bucket.
    pub place: PathBuf,
    /// How long a read waits for a download. The download continues afterwards.
    pub timeout: Duration,
    /// How long reads fail at once after the download or the check of their file has failed.
    pub retry_after: Duration,
    /// The size of the unpacked blocks that stay in memory. The last download always stays, and so do the last
    /// transactions that were read, up to a quarter of this size.
    pub cache_bytes: usize,
    /// Gets the events for metrics and the log.
    pub on_event: Box<OnEvent>,
}

type OnEvent = dyn Fn(BackupEvent<'_>) + Send + Sync;

/// An event in the reading of a backup.
#[derive(Clone, Copy, Debug)]
pub enum BackupEvent<'a> {
    /// A dropped block was asked for. The result is `ok`, `unavailable` or `damaged`.
    Read(&'static str),
    /// So many bytes of a file were downloaded.
    Downloaded(u64),
    /// A download or a check has failed for this reason, which may name paths.
    Failed(&'a str),
}

/// A store that reads its dropped blocks from a backup. [`TieredStore::fill`] must be called regularly.
pub struct TieredStore {
    store: Arc<dyn Store>,
    genesis: Arc<Genesis>,
    history: Box<CurrentHistory>,
    files: Arc<Files>,
    erasures: KnownErasures,
    times: BlockTimes,
    recent: Mutex<RecentTransactions>,
    failures: Failures,
    /// The last damaged file that the search for erasures has met.
    gap: Mutex<Option<Gap>>,
}

impl TieredStore {
    /// Reads the list of erasures, and nothing of the backup.
    ///
    /// # Errors
    /// When the list may be intact, and cannot be opened now.
    pub fn new(parts: TieredParts) -> Result<Self, StoreError> {
        let TieredParts { store, genesis, data, history, backup } = parts;
        let erasures = KnownErasures::read(&data, &*store)?;
        let times = BlockTimes::in_directory(&data);
        let recent = Mutex::new(RecentTransactions::new(backup.cache_bytes / 4));
        let files = Arc::new(Files::new(backup, genesis.chain()));
        let failures = Failures::default();
        Ok(Self {
            store,
            genesis,
            history,
            files,
            erasures,
            times,
            recent,
            failures,
            gap: Mutex::default(),
        })
    }

    /// Searches the next blocks for erasures, and adds the dropped ones to the store's index if it lacks them.
    /// Returns whether more blocks are waiting.
    ///
    /// # Errors
    /// When a block cannot be read, or the index or the list cannot be written. The call may be repeated.
    pub fn fill(&self) -> Result<bool, StoreError> {
        self.files.evict_unused();
        if let Some(height) = self.failures.take_due() {
            // Only that read checks the marks, and it needs all erasures.
            let knows_erasures = self.erasures.read_to() >= self.store.pruned_to();
            let read = if knows_erasures { self.erased(height) } else { self.verified(height) };
            self.failures.note(height, read.err().as_ref());
        }
        self.erasures.save_if_due()?;
        let watch = Stopwatch::start();
        while watch.elapsed() < ROUND {
            // The index waits at a damaged block, and the search for erasures goes on.
            let unindexed =
                self.store.first_unindexed().filter(|it| !self.failures.is_damage_at(*it));
            let unread = self.erasures.read_to().next();
            let height = unindexed.map_or(unread, |it| it.min(unread));
            if height > self.store.tip().height {
                return Ok(false);
            }
            if unindexed != Some(height) {
                match self.pass_gap(height) {
                    Ok(true) => continue,
                    Ok(false) => {}
                    Err(error) => return gap::pause_if_not_ready(error).map(|()| true),
                }
            }
            let block = match self.store.block_to_follow(height) {
                Err(StoreError::Pruned { .. }) => {
                    let read = self.counted(height, self.verified(height));
                    if read.is_err() && height == unread && self.begin_gap(height) {
                        continue;
                    }
                    read?
                }
                read => read?,
            };
            if unindexed == Some(height) {
                self.store.index_pruned(&block)?;
            }
            self.erasures.add(&block)?;
            // This saves a second download. After a failure, the time is recorded later.
            let _ = self.times.put(&block.header);
        }
        Ok(true)
    }

    /// Compares the list of erasures with its checksums, and has [`Self::fill_times`] read all times again. Both are
    /// repaired from the backup.
    ///
    /// # Errors
    /// When the list is damaged, or cannot be read.
    pub fn scrub(&self) -> Result<(), StoreError> {
        self.times.check_all();
        self.erasures.scrub()
    }

    /// Which dropped blocks failed reads have shown to be unreadable, and why. It does not name the place.
    pub fn unreadable_because(&self) -> Option<String> {
        self.failures.describe(&self.files, self.store.pruned_to())
    }

    /// The last block that the store may drop, so that a restart needs no block of the backup to know all erasures
    /// and times. It saves both if that allows more of the blocks up to `wanted`.
    pub fn prunable_to(&self, wanted: Height) -> Height {
        // A store that joins never gets the blocks before its snapshot otherwise.
        let skipped = self.store.snapshot_height().map_or(0, |it| it.0.saturating_sub(1));
        self.erasures.save_for(wanted).min(self.save_times(wanted)).max(Height(skipped))
    }

    /// The header of a dropped block. Its id proves it, and no erasure changes it.
    fn dropped_header(&self, height: Height) -> Result<Header, StoreError> {
        let read = self.files.with_block(height).and_then(|file| {
            let header = self.files.header(&file, height)?;
            self.check_id(&file, height, &header).map(|()| header)
        });
        match read {
            // It does not show that the rest of a damaged block can be read.
            Ok(header) if self.failures.is_damage_at(height) => Ok(header),
            read => self.counted(height, read),
        }
    }

    /// The first dropped block that [`Self::fill`] has yet to read.
    fn first_unfilled(&self) -> Option<Height> {
        let unread = Some(self.erasures.read_to().next());
        let unread = unread.filter(|it| *it <= self.store.pruned_to());
        unread.into_iter().chain(self.store.first_unindexed()).min()
    }

    /// A dropped block without the data that the chain has erased.
    fn dropped_block(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.counted(height, self.erased(height))
    }

    /// The same, or else the node's own copy. That is served only if all erasures are known.
    fn dropped_block_or_copy(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.dropped_block(height).or_else(|error| {
            let mut copy =
                self.own_copy(height).filter(|_| self.catch_up().is_ok()).ok_or(error)?;
            self.erasures.of(&copy)?.set.apply(Arc::make_mut(&mut copy));
            Ok(copy)
        })
    }

    /// The copy of a block that changed the federation. It lacks the erasures of blocks that the node has skipped.
    fn own_copy(&self, height: Height) -> Option<Arc<Block>> {
        (self.history)()?.copy(height)
    }

    /// The open election at a place, from the node's own copy, so that a vote in it does not wait for the backup.
    fn open_election(&self, place: Place) -> Option<Arc<[u8]>> {
        let history = (self.history)()?;
        let wanted = Some(Located::Committed(place));
        let is_there = |id| self.store.locate(&id).is_ok_and(|found| found == wanted);
        let is_open = history.tip().record().elections().iter().any(|it| is_there(it.id));
        let mut copy = is_open.then(|| history.copy(place.height)).flatten()?;
        if let Ok(known) = self.erasures.of(&copy) {
            known.set.apply(Arc::make_mut(&mut copy));
        }
        copy.body.get(place.index as usize).cloned()
    }

    fn counted<T>(&self, height: Height, read: Result<T, Fault>) -> Result<T, StoreError> {
        self.failures.note(height, read.as_ref().err());
        self.files.report(BackupEvent::Read(match &read {
            Ok(_) => "ok",
            Err(Fault::Damaged | Fault::Missing) => "damaged",
            Err(_) => "unavailable",
        }));
        read.map_err(|fault| unreachable(height, &fault))
    }

    fn erased(&self, height: Height) -> Result<Arc<Block>, Fault> {
        self.catch_up()?;
        let file = self.files.with_block(height)?;
        // An erasure may have been committed during the download.
        self.catch_up()?;
        let mut entry = file.entry(height);
        let mut block = self.verify(&file, &mut entry, height)?;
        let unknown = |_| Fault::ErasuresUnknown(self.erasures.read_to().next());
        let applied = Some(self.erasures.count().map_err(unknown)?);
        if matches!(&*entry, Entry::Verified { erasures, .. } if *erasures == applied) {
            return Ok(block);
        }
        let known = self.erasures.of(&block).map_err(unknown)?;
        let false_mark = known.false_marks(&block).next();
        if let Some(mark) = false_mark {
            return Err(self.files.reject(&file, &mark.to_string()));
        }
        known.set.apply(Arc::make_mut(&mut block));
        *entry = Entry::Verified { block: Arc::clone(&block), erasures: applied };
        Ok(block)
    }

    /// A dropped block that may have erased data and false marks, and so must not be served.
    fn verified(&self, height: Height) -> Result<Arc<Block>, Fault> {
        let file = self.files.with_block(height)?;
        let mut entry = file.entry(height);
        self.verify(&file, &mut entry, height)
    }

    /// Decodes and checks a block, unless an earlier read has.
    fn verify(
        &self,
        file: &Arc<CachedBlocks>,
        entry: &mut Entry,
        height: Height,
    ) -> Result<Arc<Block>, Fault> {
        let whole = match &*entry {
            Entry::Verified { block, .. } => return Ok(Arc::clone(block)),
            Entry::Encoded { chain, certificate } => Block::join(chain, certificate),
        };
        let history = (self.history)().ok_or_else(|| Fault::Unchecked("it stops".to_owned()))?;
        let reject = |why: String| self.files.reject(file, &format!("block {height}: {why}"));
        let block = whole.and_then(|it| Block::decode(&it, self.genesis.validators().len()));
        let block = Arc::new(block.map_err(|error| reject(error.to_string()))?);
        self.check_id(file, height, &block.header)?;
        history.verify(&block).map_err(|error| reject(error.to_string()))?;
        if may_hide_erasure(&block) {
            return Err(reject("it lacks data that no erasure can cover".to_owned()));
        }
        *entry = Entry::Verified { block: Arc::clone(&block), erasures: None };
        Ok(block)
    }

    fn check_id(
        &self,
        file: &Arc<CachedBlocks>,
        height: Height,
        header: &Header,
    ) -> Result<(), Fault> {
        let own = self.store.block_tree().id(height).map_err(|error| {
            // It may name a path.
            self.files.report(BackupEvent::Failed(&error.to_string()));
            Fault::Unchecked("its log has the cause".to_owned())
        })?;
        let lost = || Fault::Unchecked("its file `block-tree` has yet to get the id".to_owned());
        if own.ok_or_else(lost)? == header.id() {
            return Ok(());
        }
        let why = format!("block {height}: this chain has another block at that height");
        Err(self.files.reject(file, &why))
    }

    /// Adds the erasures of the blocks that were committed since the last [`Self::fill`].
    fn catch_up(&self) -> Result<(), Fault> {
        let watch = Stopwatch::start();
        let tip = self.store.tip().height;
        loop {
            let next = self.erasures.read_to().next();
            if next > tip {
                return Ok(());
            }
            let added = self.store.block_to_follow(next).and_then(|it| self.erasures.add(&it));
            if added.is_err() || watch.elapsed() > CATCH_UP_WITHIN {
                return Err(Fault::ErasuresUnknown(next));
            }
        }
    }
}

fn unreachable(height: Height, fault: &Fault) -> StoreError {
    StoreError::Unreachable(format!("block {height} must come from the backup, {fault}"))
}
