//! The lists of unspent outputs: one for each owner, each asset, and each owner with an asset.
//!
//! An output gets an [`Entry`] in each of its lists when it is created, and the same entry again when it is spent. Two
//! equal entries cancel: at once in memory, and otherwise when their runs are read or merged. So a list costs what it
//! holds, however long its history is.
//!
//! The lists follow from the rows of the index alone, behind the commits. A read first adds the blocks that they lack,
//! up to a limit. Lists that are missing or damaged are built again. While they cannot answer, a read looks at all
//! outputs that its owner or asset ever had.
//!
//! | module | does |
//! |---|---|
//! | [`following`] | builds the lists, and adds blocks |
//! | [`saving`] | writes and merges their runs |
//! | [`reading`] | reads a part of a list |

mod following;
mod reading;
mod saving;

use std::{
    collections::{BTreeSet, VecDeque},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};

use cairn_ledger::{
    block::Place,
    ids::{Height, OutputReference, PublicKey, TransactionId},
};
use parking_lot::RwLock;
use xxhash_rust::xxh3::xxh3_64;

use super::{
    Index, IndexDirectory,
    entry::{Entries, Entry, Family, output_key, owner_key, position},
    row::Output,
    run::Run,
};
use crate::{StoreError, UnspentList};

/// The name of their directory in that of the index.
const DIRECTORY: &str = "unspent";

/// The lists reuse the format of the index's runs, which has one section for each family. All their entries are in this
/// one, which has no filter.
const SECTION: Family = Family::Owners;

/// The thread of the index adds new blocks when they have so many entries, those of some 200 transfers.
const BACKLOG_MAX: usize = 1024;

#[derive(Debug)]
pub(super) struct UnspentLists {
    /// It is locked before [`Index::tables`], and never together with [`Index::saved`].
    lists: RwLock<Lists>,
    /// The number of entries that the index has got since the thread last advanced the lists. To request any other
    /// work, such as a build or a merge, [`Self::request_work`] raises it to at least [`BACKLOG_MAX`].
    backlog: AtomicUsize,
    /// The number of cancelled pairs of entries that reads have skipped since a merge of all runs last began.
    passed: AtomicU64,
}

#[derive(Debug)]
struct Lists {
    /// The salt of their runs. Each build has another one.
    salt: u64,
    /// They have the outputs that were unspent after this block.
    height: Height,
    /// While they are built, the first key of the transactions that they lack.
    unscanned: Option<u64>,
    runs: Vec<Arc<Run>>,
    /// How far the lists had come when their last run was saved, as their manifest records it; `None` before that.
    saved: Option<Reached>,
    /// The number of the last run that was begun.
    last_run: u64,
    /// The entries that no run has yet.
    recent: BTreeSet<Entry>,
    /// A measure of the work since they were saved: changes of `recent`, blocks, and scanned outputs.
    changes: usize,
    /// The entries of the outputs that were spent last, oldest first, for reads at an earlier height.
    spent: VecDeque<SpentEntry>,
    /// The least height at which they can be read.
    oldest: Height,
}

#[derive(Debug)]
struct SpentEntry {
    /// The block that has spent the output.
    height: Height,
    entry: Entry,
}

/// The fields of [`Lists`] that say which outputs they have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Reached {
    height: Height,
    unscanned: Option<u64>,
}

impl Lists {
    fn reached(&self) -> Reached {
        Reached { height: self.height, unscanned: self.unscanned }
    }

    fn unbuilt(last_run: u64) -> Self {
        Self {
            salt: u64::from_le_bytes(cairn_base::clock::random()),
            height: Height(0),
            unscanned: Some(0),
            runs: Vec::new(),
            saved: None,
            last_run,
            recent: BTreeSet::new(),
            changes: 0,
            spent: VecDeque::new(),
            oldest: Height(0),
        }
    }

    /// Adds an entry, or cancels it.
    fn toggle(&mut self, entry: Entry) {
        self.changes += 1;
        if !self.recent.insert(entry) {
            self.recent.remove(&entry);
        }
    }
}

impl UnspentLists {
    /// Opens the lists of the index with this salt, which is on the disk up to `height`.
    pub(super) fn open(
        index: &IndexDirectory,
        salt: u64,
        height: Height,
    ) -> Result<Self, StoreError> {
        let lists = saving::load(&index.path.join(DIRECTORY), index.pager.as_ref(), salt, height)?;
        Ok(Self {
            lists: RwLock::new(lists),
            // The lists may be unbuilt or behind the index, so the thread looks at them at once.
            backlog: AtomicUsize::new(BACKLOG_MAX),
            passed: AtomicU64::new(0),
        })
    }

    /// Notes that a block with so many entries was added to the index.
    pub(super) fn add_backlog(&self, entries: usize) {
        self.backlog.fetch_add(entries, Relaxed);
    }

    /// Whether the thread of the index has work to do for them. It takes no lock.
    pub(super) fn has_work(&self) -> bool {
        self.backlog.load(Relaxed) >= BACKLOG_MAX
    }

    fn request_work(&self) {
        self.add_backlog(BACKLOG_MAX);
    }
}

impl Index {
    fn lists_directory(&self) -> PathBuf {
        self.directory.path.join(DIRECTORY)
    }

    /// Discards the lists if a result says that they are damaged, and returns `None` then.
    fn unless_lists_are_damaged<T>(
        &self,
        result: Result<T, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        let is_of_lists = |path: &str| Path::new(path).starts_with(self.lists_directory());
        match result {
            Err(StoreError::Corrupt { path, what, .. }) if is_of_lists(&path) => {
                tracing::warn!(target: "cairn_node::store::index", path, why = what, "a file is damaged or missing: it is made again");
                let lists = &mut *self.unspent.lists.write();
                *lists = Lists::unbuilt(lists.last_run);
                saving::remove_runs(&self.lists_directory());
                self.unspent.request_work();
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

/// The key of a list's entries, with 48 bits like an owner's key in the index. It is a hash, because a client can
/// choose any bytes as an owner. That of an asset is inverted, so that it differs from the key of an owner with the
/// same bytes. Two lists may still have the same key, so a read of outputs checks in each row that it is of the list.
fn list_key(list: &UnspentList) -> u64 {
    match list {
        UnspentList::Owner(owner) => owner_key(owner),
        UnspentList::Asset(asset) => !xxh3_64(&asset.0) >> 16,
        UnspentList::Holding(PublicKey(owner), TransactionId(asset)) => {
            xxh3_64([*owner, *asset].as_flattened()) >> 16
        }
    }
}

/// The entries of an output, each once. In place of the offset of a row they have its [`output_key`], because rows
/// that were not flushed may get other offsets after a crash.
fn entries_of(
    place: Place,
    at: &OutputReference,
    asset: TransactionId,
    output: &Output,
) -> Vec<Entry> {
    if matches!(output, Output::Unknown) {
        return Vec::new();
    }
    let owners = output.owners().iter();
    let lists =
        owners.flat_map(|owner| [UnspentList::Owner(*owner), UnspentList::Holding(*owner, asset)]);
    let entry =
        |list| Entry { key: list_key(&list), position: position(place), row: output_key(at) };
    let mut entries: Vec<_> = lists.chain([UnspentList::Asset(asset)]).map(entry).collect();
    entries.sort_unstable();
    entries.dedup();
    entries
}

/// Leaves out the pairs of equal entries among sorted ones, and counts them.
fn without_pairs<'a>(entries: Entries<'a>, pairs: &'a AtomicU64) -> Entries<'a> {
    let mut entries = entries.peekable();
    Box::new(std::iter::from_fn(move || {
        loop {
            let entry = match entries.next()? {
                Ok(entry) => entry,
                error => return Some(error),
            };
            match entries.peek() {
                Some(Ok(next)) if *next == entry => drop(entries.next()),
                // The entry that could not be read may be the other one.
                Some(Err(_)) => return entries.next(),
                Some(Ok(_)) | None => return Some(Ok(entry)),
            }
            pairs.fetch_add(1, Relaxed);
        }
    }))
}
