//! The traits of a store for [`ChangingStore`]. Calls go to the active store. Erasing and pruning also concern the
//! copy, which is the store that is being filled.
//!
//! `time_of` and `dropped_to` keep their defaults. Only a store that reads from a backup overrides them,
//! and neither kind of active store does that.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    ids::{Hash, Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, Reads, View},
    state::{Changes, StateHash},
};
use tokio::sync::watch;

use crate::{
    AssetRange, BlockWithChanges, DamageCounts, IdRange, Located, Maintenance, OwnedOutput,
    OwnerRange, Rows, SnapshotPart, Snapshots, Spent, Store, StoreError, StoreReader, StoreStatus,
    StoreWriter, TipAndState, UnspentList, UnspentPart, UnspentRange,
    change::{
        ChangingStore,
        copy::{next_needed, snapshots},
        record::OtherStore,
    },
    forward,
    paged::{Pager, ResumePoint, Ticket},
};

/// How long erasing and pruning wait for the current step of the copy. A step that installs a snapshot or meets an
/// outage takes longer; they then do nothing, and their callers try again.
const STEP_WITHIN: Duration = Duration::from_secs(2);

impl ChangingStore {
    /// Writes to the active store, which stays the active one meanwhile.
    fn write<T>(&self, write: impl FnOnce(&dyn Store) -> T) -> T {
        let _no_switch = self.writes.read();
        write(&*self.active())
    }

    /// A store whose files cannot be looked at counts as present.
    fn has_other_store(&self) -> bool {
        self.plan.backends.exists(self.record().active.other()).unwrap_or(true)
    }
}

impl StoreReader for ChangingStore {
    fn tips(&self) -> watch::Receiver<Height> {
        self.tips.subscribe()
    }

    forward! {
        self => self.active();
        fn tip() -> Tip;
        fn tip_and_state() -> TipAndState;
        fn block_tree() -> Arc<crate::BlockTree>;
        fn view(reads: &Reads) -> Result<View, StoreError>;
        fn view_if_cached(reads: &Reads) -> Option<View>;
        fn block(height: Height) -> Result<Option<Arc<Block>>, StoreError>;
        fn last_written() -> Height;
        fn written_block(height: Height) -> Result<Option<Arc<Block>>, StoreError>;
        fn block_to_index(height: Height) -> Result<Option<Arc<Block>>, StoreError>;
        fn header(height: Height) -> Result<Option<Header>, StoreError>;
        fn transaction(place: Place) -> Result<Option<Arc<[u8]>>, StoreError>;
        fn prefetch(places: &[Place]);
        fn locate(id: &TransactionId) -> Result<Option<Located>, StoreError>;
        fn rows(height: Height) -> Result<Rows, StoreError>;
        fn output_rows(outputs: &[OutputReference]) -> Result<Vec<Option<OutputRow>>, StoreError>;
        fn transactions_along(asset: &TransactionId, range: &AssetRange) -> Result<Vec<Place>, StoreError>;
        fn last_transaction_of(asset: &TransactionId) -> Result<Option<Place>, StoreError>;
        fn outputs_of(owner: &PublicKey, spent: Spent, most: usize) -> Result<Vec<OutputReference>, StoreError>;
        fn outputs_between(owner: &PublicKey, range: &OwnerRange) -> Result<Vec<OwnedOutput>, StoreError>;
        fn unspent_outputs(range: &UnspentRange) -> Result<UnspentPart, StoreError>;
        fn unspent_count(list: UnspentList, as_of: Height) -> Result<Option<usize>, StoreError>;
        fn pruned_to() -> Height;
        fn unavailable_because() -> Option<String>;
        fn pager() -> Option<Arc<Pager>>;
        fn incomplete_because() -> Option<String>;
        fn snapshot_height() -> Option<Height>;
    }
}

impl StoreWriter for ChangingStore {
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        self.write(|store| store.set_past(state))
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        self.write(|store| store.commit(block, changes))?;
        self.tips.send_replace(block.header.height);
        Ok(())
    }

    fn commit_all(&self, blocks: &[BlockWithChanges]) -> Result<(), StoreError> {
        let committed = self.write(|store| store.commit_all(blocks));
        // A call that fails may have stored the first blocks, so the tip is announced in any case.
        let height = self.tip().height;
        self.tips.send_if_modified(|announced| {
            let is_new = *announced != height;
            *announced = height;
            is_new
        });
        committed
    }
}

impl Maintenance for ChangingStore {
    forward! {
        self => self.active();
        fn scrub() -> Result<(), StoreError>;
        fn report_divergence();
        fn damaged() -> Vec<Height>;
        fn prune_height_for(bytes: u64) -> Height;
        fn block_bytes() -> u64;
        fn write_resume_point(resume_point: ResumePoint) -> Result<Ticket, StoreError>;
        fn publish_resume_point(ticket: &Ticket, tickets: Vec<u8>) -> Result<(), StoreError>;
        fn withdraw_resume_points() -> Result<(), StoreError>;
        fn abandon_lost_blocks() -> Result<(), StoreError>;
        fn unloaded_filter_bytes() -> u64;
        fn first_unindexed() -> Option<Height>;
        fn index_pruned(block: &Block) -> Result<(), StoreError>;
    }

    fn damage_counts(&self) -> DamageCounts {
        let earlier = *self.earlier_damage.lock();
        let mut counts = self.active().damage_counts();
        counts.blocks += earlier.blocks;
        counts.damaged += earlier.damaged;
        counts.repaired += earlier.repaired;
        counts
    }

    fn scrub_every(&self, period: Duration) -> Result<(), StoreError> {
        // `write` keeps the switch out, so a new store gets the period either here or from the switch.
        self.write(|store| store.scrub_every(*self.scrub_period.get_or_init(|| period)))
    }

    fn repair(&self, block: &Block) -> Result<(), StoreError> {
        self.write(|store| store.repair(block))
    }

    fn repair_all(&self, blocks: &[Block]) -> Result<(), StoreError> {
        self.write(|store| store.repair_all(blocks))
    }

    fn distrust(&self, height: Height) {
        self.write(|store| {
            store.distrust(height);
            // The copy may have taken the distrusted block already.
            self.give_up_copy();
        });
    }

    fn erase(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        let try_later =
            || StoreError::Unreachable(self.progress.lock().clone().unwrap_or_default());
        // The switch holds this lock too, so the active store stays the same without `Self::write`.
        let slot = self.copy.try_lock_for(STEP_WITHIN).ok_or_else(try_later)?;
        let active = self.active();
        match (&*slot, self.record().other) {
            (Some(copy), OtherStore::Copy) => {
                // The copy still has blocks that the active store has pruned, and they may have the data. Its next step
                // prunes them.
                let has_unpruned_blocks =
                    copy.pruned_to() < active.pruned_to() && copy.tip().height > Height(0);
                if has_unpruned_blocks {
                    return Err(try_later());
                }
                match copy.erase(heights, edit) {
                    // No peer repairs the copy.
                    Err(StoreError::Damaged { .. }) => {
                        self.give_up_copy();
                        return Err(try_later());
                    }
                    erased => erased?,
                }
            }
            // The other store cannot be erased now, and may have the data.
            _ if self.has_other_store() => return Err(try_later()),
            _ => {}
        }
        active.erase(heights, edit)
    }

    /// Prunes the active store, but keeps the last block of the copy and those that the copy lacks, unless the volume
    /// is nearly full.
    fn prune(&self, to: Height) -> Result<Height, StoreError> {
        let slot = self.copy.try_lock_for(STEP_WITHIN);
        // The last block that may be pruned now. With 0, nothing more is pruned.
        let limit = match slot.as_deref() {
            // The lock was not free: a long step is reading the blocks.
            None => Height(0),
            // No copy is being filled.
            _ if self.record().other != OtherStore::Copy || !self.has_other_store() => to,
            _ if self.check_room().is_err() => to,
            // An empty copy begins with a snapshot.
            Some(Some(copy)) if copy.tip().height == Height(0) => to,
            // The copy must prune exactly what the active store has pruned, and no store prunes its last block. That is
            // the block before the next needed one, so the limit is one lower still.
            Some(Some(copy)) => Height(next_needed(&**copy).0.saturating_sub(2)),
            // The copy is not open, so it is unknown which blocks it lacks.
            Some(None) => Height(0),
        };
        self.active().prune(to.min(limit))
    }
}

impl Snapshots for ChangingStore {
    fn output_count(&self) -> u64 {
        snapshots(&*self.active()).output_count()
    }

    fn chunk(&self, height: Height, range: IdRange) -> Result<Option<Vec<u8>>, StoreError> {
        snapshots(&*self.active()).chunk(height, range)
    }

    fn wait_for_chunk(&self, height: Height, range: IdRange) {
        snapshots(&*self.active()).wait_for_chunk(height, range);
    }

    fn unfinished(&self) -> Option<crate::UnfinishedSnapshot> {
        snapshots(&*self.active()).unfinished()
    }

    fn discard_unfinished(&self) {
        snapshots(&*self.active()).discard_unfinished();
    }

    fn install(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        self.write(|store| snapshots(store).install(last, state_root, parts))?;
        self.tips.send_replace(last.header.height);
        Ok(())
    }

    fn first_absent(&self) -> Option<Height> {
        snapshots(&*self.active()).first_absent()
    }

    fn absent_count(&self) -> usize {
        snapshots(&*self.active()).absent_count()
    }
}

impl Store for ChangingStore {
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        Some(self)
    }

    fn status(&self) -> StoreStatus {
        let change = self.progress.lock().clone();
        StoreStatus { change, ..self.active().status() }
    }

    fn interrupt(&self) {
        self.is_ending.store(true, Ordering::SeqCst);
        self.active().interrupt();
    }

    /// Does not wait for the copy, which the next start continues as after a crash.
    fn stop(&self) {
        self.is_ending.store(true, Ordering::SeqCst);
        self.active().stop();
    }
}
