//! A mark in a block from a peer is a claim, until a committed erasure proves it. A block with a false mark
//! counts as damaged, and only a copy whose marks are all proven or abandoned replaces it.
//!
//! A restore to an earlier height leaves *abandoned* marks, whose erasures the chain has taken back. Only a new
//! erasure proves them. Until then the node keeps them if no peer has a better copy, and lists them as unproven.
//!
//! A block passes from `unchecked` to `claims`, and with a false mark on to `hidden` in the notes. It enters each
//! before it leaves the one before. Until it has left them all, the node certifies no read.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Block,
    erasure::{Erasable, Mark, refused_names},
    execution::Outcome,
    ids::Height,
    planted,
    refusal::Refusal,
    transaction::{Parsed, claimed_id},
};
use cairn_store::StoreError;

use crate::{
    Eraser, LOG_TARGET, catalog::FIRST, notes::Files, scan::Scan, unproven::unproven_block,
};

/// A mark that names a later block is false once the node has been current for this long.
const CURRENT_FOR: Duration = Duration::from_secs(if cfg!(test) { 0 } else { 5 });

/// How long peers are asked for a block without abandoned marks, and for how many blocks at a time.
const ASKED_FOR: Duration = Duration::from_secs(8);
pub(crate) const DOUBTED_MAX: usize = 64;

/// The marks of one block that name erasures which are not known.
pub(crate) struct Claim {
    /// The highest block that they name.
    needs: Height,
    /// The last time at which the node was not current.
    since: Stopwatch,
}

/// The finding that no unproven mark affects a read. If the findings before and after a read are equal, that also
/// held in between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProvenMarks {
    unproven_repairs: u64,
}

impl Scan {
    /// Has the marks of a block decided once the block `needs` is read.
    pub(crate) fn claim(&mut self, height: Height, needs: Height) {
        self.claims.insert(height, Claim { needs, since: Stopwatch::start() });
    }

    /// Why an unproven mark may affect a read of the blocks after one height and up to another.
    fn doubt(&self, after: Height, to: Height) -> Option<String> {
        let is_read = |height: &Height| after < *height && *height <= to;
        let unscanned = self.notes.scanned.max(after).next();
        if let Some(height) =
            self.unchecked.after(after).into_iter().chain([unscanned]).find(is_read)
        {
            return Some(format!(
                "it has not yet checked block {height} for false marks of erasure"
            ));
        }
        if let Some(height) = self.claims.keys().copied().find(is_read) {
            return Some(format!(
                "its block {height} has a mark that no committed erasure has proven"
            ));
        }
        let height = self.notes.hidden.iter().map(|it| it.0).find(is_read)?;
        Some(if self.distrusted.contains(&height) {
            format!("its block {height} has a false mark of erasure, and waits for a repair")
        } else {
            format!("its search index lacks the repaired block {height}")
        })
    }
}

impl Eraser {
    /// Waits until no unproven mark can affect a read up to a stored block, also through the search index.
    ///
    /// # Errors
    /// Why one can, after the timeout.
    pub async fn proven_marks(
        &self,
        height: Height,
        timeout: Duration,
    ) -> Result<ProvenMarks, String> {
        let pruned_to = self.store.pruned_to();
        let rules = self.query.history().rules();
        let check = |scan: &Scan| {
            let unproven = scan.unproven.keys().find(|it| pruned_to < **it && **it <= height);
            if let Some(block) = unproven.filter(|_| rules.proves_all_marks()) {
                return Err(unproven_block(*block));
            }
            let proven = ProvenMarks { unproven_repairs: scan.unproven_repairs };
            scan.doubt(pruned_to, height).map_or(Ok(proven), Err)
        };
        self.wait_for_scan(height, timeout, check).await
    }

    /// Stores a peer's copy of a damaged or absent block, without the data that is erased.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] for a false mark; otherwise those of the store.
    pub fn repair(&self, block: &Block) -> Result<(), StoreError> {
        self.repair_all(std::slice::from_ref(block))
    }

    /// Does the same for consecutive absent blocks, in one write.
    ///
    /// # Errors
    /// Those of [`Eraser::repair`].
    pub fn repair_all(&self, blocks: &[Block]) -> Result<(), StoreError> {
        let files = self.files.lock();
        let copies = blocks.iter().map(|block| self.accept_copy(block, &files));
        self.replace(&copies.collect::<Result<Vec<_>, _>>()?)
    }

    /// Checks the marks of a peer's copy, and removes the data that is erased.
    fn accept_copy(&self, block: &Block, files: &Files) -> Result<Block, StoreError> {
        let height = block.header.height;
        let mut block = block.clone();
        self.catalog.erase_in(&mut block, &mut Vec::new()).inspect_err(|_| self.notice_damage())?;
        // The scan has yet to come to a later block.
        if height <= self.scan.lock().notes.scanned {
            let unproven = self.unproven(&block)?;
            let mut scan = self.scan.lock();
            // All true copies may have abandoned marks, so these are better than a false one.
            let rejected = unproven.iter().find(|(_, mark)| {
                scan.doubted.contains_key(&height) || !self.is_abandoned(height, mark)
            });
            let is_distrusted = scan.distrusted.contains(&height);
            if let Some((index, _)) = rejected.filter(|_| is_distrusted) {
                let why =
                    format!("block {height}: no committed erasure covers transaction {index}");
                return Err(StoreError::Foreign(why));
            }
            if !unproven.is_empty() {
                scan.notes.abandoned.remove(height);
                scan.unchecked.insert(height);
                scan.unproven_repairs += 1;
            }
            drop(scan);
            if is_distrusted || !unproven.is_empty() {
                // After the repair, only the notes say what the search index lacks.
                self.write_notes(files)?;
            } else if block.marks().next().is_some() && self.store.damaged().contains(&height) {
                // After a kill, a start then removes the damaged record, which may have the data. Ignore errors: they
                // must not hold up a repair, and the next job removes the record too.
                let _ = self.write_notes(files);
            }
        }
        Ok(block)
    }

    /// Whether a known erasure would cover the copy in a block that refuses a transaction for this reason.
    pub fn covers_refused(&self, transaction: &Parsed, refusal: &Refusal) -> bool {
        let outcome = Outcome::Refused(refusal.record_in(self.query.history().rules()));
        let names = refused_names(transaction.bytes(), &outcome);
        let asset = Some(transaction.asset()).filter(|it| *it != transaction.id());
        let copy = Erasable::Refused { names: names.clone(), asset };
        matches!(self.catalog.cover(&names, &copy), Ok(Some(_)))
            && !planted!(ErasedBytesHoldUpErasures)
    }

    fn replace(&self, blocks: &[Block]) -> Result<(), StoreError> {
        let heights = blocks.iter().map(|block| block.header.height);
        let mut scan = self.scan.lock();
        for height in heights.clone() {
            if height <= scan.notes.scanned {
                // Nothing is confirmed from here until the scan has read the block.
                scan.unread.insert(height);
            }
        }
        drop(scan);
        self.wake_scan.notify_one();
        self.store.repair_all(blocks)?;
        let scan = &mut *self.scan.lock();
        for height in heights {
            scan.doubted.remove(&height);
            // The damaged record may have data, and the search index lacks what a false mark has hidden.
            if scan.distrusted.remove(&height) || self.catalog.may_have_erasures() {
                self.queue(&[FIRST], Some(height));
                self.queue_copies(scan.hidden_in(|it| it == height));
            }
        }
        Ok(())
    }

    pub(crate) fn check_marks(&self, block: &Block) -> Result<(), StoreError> {
        let height = block.header.height;
        let is_accepted = self.scan.lock().notes.abandoned.contains(height);
        self.note_unproven(block, is_accepted)?;
        if is_accepted {
            return Ok(());
        }
        // A restore excuses a mark only until its erasure is known, and the scan may not have come to that yet.
        let excused = block.marks().filter(|(_, mark)| {
            self.restored.contains_key(&mark.erasure) && mark.height <= self.query.height()
        });
        let claimed = excused.chain(self.unproven(block)?);
        if let Some(needs) = claimed.map(|(_, mark)| mark.height).max() {
            self.scan.lock().claim(height, needs);
        }
        Ok(())
    }

    /// Decides the claims whose erasures would be known by now.
    pub(crate) fn review_claims(&self, is_current: bool) {
        let mut due = Vec::new();
        let tip = self.query.height();
        {
            let scan = &mut *self.scan.lock();
            let is_read = |height: Height| {
                height <= scan.notes.scanned
                    && scan.unread.after(Height(height.0.saturating_sub(1))) != Some(height)
            };
            for (height, claim) in &mut scan.claims {
                if !is_current || claim.needs <= tip {
                    claim.since = Stopwatch::start();
                }
                if is_read(claim.needs) || is_current && claim.since.elapsed() > CURRENT_FOR {
                    due.push(*height);
                }
            }
        }
        self.keep_abandoned();
        for height in due {
            let _files = self.files.lock();
            if self.scan.lock().doubted.len() >= DOUBTED_MAX {
                return;
            }
            match self.store.block_to_index(height) {
                Ok(Some(block)) if self.decide(&block).is_ok() => {}
                Err(StoreError::Damaged { .. } | StoreError::Pruned { .. }) => {}
                Ok(_) | Err(_) => continue,
            }
            self.scan.lock().claims.remove(&height);
        }
    }

    /// Stores the node's own copies again where no peer had a better one.
    fn keep_abandoned(&self) {
        let (_files, doubted) = (self.files.lock(), self.scan.lock().doubted.clone());
        for (height, (since, block)) in doubted {
            if since.elapsed() > ASKED_FOR && self.replace(std::slice::from_ref(&*block)).is_ok() {
                self.scan.lock().notes.abandoned.insert(height);
            }
        }
    }

    fn decide(&self, block: &Arc<Block>) -> Result<(), StoreError> {
        let height = block.header.height;
        let unproven = self.unproven(block)?;
        if unproven.is_empty() {
            return Ok(());
        }
        tracing::warn!(target: LOG_TARGET, height = height.0, transactions = unproven.len(), "a block has a mark that no erasure covers: it is fetched again");
        if unproven.iter().all(|(_, mark)| self.is_abandoned(height, mark)) {
            self.note_unproven(block, true)?;
            self.scan.lock().doubted.insert(height, (Stopwatch::start(), Arc::clone(block)));
        } else {
            self.metrics.erasure_false_marks.inc();
        }
        let hidden = unproven.iter().filter_map(|&(index, _)| {
            Some((height, index, claimed_id(&block.body[index as usize])?))
        });
        let mut scan = self.scan.lock();
        scan.notes.hidden.extend(hidden);
        scan.distrusted.insert(height);
        drop(scan);
        self.store.distrust(height);
        self.query.forget_blocks();
        Ok(())
    }

    fn is_abandoned(&self, block: Height, mark: &Mark) -> bool {
        self.query.history().recoveries().iter().any(|it| block < *it && *it <= mark.height)
    }

    /// Whether the restore that made this directory has left a mark. It has not checked one that reaches across a
    /// recovery among its own blocks.
    pub(crate) fn is_restored(&self, block: Height, mark: &Mark) -> bool {
        self.restored.get(&mark.erasure).is_some_and(|last| {
            block <= *last && !self.is_abandoned(block, &Mark { height: *last, ..*mark })
        })
    }

    fn unproven(&self, block: &Block) -> Result<Vec<(u32, Mark)>, StoreError> {
        let mut unproven = Vec::new();
        for (index, mark) in block.marks() {
            if !self.is_proven(block, index, mark)? {
                unproven.push((index, mark));
            }
        }
        Ok(unproven)
    }

    fn is_proven(&self, block: &Block, index: u32, mark: Mark) -> Result<bool, StoreError> {
        let is_restored = self.is_restored(block.header.height, &mark);
        if self.is_abandoned(block.header.height, &mark)
            && let Ok(erasable) = Erasable::at(block, index)
            && self.catalog.covers(&erasable)?
        {
            return Ok(true);
        }
        if let Some(known) = self.catalog.erasures.get(&mark.erasure)? {
            // After a restore, the chain may commit the same erasure in another block.
            let mark = if is_restored { known.mark } else { mark };
            return Ok(Erasable::at(block, index).is_ok_and(|it| known.proves(mark, &it)));
        } else if is_restored {
            return Ok(true);
        }
        // A node that joined without the old blocks cannot read their erasures.
        Ok(block.outcomes[index as usize] != Outcome::Committed
            && mark.height <= self.store.pruned_to()
            && matches!(self.query.committed_at(&mark.erasure, mark.height), Ok(Some(_))))
    }
}
