//! The transactions that were last read from the backup.
//!
//! A page needs few transactions of many blocks, and reads some of them twice. They outlast their blocks in memory,
//! so that no file is downloaded again for them.

use std::{
    collections::{HashMap, VecDeque},
    iter,
    sync::Arc,
};

use cairn_ledger::{block::Place, ids::Height};
use cairn_store::StoreError;

use super::{TieredStore, classes, files::DOWNLOADS_MAX};

/// The number of blocks that are downloaded before a page needs them. It leaves downloads to other readers.
const EARLY_BLOCKS_MAX: usize = DOWNLOADS_MAX - 2;

impl TieredStore {
    /// A transaction of a dropped block, without the data that the chain has erased.
    pub(super) fn dropped_transaction(
        &self,
        place: Place,
    ) -> Result<Option<Arc<[u8]>>, StoreError> {
        if let Some(class) = classes::get(&self.erasures.table, place) {
            return Ok(Some(class));
        }
        let erasures = self.erasure_count();
        if let Some(recent) = erasures.and_then(|it| self.recent.lock().get(place, it)) {
            return Ok(Some(recent));
        }
        let block = self.dropped_block_or_copy(place.height)?;
        // A list that an earlier version began lacks them.
        classes::keep(&self.erasures.table, &block, iter::once(place.index));
        let transaction = block.body.get(place.index as usize);
        if let Some((erasures, transaction)) = erasures.zip(transaction) {
            self.recent.lock().insert(place, erasures, transaction);
        }
        Ok(transaction.cloned())
    }

    /// Makes the dropped ones of these transactions recent. It reads them in the order of the chain, so that each file
    /// is needed once, and downloads several blocks at a time.
    pub(super) fn read_dropped(&self, places: &[Place]) {
        let dropped_to = self.store.pruned_to();
        let mut places =
            Vec::from_iter(places.iter().copied().filter(|it| it.height <= dropped_to));
        if places.is_empty() {
            return;
        }
        let Some(erasures) = self.erasure_count() else { return };
        places.retain(|it| self.recent.lock().get(*it, erasures).is_none());
        places.sort_by_key(|it| it.height);
        let blocks = Vec::from_iter(places.chunk_by(|left, right| left.height == right.height));
        let mut room = self.recent.lock().bytes_max;
        for (at, block) in blocks.iter().enumerate() {
            for early in blocks[at..].iter().take(EARLY_BLOCKS_MAX) {
                self.files.download_early(early[0].height);
            }
            for place in *block {
                // The caller meets the failure again, if it needs that transaction.
                let Ok(Some(transaction)) = self.dropped_transaction(*place) else { return };
                let Some(left) = room.checked_sub(transaction.len()) else { return };
                room = left;
            }
        }
    }

    /// The number of the chain's erasures; `None` while some may be unknown.
    fn erasure_count(&self) -> Option<usize> {
        self.catch_up().ok()?;
        self.erasures.count().ok()
    }
}

type Key = (Height, u32);

pub(super) struct RecentTransactions {
    bytes_max: usize,
    bytes: usize,
    /// The number of erasures that were applied to all of them.
    erasures: usize,
    by_place: HashMap<Key, Arc<[u8]>>,
    /// The oldest first.
    order: VecDeque<Key>,
}

impl RecentTransactions {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { bytes_max, bytes: 0, erasures: 0, by_place: HashMap::new(), order: VecDeque::new() }
    }

    /// `erasures` is the number of erasures that the chain has now.
    fn get(&mut self, place: Place, erasures: usize) -> Option<Arc<[u8]>> {
        if erasures != self.erasures {
            *self = Self { erasures, ..Self::new(self.bytes_max) };
        }
        self.by_place.get(&(place.height, place.index)).cloned()
    }

    /// `erasures` is their number before the transaction was read.
    fn insert(&mut self, place: Place, erasures: usize, transaction: &Arc<[u8]>) {
        let key = (place.height, place.index);
        if erasures != self.erasures || self.by_place.contains_key(&key) {
            return;
        }
        self.by_place.insert(key, Arc::clone(transaction));
        self.order.push_back(key);
        self.bytes += transaction.len();
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.order.pop_front()
        {
            self.bytes -= self.by_place.remove(&oldest).map_or(0, |it| it.len());
        }
    }
}
