//! Watches a backup on which a node relies, and reads single files to find damage since their verification.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;

use super::{
    damage::{damaged, mark_visible},
    findings::Findings,
    list::list,
    live::LiveManifest,
    manifest::{BLOCKS, GENESIS, MANIFEST, Manifest},
    manifest_file::StoredManifest,
    pages::{PAGES, Page},
    place::{Place, Stamp},
    reader::{summary, unpack},
};
use crate::{Error, error::Defect};

/// No stamp shows that a file of blocks has another size, so the sizes are compared at least this often.
const LIST_EVERY: Duration = Duration::from_secs(60);

/// Only a download shows that a page is archived, or has other bytes of the same size.
const DOWNLOAD_EVERY: Duration = Duration::from_secs(3600);

/// A backup that is looked at again and again. It parses the manifest only when that has changed.
#[derive(Default)]
pub struct Inspection {
    last: Option<Seen>,
}

/// A backup without visible damage.
struct Seen {
    /// The content of the manifest's file.
    text: Vec<u8>,
    pages: Vec<Page>,
    pages_stamp: Option<Stamp>,
    downloaded: Stopwatch,
    manifest: Arc<Manifest>,
    stamps: Option<Vec<Stamp>>,
    listed: Stopwatch,
}

impl Inspection {
    /// The manifest, as [`list`] returns it.
    pub fn list(&mut self, place: &Place) -> Result<Arc<Manifest>, Error> {
        // The stamps come first, so that a change meanwhile shows the next time.
        let stamps: Option<Vec<_>> =
            [MANIFEST, GENESIS, BLOCKS].into_iter().map(|it| place.stamp(it)).collect();
        let pages_stamp = place.stamp(PAGES);
        let is_current = |it: &&Seen| {
            stamps.is_some() && it.stamps == stamps && it.listed.elapsed() < LIST_EVERY
        };
        self.last.take_if(|last| {
            last.pages_stamp != pages_stamp || last.downloaded.elapsed() >= DOWNLOAD_EVERY
        });
        if let Some(last) = self.last.as_ref().filter(is_current) {
            return Ok(Arc::clone(&last.manifest));
        }
        let last = self.last.take();
        let listed = Stopwatch::start();
        let found = place.get(MANIFEST)?;
        let is_unchanged = |last: &Seen| {
            found.as_ref().is_some_and(|found| found.content == last.text)
                && last.pages.iter().all(|page| page.is_present(place).unwrap_or(false))
        };
        let now = if let Some(last) = last.filter(is_unchanged) {
            Seen { stamps, listed, ..last }
        } else if let Some(stored) = StoredManifest::load(place, found)? {
            let StoredManifest { manifest, pages, version } = stored;
            Seen {
                text: version.content,
                pages,
                pages_stamp,
                downloaded: Stopwatch::start(),
                manifest: Arc::new(manifest),
                stamps,
                listed,
            }
        } else {
            return Ok(Arc::new(list(place)?.manifest));
        };
        let manifest = Arc::clone(&now.manifest);
        let seen = mark_visible(place, &mut Manifest::clone(&manifest))?;
        if seen.iter().any(|it| !manifest.damaged.contains(&it.file)) {
            return Ok(Arc::new(list(place)?.manifest));
        }
        self.last = Some(now);
        Ok(manifest)
    }
}

/// Checks the files of a backup, and reads its manifest again only when one has gone.
pub struct FileChecks {
    place: Place,
    manifest: LiveManifest,
}

impl FileChecks {
    /// `manifest` is a recent one of the place.
    pub fn new(place: Place, manifest: &Manifest) -> Self {
        Self { place, manifest: LiveManifest::new(manifest.clone()) }
    }

    /// Compares the file that has a block with the manifest. Returns its last block, or `None` if no file has the block.
    ///
    /// A file that cannot be unpacked is recorded as damaged, if the place can be written. For another hash the manifest
    /// may be at fault, which only a verification can decide.
    pub fn check(&self, height: u64) -> Result<Option<u64>, Error> {
        let place = &self.place;
        self.manifest.read(place, |manifest| {
            let Some(file) = manifest.file_with(height) else { return Ok(None) };
            let findings = Findings { place, read: manifest };
            let records =
                unpack(place, file).inspect_err(|error| findings.record_if_damaged(error, file))?;
            if summary(&records).1 != file.sha256 {
                return Err(damaged(place, file, Defect::Changed));
            }
            Ok(Some(file.last))
        })
    }

    /// Where the backup is.
    pub fn place(&self) -> &Place {
        &self.place
    }
}
