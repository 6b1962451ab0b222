//! Reads the blocks of a backup as one exported stream, and the erasures that prove its marks.

use std::{
    io::{self, Cursor, Read},
    ops::RangeInclusive,
    sync::Arc,
};

use cairn_ledger::genesis::Genesis;
use parking_lot::Mutex;

use super::{
    Notice,
    certified::CertifiedChain,
    damage::damaged,
    findings::Findings,
    live::LiveManifest,
    place::Place,
    reader::{content, skip_blocks, stream},
};
use crate::{Error, error::Defect, trusted::Erasures};

pub(super) struct BackupReader {
    erasures: ErasureReader,
    /// The first block after `part`.
    next: u64,
    last: u64,
    part: Box<dyn Read>,
    ended: bool,
}

/// Collects the erasures of certified blocks.
#[derive(Clone)]
pub(super) struct ErasureReader {
    pub(super) place: Arc<Place>,
    pub(super) manifest: Arc<LiveManifest>,
    pub(super) genesis: Arc<Genesis>,
    pub(super) found: Arc<Mutex<Erasures>>,
    /// The erasures up to this block are found, or not wanted.
    pub(super) height: u64,
}

impl BackupReader {
    pub(super) fn new(erasures: ErasureReader, heights: RangeInclusive<u64>) -> Self {
        let (next, last) = heights.into_inner();
        Self { erasures, next, last, part: Box::new(io::empty()), ended: false }
    }

    /// The next part of the stream; `None` at its end.
    fn part(&mut self) -> Result<Option<Box<dyn Read>>, Error> {
        if self.next > self.last {
            // An empty record and the last height, as the first page of this crate describes it.
            let end = [&[0; 4][..], &self.last.to_be_bytes()].concat();
            return Ok((!std::mem::replace(&mut self.ended, true))
                .then(|| Box::new(Cursor::new(end)) as _));
        }
        let ErasureReader { place, manifest, .. } = &self.erasures;
        let records = manifest.read(place, |manifest| {
            let file = manifest.file_with(self.next).expect("a live manifest only grows");
            let records = stream(place, file, self.next..=self.last)?;
            self.next = file.last + 1;
            Ok(records)
        })?;
        // A file that has replaced another can have marks of erasures in newer blocks.
        self.erasures.catch_up()?;
        Ok(Some(records))
    }
}

impl Read for BackupReader {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.part.read(to)?;
            if count > 0 || to.is_empty() {
                return Ok(count);
            }
            // Frees this file before the next one is read.
            self.part = Box::new(io::empty());
            match self.part().map_err(io::Error::other)? {
                Some(part) => self.part = part,
                None => return Ok(0),
            }
        }
    }
}

impl ErasureReader {
    /// Reads the intact files after `height`.
    pub(super) fn catch_up(&mut self) -> Result<(), Error> {
        let Self { place, manifest: live, genesis, found, height } = self;
        let newest = live.get();
        if *height >= newest.height || newest.erased_to.is_none() {
            return Ok(());
        }
        let mut chain = live.read(place, |it| {
            CertifiedChain::voters_after(place, it, (**genesis).clone(), *height)
        })?;
        while *height < newest.height {
            let first = *height + 1;
            let after = live.read(place, |manifest| {
                let file = manifest.file_with(first).expect("a live manifest only grows");
                *height = file.last;
                let records = content(place, file)?;
                let records = skip_blocks(&records, first - file.first);
                chain.skip_to(records);
                let after = chain.visit(records, |block| found.lock().note(block));
                after.map_err(|block| damaged(place, file, Defect::Block(block)))
            });
            let findings = Findings { place, read: &newest };
            match after {
                Ok(after) => chain = after,
                Err(_) if findings.has_other_blocks() => return Err(findings.outdated()),
                Err(error @ Error::Damaged { .. }) => place.notify(Notice::ErasuresUnknown(&error)),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
