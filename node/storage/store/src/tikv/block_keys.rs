//! The blocks in TiKV: reads, a cache in front of them, and the blocks that have to come from a peer.

use std::{
    borrow::Cow,
    collections::{BTreeSet, HashMap, VecDeque},
    sync::Arc,
};

use cairn_ledger::{
    block::{self, Block, Header, Place},
    genesis::Genesis,
    ids::Height,
};
use cairn_tikv::{Pair, TreeKey};
use parking_lot::{Mutex, MutexGuard, RwLock};

use super::{
    authenticated::AuthenticatedKeys,
    batch::ReadAhead,
    families::{
        block_rows,
        blocks::{self, PIECE_BYTES, PIECES_MAX},
        ends::{self, Ends},
    },
    keyring::{BlockVersion, ENCRYPTED, Keyring},
};
use crate::{DamageCounts, StoreError, block_cache::BlockCache, rows::Rows};

/// The maximum number of damaged blocks that are recorded. Others are found after these have been
/// repaired.
const DAMAGED_MAX: usize = 1024;
/// The number of readers that can go through the blocks in batches at the same time. Each takes up to a MiB.
const READERS_MAX: usize = 6;

/// The blocks of one validator. Keys above the pinned tip are no blocks, so readers compare a height
/// with the tip first.
pub(super) struct BlockKeys {
    genesis: Arc<Genesis>,
    tikv: Arc<AuthenticatedKeys>,
    /// Held from reading a block until writing it again, so that no erased data returns.
    pub(super) rewriting: Mutex<()>,
    /// Readers share it, so that the version of a block stays in TiKV until they have read and cached it.
    versions: RwLock<()>,
    recent: Mutex<BlockCache>,
    /// Where the latest reads have ended, the oldest first.
    readers: Mutex<VecDeque<ReadAhead>>,
    /// Readable blocks with a false mark of erasure.
    pub(super) distrusted: Mutex<BTreeSet<Height>>,
    /// Blocks that could not be read.
    damaged: Mutex<BTreeSet<Height>>,
    counts: Mutex<DamageCounts>,
}

impl BlockKeys {
    pub(super) fn new(genesis: Arc<Genesis>, tikv: Arc<AuthenticatedKeys>) -> Self {
        let (rewriting, versions, recent, readers, distrusted, damaged, counts) =
            Default::default();
        Self { genesis, tikv, rewriting, versions, recent, readers, distrusted, damaged, counts }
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
    /// itself. `known` has the rows that came with the block, if all did. The caller holds [`BlockKeys::rewriting`].
    pub(super) fn wrong_pairs(
        &self,
        block: &Block,
        known: Option<&HashMap<Vec<u8>, Vec<u8>>>,
    ) -> Result<Vec<Pair>, StoreError> {
        let version = self.tikv.keyring.version(block.header.height)?;
        let mut pairs = self.pairs_of(version, block);
        let found = match known {
            Some(rows) => Cow::Borrowed(rows),
            None => Cow::Owned(self.tikv.get_authentic(keys_of(&pairs))?),
        };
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

    /// Writes the copies of a peer. The caller holds [`BlockKeys::rewriting`].
    pub(super) fn write_copies(&self, blocks: &[Block]) -> Result<(), StoreError> {
        for block in blocks {
            self.tikv.keyring.renew_damaged_part(block.header.height)?;
        }
        // The stored block may have other bytes, which its key must no longer open.
        let (rekeyed, others): (Vec<_>, Vec<_>) = blocks.iter().partition(|block| {
            block.marks().next().is_some() || self.distrusted.lock().contains(&block.header.height)
        });
        self.switch_to(&self.write_versions(&rekeyed)?)?;
        let mut pairs = Vec::new();
        for block in others {
            pairs.extend(self.pairs(block)?);
        }
        if pairs.is_empty() { Ok(()) } else { self.tikv.put_each(pairs) }
    }

    /// Writes blocks under new keys. They count after [`BlockKeys::switch_to`].
    pub(super) fn write_versions(
        &self,
        blocks: &[&Block],
    ) -> Result<Vec<(Height, TreeKey)>, StoreError> {
        if blocks.is_empty() {
            return Ok(Vec::new());
        }
        let mut versions = Vec::new();
        let mut pairs = Vec::new();
        for block in blocks {
            let key = TreeKey::replacement(cairn_base::clock::random());
            pairs.extend(self.pairs_of(BlockVersion(key), block));
            versions.push((block.header.height, key));
        }
        let keys = keys_of(&pairs);
        self.tikv.put_each(pairs)?;
        // The only other copy is about to become unreadable.
        if keys.len() != self.tikv.get_authentic(keys)?.len() {
            return Err(StoreError::Unreachable("TiKV has lost a part of a write".to_owned()));
        }
        Ok(versions)
    }

    pub(super) fn switch_to(&self, versions: &[(Height, TreeKey)]) -> Result<(), StoreError> {
        if versions.is_empty() {
            return Ok(());
        }
        self.change_keys(|keyring| keyring.replace(versions))
    }

    pub(super) fn forget_through(&self, to: Height) -> Result<(), StoreError> {
        self.change_keys(|keyring| keyring.remove_through(to))
    }

    /// Completes a change of keys that has failed. The caller holds [`BlockKeys::rewriting`].
    pub(super) fn settle_keys(&self) -> Result<(), StoreError> {
        if self.tikv.keyring.is_uncertain() { self.change_keys(Keyring::settle) } else { Ok(()) }
    }

    /// Reads go on while the files are written. Afterwards no reader has an earlier key, or a block that it has opened.
    fn change_keys(
        &self,
        change: impl FnOnce(&Keyring) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let changed = change(&self.tikv.keyring);
        let _no_readers = self.versions.write();
        *self.recent.lock() = BlockCache::default();
        self.readers.lock().clear();
        changed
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
        let ends = keys.iter().map(|key| Ends::decode(found.get(key)?).ok());
        Ok(ends.map(|ends| ends.map_or(0, |it| it.bytes())).collect())
    }

    /// Those rows of a block that exist.
    fn get(
        &self,
        version: BlockVersion,
        keys: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<HashMap<Vec<u8>, Vec<u8>>, StoreError> {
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
        Rows::from_block(block).map_err(|what| StoreError::Corrupt {
            path: self.tikv.name().to_owned(),
            at: height.0,
            what: format!("block {height} {what}"),
        })
    }

    /// For a reader that continues where it has ended, it reads ahead up to `last`.
    pub(super) fn block(
        &self,
        height: Height,
        last: Height,
    ) -> Result<Option<Arc<Block>>, StoreError> {
        if let Some(block) = self.recent.lock().get(height) {
            return Ok(Some(block));
        }
        let _version = self.versions.read();
        let mut readers = self.readers.lock();
        let distances = readers.iter().map(|it| it.distance_to(height)).enumerate();
        let nearest = distances.filter_map(|(at, distance)| Some((distance?, at))).min();
        let reader = nearest.and_then(|(_, at)| readers.remove(at));
        drop(readers);
        let last = if reader.is_some() { last } else { height };
        let mut reader = reader.unwrap_or_default();
        let block = Arc::new(reader.block(&self.tikv, &self.genesis, height, last)?);
        let mut readers = self.readers.lock();
        if readers.len() >= READERS_MAX {
            readers.pop_front();
        }
        readers.push_back(reader);
        drop(readers);
        self.cache(&block);
        Ok(Some(block))
    }

    pub(super) fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        if let Some(block) = self.recent.lock().get(height) {
            return Ok(Some(block.header.clone()));
        }
        let _version = self.versions.read();
        let key = blocks::key(height, 0);
        let Some(value) = self.get(self.tikv.keyring.version(height)?, [key.clone()])?.remove(&key)
        else {
            return Err(self.tikv.damaged(&key, "a block is not there"));
        };
        let front = blocks::decode(&value).and_then(|(_, piece)| block::front(&piece));
        Ok(Some(front.map_err(self.tikv.malformed(&key))?))
    }

    pub(super) fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        if let Some(block) = self.recent.lock().get(place.height) {
            return Ok(block.body.get(place.index as usize).cloned());
        }
        let _version = self.versions.read();
        let key = ends::key(place.height);
        let version = self.tikv.keyring.version(place.height)?;
        let Some(value) = self.get(version, [key.clone()])?.remove(&key) else {
            return Err(self.tikv.damaged(&key, "the ends of a block are not there"));
        };
        let ends = Ends::decode(&value).map_err(self.tikv.malformed(&key))?;
        let Some(part) = ends.of(place.index) else { return Ok(None) };
        let mut bytes = Vec::with_capacity(part.len());
        let numbers = part.start / PIECE_BYTES..part.end.div_ceil(PIECE_BYTES);
        let number = |number| u16::try_from(number).unwrap_or(u16::MAX);
        let keys = numbers.clone().map(|at| blocks::key(place.height, number(at)));
        let found = self.get(version, keys)?;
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
        decode_block(&bytes, height, genesis)
            .map_err(|what| self.damaged(&blocks::key(height, 0), what))
    }
}

/// The checks of [`AuthenticatedKeys::block`]. The error says what is wrong.
pub(super) fn decode_block(
    bytes: &[u8],
    height: Height,
    genesis: &Genesis,
) -> Result<Block, String> {
    let block = Block::decode(bytes, genesis.validators().len()).map_err(|it| it.to_string())?;
    if block.header.height != height || block.header.chain != genesis.chain() {
        return Err("it holds a block of another height or chain".to_owned());
    }
    if block.header.federation.is_none() {
        let verified = block.certificate.verify_by(genesis.set());
        verified.map_err(|error| format!("its certificate proves nothing: {error}"))?;
    }
    Ok(block)
}

fn keys_of(pairs: &[Pair]) -> Vec<Vec<u8>> {
    pairs.iter().map(|(key, _)| key.clone()).collect()
}
