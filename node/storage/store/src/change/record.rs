//! The file `store-change.json`. It names the active store while a change has two stores in a data directory.

use std::{fs, io::Write, path::Path};

use cairn_base::files::sync_directory;
use serde::{Deserialize, Serialize};

use crate::{
    StoreError,
    change::StoreKind,
    embedded::Embedded,
    files::{exists, io_error, remove_if_there},
    replace,
    tikv::TikvStore,
};

const FILE: &str = "store-change.json";

/// The stores of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeRecord {
    /// The store that has all committed blocks.
    pub active: StoreKind,
    pub(crate) other: OtherStore,
}

/// The state of the store that is not active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OtherStore {
    Absent,
    /// It is being filled, and has missed no erasure.
    Copy,
    /// It is never opened again, because a part of it may be deleted.
    Obsolete,
}

impl ChangeRecord {
    /// Reads the file. Without it, the only store in the directory is active, or else the configured one.
    ///
    /// # Errors
    /// When the file is unreadable or damaged, or the system cannot tell which files exist.
    pub fn read(directory: &Path, configured: StoreKind) -> Result<Self, StoreError> {
        let file = directory.join(FILE);
        if !exists(&file)? {
            let active = match (Embedded::is_in(directory)?, TikvStore::is_in(directory)?) {
                (true, false) => StoreKind::Embedded,
                (false, true) => StoreKind::Tikv,
                // The directory is new, or has files of both stores. A change never leaves both without the file, so
                // an operator has removed it or added files. With the configured store active, no change begins, and
                // neither store is deleted.
                _ => configured,
            };
            return Ok(Self::only(active));
        }
        // The last process may have renamed the file without syncing the directory. A power loss must not bring the
        // earlier record back after this process has acted on the new one.
        sync_directory(directory).map_err(io_error("reading", &file))?;
        let bytes = fs::read(&file).map_err(io_error("reading", &file))?;
        serde_json::from_slice(&bytes).map_err(|error| {
            let example = r#"{"active":"embedded","other":"obsolete"}"#;
            let what = format!("{error}; write {example} into it, with the store that the node used last: the other one is then deleted");
            StoreError::Corrupt { path: file.display().to_string(), at: 0, what }
        })
    }

    /// The record of a directory with one store.
    pub(crate) fn only(active: StoreKind) -> Self {
        Self { active, other: OtherStore::Absent }
    }

    pub(crate) fn write(self, directory: &Path) -> Result<(), StoreError> {
        let file = directory.join(FILE);
        if self.other == OtherStore::Absent {
            // The removal needs no sync: if a crash brings the file back, the obsolete store is only deleted again.
            return remove_if_there(&file);
        }
        let line = serde_json::to_string(&self).expect("a record is JSON") + "\n";
        replace(&file, |file| file.write_all(line.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use cairn_testing::Scratch;

    use super::*;

    #[test]
    fn a_change_ends_also_if_its_file_is_gone() {
        let scratch = Scratch::in_memory();
        fs::create_dir_all(&scratch.0).unwrap();
        ChangeRecord::only(StoreKind::Embedded).write(&scratch.0).unwrap();
    }

    #[test]
    fn no_store_is_chosen_while_a_file_cannot_be_looked_at() {
        for name in [FILE, "blocks", "tikv.secret"] {
            let scratch = Scratch::in_memory();
            fs::create_dir_all(&scratch.0).unwrap();
            // A link to itself makes `stat` fail, also for root.
            symlink(name, scratch.0.join(name)).unwrap();
            let record = ChangeRecord::read(&scratch.0, StoreKind::Embedded);
            assert!(matches!(record, Err(StoreError::Io { .. })), "{name}");
        }
    }
}
