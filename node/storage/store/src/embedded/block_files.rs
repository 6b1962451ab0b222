//! The stored blocks: the log, a cache in front of it, and the blocks that it lacks. Damage is
//! detected when a block is read, and the block is replaced by the copy of a peer.
//!
//! `embedded/damage.rs` lists the blocks that the log lacks, and [`writing`] stores the blocks above the tip.

mod writing;

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    genesis::Genesis,
    ids::{BlockId, ChainId, Height},
};
use parking_lot::{Mutex, MutexGuard};

use super::{
    damage::Damage,
    replay::{BlockReader, Decode},
    segments::{Log, pruned},
};
use crate::{
    Findings, Problem, StoreError, block_cache::BlockCache, certified, files::damaged_path,
    index::StoredBlocks, packed_block, pool, rows::ParsedBlock,
};

/// The blocks of one chain. A block is here shortly before it is part of the state, so readers compare its height with
/// the tip first. While it holds one of its own locks, it takes no lock of the index.
#[derive(Debug)]
pub(super) struct BlockFiles {
    genesis: Arc<Genesis>,
    directory: PathBuf,
    log: Log,
    recent: Mutex<BlockCache>,
    /// How often stored blocks have changed. A reader compares it before it caches a block, so that the cache never
    /// gets the earlier form of an erased one. It rises under the lock of `recent`.
    revision: AtomicU64,
    rewriting: Mutex<()>,
    damage: Mutex<Damage>,
    /// Whether another node may have a copy of a damaged block.
    pub(super) has_peers: bool,
    findings: Findings,
}

impl BlockFiles {
    pub(super) fn new(
        genesis: Arc<Genesis>,
        log: Log,
        damage: Damage,
        has_peers: bool,
        findings: Findings,
    ) -> Self {
        Self {
            genesis,
            directory: log.directory().to_owned(),
            log,
            recent: Mutex::default(),
            revision: AtomicU64::default(),
            rewriting: Mutex::default(),
            damage: Mutex::new(damage),
            has_peers,
            findings,
        }
    }

    pub(super) fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    pub(super) fn chain(&self) -> ChainId {
        self.genesis.chain()
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    pub(super) fn log(&self) -> &Log {
        &self.log
    }

    /// Reads blocks without the cache, and records no damage.
    pub(super) fn reader(&self) -> BlockReader<'_> {
        BlockReader { genesis: &self.genesis, directory: &self.directory, log: &self.log }
    }

    pub(super) fn damage(&self) -> MutexGuard<'_, Damage> {
        self.damage.lock()
    }

    /// Held while records are replaced, moved or dropped. Commits and reads do not need it.
    pub(super) fn rewriting(&self) -> MutexGuard<'_, ()> {
        self.rewriting.lock()
    }

    /// Records the last pruned block. The height falls when a snapshot is installed: the blocks above it that were
    /// pruned then become absent.
    pub(super) fn set_pruned(&self, to: Height) -> Result<(), StoreError> {
        let _rewriting = self.rewriting();
        pruned::write(&self.directory, to)?;
        let mut damage = self.damage();
        damage.absent.insert_all(to.next()..self.log.pruned_to().next());
        self.log.set_pruned(to);
        damage.forget_to(to);
        self.uncache(|height| height <= to);
        Ok(())
    }

    /// Writes the file `pruned` again if it is not as it was written. Returns its path then.
    pub(super) fn restore_pruned(&self) -> Result<Option<PathBuf>, StoreError> {
        let _rewriting = self.rewriting();
        pruned::write(&self.directory, self.log.pruned_to())
    }

    /// See [`crate::Maintenance::distrust`].
    pub(super) fn distrust(&self, height: Height) {
        let mut damage = self.damage();
        if self.log.kept().contains(&height) && !damage.absent.contains(height) {
            damage.add(height);
            damage.distrusted.insert(height);
            self.uncache(|cached| cached == height);
        }
    }

    fn check_trusted(&self, height: Height) -> Result<(), StoreError> {
        if self.damage().distrusted.contains(&height) {
            Err(StoreError::Damaged { height })
        } else {
            Ok(())
        }
    }

    /// Removes blocks from the cache after their records have changed.
    pub(super) fn uncache(&self, is_changed: impl Fn(Height) -> bool) {
        let mut recent = self.recent.lock();
        self.revision.fetch_add(1, Ordering::SeqCst);
        recent.remove_if(is_changed);
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision.load(Ordering::SeqCst)
    }

    /// Caches a block that is being committed.
    pub(super) fn cache_committed(&self, block: &Arc<Block>) {
        let evicted = self.recent.lock().put(Arc::clone(block));
        free_blocks(evicted);
    }

    /// Caches a block that was read at a revision. After a later revision it is dropped, because it may have been
    /// erased.
    pub(super) fn cache_read(&self, block: &Arc<Block>, revision: u64) {
        let mut recent = self.recent.lock();
        if revision != self.revision() {
            return;
        }
        let evicted = recent.put(Arc::clone(block));
        drop(recent);
        free_blocks(evicted);
    }

    pub(super) fn cached(&self, height: Height) -> Option<Arc<Block>> {
        self.recent.lock().get(height)
    }

    /// A cached block, or the stored one, decoded by `decode`.
    pub(super) fn block(
        &self,
        height: Height,
        decode: Decode,
    ) -> Result<Option<Arc<Block>>, StoreError> {
        if let Some(block) = self.cached(height) {
            return Ok(Some(block));
        }
        self.check_trusted(height)?;
        let block = self.track_damage(height, || self.reader().read(height, decode))?;
        Ok(block.map(Arc::new))
    }

    /// Reads a header without the cache. That of a [distrusted](Self::distrust) block can be read too.
    pub(super) fn read_header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        self.track_damage(height, || {
            self.log.record(height)?.map(|record| record.header()).transpose()
        })
    }

    /// Reads a transaction without the cache; `None` if there is none at that place.
    pub(super) fn read_transaction(
        &self,
        Place { height, index }: Place,
    ) -> Result<Option<Arc<[u8]>>, StoreError> {
        self.check_trusted(height)?;
        self.track_damage(height, || {
            let Some(record) = self.log.record(height)? else { return Ok(None) };
            record.transaction(index)
        })
    }

    /// Runs a read of a block or of a part of it. If that finds damage, the block is listed to be fetched from a peer.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] until it is repaired; [`StoreError::Unreachable`] while it is absent.
    pub(super) fn track_damage<T>(
        &self,
        height: Height,
        read: impl FnOnce() -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        {
            let absent = &self.damage.lock().absent;
            if absent.contains(height) {
                return Err(StoreError::Unreachable(crate::error::missing_history(absent.count())));
            }
        }
        read().map_err(|error| match error {
            StoreError::Corrupt { .. } => {
                self.report_damage(height, &error);
                StoreError::Damaged { height }
            }
            other => other,
        })
    }

    /// Lists a block as damaged. Of several consecutive damaged blocks only the first is logged. A block that was
    /// pruned meanwhile needs no repair.
    pub(super) fn report_damage(&self, height: Height, error: &StoreError) {
        let mut damage = self.damage.lock();
        if height <= self.log.pruned_to() || !damage.add(height) {
            return;
        }
        let path = damaged_path(error, &self.directory);
        if self.has_peers {
            tracing::warn!(target: "cairn_node::store::embedded", %error, height = height.0, "a stored block is damaged: it is fetched from a peer");
            self.findings.add(Problem::DamagedBlock(height), path, error);
        } else {
            tracing::error!(target: "cairn_node::store::embedded", %error, height = height.0, "a stored block is damaged, and there is no peer that has it");
            self.findings.add(Problem::DamagedOnlyCopy(height), path, error);
        }
    }

    /// Stores the copy of a peer in place of a damaged or absent block. Returns whether it was
    /// needed. `tip` reads the tip of the store.
    pub(super) fn repair(
        &self,
        block: &Block,
        tip: impl FnOnce() -> Tip,
    ) -> Result<bool, StoreError> {
        let height = block.header.height;
        if !self.lacks(height) {
            return Ok(false);
        }
        certified::check(block, &self.genesis)?;
        // The block must fit between its stored neighbours, as far as these can be read. Its certificate proves it in
        // any case. From protocol 2 on, that proof is the duty of the caller of `Maintenance::repair`.
        let tip = tip();
        // The caller knows the validators only up to the block after the tip.
        if height > tip.height.next() {
            return Err(StoreError::Unreachable(format!(
                "block {height} waits for the blocks before it"
            )));
        }
        let parent_height = Height(height.0 - 1);
        let stored_parent =
            self.read_header(parent_height).ok().flatten().map(|header| header.id());
        check_same_id(height, self.id_of(height, &tip), block.header.id())?;
        check_same_id(parent_height, stored_parent, block.header.parent)?;
        let payload = self.pack(block);
        let _rewriting = self.rewriting();
        // Another thread may have repaired or pruned the block during the checks.
        if !self.lacks(height) {
            return Ok(false);
        }
        self.replace(height, &payload)?;
        Ok(true)
    }

    fn pack(&self, block: &Block) -> Vec<u8> {
        packed_block::pack(block, self.genesis.validators().len())
    }

    /// Writes a new record of a block that is in the log. The caller holds [`Self::rewriting`].
    fn replace(&self, height: Height, payload: &[u8]) -> Result<(), StoreError> {
        self.log.write_again(height, payload)?;
        self.uncache(|cached| cached == height);
        self.damage.lock().remove(height);
        Ok(())
    }

    /// The id of a block according to the next block, if that can be read.
    fn id_of(&self, height: Height, tip: &Tip) -> Option<BlockId> {
        if height == tip.height {
            return Some(tip.block);
        }
        let next = self.read_header(height.next()).ok()??;
        Some(next.parent)
    }
}

/// Fails if a peer names another id for a block than the store does. `stored` is `None` if that cannot be read.
fn check_same_id(
    height: Height,
    stored: Option<BlockId>,
    of_peer: BlockId,
) -> Result<(), StoreError> {
    match stored {
        Some(stored) if stored != of_peer => {
            let alarm = "two blocks of one height are certified";
            tracing::error!(target: "cairn_node::store::embedded", alarm, height = height.0, block = %stored, "a peer has another block than was stored here");
            Err(StoreError::Foreign(format!("block {height}: {alarm}")))
        }
        _ => Ok(()),
    }
}

/// Frees blocks on another thread if they have many transactions, so that no commit waits for that.
fn free_blocks(blocks: Vec<Arc<Block>>) {
    pool::free(blocks.iter().map(|block| block.body.len()).sum(), blocks);
}

impl StoredBlocks for BlockFiles {
    fn read_rows(&self, height: Height) -> Result<ParsedBlock, StoreError> {
        // A distrusted block is read too. The index has nothing that an erasure removes, so a false mark of erasure
        // does not change the block's rows.
        self.track_damage(height, || self.reader().parse(height))
    }

    fn lacks(&self, height: Height) -> bool {
        self.damage.lock().lacks(height)
    }

    fn pruned_to(&self) -> Height {
        self.log.pruned_to()
    }
}
