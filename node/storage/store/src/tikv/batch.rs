//! Reads consecutive small blocks in two calls to TiKV, instead of one call for each.

use std::{
    collections::{HashMap, VecDeque},
    ops::Range,
};

use cairn_ledger::{block::Block, genesis::Genesis, ids::Height};

use super::{
    authenticated::AuthenticatedKeys,
    block_keys::decode_block,
    families::{
        blocks::{self, CERTIFICATE, PIECE_BYTES},
        ends::{self, Ends},
    },
};
use crate::StoreError;

/// The size up to which a block is small. It then has one piece, unless its refusals are unusually long.
const SMALL_BYTES: u64 = PIECE_BYTES as u64 / 2;
/// The limits of a batch.
const BLOCKS_MAX: u64 = 256;
const BYTES_MAX: u64 = 1024 * 1024;

/// Consecutive blocks.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) blocks: Vec<Block>,
    /// Their authentic keys and values in TiKV.
    pub(super) rows: HashMap<Vec<u8>, Vec<u8>>,
}

impl AuthenticatedKeys {
    /// Reads the first blocks of a range, with the checks of [`AuthenticatedKeys::block`]. The batch ends before a
    /// block that is large or cannot be read. The caller reads that one alone, which reports any damage.
    pub(super) fn batch(
        &self,
        heights: Range<Height>,
        genesis: &Genesis,
    ) -> Result<Batch, StoreError> {
        let heights = (heights.start.0..heights.end.0).map(Height);
        let versions = heights.map_while(|it| Some((it, self.keyring.version(it).ok()?)));
        let mut versions = Vec::from_iter(versions);
        let keys = versions.iter().map(|(height, version)| version.key(&ends::key(*height)));
        let mut rows = self.get_authentic(keys.collect())?;
        let mut bytes = 0;
        let small = versions.iter().take_while(|(height, version)| {
            let ends = rows.get(&version.key(&ends::key(*height)));
            let Some(ends) = ends.and_then(|it| Ends::decode(it).ok()) else { return false };
            bytes += ends.bytes();
            ends.bytes() <= SMALL_BYTES && bytes <= BYTES_MAX
        });
        let count = small.count();
        if count == 0 {
            return Ok(Batch::default());
        }
        versions.truncate(count);
        let keys_of = |height| [0, CERTIFICATE].map(|number| blocks::key(height, number));
        let keys = versions
            .iter()
            .flat_map(|(height, version)| keys_of(*height).map(|it| version.key(&it)));
        rows.extend(self.get_authentic(keys.collect())?);
        let blocks = versions.iter().map_while(|(height, version)| {
            let pieces = keys_of(*height).into_iter().filter_map(|key| {
                let (key, value) = rows.get_key_value(&version.key(&key))?;
                version.row((key.clone(), value.clone()))
            });
            let bytes = blocks::join(&Vec::from_iter(pieces), *height).ok()?;
            decode_block(&bytes, *height, genesis).ok()
        });
        Ok(Batch { blocks: blocks.collect(), rows })
    }
}

/// The heights of the next batch, up to `last`. It may be four times as long as the previous one, so that little is
/// read in vain where blocks are large.
pub(super) fn next_heights(first: Height, last: Height, previous_blocks: usize) -> Range<Height> {
    let count = (4 * previous_blocks as u64).clamp(1, BLOCKS_MAX);
    first..Height(first.0 + count).min(last.next())
}

/// The batch of a reader that goes through the blocks in order.
#[derive(Default)]
pub(super) struct ReadAhead {
    /// The height of the last read.
    read: Height,
    waiting: VecDeque<Block>,
    previous_blocks: usize,
}

impl ReadAhead {
    /// How far a height is after the last read, if it is in the batch or the next one after it.
    pub(super) fn distance_to(&self, height: Height) -> Option<u64> {
        let distance = height.0.checked_sub(self.read.next().0)?;
        (distance <= self.waiting.len() as u64).then_some(distance)
    }

    /// Whether the next block in the batch has this height.
    pub(super) fn has(&self, height: Height) -> bool {
        self.waiting.front().is_some_and(|it| it.header.height == height)
    }

    /// Does [`AuthenticatedKeys::block`]. It reads no further than `last`, because keys above the tip are no blocks.
    pub(super) fn block(
        &mut self,
        tikv: &AuthenticatedKeys,
        genesis: &Genesis,
        height: Height,
        last: Height,
    ) -> Result<Block, StoreError> {
        self.read = height;
        let passed = self.waiting.partition_point(|it| it.header.height < height);
        self.waiting.drain(..passed);
        if !self.has(height) {
            self.waiting.clear();
            if height < last {
                let heights = next_heights(height, last, self.previous_blocks);
                self.waiting = tikv.batch(heights, genesis)?.blocks.into();
                self.previous_blocks = self.waiting.len();
            }
        }
        self.waiting.pop_front().map_or_else(|| tikv.block(height, genesis), Ok)
    }
}
