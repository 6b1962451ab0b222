//! The sizes of the kept blocks, before compression, for pruning by size. Memory has only the sums of groups of blocks.

use std::collections::BTreeMap;

use cairn_ledger::ids::Height;

use super::TikvStore;
use crate::{StoreError, StoreReader};

/// The number of blocks whose sizes are read in one call, and added up.
const GROUP_BLOCKS: u64 = if cfg!(test) { 4 } else { 1024 };

#[derive(Default)]
pub(super) struct GroupSizes {
    /// The bytes of each complete group of blocks, by its first height.
    sums: BTreeMap<Height, u64>,
    /// The bytes of each block in the few groups of which the last call has needed only a part.
    single: BTreeMap<Height, u64>,
}

/// The newest blocks that fit into a number of bytes.
pub(super) struct Newest {
    /// The block before them.
    pub(super) after: Height,
    pub(super) bytes: u64,
}

impl TikvStore {
    /// It reads only the sizes that are new to it, and none of a group that is older than the result.
    pub(super) fn newest_within(&self, most: u64) -> Result<Newest, StoreError> {
        let pruned = self.pruned_to();
        let absent = self.absent();
        let GroupSizes { sums, single } = &mut *self.sizes.lock();
        *sums = sums.split_off(&pruned.next());
        let mut known = std::mem::take(single);
        let mut newest = Newest { after: self.index.height(), bytes: 0 };
        while newest.after > pruned {
            if absent.contains(&newest.after) {
                newest.after = Height(absent.start.0 - 1);
                continue;
            }
            let mut first = Height(newest.after.0 / GROUP_BLOCKS * GROUP_BLOCKS).max(pruned.next());
            if !absent.is_empty() && absent.end <= newest.after {
                first = first.max(absent.end);
            }
            let is_complete = newest.after.0 + 1 - first.0 == GROUP_BLOCKS;
            let room = most - newest.bytes;
            if let Some(sum) = sums.get(&first).filter(|sum| is_complete && **sum <= room) {
                newest = Newest { after: Height(first.0 - 1), bytes: newest.bytes + sum };
                continue;
            }
            let heights = (first.0..=newest.after.0).map(Height);
            let new = Vec::from_iter(heights.clone().filter(|it| !known.contains_key(it)));
            if !new.is_empty() {
                known.extend(new.iter().copied().zip(self.blocks.sizes(new.iter().copied())?));
            }
            let sizes = Vec::from_iter(heights.filter_map(|it| known.remove_entry(&it)));
            let sum: u64 = sizes.iter().map(|(_, size)| size).sum();
            if is_complete {
                sums.insert(first, sum);
            }
            if !is_complete || sum > room {
                single.extend(sizes.iter().copied());
            }
            for (height, size) in sizes.into_iter().rev() {
                if size > most - newest.bytes {
                    return Ok(newest);
                }
                newest = Newest { after: Height(height.0 - 1), bytes: newest.bytes + size };
            }
        }
        Ok(newest)
    }
}
