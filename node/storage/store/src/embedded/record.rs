//! The layout of a block on disk: a sequence of 512-byte sectors, each with its own checksum.
//!
//! A disk writes a sector completely or not at all, and segments are filled with zeros before they
//! are written. So each sector shows by itself whether it was written (its last byte is not zero), and
//! whether it is intact (its checksum, which also covers the chain, the height and the number of
//! the sector, so that a misplaced sector is detected too). This distinguishes a write that a crash
//! interrupted from damage to a stored block.
//!
//! ```text
//! sector  = piece (504 bytes) ‖ checksum (u32) ‖ mark "CRNs"
//! pieces  = "CRNb" ‖ length (u32) ‖ height (u64) ‖ payload ‖ zeros
//! ```

use std::ops::Range;

use cairn_ledger::{
    cores::SHARE,
    ids::{ChainId, Height},
};

use crate::pool;

/// The unit that a disk writes atomically.
pub(super) const SECTOR: usize = 512;
/// The bytes of a sector before its checksum and its mark.
const PIECE_BYTES: usize = SECTOR - 8;
/// The end of each sector.
const MARK: [u8; 4] = *b"CRNs";
/// The beginning of each record.
const MAGIC: [u8; 4] = *b"CRNb";
/// The size of [`MAGIC`], the length and the height together.
const HEADER_BYTES: usize = 16;
/// A mark with at most so many wrong bits is a damaged mark. With more, it is other data. The difference matters only
/// for the first sector after the last record: the scan keeps a damaged one, but may wipe other data as the rest of an
/// interrupted write.
const FLIPPED_BITS_MAX: u32 = 2;
/// So many sectors are as much work as one item of the [`pool`].
const SECTORS_PER_ITEM: usize = 4;

/// The state of a sector.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SectorState {
    /// Its checksum and its mark are right.
    Intact,
    /// Its end is zero: a write was interrupted.
    Unwritten,
    /// It was written and then damaged.
    Damaged,
    /// It holds other data: its checksum is wrong, and its end does not resemble the mark.
    Foreign,
}

/// The header in the first sector of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordHeader {
    pub(super) height: Height,
    /// Bytes of payload.
    pub(super) length: usize,
}

impl RecordHeader {
    /// The number of sectors of the whole record.
    pub(super) fn sectors(&self) -> usize {
        (HEADER_BYTES + self.length).div_ceil(PIECE_BYTES)
    }

    fn encode(&self) -> Vec<u8> {
        let length = u32::try_from(self.length).expect("limits keep a block below 4 GiB");
        [&MAGIC[..], &length.to_be_bytes(), &self.height.0.to_be_bytes()].concat()
    }

    /// Reads the header without checking the checksum.
    pub(super) fn decode_unchecked(sector: &[u8]) -> Option<Self> {
        let rest = sector.strip_prefix(&MAGIC)?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let (height, _) = rest.split_first_chunk::<8>()?;
        let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
        Some(Self { height: Height(u64::from_be_bytes(*height)), length })
    }
}

/// The payload of a record, in slices that need not be adjacent in memory.
pub(super) struct Payload<'a> {
    header: RecordHeader,
    slices: &'a [&'a [u8]],
    /// The end of each slice in the payload.
    ends: Vec<usize>,
}

impl<'a> Payload<'a> {
    pub(super) fn new(height: Height, slices: &'a [&'a [u8]]) -> Self {
        let mut length = 0;
        let mut ends = Vec::with_capacity(slices.len());
        for slice in slices {
            length += slice.len();
            ends.push(length);
        }
        Self { header: RecordHeader { height, length }, slices, ends }
    }

    /// The number of sectors of its record.
    pub(super) fn sectors(&self) -> usize {
        self.header.sectors()
    }

    /// Writes the piece of the sector with this number. Zeros follow the end of the payload.
    fn fill(&self, number: usize, mut piece: &mut [u8]) {
        if number == 0 {
            piece[..HEADER_BYTES].copy_from_slice(&self.header.encode());
            piece = &mut piece[HEADER_BYTES..];
        }
        let mut offset = (number * PIECE_BYTES).saturating_sub(HEADER_BYTES);
        let first = self.ends.partition_point(|end| *end <= offset);
        for (slice, end) in self.slices[first..].iter().zip(&self.ends[first..]) {
            let remaining = &slice[slice.len() - (end - offset)..];
            if remaining.len() >= piece.len() {
                piece.copy_from_slice(&remaining[..piece.len()]);
                return;
            }
            piece[..remaining.len()].copy_from_slice(remaining);
            piece = &mut piece[remaining.len()..];
            offset = *end;
        }
        piece.fill(0);
    }
}

/// Writes and reads the records of one chain.
#[derive(Clone, Copy, Debug)]
pub(super) struct Framing {
    /// The initial value of each checksum, by which the checksum covers the chain.
    seed: u32,
}

impl Framing {
    pub(super) fn new(chain: &ChainId) -> Self {
        Self { seed: crc32fast::hash(&chain.0) }
    }

    /// Overwrites `sectors` with those of a record, from number `first` on.
    ///
    /// # Panics
    /// When the payload has 4 GiB or more, which the limits exclude.
    pub(super) fn frame(&self, payload: &Payload<'_>, first: usize, sectors: &mut [[u8; SECTOR]]) {
        assert!(first + sectors.len() <= payload.sectors(), "the sectors belong to the record");
        let items = sectors.len() / SECTORS_PER_ITEM;
        pool::map_parts(items, sectors.chunks_mut(SHARE), |share, sectors| {
            for (number, sector) in (first + share * SHARE..).zip(sectors) {
                let (piece, tail) = sector.split_at_mut(PIECE_BYTES);
                payload.fill(number, piece);
                let checksum = self.checksum(payload.header.height, number, piece);
                tail.copy_from_slice([checksum.to_be_bytes(), MARK].as_flattened());
            }
        });
    }

    /// The sectors that contain a part of the payload.
    pub(super) fn sectors_of(part: &Range<usize>) -> Range<usize> {
        (HEADER_BYTES + part.start) / PIECE_BYTES..(HEADER_BYTES + part.end).div_ceil(PIECE_BYTES)
    }

    /// Extracts a part of the payload from the sectors of [`Framing::sectors_of`], or returns the
    /// number of the first damaged sector.
    pub(super) fn part(
        &self,
        height: Height,
        part: &Range<usize>,
        sectors: &[u8],
    ) -> Result<Vec<u8>, usize> {
        let numbers = Self::sectors_of(part);
        let mut content = Vec::with_capacity(sectors.len());
        for (number, sector) in numbers.clone().zip(sectors.chunks_exact(SECTOR)) {
            if self.sector_state(height, number, sector) != SectorState::Intact {
                return Err(number);
            }
            content.extend(&sector[..PIECE_BYTES]);
        }
        let skipped = HEADER_BYTES + part.start - numbers.start * PIECE_BYTES;
        content.drain(..skipped);
        content.truncate(part.len());
        Ok(content)
    }

    /// The state of a sector that should have this height and number.
    pub(super) fn sector_state(&self, height: Height, number: usize, sector: &[u8]) -> SectorState {
        let (piece, tail) = sector.split_at(PIECE_BYTES);
        let (checksum, mark) = tail.split_at(4);
        let has_checksum = checksum == self.checksum(height, number, piece).to_be_bytes();
        let flipped_bits: u32 =
            mark.iter().zip(MARK).map(|(read, written)| (read ^ written).count_ones()).sum();
        if has_checksum && flipped_bits == 0 {
            SectorState::Intact
        } else if mark.last() == Some(&0) {
            // A file may end anywhere in a sector, even within the mark, and `read_padded` fills the rest with zeros.
            SectorState::Unwritten
        } else if has_checksum || flipped_bits <= FLIPPED_BITS_MAX {
            SectorState::Damaged
        } else {
            SectorState::Foreign
        }
    }

    /// The header of an intact first sector.
    pub(super) fn header(&self, sector: &[u8]) -> Option<RecordHeader> {
        let header = RecordHeader::decode_unchecked(sector)?;
        (self.sector_state(header.height, 0, sector) == SectorState::Intact).then_some(header)
    }

    /// The payload of an intact record, or the number of its first damaged sector.
    pub(super) fn payload(&self, height: Height, record: &[u8]) -> Result<Vec<u8>, usize> {
        let mut content = Vec::with_capacity(record.len());
        for (number, sector) in record.chunks(SECTOR).enumerate() {
            if sector.len() < SECTOR
                || self.sector_state(height, number, sector) != SectorState::Intact
            {
                return Err(number);
            }
            content.extend(&sector[..PIECE_BYTES]);
        }
        let header = RecordHeader::decode_unchecked(&content).ok_or(0_usize)?;
        if header.height != height || header.sectors() * SECTOR != record.len() {
            return Err(0);
        }
        content.truncate(HEADER_BYTES + header.length);
        content.drain(..HEADER_BYTES);
        Ok(content)
    }

    fn checksum(&self, height: Height, number: usize, piece: &[u8]) -> u32 {
        let mut hasher = crc32fast::Hasher::new_with_initial(self.seed);
        hasher.update(&height.0.to_be_bytes());
        hasher.update(&(number as u64).to_be_bytes());
        hasher.update(piece);
        hasher.finalize()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEIGHT: Height = Height(7);

    fn framing() -> Framing {
        Framing::new(&ChainId([1; 32]))
    }

    /// Frames in two steps, into a used buffer.
    fn framed(slices: &[&[u8]]) -> Vec<u8> {
        let payload = Payload::new(HEIGHT, slices);
        let mut sectors = vec![[0xAA; SECTOR]; payload.sectors()];
        framing().frame(&payload, 0, &mut sectors[..1]);
        framing().frame(&payload, 1, &mut sectors[1..]);
        sectors.into_flattened()
    }

    #[test]
    fn payloads_of_every_length_come_back() {
        // One sector holds 488 bytes of payload, and two hold 992.
        for length in [0, 1, 487, 488, 489, 991, 992, 993, 5000, 600_000] {
            let payload: Vec<_> = (0..length).map(|at| (at * 31 % 251) as u8).collect();
            let record = framed(&[&payload]);
            assert!(!record[..record.len() - 8].ends_with(&[0xAA; 2]), "zeros follow the payload");
            for size in [61, 488, 1100] {
                let slices: Vec<_> = payload.chunks(size).flat_map(|it| [it, &[]]).collect();
                assert!(framed(&slices) == record, "{length} in slices of {size}");
            }
            let header = framing().header(&record[..SECTOR]).unwrap();
            assert_eq!((header.height, header.length), (HEIGHT, length));
            assert_eq!(header.sectors() * SECTOR, record.len());
            assert_eq!(framing().payload(HEIGHT, &record), Ok(payload));
        }
    }

    #[test]
    fn every_part_of_a_payload_can_be_read_alone() {
        let payload: Vec<_> = (0..1600).map(|at| (at * 31 % 251) as u8).collect();
        let record = framed(&[&payload]);
        for start in (0..1600).step_by(7) {
            for end in [start, start + 1, (start + 488).min(1600), 1600] {
                let part = start..end;
                let numbers = Framing::sectors_of(&part);
                let sectors = &record[numbers.start * SECTOR..numbers.end * SECTOR];
                let read = framing().part(HEIGHT, &part, sectors);
                assert_eq!(read.as_deref(), Ok(&payload[part]), "{start}..{end}");
                let mut damaged = sectors.to_vec();
                if let Some(last) = damaged.last_mut() {
                    *last ^= 1;
                    let read = framing().part(HEIGHT, &(start..end), &damaged);
                    assert_eq!(read, Err(numbers.end - 1), "{start}..{end}");
                }
            }
        }
    }

    #[test]
    fn a_flipped_bit_is_damage_and_not_an_interrupted_write() {
        let record = framed(&[&[b'x'; 600]]);
        for bit in 0..record.len() * 8 {
            let mut flipped = record.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let number = bit / 8 / SECTOR;
            assert_eq!(framing().payload(HEIGHT, &flipped), Err(number), "bit {bit}");
            let sector = &flipped[number * SECTOR..][..SECTOR];
            assert_eq!(
                framing().sector_state(HEIGHT, number, sector),
                SectorState::Damaged,
                "bit {bit}"
            );
        }
    }

    #[test]
    fn a_truncated_record_has_an_unwritten_sector() {
        let record = framed(&[&[b'x'; 600]]);
        for cut in 0..record.len() {
            let mut torn = record.clone();
            torn[cut..].fill(0);
            let number = cut / SECTOR;
            let sector = &torn[number * SECTOR..][..SECTOR];
            assert_eq!(
                framing().sector_state(HEIGHT, number, sector),
                SectorState::Unwritten,
                "cut {cut}"
            );
        }
    }

    #[test]
    fn a_sector_in_the_wrong_place_is_damage() {
        let record = framed(&[&[b'x'; 1200]]);
        let second = &record[SECTOR..2 * SECTOR];
        assert_eq!(framing().sector_state(HEIGHT, 1, second), SectorState::Intact);
        assert_eq!(framing().sector_state(HEIGHT, 2, second), SectorState::Damaged);
        assert_eq!(framing().sector_state(Height(8), 1, second), SectorState::Damaged);
        let other = Framing::new(&ChainId([2; 32]));
        assert_eq!(other.sector_state(HEIGHT, 1, second), SectorState::Damaged);
        assert_eq!(framing().sector_state(HEIGHT, 0, &[0xFF; SECTOR]), SectorState::Foreign);
    }
}
