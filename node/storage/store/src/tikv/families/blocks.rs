//! The binary form of a block in pieces, `b ‖ height ‖ number → length of the whole ‖ piece`, with
//! its certificate behind them. A piece is [packed](crate::packed_block). If that does not halve it, as with mostly
//! free-form data, it is compressed instead. Earlier versions compressed every piece.
//!
//! The block is cut into pieces before they are packed, and without its certificate. So a piece holds the same bytes of
//! the block whichever version of Cairn writes it, and a late or repeated write leaves the block readable.

use std::ops::Range;

use cairn_ledger::{
    block::Block,
    encoding::{DecodeError, Reader, Writer},
    ids::Height,
    limits::FRAME_BYTES_MAX,
};
use cairn_tikv::Pair;

use crate::{packed_block, pool};

pub(in crate::tikv) const LETTER: u8 = b'b';
/// The size of a piece, except the last piece. It is far below the maximum size of a value in TiKV,
/// and large enough that most blocks have one piece.
pub(in crate::tikv) const PIECE_BYTES: usize = 128 * 1024;
/// The maximum number of pieces of a block.
pub(in crate::tikv) const PIECES_MAX: u32 = FRAME_BYTES_MAX.div_ceil(PIECE_BYTES) as u32;

/// The first byte of a packed piece. [`cairn_tikv::pack`] never begins with it.
const PACKED: u8 = 0x80;

/// The number in the certificate's key, which sorts after all pieces.
pub(in crate::tikv) const CERTIFICATE: u16 = u16::MAX;

pub(in crate::tikv) fn key(height: Height, number: u16) -> Vec<u8> {
    let mut writer = Writer::tagged(&[LETTER]);
    writer.u64(height.0).u16(number);
    writer.finish()
}

pub(in crate::tikv) fn is_piece(key: &[u8]) -> bool {
    key.starts_with(&[LETTER]) && !key.ends_with(&CERTIFICATE.to_be_bytes())
}

/// The keys of a block. The certificate's key is the last.
pub(in crate::tikv) fn range(height: Height) -> Range<Vec<u8>> {
    let mut end = key(height, CERTIFICATE);
    end.push(0);
    key(height, 0)..end
}

/// The rows of a block, from its two parts ([`Block::encode_apart`]). `offsets` locate its
/// transactions in `uncertified`, in ascending order.
///
/// # Panics
/// When the block exceeds the limits.
pub(in crate::tikv) fn encode_rows(
    height: Height,
    uncertified: &[u8],
    offsets: &[usize],
    certificate: Vec<u8>,
) -> Vec<Pair> {
    assert!(uncertified.len() <= FRAME_BYTES_MAX, "limits keep blocks below a frame");
    let block_bytes = u32::try_from(uncertified.len()).expect("a frame is below 4 GiB");
    // The number of transactions tells the pool whether more threads are worthwhile.
    let values =
        pool::map_parts(offsets.len(), uncertified.chunks(PIECE_BYTES), |number, piece| {
            let start = number * PIECE_BYTES;
            let later_offsets = &offsets[offsets.partition_point(|offset| *offset <= start)..];
            // The offsets at which transactions begin within the piece.
            let cuts = later_offsets
                .iter()
                .map(|offset| offset - start)
                .take_while(|cut| *cut < piece.len());
            let packed = packed_block::pack_piece(piece, cuts);
            let mut writer = Writer::default();
            if packed.len() <= piece.len() / 2 {
                writer.u32(block_bytes).u8(PACKED).raw(&packed);
            } else {
                writer.u32(block_bytes).raw(&cairn_tikv::pack(piece));
            }
            writer.finish()
        });
    let pieces = (0..).zip(values).map(|(number, value)| (key(height, number), value));
    pieces.chain([(key(height, CERTIFICATE), certificate)]).collect()
}

/// A part of the encoded block.
#[derive(PartialEq, Eq)]
pub(in crate::tikv) struct Piece {
    /// The length of all pieces together.
    block_bytes: usize,
    pub(in crate::tikv) bytes: Vec<u8>,
}

pub(in crate::tikv) fn decode_piece(value: &[u8]) -> Result<Piece, DecodeError> {
    let mut reader = Reader::new("piece of a block", value);
    let block_bytes = reader.count(FRAME_BYTES_MAX)?;
    // The piece follows the four bytes of the length, which `count` has just read.
    let bytes = match &value[4..] {
        [PACKED, packed @ ..] => packed_block::unpack_piece(packed, PIECE_BYTES),
        compressed => cairn_tikv::unpack(compressed, PIECE_BYTES),
    };
    Ok(Piece { block_bytes, bytes: bytes.ok_or(reader.malformed())? })
}

/// Joins the sorted rows of a block, or returns the number of the first missing piece.
pub(in crate::tikv) fn join(rows: &[Pair], height: Height) -> Result<Vec<u8>, MissingPiece> {
    let find_piece = |number: u16| match rows.get(usize::from(number)) {
        Some((row_key, value)) if *row_key == key(height, number) => {
            decode_piece(value).map_err(|_| MissingPiece(number))
        }
        _ => Err(MissingPiece(number)),
    };
    let block_bytes = find_piece(0)?.block_bytes;
    // `decode_piece` has limited the length to `PIECES_MAX` pieces, so the conversion cannot fail.
    let piece_count = u16::try_from(block_bytes.div_ceil(PIECE_BYTES)).unwrap_or(u16::MAX);
    let mut joined = Vec::with_capacity(block_bytes);
    for number in 0..piece_count {
        let piece = find_piece(number)?;
        let expected_bytes = PIECE_BYTES.min(block_bytes - joined.len());
        if piece.block_bytes != block_bytes || piece.bytes.len() != expected_bytes {
            return Err(MissingPiece(number));
        }
        joined.extend(piece.bytes);
    }
    match rows.last() {
        Some((row_key, certificate)) if *row_key == key(height, CERTIFICATE) => {
            // It is unknown which row is wrong, so the first piece is named.
            Block::join(&joined, certificate).map_err(|_| MissingPiece(0))
        }
        _ => Err(MissingPiece(CERTIFICATE)),
    }
}

/// The number of a piece that is missing, cannot be decoded, or belongs to another block. [`CERTIFICATE`] if the
/// certificate is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::tikv) struct MissingPiece(pub(in crate::tikv) u16);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_of_every_length_come_back_and_a_missing_row_is_named() {
        let height = Height(300);
        // The tags and a made-up header. The length of the certificate follows in four bytes.
        let mut head = b"cairn/block/1cairn/header/3".to_vec();
        head.resize(Block::HEAD_BYTES - 4, 7);
        for length in [1, PIECE_BYTES - 400, PIECE_BYTES, PIECE_BYTES + 1, 3 * PIECE_BYTES + 5] {
            let rest: Vec<u8> = (0..length).map(|at| (at * 31 % 251) as u8).collect();
            let uncertified = [&head[..], &[0; 4], &rest].concat();
            let pairs = encode_rows(height, &uncertified, &[], b"certificate".to_vec());
            assert!(pairs.is_sorted());
            assert!(pairs.iter().all(|(key, _)| range(height).contains(key)));
            let whole = [&head[..], &[0, 0, 0, 11], b"certificate", &rest].concat();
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
