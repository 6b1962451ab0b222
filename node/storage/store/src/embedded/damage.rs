//! The blocks that have to come from a peer, and the counters of damage and repairs.
//!
//! A *damaged* block was stored and cannot be read. An *absent* block is from before the snapshot that the store began
//! with, and was never stored. The store *lacks* both kinds, and fetches both.

use std::collections::BTreeSet;

use cairn_ledger::ids::Height;

use super::heights::Heights;
use crate::DamageCounts;

/// The damage since the start.
#[derive(Debug, Default)]
pub(super) struct Damage {
    /// Blocks that cannot be read.
    pub(super) heights: BTreeSet<Height>,
    /// Blocks before the snapshot that the store began with, which were not fetched yet. They are not
    /// counted as damaged.
    pub(super) absent: Heights,
    /// Blocks above the tip that the store had pruned before it was [reset](super::opening). They need no repair.
    pub(super) dropped: Heights,
    /// Those of `heights` whose checksums are right, but in which a caller has found a fault, such as a false mark of
    /// erasure. They must not be served.
    pub(super) distrusted: BTreeSet<Height>,
    /// The number of blocks and files that were found damaged.
    pub(super) found: u64,
    /// The number of those that are repaired, or were pruned meanwhile.
    pub(super) repaired: u64,
    /// Blocks that were read to find damage.
    pub(super) scrubbed: u64,
    /// When the periodic scrub last ended a pass, in Unix milliseconds.
    pub(super) read_ms: Option<u64>,
    /// The last block that was found damaged. Of several consecutive ones, only the first is logged.
    last: Option<Height>,
}

impl Damage {
    /// Starts with the blocks that were damaged, and absent, when the store was opened.
    pub(super) fn new(
        lacking: Vec<Height>,
        is_absent: impl Fn(Height) -> bool,
        dropped: Heights,
    ) -> Self {
        let mut heights = BTreeSet::new();
        let mut absent = Heights::default();
        for height in lacking {
            if is_absent(height) {
                absent.insert(height);
            } else {
                heights.insert(height);
            }
        }
        Self { found: heights.len() as u64, heights, absent, dropped, ..Self::default() }
    }

    /// Whether a block has to come from a peer.
    pub(super) fn lacks(&self, height: Height) -> bool {
        self.heights.contains(&height) || self.absent.contains(height)
    }

    /// Records a damaged block. Returns whether it is new and does not follow the last one found.
    pub(super) fn add(&mut self, height: Height) -> bool {
        if self.absent.contains(height)
            || self.dropped.contains(height)
            || !self.heights.insert(height)
        {
            return false;
        }
        self.found += 1;
        let follows_last = self.last.is_some_and(|last| last.next() == height);
        self.last = Some(height);
        !follows_last
    }

    /// Records that a damaged or absent block is stored.
    pub(super) fn remove(&mut self, height: Height) {
        self.absent.remove(height);
        self.dropped.remove(height);
        self.distrusted.remove(&height);
        if self.heights.remove(&height) {
            self.repaired += 1;
        }
        self.assert_counts();
    }

    /// Forgets pruned blocks. A damaged one counts as repaired, because nothing is left to do.
    pub(super) fn forget_to(&mut self, to: Height) {
        self.repaired += self.heights.range(..=to).count() as u64;
        self.absent.remove_all(Height(0)..to.next());
        self.heights = self.heights.split_off(&to.next());
        self.distrusted = self.distrusted.split_off(&to.next());
        self.assert_counts();
    }

    /// Forgets the blocks of an abandoned branch, from a height on. A damaged one counts as repaired.
    pub(super) fn forget_from(&mut self, first: Height) {
        self.repaired += self.heights.split_off(&first).len() as u64;
        self.distrusted.split_off(&first);
        self.dropped.remove_all(first..Height(u64::MAX));
        self.assert_counts();
    }

    fn assert_counts(&self) {
        let unrepaired = self.heights.len() as u64;
        assert!(
            self.repaired + unrepaired <= self.found,
            "each damaged block was counted as found"
        );
        assert!(
            self.distrusted.len() <= self.heights.len(),
            "a distrusted block is listed as damaged"
        );
    }

    pub(super) fn counts(&self) -> DamageCounts {
        let Self { found, repaired, scrubbed, read_ms, .. } = *self;
        DamageCounts { blocks: scrubbed, damaged: found, repaired, read_ms }
    }
}
