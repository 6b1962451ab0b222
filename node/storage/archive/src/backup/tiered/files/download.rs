//! The requests of one download. They run on its own thread.

use std::{ops::Range, sync::Arc, thread, time::Duration};

use cairn_base::clock::Stopwatch;
use parking_lot::Mutex;

use super::{BackupEvent, CachedBlocks, Download, Fault, Files, OTHER_CHAIN_REMEDY};
use crate::{
    Error,
    backup::{
        damage::damaged,
        findings::Findings,
        layout::{HEAD_BYTES, Layout, SMALL_FILE_BYTES, unpack_parts},
        manifest::{BlocksFile, Manifest},
        manifest_file::ManifestFile,
        place::Place,
        reader::unpack,
    },
    error::Defect,
};

/// A bucket is opened again after this time, with the credentials that the node has then.
const OPEN_FOR: Duration = Duration::from_secs(300);

/// The number of files whose layouts are kept, in up to 27 KB each.
const LAYOUTS_MAX: usize = 512;

/// How often a download reads the manifest while other commands keep replacing its file.
const MANIFEST_READS_MAX: usize = 3;

/// A failed download, with its cause for the log.
pub(super) struct FailedDownload {
    pub(super) fault: Fault,
    pub(super) why: String,
}

impl From<Error> for FailedDownload {
    fn from(error: Error) -> Self {
        let is_damage = matches!(error, Error::Damaged { .. });
        let fault = if is_damage { Fault::Damaged } else { Fault::Unreadable };
        Self { fault, why: error.to_string() }
    }
}

/// The buckets that no download uses now. They keep their connections, which cost more than a part.
#[derive(Default)]
pub(super) struct OpenPlaces(Mutex<Vec<OpenPlace>>);

struct OpenPlace {
    place: Place,
    opened: Stopwatch,
}

impl Drop for OpenPlaces {
    /// A bucket has a runtime of its own, which must neither run nor be dropped on a reader's thread.
    fn drop(&mut self) {
        let places = std::mem::take(self.0.get_mut());
        if !places.is_empty() {
            thread::spawn(move || drop(places));
        }
    }
}

impl Files {
    /// Only an early download may end without its block.
    pub(super) fn download(&self, download: &Download) -> Result<CachedBlocks, FailedDownload> {
        let idle = self.places.0.lock().pop();
        let open = match idle.filter(|it| it.opened.elapsed() < OPEN_FOR) {
            Some(open) => open,
            None => OpenPlace {
                place: Place::open(&self.access.place, |_, _| {})?,
                opened: Stopwatch::start(),
            },
        };
        let blocks = self.find_and_read(&open.place, download)?;
        if open.place.is_bucket() {
            self.places.0.lock().push(open);
        }
        Ok(blocks)
    }

    fn find_and_read(
        &self,
        place: &Place,
        download: &Download,
    ) -> Result<CachedBlocks, FailedDownload> {
        let height = download.height;
        let listed = self.state.lock().file_with(height).cloned();
        match listed.map(|file| self.read(place, &file, download)) {
            // An erasure, a merge or a repair may have replaced the file.
            None | Some(Err(Error::Damaged { .. })) => {}
            Some(read) => return Ok(read?),
        }
        let mut reads = 0;
        loop {
            let manifest = self.read_manifest(place)?;
            reads += 1;
            let Some(file) = manifest.file_with(height) else {
                let why = format!("the backup ends before block {height}");
                return Err(FailedDownload { fault: Fault::Missing, why });
            };
            let findings = Findings { place, read: &manifest };
            let is_known = manifest.damaged.contains(&file.name);
            match self.read_anew(place, file, download, is_known) {
                Err(Error::Damaged { .. })
                    if !is_known && reads < MANIFEST_READS_MAX && findings.is_outdated() => {}
                read => return Ok(read.inspect_err(|it| findings.record_if_damaged(it, file))?),
            }
        }
    }

    fn read_manifest(&self, place: &Place) -> Result<Manifest, FailedDownload> {
        let manifest = ManifestFile::read(place)?.existing()?;
        if manifest.chain_id != self.chain.to_string() {
            let found = &manifest.chain_id;
            let own = self.chain;
            let why = format!(
                "the backup belongs to another chain, {found}, and this node to {own}: {OTHER_CHAIN_REMEDY}"
            );
            return Err(FailedDownload { fault: Fault::OtherChain, why });
        }
        self.state.lock().manifest = Some(manifest.clone());
        Ok(manifest)
    }

    /// Reads the head again. After a damaged part it reads the whole file, unless that `is_known` to be damaged:
    /// only the list of parts may be wrong.
    fn read_anew(
        &self,
        place: &Place,
        file: &BlocksFile,
        download: &Download,
        is_known: bool,
    ) -> Result<CachedBlocks, Error> {
        self.state.lock().layouts.remove(&file.name);
        let read = self.read(place, file, download);
        let has_parts = self.state.lock().part_with(download.height).is_some();
        match read {
            Err(Error::Damaged { .. }) if has_parts && !is_known => {
                self.read_whole(place, file, download)
            }
            read => read,
        }
    }

    fn read(
        &self,
        place: &Place,
        file: &BlocksFile,
        download: &Download,
    ) -> Result<CachedBlocks, Error> {
        let Some(layout) = self.layout(place, file)? else {
            return self.read_whole(place, file, download);
        };
        let parts = layout.parts_from(download.height, download.ahead_bytes);
        let (Some(first), Some(last)) = (parts.first(), parts.last()) else {
            return Err(damaged(place, file, Defect::Changed));
        };
        let packed = self.read_range(place, file, first.bytes.start..last.bytes.end)?;
        let records = unpack_parts(parts, &packed);
        let blocks = CachedBlocks::new(file, first.heights.start, &records, packed.len() as u64);
        blocks
            .has(download.height)
            .then_some(blocks)
            .ok_or_else(|| damaged(place, file, Defect::Changed))
    }

    fn read_whole(
        &self,
        place: &Place,
        file: &BlocksFile,
        download: &Download,
    ) -> Result<CachedBlocks, Error> {
        if download.is_early && file.bytes > SMALL_FILE_BYTES {
            return Ok(CachedBlocks::new(file, file.first, &[], 0));
        }
        let records = unpack(place, file)?;
        self.report(BackupEvent::Downloaded(file.bytes));
        Ok(CachedBlocks::new(file, file.first, &records, file.bytes))
    }

    /// `None` for a file that is read whole.
    fn layout(&self, place: &Place, file: &BlocksFile) -> Result<Option<Arc<Layout>>, Error> {
        if file.bytes <= SMALL_FILE_BYTES {
            return Ok(None);
        }
        if let Some(known) = self.state.lock().layouts.get(&file.name) {
            return Ok(known.clone());
        }
        let head = self.read_range(place, file, 0..HEAD_BYTES)?;
        let layout = Layout::read(&head, file).map(Arc::new);
        let layouts = &mut self.state.lock().layouts;
        if layouts.len() >= LAYOUTS_MAX {
            layouts.clear();
        }
        layouts.insert(file.name.clone(), layout.clone());
        Ok(layout)
    }

    fn read_range(
        &self,
        place: &Place,
        file: &BlocksFile,
        range: Range<u64>,
    ) -> Result<Vec<u8>, Error> {
        let bytes = place.get_range(&file.name, range)?;
        let bytes = bytes.ok_or_else(|| damaged(place, file, Defect::Missing))?;
        self.report(BackupEvent::Downloaded(bytes.len() as u64));
        Ok(bytes)
    }
}
