//! A data directory while an import writes it. It becomes the real one only when it is complete.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use cairn_base::files::{exists, sync_directory_of};

use crate::{Error, error::DirectoryFault, scratch::remove_marked};

/// Whether a data directory was made by an import or a restore that ended.
pub fn was_imported(directory: &Path) -> bool {
    directory.join(LAST).exists() && directory.join(IMPORTED).exists()
}

/// Whether a directory has files that no import may replace. One that cannot be read has none.
pub fn has_files(directory: &Path) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name() != INSIDE && entry.file_name() != LOST)
}

/// Finishes an import or a restore that was killed while it moved its complete files into place.
pub fn finish_import(directory: &Path) -> Result<(), Error> {
    let inside = directory.join(INSIDE);
    let unreadable = |source| DirectoryFault::Unreadable { path: directory.to_owned(), source };
    if exists(&inside.join(MOVING)).map_err(unreadable)? {
        move_up(&inside, directory).map_err(|error| Error::unwritable(directory, error))?;
    }
    Ok(())
}

/// A data directory that is being written. The next import removes one that was neither published nor removed.
///
/// It is beside the directory, or inside if that exists: a volume cannot be replaced by another directory.
pub(super) struct DraftDirectory {
    pub(super) path: PathBuf,
    /// A locked file that marks the directory as a draft in use.
    mark: File,
}

/// The file that marks a data directory as imported.
pub(super) const IMPORTED: &str = "imported";
/// The name of the marker file.
const MARK: &str = "importing";
/// Its name while the files of a complete draft are moved up.
const MOVING: &str = "moving";
/// A draft inside of the directory. No node starts on a directory that has it and lacks [`LAST`].
const INSIDE: &str = ".importing";
/// The file with which a directory holds a ledger. It is moved last.
const LAST: &str = "store.json";
/// What file systems have at the root of a volume.
const LOST: &str = "lost+found";

impl DraftDirectory {
    /// `discard` deletes the data that an earlier draft has outside of its directory.
    pub(super) fn new(
        directory: &Path,
        discard: impl FnOnce(&Path) -> Result<(), Error>,
    ) -> Result<Self, Error> {
        finish_import(directory)?;
        let inside = directory.join(INSIDE);
        let path = match fs::read_dir(directory) {
            Ok(_) if has_files(directory) => {
                return Err(DirectoryFault::NotEmpty(directory.to_owned()).into());
            }
            Ok(_) => inside,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let mut path = directory.as_os_str().to_owned();
                path.push(INSIDE);
                PathBuf::from(path)
            }
            Err(source) => {
                return Err(
                    DirectoryFault::Unreadable { path: directory.to_owned(), source }.into()
                );
            }
        };
        let mark = path.join(MARK);
        // An import that was killed before it made the mark has left an empty directory.
        let is_left = exists(&path).map_err(|error| Error::unwritable(&path, error))?;
        if is_left && fs::remove_dir(&path).is_err() {
            // Removes the draft of an import that was killed, and nothing else.
            let left = File::open(&mark).map_err(|_| DirectoryFault::ForeignDraft(path.clone()))?;
            left.try_lock().map_err(|_| DirectoryFault::Busy(path.clone()))?;
            discard(&path)?;
            remove_marked(&path, MARK).map_err(|error| Error::unwritable(&path, error))?;
        }
        let make = || {
            fs::create_dir_all(&path)?;
            let file = File::create_new(&mark)?;
            file.try_lock().map_err(io::Error::from)?;
            Ok(file)
        };
        let mark = make().map_err(|error| Error::unwritable(&path, error))?;
        Ok(Self { path, mark })
    }

    /// Adds a durable file.
    pub(super) fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        let path = self.path.join(name);
        let written = File::create(&path)
            .and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
        written.map_err(|error| Error::unwritable(&path, error))
    }

    pub(super) fn remove(self) {
        // Ignore errors: the next import removes the rest.
        let _ = remove_marked(&self.path, MARK);
    }

    pub(super) fn publish(self, directory: &Path) -> Result<(), Error> {
        let fail = |error: io::Error| Error::unwritable(directory, error);
        let mark = self.path.join(MARK);
        if self.path.starts_with(directory) {
            fs::rename(mark, self.path.join(MOVING)).map_err(fail)?;
            return move_up(&self.path, directory).map_err(fail);
        }
        self.mark.sync_all().map_err(fail)?;
        File::open(&self.path).and_then(|path| path.sync_all()).map_err(fail)?;
        fs::rename(&self.path, directory).map_err(fail)?;
        sync_directory_of(directory)
            .and_then(|()| fs::remove_file(directory.join(MARK)))
            .map_err(fail)
    }
}

/// Moves the files of a complete draft to the directory around it. After a crash, the next import or
/// restore continues.
fn move_up(draft: &Path, directory: &Path) -> io::Result<()> {
    File::open(draft)?.sync_all()?;
    let entries = fs::read_dir(draft)?.collect::<io::Result<Vec<_>>>()?;
    let names =
        entries.iter().map(|entry| entry.file_name()).filter(|it| it != LAST && it != MOVING);
    for name in names {
        fs::rename(draft.join(&name), directory.join(&name))?;
    }
    File::open(directory)?.sync_all()?;
    if exists(&draft.join(LAST))? {
        fs::rename(draft.join(LAST), directory.join(LAST))?;
    }
    File::open(directory)?.sync_all()?;
    fs::remove_dir_all(draft)
}
