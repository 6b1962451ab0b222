//! The directory through which tantivy reads and writes. It gives tantivy no byte of a file from before the start that
//! has not matched a checksum, and writes the checksums of the [`pieces`](super::pieces) of new files.

use std::{
    collections::HashMap,
    fs,
    io::{self, BufWriter, Write},
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use tantivy::{
    Directory, HasLen,
    directory::{
        AntiCallToken, DirectoryLock, FileHandle, Lock, MmapDirectory, OwnedBytes,
        TerminatingWrite, WatchCallback, WatchHandle, WritePtr,
        error::{DeleteError, LockError, OpenReadError, OpenWriteError},
    },
};

use super::pieces::{PieceSums, PiecewiseFile, sums_path};

/// Its clones share the record of the checked pieces.
#[derive(Clone, Debug)]
pub(super) struct CheckedDirectory {
    path: PathBuf,
    mapped: MmapDirectory,
    /// By their names. This process has written the other files, or has checked them whole.
    piecewise: Arc<Mutex<HashMap<PathBuf, Arc<PiecewiseFile>>>>,
}

#[derive(Debug)]
struct CheckedHandle {
    mapped: Arc<dyn FileHandle>,
    file: Arc<PiecewiseFile>,
}

struct SummingWriter {
    file: WritePtr,
    path: PathBuf,
    sums: PieceSums,
}

impl CheckedDirectory {
    pub(super) fn open(path: &Path) -> tantivy::Result<Self> {
        let mapped = MmapDirectory::open(path)?;
        Ok(Self { path: path.to_owned(), mapped, piecewise: Arc::default() })
    }

    /// Has the pieces of a file checked when they are read. Returns false if it has no checksums for them.
    pub(super) fn check_when_read(&self, name: &Path) -> bool {
        let Some(file) = PiecewiseFile::new(&self.path.join(name)) else { return false };
        self.piecewise.lock().insert(name.to_owned(), Arc::new(file));
        true
    }
}

impl Directory for CheckedDirectory {
    fn get_file_handle(&self, name: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        let file = self.piecewise.lock().get(name).cloned();
        let mapped = self.mapped.get_file_handle(name)?;
        Ok(match file {
            Some(file) => Arc::new(CheckedHandle { mapped, file }),
            None => mapped,
        })
    }

    fn delete(&self, name: &Path) -> Result<(), DeleteError> {
        let file = self.piecewise.lock().get(name).cloned();
        if let Some(file) = file {
            file.keep_open();
        }
        // The sums go first, because tantivy repeats only a deletion that has failed.
        if let Err(error) = fs::remove_file(sums_path(&self.path.join(name)))
            && error.kind() != io::ErrorKind::NotFound
        {
            let filepath = name.to_owned();
            return Err(DeleteError::IoError { io_error: Arc::new(error), filepath });
        }
        self.mapped.delete(name)?;
        self.piecewise.lock().remove(name);
        Ok(())
    }

    fn open_write(&self, name: &Path) -> Result<WritePtr, OpenWriteError> {
        let file = self.mapped.open_write(name)?;
        let writer = SummingWriter { file, path: self.path.join(name), sums: PieceSums::default() };
        Ok(BufWriter::new(Box::new(writer)))
    }

    fn exists(&self, name: &Path) -> Result<bool, OpenReadError> {
        self.mapped.exists(name)
    }

    fn atomic_read(&self, name: &Path) -> Result<Vec<u8>, OpenReadError> {
        self.mapped.atomic_read(name)
    }

    fn atomic_write(&self, name: &Path, data: &[u8]) -> io::Result<()> {
        self.mapped.atomic_write(name, data)
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.mapped.sync_directory()
    }

    fn acquire_lock(&self, lock: &Lock) -> Result<DirectoryLock, LockError> {
        self.mapped.acquire_lock(lock)
    }

    fn watch(&self, callback: WatchCallback) -> tantivy::Result<WatchHandle> {
        self.mapped.watch(callback)
    }
}

impl FileHandle for CheckedHandle {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<OwnedBytes> {
        self.file.check(&range)?;
        self.mapped.read_bytes(range)
    }
}

impl HasLen for CheckedHandle {
    fn len(&self) -> usize {
        self.mapped.len()
    }
}

impl Write for SummingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.sums.update(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl TerminatingWrite for SummingWriter {
    fn terminate_ref(&mut self, token: AntiCallToken) -> io::Result<()> {
        self.file.terminate_ref(token)?;
        std::mem::take(&mut self.sums).save(&self.path);
        Ok(())
    }
}
