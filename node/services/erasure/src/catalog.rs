//! The committed erasures, where the copies of their targets are, and which blocks have data that expires. All of it
//! is on disk, in an [`ErasureTable`] with these further rows:
//!
//! | key | value |
//! |---|---|
//! | `a` ‖ beginning of an asset's id ‖ height | nothing: the block has a refused transfer of the asset |
//! | `b` ‖ height | nothing: the block has a refused copy of a target |
//! | `c` ‖ slot | the id of the committed target there |
//! | `h` ‖ slot ‖ height | nothing: the block has a copy of a target of that erasure |
//! | `r` ‖ beginning of a name ‖ height | nothing: the block has a refused transaction with that name |
//! | `x` ‖ period ‖ height / 64 | a bit for each block with data that is to be erased after the period |
//!
//! Two ids that begin alike only make a block be read in vain.

use std::{path::PathBuf, sync::Arc};

use cairn_ledger::{
    block::{Block, Place},
    erasure::{CommittedErasure, Erasable, Mark, mark_of, refused_names},
    execution::Outcome,
    ids::{Height, TransactionId},
};
pub(crate) use cairn_store::erasure_table::Slot;
use cairn_store::{
    StoreError,
    erasure_table::{ErasureTable, slot_key},
};

use crate::notes::{bit_of, heights_in_word, word_of};

pub(crate) const FIRST: Slot = Slot { height: Height(0), index: 0 };
pub(crate) const LAST: Slot = Slot { height: Height(u64::MAX), index: u32::MAX };

/// The number of rows that a long search reads at a time.
const PAGE_ROWS: usize = 32;

/// Only the holder of [`crate::Eraser::files`] changes it.
pub(crate) struct Catalog {
    pub(crate) erasures: ErasureTable,
}

impl Catalog {
    pub(crate) fn open(path: PathBuf) -> Result<Self, StoreError> {
        Ok(Self { erasures: ErasureTable::open(path)? })
    }

    /// Whether it has an erasure, or cannot be read.
    pub(crate) fn may_have_erasures(&self) -> bool {
        !matches!(self.erasures.count(), Ok(0))
    }

    /// The last erasure of a range.
    pub(crate) fn last_of(
        &self,
        from: Slot,
        to: Slot,
    ) -> Result<Option<Arc<CommittedErasure>>, StoreError> {
        let slot = self.erasures.slots(from..=to, true, 1)?.pop();
        slot.map(|slot| self.erasures.get_at(slot)).transpose()
    }

    /// The number of erasures from a slot on.
    pub(crate) fn count_from(&self, mut from: Slot) -> Result<usize, StoreError> {
        if from == FIRST {
            return Ok(self.erasures.count()? as usize);
        }
        let mut count = 0;
        loop {
            let page = self.erasures.slots(from..=LAST, false, PAGE_ROWS)?;
            let Some(last) = page.last() else { return Ok(count) };
            count += page.len();
            from = slot_after(*last);
        }
    }

    /// Records a copy of a transaction. Returns the erasures that name it.
    pub(crate) fn add_copy(
        &self,
        name: TransactionId,
        height: Height,
    ) -> Result<Vec<Slot>, StoreError> {
        let slots = self.erasures.slots_naming(&name)?;
        for slot in &slots {
            self.add_height(&slot_key(b'h', *slot), height);
        }
        Ok(slots)
    }

    /// The same for a copy that its block has refused.
    pub(crate) fn add_refused_copy(
        &self,
        name: TransactionId,
        height: Height,
    ) -> Result<Vec<Slot>, StoreError> {
        let slots = self.add_copy(name, height)?;
        if !slots.is_empty() {
            self.add_height(b"b", height);
        }
        Ok(slots)
    }

    /// Whether a place has a committed target, or its block a refused one.
    pub(crate) fn may_have_copy(&self, Place { height, index }: Place) -> Result<bool, StoreError> {
        let rows = self.erasures.rows();
        Ok(rows.get(&slot_key(b'c', Slot { height, index }))?.is_some()
            || rows.get(&height_key(b"b", height))?.is_some())
    }

    /// The blocks with copies of the targets of an erasure.
    pub(crate) fn heights_of(&self, erasure: Slot) -> Result<Vec<Height>, StoreError> {
        self.heights(&slot_key(b'h', erasure))
    }

    pub(crate) fn add_committed(&self, id: TransactionId, place: Place) {
        let slot = Slot { height: place.height, index: place.index };
        self.erasures.rows().put(slot_key(b'c', slot), id.0.to_vec());
    }

    /// The committed targets in a block.
    pub(crate) fn committed_in(
        &self,
        height: Height,
    ) -> Result<Vec<(TransactionId, Place)>, StoreError> {
        let key = |index| slot_key(b'c', Slot { height, index });
        let keys = key(0)..=key(u32::MAX);
        let mut committed = Vec::new();
        for row in self.erasures.rows().range(keys, false, usize::MAX)? {
            let index = self.erasures.decode_slot(&row.key[1..])?.index;
            let id = TransactionId(self.erasures.decode_array(&row.value)?);
            committed.push((id, Place { height, index }));
        }
        Ok(committed)
    }

    pub(crate) fn add_refusal(&self, name: TransactionId, height: Height) {
        self.add_height(&id_prefix(b'r', name), height);
    }

    /// The blocks with refused transactions that an erasure covers under this name.
    pub(crate) fn refusals(&self, name: TransactionId) -> Result<Vec<Height>, StoreError> {
        self.heights(&id_prefix(b'r', name))
    }

    pub(crate) fn add_refused_transfer(&self, asset: TransactionId, height: Height) {
        self.add_height(&id_prefix(b'a', asset), height);
    }

    /// The blocks with refused transfers of an asset.
    pub(crate) fn refused_transfers(
        &self,
        asset: TransactionId,
    ) -> Result<Vec<Height>, StoreError> {
        self.heights(&id_prefix(b'a', asset))
    }

    /// Records whether a block has data that is yet to be erased after a period.
    pub(crate) fn set_expiring(
        &self,
        period: u64,
        height: Height,
        is_expiring: bool,
    ) -> Result<(), StoreError> {
        let others = self.expiring_bits(period, height)? & !bit_of(height);
        let bits = if is_expiring { others | bit_of(height) } else { others };
        self.erasures.rows().put(expiring_key(period, height), bits.to_be_bytes().to_vec());
        Ok(())
    }

    /// The blocks with such data that share their word of bits with a height.
    pub(crate) fn expiring_near(
        &self,
        period: u64,
        height: Height,
    ) -> Result<Vec<Height>, StoreError> {
        Ok(heights_in_word(word_of(height), self.expiring_bits(period, height)?).collect())
    }

    /// The first block with such data from a height on.
    pub(crate) fn expiring_from(
        &self,
        period: u64,
        from: Height,
    ) -> Result<Option<Height>, StoreError> {
        let mut start = expiring_key(period, from);
        loop {
            let keys = start..=expiring_key(period, LAST.height);
            let mut page = self.erasures.rows().range(keys, false, PAGE_ROWS)?;
            for row in &page {
                let word = self.last_number(&row.key)?;
                let bits = u64::from_be_bytes(self.erasures.decode_array(&row.value)?);
                if let Some(height) = heights_in_word(word, bits).find(|it| *it >= from) {
                    return Ok(Some(height));
                }
            }
            let Some(last) = page.pop() else { return Ok(None) };
            start = [last.key, vec![0]].concat();
        }
    }

    /// The mark of the first erasure that covers a transaction. So all nodes choose the same.
    pub(crate) fn cover(
        &self,
        names: &[TransactionId],
        it: &Erasable,
    ) -> Result<Option<Mark>, StoreError> {
        let mut slots = Vec::new();
        for name in names {
            slots.extend(self.erasures.slots_naming(name)?);
        }
        slots.sort_unstable();
        for slot in slots {
            let named = self.erasures.get_at(slot)?;
            if named.erasure.covers(it).is_ok() {
                return Ok(Some(named.mark));
            }
        }
        Ok(None)
    }

    /// Whether any erasure covers a transaction.
    pub(crate) fn covers(&self, it: &Erasable) -> Result<bool, StoreError> {
        let names = match it {
            Erasable::Committed { id, .. } => std::slice::from_ref(id),
            Erasable::Refused { names, .. } => names.as_slice(),
        };
        Ok(self.cover(names, it)?.is_some())
    }

    /// Erases all that is covered, and adds it to `copies`. Returns how many transactions still had data.
    pub(crate) fn erase_in(
        &self,
        block: &mut Block,
        copies: &mut Vec<(TransactionId, Place)>,
    ) -> Result<u64, StoreError> {
        let height = block.header.height;
        let mut erased = 0;
        for Covered { index, name, mark } in self.covered(block, |_| true)? {
            erased += u64::from(has_data(block, index));
            block.erase(index, mark).expect("an erasure covers only what can be erased");
            copies.push((name, Place { height, index }));
        }
        Ok(erased)
    }

    /// The block without the data that is covered; `None` if it has none.
    pub(crate) fn without_covered(&self, block: &Block) -> Result<Option<Block>, StoreError> {
        let mut erased = None;
        for Covered { index, mark, .. } in self.covered(block, |index| has_data(block, index))? {
            let erased: &mut Block = erased.get_or_insert_with(|| block.clone());
            erased.erase(index, mark).expect("an erasure covers only what can be erased");
        }
        Ok(erased)
    }

    /// The covered ones among the wanted transactions of a block.
    fn covered(
        &self,
        block: &Block,
        is_wanted: impl Fn(u32) -> bool,
    ) -> Result<Vec<Covered>, StoreError> {
        let committed = self.committed_in(block.header.height)?.into_iter();
        let committed = committed.filter(|(_, place)| is_wanted(place.index));
        let mut named: Vec<_> = committed.map(|(id, place)| (place.index, vec![id])).collect();
        let refused = refused(block).filter(|(index, ..)| is_wanted(*index));
        named.extend(refused.map(|(index, bytes, why)| (index, refused_names(bytes, why))));
        let mut covered = Vec::new();
        for (index, names) in named {
            let Ok(erasable) = Erasable::at(block, index) else { continue };
            let mark = self.cover(&names, &erasable)?;
            covered.extend(mark.map(|mark| Covered { index, name: names[0], mark }));
        }
        Ok(covered)
    }

    fn add_height(&self, prefix: &[u8], height: Height) {
        self.erasures.rows().put(height_key(prefix, height), Vec::new());
    }

    fn heights(&self, prefix: &[u8]) -> Result<Vec<Height>, StoreError> {
        let keys = height_key(prefix, FIRST.height)..=height_key(prefix, LAST.height);
        let rows = self.erasures.rows().range(keys, false, usize::MAX)?;
        rows.iter().map(|row| self.last_number(&row.key).map(Height)).collect()
    }

    fn expiring_bits(&self, period: u64, height: Height) -> Result<u64, StoreError> {
        let value = self.erasures.rows().get(&expiring_key(period, height))?;
        value.map_or(Ok(0), |it| self.erasures.decode_array(&it).map(u64::from_be_bytes))
    }

    fn last_number(&self, key: &[u8]) -> Result<u64, StoreError> {
        self.erasures.decode_array(&key[key.len().saturating_sub(8)..]).map(u64::from_be_bytes)
    }
}

/// A transaction of a block that an erasure covers.
struct Covered {
    index: u32,
    name: TransactionId,
    mark: Mark,
}

fn has_data(block: &Block, index: u32) -> bool {
    let transaction = block.body.get(index as usize).zip(block.outcomes.get(index as usize));
    transaction.is_some_and(|(bytes, outcome)| mark_of(bytes, outcome).is_none())
}

pub(crate) fn slot_of(erasure: &CommittedErasure) -> Slot {
    Slot { height: erasure.mark.height, index: erasure.index }
}

/// A slot between that of a transaction and that of the next, or the latter.
pub(crate) fn slot_after(slot: Slot) -> Slot {
    Slot { index: slot.index + 1, ..slot }
}

/// The same before a transaction.
pub(crate) fn slot_before(Slot { height, index }: Slot) -> Slot {
    match index.checked_sub(1) {
        Some(index) => Slot { height, index },
        None => Slot { height: Height(height.0 - 1), index: u32::MAX },
    }
}

/// The refused transactions of a block, with their indexes.
pub(crate) fn refused(block: &Block) -> impl Iterator<Item = (u32, &[u8], &Outcome)> {
    let all = (0..).zip(&block.body).zip(&block.outcomes);
    all.filter(|(_, it)| **it != Outcome::Committed)
        .map(|((index, bytes), it)| (index, &**bytes, it))
}

/// The committed transactions of a block, with their indexes.
pub(crate) fn committed(block: &Block) -> impl Iterator<Item = (u32, &Arc<[u8]>)> {
    (0..)
        .zip(&block.body)
        .filter(|(index, _)| block.outcomes[*index as usize] == Outcome::Committed)
}

fn id_prefix(family: u8, id: TransactionId) -> Vec<u8> {
    [&[family][..], &id.0[..8]].concat()
}

fn height_key(prefix: &[u8], height: Height) -> Vec<u8> {
    [prefix, &height.0.to_be_bytes()].concat()
}

fn expiring_key(period: u64, height: Height) -> Vec<u8> {
    [&b"x"[..], &period.to_be_bytes(), &word_of(height).to_be_bytes()].concat()
}
