//! Hands the ids of what expires to a validator that has skipped their blocks by a snapshot. Without that, replacing
//! the volumes of pruning validators one by one would end the erasure after a period.
//!
//! The validator takes the union of its peers' lists, so one correct peer with a whole list suffices. An id counts only
//! if the state has it in that block. A liar can add committed ids, whose erasure then covers nothing. It can also date
//! a block later, which delays the erasures of the skipped blocks until one period after the snapshot.

use std::collections::BTreeMap;

use cairn_ledger::{erasure::Target, ids::Height, planted, registry::Registry};
use cairn_store::StoreError;
use serde::{Deserialize, Serialize};

use crate::{
    Eraser,
    notes::{Expiring, word_of},
    periods::has_had_period,
};

/// A page ends after so many ids, or blocks.
const PAGE_IDS_MAX: usize = 2000;
const PAGE_BLOCKS_MAX: usize = 256;

/// What expires in some blocks, and is not erased yet.
#[derive(Serialize, Deserialize)]
pub struct ExpiringPage {
    /// The last block that it describes.
    last: Height,
    /// The height, the period in seconds and the ids.
    blocks: Vec<(Height, u64, Expiring)>,
    /// Whether its node itself still lacks the list of some blocks.
    #[serde(default)]
    is_partial: bool,
}

impl ExpiringPage {
    /// The last block that it describes. The next page begins after it.
    pub fn last(&self) -> Height {
        self.last
    }

    /// Whether its node itself still lacks the list of some blocks.
    pub fn is_partial(&self) -> bool {
        self.is_partial
    }
}

impl Eraser {
    /// The last block that this node has dropped unread, while it lacks the list of what expires up to there.
    pub fn lacks_expiring_to(&self) -> Option<Height> {
        let (pruned_to, scan) = (self.store.pruned_to(), self.scan.lock());
        let skipped = if scan.notes.scanned < pruned_to { pruned_to } else { scan.notes.skipped };
        (skipped > scan.notes.handed_over_to && !planted!(NewVolumeForgetsWhatExpires))
            .then_some(skipped)
    }

    /// The first page of the blocks after one height and up to another. `None` while some of them are not read yet.
    ///
    /// # Errors
    /// When a block or a file cannot be read.
    pub fn expiring_page(
        &self,
        after: Height,
        to: Height,
    ) -> Result<Option<ExpiringPage>, StoreError> {
        if self.scan.lock().notes.scanned < to {
            return Ok(None);
        }
        let is_partial =
            self.lacks_expiring_to().is_some() || self.scan.lock().notes.is_handover_partial;
        let mut page = ExpiringPage { last: after, blocks: Vec::new(), is_partial };
        let mut ids = 0;
        for _ in 0..PAGE_BLOCKS_MAX {
            let mut next_of_each = Vec::new();
            for period in self.periods() {
                next_of_each.extend(self.expiring_after(period, page.last)?.map(|it| (it, period)));
            }
            let Some(&(height, _)) = next_of_each.iter().min().filter(|(height, _)| *height <= to)
            else {
                page.last = to;
                break;
            };
            for (_, period) in next_of_each.into_iter().filter(|it| it.0 == height) {
                let Some(expiring) = self.open_at(height, period)? else { continue };
                ids += expiring.transactions.len();
                page.blocks.push((height, period, expiring));
            }
            page.last = height;
            if ids >= PAGE_IDS_MAX {
                break;
            }
        }
        Ok(Some(page))
    }

    /// What expires in a block after a period, without what committed erasures cover.
    fn open_at(&self, height: Height, period: u64) -> Result<Option<Expiring>, StoreError> {
        let all = if height <= self.store.pruned_to() {
            self.kept_file(height, period)?.get(&height.0).cloned()
        } else {
            match self.expiring_at(height, period) {
                // The other peers have it.
                Err(StoreError::Damaged { .. }) => None,
                found => Some(found?),
            }
        };
        let Some(all) = all else { return Ok(None) };
        let mut transactions = Vec::new();
        for &(asset, id) in &all.transactions {
            if !self.open_targets(height, period, all.time_ms, Target::new(asset, id))?.is_empty() {
                transactions.push((asset, id));
            }
        }
        Ok(Some(Expiring { transactions, ..all }))
    }

    /// Adds a peer's page to the saved lists, as far as it is about the blocks after `after` and up to `to`, which are pruned here.
    ///
    /// # Errors
    /// When the state cannot be read, or a file cannot be written.
    pub fn take_expiring(
        &self,
        page: ExpiringPage,
        after: Height,
        to: Height,
    ) -> Result<(), StoreError> {
        let latest_ms = self.query.time_of(self.store.pruned_to().next())?;
        let mut by_file = BTreeMap::<_, Vec<_>>::new();
        // A peer describes each block once.
        let blocks = page.blocks.into_iter().filter(|it| after < it.0 && it.0 <= to.min(page.last));
        let blocks: BTreeMap<_, _> =
            blocks.map(|(height, period, it)| ((height, period), it)).collect();
        for ((height, period), claimed) in blocks {
            let checked = self.checked(height, period, claimed)?;
            if !checked.transactions.is_empty() {
                by_file.entry((period, word_of(height))).or_default().push((height, checked));
            }
        }
        let files = self.files.lock();
        for ((period, _), blocks) in by_file {
            let heights: Vec<_> = blocks.iter().map(|(height, _)| *height).collect();
            let mut file = files.expiring(period, heights[0])?;
            for (height, Expiring { time_ms, transactions }) in blocks {
                let time_ms = time_ms.min(latest_ms);
                file.entry(height.0).or_default().merge(Expiring { time_ms, transactions });
            }
            files.save_expiring(period, heights[0], &file)?;
            let scan = &mut *self.scan.lock();
            scan.next_expiring.remove(&period);
            for height in heights {
                scan.notes.add_expiring(&self.catalog, period, height)?;
            }
        }
        self.wake_scan.notify_one();
        Ok(())
    }

    /// The claimed ids that are committed in that block, with assets that have had that period.
    fn checked(
        &self,
        height: Height,
        period: u64,
        mut claimed: Expiring,
    ) -> Result<Expiring, StoreError> {
        claimed.transactions.sort_unstable_by_key(|(_, id)| *id);
        claimed.transactions.dedup_by_key(|(_, id)| *id);
        Registry::with(
            |reads| self.store.view(reads),
            |registry| {
                claimed.transactions.retain(|(asset, _)| has_had_period(registry, *asset, period))
            },
        )?;
        let mut transactions = Vec::new();
        for (asset, id) in claimed.transactions {
            let place = self.query.committed_at(&id, height)?;
            transactions.extend(place.filter(|it| it.height == height).map(|_| (asset, id)));
        }
        Ok(Expiring { transactions, ..claimed })
    }

    /// Notes that enough peers have given their lists up to a height, and whether a correct one had a whole list.
    pub fn has_taken_expiring(&self, to: Height, is_whole: bool) {
        let mut scan = self.scan.lock();
        (scan.notes.handed_over_to, scan.notes.is_handover_partial) = (to, !is_whole);
        drop(scan);
        self.save_notes(0);
    }
}
