//! The keys in TiKV: the tip, the watermark, the layout, and two families for blocks. Writing a block again is harmless, because
//! its keys get the same content. An erasure writes a new *version* of the block under other keys ([`super::keyring`]).
//!
//! A *family* is all keys that begin with one letter: [`blocks`] has the content of the blocks, and [`ends`] the
//! places of their transactions. [`crate::paged`] has two more, `f` and `p`, which it authenticates itself.

pub(super) mod blocks;
pub(super) mod ends;

use std::ops::Range;

use cairn_ledger::{
    block::Block,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
};
use cairn_tikv::Pair;

use self::ends::TransactionEnds;

/// The last block. Blocks above it are ignored.
pub(super) const TIP: &[u8] = b"0tip";
/// The watermark: the index has saved the blocks up to there, so a start does not check that TiKV has them.
pub(super) const WATERMARK: &[u8] = b"0mark";
/// The last pruned height, for a volume that resumes with an earlier keyring.
pub(super) const PRUNED: &[u8] = b"0pruned";
/// The ticket of the published resume point, encrypted under the [resume key](super::resume_key).
pub(super) const TICKETS: &[u8] = b"0tickets";
/// A copy of the [record of a lost tip](super::highest_stored).
pub(super) const HIGHEST: &[u8] = b"0highest";
/// A copy of the [layout](super::layout).
pub(super) const LAYOUT: &[u8] = b"0layout";

/// The first byte of the keys of each family.
pub(super) const LETTERS: [u8; 2] = [blocks::LETTER, ends::LETTER];

/// The height in a key of a block; `None` for any other key.
pub(super) fn height_in(key: &[u8]) -> Option<Height> {
    let (letter, rest) = key.split_first()?;
    let height: &[u8; 8] = rest.first_chunk()?;
    (LETTERS.contains(letter) && height[0] == 0).then(|| Height(u64::from_be_bytes(*height)))
}

/// All keys of a family.
pub(super) fn family_range(letter: u8) -> Range<Vec<u8>> {
    vec![letter]..vec![letter + 1]
}

/// The keys of all versions of some blocks in a family.
pub(super) fn range_of_heights(letter: u8, heights: Range<Height>) -> Range<Vec<u8>> {
    let key = |height: Height| [&[letter][..], &height.0.to_be_bytes()].concat();
    key(heights.start)..key(heights.end)
}

/// The rows of a block: its pieces, its certificate and its [`ends`]. `validators` is the number of validators in the
/// genesis, which the encoding of a certificate needs in protocol 1.
pub(super) fn block_rows(block: &Block, validators: usize) -> Vec<Pair> {
    let (uncertified, certificate) = block.encode_apart(validators);
    let height = block.header.height;
    let ends = TransactionEnds::new(block, &uncertified);
    let mut pairs = blocks::encode_rows(height, &uncertified, &ends.offsets(), certificate);
    pairs.push((ends::key(height), ends.encode()));
    pairs
}

/// The last block that the index has saved, or the last block of a snapshot. A start uses only its height.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Watermark {
    pub(super) height: Height,
    pub(super) block: BlockId,
}

impl Watermark {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(self.height.0).raw(&self.block.0);
        writer.finish()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("mark of the rows", bytes);
        let watermark = Self { height: Height(reader.u64()?), block: BlockId(reader.array()?) };
        reader.finish()?;
        Ok(watermark)
    }
}
