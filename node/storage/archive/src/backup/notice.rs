//! Events that do not stop a call, and that its user should see at once.

#![expect(missing_docs, reason = "the comment on a variant describes its fields")]

use std::path::Path;

use super::LeftOut;
use crate::{Error, error::Defect};

/// An event at a place.
#[derive(Clone, Copy, Debug)]
pub enum Notice<'a> {
    /// The server has no conditional writes, so calls that run at once may undo each other.
    NoConditionalWrites,
    /// The same for a file system that cannot lock this file.
    NoLocks(&'a Path),
    /// The bucket forbids to replace the manifest, so each later one is a new file.
    ManifestRetained,
    /// The place has no manifest, and the backup continues after this block of its files.
    ContinuesAfter(u64),
    /// The manifest ends with this block, and files that it lacks have the next ones.
    ContinuesWithUnlisted(u64),
    /// A verification reads and executes all blocks, for this reason.
    VerifiesAll(&'static str),
    /// A damaged file was written again.
    Rewritten { file: &'a str, defect: &'a Defect },
    /// So many files were written again without erased data.
    Erased(usize),
    /// A file with erased data cannot be removed.
    ErasedDataLocked(&'a Error),
    /// A file cannot be removed after a merge.
    MergedFileLocked(&'a Error),
    /// Files are not merged, because the place may still keep so many that were merged before.
    MergingPaused(usize),
    /// A merged file or the index cannot be written or read. The backup is whole without them.
    NotMerged(&'a Error),
    /// A file cannot be read, so it is not merged, indexed, converted or removed.
    FileSkipped(&'a Error),
    /// This unlisted file has blocks of another branch, and is read in each run.
    OtherBranchKept(&'a str),
    /// A file that might have repaired the backup does not serve.
    SpareUnusable(&'a Error),
    /// This file has erased data, and stays because it also has blocks that the backup lacks.
    ErasedDataUnlisted(&'a str),
    /// A file cannot be read, so its erasures are not applied.
    ErasuresUnknown(&'a Error),
    /// A deletion has removed blocks whose erasures may prove marks in earlier ones.
    ErasuresDeleted,
    /// A rebuilt manifest does not list this file.
    LeftOut(&'a LeftOut),
    /// A deletion keeps this file, which the manifest lacks, because it has blocks that are to stay.
    UnlistedFileKept(&'a str),
    /// A deletion keeps later blocks, because the file that they share with earlier ones cannot be written again.
    LastFileKept(&'a Error),
    /// The names of deleted files could not be written.
    DeletionUnrecorded(&'a Error),
    /// The manifest does not say that the backup was verified.
    VerificationUnrecorded(&'a Error),
}
