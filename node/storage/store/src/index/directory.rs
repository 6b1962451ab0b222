//! The directory of an index, and its siblings in which another index is built or kept. Each change is a rename, so
//! after a crash a directory has a whole index or none.
//!
//! | suffix | holds |
//! |---|---|
//! | `-partial` | a [draft](super::draft): an index built from a state, which a start takes if it is complete, and keeps if a join can continue it |
//! | `-new` | an index that is being rebuilt from the blocks, which a start removes |
//! | `-unusable` | the last unusable index, until it is replaced |
//! | `-removed` | an index whose files are being removed |

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::ids::Height;

use super::{Index, Manifest, Progress, draft::is_unfinished_snapshot};
use crate::{
    BackupBlocks, StoreError,
    files::{
        BUILD_RESERVE_BYTES, corrupt, exists, io_error, remove_if_there, remove_tree,
        sync_directory,
    },
    paged::Pager,
};

/// The name of a file in an index that was set aside although it could be opened. It keeps
/// [`IndexDirectory::take_back`] from mistaking that index for one that the operator has repaired.
const REJECTED: &str = "rejected";

/// The path of an index, the store that it belongs to, and the sources from which it can be rebuilt.
#[derive(Clone, Debug)]
pub(crate) struct IndexDirectory {
    pub(crate) path: PathBuf,
    /// The id of the chain, or of the store in TiKV. An index with another label is not used.
    pub(crate) label: [u8; 32],
    /// The backup that has the pruned blocks.
    pub(crate) backup: Option<BackupBlocks>,
    /// What to do when the index is lost, blocks are pruned, and no backup has them.
    pub(crate) remedy: &'static str,
    /// The key with which an earlier version has hashed the ids of refused transactions, if it has.
    pub(crate) earlier_key: Option<[u8; 32]>,
    /// With it, the rows and runs may be in TiKV.
    pub(crate) pager: Option<Arc<Pager>>,
}

impl IndexDirectory {
    /// The directory in which the index is built from a snapshot.
    pub(crate) fn draft(&self) -> Self {
        self.beside("-partial")
    }

    /// The directory in which it is rebuilt from the blocks while the damaged one is in use.
    pub(super) fn renewal(&self) -> Self {
        self.beside("-new")
    }

    /// The directory in which it is while its files are removed.
    fn removed(&self) -> PathBuf {
        self.beside("-removed").path
    }

    fn beside(&self, suffix: &str) -> Self {
        let mut path = self.path.clone().into_os_string();
        path.push(suffix);
        Self { path: path.into(), ..self.clone() }
    }

    /// Makes a rename or a creation of the directory durable.
    pub(super) fn sync_parent(&self) -> Result<(), StoreError> {
        sync_directory(&self.path.with_file_name(""))
    }

    /// The path of the *damage note*: an empty file that tells the next start that a read has found the index damaged.
    pub(crate) fn damage_note(&self) -> PathBuf {
        self.path.with_extension("damaged")
    }

    /// The error for an unusable index that the store cannot rebuild from its own blocks, because some are pruned.
    pub(crate) fn irreplaceable(&self, why: &dyn std::fmt::Display) -> StoreError {
        let what = format!(
            "{why}, and the blocks to rebuild it are pruned; put its files back, or start the node while \
             `retention.backup` has those blocks, so that it rebuilds the index and loses nothing; {}",
            self.remedy
        );
        corrupt(&self.path, 0, what)
    }

    /// Whether an error says that a file of the index is damaged.
    pub(crate) fn is_named_by(&self, error: &StoreError) -> bool {
        matches!(error, StoreError::Corrupt { path, .. } if Path::new(path).starts_with(&self.path))
    }

    /// The last block of the index on the disk; 0 if its manifest cannot be read.
    pub(crate) fn saved_height(&self) -> Height {
        self.saved().height
    }

    /// The progress of the index on the disk; that of an empty one if its manifest cannot be read.
    pub(crate) fn saved(&self) -> Progress {
        Manifest::read(self).map(|manifest| manifest.progress).unwrap_or_default()
    }

    /// Whether the index is noted as damaged, but can be opened.
    pub(crate) fn opens_despite_note(&self) -> bool {
        self.damage_note().exists() && Index::read(self).is_ok()
    }

    /// Where an unusable index stays until it is replaced.
    pub(crate) fn aside(&self) -> PathBuf {
        self.beside("-unusable").path
    }

    /// Moves the index aside, to make way for another one. It is removed instead if it is the unfinished replacement of
    /// one that is aside already, or if the disk has no room for both.
    pub(crate) fn set_aside(&self) -> Result<(), StoreError> {
        if exists(&self.path)? && !exists(&self.aside())? && self.check_room_for_copy().is_ok() {
            if Index::read(self).is_ok() {
                let mark = self.path.join(REJECTED);
                File::create(&mark).map_err(io_error("making", &mark))?;
            }
            fs::rename(&self.path, self.aside()).map_err(io_error("renaming", &self.path))?;
            self.sync_parent()?;
            tracing::warn!(target: "cairn_node::store::index", path = %self.aside().display(), "the unusable index is kept until it is replaced: a start takes it back if its files are put back there");
        }
        self.remove()
    }

    /// Returns to the index that was set aside, if the operator has put its lost files back there, and it has more
    /// blocks than its replacement.
    pub(crate) fn take_back(&self) -> Result<(), StoreError> {
        let aside = Self { path: self.aside(), ..self.clone() };
        let is_further = aside.saved_height() > self.saved_height();
        if is_further && !exists(&aside.path.join(REJECTED))? && Index::read(&aside).is_ok() {
            self.take(&aside)?;
        }
        Ok(())
    }

    /// Removes the unusable index. Call it when its replacement is complete.
    pub(crate) fn remove_aside(&self) {
        // Ignore errors: a leftover index only wastes space.
        let _ = remove_tree(&self.aside());
    }

    /// Fails unless the disk has room to go on with long work on this index. One that is evicted meanwhile needs less.
    pub(super) fn check_room_to_build(&self) -> Result<(), StoreError> {
        let pager = self.pager.as_ref().filter(|pager| pager.can_evict());
        pager.inspect(|pager| pager.make_room());
        let reserve = if pager.is_some() { 2 * RESERVE_BYTES } else { BUILD_RESERVE_BYTES };
        // The room is measured in the parent, because the directory may not exist yet.
        check_room(&self.path.with_file_name(""), reserve).map_err(io_error("making", &self.path))
    }

    /// Fails unless the disk has room to build a second index of the same size.
    pub(super) fn check_room_for_copy(&self) -> Result<(), StoreError> {
        // An index that is evicted needs no room of its own.
        let can_evict = self.pager.as_ref().is_some_and(|pager| pager.can_evict());
        let files = fs::read_dir(&self.path).into_iter().flatten().flatten().filter(|_| !can_evict);
        let bytes: u64 =
            files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum();
        check_room(&self.path, RESERVE_BYTES + bytes).map_err(|source| {
            let mib = (RESERVE_BYTES + bytes).div_ceil(1 << 20);
            let path = format!("the {mib} MiB of a new {}", self.path.display());
            StoreError::Full { path, source, may_retry: false }
        })
    }

    /// Removes the index and its damage note. The index is renamed first, so that a crash never leaves a part of it to
    /// be read.
    pub(crate) fn remove(&self) -> Result<(), StoreError> {
        let removed = self.removed();
        remove_tree(&removed)?;
        if exists(&self.path)? {
            fs::rename(&self.path, &removed).map_err(io_error("renaming", &self.path))?;
            self.sync_parent()?;
            remove_tree(&removed)?;
        }
        remove_if_there(&self.damage_note())
    }

    /// Replaces the index by a complete one from another directory.
    pub(super) fn take(&self, other: &Self) -> Result<(), StoreError> {
        self.remove()?;
        fs::rename(&other.path, &self.path).map_err(io_error("renaming", &other.path))?;
        self.sync_parent()?;
        self.remove_aside();
        Ok(())
    }

    /// Like [`Self::resolve_drafts`], for a caller that finishes a draft only after its last block is stored.
    pub(crate) fn resolve_drafts_at_any_height(&self) -> Result<(), StoreError> {
        self.resolve_drafts(Height(u64::MAX))
    }

    /// After a crash, takes a draft that is complete and not above `tip`, keeps one that has a part of a snapshot,
    /// and removes any other. The store in TiKV finishes a draft before it moves its tip, so a complete draft above the
    /// tip is of a snapshot that was not installed.
    pub(crate) fn resolve_drafts(&self, tip: Height) -> Result<(), StoreError> {
        // Ignore errors: leftovers only waste space.
        let _ = remove_tree(&self.removed());
        let _ = self.renewal().remove();
        let draft = self.draft();
        match Manifest::read(&draft) {
            // The manifest of an incomplete draft has height 0.
            Ok(manifest) if (Height(1)..=tip).contains(&manifest.progress.height) => {
                self.take(&draft)
            }
            Ok(manifest) if is_unfinished_snapshot(&manifest.progress) => Ok(()),
            Ok(_) | Err(StoreError::Corrupt { .. }) => draft.remove(),
            Err(error) => Err(error),
        }
    }
}
