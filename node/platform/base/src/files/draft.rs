//! Writes a file atomically: a *draft* beside it gets the content, is synced, and then takes the file's name.

use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use super::sync_directory_of;
use crate::clock;

/// Decides who may read a file, and the name of its draft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A file in a directory that belongs to one process. Its draft has the extension `new` in place of its own.
    State,
    /// Like [`Self::State`], but only its owner may read it.
    Secret,
    /// A secret among a person's files, where that name could be taken. Its draft ends with a further `.draft`.
    Key,
    /// A file that several processes may write at once. Its draft ends with a random number and `.part`.
    Shared,
    /// Like [`Self::Shared`], among a person's files. They may be in a directory that cannot be synced, such as a
    /// folder of a virtual machine's host.
    Document,
}

impl FileKind {
    fn draft_path(self, path: &Path) -> PathBuf {
        match self {
            Self::State | Self::Secret => path.with_extension("new"),
            Self::Key => path.with_added_extension("draft"),
            // Processes in containers have the same id.
            Self::Shared | Self::Document => {
                let number = u64::from_be_bytes(clock::random());
                path.with_added_extension(format!("{number:016x}.part"))
            }
        }
    }

    /// The permissions before the umask.
    fn mode(self) -> u32 {
        match self {
            Self::Secret | Self::Key => 0o600,
            Self::State | Self::Shared | Self::Document => 0o666,
        }
    }
}

/// Creates or replaces a file atomically and durably: after a crash it has the old content or the new one.
///
/// # Errors
/// Those of `write` and of the file system. The file has its old content, unless only the sync of its directory failed.
pub fn replace(
    path: &Path,
    kind: FileKind,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    Draft::write(path, kind, write)?.publish()
}

/// The first step of [`replace`], for a caller that publishes the file only under a condition. A draft that is dropped
/// is removed, because it may be the reason for a full disk.
#[derive(Debug)]
pub struct Draft {
    path: PathBuf,
    target: PathBuf,
    kind: FileKind,
    is_renamed: bool,
}

impl Draft {
    /// Writes and syncs the draft of the file `target`.
    ///
    /// # Errors
    /// Those of `write` and of the file system.
    pub fn write(
        target: &Path,
        kind: FileKind,
        write: impl FnOnce(&mut File) -> io::Result<()>,
    ) -> io::Result<Self> {
        let path = kind.draft_path(target);
        // The draft that a crash has left may have another mode, and another user may have opened it.
        if let Err(error) = fs::remove_file(&path)
            && error.kind() != ErrorKind::NotFound
        {
            return Err(error);
        }
        let mut file =
            File::options().write(true).create_new(true).mode(kind.mode()).open(&path)?;
        let draft = Self { path, target: target.to_owned(), kind, is_renamed: false };
        write(&mut file)?;
        file.sync_all()?;
        Ok(draft)
    }

    /// The file whose draft this is.
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// Puts the draft in the place of its target, durably.
    ///
    /// # Errors
    /// As [`replace`].
    pub fn publish(mut self) -> io::Result<()> {
        fs::rename(&self.path, &self.target)?;
        self.is_renamed = true;
        self.sync_name()
    }

    /// Like [`Self::publish`], but it replaces no file.
    ///
    /// # Errors
    /// Of the kind [`ErrorKind::AlreadyExists`] if the target exists.
    pub fn publish_new(self) -> io::Result<()> {
        fs::hard_link(&self.path, &self.target)?;
        self.sync_name()
    }

    fn sync_name(&self) -> io::Result<()> {
        let refusals = [ErrorKind::InvalidInput, ErrorKind::Unsupported];
        match sync_directory_of(&self.target) {
            Err(error) if self.kind == FileKind::Document && refusals.contains(&error.kind()) => {
                Ok(())
            }
            synced => synced,
        }
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if !self.is_renamed {
            // Ignore errors: a leftover draft only wastes space.
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{io::Write, os::unix::fs::PermissionsExt};

    use super::*;

    /// Runs a test with the path of a file in a new directory. Returns how many files the test has left there.
    fn in_directory(test: impl FnOnce(&Path)) -> usize {
        let name = format!("cairn-draft-{}", u64::from_be_bytes(clock::random()));
        let directory = std::env::temp_dir().join(name);
        fs::create_dir(&directory).unwrap();
        test(&directory.join("file.json"));
        let files = fs::read_dir(&directory).unwrap().count();
        fs::remove_dir_all(directory).unwrap();
        files
    }

    fn draft(path: &Path, kind: FileKind, text: &str) -> Draft {
        Draft::write(path, kind, |file| file.write_all(text.as_bytes())).unwrap()
    }

    #[test]
    fn a_secret_is_never_in_a_file_that_others_could_open() {
        for kind in [FileKind::Secret, FileKind::Key] {
            let files = in_directory(|path| {
                let leftover = kind.draft_path(path);
                fs::write(&leftover, "").unwrap();
                let opened_earlier = File::open(&leftover).unwrap();
                draft(path, kind, "key").publish().unwrap();
                assert_eq!(io::read_to_string(opened_earlier).unwrap(), "");
                assert_eq!(fs::read(path).unwrap(), b"key");
                assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
            });
            assert_eq!(files, 1);
        }
    }

    #[test]
    fn a_failure_leaves_the_old_content_and_no_draft() {
        let files = in_directory(|path| {
            draft(path, FileKind::Document, "old").publish_new().unwrap();
            let again = draft(path, FileKind::Document, "new").publish_new();
            assert_eq!(again.unwrap_err().kind(), ErrorKind::AlreadyExists);
            let full = replace(path, FileKind::State, |_| Err(ErrorKind::StorageFull.into()));
            assert_eq!(full.unwrap_err().kind(), ErrorKind::StorageFull);
            assert_eq!(fs::read(path).unwrap(), b"old");
        });
        assert_eq!(files, 1);
    }

    #[test]
    fn two_writers_of_a_document_publish_their_own_drafts() {
        in_directory(|path| {
            let drafts = ["one", "two"].map(|text| (text, draft(path, FileKind::Document, text)));
            for (text, draft) in drafts {
                draft.publish().unwrap();
                assert_eq!(fs::read_to_string(path).unwrap(), text);
            }
        });
    }
}
