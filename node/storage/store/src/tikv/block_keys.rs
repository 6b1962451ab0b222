//! The blocks in TiKV: reads, a cache in front of them, and the blocks that have to come from a peer.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use cairn_ledger::{
    block::{self, Block, Header, Place},
    genesis::Genesis,
    ids::Height,
};
use cairn_tikv::{KeyTree, Pair, TreeKey};
use parking_lot::{Mutex, MutexGuard, RwLock};

use super::{
    authenticated::AuthenticatedKeys,
    families::{
        block_rows,
        blocks::{self, PIECE_BYTES, PIECES_MAX},
        ends::{self, Ends},
    },
    keyring::{BlockVersion, ENCRYPTED},
};
use crate::{DamageCounts, StoreError, recent::Recent, rows::Rows};

/// The maximum number of damaged blocks that are recorded. Others are found after these have been
/// repaired.
const DAMAGED_MAX: usize = 1024;

/// The blocks of one validator. Keys above the pinned tip are no blocks, so readers compare a height
/// with the tip first.
pub(super) struct BlockKeys {
    genesis: Arc<Genesis>,
    tikv: Arc<AuthenticatedKeys>,
    /// Held from reading a block until writing it again, so that no erased data returns.
    pub(super) rewriting: Mutex<()>,
    /// Readers share it, so that the version of a block stays until they have read and cached it.
    versions: RwLock<()>,
    recent: Mutex<Recent>,
    /// Readable blocks with a false mark of erasure.
    pub(super) distrusted: Mutex<BTreeSet<Height>>,
    /// Blocks that could not be read.
    damaged: Mutex<BTreeSet<Height>>,
    counts: Mutex<DamageCounts>,
}

impl BlockKeys {
    pub(super) fn new(genesis: Arc<Genesis>, tikv: Arc<AuthenticatedKeys>) -> Self {
        let (rewriting, versions, recent, distrusted, damaged, counts) = Default::default();
        Self { genesis, tikv, rewriting, versions, recent, distrusted, damaged, counts }
    }

    pub(super) fn genesis(&self) -> &Genesis {
        &self.genesis
    }

    /// The keys and values that store a block.
    pub(super) fn pairs(&self, block: &Block) -> Result<Vec<Pair>, StoreError> {
        Ok(self.pairs_of(self.tikv.keyring.version(block.header.height)?, block))
    }

    fn pairs_of(&self, version: BlockVersion, block: &Block) -> Vec<Pair> {
        let pairs = block_rows(block, self.genesis.validators().len());
        pairs.into_iter().map(|pair| version.stored(&block.header, pair)).collect()
    }

    /// The [`BlockKeys::pairs`] that TiKV lacks or has with other content. Each can be written by
    /// itself. The caller holds [`BlockKeys::rewriting`].
    pub(super) fn wrong_pairs(&self, block: &Block) -> Result<Vec<Pair>, StoreError> {
        let version = self.tikv.keyring.version(block.header.height)?;
        let mut pairs = self.pairs_of(version, block);
        let found = self.tikv.get_authentic(pairs.iter().map(|(key, _)| key.clone()).collect())?;
        // An earlier version has stored the same piece as other bytes.
        let content = |key: &[u8], stored: &[u8]| {
            let row = version.row((key.to_vec(), stored.to_vec()));
            let (_, value) = row.filter(|(key, _)| blocks::is_piece(key))?;
            Some((stored.starts_with(&[ENCRYPTED]), blocks::decode(&value).ok()?))
        };
        pairs.retain(|(key, value)| {
            let Some(stored) = found.get(key) else { return true };
            stored != value && content(key, stored).is_none_or(|it| Some(it) != content(key, value))
        });
        Ok(pairs)
    }

    /// Writes the copy of a peer. The caller holds [`BlockKeys::rewriting`].
    pub(super) fn write_copy(&self, block: &Block) -> Result<(), StoreError> {
        let height = block.header.height;
        // The stored block may have other bytes, which its key must no longer open.
        if block.marks().next().is_some() || self.distrusted.lock().contains(&height) {
            return self.switch_to(&[(height, self.write_version(block)?)]);
        }
        self.tikv.put_each(self.pairs(block)?)
    }

    /// Writes a block under a new key. It counts after [`BlockKeys::switch_to`].
    pub(super) fn write_version(&self, block: &Block) -> Result<TreeKey, StoreError> {
        let key = TreeKey::replacement(cairn_base::clock::random());
        let pairs = self.pairs_of(BlockVersion(key), block);
        let keys: Vec<_> = pairs.iter().map(|(key, _)| key.clone()).collect();
        self.tikv.put_each(pairs)?;
        // The only other copy is about to become unreadable.
        if keys.len() != self.tikv.get_authentic(keys)?.len() {
            return Err(StoreError::Unreachable("TiKV has lost a part of a write".to_owned()));
        }
        Ok(key)
    }

    pub(super) fn switch_to(&self, versions: &[(Height, TreeKey)]) -> Result<(), StoreError> {
        if versions.is_empty() {
            return Ok(());
        }
        self.change_keys(|tree| {
            versions.iter().for_each(|(height, key)| tree.replace(height.0, *key))
        })
    }

    pub(super) fn forget_through(&self, to: Height) -> Result<(), StoreError> {
        self.change_keys(|tree| tree.remove_below(to.next().0))
    }

    fn change_keys(&self, change: impl FnOnce(&mut KeyTree)) -> Result<(), StoreError> {
        let _no_readers = self.versions.write();
        self.tikv.keyring.change(change)?;
        *self.recent.lock() = Recent::default();
        Ok(())
    }

    /// The bytes of blocks up to the end of their transactions; 0 for a damaged one.
    pub(super) fn sizes(
        &self,
        heights: impl Iterator<Item = Height>,
    ) -> Result<Vec<u64>, StoreError> {
        let _version = self.versions.read();
        let keys = heights.map(|it| Ok(self.tikv.keyring.version(it)?.key(&ends::key(it))));
        let keys = keys.collect::<Result<Vec<_>, StoreError>>()?;
        let found = self.tikv.get_authentic(keys.clone())?;
        let size = |it: Ends| it.first as u64 + it.ends.last().copied().map_or(0, u64::from);
        let ends = keys.iter().map(|key| Ends::decode(found.get(key)?).ok());
        Ok(ends.map(|ends| ends.map_or(0, size)).collect())
    }

    /// Those rows of a block that exist.
    fn get(
        &self,
        height: Height,
        keys: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<HashMap<Vec<u8>, Vec<u8>>, StoreError> {
        let version = self.tikv.keyring.version(height)?;
        let found = self.tikv.get_many(keys.into_iter().map(|key| version.key(&key)).collect())?;
        Ok(found.into_iter().filter_map(|pair| version.row(pair)).collect())
    }

    pub(super) fn cache(&self, block: &Arc<Block>) {
        self.recent.lock().put(Arc::clone(block));
    }

    /// Reads a block from TiKV, without the cache.
    pub(super) fn read(&self, height: Height) -> Result<Block, StoreError> {
        self.tikv.block(height, &self.genesis)
    }

    /// The rows of a certified block. Invalid content is damage.
    pub(super) fn rows(&self, block: &Block) -> Result<Rows, StoreError> {
        let height = block.header.height;
        Rows::replayed(block).map_err(|what| StoreError::Corrupt {
            path: self.tikv.name().to_owned(),
            at: height.0,
            what: format!("block {height} {what}"),
        })
    }

    pub(super) fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        if let Some(block) = self.recent.lock().get(height) {
            return Ok(Some(block));
        }
        let _version = self.versions.read();
        let block = Arc::new(self.read(height)?);
        self.cache(&block);
        Ok(Some(block))
    }

    pub(super) fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        if let Some(block) = self.recent.lock().get(height) {
            return Ok(Some(block.header.clone()));
        }
        let (_version, key) = (self.versions.read(), blocks::key(height, 0));
        let Some(value) = self.get(height, [key.clone()])?.remove(&key) else {
            return Err(self.tikv.damaged(&key, "a block is not there"));
        };
        let front = blocks::decode(&value).and_then(|(_, piece)| block::front(&piece));
        Ok(Some(front.map_err(self.tikv.malformed(&key))?))
    }

    pub(super) fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        if let Some(block) = self.recent.lock().get(place.height) {
            return Ok(block.body.get(place.index as usize).cloned());
        }
        let (_version, key) = (self.versions.read(), ends::key(place.height));
        let Some(value) = self.get(place.height, [key.clone()])?.remove(&key) else {
            return Err(self.tikv.damaged(&key, "the ends of a block are not there"));
        };
        let ends = Ends::decode(&value).map_err(self.tikv.malformed(&key))?;
        let Some(part) = ends.of(place.index) else { return Ok(None) };
        let mut bytes = Vec::with_capacity(part.len());
        let numbers = part.start / PIECE_BYTES..part.end.div_ceil(PIECE_BYTES);
        let number = |number| u16::try_from(number).unwrap_or(u16::MAX);
        let keys = numbers.clone().map(|at| blocks::key(place.height, number(at)));
        let found = self.get(place.height, keys)?;
        for at in numbers {
            let key = blocks::key(place.height, number(at));
            let piece = found.get(&key).and_then(|value| blocks::decode(value).ok());
            let start = part.start.saturating_sub(at * PIECE_BYTES);
            let end = part.end - at * PIECE_BYTES;
            let within = piece.and_then(|(_, mut piece)| {
                piece.truncate(end);
                (start <= piece.len()).then(|| piece.split_off(start))
            });
            let Some(within) = within else {
                return Err(self.tikv.damaged(&key, "a piece of a block is not there"));
            };
            bytes.extend(within);
        }
        if bytes.len() != part.len() {
            return Err(self.tikv.damaged(&key, "the ends of a block are not those of its pieces"));
        }
        Ok(Some(bytes.into()))
    }

    /// Records that a block must come from a peer. Returns whether that is new.
    pub(super) fn add_damaged(&self, height: Height) -> bool {
        let mut damaged = self.damaged.lock();
        damaged.len() < DAMAGED_MAX && damaged.insert(height)
    }

    /// Records that a block is stored again.
    pub(super) fn remove_damaged(&self, height: Height) {
        let was_distrusted = self.distrusted.lock().remove(&height);
        if self.damaged.lock().remove(&height) || was_distrusted {
            self.counts.lock().repaired += 1;
        }
    }

    pub(super) fn is_damaged(&self, height: Height) -> bool {
        self.damaged.lock().contains(&height)
    }

    pub(super) fn damaged(&self) -> Vec<Height> {
        let all = &*self.damaged.lock() | &*self.distrusted.lock();
        all.range(self.tikv.keyring.pruned_to().next()..).copied().collect()
    }

    pub(super) fn counts(&self) -> MutexGuard<'_, DamageCounts> {
        self.counts.lock()
    }
}

impl AuthenticatedKeys {
    /// The encoded form of a block.
    fn block_bytes(&self, height: Height) -> Result<Vec<u8>, StoreError> {
        let version = self.keyring.version(height)?;
        let pieces = self.scan(version.range(&blocks::range(height)), PIECES_MAX + 1, false)?;
        let pieces: Vec<_> = pieces.into_iter().filter_map(|pair| version.row(pair)).collect();
        blocks::join(&pieces, height).map_err(|missing| {
            self.damaged(&blocks::key(height, missing.0), "a piece of a block is not there")
        })
    }

    /// Reads a block, and verifies its height, and its certificate if the genesis names its validators.
    /// The keyed hashes prove that this validator wrote it, which it does only with certified blocks.
    pub(super) fn block(&self, height: Height, genesis: &Genesis) -> Result<Block, StoreError> {
        let bytes = self.block_bytes(height)?;
        let damaged = |what: String| self.damaged(&blocks::key(height, 0), what);
        let block = Block::decode(&bytes, genesis.validators().len())
            .map_err(|error| damaged(error.to_string()))?;
        if block.header.height != height || block.header.chain != genesis.chain() {
            return Err(damaged("it holds a block of another height or chain".to_owned()));
        }
        if block.header.federation.is_some() {
            return Ok(block);
        }
        let verified = block.certificate.verify(genesis);
        verified.map_err(|error| damaged(format!("its certificate proves nothing: {error}")))?;
        Ok(block)
    }
}
