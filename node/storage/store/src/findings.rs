//! A *finding* records a problem that a store has met, such as damage at its opening or in a scrub. `cairn doctor`
//! collects and prints the findings. A running validator keeps none, because its log reports the same problems.

use std::{fmt::Display, path::PathBuf, sync::Arc};

use cairn_ledger::ids::Height;
use parking_lot::Mutex;

/// What was wrong with a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Problem {
    /// At the start, `store.json` was malformed, or named another chain than that of the stored data.
    DamagedLabel,
    /// A block cannot be read. Other validators have it.
    DamagedBlock(Height),
    /// A block cannot be read, and the store has no peer from which to fetch it.
    DamagedOnlyCopy(Height),
    /// A part of the block log is lost or damaged.
    DamagedBlockLog {
        /// The number of missing blocks.
        missing: usize,
    },
    /// Lost or damaged blocks were written again from the backup.
    BlocksRefilled {
        /// Their number.
        blocks: u64,
    },
    /// A crash interrupted the write of a block.
    TornBlock {
        /// The first sector of its record.
        sector: u32,
        /// The number of its sectors.
        sectors: u32,
    },
    /// The scrub found a small file damaged or missing, such as `store.json`, and wrote it again from memory.
    DamagedSmallFile,
    /// A node of the tree over the ids of all blocks is damaged.
    DamagedBlockTree,
    /// The scrub could not read or replace a file.
    UncheckedFile,
    /// The query index could not be opened.
    UnusableIndex,
    /// The scrub or a read found a damaged file of the query index.
    DamagedIndexFile,
    /// The query index that replaces a damaged one could not be made.
    IndexNotReplaced,
    /// The disk has no space for the query index.
    IndexWithoutSpace,
    /// A write to the query index failed, and is repeated.
    IndexWriteFailed,
    /// Writes to the query index failed repeatedly, and have ended.
    IndexStopped,
    /// The query index of a pruned store was unusable, and is rebuilt from the backup and the kept blocks.
    IndexRebuiltFromBackup,
    /// A file of the query index is damaged or missing, and the store cannot make it again from its own blocks, because
    /// the earlier ones are pruned. No backup is configured, or the rebuild from the backup has failed. The node needs
    /// a working backup, or must fetch the state from its peers.
    ///
    /// The finding's path is the damaged file if a read or the scrub has met it, and the index's directory at a start.
    IrreplaceableFile,
    /// TiKV has keys of an earlier volume of this validator.
    KeysOfEarlierVolume,
    /// TiKV lacks the *pinned* tip, which is the copy of the last commit's tip on the validator's own volume.
    RolledBack {
        /// The height of the pinned tip.
        expected: Height,
        /// The height of the tip in TiKV.
        found: Option<Height>,
    },
    /// A start could not continue from the tip in TiKV, or from the pinned one, because TiKV lacks this block.
    MissingBlockOfTip(Height),
    /// A start could continue from neither of those tips, so the store begins at the genesis.
    NoUsableTip,
    /// A start found a *note*: a file on the validator's volume that records damage in TiKV, or a diverged state.
    NotedDamage,
    /// The file for [`Self::NotedDamage`] could not be written to the validator's volume.
    NoteNotWritten,
    /// A key in TiKV was missing, had a wrong value, or was not written by this validator.
    WrongRow,
    /// A block in TiKV is unreadable, or does not follow from the blocks before it.
    WrongBlock,
}

/// One problem: what it was, where, and whether it is gone. `P` lets other parts of a node, such as the search index,
/// record their own kinds of problems.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding<P = Problem> {
    /// What was wrong.
    pub problem: P,
    /// The file or directory, or the prefix of keys in TiKV.
    pub path: PathBuf,
    /// The details for a person. It is empty if there are none.
    pub cause: String,
    /// Whether the repair is complete.
    pub is_repaired: bool,
}

impl<P> Finding<P> {
    /// Converts the problem to another type.
    pub fn map<Q>(self, convert: impl FnOnce(P) -> Q) -> Finding<Q> {
        let Self { problem, path, cause, is_repaired } = self;
        Finding { problem: convert(problem), path, cause, is_repaired }
    }
}

/// Collects the findings of all threads. Clones add to the same list.
#[derive(Clone, Debug)]
pub struct Findings<P = Problem>(Option<Arc<Mutex<Vec<Finding<P>>>>>);

impl<P: PartialEq> Findings<P> {
    /// Keeps all findings.
    pub fn recorded() -> Self {
        Self(Some(Arc::default()))
    }

    /// Keeps none, so that the memory of a running validator does not grow.
    pub fn ignored() -> Self {
        Self(None)
    }

    /// Whether findings are kept, as for `cairn doctor`.
    pub fn are_recorded(&self) -> bool {
        self.0.is_some()
    }

    /// Adds a problem that is not repaired yet.
    pub fn add(&self, problem: P, path: impl Into<PathBuf>, cause: impl Display) {
        if let Some(all) = &self.0 {
            let path = path.into();
            let cause = cause.to_string();
            all.lock().push(Finding { problem, path, cause, is_repaired: false });
        }
    }

    /// Records that all findings of this problem so far are repaired.
    pub fn mark_repaired(&self, problem: P) {
        let Some(all) = &self.0 else { return };
        for finding in all.lock().iter_mut().filter(|finding| finding.problem == problem) {
            finding.is_repaired = true;
        }
    }

    /// Removes and returns the findings, oldest first.
    pub fn take(&self) -> Vec<Finding<P>> {
        match &self.0 {
            Some(all) => std::mem::take(&mut *all.lock()),
            None => Vec::new(),
        }
    }
}

/// How to handle damaged blocks when a store is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DamagedBlocks {
    /// Opening fails without a change, because there is no peer, or the validator does not run. The embedded store
    /// first tries its backup.
    Refuse,
    /// The store opens without them, perhaps with an earlier tip. The caller fetches [`crate::Maintenance::damaged`]
    /// from peers, and commits the [later blocks](crate::StoreReader::written_block) again.
    Fetch,
}

impl DamagedBlocks {
    /// Whether peers will send the blocks that the store lacks. A command that opens the store of a stopped validator
    /// has no peers in this sense.
    pub(crate) fn has_peers(self) -> bool {
        self == Self::Fetch
    }
}

/// What was checked, damaged and repaired since the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DamageCounts {
    /// Blocks that were read to find damage, and in TiKV compared with their rows.
    pub blocks: u64,
    /// Missing or wrong blocks, rows and files.
    pub damaged: u64,
    /// Damaged blocks that were replaced or pruned, and files that were made again.
    pub repaired: u64,
    /// When everything had last been read, in Unix time in milliseconds.
    pub read_ms: Option<u64>,
}
