//! The blocks that have to come from a peer, and the counters of damage and repairs.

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
    /// Those of `heights` whose records are intact, but must not be served.
    pub(super) distrusted: BTreeSet<Height>,
    pub(super) found: u64,
    pub(super) repaired: u64,
    /// Blocks that were read to find damage.
    pub(super) scrubbed: u64,
    /// When everything had last been read.
    pub(super) read_ms: Option<u64>,
    /// The last block that was found damaged. Of several consecutive ones, only the first is logged.
    last: Option<Height>,
}

impl Damage {
    /// Starts with the blocks that were damaged, and absent, when the store was opened.
    pub(super) fn of(
        lacking: impl Iterator<Item = Height>,
        is_absent: impl Fn(Height) -> bool,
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
        Self { found: heights.len() as u64, heights, absent, ..Self::default() }
    }

    /// Whether a block has to come from a peer.
    pub(super) fn lacks(&self, height: Height) -> bool {
        self.heights.contains(&height) || self.absent.contains(height)
    }

    /// Records a damaged block. Returns whether it is new and does not follow the last one found.
    pub(super) fn add(&mut self, height: Height) -> bool {
        if self.absent.contains(height) || !self.heights.insert(height) {
            return false;
        }
        self.found += 1;
        self.last.replace(height).is_none_or(|last| last.next() != height)
    }

    /// Records that a damaged or absent block is stored.
    pub(super) fn remove(&mut self, height: Height) {
        self.absent.remove(height);
        self.distrusted.remove(&height);
        self.repaired += u64::from(self.heights.remove(&height));
    }

    /// Forgets pruned blocks. A damaged one counts as repaired, because nothing is left to do.
    pub(super) fn forget_to(&mut self, to: Height) {
        self.repaired += self.heights.range(..=to).count() as u64;
        self.absent.remove_all(Height(0)..to.next());
        for heights in [&mut self.heights, &mut self.distrusted] {
            *heights = heights.split_off(&to.next());
        }
    }

    pub(super) fn counts(&self) -> DamageCounts {
        let Self { found, repaired, scrubbed, read_ms, .. } = *self;
        DamageCounts { blocks: scrubbed, damaged: found, repaired, read_ms }
    }
}
