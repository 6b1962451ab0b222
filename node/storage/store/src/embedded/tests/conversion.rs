//! The directories that the program of commit 89aec61a left. Its validator 3 has pruned.

use cairn_ledger::rules::OutputState;

use super::*;
use crate::{Located, snapshot_parts};

struct Released {
    scratch: Scratch,
    genesis: Arc<Genesis>,
}

impl Released {
    fn new() -> Self {
        let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/released/89aec61a.tar.gz");
        let scratch = Scratch::in_memory();
        let mut tar = std::process::Command::new("tar");
        fs::create_dir_all(&scratch.0).unwrap();
        tar.args(["-xzf", archive, "genesis.json", "d/validator-0", "d/validator-3"]);
        assert!(tar.current_dir(&scratch.0).status().unwrap().success());
        let genesis = fs::read_to_string(scratch.0.join("genesis.json")).unwrap();
        Self { genesis: Arc::new(Genesis::from_json(&genesis).unwrap()), scratch }
    }

    /// A copy of a validator's directory.
    fn data(&self, validator: u8) -> Scratch {
        Scratch::copy_of(&self.scratch.0.join(format!("d/validator-{validator}/data")))
    }

    fn open(&self, data: &Scratch) -> Result<Embedded, StoreError> {
        Embedded::open(&data.0, Arc::clone(&self.genesis), DamagedBlocks::Refuse)
    }
}

/// Compares all that the rules read, and what a pruned store must still list.
fn assert_same_state(store: &Embedded, whole: &Embedded) {
    let height = whole.tip().height;
    let parts =
        |it: &Embedded| Vec::from_iter(snapshot_parts(it, it.tip().height).map(Result::unwrap));
    assert_eq!(store.tip_and_state(), whole.tip_and_state());
    assert!(parts(store) == parts(whole));
    for rows in (1..=height.0).map(|it| whole.rows(Height(it)).unwrap()) {
        for crate::Refused { id, .. } in &rows.refused {
            assert_eq!(store.locate(id).unwrap(), whole.locate(id).unwrap());
        }
        for made in &rows.created {
            let unspent =
                |it: &Embedded| it.outputs_of(&made.row.owners[0], Spent::No, 999).unwrap();
            assert_eq!(unspent(store), unspent(whole));
        }
    }
}

#[test]
fn a_pruned_store_is_converted_whole_whenever_the_conversion_was_killed() {
    let released = Released::new();
    let all = released.data(0);
    let converted = released.data(3);
    let whole = released.open(&all).unwrap();
    let store = released.open(&converted).unwrap();
    assert!(store.pruned_to() >= Height(42) && store.first_unindexed() == Some(Height(1)));
    assert_same_state(&store, &whole);
    drop(store);
    assert!(!converted.0.join("snapshot").exists() && !all.0.join("snapshot").exists());

    type Step = fn(&Path, &Path);
    let steps: [Step; 5] = [
        |data, new| {
            copy_all(new, &data.join("index-partial"));
            fs::remove_file(data.join("index-partial/manifest")).unwrap();
        },
        |data, new| {
            _ = fs::copy(new.join("manifest"), data.join("index-partial/manifest")).unwrap()
        },
        |data, _| fs::rename(data.join("index"), data.join("index-removed")).unwrap(),
        |data, _| fs::remove_dir_all(data.join("index-removed/keyspaces")).unwrap(),
        |data, _| fs::rename(data.join("index-partial"), data.join("index")).unwrap(),
    ];
    let killed = released.data(3);
    fs::copy(converted.0.join("blocks/places"), killed.0.join("blocks/places")).unwrap();
    for step in steps {
        step(&killed.0, &converted.0.join("index"));
        assert_same_state(&released.open(&Scratch::copy_of(&killed.0)).unwrap(), &whole);
    }
}

#[test]
fn a_temporary_copy_is_converted_and_no_file_of_the_original_changes() {
    let released = Released::new();
    let all = released.data(0);
    let whole = released.open(&all).unwrap();
    assert!(TemporaryCopy::create(&all.0).unwrap().is_none(), "it is of this version");
    for data in [released.data(0), released.data(3)] {
        let contents = || {
            let hash = |path: PathBuf| (blake3::hash(&fs::read(&path).unwrap()), path);
            Vec::from_iter(files_below(&data.0).into_iter().map(hash))
        };
        // This makes the file `lock`.
        drop(Directory::lock(&data.0).unwrap());
        let before = contents();
        let copy = TemporaryCopy::create(&data.0).unwrap().unwrap();
        let genesis = Arc::clone(&released.genesis);
        let store = Embedded::open(copy.path(), genesis, DamagedBlocks::Refuse).unwrap();
        assert_same_state(&store, &whole);
        assert!(matches!(released.open(&data), Err(StoreError::InUse { .. })));
        store.stop();
        drop(store);
        drop(copy);
        assert_eq!(contents(), before);
    }
}

#[test]
fn a_store_with_all_blocks_needs_nothing_of_its_earlier_index() {
    let released = Released::new();
    let all = released.data(0);
    let whole = released.open(&all).unwrap();
    let harms: [fn(&Path); 2] = [
        |data| fs::remove_file(data.join("index/version")).unwrap(),
        |data| fs::rename(data.join("index"), data.join("index-removed")).unwrap(),
    ];
    for harm in harms {
        let data = released.data(0);
        harm(&data.0);
        assert_same_state(&released.open(&data).unwrap(), &whole);
        assert!(!data.0.join("index-removed").exists());
    }
}

#[test]
fn a_pruned_store_that_cannot_be_converted_keeps_its_files() {
    let released = Released::new();
    let data = released.data(3);
    for name in ["snapshot", "index"] {
        fs::rename(data.0.join(name), data.0.join("aside")).unwrap();
        let error = released.open(&data).unwrap_err().to_string();
        assert!(error.contains("cairn backup restore"), "{error}");
        fs::rename(data.0.join("aside"), data.0.join(name)).unwrap();
    }
    assert_same_state(&released.open(&data).unwrap(), &released.open(&released.data(0)).unwrap());
}

#[test]
fn a_store_without_peers_that_has_lost_its_blocks_is_refused_and_keeps_its_files() {
    let released = Released::new();
    for has_state in [true, false] {
        let data = released.data(0);
        for path in files_below(&data.0.join("blocks")) {
            fs::remove_file(path).unwrap();
        }
        if !has_state {
            fs::remove_dir_all(data.0.join("snapshot")).unwrap();
        }
        for _ in 0..2 {
            assert!(matches!(released.open(&data), Err(StoreError::Corrupt { .. })));
            assert!(data.0.join("index/keyspaces").exists());
            assert_eq!(data.0.join("snapshot").exists(), has_state);
        }
    }
}

#[test]
fn a_store_with_a_damaged_block_keeps_its_state() {
    let released = Released::new();
    let all = released.data(0);
    let data = released.data(0);
    let whole = released.open(&all).unwrap();
    let span = whole.blocks.log().span(Height(2)).unwrap().unwrap();
    let path = segments::segment_path(&data.0.join("blocks"), span.segment);
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(b"damage", u64::from(span.sector) * SECTOR as u64 + 100).unwrap();
    let store = released.open(&data).unwrap();
    assert_eq!((store.tip_and_state(), store.damaged()), (whole.tip_and_state(), vec![Height(2)]));
    store.repair(&whole.block(Height(2)).unwrap().unwrap()).unwrap();
    assert_same_state(&store, &whole);
}

#[test]
fn pruned_blocks_complete_the_lists_of_a_converted_store() {
    let released = Released::new();
    let all = released.data(0);
    let data = released.data(3);
    let whole = released.open(&all).unwrap();
    let store = released.open(&data).unwrap();
    let rows =
        (1..).map(|it| whole.rows(Height(it)).unwrap()).find(|it| !it.spent.is_empty()).unwrap();
    let (spent, spender) = rows.spent[0];
    let owner = whole.output_rows(&[spent]).unwrap()[0].as_ref().unwrap().owners[0];
    assert!(matches!(store.outputs_of(&owner, Spent::Yes, 99), Err(StoreError::Pruned { .. })));
    while let Some(height) = store.first_unindexed() {
        store.index_pruned(&whole.block(height).unwrap().unwrap()).unwrap();
    }
    store.stop();
    drop(store);
    let store = released.open(&data).unwrap();
    let all = |it: &Embedded| it.outputs_of(&owner, Spent::Either, 999).unwrap();
    assert_eq!((all(&store), store.rows(rows.height).unwrap()), (all(&whole), rows));
    let view = store.view(&Reads { transactions: vec![], outputs: vec![spent] }).unwrap();
    assert_eq!(view.outputs[&spent], OutputState::Spent(spender));
    assert!(matches!(store.locate(&spender).unwrap(), Some(Located::Committed(_))));
}

#[test]
fn the_blocks_of_an_earlier_version_are_packed_behind_the_start() {
    let released = Released::new();
    let data = released.data(0);
    let store = released.open(&data).unwrap();
    let blocks = |it: &Embedded| {
        Vec::from_iter((1..=it.tip().height.0).map(|at| it.block_to_index(Height(at)).unwrap()))
    };
    let before = blocks(&store);
    let bytes = store.block_bytes();
    store.scrub.pack_plain_blocks();
    assert!(store.block_bytes() < bytes * 9 / 10, "{} of {bytes}", store.block_bytes());
    drop(store);
    assert_eq!(blocks(&released.open(&data).unwrap()), before);
}
