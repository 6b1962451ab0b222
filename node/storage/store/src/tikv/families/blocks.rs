//! The binary form of a block in pieces, `b ‖ height ‖ number → length of the whole ‖ piece`, with
//! its certificate behind them. A piece is [packed](crate::packed_block), or compressed if it has
//! mostly free-form data. Earlier versions compressed every piece.
//!
//! The block is cut before that, and without its certificate. So a key has the same content whichever
//! version writes it, and a late or repeated write leaves the block readable.

use std::ops::Range;

use cairn_ledger::{
    block::Block,
    encoding::{DecodeError, Reader, Writer},
    ids::Height,
    limits::FRAME_BYTES_MAX,
};
use cairn_tikv::Pair;

use crate::{packed_block, pool};

pub(in super::super) const LETTER: u8 = b'b';
/// The size of a piece, except the last one. It is far below the maximum size of a value in TiKV,
/// and large enough that most blocks have one piece.
pub(in super::super) const PIECE_BYTES: usize = 128 * 1024;
/// The maximum number of pieces of a block.
pub(in super::super) const PIECES_MAX: u32 = FRAME_BYTES_MAX.div_ceil(PIECE_BYTES) as u32;

/// The first byte of a packed piece. [`cairn_tikv::pack`] never begins with it.
const PACKED: u8 = 0x80;

/// The number of the certificate's key.
pub(in super::super) const CERTIFICATE: u16 = u16::MAX;

pub(in super::super) fn key(height: Height, number: u16) -> Vec<u8> {
    let mut writer = Writer::tagged(&[LETTER]);
    writer.u64(height.0).u16(number);
    writer.finish()
}

pub(in super::super) fn is_piece(key: &[u8]) -> bool {
    key.starts_with(&[LETTER]) && !key.ends_with(&CERTIFICATE.to_be_bytes())
}

/// The keys of a block. The certificate is the last one.
pub(in super::super) fn range(height: Height) -> Range<Vec<u8>> {
    let mut end = key(height, CERTIFICATE);
    end.push(0);
    key(height, 0)..end
}

/// The rows of a block, from its two parts ([`Block::encode_apart`]). `offsets` are those of
/// its transactions in `chain`, in ascending order.
///
/// # Panics
/// When the block exceeds the limits.
pub(in super::super) fn rows(
    height: Height,
    chain: &[u8],
    offsets: &[usize],
    certificate: Vec<u8>,
) -> Vec<Pair> {
    assert!(chain.len() <= FRAME_BYTES_MAX, "limits keep blocks below a frame");
    let whole = u32::try_from(chain.len()).expect("a frame is below 4 GiB");
    let values = pool::map_parts(offsets.len(), chain.chunks(PIECE_BYTES), |number, piece| {
        let start = number * PIECE_BYTES;
        let cuts = offsets[offsets.partition_point(|at| *at <= start)..].iter();
        let cuts = cuts.map(|at| at - start).take_while(|at| *at < piece.len());
        let packed = packed_block::pack_piece(piece, cuts);
        let mut writer = Writer::default();
        if packed.len() <= piece.len() / 2 {
            writer.u32(whole).u8(PACKED).raw(&packed);
        } else {
            writer.u32(whole).raw(&cairn_tikv::pack(piece));
        }
        writer.finish()
    });
    let pieces = (0..).zip(values).map(|(number, value)| (key(height, number), value));
    pieces.chain([(key(height, CERTIFICATE), certificate)]).collect()
}

/// Decodes a piece and the total length of the block.
pub(in super::super) fn decode(value: &[u8]) -> Result<(usize, Vec<u8>), DecodeError> {
    let mut reader = Reader::new("piece of a block", value);
    let whole = reader.count(FRAME_BYTES_MAX)?;
    let piece = match &value[4..] {
        [PACKED, packed @ ..] => packed_block::unpack_piece(packed, PIECE_BYTES),
        compressed => cairn_tikv::unpack(compressed, PIECE_BYTES),
    };
    Ok((whole, piece.ok_or(reader.malformed())?))
}

/// Joins the pieces of a block, or returns the number of the first missing one.
pub(in super::super) fn join(rows: &[Pair], height: Height) -> Result<Vec<u8>, MissingPiece> {
    let piece = |number: u16| {
        let row = rows.get(usize::from(number)).filter(|(found, _)| *found == key(height, number));
        row.and_then(|(_, value)| decode(value).ok()).ok_or(MissingPiece(number))
    };
    let (whole, _) = piece(0)?;
    let mut chain = Vec::with_capacity(whole);
    for number in 0..u16::try_from(whole.div_ceil(PIECE_BYTES)).unwrap_or(u16::MAX) {
        let (of, piece) = piece(number)?;
        if of != whole || piece.len() != PIECE_BYTES.min(whole - chain.len()) {
            return Err(MissingPiece(number));
        }
        chain.extend(piece);
    }
    let last = rows.last().filter(|(found, _)| *found == key(height, CERTIFICATE));
    let (_, certificate) = last.ok_or(MissingPiece(CERTIFICATE))?;
    Block::join(&chain, certificate).map_err(|_| MissingPiece(0))
}

/// The number of a piece that is missing, or belongs to another block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct MissingPiece(pub(in super::super) u16);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_of_every_length_come_back_and_a_missing_row_is_named() {
        let height = Height(300);
        let mut front = b"cairn/block/1cairn/header/3".to_vec();
        front.resize(Block::HEAD_BYTES - 4, 7);
        for length in [1, PIECE_BYTES - 400, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES + 5] {
            let rest: Vec<u8> = (0..length).map(|at| (at * 31 % 251) as u8).collect();
            let chain = [&front[..], &[0; 4], &rest].concat();
            let pairs = rows(height, &chain, &[], b"certificate".to_vec());
            assert!(pairs.is_sorted());
            assert!(pairs.iter().all(|(key, _)| range(height).contains(key)));
            let whole = [&front[..], &[0, 0, 0, 11], b"certificate", &rest].concat();
            assert_eq!(join(&pairs, height), Ok(whole));
            for number in 0..pairs.len() {
                let mut lacking = pairs.clone();
                let (gone, _) = lacking.remove(number);
                let Err(MissingPiece(named)) = join(&lacking, height) else { panic!("{number}") };
                assert_eq!(key(height, named), gone);
            }
            let elsewhere = join(&pairs, Height(301));
            assert_eq!(elsewhere, Err(MissingPiece(0)));
        }
        assert_eq!(join(&[], height), Err(MissingPiece(0)));
    }
}
