//! The files of a backup in a directory.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, ErrorKind, Read, Seek, SeekFrom, Write},
    ops::Range,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use cairn_base::files::{Draft, FileKind};
use rustix::io::Errno;

use crate::backup::Notice;

/// The file that is locked between the comparison and the renaming of a conditional write.
const LOCK: &str = "manifest.lock";

pub(super) fn list(directory: &Path, folder: &str) -> io::Result<BTreeMap<String, u64>> {
    let mut files = BTreeMap::new();
    for entry in unless_missing(fs::read_dir(directory.join(folder)))?.into_iter().flatten() {
        let entry = entry?;
        let name = format!("{folder}/{}", entry.file_name().to_string_lossy());
        files.extend(size(&entry.path())?.map(|bytes| (name, bytes)));
    }
    Ok(files)
}

pub(super) fn size(path: &Path) -> io::Result<Option<u64>> {
    Ok(unless_missing(fs::metadata(path))?.map(|found| found.len()))
}

pub(super) fn read_range(path: &Path, range: Range<u64>) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(range.start))?;
    let mut bytes = Vec::new();
    file.take(range.end - range.start).read_to_end(&mut bytes)?;
    Ok(bytes)
}

pub(super) fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Writes the draft of a file, and makes its folder. Several validators may write the same file at once.
pub(super) fn draft(target: &Path, content: &[u8]) -> io::Result<Draft> {
    target.parent().map_or(Ok(()), fs::create_dir_all)?;
    Draft::write(target, FileKind::Shared, |file| file.write_all(content))
}

/// Returns whether the target of a draft was as expected, and is written. Writers lock a file in `directory`.
pub(super) fn publish_if(
    draft: Draft,
    expected: Option<&[u8]>,
    directory: &Path,
    notify: impl Fn(Notice<'_>),
) -> io::Result<bool> {
    let path = directory.join(LOCK);
    let lock = WriteLock::take(path.clone())?;
    if lock.is_none() {
        notify(Notice::NoLocks(&path));
    }
    if unless_missing(fs::read(draft.target()))?.as_deref() != expected {
        return Ok(false);
    }
    draft.publish().map(|()| true)
}

/// Excludes other writers until it is dropped, or the process ends. NFS locks files, and no directories.
struct WriteLock {
    path: PathBuf,
    _file: File,
}

impl WriteLock {
    /// `None` on a file system without locks.
    fn take(path: PathBuf) -> io::Result<Option<Self>> {
        loop {
            let opened = File::options().write(true).create(true).truncate(false).open(&path);
            // The file may belong to another user.
            let file = opened.or_else(|error| File::open(&path).map_err(|_| error))?;
            if let Err(error) = file.lock() {
                let lacks_locks = error.kind() == ErrorKind::Unsupported
                    || Errno::from_io_error(&error) == Some(Errno::NOLCK);
                if !lacks_locks {
                    return Err(error);
                }
                return Ok(None);
            }
            // The previous holder has removed the file that it locked.
            let locked = file.metadata();
            let named = fs::metadata(&path);
            if matches!((locked, named), (Ok(locked), Ok(named)) if locked.ino() == named.ino()) {
                return Ok(Some(Self { path, _file: file }));
            }
        }
    }
}

impl Drop for WriteLock {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}
