//! The power, disks and clocks of one simulated process. The power may fail at any write, sync, commit
//! or message. From then on nothing that the process does has an effect.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use crate::under_test::chain::{
    deterministic::Clock,
    journal::{Disk, SimulatedDisk},
};
use cairn_ledger::{
    block::{Block, Place, Tip},
    ids::{Height, OutputReference, PublicKey, TransactionId},
    rules::{Reads, View},
    state::{Changes, StateHash},
};
use cairn_store::{
    AssetRange, Located, Maintenance, OwnedOutput, OwnerRange, Spent, Store, StoreError,
    StoreReader, StoreWriter, TipAndState, forward,
};
use cairn_testing::Random;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::{
    network::Faults,
    volume::{Death, Volume, luck},
};

/// The clocks of a process. They stand still during a turn.
#[derive(Debug, Default)]
pub(crate) struct VirtualClock {
    now_ms: AtomicU64,
    unix_ms: AtomicU64,
}

impl VirtualClock {
    pub(crate) fn set(&self, now_ms: u64, unix_ms: u64) {
        self.now_ms.store(now_ms, Relaxed);
        self.unix_ms.store(unix_ms, Relaxed);
    }
}

impl Clock for VirtualClock {
    fn now(&self) -> Duration {
        Duration::from_millis(self.now_ms.load(Relaxed))
    }

    fn unix_ms(&self) -> u64 {
        self.unix_ms.load(Relaxed)
    }
}

/// Decides when a process crashes.
pub(crate) struct Power {
    random: Random,
    /// The chances of [`Faults`] with these names.
    crash_inside: u64,
    dies_in_commit: u64,
    store_faults: u64,
    pub(crate) is_off: bool,
    /// The last block that the next process must find.
    pub(crate) stored: Height,
}

impl Power {
    /// It does not fail before [`Power::set_faults`].
    pub(crate) fn new(seed: u64, stored: Height) -> Self {
        let random = Random::new(seed);
        Self { random, crash_inside: 0, dies_in_commit: 0, store_faults: 0, is_off: false, stored }
    }

    pub(crate) fn set_faults(&mut self, faults: &Faults) {
        self.crash_inside = faults.crash_inside;
        self.dies_in_commit = faults.dies_in_commit;
        self.store_faults = faults.store_faults;
    }

    /// Whether the process lives to do one more thing.
    pub(crate) fn lasts(&mut self) -> bool {
        self.is_off |= self.random.permille(self.crash_inside);
        !self.is_off
    }
}

/// The disk of the journal.
pub(crate) struct PoweredDisk {
    pub(crate) disk: SimulatedDisk,
    pub(crate) power: Arc<Mutex<Power>>,
}

impl PoweredDisk {
    fn powered(&mut self) -> io::Result<&mut SimulatedDisk> {
        let lasts = self.power.lock().lasts();
        lasts.then_some(&mut self.disk).ok_or_else(|| io::Error::other("the power is off"))
    }
}

impl Disk for PoweredDisk {
    fn read_at(&self, at: u64, bytes: &mut [u8]) -> io::Result<()> {
        self.disk.read_at(at, bytes)
    }

    fn write_at(&mut self, at: u64, bytes: &[u8]) -> io::Result<()> {
        self.powered()?.write_at(at, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.powered()?.sync()
    }

    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }
}

/// The store of the executor.
pub(crate) struct PoweredStore {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) volume: Arc<Mutex<Box<dyn Volume>>>,
    pub(crate) power: Arc<Mutex<Power>>,
}

impl StoreReader for PoweredStore {
    forward! {
        self => self.store;
        fn tip() -> Tip;
        fn tip_and_state() -> TipAndState;
        fn tips() -> watch::Receiver<Height>;
        fn block_tree() -> Arc<cairn_store::BlockTree>;
        fn view(reads: &Reads) -> Result<View, StoreError>;
        fn block(height: Height) -> Result<Option<Arc<Block>>, StoreError>;
        fn locate(id: &TransactionId) -> Result<Option<Located>, StoreError>;
    }

    /// The disk is cold at every other height, so that blocks are also executed in several rounds.
    fn view_if_cached(&self, reads: &Reads) -> Option<View> {
        self.view(reads).ok().filter(|_| self.tip().height.0.is_multiple_of(2))
    }

    fn transactions_along(
        &self,
        _: &TransactionId,
        _: &AssetRange,
    ) -> Result<Vec<Place>, StoreError> {
        unreachable!("the executor reads no index of assets")
    }

    fn last_transaction_of(&self, _: &TransactionId) -> Result<Option<Place>, StoreError> {
        unreachable!("the executor reads no index of assets")
    }

    fn outputs_of(
        &self,
        _: &PublicKey,
        _: Spent,
        _: usize,
    ) -> Result<Vec<OutputReference>, StoreError> {
        unreachable!("the executor reads no index of owners")
    }

    fn unspent_outputs(
        &self,
        _: &cairn_store::UnspentRange,
    ) -> Result<cairn_store::UnspentPart, StoreError> {
        unreachable!("the executor reads no index of owners")
    }

    fn outputs_between(
        &self,
        _: &PublicKey,
        _: &OwnerRange,
    ) -> Result<Vec<OwnedOutput>, StoreError> {
        unreachable!("the executor reads no index of owners")
    }
}

impl StoreWriter for PoweredStore {
    fn set_past(&self, state: StateHash) -> Result<(), StoreError> {
        self.store.set_past(state)
    }

    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError> {
        let (mut power, mut volume) = (self.power.lock(), self.volume.lock());
        let Power { random, dies_in_commit, store_faults, is_off, stored, .. } = &mut *power;
        let off = || StoreError::Unreachable("the power is off".to_owned());
        if *is_off {
            return Err(off());
        }
        if random.permille(*dies_in_commit) {
            let death = random.pick(&Death::ALL);
            volume.die(death, &mut || self.store.commit(block, changes).unwrap());
            if death.is_stored() {
                *stored = block.header.height;
            }
            *is_off = true;
            return Err(off());
        }
        volume.inject_faults(luck(random, *store_faults));
        *stored = block.header.height;
        self.store.commit(block, changes)
    }
}

impl Maintenance for PoweredStore {}

impl Store for PoweredStore {
    fn stop(&self) {
        self.store.stop();
    }
}
