//! Reads each block for erasures, refused copies and marks. The result does not depend on the order of the
//! blocks, so one that is damaged, repaired or named by the notes is read at any later time.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::ReadDir,
    sync::Arc,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::{Block, Place},
    erasure::{CommittedErasure, Erasable, refused_names},
    ids::{Height, TransactionId},
    transaction::claimed_id,
};
use cairn_store::{Located, StoreError};

use crate::{
    Eraser,
    catalog::{LAST, Slot, committed, refused, slot_after, slot_of},
    contents::Contents,
    marks::Claim,
    notes::{ExpiringFile, Files, Heights, Notes, Unfinished},
    retention::KEEP_FOR,
};

/// After this time a round ends, and leaves the rest to the next.
const ROUND: Duration = Duration::from_millis(100);

/// The notes are saved when reading the blocks since then would take a start about a second.
const UNSAVED_BYTES_MAX: usize = 256 << 20;

/// The cost of reading a block, apart from its transactions.
const BLOCK_BYTES: usize = 16 << 10;

/// A new byte in the catalog counts as so many bytes of blocks, so that about 1 MiB of rows stay in memory.
const ROW_WEIGHT: usize = 256;

/// The scan does not pause among so many last blocks.
const NEW_BLOCKS: u64 = if cfg!(test) { 4 } else { 1024 };

#[derive(Default)]
pub(crate) struct Scan {
    pub(crate) notes: Notes,
    /// Blocks up to `notes.scanned` that must be read again.
    pub(crate) unread: Heights,
    /// Those of them that may have unproven marks.
    pub(crate) unchecked: Heights,
    /// The number of repairs that have stored an unproven mark up to `notes.scanned`.
    pub(crate) unproven_repairs: u64,
    /// The files of `erasure/` that are yet to be searched for kept erasures.
    kept: Option<ReadDir>,
    /// The erasures whose targets were not looked up yet.
    pub(crate) unlocated: BTreeSet<Slot>,
    /// Each copy up to this height is erased or in the backlog.
    pub(crate) searched: Height,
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
    /// The saved notes need no block up to this one.
    pub(crate) saved: Height,
    unsaved_bytes: usize,
    /// Whether it waits for the jobs.
    is_paused: bool,
    pub(crate) problem: Option<String>,
    /// Since when no erasure can be confirmed.
    pub(crate) blocked_since: Option<Stopwatch>,
}

impl Scan {
    pub(crate) fn new(notes: Notes, unfinished: &Unfinished) -> Self {
        let mut scan = Self {
            notes,
            unread: unfinished.unread.clone(),
            unchecked: unfinished.unread.clone(),
            unlocated: unfinished.unlocated.clone(),
            ..Self::default()
        };
        scan.saved = scan.read_to();
        scan
    }

    /// The last block up to which all are read.
    pub(crate) fn read_to(&self) -> Height {
        let before_unread = self.unread.first().map(|it| Height(it.0 - 1));
        before_unread.into_iter().fold(self.notes.scanned, Ord::min)
    }

    /// The blocks that a start must read again.
    fn unsettled(&self) -> Heights {
        let mut heights = self.unread.clone();
        heights.add_all(&self.unchecked);
        let marked = self.claims.keys().chain(self.unproven.keys()).chain(&self.distrusted);
        marked.for_each(|height| heights.insert(*height));
        heights
    }

    /// Why the catalog may lack an erasure or a copy up to a height.
    pub(crate) fn lacks(&self, height: Height) -> Option<String> {
        let next = self
            .unread
            .first()
            .or((self.notes.scanned < height).then(|| self.notes.scanned.next()));
        let why = match next {
            Some(next) => format!("its search for erasures is at block {next}"),
            None if self.notes.lacks_kept => "it reads the erasures of pruned blocks".to_owned(),
            None if self.unlocated.is_empty() => return None,
            None => "it looks for the copies".to_owned(),
        };
        Some(self.problem.as_ref().map_or(why.clone(), |problem| format!("{why}: {problem}")))
    }

    /// Whether it has yet to read a block, and its last round has not failed.
    pub(crate) fn can_advance_to(&self, height: Height) -> bool {
        self.notes.scanned < height && self.problem.is_none() && !self.is_paused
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
            || self.is_paused
            || self.searched < self.notes.scanned
            || self.blocked_since.is_some()
            || !self.doubted.is_empty()
            || !self.claims.is_empty()
            || self.reminded.is_some()
            || !self.notes.expiring_from.is_empty()
    }
}

impl Eraser {
    /// Reads blocks for a short time. Returns whether more can be read at once.
    pub(crate) fn scan_round(&self, is_current: bool) -> bool {
        if self.catalog.erasures.rows().is_damaged() {
            self.begin_again();
        }
        let read = self.read_blocks();
        let located = self.locate_targets();
        self.review_unproven();
        self.review_claims(is_current);
        let has_more = matches!(read, Ok(true)) || self.catalog.erasures.rows().is_damaged();
        self.scan.lock().problem = read.and(located).err().map(|error| error.to_string());
        self.rounds.send_replace(());
        self.save_notes(UNSAVED_BYTES_MAX);
        has_more
    }

    /// Wakes the scan if another thread has found the catalog damaged.
    pub(crate) fn notice_damage(&self) {
        if self.catalog.erasures.rows().is_damaged() {
            self.wake_scan.notify_one();
        }
    }

    /// Saves the notes if so many bytes of blocks are new. If that fails, the next start reads more.
    pub(crate) fn save_notes(&self, unsaved_bytes_min: usize) {
        let files = self.files.lock();
        let row_bytes = self.catalog.erasures.rows().added_bytes();
        if self.scan.lock().unsaved_bytes + row_bytes * ROW_WEIGHT >= unsaved_bytes_min {
            let _ = self.write_notes(&files);
        }
    }

    /// Saves the catalog, the notes and the list of unfinished work. No work is added while the caller has the files.
    pub(crate) fn write_notes(&self, files: &Files) -> Result<(), StoreError> {
        let damaged = self.store.damaged();
        let mut scan = self.scan.lock();
        let mut unfinished = self.backlog.lock().unfinished();
        unfinished.unread = scan.unsettled();
        unfinished.unlocated.clone_from(&scan.unlocated);
        if self.catalog.may_have_erasures() {
            // Jobs pass over them, and the next process may not know that they are damaged.
            damaged.into_iter().for_each(|height| unfinished.blocks.insert(height));
        }
        let notes = Notes { unfinished, ..scan.notes.clone() };
        let read_to = scan.read_to();
        scan.unsaved_bytes = 1;
        drop(scan);
        files.save(&notes, &self.catalog)?;
        let mut scan = self.scan.lock();
        scan.saved = read_to;
        scan.unsaved_bytes = 0;
        Ok(())
    }

    /// Replaces a damaged catalog by an empty one. Only the findings about false marks stay.
    fn begin_again(&self) {
        let files = self.files.lock();
        let scan = &mut *self.scan.lock();
        let Notes { abandoned, hidden, .. } = std::mem::take(&mut scan.notes);
        *scan = Scan {
            notes: Notes { abandoned, hidden, ..files.begin_again(&self.catalog) },
            unproven_repairs: scan.unproven_repairs,
            distrusted: std::mem::take(&mut scan.distrusted),
            doubted: std::mem::take(&mut scan.doubted),
            ..Scan::default()
        };
    }

    /// Adds an erasure to the catalog, and its work to the backlog. The caller has the files.
    fn take(&self, erasure: &CommittedErasure) -> Result<(), StoreError> {
        let mut scan = self.scan.lock();
        if self.catalog.erasures.add(erasure)? {
            self.metrics.erasures.inc();
            self.queue_new(erasure);
            scan.unlocated.insert(slot_of(erasure));
        }
        Ok(())
    }

    /// Writes the files of the erasures that were read before the node began to prune, for a short time. Returns the
    /// last block up to `to` that may be dropped now.
    pub(crate) fn keep_erasures(&self, to: Height) -> Height {
        let watch = Stopwatch::start();
        loop {
            let files = self.files.lock();
            let from = self.scan.lock().notes.unkept_from;
            let Some(from) = from.filter(|slot| slot.height <= to) else { return to };
            if watch.elapsed() > KEEP_FOR || self.keep_next(&files, from).is_err() {
                return Height(from.height.0 - 1);
            }
        }
    }

    fn keep_next(&self, files: &Files, from: Slot) -> Result<(), StoreError> {
        let next = self.catalog.erasures.slots(from..=LAST, false, 1)?.pop();
        if let Some(slot) = next {
            files.keep(&*self.catalog.erasures.get_at(slot)?)?;
        }
        self.scan.lock().notes.unkept_from = next.map(slot_after);
        Ok(())
    }

    /// Takes the erasure in the next of the kept files. Their blocks are dropped.
    fn take_kept(&self, files: &Files) -> Result<(), StoreError> {
        // After an error the list begins again.
        let listed = self.scan.lock().kept.take();
        let mut listed = if listed.is_some() { listed } else { files.list()? };
        let Some(file) = listed.as_mut().and_then(|it| it.flatten().next()) else {
            self.scan.lock().notes.lacks_kept = false;
            return Ok(());
        };
        let to = self.store.dropped_to().min(self.scan.lock().notes.scanned);
        if let Some(erasure) = files.committed_erasure(&file, to, &*self.store)? {
            self.take(&erasure)?;
        }
        self.scan.lock().kept = listed;
        Ok(())
    }

    /// Passes over the blocks that were pruned before the scan came to them.
    fn skip_pruned(&self) {
        let pruned_to = self.store.pruned_to();
        let Scan { notes, kept, .. } = &mut *self.scan.lock();
        if notes.scanned < pruned_to {
            notes.scanned = pruned_to;
            notes.skipped = pruned_to;
            // Their classes are unknown too.
            notes.has_periods = true;
            notes.is_whole = false;
            notes.lacks_kept = true;
            *kept = None;
            self.queue_leftovers();
        }
    }

    /// Neither a damaged block nor a backup that is away holds up the other blocks.
    pub(crate) fn read_blocks(&self) -> Result<bool, StoreError> {
        let mut watch = Stopwatch::start();
        let tip = self.query.height();
        let mut damaged = None;
        let mut height = Height(0);
        let mut result = Ok(false);
        loop {
            let files = self.files.lock();
            self.skip_pruned();
            while self.scan.lock().notes.lacks_kept {
                if self.waits_for_jobs(tip) {
                    return result;
                }
                self.take_kept(&files)?;
                if watch.elapsed() > ROUND {
                    return Ok(true);
                }
            }
            height = {
                let scan = self.scan.lock();
                scan.unread.after(height).unwrap_or(scan.notes.scanned.next())
            };
            if height > tip || self.waits_for_jobs(tip) {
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
                    unread.remove(height);
                    unchecked.remove(height);
                }
                Err(error @ StoreError::Damaged { .. }) => {
                    damaged.get_or_insert_with(|| self.store.damaged().into_iter().collect());
                    let Scan { notes, unread, unchecked, .. } = &mut *self.scan.lock();
                    // No read can use it, and its repair checks the marks.
                    unchecked.remove(height);
                    notes.scanned = notes.scanned.max(height);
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

    /// Whether the scan has to pause. It does so only in old blocks, whose erasures are repeated.
    fn waits_for_jobs(&self, tip: Height) -> bool {
        let scan = &mut *self.scan.lock();
        let is_repeating = scan.notes.lacks_kept || scan.read_to().0 + NEW_BLOCKS < tip.0;
        scan.is_paused = is_repeating && self.backlog.lock().is_full();
        scan.is_paused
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
        let height = block.header.height;
        let is_new = height > self.scan.lock().notes.scanned;
        if is_new {
            // From here on the catalog has rows of this branch.
            self.scan.lock().notes.last = Some((height, block.certificate.block));
        }
        for erasure in block.erasures() {
            files.keep(&erasure)?;
            if !files.keeps_erasures {
                let from = &mut self.scan.lock().notes.unkept_from;
                *from = from.iter().copied().chain([slot_of(&erasure)]).min();
            }
            self.take(&erasure)?;
        }
        self.index_refused(block)?;
        self.find_late_targets(block)?;
        if block.marks().next().is_some() {
            self.check_marks(block)?;
        } else {
            self.scan.lock().unproven.remove(&height);
        }
        self.note_expiring(block)?;
        let scan = &mut *self.scan.lock();
        scan.unread.remove(height);
        scan.unchecked.remove(height);
        scan.notes.scanned = scan.notes.scanned.max(height);
        // A repaired block can change the notes too.
        scan.unsaved_bytes += BLOCK_BYTES + block.body.iter().map(|it| it.len()).sum::<usize>();
        if !is_new && scan.unread.first().is_none() {
            // The next start is spared these blocks, which may be in the backup.
            scan.unsaved_bytes += UNSAVED_BYTES_MAX;
        }
        Ok(())
    }

    fn index_refused(&self, block: &Block) -> Result<(), StoreError> {
        let height = block.header.height;
        for (_, bytes, outcome) in refused(block) {
            if let Some(asset) = Contents::of(bytes).transferred() {
                self.catalog.add_refused_transfer(asset, height);
            }
            for name in refused_names(bytes, outcome) {
                self.catalog.add_refusal(name, height);
                self.queue(&self.catalog.add_refused_copy(name, height)?, Some(height));
            }
        }
        Ok(())
    }

    /// An election also covers a transaction that is committed after it.
    fn find_late_targets(&self, block: &Block) -> Result<(), StoreError> {
        if !self.scan.lock().notes.has_uncommitted {
            return Ok(());
        }
        for (index, bytes) in committed(block) {
            // The first is faster.
            if let Some(id) = Contents::of(bytes).id.or_else(|| claimed_id(bytes)) {
                self.take_committed(id, Place { height: block.header.height, index })?;
            }
        }
        Ok(())
    }

    /// Finds the copies of the targets of new erasures, in the blocks that are scanned.
    fn locate_targets(&self) -> Result<(), StoreError> {
        let unlocated = self.scan.lock().unlocated.clone();
        for slot in unlocated {
            for target in &self.catalog.erasures.get_at(slot)?.erasure.targets {
                self.locate(target.transaction)?;
            }
            self.scan.lock().unlocated.remove(&slot);
        }
        let scan = &mut *self.scan.lock();
        scan.searched = scan.notes.scanned;
        Ok(())
    }

    fn locate(&self, id: TransactionId) -> Result<(), StoreError> {
        let located = self.store.locate(&id)?;
        let _files = self.files.lock();
        for height in self.catalog.refusals(id)? {
            self.queue(&self.catalog.add_refused_copy(id, height)?, Some(height));
        }
        let notes = &mut self.scan.lock().notes;
        match located {
            Some(Located::Committed(place)) if place.height <= notes.scanned => {
                self.take_committed(id, place)?;
            }
            _ => notes.has_uncommitted = true,
        }
        Ok(())
    }

    /// Records and queues a committed transaction, if an erasure names it.
    fn take_committed(&self, id: TransactionId, place: Place) -> Result<(), StoreError> {
        let slots = self.catalog.add_copy(id, place.height)?;
        if !slots.is_empty() {
            self.catalog.add_committed(id, place);
            self.queue(&slots, Some(place.height));
        }
        Ok(())
    }
}
