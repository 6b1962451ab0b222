//! The disk of a simulated validator, which outlives its process.

use std::sync::Arc;

use cairn_ledger::genesis::Genesis;
use cairn_mesh::Peer;
use cairn_store::{Store, memory::MemoryStore};
use cairn_testing::Random;

/// The point of a commit at which a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Death {
    /// Before anything of the block is written.
    Before,
    /// After half of it was written.
    Within,
    /// After all of it was written, before the tip.
    Unsealed,
    /// During the update of the tip, which is executed after the crash, or whose response is lost.
    Sealing,
    /// After the block was committed.
    Committed,
}

impl Death {
    pub(crate) const ALL: [Self; 5] =
        [Self::Before, Self::Within, Self::Unsealed, Self::Sealing, Self::Committed];

    /// Whether the next process finds the block.
    pub(crate) fn is_stored(self) -> bool {
        self == Self::Committed
    }
}

/// The storage of one validator.
pub(crate) trait Volume: Send {
    /// Opens the store with the existing data.
    fn open(&mut self) -> Arc<dyn Store>;

    /// Plans faults for the next calls, if calls can fail here. The process retries them.
    fn inject_faults(&mut self, luck: u64);

    /// Plans a crash of the process during a commit.
    fn die(&mut self, death: Death, commit: &mut dyn FnMut());

    /// Restores the storage to its beginning, while no process runs.
    fn put_back(&mut self);

    /// Checks the storage at the end of a run, while no process runs.
    fn examine(&mut self);
}

/// The argument of [`Volume::inject_faults`], which plans faults with a probability in thousandths.
pub(crate) fn luck(random: &mut Random, chance: u64) -> u64 {
    if random.permille(chance) { random.number() } else { 0 }
}

/// Creates the storage of each validator of a run.
pub(crate) type Volumes<'a> = dyn FnMut(&Arc<Genesis>, Peer) -> Box<dyn Volume> + 'a;

/// The store outlives the process, like a disk.
pub(crate) struct InMemory {
    genesis: Arc<Genesis>,
    store: Arc<MemoryStore>,
}

impl InMemory {
    pub(crate) fn volume(genesis: &Arc<Genesis>, _: Peer) -> Box<dyn Volume> {
        let store = Arc::new(MemoryStore::new(genesis));
        Box::new(Self { genesis: Arc::clone(genesis), store })
    }
}

impl Volume for InMemory {
    fn open(&mut self) -> Arc<dyn Store> {
        Arc::clone(&self.store) as Arc<dyn Store>
    }

    fn inject_faults(&mut self, _: u64) {}

    fn die(&mut self, death: Death, commit: &mut dyn FnMut()) {
        // A commit is a single step.
        if death.is_stored() {
            commit();
        }
    }

    fn put_back(&mut self) {
        self.store = Arc::new(MemoryStore::new(&self.genesis));
    }

    fn examine(&mut self) {}
}
