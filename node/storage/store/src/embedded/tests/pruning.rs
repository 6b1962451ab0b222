//! What a pruned store keeps, and what it does when that is lost.

use super::{
    damage::open_fetching,
    joining::{joined, snapshot_of},
    *,
};

#[test]
fn segments_of_pruned_blocks_are_removed_and_their_rows_stay() {
    let scratch = Scratch::in_memory();
    let federation = Federation::new(1);
    let alice = key(1);
    let store = open(&scratch.0, &federation).unwrap();
    let owner = [alice.public()];
    let asset = create(&alice, "moving", &[(&owner, 1), (&owner, 1)]);
    let mut output = asset.output(0);
    let resting = asset.output(1);
    federation.commit(&store, &[asset.bytes]);
    for height in 2..=60 {
        let moved = transfer(asset.id, &[(&alice, output)], &[(&owner, 1)]);
        output = moved.output(0);
        federation.commit(&store, &[moved.bytes]);
        if height % 20 == 0 {
            store.prune(Height(height - 2)).unwrap();
        }
    }
    assert!(store.blocks.log().bytes() < 2 * OPTIONS.segment_bytes);
    assert_eq!(store.transactions_of(&asset.id, 99).unwrap().len(), 60);
    drop(store);
    let store = open(&scratch.0, &federation).unwrap();
    assert_eq!(store.outputs_of(&owner[0], Spent::No, 9).unwrap(), [resting, output]);
}

#[test]
fn a_pruned_store_serves_the_same_snapshot_after_an_old_output_was_spent() {
    let (scratch, scenario) = stored_scenario();
    let store = open(&scratch.0, &scenario.federation).unwrap();
    let whole = snapshot_of(&store, 4);
    store.prune(Height(3)).unwrap();
    scenario.spend_old_output(&store);
    assert!(snapshot_of(&store, 4) == whole);
    store.stop();
    drop(store);
    assert!(snapshot_of(&open(&scratch.0, &scenario.federation).unwrap(), 4) == whole);
}

#[test]
fn a_store_that_joins_and_prunes_fetches_no_old_block() {
    let (source, scenario) = stored_scenario();
    let source = open(&source.0, &scenario.federation).unwrap();
    for to in [2, 3] {
        let (scratch, store) = joined(&scenario, &source, 3);
        scenario.federation.commit(&*store, &scenario.blocks[3].body);
        assert_eq!((store.prune(Height(to)).unwrap(), store.absent_count()), (Height(to), 0));
        scenario.check_pruned(&*store, to);
        drop(store);
        scenario.check_pruned(&open(&scratch.0, &scenario.federation).unwrap(), to);
    }
}

#[test]
fn a_pruned_store_without_its_state_refuses_to_open_or_joins_again() {
    let (whole, scenario) = stored_scenario();
    let pruned = Scratch::copy_of(&whole.0);
    let federation = &scenario.federation;
    let store = open(&pruned.0, federation).unwrap();
    store.prune(Height(2)).unwrap();
    store.erase(&[], &mut |_| ()).unwrap();
    drop(store);
    fs::remove_file(pruned.0.join("blocks/pruned")).unwrap();
    scenario.check_pruned(&open(&pruned.0, federation).unwrap(), 2);
    let source = open(&whole.0, federation).unwrap();
    for lost in ["index", "index/rows"] {
        let copy = Scratch::copy_of(&pruned.0);
        let path = copy.0.join(lost);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        let error = open(&copy.0, federation).unwrap_err().to_string();
        assert!(error.contains(lost) && error.contains("cairn backup restore"), "{error}");
        let store = open_fetching(&copy.0, federation).unwrap();
        assert_eq!((store.tip().height, store.pruned_to()), (Height(0), Height(0)));
        let root = scenario.blocks[3].header.state_root;
        store.install_all(&scenario.blocks[2], root, snapshot_of(&source, 3).into_iter()).unwrap();
        federation.commit(&*store, &scenario.blocks[3].body);
        store.prune(Height(2)).unwrap();
        drop(store);
        scenario.check_pruned(&open(&copy.0, federation).unwrap(), 2);
    }
    // The scrub reports a damaged index, and leaves it in use.
    let store = open(&pruned.0, federation).unwrap();
    fs::write(pruned.0.join("index/manifest"), b"other").unwrap();
    assert!(matches!(store.scrub(), Err(StoreError::Corrupt { .. })));
    scenario.check_pruned(&store, 2);
    assert!(store.prune(Height(3)).is_err());
}

#[test]
fn a_pruned_store_that_is_behind_takes_a_snapshot() {
    let (source, scenario) = stored_scenario();
    let scratch = Scratch::in_memory();
    let federation = &scenario.federation;
    let store = open_fetching(&scratch.0, federation).unwrap();
    scenario.blocks[..2].iter().for_each(|block| drop(federation.commit(&*store, &block.body)));
    store.prune(Height(1)).unwrap();
    let snapshot = snapshot_of(&open(&source.0, federation).unwrap(), 3);
    let root = scenario.blocks[3].header.state_root;
    store.install_all(&scenario.blocks[2], root, snapshot.into_iter()).unwrap();
    assert_eq!(store.first_absent(), Some(Height(1)));
    joining::complete(&store, &scenario);
}

#[test]
fn a_store_that_joins_and_prunes_fetches_the_blocks_that_stay() {
    let (source, scenario) = stored_scenario();
    let source = open(&source.0, &scenario.federation).unwrap();
    let (scratch, store) = joined(&scenario, &source, 3);
    scenario.federation.commit(&*store, &scenario.blocks[3].body);
    assert_eq!(store.prune(Height(1)).unwrap(), Height(1));
    assert!(store.first_absent() == Some(Height(2)) && store.incomplete_because().is_some());
    store.repair(&scenario.blocks[1]).unwrap();
    scenario.check_pruned(&*store, 1);
    drop(store);
    scenario.check_pruned(&open(&scratch.0, &scenario.federation).unwrap(), 1);
}
