//! Moves a node from one store to the other while it runs. Keys, journal and ordered log are not touched.
//!
//! Both stores have their files in one data directory. The *active* one takes all commits and answers all reads, and
//! a thread fills the other one from it. When that copy is close to the tip, the thread reads it back, pauses
//! commits, copies the last blocks, and replaces the [`record`]. That one write is the switch, so after a crash at any
//! point the active store has every committed block. The earlier store is deleted last.
//!
//! A thread that holds several locks takes them in this order: `copy`, `writes`, `record`, the others.

mod copy;
mod record;
mod store;
#[cfg(test)]
mod tests;

use std::{
    fmt,
    path::PathBuf,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use cairn_base::files::check_room;
use cairn_ledger::ids::Height;
use parking_lot::{Mutex, MutexGuard, RwLock};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

pub use self::record::ChangeRecord;
use self::{
    copy::{Copier, StepError},
    record::OtherStore,
};
use crate::{DamageCounts, Store, StoreError, files::BUILD_RESERVE_BYTES};

const LOG_TARGET: &str = "cairn_node::store::change";

/// The pause after a step that has failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Where blocks and the state are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum StoreKind {
    /// In files on this validator's own volume.
    Embedded,
    /// In a TiKV cluster, for ledgers that are too large for one machine.
    Tikv,
}

impl fmt::Display for StoreKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Embedded => "embedded",
            Self::Tikv => "tikv",
        })
    }
}

impl StoreKind {
    fn other(self) -> Self {
        match self {
            Self::Embedded => Self::Tikv,
            Self::Tikv => Self::Embedded,
        }
    }
}

/// Opens and deletes the stores of one data directory. Each call may be repeated after an error.
pub trait Backends: Send + Sync + 'static {
    /// Whether the directory has files of a store.
    fn exists(&self, kind: StoreKind) -> Result<bool, StoreError>;

    /// Opens a store, or creates an empty one.
    fn open(&self, kind: StoreKind) -> Result<Arc<dyn Store>, StoreError>;

    /// Deletes a store that is not open.
    fn delete(&self, kind: StoreKind) -> Result<(), StoreError>;
}

/// The input of a change.
pub struct Plan {
    /// The data directory.
    pub directory: PathBuf,
    /// The store that the configuration names.
    pub wanted: StoreKind,
    /// The last block that the node has ever stored. The change waits while the active store is below it, because that
    /// store may only seem to have lost blocks, as with a wrong prefix in TiKV.
    pub highest_stored_height: Height,
    /// The stores of the directory.
    pub backends: Box<dyn Backends>,
}

/// The active store of a node, before and after the switch.
pub struct ChangingStore {
    plan: Plan,
    /// The other store while it is open. It is locked for a step, an erasure and pruning.
    copy: Mutex<Option<Arc<dyn Store>>>,
    /// Whether the open copy was read back. That is done once, so the blocks that it gets afterwards are not read back.
    is_copy_checked: AtomicBool,
    /// Writes to the active store share it, and the switch excludes them.
    writes: RwLock<()>,
    record: Mutex<ChangeRecord>,
    active: RwLock<Arc<dyn Store>>,
    /// Subscribers get this channel, because that of the active store ends with the switch.
    tips: watch::Sender<Height>,
    /// The sentence for [`crate::StoreStatus::change`].
    progress: Mutex<Option<String>>,
    /// The counts of the store that was active before the switch.
    earlier_damage: Mutex<DamageCounts>,
    /// The new store is scrubbed with the same period as the earlier one.
    scrub_period: OnceLock<Duration>,
    /// Whether the process is about to end. The thread then stops, and no longer switches.
    is_ending: AtomicBool,
}

impl ChangingStore {
    /// Begins or continues a change in the background. `active` is the store that the record names, and is returned
    /// as it is if nothing has to change. The caller keeps no other reference to it.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(
        active: Arc<dyn Store>,
        record: ChangeRecord,
        plan: Plan,
    ) -> std::io::Result<Arc<dyn Store>> {
        if record == ChangeRecord::only(plan.wanted) {
            return Ok(active);
        }
        tracing::info!(target: LOG_TARGET, store = %plan.wanted, "changes its store");
        let store = Arc::new(Self::new(active, record, plan));
        let changing = Arc::clone(&store);
        thread::Builder::new().name("store-change".to_owned()).spawn(move || changing.run())?;
        Ok(store)
    }

    fn new(active: Arc<dyn Store>, record: ChangeRecord, plan: Plan) -> Self {
        Self {
            progress: Mutex::new(Some(format!("it changes to the store \"{}\"", plan.wanted))),
            plan,
            copy: Mutex::default(),
            is_copy_checked: AtomicBool::default(),
            writes: RwLock::default(),
            record: Mutex::new(record),
            tips: watch::Sender::new(active.tip().height),
            active: RwLock::new(active),
            earlier_damage: Mutex::default(),
            scrub_period: OnceLock::new(),
            is_ending: AtomicBool::default(),
        }
    }

    fn run(&self) {
        let mut has_failed = false;
        while self.record() != ChangeRecord::only(self.plan.wanted) {
            if self.is_ending.load(Ordering::SeqCst) {
                return;
            }
            let Err(why) = self.step() else {
                has_failed = false;
                continue;
            };
            if !has_failed {
                tracing::warn!(target: LOG_TARGET, why, "the change of the store waits");
            }
            has_failed = true;
            self.report(&format!("waits: {why}"));
            thread::sleep(RETRY_AFTER);
        }
        *self.progress.lock() = None;
        tracing::info!(target: LOG_TARGET, store = %self.plan.wanted, "the change of the store is complete");
    }

    /// Does the next piece of work. An error is the sentence for the status.
    fn step(&self) -> Result<(), String> {
        let ChangeRecord { active, other } = self.record();
        let result = match other {
            OtherStore::Absent => self.set_other(OtherStore::Copy),
            // The configuration names the active store again, so the unfinished copy is not needed.
            OtherStore::Copy if active == self.plan.wanted => self.set_other(OtherStore::Obsolete),
            OtherStore::Copy => return self.fill_copy().map_err(|error| self.recover_from(error)),
            OtherStore::Obsolete => self.delete_obsolete(active.other()),
        };
        result.map_err(|error| error.to_string())
    }

    fn delete_obsolete(&self, kind: StoreKind) -> Result<(), StoreError> {
        self.report(&format!("deletes the store \"{kind}\""));
        self.close_copy();
        self.plan.backends.delete(kind)?;
        self.set_other(OtherStore::Absent)
    }

    /// Takes one step: copies some blocks, or reads the complete copy back, or switches to it.
    fn fill_copy(&self) -> Result<(), StepError> {
        let mut slot = self.copy.lock();
        let source = self.active();
        let copy = match &*slot {
            Some(copy) => Arc::clone(copy),
            None => Arc::clone(slot.insert(self.plan.backends.open(self.plan.wanted)?)),
        };
        // The source has installed a snapshot since the copy began, so it lacks earlier blocks. If no peer has those,
        // only pruning them makes the source complete. But pruning keeps the blocks that a begun copy lacks, so the
        // copy is given up.
        if source.snapshot_height().is_some() && copy.tip().height > Height(0) {
            return Err(StepError::Restart("the node has joined from a snapshot".to_owned()));
        }
        self.check_can_copy(&*source).map_err(StepError::Wait)?;
        let copier = Copier { source: &*source, copy: &*copy };
        self.report(&copier.progress());
        if !copier.advance()? {
            // Erasing and pruning get the lock before the next step does.
            MutexGuard::unlock_fair(slot);
            return Ok(());
        }
        if !self.is_copy_checked.load(Ordering::SeqCst) {
            // Reading everything takes long, so erasing and pruning go on meanwhile.
            drop(slot);
            self.report("reads the copy back");
            copier.check()?;
            self.is_copy_checked.store(true, Ordering::SeqCst);
            return Ok(());
        }
        // Commits pause from here on. The second `advance` copies the blocks that were committed since the first.
        // If they are too many for one step, commits go on, and a later step tries the switch again.
        let _no_writes = self.writes.write();
        if copier.advance()? && self.switch_to(&copy)? {
            // The earlier store is the other one now, and stays open until it is deleted.
            *slot = Some(source);
        }
        Ok(())
    }

    fn check_can_copy(&self, source: &dyn Store) -> Result<(), String> {
        let height = source.tip().height;
        let highest = self.plan.highest_stored_height;
        if height < highest {
            return Err(format!("its store ends at block {height}, and has had block {highest}"));
        }
        if let Some(why) = source.incomplete_because() {
            return Err(why);
        }
        if let Some(damaged) = source.damaged().first() {
            return Err(format!("its block {damaged} waits for a repair"));
        }
        self.check_room()
    }

    /// Fails if the copy would take space that the active store needs.
    fn check_room(&self) -> Result<(), String> {
        check_room(&self.plan.directory, BUILD_RESERVE_BYTES)
            .map_err(|_| format!("its volume has less than {} MiB free", BUILD_RESERVE_BYTES >> 20))
    }

    /// Makes a complete copy the active store, unless it was given up meanwhile or the process is ending. Returns
    /// whether it did.
    fn switch_to(&self, copy: &Arc<dyn Store>) -> Result<bool, StoreError> {
        let mut record = self.record.lock();
        if record.other != OtherStore::Copy || self.is_ending.load(Ordering::SeqCst) {
            return Ok(false);
        }
        if let Some(period) = self.scrub_period.get() {
            copy.scrub_every(*period)?;
        }
        let switched = ChangeRecord { active: self.plan.wanted, other: OtherStore::Obsolete };
        if let Err(error) = switched.write(&self.plan.directory) {
            // The failed write may have reached the disk, so either store may be the active one after a crash. No block
            // is stored until the old record is certainly back.
            while record.write(&self.plan.directory).is_err() {
                self.report(&format!("stores no block: {error}"));
                thread::sleep(RETRY_AFTER);
            }
            return Err(error);
        }
        *record = switched;
        let earlier = std::mem::replace(&mut *self.active.write(), Arc::clone(copy));
        *self.earlier_damage.lock() = earlier.damage_counts();
        tracing::info!(target: LOG_TARGET, store = %switched.active, height = copy.tip().height.0, "uses the new store");
        Ok(true)
    }

    /// Prepares the next step after a failed one. Returns the sentence for the status.
    fn recover_from(&self, error: StepError) -> String {
        match error {
            StepError::Wait(why) => why,
            StepError::Reopen(why) => {
                self.close_copy();
                why
            }
            StepError::Restart(why) => {
                self.give_up_copy();
                format!("the copy begins again: {why}")
            }
        }
    }

    fn give_up_copy(&self) {
        let mut record = self.record.lock();
        if record.other == OtherStore::Copy {
            record.other = OtherStore::Obsolete;
            // Ignore errors: the next step follows the record in memory, and deletes the copy. If the process ends
            // before that, the next start continues the copy, and reads it back before the switch.
            let _ = record.write(&self.plan.directory);
        }
    }

    /// Closes the other store, once the reads that began before the switch have ended.
    fn close_copy(&self) {
        self.is_copy_checked.store(false, Ordering::SeqCst);
        let Some(other) = self.copy.lock().take() else { return };
        while Arc::strong_count(&other) > 1 {
            thread::sleep(Duration::from_millis(10));
        }
    }

    fn set_other(&self, other: OtherStore) -> Result<(), StoreError> {
        let mut record = self.record.lock();
        let next = ChangeRecord { other, ..*record };
        next.write(&self.plan.directory)?;
        *record = next;
        Ok(())
    }

    fn record(&self) -> ChangeRecord {
        *self.record.lock()
    }

    fn active(&self) -> Arc<dyn Store> {
        Arc::clone(&self.active.read())
    }

    fn report(&self, doing: &str) {
        *self.progress.lock() =
            Some(format!("it changes to the store \"{}\", and {doing}", self.plan.wanted));
    }
}
