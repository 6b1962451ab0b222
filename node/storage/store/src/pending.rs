//! The rows of the last blocks, which the query index does not contain yet because it is written
//! behind the commits. With them, every answer is exact as of the last block.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use cairn_ledger::{
    block::Place,
    ids::{BlockId, Height, OutputReference, PublicKey, TransactionId},
};

use super::{Located, owners, rows::Rows};

/// The status of a transaction, as stored in its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionStatus {
    /// It was committed.
    Committed {
        place: Place,
        /// It was committed and created an asset.
        created: bool,
    },
    /// It was refused, last at this place.
    Refused { place: Place },
}

impl TransactionStatus {
    /// The place of the transaction.
    pub(super) fn place(&self) -> Place {
        match *self {
            Self::Committed { place, .. } | Self::Refused { place } => place,
        }
    }
}

impl From<TransactionStatus> for Located {
    fn from(status: TransactionStatus) -> Self {
        match status {
            TransactionStatus::Committed { place, .. } => Self::Committed(place),
            TransactionStatus::Refused { place } => Self::Refused(place),
        }
    }
}

/// A block and its rows.
pub(super) type Stored = (BlockId, Arc<Rows>);

/// The additional weight of a block, because reading it again after a crash takes time, too.
const BLOCK_WEIGHT: usize = 16;

/// Blocks whose rows are not in the index yet.
#[derive(Debug)]
pub(super) struct Pending {
    /// The index has all rows up to this height.
    indexed: Height,
    blocks: VecDeque<Stored>,
    weight: usize,
    statuses: HashMap<TransactionId, TransactionStatus>,
    transfers: HashMap<TransactionId, VecDeque<Place>>,
    outputs: HashMap<PublicKey, VecDeque<(Height, OutputReference)>>,
    spenders: HashMap<OutputReference, TransactionId>,
}

impl Pending {
    /// Empty, with an index of this height.
    pub(super) fn new(indexed: Height) -> Self {
        Self {
            indexed,
            blocks: VecDeque::new(),
            weight: 0,
            statuses: HashMap::new(),
            transfers: HashMap::new(),
            outputs: HashMap::new(),
            spenders: HashMap::new(),
        }
    }

    /// Adds the rows of the next block.
    pub(super) fn push(&mut self, block: BlockId, rows: Arc<Rows>) {
        for (id, index) in &rows.refused {
            let committed =
                matches!(self.statuses.get(id), Some(TransactionStatus::Committed { .. }));
            if !committed {
                self.statuses.insert(*id, TransactionStatus::Refused { place: rows.place(*index) });
            }
        }
        for transaction in &rows.committed {
            let place = rows.place(transaction.index);
            let created = transaction.id == transaction.asset;
            self.statuses.insert(transaction.id, TransactionStatus::Committed { place, created });
            if !created {
                self.transfers.entry(transaction.asset).or_default().push_back(place);
            }
        }
        for created in &rows.created {
            for owner in owners(&created.row) {
                self.outputs.entry(*owner).or_default().push_back((rows.height, created.at));
            }
        }
        self.spenders.extend(rows.spenders().copied());
        self.weight += BLOCK_WEIGHT + rows.len();
        self.blocks.push_back((block, rows));
    }

    /// All pending blocks, the lowest first.
    pub(super) fn blocks(&self) -> impl Iterator<Item = &Stored> {
        self.blocks.iter()
    }

    /// The rows of a pending block.
    pub(super) fn rows(&self, height: Height) -> Option<&Rows> {
        let at = height.0.checked_sub(self.indexed.0 + 1)?;
        self.blocks.get(usize::try_from(at).ok()?).map(|(_, rows)| &**rows)
    }

    /// Removes the lowest block after its rows were written to the index.
    pub(super) fn forget_first(&mut self) {
        let Some((_, rows)) = self.blocks.pop_front() else { return };
        let done = rows.height;
        let ids = rows.committed.iter().map(|transaction| transaction.id);
        for id in ids.chain(rows.refused.iter().map(|(id, _)| *id)) {
            let status = self.statuses.get(&id);
            if status.is_some_and(|status| status.place().height <= done) {
                self.statuses.remove(&id);
            }
        }
        for transaction in &rows.committed {
            forget(&mut self.transfers, &transaction.asset, |place| place.height <= done);
        }
        for created in &rows.created {
            for owner in owners(&created.row) {
                forget(&mut self.outputs, owner, |(height, _)| *height <= done);
            }
        }
        for (at, _) in rows.spenders() {
            self.spenders.remove(at);
        }
        self.weight -= BLOCK_WEIGHT + rows.len();
        self.indexed = done;
    }

    /// The last block whose rows are in the index or pending.
    pub(super) fn end(&self) -> Height {
        Height(self.indexed.0 + self.blocks.len() as u64)
    }

    /// The height of the index.
    pub(super) fn indexed(&self) -> Height {
        self.indexed
    }

    /// The number of rows, plus [`BLOCK_WEIGHT`] for each block.
    pub(super) fn weight(&self) -> usize {
        self.weight
    }

    pub(super) fn status(&self, id: &TransactionId) -> Option<TransactionStatus> {
        self.statuses.get(id).copied()
    }

    pub(super) fn spender(&self, at: &OutputReference) -> Option<TransactionId> {
        self.spenders.get(at).copied()
    }

    pub(super) fn transfers(
        &self,
        asset: &TransactionId,
    ) -> impl DoubleEndedIterator<Item = Place> {
        self.transfers.get(asset).into_iter().flatten().copied()
    }

    pub(super) fn outputs(
        &self,
        owner: &PublicKey,
    ) -> impl DoubleEndedIterator<Item = (Height, OutputReference)> {
        self.outputs.get(owner).into_iter().flatten().copied()
    }
}

/// Removes the first entries of a list, and the list when it is empty.
fn forget<K: Eq + std::hash::Hash, V>(
    lists: &mut HashMap<K, VecDeque<V>>,
    key: &K,
    done: impl Fn(&V) -> bool,
) {
    if let Some(list) = lists.get_mut(key) {
        while list.front().is_some_and(&done) {
            list.pop_front();
        }
        if list.is_empty() {
            lists.remove(key);
        }
    }
}
