//! Lets a command read the store of an earlier version without converting it, because the earlier program could not
//! open it afterwards. A copy is converted instead.

use std::{
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use super::{Embedded, conversion::SNAPSHOT, opening::INDEX};
use crate::{
    Directory, StoreError,
    files::{exists, io_error, remove_tree},
    tikv::TikvStore,
};

/// The name of the copy in the data directory. If a command is killed, the next copy or the conversion removes it.
pub(super) const NAME: &str = ".reading";

/// A directory for [`Embedded::open`] that is removed when this is dropped. The original is locked until then.
///
/// Its segments are symbolic links. So they need no space, and keep no data that is erased later. No block may be
/// written to it.
#[derive(Debug)]
pub struct TemporaryCopy {
    path: PathBuf,
    _original: Directory,
}

impl TemporaryCopy {
    /// Copies the embedded store in a data directory. `None` unless it is of an earlier version. Also `None` if the
    /// directory has a store in TiKV, because the copy has only the files of the embedded store.
    ///
    /// # Errors
    /// [`StoreError::InUse`], or when a file cannot be copied.
    pub fn create(data: &Path) -> Result<Option<Self>, StoreError> {
        if !Directory::has_earlier_format(data)
            || !Embedded::is_in(data)?
            || TikvStore::is_in(data)?
        {
            return Ok(None);
        }
        let copy = Self { _original: Directory::lock(data)?, path: data.join(NAME) };
        remove_tree(&copy.path)?;
        fs::create_dir(&copy.path).map_err(io_error("making", &copy.path))?;
        // These are the label, the block log, the index, its damage note, and the saved state of the earlier version.
        for name in ["store.json", "blocks", INDEX, "index.damaged", SNAPSHOT] {
            let from = data.join(name);
            if exists(&from)? {
                copy_or_link(&from, &copy.path.join(name)).map_err(io_error("copying", &from))?;
            }
        }
        Ok(Some(copy))
    }

    /// The directory of the copy.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TemporaryCopy {
    fn drop(&mut self) {
        // Ignore errors: a leftover copy only wastes space.
        let _ = remove_tree(&self.path);
    }
}

/// Copies a file or a directory. Segments are linked instead.
fn copy_or_link(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy_or_link(&from.join(&name), &to.join(&name))?;
        }
        Ok(())
    } else if from.extension().is_some_and(|extension| extension == "seg") {
        symlink(fs::canonicalize(from)?, to)
    } else {
        fs::copy(from, to).map(drop)
    }
}
