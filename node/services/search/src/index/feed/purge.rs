//! Removes the words of erased transactions from the files of the index, while new blocks are added.
//!
//! One commit replaces the stale documents. tantivy only marks them as deleted, so the policy in
//! [`crate::index::merges`] has their segments rewritten, and the old files are then removed. Each step follows from
//! the index and the store alone, so after a crash the same request continues. A document is *stale* if it and the
//! store disagree on whether its transaction is erased. A segment and its files are *listed* if tantivy's `meta.json`
//! names the segment.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use cairn_base::{
    clock::{Stopwatch, random},
    files::sync_directory,
};
use cairn_ledger::{erasure::mark_of, execution::Outcome};
use cairn_store::{AssetRange, StoreError};
use parking_lot::{Condvar, Mutex};
use tantivy::{SegmentMeta, TantivyError, query::Occur};
use tokio::sync::Notify;

use super::{Feed, FeedError};
use crate::{
    index::{
        conditions::all_of,
        files::unlisted_files,
        opening::OpenIndex,
        paths::PathCollector,
        places::{PlaceSet, find_places, pack_place, unpack_place},
        terms::TermHash,
        writer::{FieldValue, Writer},
    },
    transaction::Transaction,
};

/// The interval between the steps of a purge.
pub(super) const PURGE_POLL: Duration = Duration::from_millis(100);

/// Passes a purge from its caller to the indexing thread.
#[derive(Default)]
pub(in crate::index) struct PurgeRequests {
    /// The purge that was requested last, until a caller has seen it end.
    current: Mutex<Option<Purge>>,
    /// Wakes the indexing thread.
    pub(super) requested: Notify,
    /// Wakes the caller.
    advanced: Condvar,
    /// The number of purges that have found stale documents.
    pub(in crate::index) effective: AtomicU64,
}

#[derive(Clone, PartialEq, Eq)]
struct Purge {
    places: PlaceSet,
    stage: PurgeStage,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum PurgeStage {
    Requested,
    /// The stale documents are replaced, and the purge waits until their segments are rewritten.
    Merging,
    /// No listed segment has a deleted document. These files were unlisted then. Each has to vanish, or to become
    /// listed if it belongs to a segment that was still being written.
    Removing(BTreeSet<String>),
    Done,
}

impl PurgeRequests {
    /// Requests a purge unless the same one is under way, and returns whether it has ended in time.
    pub(in crate::index) fn request_and_wait(&self, places: &PlaceSet, timeout: Duration) -> bool {
        let mut current = self.current.lock();
        let is_under_way = current.as_ref().is_some_and(|purge| purge.places == *places);
        if !is_under_way {
            *current = Some(Purge { places: places.clone(), stage: PurgeStage::Requested });
            self.requested.notify_one();
        }
        let done = Some(Purge { places: places.clone(), stage: PurgeStage::Done });
        self.advanced.wait_while_for(&mut current, |purge| *purge != done, timeout);
        let is_done = *current == done;
        if is_done {
            *current = None;
        }
        is_done
    }

    pub(super) fn is_pending(&self) -> bool {
        self.current.lock().as_ref().is_some_and(|purge| purge.stage != PurgeStage::Done)
    }

    /// Records the result of a step, unless another request has replaced the purge meanwhile. After two replacements,
    /// the current purge can have the same places again, and still needs all steps from the start. So the sets are
    /// compared by address, and not by content.
    fn set_stage(&self, places: &PlaceSet, stage: PurgeStage) {
        if let Some(purge) = &mut *self.current.lock()
            && Arc::ptr_eq(&purge.places.packed, &places.packed)
        {
            purge.stage = stage;
            self.advanced.notify_all();
        }
    }
}

impl Feed {
    /// Takes the next step of the requested purge, if one is due.
    pub(super) fn advance_purge(
        &mut self,
        open: &mut OpenIndex,
        writer: &mut Writer,
    ) -> Result<(), FeedError> {
        let current = self.state.purges.current.lock().clone();
        let Some(Purge { places, stage }) = current else { return Ok(()) };
        if self.since_purge_step.elapsed() < PURGE_POLL {
            return Ok(());
        }
        let next_stage = match stage {
            PurgeStage::Requested => self.replace_stale(&places, open, writer)?,
            PurgeStage::Merging => self.check_merges(open, writer)?,
            PurgeStage::Removing(files) => self.check_removal(&files, open, writer)?,
            PurgeStage::Done => return Ok(()),
        };
        self.state.purges.set_stage(&places, next_stage);
        self.since_purge_step = Stopwatch::start();
        Ok(())
    }

    fn replace_stale(
        &mut self,
        places: &PlaceSet,
        open: &mut OpenIndex,
        writer: &mut Writer,
    ) -> Result<PurgeStage, FeedError> {
        // The cache may have the data of an erased asset.
        self.assets.clear();
        // `find_stale` searches the index, and so finds only documents that are committed to it.
        self.commit(open, writer)?;
        let stale = match self.find_stale(places, open) {
            Ok(packed) => PlaceSet { packed: Arc::new(packed) },
            // The step is repeated until the block is repaired or the store is reachable. Indexing goes on meanwhile.
            Err(FeedError::Store(StoreError::Damaged { .. } | StoreError::Unreachable(_))) => {
                return Ok(PurgeStage::Requested);
            }
            Err(error) => return Err(error),
        };
        // An earlier attempt may have replaced the documents, and ended before their old files were removed.
        if stale.packed.is_empty() {
            return self.check_merges(open, writer);
        }
        self.state.purges.effective.fetch_add(1, Ordering::SeqCst);
        // The deletion would also hit the new documents, which have the same places and are added before the commit.
        // So they get a random term, which the deletion excludes.
        let replacement_term: TermHash = random();
        writer.delete(all_of(vec![
            (Occur::Must, Box::new(stale.clone())),
            (Occur::MustNot, self.state.fields.term_query(replacement_term)),
        ]))?;
        let mut paths = PathCollector::new();
        // Unlike above, a transient error of the store is returned here. That drops the writer with its pending
        // deletion, which the next commit would otherwise apply without all the replacements.
        for place in stale.packed.iter().copied().map(unpack_place) {
            let bytes =
                self.store.transaction(place)?.ok_or(FeedError::MissingBlock(place.height))?;
            let document = self.build_document(place, &bytes, &mut paths, &mut open.columns)?;
            let mut document = document.ok_or(FeedError::MissingBlock(place.height))?;
            document.push(self.state.fields.terms, FieldValue::Term(replacement_term));
            writer.add(document)?;
        }
        open.watermark.set_columns(&open.columns);
        self.commit(open, writer)?;
        Ok(PurgeStage::Merging)
    }

    /// The packed places of the documents that differ from the store in whether they are erased. The documents of an
    /// asset's transfers have a copy of its data. So if its CREATE or a revision is stale, all its documents are.
    fn find_stale(&self, places: &PlaceSet, open: &OpenIndex) -> Result<BTreeSet<u64>, FeedError> {
        let searcher = open.reader.searcher();
        let erased_in_index = places.find_erased(&searcher, &self.state.fields)?;
        let indexed = AssetRange {
            to: open.watermark.height,
            newest_first: false,
            after: None,
            most: usize::MAX,
        };
        let mut stale = BTreeSet::new();
        // A place above the watermark has no document yet. Its block is read later, in the form that it has then.
        for packed in find_places(&searcher, places)? {
            let place = unpack_place(packed);
            let bytes =
                self.store.transaction(place)?.ok_or(FeedError::MissingBlock(place.height))?;
            let is_erased_in_store = mark_of(&bytes, &Outcome::Committed).is_some();
            if is_erased_in_store == erased_in_index.contains(&packed) {
                continue;
            }
            stale.insert(packed);
            let Some(transaction) = Transaction::parse(&bytes) else { continue };
            if transaction.own_data().is_some()
                && let Some(asset) = transaction.asset()
            {
                let of_asset = self.store.transactions_along(&asset, &indexed)?;
                stale.extend(of_asset.into_iter().map(pack_place));
            }
        }
        Ok(stale)
    }

    fn check_merges(
        &mut self,
        open: &OpenIndex,
        writer: &mut Writer,
    ) -> Result<PurgeStage, FeedError> {
        if open.index.searchable_segment_metas()?.iter().any(SegmentMeta::has_deletes) {
            // A commit restarts a merge that has failed. Without new blocks, no other commit would follow.
            if self.since_commit.elapsed() >= self.options.idle_interval {
                self.commit(open, writer)?;
            }
            return Ok(PurgeStage::Merging);
        }
        // This commit publishes a snapshot without the old segments, so that searches release their files. It also
        // finishes the segment that is being written, whose files would otherwise count as unlisted.
        self.commit(open, writer)?;
        let files = unlisted_files(&self.state.directory, &open.index)?;
        self.check_removal(&files, open, writer)
    }

    fn check_removal(
        &self,
        files: &BTreeSet<String>,
        open: &OpenIndex,
        writer: &Writer,
    ) -> Result<PurgeStage, FeedError> {
        writer.remove_unused_files()?;
        let mut remaining = unlisted_files(&self.state.directory, &open.index)?;
        remaining.retain(|file| files.contains(file));
        if !remaining.is_empty() {
            return Ok(PurgeStage::Removing(remaining));
        }
        sync_directory(&self.state.directory).map_err(TantivyError::from)?;
        Ok(PurgeStage::Done)
    }
}
