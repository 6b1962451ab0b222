//! Purges copies in two stages: the store rewrites its blocks, and then the other holders drop theirs.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use cairn_base::clock::{Stopwatch, unix_ms};
use cairn_ledger::{
    block::Place,
    erasure::CommittedErasure,
    ids::{Height, TransactionId},
    planted,
};
use cairn_store::StoreError;

use crate::{
    Eraser, ErasureHost, LOG_TARGET,
    catalog::{FIRST, LAST, Slot, slot_of},
    notes::Unfinished,
    scan::Scan,
};

/// The scan of old blocks pauses while the jobs have so many targets, so that their memory does not follow the history.
const BACKLOG_TARGETS_MAX: usize = if cfg!(test) { 1000 } else { 50_000 };

/// It goes on if the jobs have failed for so long, because new erasures and pruning wait for it.
const STUCK_AFTER: Duration = Duration::from_secs(300);

/// The erasures that cannot be confirmed before some work is done.
///
/// A *late* copy is in a block after its erasure. Only that erasure and those from the copy's block on wait for it,
/// so a stream of copies holds up no other erasure.
#[derive(Clone)]
pub(crate) struct Undone {
    /// All erasures from here on wait.
    pub(crate) from: Slot,
    /// The erasures with late copies, and the first block with one.
    pub(crate) late: BTreeMap<Slot, Height>,
}

impl Undone {
    pub(crate) const NONE: Self = Self { from: LAST, late: BTreeMap::new() };
    pub(crate) const ALL: Self = Self { from: FIRST, late: BTreeMap::new() };

    pub(crate) fn contains(&self, erasure: Slot) -> bool {
        self.from <= erasure || self.late.contains_key(&erasure)
    }

    pub(crate) fn absorb(&mut self, other: &Self) {
        self.from = self.from.min(other.from);
        other.late.iter().for_each(|(erasure, copy)| self.add(*erasure, Some(*copy)));
    }

    fn add(&mut self, erasure: Slot, copy: Option<Height>) {
        let late = copy.filter(|copy| erasure != FIRST && *copy > erasure.height);
        let late = late.filter(|_| !planted!(ErasedBytesHoldUpErasures));
        self.from = self.from.min(late.map_or(erasure, |height| Slot { height, index: 0 }));
        if let Some(copy) = late {
            self.late.entry(erasure).and_modify(|it| *it = copy.min(*it)).or_insert(copy);
        }
    }
}

/// Work that is done together.
#[derive(Clone)]
pub(crate) struct Job {
    /// The erasures that it carries out. [`FIRST`] stands for work that belongs to none.
    erasures: BTreeSet<Slot>,
    pub(crate) undone: Undone,
    pub(crate) since: Stopwatch,
    /// The number of targets of its new erasures.
    targets: usize,
    heights: BTreeSet<Height>,
    copies: Vec<(TransactionId, Place)>,
}

impl Job {
    fn absorb(&mut self, later: Self) {
        self.erasures.extend(later.erasures);
        self.targets += later.targets;
        self.undone.absorb(&later.undone);
        self.heights.extend(later.heights);
        self.copies.extend(later.copies);
    }
}

#[derive(Default)]
pub(crate) struct Backlog {
    waiting: Option<Job>,
    in_store: Option<Job>,
    /// At most two. The first takes no further work, so that it ends although erasures keep coming.
    in_holders: VecDeque<Job>,
    pub(crate) problem: Option<String>,
    /// The first failure since a job has ended.
    failing_since: Option<Stopwatch>,
}

impl Backlog {
    /// The oldest first.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.in_holders.iter().chain(&self.in_store).chain(&self.waiting)
    }

    /// Whether the scan of old blocks has to wait for the jobs.
    pub(crate) fn is_full(&self) -> bool {
        let is_stuck = self.failing_since.is_some_and(|it| it.elapsed() >= STUCK_AFTER);
        !is_stuck && self.jobs().map(|job| job.targets).sum::<usize>() >= BACKLOG_TARGETS_MAX
    }

    /// Its part of the work that a start continues.
    pub(crate) fn unfinished(&self) -> Unfinished {
        let mut unfinished = Unfinished::default();
        for job in self.jobs() {
            unfinished.erasures.extend(&job.erasures);
            job.heights.iter().for_each(|height| unfinished.blocks.insert(*height));
        }
        unfinished
    }

    /// The job that has not begun, after adding an erasure and the block of its copy.
    fn add(&mut self, erasure: Slot, copy: Option<Height>) -> &mut Job {
        let job = self.waiting.get_or_insert_with(|| Job {
            erasures: BTreeSet::new(),
            undone: Undone::NONE,
            since: Stopwatch::start(),
            targets: 0,
            heights: BTreeSet::new(),
            copies: Vec::new(),
        });
        job.erasures.insert(erasure);
        job.undone.add(erasure, copy);
        job.heights.extend(copy);
        job
    }
}

impl Eraser {
    /// Adds a block to the work of some erasures.
    pub(crate) fn queue(&self, erasures: &[Slot], height: Option<Height>) {
        for erasure in erasures {
            self.backlog.lock().add(*erasure, height);
            self.wake_work.notify_one();
        }
    }

    /// Adds the work of an erasure that the catalog has just got.
    pub(crate) fn queue_new(&self, erasure: &CommittedErasure) {
        self.backlog.lock().add(slot_of(erasure), None).targets += erasure.erasure.targets.len();
        self.wake_work.notify_one();
    }

    pub(crate) fn is_queued(&self, height: Height) -> bool {
        self.backlog.lock().jobs().any(|job| job.heights.contains(&height))
    }

    /// Queues the work that the last process has left.
    pub(crate) fn resume_work(&self, unfinished: &Unfinished) {
        self.queue(&Vec::from_iter(unfinished.erasures.iter().copied()), None);
        for height in unfinished.blocks.iter() {
            self.queue(&[FIRST], Some(height));
        }
    }

    /// Has the store and the other holders drop what is left of pruned blocks. A node that has skipped blocks does not
    /// know their erasures, which may cover any of its older data.
    pub(crate) fn queue_leftovers(&self) {
        self.queue(&[FIRST], None);
    }

    pub(crate) fn queue_copies(&self, copies: Vec<(TransactionId, Place)>) {
        self.backlog.lock().add(FIRST, None).copies.extend(copies);
        self.wake_work.notify_one();
    }

    /// Takes each job as far as it goes now. Returns whether work is left.
    pub(crate) fn work_round(&self, host: &dyn ErasureHost) -> bool {
        let stored = self.rewrite_blocks().map_err(|error| error.to_string());
        let purged = self.purge_holders(host);
        self.check_suspect();
        if stored.is_ok() && purged.is_ok() {
            self.recheck(host, unix_ms());
        }
        self.notice_damage();
        let mut backlog = self.backlog.lock();
        if let Err(why) = &stored
            && backlog.problem.as_ref() != Some(why)
        {
            tracing::warn!(target: LOG_TARGET, why, "blocks cannot be erased now: it is tried again");
        }
        backlog.problem = stored.and(purged).err();
        if backlog.problem.is_some() {
            backlog.failing_since.get_or_insert_with(Stopwatch::start);
        }
        backlog.jobs().next().is_some()
    }

    fn rewrite_blocks(&self) -> Result<(), StoreError> {
        let mut job = {
            let backlog = &mut *self.backlog.lock();
            match (&mut backlog.in_store, backlog.waiting.take()) {
                (Some(failed), Some(new)) => failed.absorb(new),
                (current, new) => *current = current.take().or(new),
            }
            let Some(job) = backlog.in_store.clone() else { return Ok(()) };
            job
        };
        let heights = Vec::from_iter(job.heights.iter().copied());
        let mut erased = 0;
        let mut unread = Ok(());
        let result = self.store.erase(&heights, &mut |block| match self
            .catalog
            .erase_in(block, &mut job.copies)
        {
            Ok(count) => erased += count,
            Err(error) => unread = Err(error),
        });
        unread?;
        match result {
            // The rest is done. Nothing is confirmed before the repair, which queues the block again.
            Err(StoreError::Damaged { height }) if self.store.damaged().contains(&height) => {}
            other => other?,
        }
        job.copies.extend(self.targets_in_backup(&job.heights)?);
        self.query.forget_blocks();
        if erased > 0 {
            self.metrics.erased_transactions.inc_by(erased);
            tracing::info!(target: LOG_TARGET, transactions = erased, blocks = heights.len(), "data was erased from the blocks");
        }
        let mut backlog = self.backlog.lock();
        backlog.in_store = None;
        match backlog.in_holders.get_mut(1) {
            Some(second) => second.absorb(job),
            None => backlog.in_holders.push_back(job),
        }
        Ok(())
    }

    /// The committed targets in those of these blocks that are only in the backup. The store erases such a block as it
    /// reads it, but the search index has their words.
    pub(crate) fn targets_in_backup(
        &self,
        heights: &BTreeSet<Height>,
    ) -> Result<Vec<(TransactionId, Place)>, StoreError> {
        let in_backup = self.store.pruned_to().next()..=self.store.dropped_to();
        let mut targets = Vec::new();
        for height in heights.iter().filter(|it| in_backup.contains(*it)) {
            targets.extend(self.catalog.committed_in(*height)?);
        }
        Ok(targets)
    }

    fn purge_holders(&self, host: &dyn ErasureHost) -> Result<(), String> {
        loop {
            let Some(job) = self.backlog.lock().in_holders.front().cloned() else { return Ok(()) };
            let mut erasures = Vec::new();
            for slot in job.erasures {
                let found = self.catalog.last_of(slot, slot).map_err(|it| it.to_string())?;
                erasures.extend(found.map(Arc::unwrap_or_clone));
            }
            let has_erasures = !erasures.is_empty();
            self.recheck.lock().effective_purges = None;
            self.purge_with_newest(host, erasures, &job.copies)?;
            host.forget_keys()?;
            let mut backlog = self.backlog.lock();
            backlog.in_holders.pop_front();
            backlog.failing_since = None;
            drop(backlog);
            self.forget_hidden();
            if has_erasures || !job.heights.is_empty() {
                self.save_notes(0);
            }
        }
    }

    /// The holders also get the newest erasure, up to whose block they purge their journals.
    pub(crate) fn purge_with_newest(
        &self,
        host: &dyn ErasureHost,
        mut erasures: Vec<CommittedErasure>,
        copies: &[(TransactionId, Place)],
    ) -> Result<(), String> {
        let newest = self.catalog.last_of(FIRST, LAST).map_err(|it| it.to_string())?;
        let newest = newest.filter(|it| erasures.last() != Some(&**it));
        erasures.extend(newest.map(Arc::unwrap_or_clone));
        host.purge(&erasures, copies)
    }

    /// Forgets the hidden transactions that are repaired and in the search index again.
    fn forget_hidden(&self) {
        let Scan { notes, distrusted, .. } = &mut *self.scan.lock();
        let backlog = self.backlog.lock();
        notes.hidden.retain(|(height, ..)| {
            let mut queued = backlog.jobs().flat_map(|job| &job.copies);
            distrusted.contains(height) || queued.any(|(_, place)| place.height == *height)
        });
    }
}
