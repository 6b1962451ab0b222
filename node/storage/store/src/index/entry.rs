//! An entry leads from a short key to a row. Different subjects may have the same key, so the row decides.
//!
//! A *subject* is what is looked up, such as a transaction's id, an output or an owner. Its key has only 48 or 64 bits.
//! Each kind of subject has its own [`Family`] of entries.

use std::{iter::Peekable, ops::RangeInclusive};

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, PublicKey, TransactionId},
};
use xxhash_rust::xxh3::xxh3_64;

use crate::StoreError;

/// What the key of an entry stands for.
///
/// The order of the variants matters. A run's file stores the families in this order. And a memtable has hash tables
/// for the first three, which must be those with [point lookups](Self::has_point_lookups).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Family {
    /// The id of a committed transaction.
    Transactions,
    /// A spent output, or the key of an entry of the registry.
    Spenders,
    /// The id of a refused transaction.
    Refusals,
    /// The asset of a transfer.
    Assets,
    /// An owner of an output.
    Owners,
    /// The height of a block.
    Blocks,
}

impl Family {
    pub(super) const ALL: [Self; 6] = [
        Self::Transactions,
        Self::Spenders,
        Self::Refusals,
        Self::Assets,
        Self::Owners,
        Self::Blocks,
    ];

    /// Whether single keys are looked up in this family. Most of those keys do not exist, so the family has a hash
    /// table in each memtable, and a filter in each run that is not too large for one.
    pub(super) fn has_point_lookups(self) -> bool {
        matches!(self, Self::Transactions | Self::Spenders | Self::Refusals)
    }
}

/// Entries sort by key, and then in the order of the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) key: u64,
    /// See [`position`].
    pub(super) position: u64,
    /// The offset of the row in its file.
    pub(super) row: u64,
}

/// The part of an entry by which it is searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SortKey {
    pub(super) key: u64,
    pub(super) position: u64,
}

/// The value of a parameter `backwards` that selects ascending order.
pub(super) const FORWARDS: bool = false;

/// Selects consecutive entries.
pub(super) type Bounds = RangeInclusive<SortKey>;

/// Selects all entries of these keys.
pub(super) fn key_bounds(keys: RangeInclusive<u64>) -> Bounds {
    SortKey { key: *keys.start(), position: 0 }..=SortKey { key: *keys.end(), position: u64::MAX }
}

/// Selects the entries of one key at these positions.
pub(super) fn position_bounds(key: u64, positions: RangeInclusive<u64>) -> Bounds {
    SortKey { key, position: *positions.start() }..=SortKey { key, position: *positions.end() }
}

/// The low bits of a position are the index in the block, and the others the height.
const INDEX_BITS: u32 = 24;
const INDEX_MAX: u32 = (1 << INDEX_BITS) - 1;

/// A place as one number that sorts in the order of the chain. Heights and indexes that do not fit are clamped, because
/// bounds of a search may be `u64::MAX` or `u32::MAX`.
pub(super) fn position(Place { height, index }: Place) -> u64 {
    height.0.min(u64::MAX >> INDEX_BITS) << INDEX_BITS | u64::from(index.min(INDEX_MAX))
}

/// The positions in a range of blocks.
pub(super) fn positions(heights: RangeInclusive<Height>) -> RangeInclusive<u64> {
    let first = position(Place { height: *heights.start(), index: 0 });
    first..=position(Place { height: *heights.end(), index: INDEX_MAX })
}

impl Entry {
    pub(super) fn place(&self) -> Place {
        let height = Height(self.position >> INDEX_BITS);
        Place { height, index: self.position as u32 & INDEX_MAX }
    }

    pub(super) fn sort_key(&self) -> SortKey {
        SortKey { key: self.key, position: self.position }
    }

    pub(super) fn is_in(&self, bounds: &Bounds) -> bool {
        bounds.contains(&self.sort_key())
    }
}

/// The greatest [`id_key`].
pub(super) const ID_KEY_MAX: u64 = u64::MAX >> 16;

/// The first six bytes of an id. Ids are hashes already, and a snapshot is read in their order.
pub(super) fn id_key(id: &TransactionId) -> u64 {
    u64::from_be_bytes(*id.0.first_chunk().expect("an id has 32 bytes")) >> 16
}

/// The key of an output: the [`id_key`] of its transaction, followed by the last two bytes of its index. No transaction
/// has more outputs than these can count.
pub(super) fn output_key(at: &OutputReference) -> u64 {
    id_key(&at.transaction) << 16 | u64::from(at.index as u16)
}

/// The key of an owner. Unlike an id, an owner is hashed, because a client can choose any bytes for it.
pub(super) fn owner_key(owner: &PublicKey) -> u64 {
    xxh3_64(&owner.0) >> 16
}

/// The hash of a key in tables and filters: two folded multiplications by 2^64 divided by the golden ratio.
pub(super) fn mix(key: u64, salt: u64) -> u64 {
    let fold = |number: u64| {
        let product = u128::from(number) * 0x9E37_79B9_7F4A_7C15;
        product as u64 ^ (product >> 64) as u64
    };
    fold(fold(key ^ salt))
}

/// Entries in order, or the error of reading them.
pub(super) type Entries<'a> = Box<dyn Iterator<Item = Result<Entry, StoreError>> + 'a>;

/// Merges entries that are all sorted, or all sorted backwards.
pub(super) fn merge_sorted<'a>(sources: Vec<Entries<'a>>, backwards: bool) -> Entries<'a> {
    let mut sources: Vec<Peekable<_>> = sources.into_iter().map(Iterator::peekable).collect();
    Box::new(std::iter::from_fn(move || {
        let mut first_entry: Option<Entry> = None;
        let mut first_source: Option<usize> = None;
        for (number, source) in sources.iter_mut().enumerate() {
            match source.peek() {
                Some(Err(_)) => return source.next(),
                Some(Ok(entry))
                    if first_entry.is_none_or(|first| (*entry < first) != backwards) =>
                {
                    first_entry = Some(*entry);
                    first_source = Some(number);
                }
                Some(Ok(_)) | None => {}
            }
        }
        sources[first_source?].next()
    }))
}
