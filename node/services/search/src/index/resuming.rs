//! Adds the last commit of the index to a resume point, from which a validator with an empty volume continues.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_store::paged::{PagedFile, Pager, Residence, ResumePoint};
use tantivy::{Directory, Index, directory::RamDirectory};

use super::{
    files::{MANAGED_FILE, META_FILE, segment_files},
    pieces::{PIECE_BYTES, sums_path},
};

/// A merge may remove files between the read of their list and their opening.
const ATTEMPTS_MAX: usize = 8;

/// Adds nothing if the list of files is missing or damaged.
pub(super) fn add_index(
    directory: &Path,
    pager: &Arc<Pager>,
    point: &mut ResumePoint,
) -> io::Result<()> {
    let meta_file = directory.join(META_FILE);
    let is_missing = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
    for _ in 0..ATTEMPTS_MAX {
        let meta = match fs::read(&meta_file) {
            Err(error) if is_missing(&error) => return Ok(()),
            meta => meta?,
        };
        let Ok(mut names) = listed_files(&meta) else { return Ok(()) };
        let files = match open_files(directory, &names, pager) {
            Err(error) if is_missing(&error) => continue,
            files => files?,
        };
        for (path, file, length) in files {
            point.add_paged(&path, &file, length);
        }
        // tantivy removes only the files that this list names.
        names.push(META_FILE.into());
        point.add_bytes(&directory.join(MANAGED_FILE), serde_json::to_vec(&names)?);
        point.add_bytes(&meta_file, meta);
        break;
    }
    Ok(())
}

fn listed_files(meta: &[u8]) -> tantivy::Result<Vec<PathBuf>> {
    let directory = RamDirectory::create();
    directory.atomic_write(Path::new(META_FILE), meta)?;
    Ok(segment_files(&Index::open(directory)?.load_metas()?))
}

/// The files and their sums, with their lengths.
fn open_files(
    directory: &Path,
    names: &[PathBuf],
    pager: &Arc<Pager>,
) -> io::Result<Vec<(PathBuf, PagedFile, u64)>> {
    let mut files = Vec::new();
    let mut open = |path: PathBuf, residence| {
        let file = PagedFile::open(&path, Some(pager), residence)?;
        // A file is removed before its map. So if it still exists, it was opened with its map.
        let length = fs::metadata(&path).and_then(|_| file.length())?;
        files.push((path, file, length));
        io::Result::Ok(length)
    };
    for path in names.iter().map(|name| directory.join(name)) {
        let sums = sums_path(&path);
        if open(path, Residence::Evictable)? > PIECE_BYTES as u64 {
            open(sums, Residence::Kept)?;
        }
    }
    Ok(files)
}
