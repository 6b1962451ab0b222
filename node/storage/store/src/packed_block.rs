//! Blocks with [packed](cairn_packed) transactions. The block log stores a whole block, and TiKV
//! stores its binary form in pieces. Numbers are big-endian u32.
//!
//! ```text
//! block = "cairn/packed/1" ‖ count ‖ front ‖ offsets ‖ packed transactions ‖ outcomes
//! piece = (length ‖ packed part)*
//! ```
//!
//! The front (tag, header, certificate) and the outcomes are those of the binary form. The offsets
//! are those of each transaction and of the outcomes, from the first byte of the block.

use std::ops::Range;

use cairn_ledger::{
    block::Block,
    cores::Cores,
    encoding::{Reader, Writer},
    limits::FRAME_BYTES_MAX,
};

use crate::pool::AllCores;

const TAG: &[u8] = b"cairn/packed/1";

/// The number of bytes that [`Layout::read`] needs at most.
pub(crate) const HEAD_BYTES: usize = TAG.len() + 4 + Block::HEAD_BYTES;

/// The positions of the first parts of a packed block.
pub(crate) struct Layout {
    pub(crate) front: Range<usize>,
    /// The number of transactions.
    count: usize,
}

/// The packed transactions of one thread's share of a block.
struct PackedShare {
    bytes: Vec<u8>,
    /// The end of each transaction in `bytes`.
    ends: Vec<usize>,
}

impl Layout {
    /// `None` unless `head` is the beginning of a packed block.
    pub(crate) fn read(head: &[u8]) -> Option<Self> {
        let (count, front) = head.strip_prefix(TAG)?.split_first_chunk::<4>()?;
        let start = TAG.len() + 4;
        Some(Self { front: start..start + Block::body_at(front)?, count: decode_number(count)? })
    }

    /// The position of the two offsets around a transaction; `None` if the block has fewer.
    pub(crate) fn offsets_of(&self, index: usize) -> Option<Range<usize>> {
        let at = self.front.end + 4 * index;
        (index < self.count).then_some(at..at + 8)
    }
}

/// The position of the packed transaction between two offsets.
pub(crate) fn decode_range(offsets: &[u8]) -> Option<Range<usize>> {
    let start = decode_number(offsets)?;
    let end = decode_number(offsets.get(4..)?)?;
    (start <= end).then_some(start..end)
}

/// The number with which the bytes begin.
pub(crate) fn decode_number(bytes: &[u8]) -> Option<usize> {
    bytes.first_chunk().map(|bytes| u32::from_be_bytes(*bytes) as usize)
}

fn encode_number(number: usize) -> [u8; 4] {
    u32::try_from(number).expect("limits keep a block below 4 GiB").to_be_bytes()
}

/// Packs a block. `validators` is the number of validators in the genesis.
pub(crate) fn pack(block: &Block, validators: usize) -> Vec<u8> {
    let shares = AllCores.map(&block.body, |_, texts| {
        let mut bytes = Vec::with_capacity(texts.iter().map(|text| text.len() / 2).sum());
        let mut ends = Vec::with_capacity(texts.len());
        for text in texts {
            cairn_packed::pack(text, &mut bytes);
            ends.push(bytes.len());
        }
        PackedShare { bytes, ends }
    });
    block.with_slices(validators, |slices| {
        let front = slices[0];
        let outcomes = slices[slices.len() - 1];
        let body_start = TAG.len() + 4 + front.len() + 4 * (block.body.len() + 1);
        let body_bytes: usize = shares.iter().map(|share| share.bytes.len()).sum();
        let mut packed = Writer::with_capacity(body_start + body_bytes + outcomes.len());
        packed
            .raw(TAG)
            .raw(&encode_number(block.body.len()))
            .raw(front)
            .raw(&encode_number(body_start));
        let mut share_start = body_start;
        for share in &shares {
            for end in &share.ends {
                packed.raw(&encode_number(share_start + end));
            }
            share_start += share.bytes.len();
        }
        assert_eq!(packed.len(), body_start, "the first offset leads to the first transaction");
        for share in &shares {
            packed.raw(&share.bytes);
        }
        packed.raw(outcomes);
        packed.finish()
    })
}

/// The binary form of a packed block, which [`Block::decode`] reads; `None` if it is malformed.
pub(crate) fn unpack(packed: &[u8]) -> Option<Vec<u8>> {
    let layout = Layout::read(packed)?;
    // The factor is only an estimate: packing typically leaves less than half of a block.
    let mut block = Vec::with_capacity(FRAME_BYTES_MAX.min(3 * packed.len()));
    block.extend_from_slice(packed.get(layout.front.clone())?);
    for index in 0..layout.count {
        let offsets = packed.get(layout.offsets_of(index)?)?;
        let transaction = packed.get(decode_range(offsets)?)?;
        // The length stands before the text, and is known only after it.
        let start = block.len() + 4;
        block.resize(start, 0);
        cairn_packed::unpack(transaction, FRAME_BYTES_MAX.checked_sub(start)?, &mut block).ok()?;
        let length = encode_number(block.len() - start);
        block[start - 4..start].copy_from_slice(&length);
    }
    let outcomes_start = decode_number(packed.get(layout.front.end + 4 * layout.count..)?)?;
    block.extend_from_slice(packed.get(outcomes_start..)?);
    Some(block)
}

/// Packs a piece of a block's binary form. `cuts` are the ascending offsets in it at which
/// transactions begin or end. The bytes between two cuts are one *part*, which is packed by itself.
pub(crate) fn pack_piece(piece: &[u8], cuts: impl Iterator<Item = usize>) -> Vec<u8> {
    let mut packed = Vec::with_capacity(piece.len() / 2);
    let mut from = 0;
    for to in cuts.chain([piece.len()]) {
        let start = packed.len() + 4;
        packed.resize(start, 0);
        cairn_packed::pack(&piece[from..to], &mut packed);
        let length = encode_number(packed.len() - start);
        packed[start - 4..start].copy_from_slice(&length);
        from = to;
    }
    packed
}

/// Reverses [`pack_piece`]; `None` if the piece is malformed, or has more than `most` bytes.
pub(crate) fn unpack_piece(packed: &[u8], most: usize) -> Option<Vec<u8>> {
    let mut reader = Reader::new("packed piece of a block", packed);
    let mut piece = Vec::with_capacity(most.min(3 * packed.len()));
    while !reader.is_done() {
        let part = reader.bytes(packed.len()).ok()?;
        cairn_packed::unpack(part, most - piece.len(), &mut piece).ok()?;
    }
    Some(piece)
}

#[cfg(test)]
mod tests {
    use cairn_ledger::cores::SHARE;

    use super::*;
    use crate::{
        memory::MemoryStore,
        testing::{Federation, create, key},
    };

    #[test]
    fn a_packed_block_is_less_than_half_as_large_and_gives_the_binary_form() {
        let federation = Federation::new(1);
        let alice = key(1);
        let sign = |note: usize| create(&alice, &note.to_string(), &[(&[alice.public()], 1)]).bytes;
        let texts: Vec<_> = (0..=SHARE).map(sign).collect();
        let store = MemoryStore::new(&federation.genesis);
        let [empty, large] = [&texts[..0], &texts[..]].map(|it| federation.commit(&store, it));
        for block in [&empty, &large] {
            let packed = pack(block, 1);
            assert_eq!(unpack(&packed), Some(block.encode(1)));
            assert_eq!(unpack(&packed[..packed.len() / 2]), None);
        }
        assert!(pack(&large, 1).len() < large.encode(1).len() / 2);
    }
}
