//! Adds up the sizes of the kept blocks, before compression, for pruning by size.
//!
//! TiKV has the size of each block. Memory has a sum for each *group* of [`GROUP_BLOCKS`] heights, and the single sizes
//! of only a few groups. Blocks that are *absent*, because they precede a snapshot and no peer has supplied them yet,
//! count as 0 bytes. So does a block whose size is missing or damaged in TiKV. A repair does not correct a size or a
//! sum that is already in memory.

use std::{collections::BTreeMap, ops::Range};

use cairn_ledger::ids::Height;

use super::TikvStore;
use crate::{StoreError, StoreReader};

/// The number of blocks whose sizes are read in one call, and added up.
const GROUP_BLOCKS: u64 = if cfg!(test) { 4 } else { 1024 };

#[derive(Default)]
pub(super) struct GroupSizes {
    /// The bytes of each complete group of blocks, by its first height.
    sums: BTreeMap<Height, u64>,
    /// The bytes of each block in the groups that the last call had to count block by block: the incomplete groups,
    /// and the group in which it reached its limit. The next call probably needs them again.
    by_block: BTreeMap<Height, u64>,
}

/// The newest blocks that fit into a number of bytes.
pub(super) struct NewestBlocks {
    /// The block before them.
    pub(super) after: Height,
    pub(super) bytes: u64,
}

impl NewestBlocks {
    /// Adds the older blocks from `first` up to `after`, which have `bytes` together.
    fn extend_to(&mut self, first: Height, bytes: u64) {
        assert!(first <= self.after, "the blocks are counted from the newest to the oldest");
        self.after = Height(first.0 - 1);
        self.bytes += bytes;
    }
}

impl TikvStore {
    /// Goes backwards from the tip, a group at a time. It reads only the sizes that are not in memory,
    /// and none of a group that is older than the result.
    pub(super) fn newest_blocks_within(&self, max_bytes: u64) -> Result<NewestBlocks, StoreError> {
        let pruned = self.pruned_to();
        let absent = self.absent_heights();
        let GroupSizes { sums, by_block } = &mut *self.sizes.lock();
        *sums = sums.split_off(&pruned.next());
        let mut cached = std::mem::take(by_block);
        let mut newest = NewestBlocks { after: self.index.height(), bytes: 0 };
        while newest.after > pruned {
            let last = newest.after;
            if absent.contains(&last) {
                newest.extend_to(absent.start, 0);
                continue;
            }
            let first = first_stored_in_group(last, pruned, &absent);
            let is_complete = last.0 + 1 - first.0 == GROUP_BLOCKS;
            let bytes_left = max_bytes - newest.bytes;
            if is_complete
                && let Some(&sum) = sums.get(&first)
                && sum <= bytes_left
            {
                newest.extend_to(first, sum);
                continue;
            }
            let sizes = self.take_or_read_sizes(&mut cached, first..last.next())?;
            let sum: u64 = sizes.values().sum();
            if is_complete {
                sums.insert(first, sum);
            }
            if !is_complete || sum > bytes_left {
                by_block.extend(&sizes);
            }
            for (height, size) in sizes.into_iter().rev() {
                if size > max_bytes - newest.bytes {
                    return Ok(newest);
                }
                newest.extend_to(height, size);
            }
        }
        Ok(newest)
    }

    /// The sizes of some blocks. It removes them from `cached`, and reads the others in one call.
    fn take_or_read_sizes(
        &self,
        cached: &mut BTreeMap<Height, u64>,
        heights: Range<Height>,
    ) -> Result<BTreeMap<Height, u64>, StoreError> {
        let mut sizes = BTreeMap::new();
        let mut uncached = Vec::new();
        for height in (heights.start.0..heights.end.0).map(Height) {
            if let Some(size) = cached.remove(&height) {
                sizes.insert(height, size);
            } else {
                uncached.push(height);
            }
        }
        if !uncached.is_empty() {
            let read = self.blocks.read_sizes(uncached.iter().copied())?;
            sizes.extend(uncached.into_iter().zip(read));
        }
        Ok(sizes)
    }
}

/// The first height of the group of `last`. If the group has pruned or absent blocks below `last`, it is the first
/// height after those.
fn first_stored_in_group(last: Height, pruned: Height, absent: &Range<Height>) -> Height {
    let first = Height(last.0 / GROUP_BLOCKS * GROUP_BLOCKS).max(pruned.next());
    let follows_absent = !absent.is_empty() && absent.end <= last;
    if follows_absent { first.max(absent.end) } else { first }
}
