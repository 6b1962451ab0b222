//! A stand-in for a disk with an empty page cache, which counts the reads of some files.

use std::{
    fs::File,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use cairn_testing::files_below;
use parking_lot::RwLock;

use super::Wait;

static DISKS: RwLock<Vec<Weak<ColdDisk>>> = RwLock::new(Vec::new());

pub(crate) struct ColdDisk {
    /// They stay open, so that no other file gets their inodes.
    files: Vec<((u64, u64), File)>,
    reads: AtomicUsize,
    bytes: AtomicUsize,
    during_read: Box<dyn Fn() + Send + Sync>,
}

fn identity(file: &File) -> (u64, u64) {
    let metadata = file.metadata().unwrap();
    (metadata.dev(), metadata.ino())
}

impl ColdDisk {
    /// Has the files that are in a directory now, until it is dropped.
    pub(crate) fn with(directory: &Path) -> Arc<Self> {
        Self::calling(directory, || ())
    }

    /// Has only the runs of an index.
    pub(crate) fn with_runs(directory: &Path) -> Arc<Self> {
        let mut paths = files_below(directory);
        paths.retain(|path| !path.ends_with("rows"));
        Self::of(paths, || ())
    }

    pub(crate) fn calling(
        directory: &Path,
        during_read: impl Fn() + Send + Sync + 'static,
    ) -> Arc<Self> {
        Self::of(files_below(directory), during_read)
    }

    fn of(paths: Vec<PathBuf>, during_read: impl Fn() + Send + Sync + 'static) -> Arc<Self> {
        let files = paths.into_iter().map(|path| File::open(path).unwrap());
        let disk = Arc::new(Self {
            files: files.map(|file| (identity(&file), file)).collect(),
            reads: AtomicUsize::new(0),
            bytes: AtomicUsize::new(0),
            during_read: Box::new(during_read),
        });
        DISKS.write().push(Arc::downgrade(&disk));
        disk
    }

    pub(crate) fn reads(&self) -> usize {
        self.reads.load(Relaxed)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }
}

pub(crate) fn before_read(file: &File, bytes: usize, wait: Wait) -> io::Result<()> {
    let disks: Vec<_> = DISKS.read().iter().filter_map(Weak::upgrade).collect();
    let has_file = |disk: &&Arc<ColdDisk>| {
        let wanted = identity(file);
        disk.files.iter().any(|(identity, _)| *identity == wanted)
    };
    // Another thread may keep an earlier disk with the same file alive for a moment.
    let Some(disk) = disks.iter().rfind(has_file) else { return Ok(()) };
    if wait == Wait::Never {
        return Err(io::ErrorKind::WouldBlock.into());
    }
    disk.reads.fetch_add(1, Relaxed);
    disk.bytes.fetch_add(bytes, Relaxed);
    (disk.during_read)();
    Ok(())
}
