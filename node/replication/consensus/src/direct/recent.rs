//! What a pool remembers of the recent past, within bounds.
//!
//! [`RecentBatches`] remembers batches that are not in the pool. [`RecentBlocks`] tells whether a batch is in a block
//! already, by the *fingerprints* of the transactions: short hashes that are valid only in this process.

use std::collections::{HashMap, VecDeque};

use cairn_ledger::{block::Body, ids::Height};

use crate::direct::{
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
    /// Adds a value, unless the batch has one already. The oldest batch makes room.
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

/// The transactions of the last blocks. A block does not name its batches, so a batch is recognised by its
/// transactions, also in a block that a peer has sent.
#[derive(Default)]
pub(crate) struct RecentBlocks {
    newest_first: VecDeque<RecentBlock>,
}

struct RecentBlock {
    height: Height,
    /// The fingerprints of its transactions in ascending order, by which most batches are ruled out quickly.
    sorted: Vec<u64>,
    /// The rolling hash of each prefix of the fingerprints in the block's order, from the empty one on.
    prefixes: Vec<u64>,
}

/// The base of the rolling hash (Karp and Rabin), with which the search for a batch takes linear time.
const BASE: u64 = 0x9e37_79b9_7f4a_7c15;

fn roll(hash: u64, fingerprint: &u64) -> u64 {
    hash.wrapping_mul(BASE).wrapping_add(*fingerprint)
}

impl RecentBlocks {
    pub(crate) fn add(&mut self, height: Height, body: &Body) {
        let mut sorted = fingerprints(body);
        // The prefixes need the order of the block, so `sorted` is sorted only after them.
        let mut prefixes = vec![0; body.len() + 1];
        for (index, fingerprint) in sorted.iter().enumerate() {
            prefixes[index + 1] = roll(prefixes[index], fingerprint);
        }
        sorted.sort_unstable();
        self.newest_first.push_front(RecentBlock { height, sorted, prefixes });
        // A batch that is in an older block has expired, so the pool refuses it anyway.
        self.newest_first.truncate(LIFETIME.into());
    }

    /// Whether any remembered block has the batch.
    pub(crate) fn any_contains(&self, batch: &SignedBatch) -> bool {
        self.is_in_last_blocks(batch, self.newest_first.len())
    }

    /// Whether the block that was added last has the batch.
    pub(crate) fn newest_contains(&self, batch: &SignedBatch) -> bool {
        self.is_in_last_blocks(batch, 1)
    }

    /// Whether one of the last `blocks` blocks came after a batch was made, and has it.
    fn is_in_last_blocks(&self, batch: &SignedBatch, blocks: usize) -> bool {
        let last = self.newest_first.iter().take(blocks);
        let mut later = last.take_while(|block| block.height > batch.origin().height);
        later.any(|block| block.contains(batch.fingerprints()))
    }
}

impl RecentBlock {
    /// Whether the block has these transactions next to each other and in order. The transactions of a group are
    /// refused if they are apart. So if any order counted, a lying proposer could scatter them, and the pool would drop
    /// the batch that has the intact group. An empty batch matches any block, and so leaves the pool with the next one.
    fn contains(&self, batch: &[u64]) -> bool {
        if !batch.iter().all(|fingerprint| self.sorted.binary_search(fingerprint).is_ok()) {
            return false;
        }
        let batch_hash = batch.iter().fold(0, roll);
        // The hash of a range is that of its end, less that of its start times the base to the power of its length.
        let shift = batch.iter().fold(1, |power, _| BASE.wrapping_mul(power));
        let mut ranges = self.prefixes.iter().zip(self.prefixes.iter().skip(batch.len()));
        ranges.any(|(start, end)| end.wrapping_sub(start.wrapping_mul(shift)) == batch_hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_has_a_batch_only_in_one_piece() {
        let body = |letters: &str| -> Body { letters.bytes().map(|it| [it].into()).collect() };
        #[rustfmt::skip]
        let table = [
            ("abc", true), ("xabcx", true), ("ababc", true),
            ("cba", false), ("abxc", false), ("abxbc", false), ("ab", false),
        ];
        for (block, expected) in table {
            let mut blocks = RecentBlocks::default();
            blocks.add(Height(1), &body(block));
            assert_eq!(
                blocks.newest_first[0].contains(&fingerprints(&body("abc"))),
                expected,
                "{block}"
            );
            assert!(blocks.newest_first[0].contains(&[]));
        }
    }
}
