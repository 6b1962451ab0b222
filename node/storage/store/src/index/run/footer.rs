//! The footer of a run has the fences of all its pages, and its filters unless it was written with a
//! [summary](super::summary). A run without a summary keeps its footer in memory.
//!
//! ```text
//! footer = for each family: entries ‖ pages ‖ (first key ‖ first position)* ‖ words ‖ filter      each a u64
//! ```

use std::{io, ops::Range};

use cairn_ledger::encoding::Writer;
use xxhash_rust::xxh3::Xxh3;

use super::{
    RunInfo, Section,
    fence::{self, Fence},
};
use crate::{
    index::{
        entry::{Bounds, Family},
        filter::{self, Word},
    },
    paged::{PagedFile, Wait},
};

/// A footer is read in pieces of this size.
const PIECE_BYTES: u64 = 256 * 1024;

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

/// Reads a footer, and compares it with its checksum. Of a family's fences it keeps one in `step`, and its filter only
/// if that is 1.
pub(super) fn read(
    file: &PagedFile,
    info: RunInfo,
    salt: u64,
    step: impl Fn(Family) -> u64,
) -> io::Result<(Vec<Section>, Vec<FamilyFooter>)> {
    let mut reader = FooterReader::new(file, info, salt);
    let mut sections = Vec::new();
    let mut footers = Vec::new();
    for family in Family::ALL {
        let step = step(family);
        let section = Section::after(&sections, reader.number()?, reader.number()?);
        let fences = reader.arrays(section.pages, |page| page % step == 0)?;
        let words = reader.number()?;
        footers.push(FamilyFooter { fences, filter: reader.arrays(words, |_| step == 1)? });
        sections.push(section);
    }
    reader.finish()?;
    Ok((sections, footers))
}

/// Compares a footer with its checksum. Returns false if `has_read`, which gets the size of each read, ends it early.
pub(super) fn check(
    file: &PagedFile,
    info: RunInfo,
    salt: u64,
    has_read: &dyn Fn(u64) -> bool,
) -> io::Result<bool> {
    let mut reader = FooterReader::new(file, info, salt);
    while reader.at < info.bytes {
        if !has_read(reader.read(PIECE_BYTES.min(info.bytes - reader.at))?.len() as u64) {
            return Ok(false);
        }
    }
    reader.finish().map(|()| true)
}

struct FooterReader<'a> {
    file: &'a PagedFile,
    info: RunInfo,
    at: u64,
    hasher: Xxh3,
}

fn mismatch() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "its checksum does not match")
}

impl<'a> FooterReader<'a> {
    fn new(file: &'a PagedFile, info: RunInfo, salt: u64) -> Self {
        Self { file, info, at: info.footer_at(), hasher: Xxh3::with_seed(salt) }
    }

    fn read(&mut self, length: u64) -> io::Result<Vec<u8>> {
        if length > self.info.bytes - self.at {
            return Err(mismatch());
        }
        let mut bytes = vec![0; length as usize];
        self.file.read(&mut bytes, self.at, Wait::Allowed)?;
        self.hasher.update(&bytes);
        self.at += length;
        Ok(bytes)
    }

    fn number(&mut self) -> io::Result<u64> {
        Ok(u64::from_be_bytes(self.read(8)?.as_chunks().0[0]))
    }

    /// Reads so many arrays, and returns those whose index is wanted.
    fn arrays<const BYTES: usize>(
        &mut self,
        count: u64,
        is_wanted: impl Fn(u64) -> bool,
    ) -> io::Result<Vec<[u8; BYTES]>> {
        let per_piece = PIECE_BYTES / BYTES as u64;
        let mut arrays = Vec::new();
        for first in (0..count).step_by(per_piece as usize) {
            let piece = self.read(per_piece.min(count - first) * BYTES as u64)?;
            let numbered = (first..).zip(piece.as_chunks().0);
            arrays.extend(numbered.filter(|(index, _)| is_wanted(*index)).map(|(_, array)| *array));
        }
        arrays.shrink_to_fit();
        Ok(arrays)
    }

    fn finish(self) -> io::Result<()> {
        let is_intact = self.at == self.info.bytes && self.hasher.digest() == self.info.checksum;
        if is_intact { Ok(()) } else { Err(mismatch()) }
    }
}
