//! Temporary directories, and golden files.
#![expect(clippy::unwrap_used, reason = "a test fails if its files do")]

use std::{
    env, fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

use rustix::fs::{Access, access, statvfs};

/// A file system in memory.
const MEMORY: &str = "/dev/shm";
/// One test may store a gigabyte. A container has only 64 MiB there by default.
const MEMORY_BYTES_MIN: u64 = 2 << 30;

/// The directory of a file system in memory, if this user may write to it and it has room for a test.
pub fn memory_directory() -> Option<&'static Path> {
    access(MEMORY, Access::WRITE_OK).ok()?;
    let usage = statvfs(MEMORY).ok()?;
    let free_bytes = usage.f_bavail.saturating_mul(usage.f_frsize);
    (free_bytes >= MEMORY_BYTES_MIN).then_some(Path::new(MEMORY))
}

/// A temporary directory, removed when dropped.
pub struct Scratch(pub PathBuf);

impl Scratch {
    /// An empty directory. Tests that run at the same time may use the same name.
    pub fn new(test: &str) -> Self {
        let scratch = Self::below(&env::temp_dir(), test);
        fs::create_dir_all(&scratch.0).unwrap();
        scratch
    }

    /// A directory that the tested code has to create.
    pub fn absent() -> Self {
        Self::below(&env::temp_dir(), "scratch")
    }

    /// Like [`Self::absent`], but in memory if possible, for tests that open hundreds of stores, which sync.
    pub fn in_memory() -> Self {
        match memory_directory() {
            Some(memory) => Self::below(memory, "scratch"),
            None => Self::absent(),
        }
    }

    /// A copy of a directory, in memory if the original is.
    pub fn copy_of(other: &Path) -> Self {
        let copy = if other.starts_with(MEMORY) { Self::in_memory() } else { Self::absent() };
        copy_all(other, &copy.0);
        copy
    }

    fn below(parent: &Path, test: &str) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = parent.join(format!("cairn-test-{test}-{}-{number}", std::process::id()));
        let _ = fs::remove_dir_all(&path);
        Self(path)
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The files of a directory and its subdirectories, sorted. An absent directory has none.
pub fn files_below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|it| it.path()) {
        if path.is_dir() { files.extend(files_below(&path)) } else { files.push(path) }
    }
    files.sort();
    files
}

/// Copies a file, or a directory with its subdirectories.
pub fn copy_all(from: &Path, to: &Path) {
    if from.is_dir() {
        fs::create_dir_all(to).unwrap();
        for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
            copy_all(&entry.path(), &to.join(entry.file_name()));
        }
    } else if from.starts_with(MEMORY) {
        // The journal of a store's tree ends with 64 MiB of holes, which stay holes in the copy.
        let file = fs::File::open(from).unwrap();
        let copy = fs::File::create(to).unwrap();
        let metadata = file.metadata().unwrap();
        io::copy(&mut io::Read::take(file, metadata.blocks() * 512), &mut &copy).unwrap();
        copy.set_len(metadata.len()).unwrap();
    } else {
        fs::copy(from, to).unwrap();
    }
}

/// The text of a golden file. With `UPDATE_GOLDENFILES`, `text` is written to it first.
pub fn golden(path: &Path, text: &str) -> String {
    if env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    fs::read_to_string(path).unwrap_or_default()
}

/// Asserts that a [`golden`] file has this text.
#[track_caller]
pub fn assert_golden(path: &Path, text: &str) {
    let expected = golden(path, text);
    let path = path.display();
    let differs = text.lines().zip(expected.lines()).find(|(a, b)| a != b);
    assert!(text == expected, "{path} is stale, at {differs:?}: UPDATE_GOLDENFILES=1 writes it");
}
