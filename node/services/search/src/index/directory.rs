//! The directory through which tantivy reads and writes. It gives tantivy no byte of a file from before the start that
//! has not matched a checksum, and writes the checksums of the [`pieces`](super::pieces) of new files.

use std::{
    collections::HashMap,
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

use super::{
    IndexState,
    access::Access,
    files::remove_segment_file,
    paged::PagedFiles,
    pieces::{PieceSums, PiecewiseFile, length_with_sums},
};

/// Its clones share the record of the checked pieces.
#[derive(Clone, Debug)]
pub(super) struct CheckedDirectory {
    path: PathBuf,
    /// It counts this directory while files may be mapped.
    _access: Access,
    /// If it is set, it has the files of segments, and `mapped` only the lists and the locks.
    paged: Option<Arc<PagedFiles>>,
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
    pub(super) fn open(state: &Arc<IndexState>) -> tantivy::Result<Self> {
        let (path, access) = (state.directory.clone(), state.access());
        let mapped = MmapDirectory::open(&path)?;
        let paged = access.is_paged().then(|| PagedFiles::new(access.pager().cloned(), state));
        Ok(Self { path, _access: access, paged, mapped, piecewise: Arc::default() })
    }

    /// Has the pieces of a file checked when they are read. Returns false if it has no checksums for them.
    pub(super) fn check_when_read(&self, name: &Path) -> bool {
        if self.paged.is_some() {
            return length_with_sums(&self.path.join(name)).is_some();
        }
        let Some(file) = PiecewiseFile::new(&self.path.join(name)) else { return false };
        self.piecewise.lock().insert(name.to_owned(), Arc::new(file));
        true
    }
}

impl Directory for CheckedDirectory {
    fn get_file_handle(&self, name: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        if let Some(paged) = &self.paged {
            // tantivy takes some missing files for empty ones, so a missing file has no error of its own here.
            let opened = paged.open(&self.path.join(name));
            return opened.map_err(|error| OpenReadError::wrap_io_error(error, name.to_owned()));
        }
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
        let path = self.path.join(name);
        remove_segment_file(&path).map_err(|error| DeleteError::IoError {
            io_error: Arc::new(error),
            filepath: name.to_owned(),
        })?;
        if let Some(paged) = &self.paged {
            paged.forget(&path);
        }
        self.piecewise.lock().remove(name);
        Ok(())
    }

    fn open_write(&self, name: &Path) -> Result<WritePtr, OpenWriteError> {
        if let Some(paged) = &self.paged {
            let created = paged.create(self.path.join(name));
            let file =
                created.map_err(|error| OpenWriteError::wrap_io_error(error, name.into()))?;
            return Ok(BufWriter::new(Box::new(file)));
        }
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
        // Ignore an error: the next start checks the whole file.
        let _ = std::mem::take(&mut self.sums).save(&self.path);
        Ok(())
    }
}
