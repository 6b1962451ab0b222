//! Reads each block for erasures, refused copies and marks. The result does not depend on the order of the
//! blocks, so one that is damaged, repaired or named by the notes is read at any later time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::{Block, Place},
    erasure::{CommittedErasure, Erasable, refused_names},
    ids::{Height, TransactionId},
};
use cairn_store::{Located, StoreError};
use parking_lot::MutexGuard;

use crate::{
    Eraser,
    catalog::refused,
    contents::Contents,
    marks::Claim,
    notes::{ExpiringFile, Files, Heights, Notes},
};

/// After this time a round ends, and leaves the rest to the next.
const ROUND: Duration = Duration::from_millis(100);

/// The notes are saved when reading the blocks since then would take a start about a second.
const UNSAVED_BYTES_MAX: usize = 256 << 20;

/// The cost of reading a block, apart from its transactions.
const BLOCK_BYTES: usize = 16 << 10;

/// Looking for later commits of targets takes at most one part in so many of the time.
const LOOKUP_SHARE: u32 = 100;

#[derive(Default)]
pub(crate) struct Scan {
    pub(crate) notes: Notes,
    /// Blocks up to `notes.scanned` that must be read again.
    pub(crate) unread: Heights,
    /// Those of them that may have unproven marks.
    pub(crate) unchecked: Heights,
    /// The number of repairs that have stored an unproven mark up to `notes.scanned`.
    pub(crate) unproven_repairs: u64,
    /// Until an erasure or a plan needs them, only the heights of refusals are noted.
    indexes_refusals: bool,
    /// Targets that were not looked up yet.
    unlocated: BTreeSet<TransactionId>,
    /// Targets that were not committed up to `searched`.
    uncommitted: BTreeSet<TransactionId>,
    /// Each copy up to this height is erased or in the backlog.
    pub(crate) searched: Height,
    next_lookup: Option<(Stopwatch, Duration)>,
    /// The blocks with marks whose erasures are not known.
    pub(crate) claims: BTreeMap<Height, Claim>,
    /// The blocks with false marks until they are repaired.
    pub(crate) distrusted: BTreeSet<Height>,
    /// Those of them with only abandoned marks, and the node's own copies.
    pub(crate) doubted: BTreeMap<Height, (Stopwatch, Arc<Block>)>,
    /// By their blocks, the transactions whose marks the node keeps although no erasure covers them.
    pub(crate) unproven: BTreeMap<Height, Vec<Erasable>>,
    /// When the node last reminded of them, and the last of their blocks for which it then asked its peers.
    pub(crate) reminded: Option<Stopwatch>,
    pub(crate) asked_to: Height,
    /// By a period, the file with the pruned block that expires next, which each round looks at.
    pub(crate) next_expiring: BTreeMap<u64, Arc<ExpiringFile>>,
    /// The last block in the saved notes.
    pub(crate) saved: Height,
    unsaved_bytes: usize,
    pub(crate) problem: Option<String>,
    /// Since when no erasure can be confirmed.
    pub(crate) blocked_since: Option<Stopwatch>,
}

impl From<Notes> for Scan {
    fn from(notes: Notes) -> Self {
        let (unread, unchecked) = (notes.notable.clone(), notes.notable.clone());
        Self { unread, unchecked, saved: notes.scanned, notes, ..Self::default() }
    }
}

impl Scan {
    /// Why the catalog may lack an erasure or a copy up to a height.
    pub(crate) fn lacks(&self, height: Height) -> Option<String> {
        let next = self
            .unread
            .first()
            .or((self.notes.scanned < height).then(|| self.notes.scanned.next()));
        let why = match next {
            Some(next) => format!("its search for erasures is at block {next}"),
            None if self.unlocated.is_empty() => return None,
            None => "it looks for the copies".to_owned(),
        };
        Some(self.problem.as_ref().map_or(why.clone(), |problem| format!("{why}: {problem}")))
    }

    /// Whether it has yet to read a block, and its last round has not failed.
    pub(crate) fn can_advance_to(&self, height: Height) -> bool {
        self.notes.scanned < height && self.problem.is_none()
    }

    /// The transactions that false marks have hidden in some blocks.
    pub(crate) fn hidden_in(
        &self,
        is_wanted: impl Fn(Height) -> bool,
    ) -> Vec<(TransactionId, Place)> {
        let hidden = self.notes.hidden.iter().filter(|it| is_wanted(it.0));
        hidden.map(|&(height, index, id)| (id, Place { height, index })).collect()
    }

    /// Whether there is anything to do without a new block.
    pub(crate) fn needs_timer(&self) -> bool {
        self.problem.is_some()
            || self.searched < self.notes.scanned
            || self.blocked_since.is_some()
            || !self.doubted.is_empty()
            || !self.claims.is_empty()
            || self.reminded.is_some()
            || !self.notes.expiring.is_empty()
    }
}

impl Eraser {
    /// Begins to index refused transactions, which a plan needs.
    pub fn index_refusals(&self) {
        let scan = &mut *self.scan.lock();
        if !std::mem::replace(&mut scan.indexes_refusals, true) {
            scan.unread.add_all(&scan.notes.refusals);
            self.wake_scan.notify_one();
        }
    }

    /// Reads blocks for a short time. Returns whether more can be read at once.
    pub(crate) fn scan_round(&self, is_current: bool) -> bool {
        let (read, located) = (self.read_blocks(), self.locate_targets());
        self.review_unproven();
        self.review_claims(is_current);
        let has_more = matches!(read, Ok(true));
        self.scan.lock().problem = read.and(located).err().map(|error| error.to_string());
        self.rounds.send_replace(());
        self.save_notes(UNSAVED_BYTES_MAX);
        has_more
    }

    /// Saves the notes if so many bytes of blocks are new. If that fails, the next start reads more.
    pub(crate) fn save_notes(&self, unsaved_bytes_min: usize) {
        let (files, mut scan) = (self.files.lock(), self.scan.lock());
        if scan.unsaved_bytes >= unsaved_bytes_min {
            let notes = scan.notes.clone();
            scan.unsaved_bytes = 1;
            if MutexGuard::unlocked(&mut scan, || files.save(&notes)).is_ok() {
                (scan.saved, scan.unsaved_bytes) = (notes.scanned, 0);
            }
        }
    }

    /// Adds an erasure to the catalog, and its work to the backlog.
    pub(crate) fn take(&self, erasure: CommittedErasure) {
        self.index_refusals();
        let (mut scan, mut catalog) = (self.scan.lock(), self.catalog.write());
        let Some((slot, added)) = catalog.add(erasure) else { return };
        self.metrics.erasures.inc();
        self.queue(&[slot], None);
        for id in added.erasure.targets.iter().map(|it| it.transaction) {
            scan.unlocated.insert(id);
            for height in catalog.refusals.get(id) {
                self.queue(&catalog.add_copy(id, height), Some(height));
            }
        }
    }

    /// Neither a damaged block nor a backup that is away holds up the other blocks.
    fn read_blocks(&self) -> Result<bool, StoreError> {
        let (mut watch, tip) = (Stopwatch::start(), self.query.height());
        let (mut damaged, mut height, mut result) = (None, Height(0), Ok(false));
        loop {
            let (files, pruned_to) = (self.files.lock(), self.store.pruned_to());
            height = {
                let scan = &mut *self.scan.lock();
                if scan.notes.scanned < pruned_to {
                    // Their classes are unknown too.
                    (scan.notes.scanned, scan.notes.skipped, scan.notes.has_periods) =
                        (pruned_to, pruned_to, true);
                    scan.notes.is_whole = false;
                    self.queue_leftovers();
                }
                scan.unread.after(height).unwrap_or(scan.notes.scanned.next())
            };
            if height > tip {
                return result;
            }
            // A repair with an unproven mark may have come since the list was made.
            let is_known_damaged =
                damaged.as_ref().is_some_and(|it: &BTreeSet<_>| it.contains(&height))
                    && self.scan.lock().unchecked.after(Height(height.0 - 1)) != Some(height);
            let block = if is_known_damaged {
                Err(StoreError::Damaged { height })
            } else {
                self.store.block_to_follow(height)
            };
            match block {
                Ok(block) => self.examine(&block, &files)?,
                Err(StoreError::Pruned { .. }) => {
                    let Scan { notes, unread, unchecked, .. } = &mut *self.scan.lock();
                    notes.is_whole = false;
                    [&mut notes.notable, &mut notes.refusals, unread, unchecked]
                        .into_iter()
                        .for_each(|it| it.remove(height));
                }
                Err(error @ StoreError::Damaged { .. }) => {
                    damaged.get_or_insert_with(|| self.store.damaged().into_iter().collect());
                    let Scan { notes, unread, unchecked, .. } = &mut *self.scan.lock();
                    // No read can use it, and its repair checks the marks.
                    unchecked.remove(height);
                    notes.scanned = notes.scanned.max(height);
                    notes.notable.insert(height);
                    unread.insert(height);
                    result = Err(error);
                    continue;
                }
                Err(error) => {
                    let Some(last) = self.postpone_dropped(height) else { return Err(error) };
                    (height, watch, result) = (last, Stopwatch::start(), Err(error));
                }
            }
            if watch.elapsed() > ROUND {
                return Ok(true);
            }
        }
    }

    /// Leaves the blocks that must be read again from the backup to a later round, if this block is one of them.
    /// Returns the last such height.
    fn postpone_dropped(&self, height: Height) -> Option<Height> {
        let dropped_to = self.store.dropped_to();
        // The store serves no block of the backup with a false mark, but it serves those with an abandoned one.
        let are_marks_proven = self.query.history().recoveries().is_empty();
        let scan = &mut *self.scan.lock();
        let last = Some(dropped_to.min(scan.notes.scanned)).filter(|it| height <= *it)?;
        while let Some(first) = scan.unchecked.first().filter(|it| are_marks_proven && *it <= last)
        {
            scan.unchecked.remove(first);
        }
        Some(last)
    }

    fn examine(&self, block: &Block, files: &Files) -> Result<(), StoreError> {
        let (height, erasures) = (block.header.height, block.erasures());
        let is_notable = !erasures.is_empty() || block.marks().next().is_some();
        for erasure in erasures {
            files.keep(&erasure)?;
            self.take(erasure);
        }
        let was_indexing = self.scan.lock().indexes_refusals;
        if was_indexing {
            self.index_refused(block);
        }
        if is_notable {
            self.check_marks(block);
        } else {
            self.scan.lock().unproven.remove(&height);
        }
        self.note_expiring(block)?;
        let scan = &mut *self.scan.lock();
        scan.unread.remove(height);
        scan.unchecked.remove(height);
        if is_notable {
            scan.notes.notable.insert(height);
        }
        if block.header.committed < block.header.transactions {
            scan.notes.refusals.insert(height);
            if scan.indexes_refusals != was_indexing {
                scan.unread.insert(height);
            }
        }
        if height > scan.notes.scanned {
            (scan.notes.scanned, scan.notes.last) =
                (height, Some((height, block.certificate.block)));
        }
        // A repaired block can change the notes too.
        scan.unsaved_bytes += BLOCK_BYTES + block.body.iter().map(|it| it.len()).sum::<usize>();
        Ok(())
    }

    fn index_refused(&self, block: &Block) {
        let height = block.header.height;
        for (_, bytes, outcome) in refused(block) {
            let (names, asset) = (refused_names(bytes, outcome), Contents::of(bytes).transferred());
            let mut catalog = self.catalog.write();
            asset.into_iter().for_each(|asset| catalog.refused_transfers.insert(asset, height));
            for name in names {
                catalog.refusals.insert(name, height);
                self.queue(&catalog.add_copy(name, height), Some(height));
            }
        }
    }

    /// Finds the committed targets. An election also covers a transaction that is committed after it.
    fn locate_targets(&self) -> Result<(), StoreError> {
        let (new, scanned) = {
            let scan = self.scan.lock();
            (scan.unlocated.clone(), scan.notes.scanned)
        };
        new.into_iter().try_for_each(|id| self.locate(id))?;
        let again = {
            let scan = self.scan.lock();
            let waits = scan.next_lookup.is_some_and(|(since, pause)| since.elapsed() < pause);
            if scan.searched == scanned || waits {
                return Ok(());
            }
            scan.uncommitted.clone()
        };
        let watch = Stopwatch::start();
        again.iter().try_for_each(|id| self.locate(*id))?;
        let scan = &mut *self.scan.lock();
        scan.searched = scanned;
        scan.next_lookup = (!again.is_empty()).then(|| (watch, watch.elapsed() * LOOKUP_SHARE));
        Ok(())
    }

    fn locate(&self, id: TransactionId) -> Result<(), StoreError> {
        let located = self.store.locate(&id)?;
        let (_files, mut scan) = (self.files.lock(), self.scan.lock());
        if let Some(Located::Committed(place)) = located {
            let mut catalog = self.catalog.write();
            catalog.committed.insert((place.height, place.index), id);
            let slots = catalog.add_copy(id, place.height);
            self.query.hide(place, &catalog.erasures[&slots[0]].erasure);
            self.queue(&slots, Some(place.height));
            scan.uncommitted.remove(&id);
        } else {
            scan.uncommitted.insert(id);
        }
        scan.unlocated.remove(&id);
        Ok(())
    }
}
