//! The folder `pages/`, which has the earlier files of a long list, so that the manifest stays small.
//!
//! A *page* lists consecutive files of blocks, and is named after its hash. Small pages are joined to larger ones, so a
//! reader needs few requests. A full page is written again only if one of its files is replaced, or to renew it.
//!
//! A page is written before the manifest that names it, and removed after one that does not. It has a random nonce, so
//! no command writes a page that another one is about to remove.

use std::{borrow::Cow, io::Read, ops::Range};

use cairn_base::clock;
use flate2::{Compression, bufread::GzDecoder, read::GzEncoder};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::{
    manifest::{BlocksFile, check_files, manifest_damaged},
    place::Place,
};
use crate::{
    Error,
    error::{Defect, FileFault, ManifestDefect},
};

pub(super) const PAGES: &str = "pages";

/// A backup with so many files has no pages, so earlier versions can read it.
const UNPAGED_FILES_MAX: usize = 64;

/// The files at the end of the manifest become a page once they are so many.
const PAGE_FILES_MIN: usize = 16;

/// A page is joined with the later ones once they are together so many times as long as it is.
const GROWTH: usize = 8;

/// The files of a full page, which is about as large as a merged file of blocks.
const PAGE_FILES_MAX: usize = PAGE_FILES_MIN * GROWTH.pow(4);

/// More than any unpacked page.
const PAGE_BYTES_MAX: u64 = 512 * PAGE_FILES_MAX as u64;

/// The most files in all pages, which limits a reader's memory. So many merged files have 16 TiB.
const FILES_MAX: usize = 64 * PAGE_FILES_MAX;

/// More than the name and the hash of any file.
const ENTRY_BYTES_MAX: usize = 160;

/// An older page is written again. Every backup needs all pages, and a bucket's lifecycle rules archive by age.
const RENEWED_AFTER_MS: u64 = 7 * 24 * 3600 * 1000;

/// A stored page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Page {
    /// Of the compressed file.
    pub(super) sha256: String,
    /// The positions of its files in the whole list.
    pub(super) files: Range<usize>,
    /// Of the compressed file.
    bytes: u64,
    time_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct Content<'a> {
    nonce: String,
    /// When it was written, in milliseconds since 1970.
    #[serde(default)]
    time_ms: u64,
    files: Cow<'a, [BlocksFile]>,
}

impl Page {
    /// Reads a page, and adds its files to those of the earlier pages.
    pub(super) fn read(
        place: &Place,
        sha256: String,
        files: &mut Vec<BlocksFile>,
    ) -> Result<Self, Error> {
        let fail = |defect| manifest_damaged(place, defect);
        // Files are read by these names, and others may write to the place.
        if !is_hash(&sha256) {
            return Err(fail(ManifestDefect::PageName(sha256)));
        }
        let packed = download(place, &sha256)?;
        let mut text = Vec::new();
        let unpacked = GzDecoder::new(&*packed).take(PAGE_BYTES_MAX).read_to_end(&mut text);
        unpacked.map_err(|error| damaged(place, &sha256, Defect::Compression(error)))?;
        let content: Content<'_> =
            serde_json::from_slice(&text).map_err(|error| fail(ManifestDefect::Syntax(error)))?;
        // A manifest that repeats a page or an entry must not fill the memory.
        let Content { time_ms, files: own, .. } = content;
        let start = files.len();
        let is_long = |file: &BlocksFile| file.name.len() + file.sha256.len() > ENTRY_BYTES_MAX;
        if own.len() > PAGE_FILES_MAX.min(FILES_MAX - start) || own.iter().any(is_long) {
            return Err(fail(ManifestDefect::PageSize(name_of(&sha256))));
        }
        let end = files.last().map_or(0, |file| file.last);
        if check_files(end, &own).map_err(fail)? == end {
            return Err(fail(ManifestDefect::Gap(end.saturating_add(1))));
        }
        files.extend(own.into_owned());
        Ok(Self { sha256, files: start..files.len(), bytes: packed.len() as u64, time_ms })
    }

    /// Whether the place still has a file of its name and size.
    pub(super) fn is_present(&self, place: &Place) -> Result<bool, Error> {
        Ok(place.size(&name_of(&self.sha256))? == Some(self.bytes))
    }

    /// Whether it needs no renewal. A time far in the future is from a wrong clock.
    pub(super) fn is_recent(&self) -> bool {
        clock::unix_ms().abs_diff(self.time_ms) < RENEWED_AFTER_MS
    }

    /// The page at its position in a changed list. `None` if one of its files has changed.
    pub(super) fn moved(&self, before: &[BlocksFile], after: &[BlocksFile]) -> Option<Self> {
        let own = &before[self.files.clone()];
        let start = after.partition_point(|file| file.first < own[0].first);
        let files = start..start + own.len();
        after[start..].starts_with(own).then(|| Self { files, ..self.clone() })
    }

    /// Writes a page, and reads it back.
    fn write(place: &Place, all: &[BlocksFile], files: Range<usize>) -> Result<Self, Error> {
        let nonce = hex::encode(clock::random::<8>());
        let time_ms = clock::unix_ms();
        let content = Content { nonce, time_ms, files: Cow::Borrowed(&all[files.clone()]) };
        let text = serde_json::to_vec(&content).expect("all keys are strings");
        let mut packed = Vec::new();
        let mut encoder = GzEncoder::new(&*text, Compression::default());
        encoder.read_to_end(&mut packed).expect("memory can be read");
        let sha256 = hex::encode(Sha256::digest(&packed));
        let name = name_of(&sha256);
        place.put(&name, &packed)?;
        let Some(stored) = place.get(&name)? else {
            let why = "it is missing after the write".to_owned();
            return Err(place.fail(&name, FileFault::Unwritable(why)));
        };
        if stored.content != packed {
            // Ignore errors: the damage is the cause to report.
            let _ = place.remove(&name);
            return Err(place.fail(&name, FileFault::StoredWrongly));
        }
        Ok(Self { sha256, files, bytes: packed.len() as u64, time_ms })
    }
}

/// Returns the pages of a list of files, and writes those that are not among the `stored` ones.
pub(super) fn write(
    place: &Place,
    files: &[BlocksFile],
    stored: &[Page],
) -> Result<Vec<Page>, Error> {
    let page_of = |range| match stored.iter().find(|page| page.files == range) {
        Some(page) => Ok(page.clone()),
        None => Page::write(place, files, range),
    };
    divide(files.len(), stored.iter().map(|page| page.files.clone()))
        .into_iter()
        .map(page_of)
        .collect()
}

/// The names of the other pages in a place, and of drafts.
pub(super) fn unused(place: &Place, used: &[Page]) -> Result<Vec<String>, Error> {
    let is_unused = |name: &String| {
        let hash = name[PAGES.len() + 1..].split_once(".gz").map(|(hash, _)| hash);
        hash.is_some_and(|hash| is_hash(hash) && used.iter().all(|page| page.sha256 != hash))
    };
    Ok(place.list(PAGES)?.into_keys().filter(is_unused).collect())
}

/// Divides so many files into pages, around the stored ones. The files after the last page stay in the manifest.
fn divide(count: usize, stored: impl Iterator<Item = Range<usize>>) -> Vec<Range<usize>> {
    let mut pages = Vec::new();
    if count <= UNPAGED_FILES_MAX {
        return pages;
    }
    let split = |files: Range<usize>| {
        let end = files.end;
        files.step_by(PAGE_FILES_MAX).map(move |start| start..end.min(start + PAGE_FILES_MAX))
    };
    let mut end = 0;
    for page in stored {
        pages.extend(split(end..page.start));
        end = page.end;
        pages.push(page);
    }
    if count - end >= PAGE_FILES_MIN {
        pages.extend(split(end..count));
        end = count;
    }
    let is_outgrown =
        |page: &Range<usize>| (page.len() * GROWTH..=PAGE_FILES_MAX).contains(&(end - page.start));
    if let Some(at) = pages.iter().position(is_outgrown) {
        pages.truncate(at + 1);
        pages[at].end = end;
    }
    pages
}

/// The compressed page with a hash.
fn download(place: &Place, sha256: &str) -> Result<Vec<u8>, Error> {
    match place.get(&name_of(sha256))? {
        Some(file) if hex::encode(Sha256::digest(&file.content)) == sha256 => Ok(file.content),
        Some(_) => Err(damaged(place, sha256, Defect::Changed)),
        None => Err(damaged(place, sha256, Defect::Missing)),
    }
}

fn damaged(place: &Place, sha256: &str, defect: Defect) -> Error {
    manifest_damaged(place, ManifestDefect::Page { file: name_of(sha256), defect })
}

fn name_of(sha256: &str) -> String {
    format!("{PAGES}/{sha256}.gz")
}

fn is_hash(text: &str) -> bool {
    text.len() == 2 * Sha256::output_size() && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_ten_terabytes_has_few_pages_and_each_full_one_is_written_once() {
        let mut pages: Vec<Range<usize>> = Vec::new();
        let mut written = 0;
        for count in 1..=300_000 {
            let next = divide(count, pages.iter().cloned());
            if next != pages {
                let mut full = pages.iter().filter(|page| page.len() == PAGE_FILES_MAX);
                assert!(full.all(|page| next.contains(page)), "{count}");
                let new = next.iter().filter(|page| !pages.contains(page));
                written += new.map(Range::len).sum::<usize>();
            }
            pages = next;
            assert!(pages.len() <= 35, "{pages:?}");
        }
        assert!(pages.iter().any(|page| page.len() == PAGE_FILES_MAX), "{pages:?}");
        assert!(written <= 5 * 300_000, "{written}");
    }
}
