//! Downloads the blocks of a backup, and keeps the last ones in memory.
//!
//! A read downloads the [part](crate::backup::layout) of a file that has its block. A reader that takes one block
//! after the other gets more parts at a time. A file that lists no parts is downloaded whole. Blocks are decoded when
//! they are read. Nothing is cached on disk, because a file may have erased data.
//!
//! Each download has a thread of its own, which all readers of that part share and can stop waiting for.

mod download;

use std::{
    collections::{HashMap, VecDeque},
    ops::RangeInclusive,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::{self, Block, Header},
    ids::{ChainId, Height},
};
use parking_lot::{Condvar, Mutex, MutexGuard};

use self::download::{FailedDownload, OpenPlaces};
use super::{BackupAccess, BackupEvent};
use crate::backup::{
    layout::{Layout, PART_BYTES, Part, SMALL_FILE_BYTES},
    manifest::{BlocksFile, Manifest},
    reader::pairs,
};

/// The number of downloads at a time, and of those among them that may take a whole file. Each holds its blocks in
/// memory twice.
pub(super) const DOWNLOADS_MAX: usize = 8;
const WHOLE_DOWNLOADS_MAX: usize = 2;

/// The most that is downloaded ahead of a reader, in compressed bytes.
const AHEAD_BYTES_MAX: u64 = 4 << 20;

/// Blocks leave the cache when no read has used them for this long.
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

/// A cached block.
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

/// Consecutive blocks of one file.
pub(super) struct CachedBlocks {
    file: BlocksFile,
    first: u64,
    entries: Vec<Mutex<Entry>>,
    /// What they count in the cache. A least size limits the number of its entries.
    bytes: usize,
    downloaded_bytes: u64,
    downloaded: Stopwatch,
    /// The block after those that were read in their order.
    next_in_order: AtomicU64,
}

impl CachedBlocks {
    fn new(file: &BlocksFile, first: u64, records: &[u8], downloaded_bytes: u64) -> Self {
        let entries = pairs(records).map(|(chain, certificate)| {
            Mutex::new(Entry::Encoded { chain: chain.to_vec(), certificate: certificate.to_vec() })
        });
        Self {
            file: file.clone(),
            first,
            entries: entries.collect(),
            bytes: records.len().max(PART_BYTES),
            downloaded_bytes,
            downloaded: Stopwatch::start(),
            next_in_order: first.into(),
        }
    }

    /// # Panics
    /// When it does not have the block.
    pub(super) fn entry(&self, Height(height): Height) -> MutexGuard<'_, Entry> {
        let _ = self.next_in_order.compare_exchange(height, height + 1, Relaxed, Relaxed);
        self.entries[(height - self.first) as usize].lock()
    }

    /// The first block of the whole file.
    pub(super) fn first_of_file(&self) -> Height {
        Height(self.file.first)
    }

    fn has(&self, height: u64) -> bool {
        (self.first..self.end()).contains(&height)
    }

    fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }
}

type Downloaded = Result<Arc<CachedBlocks>, Fault>;

/// The download of a block.
struct Download {
    height: u64,
    /// The compressed bytes to take from its part on.
    ahead_bytes: u64,
    /// Whether no reader waits for it yet. It then takes no large file whole, which could displace the wanted ones.
    is_early: bool,
    began: Stopwatch,
    ended: OnceLock<(Stopwatch, Downloaded)>,
}

#[derive(Default)]
struct State {
    manifest: Option<Manifest>,
    /// By the name of the file; `None` for one that lists no parts.
    layouts: HashMap<String, Option<Arc<Layout>>>,
    /// With the time of the last use; the most recently used first.
    cached: VecDeque<(Stopwatch, Arc<CachedBlocks>)>,
    /// Those that run, and those that have just failed.
    downloads: Vec<Arc<Download>>,
    /// Whether the last download got no answer.
    is_outage: bool,
}

impl State {
    fn use_cached(&mut self, height: u64) -> Option<Arc<CachedBlocks>> {
        let at = self.cached.iter().position(|(_, file)| file.has(height))?;
        let (_, file) = self.cached.remove(at)?;
        self.cached.push_front((Stopwatch::start(), Arc::clone(&file)));
        Some(file)
    }

    fn insert(&mut self, file: Arc<CachedBlocks>, bytes_max: usize) {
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

    /// `None` until the head of the block's file is read, and if that lists no parts.
    fn part_with(&self, height: u64) -> Option<&Part> {
        let layout = self.layouts.get(&self.file_with(height)?.name)?.as_ref()?;
        layout.parts_from(height, 0).first()
    }

    /// Blocks that the manifest does not list share a download too, which reads the manifest again.
    fn shares(&self, download: &Download, height: u64) -> bool {
        self.file_with(download.height) == self.file_with(height)
            && self.part_with(download.height) == self.part_with(height)
    }

    fn running(&self) -> impl Iterator<Item = &Arc<Download>> {
        self.downloads.iter().filter(|it| it.ended.get().is_none())
    }

    fn has_room_for(&self, download: &Download) -> bool {
        let may_be_whole = |it: &Download| {
            let is_large = self.file_with(it.height).is_none_or(|it| it.bytes > SMALL_FILE_BYTES);
            !it.is_early && is_large && self.part_with(it.height).is_none()
        };
        let whole = self.running().filter(|it| may_be_whole(it)).count();
        self.running().count() < DOWNLOADS_MAX
            && (whole < WHOLE_DOWNLOADS_MAX || !may_be_whole(download))
    }

    /// Twice the last download, if all its blocks were read in their order, and this is the next one.
    fn ahead_bytes(&self, height: u64) -> u64 {
        let mut cached = self.cached.iter().map(|(_, it)| it);
        let before =
            cached.find(|it| it.end() == height && it.next_in_order.load(Relaxed) == height);
        before.map_or(0, |it| AHEAD_BYTES_MAX.min(2 * it.downloaded_bytes))
    }
}

pub(super) struct Files {
    access: BackupAccess,
    chain: ChainId,
    places: OpenPlaces,
    state: Mutex<State>,
    download_ended: Condvar,
}

impl Files {
    pub(super) fn new(access: BackupAccess, chain: ChainId) -> Self {
        let places = OpenPlaces::default();
        Self { access, chain, places, state: Mutex::default(), download_ended: Condvar::new() }
    }

    pub(super) fn report(&self, event: BackupEvent<'_>) {
        (self.access.on_event)(event);
    }

    /// The cached blocks among which a block is. A read does not wait for downloads that have outlasted the timeout.
    pub(super) fn with_block(self: &Arc<Self>, Height(height): Height) -> Downloaded {
        let (began, mut state) = (Stopwatch::start(), self.state.lock());
        let is_stalled = state.running().any(|it| it.began.elapsed() >= self.access.timeout);
        let share = if state.is_outage || is_stalled { OUTAGE_SHARE } else { 1 };
        let timeout = self.access.timeout / share;
        let mut awaited: Option<Arc<Download>> = None;
        loop {
            if let Some(file) = state.use_cached(height) {
                return Ok(file);
            }
            let download = match awaited.take() {
                Some(download) => Some(download),
                None => self.join_or_start(&mut state, height, false)?,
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

    /// Begins the download of a block that is read soon, unless the backup is away.
    pub(super) fn download_early(self: &Arc<Self>, Height(height): Height) {
        let mut state = self.state.lock();
        let listed = state.file_with(height).map(|it| state.layouts.get(&it.name));
        let has_parts = !matches!(listed, None | Some(Some(None)));
        if has_parts && !state.is_outage && state.use_cached(height).is_none() {
            // The read itself reports a failure.
            let _ = self.join_or_start(&mut state, height, true);
        }
    }

    /// The header that the backup has for a block. Nothing has checked it.
    pub(super) fn header(&self, file: &Arc<CachedBlocks>, height: Height) -> Result<Header, Fault> {
        let header = match &*file.entry(height) {
            Entry::Verified { block, .. } => Ok(block.header.clone()),
            Entry::Encoded { chain, .. } => block::front(chain),
        };
        header.map_err(|error| self.reject(file, &format!("block {height}: {error}")))
    }

    /// The blocks of the file that has a block, if the manifest is read and lists one.
    pub(super) fn blocks_beside(&self, Height(height): Height) -> Option<RangeInclusive<u64>> {
        self.state.lock().file_with(height).map(|it| it.first..=it.last)
    }

    /// The file that has a block, by the last manifest that was read.
    pub(super) fn file_with(&self, Height(height): Height) -> Option<BlocksFile> {
        self.state.lock().file_with(height).cloned()
    }

    /// Reports a block that has failed a check. Its file is downloaded again, because a backup may repair it.
    pub(super) fn reject(&self, file: &Arc<CachedBlocks>, why: &str) -> Fault {
        self.report(BackupEvent::Failed(&format!("{}: {why}", file.file.name)));
        if file.downloaded.elapsed() >= self.access.retry_after {
            let mut state = self.state.lock();
            state.cached.retain(|(_, it)| !Arc::ptr_eq(it, file));
            state.layouts.remove(&file.file.name);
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
        is_early: bool,
    ) -> Result<Option<Arc<Download>>, Fault> {
        let retry_after = self.access.retry_after;
        state.downloads.retain(|it| it.ended.get().is_none_or(|it| it.0.elapsed() < retry_after));
        if let Some(download) = state.downloads.iter().find(|it| state.shares(it, height)) {
            return Ok(Some(Arc::clone(download)));
        }
        let download = Arc::new(Download {
            height,
            ahead_bytes: if is_early { 0 } else { state.ahead_bytes(height) },
            is_early,
            began: Stopwatch::start(),
            ended: OnceLock::new(),
        });
        if !state.has_room_for(&download) {
            return Ok(None);
        }
        let files = Arc::clone(self);
        let own = Arc::clone(&download);
        let thread = thread::Builder::new().name("backup-read".to_owned());
        if let Err(error) = thread.spawn(move || files.run(&own)) {
            self.report(BackupEvent::Failed(&format!("no thread for a download: {error}")));
            return Err(Fault::Unreadable);
        }
        state.downloads.push(Arc::clone(&download));
        Ok(Some(download))
    }

    fn run(&self, download: &Arc<Download>) {
        let result = self.download(download).map_err(|FailedDownload { fault, why }| {
            self.report(BackupEvent::Failed(&why));
            fault
        });
        self.end(download, result.map(Arc::new));
    }

    fn end(&self, download: &Arc<Download>, result: Downloaded) {
        let mut state = self.state.lock();
        state.is_outage = matches!(result, Err(Fault::Unreadable));
        if let Ok(file) = &result {
            if file.has(download.height) {
                state.insert(Arc::clone(file), self.access.cache_bytes);
            }
            state.downloads.retain(|it| !Arc::ptr_eq(it, download));
        }
        download.ended.get_or_init(|| (Stopwatch::start(), result));
        self.download_ended.notify_all();
    }
}
