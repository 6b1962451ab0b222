//! The index of both stores: transactions, outputs and their spenders, the registry, and the lists of owners and assets.
//!
//! The [`row`]s of each block are appended to one file. An [`entry`] is a short key and the position of a row, and the
//! row confirms each hit. New rows and entries are in a [`memtable`]. A flush appends the rows, writes the entries as
//! a sorted [`run`], and then replaces the [`manifest`]. After a crash the blocks since the last flush are read again.
//!
//! | module | does |
//! |---|---|
//! | [`writing`] | adds blocks, flushes, and merges runs |
//! | [`lookups`], [`lists`], [`chunks`] | read single rows, lists, and the snapshot for a validator that joins |
//! | [`unspent`] | keeps the lists of unspent outputs, which follow from the rows |
//! | [`draft`], [`conversion`] | build an index from such a snapshot, or from the files of an earlier version |
//! | [`replay`], [`rebuilding`] | add stored blocks, and those of a backup |
//! | [`checking`] | compares all files with their checksums |
//! | [`indexer`] | keeps the tip and the index of a store together, and has the thread that works behind the commits |

mod cache;
mod checking;
mod chunks;
pub(crate) mod conversion;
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
mod row;
mod run;
#[cfg(test)]
mod tests;
mod unspent;
mod writing;

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::ids::Height;
use parking_lot::{Mutex, RwLock};

pub use self::indexer::SMALL_INDEX;
use self::{
    cache::UnspentCache, manifest::Manifest, memtable::Memtable, run::Run, unspent::UnspentLists,
};
pub(crate) use self::{
    checking::CheckedTo,
    draft::Draft,
    indexer::{Head, Indexer, Limits, StoredBlocks, read_from_index},
    manifest::Progress,
    memtable::EncodedRows,
    rebuilding::{KeptBlocks, Rebuild},
    replay::BlockOrigin,
};
use crate::{
    BackupBlocks, Findings, Problem, StoreError,
    files::{corrupt, io_error, is_damage, remove_if_there, remove_tree, sync_directory},
};

/// The name of the file with the rows.
const ROWS: &str = "rows";
/// The mark of an index that was set aside although it could be opened.
const REJECTED: &str = "rejected";

/// Where an index is, and whose it is.
#[derive(Clone, Debug)]
pub(crate) struct IndexDirectory {
    pub(crate) path: PathBuf,
    /// The id of the chain, or of the store in TiKV. An index with another label is not used.
    pub(crate) label: [u8; 32],
    /// The backup that has the pruned blocks.
    pub(crate) backup: Option<BackupBlocks>,
    /// What to do when the index is lost, blocks are pruned, and no backup has them.
    pub(crate) remedy: &'static str,
    /// The key with which an earlier version has hashed the ids of refused transactions, if it has.
    pub(crate) earlier_key: Option<[u8; 32]>,
}

impl IndexDirectory {
    /// The directory in which the index is built from a snapshot.
    pub(crate) fn draft(&self) -> Self {
        self.beside("-partial")
    }

    /// The directory in which it is rebuilt from the blocks while the damaged one is in use.
    fn renewal(&self) -> Self {
        self.beside("-new")
    }

    /// Where it is while its files are removed.
    fn removed(&self) -> PathBuf {
        self.beside("-removed").path
    }

    fn beside(&self, suffix: &str) -> Self {
        let mut path = self.path.clone().into_os_string();
        path.push(suffix);
        Self { path: path.into(), ..self.clone() }
    }

    /// The file that marks the index as damaged.
    pub(crate) fn damage_note(&self) -> PathBuf {
        self.path.with_extension("damaged")
    }

    /// The error for an index that cannot be rebuilt.
    pub(crate) fn irreplaceable(&self, why: &dyn std::fmt::Display) -> StoreError {
        let what = format!(
            "{why}, and the blocks to rebuild it are pruned; put its files back, or start the node while \
             `retention.backup` has those blocks, so that it rebuilds the index and loses nothing; {}",
            self.remedy
        );
        corrupt(&self.path, 0, what)
    }

    /// Whether an error says that a file of the index is damaged.
    pub(crate) fn is_named_by(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Corrupt { path, .. } if Path::new(path).starts_with(&self.path))
    }

    /// The last block of the index on the disk; 0 if its manifest cannot be read.
    pub(crate) fn saved_height(&self) -> Height {
        self.saved().height
    }

    /// The progress of the index on the disk; that of an empty one if its manifest cannot be read.
    pub(crate) fn saved(&self) -> Progress {
        Manifest::read(self).map(|it| it.progress).unwrap_or_default()
    }

    /// Whether the index is noted as damaged, but can be opened.
    pub(crate) fn opens_despite_note(&self) -> bool {
        self.damage_note().exists() && Index::read(self).is_ok()
    }

    /// Where an unusable index stays until it is replaced.
    pub(crate) fn aside(&self) -> PathBuf {
        self.beside("-unusable").path
    }

    /// Makes way for another index. It is removed only if it is the unfinished replacement of one that is aside
    /// already, or if the disk has no room for both.
    pub(crate) fn set_aside(&self) -> Result<(), StoreError> {
        if self.path.exists() && !self.aside().exists() && self.check_room_for_copy().is_ok() {
            if Index::read(self).is_ok() {
                let mark = self.path.join(REJECTED);
                File::create(&mark).map_err(io_error("making", &mark))?;
            }
            fs::rename(&self.path, self.aside()).map_err(io_error("renaming", &self.path))?;
            sync_directory(&self.path.with_file_name(""))?;
            tracing::warn!(target: "cairn_node::store::index", path = %self.aside().display(), "the unusable index is kept until it is replaced: a start takes it back if its files are put back there");
        }
        self.remove()
    }

    /// Takes the index that is aside, if its files were put back and it is further than its replacement.
    pub(crate) fn take_back(&self) -> Result<(), StoreError> {
        let aside = Self { path: self.aside(), ..self.clone() };
        let is_further = aside.saved_height() > self.saved_height();
        if is_further && !aside.path.join(REJECTED).exists() && Index::read(&aside).is_ok() {
            self.take(&aside)?;
        }
        Ok(())
    }

    /// Is called when the index is complete again.
    pub(crate) fn remove_aside(&self) {
        // Ignore errors: a leftover index only wastes space.
        let _ = remove_tree(&self.aside());
    }

    /// Fails unless the disk has room to build a second index of the same size.
    fn check_room_for_copy(&self) -> Result<(), StoreError> {
        let files = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let bytes: u64 = files.filter_map(|it| it.metadata().ok()).map(|it| it.len()).sum();
        check_room(&self.path, RESERVE_BYTES + bytes).map_err(|source| {
            let mib = (RESERVE_BYTES + bytes).div_ceil(1 << 20);
            let path = format!("the {mib} MiB of a new {}", self.path.display());
            StoreError::Full { path, source, again: false }
        })
    }

    /// Removes the index. It is renamed first, so that a crash never leaves a part of it to be read.
    pub(crate) fn remove(&self) -> Result<(), StoreError> {
        let removed = self.removed();
        remove_tree(&removed)?;
        if self.path.exists() {
            fs::rename(&self.path, &removed).map_err(io_error("renaming", &self.path))?;
            sync_directory(&self.path.with_file_name(""))?;
            remove_tree(&removed)?;
        }
        remove_if_there(&self.damage_note())
    }

    /// Replaces the index by a complete one from another directory.
    fn take(&self, other: &Self) -> Result<(), StoreError> {
        self.remove()?;
        fs::rename(&other.path, &self.path).map_err(io_error("renaming", &other.path))?;
        sync_directory(&self.path.with_file_name(""))?;
        self.remove_aside();
        Ok(())
    }

    /// After a crash, takes a draft that is complete and not above `tip`, and removes any other.
    pub(crate) fn resolve_drafts(&self, tip: Height) -> Result<(), StoreError> {
        // Where they cannot be removed, they take space only.
        let _ = (remove_tree(&self.removed()), self.renewal().remove());
        let draft = self.draft();
        match Manifest::read(&draft) {
            Ok(found) if (Height(1)..=tip).contains(&found.progress.height) => self.take(&draft),
            Ok(_) | Err(StoreError::Corrupt { .. }) => draft.remove(),
            Err(error) => Err(error),
        }
    }
}

/// An open index. It stays readable when its directory is replaced.
#[derive(Debug)]
pub(crate) struct Index {
    directory: IndexDirectory,
    /// A random number in checksums and hash tables. Without it, a client cannot choose ids that collide there.
    salt: u64,
    rows: File,
    tables: RwLock<Tables>,
    /// What is on the disk; `None` once the directory is replaced. It is locked before `tables`, while files are made.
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
    /// The memtable that is being flushed, and the progress at its end.
    frozen: Option<Arc<(Memtable, Progress)>>,
    active: Memtable,
    unspent: UnspentCache,
    progress: Progress,
}

impl Tables {
    fn memtables(&self) -> impl Iterator<Item = &Memtable> {
        self.frozen.iter().map(|it| &it.0).chain([&self.active])
    }
}

impl Index {
    /// Opens the index, or makes an empty one if there is none or it is unusable.
    ///
    /// # Errors
    /// If blocks are pruned, an index that does not reach `pruned_to` is left as it is, and the error is
    /// [`StoreError::Corrupt`].
    pub(crate) fn open(
        directory: &IndexDirectory,
        pruned_to: Height,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let why = match Self::read(directory) {
            _ if directory.damage_note().exists() => "it could not be read".to_owned(),
            Ok(index) if index.height() >= pruned_to => return Ok(index),
            Ok(_) => "it is too old".to_owned(),
            Err(_) if !directory.path.exists() && pruned_to == Height(0) => {
                return Self::create(directory);
            }
            Err(_) if !directory.path.exists() => "it does not exist".to_owned(),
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
        // The rebuild may meet a damaged block that only this index covers.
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
        sync_directory(&directory.path.with_file_name(""))?;
        Self::read(directory)
    }

    fn read(directory: &IndexDirectory) -> Result<Self, StoreError> {
        let manifest = Manifest::read(directory)?;
        let path = directory.path.join(ROWS);
        let rows = File::options().read(true).write(true).open(&path);
        let rows = rows.map_err(unreadable(&path, 0))?;
        let length = rows.metadata().map_err(unreadable(&path, 0))?.len();
        if length < manifest.row_bytes {
            return Err(corrupt(&path, length, "it is too short"));
        }
        let salt = manifest.salt;
        let runs =
            manifest.runs.iter().map(|it| Run::open(&directory.path, *it, salt).map(Arc::new));
        let tables = Tables {
            runs: runs.collect::<Result<_, _>>()?,
            frozen: None,
            active: Memtable::new(manifest.row_bytes, salt),
            unspent: UnspentCache::new(salt),
            progress: manifest.progress.clone(),
        };
        run::remove_others(&directory.path, &manifest.runs);
        Ok(Self {
            directory: directory.clone(),
            salt,
            rows,
            tables: RwLock::new(tables),
            unspent: UnspentLists::open(&directory.path, salt, manifest.progress.height),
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
        if is_new && self.saved.lock().is_some() {
            // Without the note, the damage is found again.
            let _ = fs::write(self.directory.damage_note(), b"");
        }
        is_new
    }

    /// The size of its files.
    pub(crate) fn bytes(&self) -> u64 {
        let tables = self.tables.read();
        tables.active.start + tables.runs.iter().map(|run| run.name.bytes).sum::<u64>()
    }
}

/// The error of a read. A missing, short or unreadable file counts as damaged.
fn unreadable(path: &Path, at: u64) -> impl Fn(io::Error) -> StoreError {
    move |error| {
        if is_damage(&error) {
            corrupt(path, at, error.to_string())
        } else {
            io_error("reading", path)(error)
        }
    }
}

/// Writes and syncs bytes in pieces, so that the sync of a vote never waits for more than one.
fn write_synced(file: &File, bytes: &[u8], mut at: u64) -> io::Result<()> {
    for piece in bytes.chunks(PIECE_BYTES) {
        file.write_all_at(piece, at)?;
        file.sync_data()?;
        at += piece.len() as u64;
    }
    Ok(())
}

const PIECE_BYTES: usize = 2 * 1024 * 1024;
