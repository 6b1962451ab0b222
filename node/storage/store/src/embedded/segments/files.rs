//! Lists, creates and reads the files of segments.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, File},
    io::{self, Seek, SeekFrom, Write},
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
};

use cairn_base::{
    files::check_room,
    salvage::{Salvaged, read_padded},
};
use cairn_ledger::ids::ChainId;

use super::{Framing, SECTOR, Span};
use crate::{
    StoreError,
    files::{exists, io_error, read_error, replace, sync_directory},
};

pub(in crate::embedded) fn segment_path(directory: &Path, segment: u32) -> PathBuf {
    directory.join(segment_name(segment))
}

fn segment_name(segment: u32) -> String {
    format!("{segment:08}.seg")
}

/// The length of each segment's file that is not empty, by its number.
pub(in crate::embedded) fn segment_lengths(
    directory: &Path,
) -> Result<BTreeMap<u32, u64>, StoreError> {
    let listing = || io_error("listing", directory);
    let mut lengths = BTreeMap::new();
    for entry in fs::read_dir(directory).map_err(listing())? {
        let entry = entry.map_err(listing())?;
        let Some(number) = segment_number(&entry.file_name()) else { continue };
        let length = match fs::metadata(entry.path()) {
            // Another thread has removed it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            file => file.map_err(listing())?.len(),
        };
        if length > 0 {
            lengths.insert(number, length);
        }
    }
    Ok(lengths)
}

/// `None` unless the name is that of a segment. `7.seg` is not.
fn segment_number(file_name: &OsStr) -> Option<u32> {
    let name = file_name.to_str()?;
    let number = name.strip_suffix(".seg")?.parse().ok()?;
    (name == segment_name(number)).then_some(number)
}

/// Whether a path still leads to this open file, which may have been removed or replaced.
pub(super) fn is_named(file: &File, path: &Path) -> io::Result<bool> {
    let open = file.metadata()?;
    Ok(fs::metadata(path).is_ok_and(|named| named.dev() == open.dev() && named.ino() == open.ino()))
}

/// Creates a segment of zeros, if it does not exist.
pub(super) fn make_segment(path: &Path, bytes: u64) -> Result<(), StoreError> {
    if exists(path)? {
        return Ok(());
    }
    let directory = path.parent().expect("segments lie in a directory");
    fs::create_dir_all(directory).map_err(io_error("making", directory))?;
    check_room(directory, bytes).map_err(io_error("making", path))?;
    // `replace` can fail after its rename, in the sync of the directory. The file is removed then, because the next
    // attempt would take an existing file for durable.
    replace(path, |file| write_zeros(file, 0, bytes)).inspect_err(|_| drop(fs::remove_file(path)))
}

/// Writes zeros instead of leaving holes, which would cause changes of metadata later.
fn write_zeros(file: &mut File, from: u64, to: u64) -> io::Result<()> {
    file.seek(SeekFrom::Start(from))?;
    let zeros = vec![0; 256 * 1024];
    let mut left = to.saturating_sub(from);
    while left > 0 {
        let length = usize::try_from(left).unwrap_or(usize::MAX).min(zeros.len());
        file.write_all(&zeros[..length])?;
        // In small pieces: a file system that keeps writes in order would otherwise include all of
        // them in the sync of another file, and a vote would wait for 32 MiB of zeros.
        file.sync_data()?;
        left -= length as u64;
    }
    Ok(())
}

/// Opens a segment for writing. Creates or extends it if necessary.
pub(super) fn open_segment(path: &Path, bytes: u64) -> Result<File, StoreError> {
    make_segment(path, bytes)?;
    let mut file =
        File::options().read(true).write(true).open(path).map_err(io_error("opening", path))?;
    let length = file.metadata().map_err(io_error("looking at", path))?.len();
    if length < bytes {
        write_zeros(&mut file, length, bytes)
            .and_then(|()| file.sync_all())
            .map_err(io_error("filling up", path))?;
    }
    Ok(file)
}

/// Overwrites the rest of an interrupted write with zeros.
pub(super) fn wipe(directory: &Path, span: Span) -> Result<(), StoreError> {
    let path = segment_path(directory, span.segment);
    tracing::warn!(target: "cairn_node::store::embedded::segments", path = %path.display(), sector = span.sector, sectors = span.sectors, "drops a block that was cut short");
    File::options()
        .write(true)
        .open(&path)
        .and_then(|file| {
            file.write_all_at(&vec![0; span.bytes() as usize], span.offset())?;
            file.sync_all()
        })
        .map_err(io_error("wiping", &path))?;
    sync_directory(directory)
}

/// Whether the blocks in a directory belong to a chain; `None` without blocks.
pub(in crate::embedded) fn are_of_chain(
    directory: &Path,
    chain: &ChainId,
) -> Result<Option<bool>, StoreError> {
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error("listing", directory)(error)),
    };
    let framing = Framing::new(chain);
    let mut has_foreign_data = false;
    for entry in entries {
        let path = entry.map_err(io_error("listing", directory))?.path();
        if path.extension().is_none_or(|extension| extension != "seg") {
            continue;
        }
        let first = File::open(&path).and_then(|file| Salvaged::read(&file, 0, SECTOR));
        let first = first.map_err(io_error("reading", &path))?.bytes;
        if framing.header(&first).is_some() {
            return Ok(Some(true));
        }
        has_foreign_data |= first.iter().any(|byte| *byte != 0);
    }
    Ok(if has_foreign_data { Some(false) } else { None })
}

/// Reads bytes of a record. Missing files and unreadable sectors count as damage.
pub(in crate::embedded) fn read_back(
    path: &Path,
    at: u64,
    length: usize,
) -> Result<Vec<u8>, StoreError> {
    File::open(path).and_then(|file| read_padded(&file, at, length)).map_err(read_error(path, at))
}
