//! Reads blocks from TiKV: one alone, or consecutive small blocks in two calls.
//!
//! A block is stored as [pieces](super::families::blocks) and a certificate, with a row of [`ends`] that gives its
//! size. For a *batch* of blocks, the first call reads the sizes, and the second call the pieces of the small blocks.

use std::{
    collections::{HashMap, VecDeque},
    ops::Range,
};

use cairn_ledger::{block::Block, genesis::Genesis, ids::Height};

use super::{
    authenticated::AuthenticatedKeys,
    families::{
        blocks::{self, CERTIFICATE, MissingPiece, PIECE_BYTES, PIECES_MAX},
        ends::{self, TransactionEnds},
    },
    keyring::BlockVersion,
    stripes::TURN_BLOCKS,
};
use crate::StoreError;

/// The size up to which a block is small, by [`TransactionEnds::bytes`]. That size omits the outcomes, for which the
/// other half of the piece is left. So a small block has one piece, unless its refusals are unusually long.
const SMALL_BLOCK_BYTES_MAX: u64 = PIECE_BYTES as u64 / 2;
const BATCH_BLOCKS_MAX: u64 = 256;
const BATCH_BYTES_MAX: u64 = 1024 * 1024;

impl AuthenticatedKeys {
    /// Reads a block, and verifies its height, its chain, and in protocol 1 the signatures of its certificate. In every
    /// protocol, the keyed hashes prove that this validator wrote the block, and it writes only certified blocks.
    pub(super) fn read_block(
        &self,
        height: Height,
        genesis: &Genesis,
    ) -> Result<Block, StoreError> {
        let version = self.keyring.version(height)?;
        // The certificate is one more row.
        let stored = self.scan(version.range(&blocks::range(height)), PIECES_MAX + 1)?;
        let rows: Vec<_> = stored.into_iter().filter_map(|pair| version.to_row(pair)).collect();
        let bytes = blocks::join(&rows, height).map_err(|MissingPiece(number)| {
            self.damage_error(&blocks::key(height, number), "a piece of a block is not there")
        })?;
        // A block may take many MiB, so its pieces are freed before decoding makes another copy.
        drop(rows);
        decode_block(&bytes, height, genesis)
            .map_err(|what| self.damage_error(&blocks::key(height, 0), what))
    }

    /// Reads the first blocks of a range, with the checks of [`AuthenticatedKeys::read_block`]. The batch ends before
    /// a block that is large or cannot be read. The caller reads that block alone, which reports any damage.
    pub(super) fn read_batch(
        &self,
        heights: Range<Height>,
        genesis: &Genesis,
    ) -> Result<Vec<Block>, StoreError> {
        let mut wanted = self.wanted_blocks(heights);
        let mut rows = self.get_authentic(wanted.iter().map(WantedBlock::ends_key).collect())?;
        wanted.truncate(count_small_blocks(&wanted, &rows));
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        rows.extend(self.get_authentic(wanted.iter().flat_map(WantedBlock::block_keys).collect())?);
        Ok(wanted.iter().map_while(|block| block.decode(&rows, genesis)).collect())
    }

    /// The first blocks of a range whose versions are known.
    pub(super) fn wanted_blocks(&self, heights: Range<Height>) -> Vec<WantedBlock> {
        let wanted =
            |height| Some(WantedBlock { height, version: self.keyring.version(height).ok()? });
        (heights.start.0..heights.end.0).map(Height).map_while(wanted).collect()
    }
}

/// A block that a batch may include.
pub(super) struct WantedBlock {
    height: Height,
    version: BlockVersion,
}

impl WantedBlock {
    fn ends_key(&self) -> Vec<u8> {
        self.version.key(&ends::key(self.height))
    }

    /// The keys of the only piece and of the certificate.
    fn block_keys(&self) -> [Vec<u8>; 2] {
        [0, CERTIFICATE].map(|number| self.version.key(&blocks::key(self.height, number)))
    }

    /// `rows` are authentic keys and values in TiKV.
    pub(super) fn decode(
        &self,
        rows: &HashMap<Vec<u8>, Vec<u8>>,
        genesis: &Genesis,
    ) -> Option<Block> {
        let row = |number: u16| {
            let key = self.version.key(&blocks::key(self.height, number));
            let value = rows.get(&key)?.clone();
            self.version.to_row((key, value))
        };
        let mut own_rows: Vec<_> = (0..CERTIFICATE).map_while(row).collect();
        own_rows.push(row(CERTIFICATE)?);
        let bytes = blocks::join(&own_rows, self.height).ok()?;
        decode_block(&bytes, self.height, genesis).ok()
    }
}

/// The number of leading blocks that are small, and fit into a batch together.
pub(super) fn count_small_blocks(
    wanted: &[WantedBlock],
    rows: &HashMap<Vec<u8>, Vec<u8>>,
) -> usize {
    let mut count = 0;
    let mut total_bytes = 0;
    for block in wanted {
        let Some(value) = rows.get(&block.ends_key()) else { break };
        let Ok(ends) = TransactionEnds::decode(value) else { break };
        total_bytes += ends.bytes();
        if ends.bytes() > SMALL_BLOCK_BYTES_MAX || total_bytes > BATCH_BYTES_MAX {
            break;
        }
        count += 1;
    }
    count
}

/// The checks of [`AuthenticatedKeys::read_block`]. The error says what is wrong.
fn decode_block(bytes: &[u8], height: Height, genesis: &Genesis) -> Result<Block, String> {
    let block =
        Block::decode(bytes, genesis.validators().len()).map_err(|error| error.to_string())?;
    if block.header.height != height || block.header.chain != genesis.chain() {
        return Err("it holds a block of another height or chain".to_owned());
    }
    // A second check beside the keyed hashes, where the store knows the validators: only in protocol 1, whose headers
    // have no link to a federation, are they always those of the genesis.
    if block.header.federation.is_none() {
        let verified = block.certificate.verify_by(genesis.set());
        verified.map_err(|error| format!("its certificate proves nothing: {error}"))?;
    }
    Ok(block)
}

/// The heights of the next batch, up to `last`. It may be four times as long as the previous batch, so that little is
/// read in vain where blocks are large.
pub(super) fn next_heights(first: Height, last: Height, previous_length: usize) -> Range<Height> {
    let count = (4 * previous_length as u64).clamp(1, BATCH_BLOCKS_MAX);
    // A batch that reaches another stripe ends with a whole one, so that the next batch need not scan it again.
    let end = first.0 + count;
    let end = Some(end - end % TURN_BLOCKS).filter(|aligned| *aligned > first.0).unwrap_or(end);
    first..Height(end).min(last.next())
}

/// The batch of a reader that goes through the blocks in order.
#[derive(Default)]
pub(super) struct ReadAhead {
    last_read: Height,
    /// The blocks after `last_read`, without gaps.
    buffered: VecDeque<Block>,
    /// The number of blocks in the last batch.
    previous_length: usize,
}

impl ReadAhead {
    /// The number of blocks between the last read and a height. `None` unless the height is buffered,
    /// or follows the buffered blocks directly.
    pub(super) fn distance_to(&self, height: Height) -> Option<u64> {
        let distance = height.0.checked_sub(self.last_read.next().0)?;
        (distance <= self.buffered.len() as u64).then_some(distance)
    }

    /// Whether the first buffered block has this height.
    pub(super) fn is_next(&self, height: Height) -> bool {
        self.buffered.front().is_some_and(|block| block.header.height == height)
    }

    /// Does [`AuthenticatedKeys::read_block`], and reads ahead up to `last`. That must not exceed the tip, because keys
    /// above the tip are no blocks.
    pub(super) fn read_block(
        &mut self,
        tikv: &AuthenticatedKeys,
        genesis: &Genesis,
        height: Height,
        last: Height,
    ) -> Result<Block, StoreError> {
        self.last_read = height;
        let skipped = self.buffered.partition_point(|block| block.header.height < height);
        self.buffered.drain(..skipped);
        if !self.is_next(height) {
            self.buffered.clear();
            if height < last {
                let heights = next_heights(height, last, self.previous_length);
                self.buffered = tikv.read_batch(heights, genesis)?.into();
                self.previous_length = self.buffered.len();
            }
        }
        let Some(block) = self.buffered.pop_front() else {
            return tikv.read_block(height, genesis);
        };
        // `decode_block` has rejected any block that TiKV returned for another height.
        assert_eq!(block.header.height, height, "a batch begins at the requested height");
        Ok(block)
    }
}
