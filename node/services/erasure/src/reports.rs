//! Lists of erasures, the progress of the work, and whether an erasure can be confirmed.

use std::{ops::RangeInclusive, time::Duration};

use cairn_api_types::erasures::{
    ConfirmationRequest, ErasureEntry, ErasureProgress, ErasureTarget,
};
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    erasure::CommittedErasure,
    ids::{Height, TransactionId},
};
use cairn_store::StoreError;
use cairn_telemetry::metrics::value_of;

use crate::{
    Eraser,
    catalog::{FIRST, Slot, slot_after, slot_before, slot_of},
    scan::Scan,
    work::Undone,
};

/// A page ends after so many targets, which have 3 MB as JSON.
const PAGE_TARGETS_MAX: usize = 20_000;

/// How long a request for a confirmation waits for the scan of the last blocks.
const SCAN_WITHIN: Duration = Duration::from_secs(1);

/// Selects a page of erasures.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The heights of their blocks.
    pub heights: RangeInclusive<Height>,
    /// Reverses the order of the chain.
    pub newest_first: bool,
    /// The last erasure of the page before.
    pub after: Option<TransactionId>,
    /// The greatest number.
    pub most: usize,
}

impl Eraser {
    /// The last block up to `to` that the eraser does not need any more, also after a kill. For that it saves the
    /// notes, the erasures, and the ids of what expires.
    pub fn scanned(&self, to: Height) -> Height {
        let joined_at =
            self.store.snapshot_height().map_or(Height(0), |it| Height(it.0.saturating_sub(1)));
        if self.scan.lock().saved < to {
            self.save_notes(1);
        }
        let scan = self.scan.lock();
        let read = scan.saved.min(scan.read_to());
        drop(scan);
        self.keep_expiring(self.keep_erasures(read.max(joined_at).min(to)))
    }

    /// Waits until all erasures up to a stored block are known, with their copies.
    ///
    /// # Errors
    /// Why they are not, after the timeout.
    pub async fn reaches(&self, height: Height, timeout: Duration) -> Result<(), String> {
        self.wait_for_scan(height, timeout, |scan| scan.lacks(height).map_or(Ok(()), Err)).await
    }

    /// Repeats a check after each round of the scan until it passes. The scan does not pause before `height`.
    pub(crate) async fn wait_for_scan<T>(
        &self,
        height: Height,
        timeout: Duration,
        check: impl Fn(&Scan) -> Result<T, String>,
    ) -> Result<T, String> {
        let (mut rounds, checked) = (self.rounds.subscribe(), || check(&self.scan.lock()));
        self.notice_damage();
        let wait = async {
            loop {
                let result = checked();
                if self.scan.lock().can_advance_to(height) {
                    self.end_pause.notify_one();
                }
                if result.is_ok() || rounds.changed().await.is_err() {
                    return result;
                }
            }
        };
        tokio::time::timeout(timeout, wait).await.unwrap_or_else(|_| checked())
    }

    /// The height up to which no file has data that this erasure or an earlier one covers.
    ///
    /// # Errors
    /// Why the node cannot say that.
    pub async fn carried_out(&self, request: &ConfirmationRequest) -> Result<Height, String> {
        if request.chain != self.query.genesis().chain() {
            return Err("it has another chain".to_owned());
        }
        let tip = self.query.height();
        self.reaches(tip, SCAN_WITHIN).await?;
        let searched = self.scan.lock().searched;
        let known = self.catalog.erasures.get(&request.erasure).map_err(|it| it.to_string())?;
        let known = known.map(|it| slot_of(&it));
        // What a pruned erasure has covered is in earlier blocks, and so pruned too.
        let pruned = || self.query.committed_at(&request.erasure, self.store.pruned_to()).ok()?;
        let slot = known
            .or_else(|| pruned().map(|place| Slot { height: place.height, index: place.index }));
        let slot = slot.ok_or_else(|| format!("it is at block {tip}, and lacks this erasure"))?;
        let (undone, why) = self.undone();
        if undone.contains(slot) {
            return Err(why.unwrap_or_else(|| "it is erasing".to_owned()));
        }
        if searched < slot.height {
            return Err("it looks for the copies".to_owned());
        }
        let before_late_copies = undone.late.range(..slot).map(|(_, copy)| Height(copy.0 - 1));
        Ok(before_late_copies.fold(searched, Ord::min))
    }

    /// A committed erasure.
    ///
    /// # Errors
    /// [`StoreError::Pruned`] if the id is of a block that this node lacks.
    pub fn entry(&self, id: &TransactionId) -> Result<Option<ErasureEntry>, StoreError> {
        let (undone, _) = self.undone();
        let found = self.catalog.erasures.get(id)?;
        let found = found.map(|it| self.entry_of(&it, &undone)).transpose()?;
        let to = self.store.pruned_to();
        if found.is_none() && self.query.committed_at(id, to)?.is_some() {
            return Err(StoreError::Pruned { to });
        }
        Ok(found)
    }

    /// A page, and whether another follows. `None` if `after` is no erasure.
    ///
    /// # Errors
    /// When the catalog cannot be read.
    pub fn entries(
        &self,
        selection: &Selection,
    ) -> Result<Option<(Vec<ErasureEntry>, bool)>, StoreError> {
        let (undone, _) = self.undone();
        let Selection { heights, newest_first, after, most } = selection;
        let mut first = Slot { height: *heights.start(), index: 0 };
        let mut last = Slot { height: *heights.end(), index: u32::MAX };
        if let Some(id) = after {
            let Some(after) = self.catalog.erasures.get(id)? else { return Ok(None) };
            if *newest_first {
                last = last.min(slot_before(slot_of(&after)));
            } else {
                first = first.max(slot_after(slot_of(&after)));
            }
        }
        let mut page = Vec::new();
        let mut targets = 0;
        for slot in
            self.catalog.erasures.slots(first..=last, *newest_first, most.saturating_add(1))?
        {
            if page.len() >= *most || targets >= PAGE_TARGETS_MAX {
                return Ok(Some((page, true)));
            }
            let erasure = self.catalog.erasures.get_at(slot)?;
            targets += erasure.erasure.targets.len();
            page.push(self.entry_of(&erasure, &undone)?);
        }
        Ok(Some((page, false)))
    }

    /// Checks that the node knows every erasure from a height on.
    ///
    /// # Errors
    /// [`StoreError::Pruned`] if blocks were dropped that it has never read.
    pub fn check_known_from(&self, height: Height) -> Result<(), StoreError> {
        let skipped = self.scan.lock().notes.skipped;
        (skipped < height.max(Height(1)))
            .then_some(())
            .ok_or_else(|| StoreError::Pruned { to: self.store.pruned_to() })
    }

    /// Also sets the gauges. `None` while the chain has no erasure and no unproven mark.
    pub(crate) fn progress(&self) -> Option<ErasureProgress> {
        let unproven = self.unproven_problem();
        if !self.catalog.may_have_erasures() {
            let scanned = self.scan.lock().notes.scanned;
            return unproven.map(|it| ErasureProgress { scanned, pending: 0, problem: Some(it) });
        }
        let (Undone { from, late }, problem) = self.undone();
        // A catalog that cannot be read has confirmed nothing.
        let pending = self.catalog.count_from(from).unwrap_or(1) + late.range(..from).count();
        let oldest = self.backlog.lock().jobs().next().map(|job| job.since);
        let scan = &mut *self.scan.lock();
        let blocked = (from == FIRST).then(|| scan.blocked_since.unwrap_or_else(Stopwatch::start));
        scan.blocked_since = blocked;
        let waited = oldest.into_iter().chain(blocked).map(|it| it.elapsed().as_secs()).max();
        self.metrics.erasures_pending.set(value_of(pending));
        self.metrics.erasure_pending_seconds.set(value_of(waited.unwrap_or(0)));
        Some(ErasureProgress {
            scanned: scan.notes.scanned,
            pending,
            problem: problem
                .into_iter()
                .chain(unproven)
                .reduce(|first, next| format!("{first}; {next}")),
        })
    }

    /// The erasures that are not carried out, and the obstacle if there is one. Work moves from the store's
    /// damage to the scan and on to the backlog, so they are read in this order.
    fn undone(&self) -> (Undone, Option<String>) {
        let damaged =
            self.store.damaged().first().map(|it| format!("its block {it} waits for a repair"));
        let why = damaged.or_else(|| self.store.incomplete_because());
        if let Some(why) = why.or_else(|| self.scan.lock().lacks(Height(0))) {
            return (Undone::ALL, Some(why));
        }
        let recheck = self.recheck.lock().clone();
        if recheck.holds_confirmations() {
            let problem = self.backlog.lock().problem.clone();
            return (Undone::ALL, problem.or_else(|| recheck.obstacle()));
        }
        let (backlog, mut undone) = (self.backlog.lock(), Undone::NONE);
        backlog.jobs().for_each(|job| undone.absorb(&job.undone));
        let problem = backlog.jobs().next().and(backlog.problem.clone());
        (undone, problem)
    }

    fn entry_of(&self, it: &CommittedErasure, undone: &Undone) -> Result<ErasureEntry, StoreError> {
        let targets = it.erasure.targets.iter();
        Ok(ErasureEntry {
            id: it.mark.erasure,
            height: it.mark.height,
            index: it.index,
            time_ms: it.mark.time_ms,
            ground: it.erasure.ground.to_string(),
            signers: it.signers.clone(),
            targets: targets
                .map(|it| ErasureTarget { asset_id: it.asset, transaction_id: it.transaction })
                .collect(),
            heights: self.catalog.heights_of(slot_of(it))?,
            done: !undone.contains(slot_of(it)),
        })
    }
}
