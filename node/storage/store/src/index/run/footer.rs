//! The footer of a run has the fences of all its pages, and its filters unless it was written with a
//! [summary](super::summary). A run without a summary keeps its footer in memory.
//!
//! ```text
//! footer = for each family: entries ‖ pages ‖ (first key ‖ first position)* ‖ words ‖ filter      each a u64
//! ```

use std::ops::Range;

use cairn_ledger::encoding::{DecodeError, Reader, Writer};

use super::{
    Section,
    fence::{self, Fence},
};
use crate::index::{
    entry::{Bounds, Family},
    filter::{self, Word},
};

/// The fences and the filter of one family.
#[derive(Debug, Default)]
pub(super) struct FamilyFooter {
    pub(super) fences: Vec<Fence>,
    pub(super) filter: Vec<Word>,
}

impl FamilyFooter {
    /// The pages of the family that may have entries within bounds. `hash` is that of their only key, if they have one.
    pub(super) fn pages(&self, bounds: &Bounds, hash: Option<u64>) -> Range<u64> {
        if hash.is_some_and(|hash| !filter::may_have(&self.filter, hash)) {
            return 0..0;
        }
        let pages = fence::covering(&self.fences, bounds);
        pages.start as u64..pages.end as u64
    }

    pub(super) fn bytes(&self) -> u64 {
        (size_of_val(&self.fences[..]) + size_of_val(&self.filter[..])) as u64
    }
}

/// What comes before the fences of a family.
pub(super) fn before_fences(section: &Section) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.u64(section.entries).u64(section.pages);
    writer.finish()
}

/// What follows them.
pub(super) fn after_fences(filter: &[Word]) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.u64(filter.len() as u64).raw(filter.as_flattened());
    writer.finish()
}

pub(super) fn decode(bytes: &[u8]) -> Result<(Vec<Section>, Vec<FamilyFooter>), DecodeError> {
    let mut reader = Reader::new("footer", bytes);
    let mut sections = Vec::new();
    let mut footers = Vec::new();
    for _ in Family::ALL {
        let section = Section::after(&sections, reader.u64()?, reader.u64()?);
        let fences = read_arrays(&mut reader, section.pages)?;
        let words = reader.u64()?;
        footers.push(FamilyFooter { fences, filter: read_arrays(&mut reader, words)? });
        sections.push(section);
    }
    reader.finish()?;
    Ok((sections, footers))
}

pub(super) fn read_arrays<const BYTES: usize>(
    reader: &mut Reader<'_>,
    count: u64,
) -> Result<Vec<[u8; BYTES]>, DecodeError> {
    Ok(reader.raw((count as usize).saturating_mul(BYTES))?.as_chunks().0.to_vec())
}
