//! Compresses a file of blocks so that one block can be read without the others.
//!
//! The file is one gzip stream, which any program can unpack. The compressor begins anew at the start of each *part*,
//! a run of whole blocks. A file with several parts lists them in the extra field of its gzip header (RFC 1952):
//!
//! ```text
//! subfield "Ci" = for each part: its blocks (u32) ‖ its compressed bytes (u32) ‖ their CRC-32 (u32)
//! ```
//!
//! The list only saves downloads. A file without a usable one is read whole.

use std::{io::Read, ops::Range};

use flate2::{Compress, Compression, Crc, FlushCompress, bufread::DeflateDecoder};

use super::{
    manifest::BlocksFile,
    reader::{FILE_BYTES_MAX, pairs},
};

/// The header of a file ends within so many bytes.
pub(super) const HEAD_BYTES: u64 = 8 << 10;

/// The unpacked size of a part, unless it is one larger block. It is twice the window of the compressor, so that
/// little compression is lost.
pub(super) const PART_BYTES: usize = 64 << 10;

/// A file of up to this size is downloaded whole, because its head and one part would be as large.
pub(super) const SMALL_FILE_BYTES: u64 = 32 << 10;

/// A gzip header without a time, and the flag in it that announces an extra field.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 0xff];
const FLAGS_AT: usize = 3;
const HAS_EXTRA: u8 = 4;

const SUBFIELD: [u8; 2] = *b"Ci";
/// After the header come the length of the extra field, and the name and length of the subfield.
const LIST_AT: usize = GZIP_HEADER.len() + 6;
const ENTRY_BYTES: usize = 12;
const PARTS_MAX: usize = (HEAD_BYTES as usize - LIST_AT) / ENTRY_BYTES;

/// An empty last block of DEFLATE.
const END_OF_STREAM: [u8; 2] = [3, 0];

/// The content of a file with these bytes. Bytes that are no records of blocks make one part.
pub(super) fn compress(bytes: &[u8]) -> Vec<u8> {
    let mut part_bytes = PART_BYTES;
    let mut parts = split(bytes, part_bytes);
    while parts.len() > PARTS_MAX {
        part_bytes += part_bytes / 2;
        parts = split(bytes, part_bytes);
    }
    let mut file = GZIP_HEADER.to_vec();
    let is_listed = parts.len() > 1;
    if is_listed {
        let length = u16::try_from(parts.len() * ENTRY_BYTES).expect("the list fits in the head");
        file[FLAGS_AT] = HAS_EXTRA;
        file.extend([(length + 4).to_le_bytes(), SUBFIELD, length.to_le_bytes()].as_flattened());
        file.resize(LIST_AT + usize::from(length), 0);
    }
    let mut compressor = Compress::new(Compression::fast(), false);
    for (index, part) in parts.into_iter().enumerate() {
        let start = file.len();
        compress_part(&mut compressor, part, &mut file);
        if is_listed {
            let packed = &file[start..];
            let entry = [pairs(part).count() as u32, packed.len() as u32, crc(packed)];
            file[LIST_AT + index * ENTRY_BYTES..][..ENTRY_BYTES]
                .copy_from_slice(entry.map(u32::to_be_bytes).as_flattened());
        }
    }
    file.extend(END_OF_STREAM);
    file.extend(crc(bytes).to_le_bytes());
    file.extend((bytes.len() as u32).to_le_bytes());
    file
}

/// The parts of a file, in the order of their blocks.
#[derive(Debug)]
pub(super) struct Layout(Vec<Part>);

/// Consecutive blocks that can be unpacked alone.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) heights: Range<u64>,
    /// Where it is in the file.
    pub(super) bytes: Range<u64>,
    crc: u32,
}

impl Layout {
    /// Reads the first [`HEAD_BYTES`] of a file. `None` unless they list parts with exactly the file's blocks.
    pub(super) fn read(head: &[u8], file: &BlocksFile) -> Option<Self> {
        let (front, rest) = head.split_first_chunk::<LIST_AT>()?;
        let [.., first_letter, second_letter, low, high] = *front;
        if front[FLAGS_AT] != HAS_EXTRA || [first_letter, second_letter] != SUBFIELD {
            return None;
        }
        let list = rest.get(..usize::from(u16::from_le_bytes([low, high])))?;
        let mut height = file.first;
        let mut at = (LIST_AT + list.len()) as u64;
        let mut parts = Vec::new();
        for entry in list.as_chunks::<4>().0.as_chunks::<3>().0 {
            let [blocks, bytes, crc] = entry.map(u32::from_be_bytes);
            let heights = height..height.checked_add(blocks.into())?;
            let bytes = at..at + u64::from(bytes);
            (height, at) = (heights.end, bytes.end);
            parts.push(Part { heights, bytes, crc });
        }
        let has_empty = parts.iter().any(|it| it.heights.is_empty() || it.bytes.is_empty());
        (!has_empty && height - 1 == file.last).then_some(Self(parts))
    }

    /// The part with a block of the file, and as many of the next ones as give `bytes` together.
    pub(super) fn parts_from(&self, height: u64, bytes: u64) -> &[Part] {
        let parts = &self.0[self.0.partition_point(|it| it.heights.end <= height)..];
        let Some(first) = parts.first() else { return parts };
        let end = first.bytes.start + bytes;
        &parts[..parts.partition_point(|it| it.bytes.start < end).max(1)]
    }
}

/// The records of consecutive parts, up to the first damaged one. `packed` begins with the first part.
pub(super) fn unpack_parts(parts: &[Part], mut packed: &[u8]) -> Vec<u8> {
    let mut records = Vec::new();
    for part in parts {
        let length = (part.bytes.end - part.bytes.start) as usize;
        let Some(own) = packed.split_off(..length).filter(|it| crc(it) == part.crc) else { break };
        let start = records.len();
        let decoder = DeflateDecoder::new(own.chain(&END_OF_STREAM[..]));
        let unpacked = decoder.take(FILE_BYTES_MAX - start as u64).read_to_end(&mut records);
        let sizes = || pairs(&records[start..]).map(pair_bytes);
        let is_whole = sizes().count() as u64 == part.heights.end - part.heights.start
            && start + sizes().sum::<usize>() == records.len();
        if unpacked.is_err() || !is_whole {
            records.truncate(start);
            break;
        }
    }
    records
}

/// The CRC-32 of gzip.
pub(super) fn crc(bytes: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(bytes);
    crc.sum()
}

/// A part ends before the block that would make it too large, so a small block is never fetched with a large one.
fn split(records: &[u8], part_bytes: usize) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    let mut part = 0..0;
    for bytes in pairs(records).map(pair_bytes) {
        if !part.is_empty() && part.len() + bytes > part_bytes {
            parts.push(&records[part.clone()]);
            part.start = part.end;
        }
        part.end += bytes;
    }
    parts.push(&records[part.start..]);
    parts
}

/// The size of a block and its certificate, with their lengths.
fn pair_bytes((chain, certificate): (&[u8], &[u8])) -> usize {
    8 + chain.len() + certificate.len()
}

/// A full flush ends at a byte, and nothing after it refers to earlier data.
fn compress_part(compressor: &mut Compress, part: &[u8], file: &mut Vec<u8>) {
    // DEFLATE needs at most nine bits for a byte, so one call takes the whole part.
    let mut packed = Vec::with_capacity(part.len() + part.len() / 4 + 1024);
    let before = compressor.total_in();
    let compressed = compressor.compress_vec(part, &mut packed, FlushCompress::Full);
    compressed.expect("any bytes can be compressed");
    let is_taken = compressor.total_in() - before == part.len() as u64;
    assert!(is_taken && packed.len() < packed.capacity(), "the compressor had enough room");
    file.extend(packed);
}

#[cfg(test)]
mod tests {
    use cairn_ledger::encoding::Writer;
    use flate2::bufread::GzDecoder;
    use sha2::{Digest, Sha256};

    use super::*;

    /// Every second block cannot be compressed, and the others repeat each other.
    fn records(sizes: &[usize]) -> Vec<u8> {
        let mut records = Writer::default();
        for (index, size) in sizes.iter().enumerate() {
            let seed = |at: usize| if index % 2 == 0 { at % 7 } else { at + (index << 20) };
            let bytes = (0..).flat_map(|at| Sha256::digest(seed(at).to_be_bytes()));
            records.bytes(&Vec::from_iter(bytes.take(*size))).bytes(b"certificate");
        }
        records.finish()
    }

    fn file(blocks: usize) -> BlocksFile {
        let last = 10 + blocks as u64;
        BlocksFile { name: String::new(), first: 11, last, bytes: 0, sha256: String::new() }
    }

    #[test]
    fn a_file_is_one_gzip_stream() {
        for bytes in [vec![], b"{}".to_vec(), records(&[9]), records(&[30_000, 300_000, 9, 9])] {
            let packed = compress(&bytes);
            let mut rest = &packed[..];
            let mut unpacked = Vec::new();
            GzDecoder::new(&mut rest).read_to_end(&mut unpacked).unwrap();
            assert!(unpacked == bytes && rest.is_empty(), "{} bytes", bytes.len());
        }
    }

    #[test]
    fn each_part_is_unpacked_alone_and_a_damaged_one_is_not() {
        let sizes = [30_000, 30_000, 30_000, 300_000, 20_000, 9, 20_000, 9, 40_000];
        let records = records(&sizes);
        let mut packed = compress(&records);
        let layout = Layout::read(&packed[..HEAD_BYTES as usize], &file(sizes.len())).unwrap();
        let firsts = Vec::from_iter(layout.0.iter().map(|it| it.heights.start));
        assert_eq!(firsts, [11, 13, 14, 15, 19]);
        let unpack = |height, bytes, packed: &[u8]| {
            let parts = layout.parts_from(height, bytes);
            unpack_parts(parts, &packed[parts[0].bytes.start as usize..])
        };
        assert!(Vec::from_iter(firsts.iter().flat_map(|it| unpack(*it, 0, &packed))) == records);
        assert!(unpack(12, 1 << 30, &packed) == records);

        packed[layout.0[2].bytes.start as usize + 99] ^= 1;
        assert_eq!(pairs(&unpack(11, 1 << 30, &packed)).count(), 3);
        assert!(unpack(14, 1 << 30, &packed).is_empty());
        assert!(Layout::read(&packed, &file(sizes.len() + 1)).is_none());
    }

    #[test]
    fn the_list_of_a_file_with_too_many_parts_fits_in_the_head() {
        let blocks = PARTS_MAX + 1;
        let mut records = Writer::default();
        for _ in 0..blocks {
            records.bytes(&[0; PART_BYTES / 2]).bytes(&[]);
        }
        let packed = compress(&records.finish());
        assert!(Layout::read(&packed[..HEAD_BYTES as usize], &file(blocks)).is_some());
    }
}
