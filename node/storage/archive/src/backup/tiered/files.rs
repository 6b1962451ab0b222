//! Downloads the files of a backup, and keeps the last ones in memory.
//!
//! A file is one gzip stream of up to about 40 MB, so the read of one transaction downloads and unpacks all of it. Its
//! blocks are decoded when they are read. Nothing is cached on disk, because a file may have erased data.
//!
//! Each download has a thread of its own, which all readers of that file share and can stop waiting for.

use std::{
    collections::VecDeque,
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Block,
    ids::{ChainId, Height},
};
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::{BackupAccess, BackupEvent};
use crate::{
    Error,
    backup::{
        findings::Findings,
        manifest::{BlocksFile, Manifest},
        manifest_file::ManifestFile,
        place::Place,
        reader::{pairs, unpack},
    },
};

/// The number of downloads at a time. Each holds its file in memory twice.
const DOWNLOADS_MAX: usize = 2;

/// A file leaves the cache when no read has used it for this long.
const UNUSED_FOR: Duration = Duration::from_secs(300);

/// While the backup does not answer, a read waits for one part in so many of its timeout.
const OUTAGE_SHARE: u32 = 10;

const OTHER_CHAIN_REMEDY: &str = "set `retention.backup` of this node to a backup of its own chain";

/// Why a block is not served. Clients see the text, so it has no path and no error of a bucket.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error("which cannot be read now; the log of this node has the cause")]
    Unreadable,
    #[error("which has not answered in time")]
    TimedOut,
    #[error("which ends before it")]
    Missing,
    #[error("where its file is damaged or missing")]
    Damaged,
    #[error("which belongs to another chain: {OTHER_CHAIN_REMEDY}")]
    OtherChain,
    #[error("and this node first searches all blocks for erasures: it is at block {0}")]
    ErasuresUnknown(Height),
    #[error("and this node cannot check it: {0}")]
    Unchecked(String),
}

/// A failed download, with its cause for the log.
struct FailedDownload {
    fault: Fault,
    why: String,
}

impl From<Error> for FailedDownload {
    fn from(error: Error) -> Self {
        let is_damage = matches!(error, Error::Damaged { .. });
        let fault = if is_damage { Fault::Damaged } else { Fault::Unreadable };
        Self { fault, why: error.to_string() }
    }
}

/// A block of a cached file.
pub(super) enum Entry {
    Encoded {
        chain: Vec<u8>,
        certificate: Vec<u8>,
    },
    Verified {
        block: Arc<Block>,
        /// The number of erasures that were applied. `None` until its marks are proven.
        erasures: Option<usize>,
    },
}

pub(super) struct CachedFile {
    name: String,
    first: u64,
    entries: Vec<Mutex<Entry>>,
    bytes: usize,
    downloaded: Stopwatch,
}

impl CachedFile {
    /// # Panics
    /// When the file does not have the block.
    pub(super) fn entry(&self, Height(height): Height) -> MutexGuard<'_, Entry> {
        self.entries[(height - self.first) as usize].lock()
    }

    fn has(&self, height: u64) -> bool {
        height.checked_sub(self.first).is_some_and(|at| at < self.entries.len() as u64)
    }
}

type Downloaded = Result<Arc<CachedFile>, Fault>;

/// The download of the file with a block.
struct Download {
    height: u64,
    began: Stopwatch,
    ended: OnceLock<(Stopwatch, Downloaded)>,
}

#[derive(Default)]
struct State {
    manifest: Option<Manifest>,
    /// With the time of the last use; the most recently used first.
    cached: VecDeque<(Stopwatch, Arc<CachedFile>)>,
    /// Those that run, and those that have just failed.
    downloads: Vec<Arc<Download>>,
    /// Whether the last download got no answer.
    is_outage: bool,
}

impl State {
    fn use_cached(&mut self, height: u64) -> Option<Arc<CachedFile>> {
        let at = self.cached.iter().position(|(_, file)| file.has(height))?;
        let (_, file) = self.cached.remove(at)?;
        self.cached.push_front((Stopwatch::start(), Arc::clone(&file)));
        Some(file)
    }

    fn insert(&mut self, file: Arc<CachedFile>, bytes_max: usize) {
        let mut bytes = file.bytes;
        self.cached.retain(|(_, it)| {
            bytes += it.bytes;
            bytes <= bytes_max
        });
        self.cached.push_front((Stopwatch::start(), file));
    }

    fn file_with(&self, height: u64) -> Option<&BlocksFile> {
        self.manifest.as_ref()?.file_with(height)
    }

    /// Blocks that the manifest does not list share a download too, which reads the manifest again.
    fn shares(&self, download: &Download, height: u64) -> bool {
        self.file_with(download.height) == self.file_with(height)
    }

    fn running(&self) -> impl Iterator<Item = &Arc<Download>> {
        self.downloads.iter().filter(|it| it.ended.get().is_none())
    }
}

pub(super) struct Files {
    access: BackupAccess,
    chain: ChainId,
    state: Mutex<State>,
    download_ended: Condvar,
}

impl Files {
    pub(super) fn new(access: BackupAccess, chain: ChainId) -> Self {
        Self { access, chain, state: Mutex::default(), download_ended: Condvar::new() }
    }

    pub(super) fn report(&self, event: BackupEvent<'_>) {
        (self.access.on_event)(event);
    }

    /// The file that has a block. A read does not wait for downloads that have outlasted the timeout.
    pub(super) fn with_block(self: &Arc<Self>, Height(height): Height) -> Downloaded {
        let (began, mut state) = (Stopwatch::start(), self.state.lock());
        let timeout = self.access.timeout / if state.is_outage { OUTAGE_SHARE } else { 1 };
        let mut awaited: Option<Arc<Download>> = None;
        loop {
            if let Some(file) = state.use_cached(height) {
                return Ok(file);
            }
            let download = match awaited.take() {
                Some(download) => Some(download),
                None => self.join_or_start(&mut state, height)?,
            };
            let age = match &download {
                None => state.running().map(|it| it.began.elapsed()).min().unwrap_or_default(),
                Some(download) => match download.ended.get() {
                    None => download.began.elapsed(),
                    // Later downloads may have displaced it from the cache.
                    Some((_, Ok(file))) if file.has(height) => return Ok(Arc::clone(file)),
                    Some((_, Err(fault))) if state.shares(download, height) => {
                        return Err(fault.clone());
                    }
                    Some(_) => continue,
                },
            };
            let left = timeout.saturating_sub(age.max(began.elapsed()));
            if left.is_zero() {
                return Err(Fault::TimedOut);
            }
            self.download_ended.wait_for(&mut state, left);
            awaited = download;
        }
    }

    /// Reports a block that has failed a check. Its file is downloaded again, because a backup may repair it.
    pub(super) fn reject(&self, file: &Arc<CachedFile>, why: &str) -> Fault {
        self.report(BackupEvent::Failed(&format!("{}: {why}", file.name)));
        if file.downloaded.elapsed() >= self.access.retry_after {
            let mut state = self.state.lock();
            state.cached.retain(|(_, it)| !Arc::ptr_eq(it, file));
            state.manifest = None;
        }
        Fault::Damaged
    }

    pub(super) fn evict_unused(&self) {
        self.state.lock().cached.retain(|(used, _)| used.elapsed() < UNUSED_FOR);
    }

    /// `None` while too many other downloads run.
    fn join_or_start(
        self: &Arc<Self>,
        state: &mut State,
        height: u64,
    ) -> Result<Option<Arc<Download>>, Fault> {
        let retry_after = self.access.retry_after;
        state.downloads.retain(|it| it.ended.get().is_none_or(|it| it.0.elapsed() < retry_after));
        if let Some(download) = state.downloads.iter().find(|it| state.shares(it, height)) {
            return Ok(Some(Arc::clone(download)));
        }
        if state.running().count() >= DOWNLOADS_MAX {
            return Ok(None);
        }
        let download =
            Arc::new(Download { height, began: Stopwatch::start(), ended: OnceLock::new() });
        let (files, own) = (Arc::clone(self), Arc::clone(&download));
        let thread = thread::Builder::new().name("backup-read".to_owned());
        if let Err(error) = thread.spawn(move || files.run(&own)) {
            self.report(BackupEvent::Failed(&format!("no thread for a download: {error}")));
            return Err(Fault::Unreadable);
        }
        state.downloads.push(Arc::clone(&download));
        Ok(Some(download))
    }

    fn run(&self, download: &Arc<Download>) {
        let result = self.download(download.height).map_err(|FailedDownload { fault, why }| {
            self.report(BackupEvent::Failed(&why));
            fault
        });
        self.end(download, result.map(Arc::new));
    }

    fn end(&self, download: &Arc<Download>, result: Downloaded) {
        let mut state = self.state.lock();
        state.is_outage = matches!(result, Err(Fault::Unreadable));
        if let Ok(file) = &result {
            state.insert(Arc::clone(file), self.access.cache_bytes);
            state.downloads.retain(|it| !Arc::ptr_eq(it, download));
        }
        download.ended.get_or_init(|| (Stopwatch::start(), result));
        self.download_ended.notify_all();
    }

    fn download(&self, height: u64) -> Result<CachedFile, FailedDownload> {
        // A bucket has a runtime of its own, which must neither run nor be dropped on a reader's thread.
        let place = Place::open(&self.access.place, |_, _| {})?;
        let listed = self.state.lock().file_with(height).cloned();
        match listed.map(|file| self.read(&place, &file)) {
            // An erasure or a repair may have replaced the file.
            None | Some(Err(Error::Damaged { .. })) => {}
            Some(read) => return read.map_err(FailedDownload::from),
        }
        let manifest = ManifestFile::read(&place)?.existing()?;
        if manifest.chain_id != self.chain.to_string() {
            let (found, own) = (&manifest.chain_id, self.chain);
            let why = format!(
                "the backup belongs to another chain, {found}, and this node to {own}: {OTHER_CHAIN_REMEDY}"
            );
            return Err(FailedDownload { fault: Fault::OtherChain, why });
        }
        self.state.lock().manifest = Some(manifest.clone());
        let Some(file) = manifest.file_with(height) else {
            let why = format!("the backup ends before block {height}");
            return Err(FailedDownload { fault: Fault::Missing, why });
        };
        let findings = Findings { place: &place, read: &manifest };
        Ok(self.read(&place, file).inspect_err(|error| findings.record_if_damaged(error, file))?)
    }

    fn read(&self, place: &Place, file: &BlocksFile) -> Result<CachedFile, Error> {
        let records = unpack(place, file)?;
        self.report(BackupEvent::Downloaded(file.bytes));
        let entries = pairs(&records).map(|(chain, certificate)| {
            Mutex::new(Entry::Encoded { chain: chain.to_vec(), certificate: certificate.to_vec() })
        });
        Ok(CachedFile {
            name: file.name.clone(),
            first: file.first,
            entries: entries.collect(),
            bytes: records.len(),
            downloaded: Stopwatch::start(),
        })
    }
}
