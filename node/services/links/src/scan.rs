//! Adds blocks to the index: new ones at once, and earlier ones in the background, the newest first.
//!
//! The chain hands over the transactions that it has executed, so a validator parses and hashes none again. For that
//! reason it has its own loop, and reads only the remaining blocks from the store.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::{Block, Header},
    execution::{self, Candidate},
    ids::Height,
    link::Move,
    transaction::{Declaration, Parsed},
};
use cairn_store::{StoreError, paged::ResumePoint};
use tokio::time::{sleep, timeout};

use crate::{LOG_TARGET, Linker, index::Index, tasks::TICK};

/// Maximum number of executed blocks that wait for the scan. It reads further ones from the store.
const EXECUTED_MAX: usize = 8;

/// So many of the last blocks are read in order, also without a link.
const RECENT_BLOCKS: u64 = 64;

/// Earlier blocks are read for this long, and then not for as long.
const BACKFILL_SLICE: Duration = Duration::from_millis(20);

/// The least interval between two writes of the index.
const SAVE_EVERY: Duration = Duration::from_secs(5);

pub(crate) type ExecutedBlock = (Arc<Block>, Arc<[Candidate]>);

impl Linker {
    /// Takes a block that was just stored, with its transactions. It returns at once.
    pub fn stored(&self, block: &Arc<Block>, transactions: &Weak<[Candidate]>) {
        if self.is_active.load(Ordering::Relaxed) {
            let mut executed = self.executed.lock();
            if executed.len() < EXECUTED_MAX {
                executed.extend(transactions.upgrade().map(|it| (Arc::clone(block), it)));
            }
            self.wake_scan.notify_one();
        }
    }

    /// The last block that may be pruned without losing an open move; `None` for any.
    pub fn prunable_to(&self) -> Option<Height> {
        let has_no_links = matches!(self.in_registry(|it, view| it.link_count(view)), Ok(0));
        (!has_no_links).then(|| self.index.lock().saved_to)
    }

    /// Adds the saved index to a resume point.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        point.add_if_present(&self.node.data.join(crate::index::FILE))
    }

    pub(crate) fn activate(&self) {
        if !self.is_active.swap(true, Ordering::Relaxed) {
            self.wake_scan.notify_one();
        }
    }

    /// Waits shortly until the index has the last block. Returns the height that it has.
    pub(crate) async fn scanned_now(&self) -> Height {
        self.activate();
        let tip = self.node.query.height();
        let mut scanned = self.scanned.subscribe();
        let _ = timeout(2 * TICK, scanned.wait_for(|it| *it >= tip)).await;
        *self.scanned.borrow()
    }

    /// Without a chain that hands blocks over, `follows_store` must be set.
    pub(crate) async fn scan(self: &Arc<Self>, follows_store: bool) {
        self.wake_scan.notified().await;
        let follow = async {
            let mut tips = self.node.store.tips();
            let mut earlier_tip = None;
            loop {
                let tip = self.blocking(move |it| it.scan_new(earlier_tip)).await;
                earlier_tip = (!follows_store).then_some(tip);
                self.note_latency();
                tokio::select! {
                    () = self.wake_scan.notified() => {}
                    Ok(()) = tips.changed(), if follows_store => {}
                    () = sleep(TICK) => {}
                }
            }
        };
        tokio::join!(follow, self.keep_backfilling(), self.keep_saving());
    }

    /// Returns the tip. The chain hands a block over a moment after storing it, so one after `earlier_tip` is not
    /// read from the store yet.
    fn scan_new(&self, earlier_tip: Option<Height>) -> Height {
        let (executed, tip) =
            (std::mem::take(&mut *self.executed.lock()), self.node.query.height());
        let last = match executed.back() {
            Some((block, _)) if executed.len() < EXECUTED_MAX => block.header.height,
            Some(_) => tip,
            None => earlier_tip.map_or(tip, |it| it.min(tip)),
        };
        self.index.lock().skip_to(Height(last.0.saturating_sub(RECENT_BLOCKS)));
        let first = self.index.lock().scanned.next();
        for height in (first.0..=last.0).map(Height) {
            let added = match executed.iter().find(|(block, _)| block.header.height == height) {
                Some((block, transactions)) => {
                    self.add_executed(block, transactions);
                    Ok(Arc::clone(block))
                }
                None => self.add_stored(height, true),
            };
            let mut index = self.index.lock();
            match added {
                Ok(block) => {
                    (index.scanned, index.last) = (height, Some((height, block.header.id())))
                }
                Err(_) => index.skip_to(height),
            }
        }
        let scanned = self.index.lock().scanned;
        self.scanned.send_if_modified(|old| std::mem::replace(old, scanned) != scanned);
        tip
    }

    fn add_executed(&self, block: &Block, transactions: &[Candidate]) {
        let (mut index, mut has_notices) = (self.index.lock(), false);
        for transaction in execution::committed(transactions, &block.outcomes) {
            if transaction.terms().is_some() {
                has_notices |= !transaction.notices().is_empty();
                self.add_transaction(&mut index, transaction, &block.header);
            }
        }
        drop(index);
        self.keep_evidence(block, Some(transactions).filter(|_| has_notices));
    }

    fn add_transaction(&self, index: &mut Index, transaction: &Parsed, header: &Header) {
        let count = |outcome| self.node.metrics.moves.with_label_values(&[outcome]).inc();
        transaction.notices().iter().for_each(|notice| index.add(notice, header));
        match (transaction.declaration(), transaction.moved()) {
            (Some(Declaration::Notices), _) => {
                transaction
                    .notices()
                    .iter()
                    .for_each(|it| index.add_announcement(it, header.height));
                index.is_checked = false;
            }
            (Some(Declaration::Delivery(delivery)), _) => {
                for open in delivery.settled().filter_map(|it| index.open.remove(&it.id())) {
                    let took = Duration::from_millis(header.time_ms.saturating_sub(open.time_ms));
                    self.node.metrics.move_duration.observe(took.as_secs_f64());
                    count("settled");
                }
            }
            (Some(declaration), _) if declaration.link().is_some() => {
                self.wake_supervision.notify_one()
            }
            (None, Some(_)) if transaction.locked().is_some() => count("locked"),
            (None, Some(record @ Move { from, .. })) if *from == self.chain => {
                index.open.remove(&record.id());
                count("refunded");
            }
            _ => {}
        }
    }

    fn add_stored(&self, height: Height, is_recent: bool) -> Result<Arc<Block>, StoreError> {
        let block = self.node.query.block_to_copy(height)?;
        let (notices, mut index) = (cairn_moves::notices_of_block(&block), self.index.lock());
        for notice in &notices {
            index.add(notice, &block.header);
            if is_recent {
                index.add_announcement(notice, height);
            }
        }
        index.is_checked = false;
        Ok(block)
    }

    async fn keep_backfilling(self: &Arc<Self>) {
        let mut checked = Stopwatch::start();
        loop {
            let has_more = self.blocking(Self::backfill).await;
            if !has_more && let Err(error) = self.blocking(Self::read_lost_replacements).await {
                tracing::debug!(target: LOG_TARGET, %error, "the replaced keys were not read from the state");
            }
            if !has_more || checked.elapsed() > TICK {
                self.blocking(Self::remove_ended).await;
                checked = Stopwatch::start();
            }
            sleep(if has_more { BACKFILL_SLICE } else { TICK }).await;
        }
    }

    /// Returns whether more blocks can be read now. A damaged or absent block is tried again later.
    fn backfill(&self) -> bool {
        let Some(needed_from) = self.index.lock().needed_from else { return false };
        let (unread, since) = (self.index.lock().unread.clone(), Stopwatch::start());
        for range in unread.into_iter().rev() {
            for height in range.rev().take_while(|it| *it >= needed_from.0) {
                match self.add_stored(Height(height), false) {
                    Ok(_) => self.index.lock().mark_read(&(height..=height)),
                    Err(StoreError::Pruned { .. }) => {
                        let mut index = self.index.lock();
                        index.lost_to = index.lost_to.max(Height(height));
                        index.mark_read(&(1..=height));
                        return false;
                    }
                    Err(_) => break,
                }
                if since.elapsed() > BACKFILL_SLICE {
                    return true;
                }
            }
        }
        false
    }

    /// Compares the open moves with the state, after blocks that the chain has not handed over.
    fn remove_ended(&self) {
        if std::mem::replace(&mut self.index.lock().is_checked, true) {
            return;
        }
        let ids: Vec<_> = self.index.lock().open.keys().copied().collect();
        for id in ids {
            match self.in_registry(|registry, view| registry.move_state(view, id).is_open()) {
                Ok(true) => {}
                Ok(false) => drop(self.index.lock().open.remove(&id)),
                Err(_) => return self.index.lock().is_checked = false,
            }
        }
    }

    async fn keep_saving(self: &Arc<Self>) {
        let mut pause = SAVE_EVERY;
        let mut saved = None;
        loop {
            sleep(pause).await;
            let progress = {
                let index = self.index.lock();
                index.needed_from.map(|from| {
                    let read = (index.scanned, index.replaced_read_to);
                    (from, read, index.unread.clone(), index.validators.clone())
                })
            };
            if progress != saved {
                let since = Stopwatch::start();
                match self.blocking(Self::save).await {
                    Ok(()) => saved = progress,
                    Err(error) => {
                        tracing::debug!(target: LOG_TARGET, %error, "the index of moves was not written")
                    }
                }
                pause = SAVE_EVERY.max(50 * since.elapsed());
            }
        }
    }

    fn save(&self) -> Result<(), StoreError> {
        // A node that prunes may do without the blocks before its snapshot, so these hold nothing back.
        let fetched_from = self.node.store.snapshot_height().unwrap_or_default().next();
        let index = self.index.lock();
        let unread = index.first_unread(fetched_from.max(index.needed_from.unwrap_or_default()));
        let covered = unread.map_or(index.scanned, |first| Height(first.0 - 1));
        let text = serde_json::to_vec(&*index).expect("its keys are texts");
        drop(index);
        Index::write(&self.node.data, &text).map(|()| self.index.lock().saved_to = covered)
    }
}
