//! Atomic writes, durable changes to directories, free space, and errors that say what to do.

mod draft;

use std::{fs::File, io, path::Path};

use rustix::{fs::statvfs, io::Errno, process::geteuid};

pub use self::draft::{Draft, FileKind, replace};

/// Free space that is kept for what has to be written. With less, a validator takes no new
/// transactions, and no file is made ahead of need.
pub const RESERVE_BYTES: u64 = 64 << 20;

/// How much space a file system has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// What this process may still write, in bytes.
    pub free: u64,
    /// All of it, in bytes.
    pub size: u64,
}

impl Space {
    /// Of the file system that holds a path; nothing where that does not say.
    pub fn at(path: &Path) -> Option<Self> {
        let found = statvfs(path).ok().filter(|found| found.f_blocks > 0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        Some(Self { free: bytes(found.f_bavail), size: bytes(found.f_blocks) })
    }
}

/// Fails as writing so many bytes would, before the disk is full for others.
///
/// # Errors
/// Of the kind [`io::ErrorKind::StorageFull`].
pub fn check_room(directory: &Path, bytes: u64) -> io::Result<()> {
    match Space::at(directory) {
        Some(space) if space.free < bytes => Err(Errno::NOSPC.into()),
        _ => Ok(()),
    }
}

/// Whether there is no space to write to: a full disk, a quota, or the process's limit on the size
/// of a file.
pub fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge
    )
}

/// The same error, of the same kind, with what people can do about it, if that is known.
pub fn advise(error: io::Error) -> io::Error {
    let user = geteuid().as_raw();
    let advice = match error.kind() {
        // It was added before.
        _ if error.raw_os_error().is_none() => return error,
        io::ErrorKind::StorageFull => "free or add space there".to_owned(),
        io::ErrorKind::QuotaExceeded => {
            format!("free space there, or raise the quota of user {user}")
        }
        io::ErrorKind::FileTooLarge => {
            "raise the limit on the size of a file (`ulimit -f`)".to_owned()
        }
        io::ErrorKind::PermissionDenied => {
            format!("this process runs as user {user}, who needs the right to read and write there")
        }
        io::ErrorKind::ReadOnlyFilesystem => "mount it for writing".to_owned(),
        _ => return error,
    };
    io::Error::new(error.kind(), format!("{error}; {advice}"))
}

/// [`advise`], with the file in front.
pub fn in_file(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {}", path.display(), advise(error)))
}

/// Whether a file or directory exists. Use it instead of [`Path::exists`] wherever a missing file is created, replaced
/// or done without.
///
/// # Errors
/// When the system cannot tell, as after a disk error.
pub fn exists(path: &Path) -> io::Result<bool> {
    match path.try_exists() {
        // A file is in the place of a parent directory.
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(false),
        answer => answer,
    }
}

/// Opens a file to check it. Linux drops the file's cached pages, so that the bytes come from the disk. macOS only
/// caches no further pages.
///
/// # Errors
/// When the file cannot be opened.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    let file = File::open(path)?;
    // File systems without a cache may refuse.
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed);
    #[cfg(target_os = "macos")]
    let _ = rustix::fs::fcntl_nocache(&file, true);
    Ok(file)
}

/// Makes new, renamed and removed names in a directory durable.
///
/// # Errors
/// When the directory cannot be opened or synced.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// As [`sync_directory`], of the directory that holds a file.
///
/// # Errors
/// As [`sync_directory`].
pub fn sync_directory_of(file: &Path) -> io::Result<()> {
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    sync_directory(parent.unwrap_or(Path::new(".")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_stat_is_not_absence() {
        let file = std::env::current_exe().unwrap();
        assert!(exists(&file).unwrap());
        assert!(!exists(&file.with_file_name("missing")).unwrap());
        assert!(!exists(&file.join("below")).unwrap());
        // A name that is too long makes `stat` fail, also for root.
        assert!(exists(&file.with_file_name("x".repeat(5000))).is_err());
    }

    #[test]
    fn an_error_says_once_what_to_do_and_keeps_its_kind() {
        for (number, advice, full) in [
            (Errno::ACCESS, "this process runs as user", false),
            (Errno::NOSPC, "free or add space", true),
            (Errno::FBIG, "ulimit -f", true),
            (Errno::DQUOT, "raise the quota of user", true),
            (Errno::IO, "Input/output error", false),
        ] {
            let raw = io::Error::from(number);
            let kind = raw.kind();
            let error = advise(in_file(Path::new("/a/file"))(raw));
            assert_eq!((error.kind(), is_full(&error)), (kind, full), "{error}");
            let text = error.to_string();
            assert!(text.starts_with("/a/file: ") && text.matches(advice).count() == 1, "{text}");
        }
    }
}
