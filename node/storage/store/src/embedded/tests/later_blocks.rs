//! The intact blocks behind a damaged one that the index lacks.

use cairn_ledger::block::Block;

use super::{damage::open_fetching, joining::snapshot_of, *};

/// A stopped store without its index, in which these blocks are damaged.
fn damaged_at(heights: &[u64]) -> (Scratch, Scenario) {
    let (scratch, scenario) = stored_scenario();
    let log = open_log(&scratch.0.join("blocks"), &scenario.federation.genesis.chain()).unwrap();
    for height in heights {
        let span = log.span(Height(*height)).unwrap().unwrap();
        let path = scratch.0.join(format!("blocks/{:08}.seg", span.segment));
        let file = fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(b"damage", span.offset() + 60).unwrap();
    }
    fs::remove_dir_all(scratch.0.join("index")).unwrap();
    (scratch, scenario)
}

fn written(store: &Embedded, height: u64) -> Option<Arc<Block>> {
    store.written_block(Height(height)).ok().flatten()
}

#[test]
fn later_blocks_outlast_restarts_and_erasures_and_are_not_written_twice() {
    let (scratch, scenario) = damaged_at(&[2]);
    for _ in 0..2 {
        let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
        assert_eq!((store.tip().height, store.last_written()), (Height(1), Height(4)));
        assert_eq!(store.damaged(), [Height(2)]);
        store.erase(&[Height(1)], &mut |_| ()).unwrap();
        assert_eq!(store.block(Height(3)).unwrap(), None, "it is no part of the state");
        assert_eq!(written(&store, 3).as_ref(), Some(&scenario.blocks[2]));
        store.stop();
    }
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    let place = store.blocks.log().span(Height(4)).unwrap();
    for block in &scenario.blocks[1..] {
        assert_eq!(scenario.federation.commit(&*store, &block.body), *block);
    }
    assert_eq!(store.blocks.log().span(Height(4)).unwrap(), place);
    assert_eq!(store.damaged(), []);
    scenario.check(&*store);
}

#[test]
fn a_later_block_is_repaired_only_when_it_follows_the_tip() {
    let (scratch, scenario) = damaged_at(&[1, 3, 4]);
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    store.scrub().unwrap();
    assert_eq!(store.damaged(), [1, 3, 4].map(Height));
    store.repair(&scenario.blocks[3]).unwrap_err();
    store.repair(&scenario.blocks[0]).unwrap();
    assert_eq!(store.damaged(), [3, 4].map(Height));
    store.stop();
    drop(store);
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    assert_eq!(store.tip().height, Height(2));
}

#[test]
fn another_block_at_the_damaged_height_abandons_the_later_ones() {
    let (scratch, scenario) = damaged_at(&[2]);
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    let asset = create(&key(1), "of another branch", &[(&[key(1).public()], 1)]);
    let other = scenario.federation.commit(&*store, &[asset.bytes]);
    assert_eq!((store.last_written(), store.damaged()), (Height(2), vec![]));
    store.stop();
    drop(store);
    // Without the places, the scan finds the abandoned records again.
    keep_only_blocks(&scratch.0);
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    assert_eq!((store.tip().block, store.last_written()), (other.header.id(), Height(2)));
    let next = scenario.federation.commit(&*store, &[]);
    assert_eq!((store.last_written(), written(&store, 3)), (Height(3), Some(next)));
}

#[test]
fn a_snapshot_keeps_the_blocks_on_both_sides() {
    let (intact, _) = stored_scenario();
    let (scratch, scenario) = damaged_at(&[1]);
    let source = open(&intact.0, &scenario.federation).unwrap();
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    let root = scenario.blocks[3].header.state_root;
    store.install_all(&scenario.blocks[2], root, snapshot_of(&source, 3).into_iter()).unwrap();
    assert_eq!((store.first_absent(), store.absent_count()), (Some(Height(1)), 1));
    assert_eq!(written(&store, 4).as_ref(), Some(&scenario.blocks[3]));
    super::joining::complete(&store, &scenario);
}

#[test]
fn a_snapshot_far_ahead_keeps_the_later_blocks() {
    let (intact, _) = stored_scenario();
    let (scratch, mut scenario) = damaged_at(&[1]);
    let source = open(&intact.0, &scenario.federation).unwrap();
    for _ in 0..3 {
        scenario.blocks.push(scenario.federation.commit(&source, &[]));
    }
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    let root = scenario.blocks[6].header.state_root;
    store.install_all(&scenario.blocks[5], root, snapshot_of(&source, 6).into_iter()).unwrap();
    assert_eq!(store.absent_count(), 2, "blocks 1 and 5");
    assert_eq!(written(&store, 3).as_ref(), Some(&scenario.blocks[2]));
}

#[test]
fn blocks_that_an_earlier_version_has_forgotten_are_found_again() {
    let (scratch, scenario) = damaged_at(&[2]);
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    store.blocks.log().truncate(Height(1));
    scenario.federation.commit(&*store, &scenario.blocks[1].body);
    store.stop();
    drop(store);
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    assert_eq!(store.last_written(), Height(2));
    store.find_forgotten(Height(4)).unwrap();
    assert_eq!(written(&store, 4).as_ref(), Some(&scenario.blocks[3]));
    store.stop();
    drop(store);
    scenario.check(&open(&scratch.0, &scenario.federation).unwrap());
}
