//! Keeps the list of transactions that lack their data although no committed erasure covers them. A restore to an
//! earlier block leaves such marks, and so can anyone who changes a copy of a block from before a recovery.
//!
//! Only a new erasure proves them. The node never declares one by itself: a forged backup would then destroy the
//! data at the observers too.

use std::{collections::BTreeMap, time::Duration};

use cairn_api_types::{attention::UNPROVEN_REMEDY, erasures::ErasureTarget};
use cairn_base::clock::Stopwatch;
use cairn_ledger::{block::Block, erasure::Erasable, ids::Height};
use cairn_store::StoreError;

use crate::{Eraser, LOG_TARGET, marks::DOUBTED_MAX, scan::Scan};

/// The interval at which the marks are reported, and peers are asked for their data again.
const REMINDER: Duration = Duration::from_secs(30 * 60);

impl Scan {
    /// The first block whose marks may yet be listed. Only a block before the last recovery can have such marks.
    /// Other marks, and those that are found to be false, hold nothing up.
    fn undecided(&self, recovery: Height) -> Option<Height> {
        let mut claimed = self.claims.range(..recovery).map(|(height, _)| *height);
        claimed.find(|it| !self.notes.abandoned.contains(*it))
    }
}

impl Eraser {
    /// Checks that [`Self::unproven_targets`] is complete, once the scan has reached the tip.
    ///
    /// # Errors
    /// Why it may not be.
    pub fn check_marks_decided(&self) -> Result<(), String> {
        let recovery = self.query.history().recoveries().iter().copied().max().unwrap_or_default();
        let undecided = self.scan.lock().undecided(recovery);
        undecided.map_or(Ok(()), |height| {
            Err(format!("it has not yet decided whether the marks in block {height} are proven"))
        })
    }

    /// The transactions with an unproven mark, in the order of their ids. A refused copy is left out while the
    /// transaction that it repeats is listed, because it goes with that one.
    pub fn unproven_targets(&self) -> Vec<ErasureTarget> {
        let (scan, mut assets) = (self.scan.lock(), BTreeMap::new());
        let mut refused = Vec::new();
        for it in scan.unproven.values().flatten() {
            match it {
                Erasable::Committed { id, asset, .. } => _ = assets.insert(*id, *asset),
                Erasable::Refused { names, asset } => refused.push((names, *asset)),
            }
        }
        refused.retain(|(names, _)| !names.iter().any(|name| assets.contains_key(name)));
        for (names, asset) in refused {
            assets.extend(names.first().map(|id| (*id, asset.unwrap_or(*id))));
        }
        let target = |(transaction_id, asset_id)| ErasureTarget { asset_id, transaction_id };
        assets.into_iter().map(target).collect()
    }

    /// The sentence for the node's status, if there is an unproven mark.
    pub(crate) fn unproven_problem(&self) -> Option<String> {
        let count: usize = self.scan.lock().unproven.values().map(Vec::len).sum();
        (count > 0).then(|| format!("no committed erasure covers {count} of the transactions that lack their data: {UNPROVEN_REMEDY}"))
    }

    /// Lists the unproven marks of a block that the node keeps: all if no peer had a better copy, and otherwise
    /// those that a restore has left.
    pub(crate) fn note_unproven(&self, block: &Block, is_accepted: bool) -> Result<(), StoreError> {
        let height = block.header.height;
        let kept = block.marks().filter(|(_, mark)| is_accepted || self.is_restored(height, mark));
        let mut unproven = Vec::new();
        for erasable in kept.filter_map(|(index, _)| Erasable::at(block, index).ok()) {
            if !self.catalog.covers(&erasable)? {
                unproven.push(erasable);
            }
        }
        let mut scan = self.scan.lock();
        if unproven.is_empty() {
            scan.unproven.remove(&height);
        } else {
            scan.unproven.insert(height, unproven);
        }
        Ok(())
    }

    /// Drops the marks that are proven or pruned by now, and reminds of the others when that is due.
    pub(crate) fn review_unproven(&self) {
        let pruned_to = self.store.pruned_to();
        let rules = self.query.history().rules();
        let is_due = {
            let mut scan = self.scan.lock();
            scan.unproven.retain(|height, all| {
                all.retain(|it| !matches!(self.catalog.covers(it), Ok(true)));
                *height > pruned_to && !all.is_empty()
            });
            if scan.unproven.is_empty() || !rules.proves_all_marks() {
                scan.reminded = None;
                return;
            }
            scan.reminded.get_or_insert_with(Stopwatch::start).elapsed() > REMINDER
        };
        if is_due {
            self.remind_of_unproven();
        }
    }

    /// Raises the alert for false marks, and has the next blocks with accepted marks fetched again. Marks that this
    /// node's own restore has left are of data that is meant to stay erased.
    pub(crate) fn remind_of_unproven(&self) {
        let scan = &mut *self.scan.lock();
        scan.reminded = Some(Stopwatch::start());
        let blocks = scan.unproven.len();
        tracing::warn!(target: LOG_TARGET, blocks, "blocks lack data that no committed erasure covers: see cairn erase --unproven");
        self.metrics.erasure_false_marks.inc_by(blocks as u64);
        let mut heights: Vec<Height> = scan.unproven.keys().copied().collect();
        heights.retain(|it| scan.notes.abandoned.contains(*it));
        let asked = heights.partition_point(|it| *it <= scan.asked_to);
        heights.rotate_left(asked);
        for height in heights.into_iter().take(DOUBTED_MAX) {
            scan.claim(height, height);
            scan.asked_to = height;
        }
    }
}

/// Why no read of a block with an unproven mark is certified.
pub(crate) fn unproven_block(height: Height) -> String {
    format!(
        "its block {height} has transactions that lack their data, and no committed erasure covers them: {UNPROVEN_REMEDY}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_undecided_mark_before_a_recovery_holds_up_the_list() {
        let mut scan = Scan::default();
        let recovery = Height(5);
        scan.claim(Height(6), Height(u64::MAX));
        scan.distrusted.insert(Height(2));
        assert_eq!(scan.undecided(recovery), None);
        scan.claim(Height(3), Height(9));
        assert_eq!(scan.undecided(recovery), Some(Height(3)));
        // Its marks are listed, and a reminder asks the peers again.
        scan.notes.abandoned.insert(Height(3));
        assert_eq!(scan.undecided(recovery), None);
    }
}
