//! Helpers for the LSM trees of the library `fjall`, in which the index of accounts, an audit and a [`Table`] keep
//! their rows. They set the options of a tree, classify its errors, and verify its files. Rows are written as whole
//! sorted files, without a journal.

mod table;

use std::{
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use cairn_base::files::{is_full, open_uncached};
use fjall::{
    AbstractTree as _, Database, Keyspace, KeyspaceCreateOptions, UserKey, UserValue,
    config::{PartitioningPolicy, PinningPolicy},
};
use rustix::io::Errno;
use xxhash_rust::xxh3::Xxh3;

pub use self::table::{Table, TableRow};
use crate::{StoreError, files::io_error};

/// Opens a tree, or creates an empty one.
pub fn open(path: &Path, cache_bytes: u64) -> Result<Database, fjall::Error> {
    let builder = Database::builder(path).cache_size(cache_bytes);
    // These numbers bound the open files and the threads of each tree, because a process has several trees.
    builder.max_cached_files(Some(64)).worker_threads(1).open()
}

/// The options of a tree whose memory does not grow: its filters and indexes are read in parts, through the cache.
pub fn partitioned_options() -> KeyspaceCreateOptions {
    KeyspaceCreateOptions::default()
        .filter_block_partitioning_policy(PartitioningPolicy::all(true))
        .index_block_partitioning_policy(PartitioningPolicy::all(true))
        .filter_block_pinning_policy(PinningPolicy::disabled())
        .index_block_pinning_policy(PinningPolicy::disabled())
}

/// Writes all rows or none. They are durable when this returns. Of several rows with the same key,
/// one is kept.
pub fn ingest(tree: &Keyspace, mut rows: Vec<(UserKey, UserValue)>) -> Result<(), fjall::Error> {
    rows.sort_unstable();
    rows.dedup_by(|later, kept| later.0 == kept.0);
    let mut ingestion = tree.start_ingestion()?;
    for (key, value) in rows {
        ingestion.write(key, value)?;
    }
    ingestion.finish()
}

/// Up to `most` rows from the front or, with `backwards`, from the back.
pub fn take_in_order<I: DoubleEndedIterator>(
    mut rows: I,
    backwards: bool,
    most: usize,
) -> impl Iterator<Item = I::Item> {
    std::iter::from_fn(move || if backwards { rows.next_back() } else { rows.next() }).take(most)
}

/// Compares the files of a tree with their checksums.
pub fn verify_checksums(tree: &Keyspace) -> io::Result<()> {
    verify_files_up_to(tree, u64::MAX)
}

/// Does [`verify_checksums`] for the list of files, and for the files with rows up to a size. The tree checks each piece
/// of a file with rows when it reads it, but not the list.
pub fn verify_files_up_to(tree: &Keyspace, file_bytes_max: u64) -> io::Result<()> {
    // A *version* is the set of files that a tree has at one moment. Holding it keeps a compaction from removing them.
    // But `files` also returns files that this does not keep: the one that lists the others, and those of a later
    // version if the tree has changed meanwhile.
    let _version = tree.tree.current_version();
    for file in files(tree, file_bytes_max)? {
        match file.check() {
            // The file was not kept, and the tree has replaced it meanwhile.
            Err(_) if !files(tree, file_bytes_max)?.contains(&file) => {}
            checked => checked?,
        }
    }
    Ok(())
}

/// Whether an error of the tree means that its files are damaged. An error that does not come from the operating
/// system counts as damage, unless it says that the tree is open elsewhere.
pub fn is_damaged(error: &fjall::Error) -> bool {
    !matches!(error, fjall::Error::Locked) && io_cause(error).is_none_or(crate::files::is_damage)
}

/// Whether a tree that has failed to open may be intact, and open later. Damaged files cause errors of many kinds, so
/// only a lock and a lack of resources count.
pub fn is_transient(error: &fjall::Error) -> bool {
    matches!(error, fjall::Error::Locked) || io_cause(error).is_some_and(lacks_resources)
}

/// Whether the process or its volume lacks something now, whatever the file holds.
pub fn lacks_resources(error: &io::Error) -> bool {
    use io::ErrorKind::{Interrupted, OutOfMemory, ReadOnlyFilesystem, TimedOut, WouldBlock};
    let kinds = [Interrupted, OutOfMemory, ReadOnlyFilesystem, TimedOut, WouldBlock];
    let lacks_descriptors =
        matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE));
    lacks_descriptors || kinds.contains(&error.kind()) || is_full(error)
}

/// A file is hashed in reads of this size.
const PIECE_BYTES: usize = 256 * 1024;

/// A file of a tree that is never changed, only removed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FixedFile {
    path: PathBuf,
    checksum: u128,
}

impl FixedFile {
    /// Reads the file and compares it with its checksum.
    fn check(&self) -> io::Result<()> {
        if self.compute_checksum()? == self.checksum {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::InvalidData, "its checksum does not match"))
    }

    fn compute_checksum(&self) -> io::Result<u128> {
        let mut file = open_uncached(&self.path)?;
        let mut hasher = Xxh3::new();
        let mut piece = vec![0; PIECE_BYTES];
        loop {
            match file.read(&mut piece)? {
                0 => return Ok(hasher.digest128()),
                length => hasher.update(&piece[..length]),
            }
        }
    }
}

/// The files with the rows of a tree up to a size, and the one that lists them.
///
/// # Errors
/// When the file that names the list is missing or damaged.
fn files(tree: &Keyspace, file_bytes_max: u64) -> io::Result<Vec<FixedFile>> {
    let tables = tree.tree.current_version();
    let tables = tables.iter_tables().filter(|table| table.metadata.file_size <= file_bytes_max);
    let tables = tables.map(|table| FixedFile {
        path: table.path.to_path_buf(),
        checksum: table.checksum().into_u128(),
    });
    // The file `current` has the number (u64) and the checksum (u128) of the list, and a zero.
    let current = std::fs::read(tree.path().join("current"))?;
    let Some((number, rest)) = current.split_first_chunk::<8>() else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let Some((checksum, [_])) = rest.split_first_chunk::<16>() else {
        return Err(io::ErrorKind::InvalidData.into());
    };
    let path = tree.path().join(format!("v{}", u64::from_le_bytes(*number)));
    let list = FixedFile { path, checksum: u128::from_le_bytes(*checksum) };
    Ok(tables.chain([list]).collect())
}

/// The error of the operating system that caused an error of the tree, if any.
fn io_cause(error: &fjall::Error) -> Option<&io::Error> {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = cause {
        if let Some(error) = error.downcast_ref() {
            return Some(error);
        }
        cause = error.source();
    }
    None
}

/// Adds the failed action and the path to an error of the tree.
pub fn store_error(doing: &'static str, path: &Path, error: fjall::Error) -> StoreError {
    let source = if let Some(cause) = io_cause(&error)
        && is_full(cause)
    {
        // `io_error` must recognize a full disk to return `StoreError::Full`, so that cause is passed on however deeply
        // it is nested. An `io::Error` cannot be cloned.
        match cause.raw_os_error() {
            Some(code) => io::Error::from_raw_os_error(code),
            None => cause.kind().into(),
        }
    } else if let fjall::Error::Io(source) = error {
        source
    } else {
        io::Error::other(error.to_string())
    };
    io_error(doing, path)(source)
}
