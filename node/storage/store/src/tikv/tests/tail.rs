//! Commits that do not wait for TiKV, the stripes of their keys, and the first start after an earlier version.

use std::collections::BTreeSet;

use super::*;

/// A store whose tail only the test moves.
struct Validator {
    keys: Arc<MemoryKeys>,
    scratch: Scratch,
    federation: Federation,
}

impl Validator {
    fn among(validators: u8) -> Self {
        Self {
            keys: MemoryKeys::new(),
            scratch: Scratch::absent(),
            federation: Federation::newest(validators),
        }
    }

    fn open(&self) -> TikvStore {
        let options = Options { has_background: false, ..options() };
        open_with(&self.keys, &self.scratch.0, &self.federation.genesis, options).unwrap()
    }

    fn commit(&self, store: &TikvStore, count: u64) -> Vec<Arc<Block>> {
        let commit = |_| {
            let note = format!("{} {}", removal::NAME, store.tip().height);
            self.federation
                .commit(store, &[create(&key(1), &note, &[(&[key(1).public()], 1)]).bytes])
        };
        (0..count).map(commit).collect()
    }

    fn calls(&self) -> u64 {
        self.keys.calls.load(Ordering::SeqCst)
    }

    fn tail_files(&self) -> Vec<std::path::PathBuf> {
        files_below(&self.scratch.0.join(crate::tikv::tail::DIRECTORY))
    }
}

fn tail_blocks(store: &TikvStore) -> u64 {
    store.status().tikv.unwrap().tail_blocks
}

fn assert_has(store: &TikvStore, blocks: &[Arc<Block>]) {
    for block in blocks {
        let height = block.header.height;
        assert_eq!(store.blocks.read_uncached(height).unwrap(), **block);
        assert_eq!(
            store.transaction(Place { height, index: 0 }).unwrap().as_ref(),
            block.body.first()
        );
    }
}

#[test]
fn a_commit_makes_no_call_and_many_blocks_move_with_two() {
    let validator = Validator::among(4);
    let store = validator.open();
    let before = validator.calls();
    let blocks = validator.commit(&store, 100);
    assert_eq!((validator.calls(), tail_blocks(&store)), (before, 100));
    let has_name = |path: &std::path::PathBuf| removal::has_name(&fs::read(path).unwrap());
    assert!(!validator.tail_files().iter().any(has_name), "the tail is encrypted");
    drop(store);

    let store = validator.open();
    assert_eq!((store.tip().height, tail_blocks(&store)), (Height(100), 100));
    assert_has(&store, &blocks);
    let before = validator.calls();
    store.mover.move_batch().unwrap();
    assert_eq!((validator.calls() - before, tail_blocks(&store)), (2, 0));
    assert!(validator.tail_files().len() <= 3, "the volume gets its space back");
    assert_has(&store, &blocks);
}

#[test]
fn the_only_validator_waits_for_tikv() {
    let validator = Validator::among(1);
    let store = validator.open();
    validator.commit(&store, 1);
    assert_eq!(tail_blocks(&store), 0);
    validator.keys.fail_after(0, false);
    let (block, changes) = validator.federation.decide(&store, &[]);
    assert!(matches!(store.commit(&block, &changes), Err(StoreError::Unreachable(_))));
    assert_eq!(store.tip().height, Height(1));
}

#[test]
fn a_torn_or_damaged_record_ends_the_tail_before_it() {
    let validator = Validator::among(4);
    let blocks = validator.commit(&validator.open(), 3);
    let [segment] = &validator.tail_files()[..] else { panic!("three blocks fill no segment") };
    let whole = fs::read(segment).unwrap();
    let record_bytes = whole.len() / 3;
    for intact in 0..3 {
        let mut flipped = whole.clone();
        flipped[intact * record_bytes + 100] ^= 1;
        for content in [flipped, whole[..intact * record_bytes + 100].to_vec()] {
            fs::write(segment, content).unwrap();
            let store = validator.open();
            assert_eq!(store.tip().height, Height(intact as u64));
            assert_has(&store, &blocks[..intact]);
        }
    }
}

#[test]
fn after_a_short_rollback_the_next_commit_fails_and_a_start_has_the_blocks_from_the_tail() {
    let validator = Validator::among(4);
    let store = validator.open();
    let mut blocks = validator.commit(&store, 9);
    store.mover.move_batch().unwrap();
    let earlier = validator.keys.copy();
    blocks.extend(validator.commit(&store, 2));
    store.mover.move_batch().unwrap();
    validator.keys.put_back(earlier);
    blocks.extend(validator.commit(&store, 1));
    store.mover.move_batch().unwrap_err();
    let (block, changes) = validator.federation.decide(&store, &[]);
    assert!(matches!(store.commit(&block, &changes), Err(StoreError::Corrupt { .. })));
    drop(store);
    let store = validator.open();
    assert_eq!(store.tip().height, Height(12));
    assert!(store.scrub().unwrap().is_clean());
    assert_has(&store, &blocks);
}

#[test]
fn a_start_on_an_empty_tikv_keeps_the_blocks_that_only_the_tail_has() {
    let validator = Validator::among(4);
    let store = validator.open();
    let mut blocks = validator.commit(&store, 40);
    store.mover.move_batch().unwrap();
    blocks.extend(validator.commit(&store, 2));
    drop(store);
    let rows = validator.keys.copy();
    validator.keys.put_back(BTreeMap::new());
    assert_eq!(validator.open().tip().height, Height(0));
    validator.keys.put_back(rows);
    let store = validator.open();
    assert_eq!(store.tip().height, Height(42));
    assert_has(&store, &blocks);
}

#[test]
fn a_start_takes_no_block_from_the_tail_whose_key_was_destroyed() {
    let validator = Validator::among(4);
    let store = validator.open();
    let empty = validator.keys.copy();
    validator.commit(&store, 3);
    removal::erase_name(&store).unwrap();
    drop(store);
    validator.keys.put_back(empty);
    assert_eq!(validator.open().tip().height, Height(0));
}

#[test]
fn no_layout_is_stored_while_an_earlier_version_would_open_the_directory() {
    for steps in 0..8 {
        let validator = Validator::among(4);
        validator.keys.fail_after(steps, false);
        drop(open(&validator.keys, &validator.scratch.0, &validator.federation.genesis));
        let has_layout = validator.keys.copy().contains_key(families::LAYOUT)
            || has_layout(&validator.scratch.0).unwrap();
        let label = fs::read_to_string(validator.scratch.0.join("store.json")).unwrap();
        assert!(!has_layout || label.contains(r#""format":5"#), "after {steps} steps");
    }
}

/// The bytes after the letter in the keys of blocks.
fn stripes(keys: &MemoryKeys) -> BTreeSet<u8> {
    keys.copy().keys().filter(|key| key[0] == families::blocks::LETTER).map(|key| key[1]).collect()
}

#[test]
fn new_blocks_go_to_sixteen_ranges_and_are_scrubbed_and_pruned_there() {
    let validator = Validator::among(4);
    let store = validator.open();
    for _ in 0..1100 {
        validator.federation.commit(&store, &[]);
    }
    assert_eq!(store.scrub().unwrap(), ScrubReport { blocks: 1100, ..ScrubReport::default() });
    assert_eq!(stripes(&validator.keys).len(), 16);
    store.prune(Height(1099)).unwrap();
    assert_eq!(stripes(&validator.keys).len(), 1);
    assert_eq!(validator.keys.copy().keys().filter(|key| key[0] != b'0').count(), 3);
}

#[test]
fn a_store_of_an_earlier_version_keeps_its_keys_and_its_index_on_the_volume() {
    let validator = Validator::among(4);
    let store = validator.open();
    let mut blocks = validator.commit(&store, 70);
    assert!(store.pager.usage().cache_bytes.is_some());
    store.stop();
    drop(store);
    // An earlier version has no layout, no tail and no stripes.
    let mut rows = validator.keys.copy();
    rows.remove(families::LAYOUT);
    let unstriped =
        |key: Vec<u8>| if key[0] == b'0' { key } else { crate::tikv::stripes::in_stripe(&key, 0) };
    validator.keys.put_back(rows.into_iter().map(|(key, value)| (unstriped(key), value)).collect());
    fs::remove_file(validator.scratch.0.join(layout::FILE)).unwrap();
    fs::remove_dir_all(validator.scratch.0.join(crate::tikv::tail::DIRECTORY)).unwrap();

    let store = validator.open();
    assert_eq!(store.pager.usage().cache_bytes, None);
    blocks.extend(validator.commit(&store, 330));
    store.stop();
    drop(store);
    assert_eq!(stripes(&validator.keys).len(), 2);
    // TiKV's copy of the layout stands in for the file.
    fs::remove_file(validator.scratch.0.join(layout::FILE)).unwrap();
    assert_has(&validator.open(), &blocks);
    assert!(
        fs::read_to_string(validator.scratch.0.join("store.json"))
            .unwrap()
            .contains(r#""format":5"#)
    );
}
