//! The blocks in TiKV: reads with a cache in front of them, rewrites under new keys, and the blocks that
//! have to come from a peer.
//!
//! A block is cut into [pieces](super::families::blocks), which its key in the [keyring](super::keyring) encrypts. A
//! rewrite stores a new *version* of the block under a new key. A *damaged* block cannot be read. A *distrusted*
//! block can, but one of its transactions is marked as erased without proof. A peer supplies both again.

mod parts;

use std::{
    borrow::Cow,
    collections::{BTreeSet, HashMap, VecDeque},
    sync::Arc,
};

use cairn_ledger::{block::Block, genesis::Genesis, ids::Height};
use cairn_tikv::{Pair, TreeKey};
use parking_lot::{Mutex, MutexGuard, RwLock};

use self::parts::LentParts;
pub(crate) use self::parts::{BlockPart, BlockParts};
use super::{
    authenticated::AuthenticatedKeys,
    batch::ReadAhead,
    families::{
        block_rows, blocks,
        ends::{self, TransactionEnds},
    },
    keyring::{BlockKey, BlockVersion, ENCRYPTED, Keyring},
};
use crate::{DamageCounts, StoreError, block_cache::BlockCache, rows::Rows};

/// The maximum number of damaged blocks that are recorded. Others are found after these have been
/// repaired.
const DAMAGED_MAX: usize = 1024;
/// The number of readers that can go through the blocks in batches at the same time. Each takes up to a MiB.
const READERS_MAX: usize = 6;

/// The blocks of one validator. Keys above the pinned tip are no blocks, so readers compare a height
/// with the tip first.
pub(crate) struct RemoteBlocks {
    genesis: Arc<Genesis>,
    tikv: Arc<AuthenticatedKeys>,
    /// Held from reading a block until writing it again, so that no erased data returns.
    pub(super) rewriting: Mutex<()>,
    /// Readers share this lock, so that the version of a block stays in TiKV until they have read and cached it.
    reading: RwLock<()>,
    cache: Mutex<BlockCache>,
    /// Where the latest reads have ended, with the blocks that they have read ahead. The oldest comes first.
    readers: Mutex<VecDeque<ReadAhead>>,
    lent: LentParts,
    /// Readable blocks with a false mark of erasure.
    distrusted: Mutex<BTreeSet<Height>>,
    /// Blocks that could not be read.
    damaged: Mutex<BTreeSet<Height>>,
    counts: Mutex<DamageCounts>,
}

impl RemoteBlocks {
    pub(super) fn new(genesis: Arc<Genesis>, tikv: Arc<AuthenticatedKeys>) -> Self {
        Self {
            genesis,
            tikv,
            rewriting: Mutex::default(),
            reading: RwLock::default(),
            cache: Mutex::default(),
            readers: Mutex::default(),
            lent: LentParts::default(),
            distrusted: Mutex::default(),
            damaged: Mutex::default(),
            counts: Mutex::default(),
        }
    }

    pub(super) fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    pub(super) fn cache(&self, block: &Arc<Block>) {
        self.cache.lock().put(Arc::clone(block));
    }

    /// Reads a block. For a reader that continues where it has ended, it reads ahead up to `last`.
    pub(super) fn block(&self, height: Height, last: Height) -> Result<Arc<Block>, StoreError> {
        if let Some(block) = self.cache.lock().get(height) {
            return Ok(block);
        }
        let _reading = self.reading.read();
        let reader = self.take_nearest_reader(height);
        // A read that continues no earlier read may be a single lookup, so it reads nothing ahead.
        let last = if reader.is_some() { last } else { height };
        let mut reader = reader.unwrap_or_default();
        let block = Arc::new(reader.read_block(&self.tikv, &self.genesis, height, last)?);
        self.keep_reader(reader);
        self.cache(&block);
        Ok(block)
    }

    /// Removes the reader that has stopped closest before a height, if any is close.
    fn take_nearest_reader(&self, height: Height) -> Option<ReadAhead> {
        let mut readers = self.readers.lock();
        let (_distance, index) = readers
            .iter()
            .enumerate()
            .filter_map(|(index, reader)| Some((reader.distance_to(height)?, index)))
            .min()?;
        readers.remove(index)
    }

    fn keep_reader(&self, reader: ReadAhead) {
        let mut readers = self.readers.lock();
        if readers.len() >= READERS_MAX {
            readers.pop_front();
        }
        readers.push_back(reader);
        assert!(readers.len() <= READERS_MAX, "the readers are within their limit");
    }

    /// Reads a block from TiKV, and leaves the cache alone. It does not take [`RemoteBlocks::reading`], so only a
    /// caller that holds [`RemoteBlocks::rewriting`] is sure that the version stays in TiKV meanwhile.
    pub(super) fn read_uncached(&self, height: Height) -> Result<Block, StoreError> {
        self.tikv.read_block(height, &self.genesis)
    }

    /// The bytes of blocks up to the end of their transactions; 0 for a missing or damaged block.
    pub(super) fn read_sizes(
        &self,
        heights: impl Iterator<Item = Height>,
    ) -> Result<Vec<u64>, StoreError> {
        let _reading = self.reading.read();
        let mut keys = Vec::new();
        for height in heights {
            keys.push(self.tikv.keyring.version(height)?.key(&ends::key(height)));
        }
        let values = self.tikv.get_authentic(keys.clone())?;
        let size = |key: &Vec<u8>| Some(TransactionEnds::decode(values.get(key)?).ok()?.bytes());
        Ok(keys.iter().map(|key| size(key).unwrap_or(0)).collect())
    }

    /// The rows of a certified block for the index. Invalid content is damage.
    pub(super) fn parse_rows(&self, block: &Block) -> Result<Rows, StoreError> {
        let height = block.header.height;
        Rows::from_block(block).map_err(|what| StoreError::Corrupt {
            path: self.tikv.name().to_owned(),
            at: height.0,
            what: format!("block {height} {what}"),
        })
    }

    /// The keys and values that store a block under its current key.
    pub(super) fn encode_pairs(&self, block: &Block) -> Result<Vec<Pair>, StoreError> {
        Ok(self.encode_version(self.tikv.keyring.version(block.header.height)?, block))
    }

    fn encode_version(&self, version: BlockVersion, block: &Block) -> Vec<Pair> {
        let rows = block_rows(block, self.genesis.validators().len());
        rows.into_iter().map(|row| version.to_stored(&block.header, row)).collect()
    }

    /// The pairs of a block that TiKV lacks or has with other content. Writing only these repairs the block.
    /// `batch_rows` are the rows of the batch in which the block was read; without them, its rows are read from TiKV.
    /// The caller holds [`RemoteBlocks::rewriting`].
    pub(super) fn find_wrong_pairs(
        &self,
        block: &Block,
        batch_rows: Option<&HashMap<Vec<u8>, Vec<u8>>>,
    ) -> Result<Vec<Pair>, StoreError> {
        let version = self.tikv.keyring.version(block.header.height)?;
        let mut pairs = self.encode_version(version, block);
        let stored = match batch_rows {
            Some(rows) => Cow::Borrowed(rows),
            None => Cow::Owned(self.tikv.get_authentic(keys_of(&pairs))?),
        };
        pairs.retain(|(key, expected)| match stored.get(key) {
            Some(actual) => actual != expected && !is_same_piece(version, key, actual, expected),
            None => true,
        });
        Ok(pairs)
    }

    /// Writes blocks that a peer has sent. The caller holds [`RemoteBlocks::rewriting`].
    pub(super) fn write_peer_copies(&self, blocks: &[Block]) -> Result<(), StoreError> {
        for block in blocks {
            self.tikv.keyring.renew_damaged_part(block.header.height)?;
        }
        // The copy of an erased or distrusted block may differ from the stored block. It gets a new key, so that the
        // stored bytes become unreadable. A version in clear stays readable until an erasure or a pruning deletes it.
        let (with_new_key, with_old_key): (Vec<_>, Vec<_>) = blocks.iter().partition(|block| {
            block.marks().next().is_some() || self.is_distrusted(block.header.height)
        });
        let new_keys = self.write_with_new_keys(&with_new_key)?;
        self.switch_keys(&new_keys)?;
        let mut pairs = Vec::new();
        for block in with_old_key {
            pairs.extend(self.encode_pairs(block)?);
        }
        if pairs.is_empty() { Ok(()) } else { self.tikv.put_each(pairs) }
    }

    /// Writes new versions of blocks, and returns their keys. The versions count after
    /// [`RemoteBlocks::switch_keys`].
    pub(super) fn write_with_new_keys(
        &self,
        blocks: &[&Block],
    ) -> Result<Vec<BlockKey>, StoreError> {
        if blocks.is_empty() {
            return Ok(Vec::new());
        }
        let mut new_keys = Vec::new();
        let mut pairs = Vec::new();
        for block in blocks {
            let key = TreeKey::replacement(cairn_base::clock::random());
            pairs.extend(self.encode_version(BlockVersion(key), block));
            new_keys.push(BlockKey { height: block.header.height, key });
        }
        let written_keys = keys_of(&pairs);
        self.tikv.put_each(pairs)?;
        // The write is read back, because the only other copy is about to become unreadable.
        if written_keys.len() != self.tikv.get_authentic(written_keys)?.len() {
            return Err(StoreError::Unreachable("TiKV has lost a part of a write".to_owned()));
        }
        Ok(new_keys)
    }

    /// Commits new versions of blocks, and destroys the keys of their old versions.
    pub(super) fn switch_keys(&self, new_keys: &[BlockKey]) -> Result<(), StoreError> {
        if new_keys.is_empty() {
            return Ok(());
        }
        self.change_keys(|keyring| keyring.replace(new_keys))
    }

    pub(super) fn destroy_keys_through(&self, height: Height) -> Result<(), StoreError> {
        self.change_keys(|keyring| keyring.remove_through(height))
    }

    /// The caller holds [`RemoteBlocks::rewriting`].
    pub(super) fn complete_failed_key_change(&self) -> Result<(), StoreError> {
        if !self.tikv.keyring.is_uncertain() {
            return Ok(());
        }
        self.change_keys(Keyring::complete_failed_change)
    }

    /// Changes the keyring. Reads go on while its files are written. Afterwards no reader has an earlier key, and no
    /// cache has a block that such a key has decrypted. The caches are cleared after an error too, because some keys
    /// may have been replaced.
    fn change_keys(
        &self,
        change: impl FnOnce(&Keyring) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let changed = change(&self.tikv.keyring);
        let _no_readers = self.reading.write();
        *self.cache.lock() = BlockCache::default();
        self.readers.lock().clear();
        self.lent.clear();
        changed
    }

    /// Records that a block must come from a peer. Returns false if that is known, or [`DAMAGED_MAX`] is reached.
    pub(super) fn mark_damaged(&self, height: Height) -> bool {
        let mut damaged = self.damaged.lock();
        damaged.len() < DAMAGED_MAX && damaged.insert(height)
    }

    /// Records that a readable block has a false mark of erasure.
    pub(super) fn distrust(&self, height: Height) {
        self.distrusted.lock().insert(height);
    }

    /// Records that a block is stored again.
    pub(super) fn mark_repaired(&self, height: Height) {
        let was_distrusted = self.distrusted.lock().remove(&height);
        let was_damaged = self.damaged.lock().remove(&height);
        if was_damaged || was_distrusted {
            self.counts.lock().repaired += 1;
        }
    }

    pub(super) fn is_damaged(&self, height: Height) -> bool {
        self.damaged.lock().contains(&height)
    }

    pub(super) fn is_distrusted(&self, height: Height) -> bool {
        self.distrusted.lock().contains(&height)
    }

    /// The damaged and distrusted blocks that are not pruned, in order.
    pub(super) fn damaged(&self) -> Vec<Height> {
        let union = &*self.damaged.lock() | &*self.distrusted.lock();
        union.range(self.tikv.keyring.pruned_to().next()..).copied().collect()
    }

    pub(super) fn counts(&self) -> MutexGuard<'_, DamageCounts> {
        self.counts.lock()
    }
}

/// Whether two stored values are the same piece, and both are encrypted or both clear. An earlier
/// version of Cairn has compressed the pieces that are packed now.
fn is_same_piece(version: BlockVersion, key: &[u8], actual: &[u8], expected: &[u8]) -> bool {
    let decode = |stored: &[u8]| {
        let (row_key, value) = version.to_row((key.to_vec(), stored.to_vec()))?;
        if !blocks::is_piece(&row_key) {
            return None;
        }
        blocks::decode_piece(&value).ok()
    };
    let Some(actual_piece) = decode(actual) else { return false };
    let is_encrypted = |stored: &[u8]| stored.starts_with(&[ENCRYPTED]);
    is_encrypted(actual) == is_encrypted(expected) && decode(expected) == Some(actual_piece)
}

fn keys_of(pairs: &[Pair]) -> Vec<Vec<u8>> {
    pairs.iter().map(|(key, _)| key.clone()).collect()
}
