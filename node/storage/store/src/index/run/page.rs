//! The pages of a run, which have its entries.
//!
//! ```text
//! page = CRC-32 ‖ count (u16) ‖ (key less the one before ‖ height ‖ index ‖ row)* ‖ zeros       1,024 bytes
//! ```

use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader, Writer},
    ids::Height,
};

use crate::{
    index::entry::{Bounds, Entry, mix, position},
    varint::{put, take, take_u32},
};

pub(super) const PAGE_BYTES: usize = 1024;
/// The size of a page's checksum and count.
const HEAD_BYTES: usize = 4 + 2;
/// The longest encodings of an entry's key, height, index and row, each a varint. A [`position`] has 40 bits for
/// the height and 24 for the index, and a byte of a varint holds 7.
const ENTRY_BYTES_MAX: usize = 10 + 6 + 4 + 10;

pub(super) type Page = [u8; PAGE_BYTES];

/// The checksum of a page, or of a part of a summary, which has it in its first four bytes. It also covers the run's
/// seed and the page's number, so that a misplaced page is detected too.
pub(super) fn checksum(seed: u64, number: u64, page: &[u8]) -> [u8; 4] {
    let mut hasher = crc32fast::Hasher::new_with_initial(mix(seed, number) as u32);
    hasher.update(&page[4..]);
    hasher.finalize().to_be_bytes()
}

/// Adds the entries of a page that are within bounds to a list.
pub(super) fn decode(
    seed: u64,
    number: u64,
    page: &Page,
    bounds: &Bounds,
    found: &mut Vec<Entry>,
) -> Result<(), DecodeError> {
    let mut reader = Reader::new("page of the index", page);
    if reader.array()? != checksum(seed, number, page) {
        return Err(reader.malformed());
    }
    let mut key = 0_u64;
    for _ in 0..reader.u16()? {
        key = key.wrapping_add(take(&mut reader)?);
        if key > bounds.end().key {
            break;
        }
        let height = Height(take(&mut reader)?);
        let index = take_u32(&mut reader)?;
        let position = position(Place { height, index });
        let entry = Entry { key, position, row: take(&mut reader)? };
        if entry.is_in(bounds) {
            found.push(entry);
        }
    }
    Ok(())
}

/// The page that takes the next entries.
pub(super) struct OpenPage {
    entries: Writer,
    count: u16,
    /// An entry stores the difference between its key and this one.
    last_key: u64,
}

impl OpenPage {
    pub(super) fn new() -> Self {
        Self { entries: Writer::with_capacity(PAGE_BYTES), count: 0, last_key: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn is_full(&self) -> bool {
        HEAD_BYTES + self.entries.len() + ENTRY_BYTES_MAX > PAGE_BYTES
    }

    pub(super) fn add(&mut self, entry: Entry) {
        let Place { height, index } = entry.place();
        for number in [entry.key - self.last_key, height.0, index.into(), entry.row] {
            put(&mut self.entries, number);
        }
        self.count += 1;
        self.last_key = entry.key;
        assert!(HEAD_BYTES + self.entries.len() <= PAGE_BYTES, "no entry is longer than its limit");
    }

    pub(super) fn finish(self, seed: u64, number: u64) -> Page {
        let mut page = [0; PAGE_BYTES];
        page[4..HEAD_BYTES].copy_from_slice(&self.count.to_be_bytes());
        page[HEAD_BYTES..][..self.entries.len()].copy_from_slice(&self.entries.finish());
        let checksum = checksum(seed, number, &page);
        page[..4].copy_from_slice(&checksum);
        page
    }
}
