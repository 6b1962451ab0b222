//! Changes between two embedded stores, step by step. `node/tests/tikv_federation/parity.rs` has those with TiKV.

use std::fs;

use cairn_ledger::{erasure::Mark, genesis::Genesis, ids::TransactionId};

use super::*;
use crate::{
    DamagedBlocks, Maintenance, Snapshots, Spent, StoreReader, derive_changes,
    embedded::Embedded,
    memory::MemoryStore,
    snapshot_parts,
    testing::{Federation, Signed, create, key, transfer},
};

/// The test begins with the first, and changes to the second.
const OLD: StoreKind = StoreKind::Tikv;
const NEW: StoreKind = StoreKind::Embedded;

#[derive(Clone)]
struct Folders(PathBuf, Arc<Genesis>);

impl Backends for Folders {
    fn exists(&self, kind: StoreKind) -> Result<bool, StoreError> {
        crate::files::exists(&self.0.join(kind.to_string()))
    }

    fn open(&self, kind: StoreKind) -> Result<Arc<dyn Store>, StoreError> {
        // The two stores of a node share the tree over the blocks.
        let folder = self.0.join(kind.to_string());
        fs::create_dir_all(&folder).unwrap();
        let _ = std::os::unix::fs::symlink("../block-tree", folder.join("block-tree"));
        Ok(Arc::new(Embedded::open(&folder, Arc::clone(&self.1), DamagedBlocks::Refuse)?))
    }

    fn delete(&self, kind: StoreKind) -> Result<(), StoreError> {
        fs::remove_dir_all(self.0.join(kind.to_string())).unwrap();
        Ok(())
    }
}

/// A data directory, and a store in memory with the same blocks.
struct Node {
    folders: Folders,
    federation: Federation,
    model: MemoryStore,
}

impl Node {
    fn new() -> Self {
        let name = format!("cairn-change-{}", u64::from_le_bytes(cairn_base::clock::random()));
        let federation = Federation::newest(1);
        let folders = Folders(std::env::temp_dir().join(name), Arc::clone(&federation.genesis));
        let node = Self { folders, model: MemoryStore::new(&federation.genesis), federation };
        let store = node.start(OLD);
        (0..4).for_each(|_| node.commit(&store));
        node
    }

    fn start(&self, wanted: StoreKind) -> ChangingStore {
        let directory = self.folders.0.clone();
        let backends = Box::new(self.folders.clone());
        let record =
            ChangeRecord::read(&directory, if backends.exists(NEW).unwrap() { NEW } else { OLD })
                .unwrap();
        let active = backends.open(record.active).unwrap();
        ChangingStore::new(
            active,
            record,
            Plan { directory, wanted, highest_stored_height: Height(0), backends },
        )
    }

    /// Creates an asset, and transfers that of the block before.
    fn commit(&self, store: &ChangingStore) {
        let asset = |at: u64| create(&key(1), &at.to_string(), &[(&[key(1).public()], 1)]);
        let give =
            |it: Signed| transfer(it.id, &[(&key(1), it.output(0))], &[(&[key(2).public()], 1)]);
        let height = self.model.tip().height.0;
        let body = [asset(height + 1).bytes, give(asset(height)).bytes];
        assert_eq!(
            self.federation.commit(store, &body),
            self.federation.commit(&self.model, &body)
        );
        assert_eq!(*store.tips().borrow(), Height(height + 1));
    }

    fn finish(&self, store: &ChangingStore) {
        while store.record() != ChangeRecord::only(store.plan.wanted) {
            store.step().unwrap();
        }
        assert!(!self.folders.exists(store.plan.wanted.other()).unwrap());
        self.commit(store);
        let owned = |store: &dyn Store| store.outputs_of(&key(2).public(), Spent::No, 99).unwrap();
        assert_eq!(
            (store.tip_and_state(), owned(store)),
            (self.model.tip_and_state(), owned(&self.model))
        );
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folders.0);
    }
}

#[test]
fn no_block_is_lost_by_a_crash_after_any_step() {
    let node = Node::new();
    // The copy is read back after each start, so only the second step after one can switch.
    for steps in [1, 1, 1, 1, 1, 2] {
        let store = node.start(NEW);
        assert_eq!(store.record().active, OLD);
        for _ in 0..steps {
            store.step().unwrap();
            node.commit(&store);
        }
    }
    let store = node.start(NEW);
    assert_eq!(store.record(), ChangeRecord { active: NEW, other: OtherStore::Obsolete });
    node.finish(&store);
}

#[test]
fn a_change_can_be_taken_back_before_and_after_the_switch() {
    let node = Node::new();
    for (steps, active) in [(2, OLD), (5, NEW)] {
        let store = node.start(NEW);
        (0..steps).for_each(|_| store.step().unwrap());
        assert_eq!(store.record().active, active);
        drop(store);
        node.finish(&node.start(OLD));
    }
}

#[test]
fn erasures_reach_the_copy_and_pruning_waits_for_it() {
    let node = Node::new();
    let store = node.start(NEW);
    (0..2).for_each(|_| store.step().unwrap());
    drop(store);
    let store = node.start(NEW);
    let mark = Mark { erasure: TransactionId([1; 32]), height: Height(4), time_ms: 1 };
    (0..3).for_each(|_| node.commit(&store));
    let erase = || store.erase(&[Height(4)], &mut |block| _ = block.erase(0, mark).unwrap());
    assert!(erase().is_err(), "the copy is not open");
    assert_eq!(store.prune(Height(9)).unwrap(), Height(0));
    store.step().unwrap();
    erase().unwrap();
    assert_eq!(store.prune(Height(9)).unwrap(), Height(3));
    node.finish(&store);
    assert_eq!(
        (store.block(Height(4)).unwrap().unwrap().marks().count(), store.pruned_to()),
        (1, Height(3))
    );
}

#[test]
fn a_store_that_lacks_blocks_is_not_left_and_a_pruned_one_is_copied_from_its_snapshot() {
    let node = Node::new();
    let mut store = node.start(NEW);
    store.block_tree().catch_up(&store).unwrap();
    store.prune(Height(2)).unwrap();
    store.plan.highest_stored_height = Height(5);
    store.step().unwrap();
    assert!(store.step().unwrap_err().contains("has had block 5"));
    node.commit(&store);
    node.finish(&store);
    assert_eq!(store.block(Height(3)).unwrap(), node.model.block(Height(3)).unwrap());
    assert_eq!(store.pruned_to(), Height(2));
}

#[test]
fn a_node_that_joins_from_pruned_peers_begins_the_copy_again() {
    let node = Node::new();
    let store = node.start(NEW);
    (0..2).for_each(|_| store.step().unwrap());
    (0..3).for_each(|_| _ = node.federation.commit(&node.model, &[]));
    let block = |height| node.model.block(Height(height)).unwrap().unwrap();
    let peer = Folders(node.folders.0.join("peer"), Arc::clone(&node.folders.1)).open(NEW).unwrap();
    peer.commit_all(&derive_changes(&*peer, (1..=7).map(block).collect()).unwrap()).unwrap();
    let mut parts = snapshot_parts(copy::snapshots(&*peer), Height(7)).map(Result::unwrap);
    store.block_tree().copy_from(&*peer).unwrap();
    store.install(&block(7), peer.tip().state_root, &mut parts).unwrap();
    assert!(store.step().unwrap_err().contains("begins again"));
    assert_eq!(store.prune(Height(6)).unwrap(), Height(6));
    node.finish(&store);
}
