//! The committed erasures, and where the copies of their targets are.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
};

use cairn_ledger::{
    block::{Block, Place},
    erasure::{CommittedErasure, Erasable, Mark, mark_of, refused_names},
    execution::Outcome,
    ids::{Height, TransactionId},
};

/// The height and the index of a transaction, which sort in the order of the chain.
pub(crate) type Slot = (Height, u32);

pub(crate) const FIRST: Slot = (Height(0), 0);
pub(crate) const LAST: Slot = (Height(u64::MAX), u32::MAX);

pub(crate) struct Known {
    pub(crate) erasure: Arc<CommittedErasure>,
    /// The blocks with copies of its targets.
    pub(crate) heights: BTreeSet<Height>,
}

#[derive(Default)]
pub(crate) struct Catalog {
    pub(crate) erasures: BTreeMap<Slot, Known>,
    pub(crate) slots: HashMap<TransactionId, Slot>,
    /// Each target, with the erasures that name it.
    named: BTreeSet<(TransactionId, Slot)>,
    /// The committed targets.
    pub(crate) committed: BTreeMap<Slot, TransactionId>,
    /// The blocks with refused transactions, by the names under which an erasure covers these.
    pub(crate) refusals: BlocksById,
    /// The blocks with refused transfers, by their assets.
    pub(crate) refused_transfers: BlocksById,
}

impl Catalog {
    /// Returns `None` if it has the erasure already.
    pub(crate) fn add(
        &mut self,
        erasure: CommittedErasure,
    ) -> Option<(Slot, Arc<CommittedErasure>)> {
        let (slot, erasure) = ((erasure.mark.height, erasure.index), Arc::new(erasure));
        self.slots.insert(erasure.mark.erasure, slot).is_none().then_some(())?;
        self.named.extend(erasure.erasure.targets.iter().map(|it| (it.transaction, slot)));
        self.erasures
            .insert(slot, Known { erasure: Arc::clone(&erasure), heights: BTreeSet::new() });
        Some((slot, erasure))
    }

    pub(crate) fn get(&self, id: &TransactionId) -> Option<&Known> {
        self.erasures.get(self.slots.get(id)?)
    }

    /// Records a copy of a transaction. Returns the erasures that name it.
    pub(crate) fn add_copy(&mut self, name: TransactionId, height: Height) -> Vec<Slot> {
        let slots: Vec<_> = self.naming(name).collect();
        for slot in &slots {
            self.erasures.entry(*slot).and_modify(|it| _ = it.heights.insert(height));
        }
        slots
    }

    /// The mark of the first erasure that covers a transaction. So all nodes choose the same.
    pub(crate) fn cover(&self, names: &[TransactionId], it: &Erasable) -> Option<Mark> {
        let slots = names.iter().flat_map(|name| self.naming(*name));
        let first =
            slots.filter(|slot| self.erasures[slot].erasure.erasure.covers(it).is_ok()).min();
        first.map(|slot| self.erasures[&slot].erasure.mark)
    }

    /// Whether any erasure covers a transaction.
    pub(crate) fn covers(&self, it: &Erasable) -> bool {
        let names = match it {
            Erasable::Committed { id, .. } => std::slice::from_ref(id),
            Erasable::Refused { names, .. } => names.as_slice(),
        };
        self.cover(names, it).is_some()
    }

    /// The committed targets in a block.
    pub(crate) fn committed_in(&self, height: Height) -> Vec<(TransactionId, Place)> {
        let committed = self.committed.range((height, 0)..=(height, u32::MAX));
        committed.map(|(&(height, index), id)| (*id, Place { height, index })).collect()
    }

    /// Erases all that is covered, and adds it to `copies`. Returns how many transactions still had data.
    pub(crate) fn erase_in(
        &self,
        block: &mut Block,
        copies: &mut Vec<(TransactionId, Place)>,
    ) -> u64 {
        let height = block.header.height;
        let committed = self.committed.range((height, 0)..=(height, u32::MAX));
        let mut named: Vec<_> = committed.map(|((_, index), id)| (*index, vec![*id])).collect();
        named.extend(refused(block).map(|(index, bytes, why)| (index, refused_names(bytes, why))));
        let mut erased = 0;
        for (index, names) in named {
            let erasable = Erasable::at(block, index).ok();
            let Some(mark) = erasable.and_then(|it| self.cover(&names, &it)) else { continue };
            let at = index as usize;
            let had_data = mark_of(&block.body[at], &block.outcomes[at]).is_none();
            block.erase(index, mark).expect("an erasure covers only what can be erased");
            erased += u64::from(had_data);
            copies.push((names[0], Place { height, index }));
        }
        erased
    }

    fn naming(&self, id: TransactionId) -> impl Iterator<Item = Slot> {
        self.named.range((id, FIRST)..=(id, LAST)).map(|(_, slot)| *slot)
    }
}

/// The refused transactions of a block, with their indexes.
pub(crate) fn refused(block: &Block) -> impl Iterator<Item = (u32, &[u8], &Outcome)> {
    let all = (0..).zip(&block.body).zip(&block.outcomes);
    all.filter(|(_, it)| **it != Outcome::Committed)
        .map(|((index, bytes), it)| (index, &**bytes, it))
}

/// Heights by the first bytes of an id. Two ids that begin alike only make a block be read in vain.
#[derive(Default)]
pub(crate) struct BlocksById(BTreeSet<([u8; 8], Height)>);

impl BlocksById {
    pub(crate) fn insert(&mut self, id: TransactionId, height: Height) {
        self.0.insert((prefix(id), height));
    }

    pub(crate) fn get(&self, id: TransactionId) -> Vec<Height> {
        self.0.range((prefix(id), FIRST.0)..=(prefix(id), LAST.0)).map(|it| it.1).collect()
    }
}

fn prefix(id: TransactionId) -> [u8; 8] {
    *id.0.first_chunk().expect("an id has 32 bytes")
}
