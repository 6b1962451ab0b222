//! Removes the words of erased transactions from the files of the index, while new blocks are added.
//!
//! One commit replaces the stale documents. tantivy only marks them as deleted, so their segments are then merged
//! into new ones, and the old files removed. Each step follows from the index and the store alone, so after a crash
//! the same request continues.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use cairn_base::{clock::random, files::sync_directory};
use cairn_ledger::{erasure::mark_of, execution::Outcome};
use cairn_store::{AssetRange, StoreError};
use parking_lot::{Condvar, Mutex};
use tantivy::{
    SegmentMeta, TantivyError, Term,
    query::{Occur, Query, TermQuery},
    schema::IndexRecordOption,
};
use tokio::sync::Notify;

use super::{Feed, FeedError};
use crate::{
    document::Transaction,
    index::{
        conditions::all_of,
        paths::Paths,
        places::{AtPlaces, places_of},
        schema::{Fact, pack, unpack},
        watermark::{Opened, unlisted_files},
        writer::{FieldValue, Writer},
    },
};

/// The interval in which a purge looks at its merges.
pub(super) const PURGE_POLL: Duration = Duration::from_millis(100);

/// The purge that a caller has requested last.
#[derive(Default)]
pub(in crate::index) struct PurgeRequests {
    current: Mutex<Option<(AtPlaces, PurgeStage)>>,
    pub(super) requested: Notify,
    finished: Condvar,
    /// The number of purges that have found stale documents.
    pub(in crate::index) with_stale: AtomicU64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum PurgeStage {
    Requested,
    /// The documents are replaced.
    Merging,
    /// No listed segment has a deleted document. Each of these files has to vanish, or to become listed.
    Removing(BTreeSet<String>),
    Done,
}

impl PurgeRequests {
    /// Requests a purge unless the same one is under way, and returns whether it has ended in time.
    pub(in crate::index) fn run(&self, places: &AtPlaces, timeout: Duration) -> bool {
        let mut current = self.current.lock();
        if current.as_ref().is_none_or(|(running, _)| running != places) {
            *current = Some((places.clone(), PurgeStage::Requested));
            self.requested.notify_one();
        }
        let done = (places.clone(), PurgeStage::Done);
        self.finished.wait_while_for(&mut current, |it| it.as_ref() != Some(&done), timeout);
        current.take_if(|it| *it == done).is_some()
    }

    pub(super) fn is_pending(&self) -> bool {
        self.current.lock().as_ref().is_some_and(|(_, stage)| *stage != PurgeStage::Done)
    }

    fn advance(&self, places: &AtPlaces, next: PurgeStage) {
        if let Some((running, stage)) = &mut *self.current.lock()
            && Arc::ptr_eq(&running.0, &places.0)
        {
            *stage = next;
            self.finished.notify_all();
        }
    }
}

impl Feed {
    /// Takes the next step of the requested purge, if one is due.
    pub(super) fn purge(
        &mut self,
        opened: &mut Opened,
        writer: &mut Writer,
    ) -> Result<(), FeedError> {
        let Some((places, stage)) = self.state.purges.current.lock().clone() else { return Ok(()) };
        if self.since_purge_step.elapsed() < PURGE_POLL {
            return Ok(());
        }
        let next = match stage {
            PurgeStage::Requested => self.replace_stale(&places, opened, writer)?,
            PurgeStage::Merging => self.check_merges(opened, writer)?,
            PurgeStage::Removing(files) => self.check_removal(&files, opened, writer)?,
            PurgeStage::Done => return Ok(()),
        };
        self.state.purges.advance(&places, next);
        self.since_purge_step = super::Stopwatch::start();
        Ok(())
    }

    fn replace_stale(
        &mut self,
        places: &AtPlaces,
        opened: &mut Opened,
        writer: &mut Writer,
    ) -> Result<PurgeStage, FeedError> {
        self.assets.clear();
        self.commit(opened, writer)?;
        let stale = match self.stale_places(places, opened) {
            // New blocks are indexed while this one is repaired.
            Err(FeedError::Store(StoreError::Damaged { .. } | StoreError::Unreachable(_))) => {
                return Ok(PurgeStage::Requested);
            }
            stale => Arc::new(stale?),
        };
        if stale.is_empty() {
            return self.check_merges(opened, writer);
        }
        self.state.purges.with_stale.fetch_add(1, Ordering::SeqCst);
        // A deletion also applies to the segments that are added before the commit. This term exempts them.
        let replacement: Fact = random();
        writer.delete(all_of(vec![
            (Occur::Must, Box::new(AtPlaces(Arc::clone(&stale)))),
            (Occur::MustNot, self.having(replacement)),
        ]))?;
        let mut paths = Paths::new();
        for place in stale.iter().copied().map(unpack) {
            let bytes = self.store.transaction(place)?.ok_or(FeedError::Gap(place.height))?;
            let document = self.document(place, &bytes, (&mut paths, &mut opened.columns))?;
            let mut document = document.ok_or(FeedError::Gap(place.height))?;
            document.0.push((self.state.fields.terms, FieldValue::Term(replacement)));
            writer.add(document)?;
        }
        let last = &opened.watermark;
        opened.watermark = last.after(last.height, last.block, &opened.columns, 0);
        self.commit(opened, writer)?;
        Ok(PurgeStage::Merging)
    }

    /// The documents that differ from the store in whether they are erased. The later transactions of an asset
    /// have its data, so they are stale with its CREATE, or with a revision.
    fn stale_places(&self, places: &AtPlaces, opened: &Opened) -> Result<BTreeSet<u64>, FeedError> {
        let searcher = opened.reader.searcher();
        let erased = places.erased(&searcher, &self.state.fields)?;
        let mut stale = BTreeSet::new();
        let to = opened.watermark.height;
        let indexed = AssetRange { to, newest_first: false, after: None, most: usize::MAX };
        for packed in places_of(&searcher, places)? {
            let place = unpack(packed);
            let bytes = self.store.transaction(place)?.ok_or(FeedError::Gap(place.height))?;
            if mark_of(&bytes, &Outcome::Committed).is_some() == erased.contains(&packed) {
                continue;
            }
            stale.insert(packed);
            if let Some(asset) = Transaction::read(&bytes)
                .filter(|it| it.own_data().is_some())
                .and_then(|it| it.asset())
            {
                stale
                    .extend(self.store.transactions_along(&asset, &indexed)?.into_iter().map(pack));
            }
        }
        Ok(stale)
    }

    fn check_merges(
        &mut self,
        opened: &Opened,
        writer: &mut Writer,
    ) -> Result<PurgeStage, FeedError> {
        if opened.index.searchable_segment_metas()?.iter().any(SegmentMeta::has_deletes) {
            // A commit starts a merge again that has failed.
            if self.since_commit.elapsed() >= self.options.unasked {
                self.commit(opened, writer)?;
            }
            return Ok(PurgeStage::Merging);
        }
        // Searches release the old segments, and the open one becomes listed.
        self.commit(opened, writer)?;
        self.check_removal(&unlisted_files(&self.state.path, &opened.index)?, opened, writer)
    }

    fn check_removal(
        &self,
        files: &BTreeSet<String>,
        opened: &Opened,
        writer: &Writer,
    ) -> Result<PurgeStage, FeedError> {
        writer.remove_unused_files()?;
        let left = files & &unlisted_files(&self.state.path, &opened.index)?;
        if !left.is_empty() {
            return Ok(PurgeStage::Removing(left));
        }
        sync_directory(&self.state.path).map_err(TantivyError::from)?;
        Ok(PurgeStage::Done)
    }

    fn having(&self, fact: Fact) -> Box<dyn Query> {
        let term = Term::from_field_bytes(self.state.fields.terms, &fact);
        Box::new(TermQuery::new(term, IndexRecordOption::Basic))
    }
}
