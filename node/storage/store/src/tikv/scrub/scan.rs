//! Reads all keys of some heights. So one download gives the blocks, their stored rows, and any foreign ones.

use std::{collections::HashMap, ops::Range};

use cairn_ledger::{block::Block, genesis::Genesis, ids::Height};

use crate::{
    StoreError,
    tikv::{
        authenticated::{AuthenticatedKeys, ScannedKey},
        batch::count_small_blocks,
        families::{blocks, ends, range_of_heights},
    },
};

/// The least number of keys in a page of a scan. It is small, because each key may hold a whole piece of a large block.
const PAGE_LENGTH_MIN: u32 = 16;

/// A batch of small blocks, or one large block.
#[derive(Default)]
pub(super) struct ScannedBlocks {
    /// They end before a block that cannot be read.
    pub(super) blocks: Vec<Block>,
    /// How many of them are small.
    pub(super) small_blocks: usize,
    /// The authentic keys and values.
    pub(super) rows: HashMap<Vec<u8>, Vec<u8>>,
    pub(super) has_foreign_rows: bool,
    /// The size of the download.
    pub(super) bytes: u64,
}

impl ScannedBlocks {
    /// Reads the first blocks of a range.
    pub(super) fn read(
        tikv: &AuthenticatedKeys,
        heights: Range<Height>,
        genesis: &Genesis,
    ) -> Result<Self, StoreError> {
        let first = heights.start;
        let mut scanned = Self::default();
        let mut wanted = tikv.wanted_blocks(heights);
        if wanted.is_empty() {
            return Ok(scanned);
        }
        scanned.scan(tikv, ends::LETTER, first, wanted.len() as u64)?;
        let small_blocks = count_small_blocks(&wanted, &scanned.rows);
        wanted.truncate(small_blocks.max(1));
        scanned.scan(tikv, blocks::LETTER, first, wanted.len() as u64)?;
        scanned.blocks =
            wanted.iter().map_while(|block| block.decode(&scanned.rows, genesis)).collect();
        scanned.small_blocks = small_blocks.min(scanned.blocks.len());
        Ok(scanned)
    }

    /// Adds the rows that `count` blocks have in a family.
    fn scan(
        &mut self,
        tikv: &AuthenticatedKeys,
        letter: u8,
        first: Height,
        count: u64,
    ) -> Result<(), StoreError> {
        let range = range_of_heights(letter, first..Height(first.0 + count));
        let length = page_length(count);
        let scan = |range: &Range<Vec<u8>>| tikv.scan_all(range.clone(), length);
        let bytes = scan_pages(range, length, scan, |page| {
            self.has_foreign_rows |= page.iter().any(|scanned| scanned.value.is_none());
            let authentic = |scanned: ScannedKey| Some((scanned.key, scanned.value?));
            self.rows.extend(page.into_iter().filter_map(authentic));
            Ok(())
        })?;
        self.bytes += bytes;
        Ok(())
    }
}

/// The length of a page that covers so many small blocks, each of which has a piece and a certificate. It has space for
/// one more key, because only a page that is not full ends a scan.
pub(super) fn page_length(blocks: u64) -> u32 {
    u32::try_from(2 * blocks + 1).expect("a step has few blocks").max(PAGE_LENGTH_MIN)
}

/// Passes each page of a range from `scan` to `take`. Returns the bytes read.
pub(super) fn scan_pages(
    mut range: Range<Vec<u8>>,
    page_length: u32,
    scan: impl Fn(&Range<Vec<u8>>) -> Result<Vec<ScannedKey>, StoreError>,
    mut take: impl FnMut(Vec<ScannedKey>) -> Result<(), StoreError>,
) -> Result<u64, StoreError> {
    let mut bytes = 0;
    loop {
        let page = scan(&range)?;
        bytes += page.iter().map(|scanned| scanned.bytes as u64).sum::<u64>();
        let last_of_full_page = page.get(page_length as usize - 1);
        let next = last_of_full_page.map(|last| [&last.key[..], &[0]].concat());
        take(page)?;
        match next {
            Some(next) => range.start = next,
            None => return Ok(bytes),
        }
    }
}
