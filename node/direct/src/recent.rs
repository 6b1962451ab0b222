//! What a pool remembers of the recent past, within bounds.

use std::collections::{HashMap, VecDeque};

use cairn_ledger::{block::Body, ids::Height};

use crate::{
    LIFETIME,
    batch::{BatchId, SignedBatch, fingerprints},
};

/// The number of batches in a [`RecentBatches`].
const BATCHES_MAX: usize = 8192;

/// A value for each of the batches that were added last.
pub(crate) struct RecentBatches<T> {
    values: HashMap<BatchId, T>,
    by_age: VecDeque<BatchId>,
}

impl<T> Default for RecentBatches<T> {
    fn default() -> Self {
        Self { values: HashMap::new(), by_age: VecDeque::new() }
    }
}

impl<T> RecentBatches<T> {
    /// Keeps the first value of a batch.
    pub(crate) fn add(&mut self, id: BatchId, value: T) {
        if self.values.contains_key(&id) {
            return;
        }
        self.values.insert(id, value);
        self.by_age.push_back(id);
        if self.by_age.len() > BATCHES_MAX
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.values.remove(&oldest);
        }
    }

    pub(crate) fn get(&self, id: &BatchId) -> Option<&T> {
        self.values.get(id)
    }
}

/// The transactions of the last blocks, as sorted fingerprints. A block does not name its batches, so a
/// batch is recognised by its transactions, also in a block that a peer has sent.
#[derive(Default)]
pub(crate) struct RecentBlocks(VecDeque<(Height, Vec<u64>)>);

impl RecentBlocks {
    pub(crate) fn add(&mut self, height: Height, body: &Body) {
        let mut sorted = fingerprints(body);
        sorted.sort_unstable();
        self.0.push_front((height, sorted));
        self.0.truncate(LIFETIME.into());
    }

    /// Whether one of the last `blocks` blocks came after a batch was made, and has all of it.
    pub(crate) fn have(&self, batch: &SignedBatch, blocks: usize) -> bool {
        let last = self.0.iter().take(blocks);
        last.take_while(|(height, _)| *height > batch.origin().height).any(|(_, sorted)| {
            batch.fingerprints().iter().all(|one| sorted.binary_search(one).is_ok())
        })
    }
}
