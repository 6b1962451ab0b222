//! The index of both stores: transactions, outputs and their spenders, the registry, and the lists of owners and assets.
//!
//! [`Progress`] says which blocks an index has. The *weight* of a memtable measures its memory and the time
//! to compute it again, and decides when it is flushed.
//!
//! The [`row`]s of each block are appended to one file. An [`entry`] is a short key and the position of a row, and the
//! row confirms each hit. New rows and entries are in a [`memtable`]. A flush appends the rows, writes the entries as
//! a sorted [`run`], and then replaces the [`manifest`]. After a crash the blocks since the last flush are read again.
//!
//! | module | does |
//! |---|---|
//! | [`writing`] | adds blocks, flushes, and merges runs |
//! | [`lookups`], [`lists`], [`chunks`] | read single rows, lists, and the snapshot for a validator that joins |
//! | [`together`] | looks up many keys, with their reads of the disk at the same time |
//! | [`summaries`] | keeps the filters of large runs within the set memory |
//! | [`unspent`] | keeps the lists of unspent outputs, which follow from the rows |
//! | [`draft`], [`conversion`] | build an index from such a snapshot, or from the files of an earlier version |
//! | [`replay`], [`rebuilding`] | add stored blocks, and those of a backup |
//! | [`checking`] | compares all files with their checksums |
//! | [`resume_point`] | lists the files from which an empty volume continues |
//! | [`directory`] | replaces one index by another on the disk |
//! | [`indexer`] | keeps the tip and the index of a store together, and has the thread that works behind the commits |

mod cache;
mod checking;
mod chunks;
pub(crate) mod conversion;
mod directory;
mod draft;
mod entry;
mod filter;
mod indexer;
mod lists;
mod lookups;
mod manifest;
mod memtable;
mod rebuilding;
mod replay;
mod resume_point;
mod row;
mod run;
mod summaries;
#[cfg(test)]
mod tests;
mod together;
mod unspent;
mod writing;

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::ids::Height;
use parking_lot::{Mutex, RwLock};

use self::{
    cache::UnspentCache, manifest::Manifest, memtable::Memtable, run::Run, unspent::UnspentLists,
};
pub(crate) use self::{
    checking::CheckedTo,
    directory::IndexDirectory,
    draft::DraftIndex,
    indexer::{Head, Indexer, Limits, StoredBlocks, read_from_index},
    manifest::Progress,
    memtable::EncodedRows,
    rebuilding::{KeptBlocks, Rebuild},
    replay::BlockOrigin,
};
pub use self::{
    indexer::SMALL_INDEX,
    summaries::{INDEX_MEMORY_MIB, set_index_memory},
};
use crate::{
    Findings, Problem, StoreError,
    files::{corrupt, exists, io_error, read_error},
    paged::{PagedFile, Residence},
};

/// The name of the file with the rows.
const ROWS: &str = "rows";

/// The most that is written between two syncs.
const PIECE_BYTES: usize = 2 * 1024 * 1024;

/// An open index. It stays readable when its directory is replaced.
#[derive(Debug)]
pub(crate) struct Index {
    directory: IndexDirectory,
    /// A random number in checksums and hash tables. A client does not know it, and so cannot choose ids that collide
    /// there.
    salt: u64,
    rows: PagedFile,
    tables: RwLock<Tables>,
    /// The manifest on the disk; `None` once another index has taken the directory. Code that creates files
    /// there holds this lock, and checks for `None`. It is locked before `tables`.
    saved: Mutex<Option<Manifest>>,
    unspent: UnspentLists,
    is_damaged: AtomicBool,
    /// The number of single rows that were read.
    #[cfg(test)]
    row_reads: std::sync::atomic::AtomicUsize,
}

/// What reads see. It changes only by whole blocks.
#[derive(Debug)]
struct Tables {
    runs: Vec<Arc<Run>>,
    frozen: Option<Arc<FrozenMemtable>>,
    /// The memtable that takes new rows.
    active: Memtable,
    cache: UnspentCache,
    progress: Progress,
}

/// A memtable that is being flushed.
#[derive(Debug)]
struct FrozenMemtable {
    memtable: Memtable,
    /// The progress after its last row.
    progress: Progress,
}

impl Tables {
    /// The memtables in the order of their rows.
    fn memtables(&self) -> impl Iterator<Item = &Memtable> {
        self.frozen.iter().map(|frozen| &frozen.memtable).chain([&self.active])
    }

    /// The length of the rows that are on the disk.
    fn file_end(&self) -> u64 {
        self.frozen.as_ref().map_or(self.active.start, |frozen| frozen.memtable.start)
    }
}

impl Index {
    /// Opens the index, or makes an empty one if there is none or it is unusable.
    ///
    /// # Errors
    /// If blocks are pruned, an index that is missing, is damaged or does not reach `pruned_to` is not replaced, and
    /// the error is [`StoreError::Corrupt`].
    pub(crate) fn open(
        directory: &IndexDirectory,
        pruned_to: Height,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let why = match Self::read(directory) {
            // An earlier process has found damage. The opening reads too little to be sure to find it again.
            _ if exists(&directory.damage_note())? => "it could not be read".to_owned(),
            Ok(index) if index.height() >= pruned_to => return Ok(index),
            Ok(_) => "it is too old".to_owned(),
            Err(_) if !exists(&directory.path)? && pruned_to == Height(0) => {
                return Self::create(directory);
            }
            Err(_) if !exists(&directory.path)? => "it does not exist".to_owned(),
            Err(error @ StoreError::Corrupt { .. }) => error.to_string(),
            Err(error) => return Err(error),
        };
        Self::replace_unusable(directory, &why, pruned_to, findings)
    }

    /// Replaces an index by an empty one, unless blocks are pruned.
    pub(crate) fn replace_unusable(
        directory: &IndexDirectory,
        why: &str,
        pruned_to: Height,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        if pruned_to > Height(0) {
            return Err(directory.irreplaceable(&why));
        }
        tracing::warn!(target: "cairn_node::store::index", path = %directory.path.display(), why, "rebuilds the query index from the blocks");
        findings.add(Problem::UnusableIndex, &directory.path, why);
        // The old index is kept, because the rebuild may meet a damaged block whose rows only that index has.
        directory.set_aside()?;
        Self::create(directory)
    }

    /// Makes an empty index in place of whatever is there.
    pub(crate) fn create(directory: &IndexDirectory) -> Result<Self, StoreError> {
        directory.remove()?;
        fs::create_dir_all(&directory.path)
            .and_then(|()| File::create(directory.path.join(ROWS)))
            .map_err(io_error("making", &directory.path))?;
        Manifest::empty().write(directory)?;
        directory.sync_parent()?;
        Self::read(directory)
    }

    /// Opens the files whatever the damage note says, and removes the runs that the manifest does not name.
    fn read(directory: &IndexDirectory) -> Result<Self, StoreError> {
        let manifest = Manifest::read(directory)?;
        let path = directory.path.join(ROWS);
        let pager = directory.pager.as_ref();
        let rows = File::options().read(true).write(true).open(&path);
        let rows = rows.and_then(|rows| PagedFile::new(rows, &path, pager, Residence::Evictable));
        let rows = rows.map_err(read_error(&path, 0))?;
        let length = rows.length().map_err(read_error(&path, 0))?;
        if length < manifest.row_bytes {
            return Err(corrupt(&path, length, "it is too short"));
        }
        rows.finish_to(manifest.row_bytes).map_err(io_error("opening", &path))?;
        let salt = manifest.salt;
        let runs = manifest
            .runs
            .iter()
            .map(|info| Run::open(&directory.path, pager, *info, salt).map(Arc::new));
        let tables = Tables {
            runs: runs.collect::<Result<_, _>>()?,
            frozen: None,
            active: Memtable::new(manifest.row_bytes, salt),
            cache: UnspentCache::new(salt),
            progress: manifest.progress.clone(),
        };
        run::remove_others(&directory.path, &manifest.runs);
        Ok(Self {
            directory: directory.clone(),
            salt,
            rows,
            tables: RwLock::new(tables),
            unspent: UnspentLists::open(directory, salt, manifest.progress.height)?,
            saved: Mutex::new(Some(manifest)),
            is_damaged: AtomicBool::new(false),
            #[cfg(test)]
            row_reads: Default::default(),
        })
    }

    /// The last block whose rows it has.
    pub(crate) fn height(&self) -> Height {
        self.tables.read().progress.height
    }

    /// Reads a part of its progress.
    pub(crate) fn progress<T>(&self, read: impl FnOnce(&Progress) -> T) -> T {
        read(&self.tables.read().progress)
    }

    /// Records that it is damaged, also for the next start. Returns whether that is new.
    fn note_damage(&self) -> bool {
        let is_new = !self.is_damaged.swap(true, Relaxed);
        // A replaced index writes no note, because the next start would discard its successor.
        if is_new && self.saved.lock().is_some() {
            // Ignore errors: without the note, the damage is found again.
            let _ = fs::write(self.directory.damage_note(), b"");
        }
        is_new
    }

    /// Fails unless the disk has room for a merge of these runs. A run that is evicted while it is written needs none.
    fn check_room_for_merge(&self, runs: &[Arc<Run>]) -> Result<(), StoreError> {
        let can_evict = self.directory.pager.as_ref().is_some_and(|pager| pager.can_evict());
        let room =
            |run: &Arc<Run>| run.summary_bytes_max() + if can_evict { 0 } else { run.info.bytes };
        check_room(&self.directory.path, RESERVE_BYTES + runs.iter().map(room).sum::<u64>())
            .map_err(io_error("merging", &self.directory.path))
    }

    /// The size of its rows and runs on the disk. The rows of a flush that has not ended count already.
    pub(crate) fn bytes(&self) -> u64 {
        let tables = self.tables.read();
        tables.active.start + tables.runs.iter().map(|run| run.disk_bytes()).sum::<u64>()
    }
}

/// Writes and syncs bytes in pieces, so that the sync of a vote on the same disk never waits for more than one piece.
fn write_synced(file: &File, bytes: &[u8], mut at: u64) -> io::Result<()> {
    for piece in bytes.chunks(PIECE_BYTES) {
        file.write_all_at(piece, at)?;
        file.sync_data()?;
        at += piece.len() as u64;
    }
    Ok(())
}
