//! Damaged files of every kind, with and without peers that have the blocks.

use cairn_base::pace::Pace;
use cairn_ledger::block::Block;

use super::*;
use crate::certified;

pub(super) fn open_fetching(
    path: &Path,
    federation: &Federation,
) -> Result<Arc<Embedded>, StoreError> {
    let genesis = Arc::clone(&federation.genesis);
    open_with(path, genesis, DamagedBlocks::Fetch, OPTIONS).map(Arc::new)
}

/// Repairs a store with the blocks of peers, as a validator does, and checks its content.
fn recover(store: &Arc<Embedded>, scenario: &Scenario) {
    let retrying = RetryingStore::new(Arc::clone(store) as Arc<dyn Store>);
    for height in (1..=retrying.tip().height.0).map(Height) {
        // Without a cache, which would hide the damage.
        if let Err(error) = store.block_to_index(height) {
            assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
        }
    }
    for height in store.damaged().into_iter().filter(|height| *height <= store.tip().height.next())
    {
        store.repair(&scenario.blocks[usize::try_from(height.0 - 1).unwrap()]).unwrap();
    }
    for block in &scenario.blocks[usize::try_from(retrying.tip().height.0).unwrap()..] {
        assert_eq!(scenario.federation.commit(&retrying, &block.body), *block);
    }
    assert_eq!(store.damaged(), []);
    scenario.check(&retrying);
}

/// A change of a file.
type Harm = (&'static str, fn(&mut Vec<u8>, usize));

const HARMS: [Harm; 4] = [
    ("a byte changed", |bytes, at| bytes[at] ^= 0x55),
    ("cut", |bytes, at| bytes.truncate(at)),
    ("zeros from there on", |bytes, at| bytes[at..].fill(0)),
    ("some sectors overwritten", |bytes, at| {
        let end = bytes.len().min(at + 2 * SECTOR);
        bytes[at..end].fill(0xA7);
    }),
];

/// Opens a copy of a directory with one damaged file, repairs it, and opens it again.
fn survives(directory: &Path, scenario: &Scenario, what: &str, harm: impl FnOnce(&Path)) {
    let copy = Scratch::copy_of(directory);
    harm(&copy.0);
    let store = match open_fetching(&copy.0, &scenario.federation) {
        Ok(store) => store,
        // A changed format number looks like a later version.
        Err(StoreError::FormatTooNew { .. }) => return,
        Err(error) => panic!("{what}: {error}"),
    };
    println!("{what}: {} damaged, tip {}", store.damaged().len(), store.tip().height);
    recover(&store, scenario);
    store.stop();
    drop(store);
    // Then nothing is damaged, so it also opens without peers.
    scenario.check(
        &open(&copy.0, &scenario.federation).unwrap_or_else(|error| panic!("{what}: {error}")),
    );
    // Also without the files that are derived from the blocks.
    keep_only_blocks(&copy.0);
    scenario.check(
        &open(&copy.0, &scenario.federation).unwrap_or_else(|error| panic!("{what}: {error}")),
    );
}

#[test]
fn every_damaged_file_is_repaired() {
    let stopped = stored_scenario();
    let killed = {
        let scratch = Scratch::in_memory();
        let federation = Federation::new(4);
        let store = open(&scratch.0, &federation).unwrap();
        let scenario = Scenario::run(federation, &store);
        (scratch, scenario)
    };
    for (how, (scratch, scenario)) in [("stopped", stopped), ("killed", killed)] {
        for (file, path) in files(&scratch.0).iter().enumerate() {
            let name = path.strip_prefix(&scratch.0).unwrap();
            let bytes = fs::read(path).unwrap();
            let used = bytes.iter().rposition(|byte| *byte != 0).map_or(1, |last| last + 1);
            let places = if name.starts_with("index") { HARMS.len() } else { 3 * HARMS.len() };
            for number in 0..places {
                let (harm, change) = HARMS[(file + number) % HARMS.len()];
                let at = used * (2 * number + 1) / (2 * places);
                let what = format!("{how}, {}, {harm} at {at}", name.display());
                survives(&scratch.0, &scenario, &what, |copy| {
                    let mut bytes = bytes.clone();
                    change(&mut bytes, at);
                    fs::write(copy.join(name), bytes).unwrap();
                });
            }
            let what = format!("{how}, {}, removed", name.display());
            survives(&scratch.0, &scenario, &what, |copy| {
                fs::remove_file(copy.join(name)).unwrap();
            });
        }
        for name in ["blocks", "index"] {
            if scratch.0.join(name).exists() {
                survives(&scratch.0, &scenario, &format!("{how}, {name}, removed"), |copy| {
                    fs::remove_dir_all(copy.join(name)).unwrap();
                });
            }
        }
    }
}

#[test]
fn an_older_copy_of_any_file_or_directory_is_brought_up_to_date() {
    let (_, scenario) = stored_scenario();
    let memory = MemoryStore::new(&scenario.federation.genesis);
    let scratch = Scratch::in_memory();
    let mut earlier = None;
    for blocks in scenario.blocks.chunks(2) {
        let store = open(&scratch.0, &scenario.federation).unwrap();
        for block in blocks {
            let (_, changes) = scenario.federation.decide(&memory, &block.body);
            memory.commit(block, &changes).unwrap();
            store.commit(block, &changes).unwrap();
        }
        store.stop();
        drop(store);
        earlier.get_or_insert_with(|| Scratch::copy_of(&scratch.0));
    }
    let earlier = earlier.unwrap();
    for path in files(&earlier.0) {
        let name = path.strip_prefix(&earlier.0).unwrap();
        if scratch.0.join(name).exists() {
            survives(&scratch.0, &scenario, &format!("older {}", name.display()), |copy| {
                copy_all(&path, &copy.join(name));
            });
        }
    }
    for name in ["blocks", "index", ""] {
        survives(&scratch.0, &scenario, &format!("older directory {name}"), |copy| {
            fs::remove_dir_all(copy.join(name)).unwrap();
            copy_all(&earlier.0.join(name), &copy.join(name));
        });
    }
}

#[test]
fn a_damaged_last_block_does_not_change_the_tip() {
    let (scratch, mut scenario) = stored_scenario();
    let (file, from, to) = last_record(&scratch.0, &scenario);
    let segment = fs::File::options().write(true).open(&file).unwrap();
    segment.write_all_at(&vec![7; usize::try_from(to - from).unwrap()], from).unwrap();
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    assert_eq!((store.tip().height, store.damaged()), (Height(4), vec![Height(4)]));
    assert_eq!(store.header(Height(4)).unwrap().as_ref(), Some(&scenario.blocks[3].header));
    assert!(matches!(store.block(Height(4)), Err(StoreError::Damaged { height: Height(4) })));
    // The chain does not wait for the repair.
    scenario.blocks.push(scenario.federation.commit(&*store, &[]));
    recover(&store, &scenario);
    let expected = DamageCounts { damaged: 1, repaired: 1, ..DamageCounts::default() };
    assert_eq!(store.damage_counts(), expected);
}

#[test]
fn a_block_that_is_damaged_while_the_store_is_open_is_replaced() {
    let (scratch, scenario) = stored_scenario();
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    let file = scratch.0.join("blocks/00000000.seg");
    let mut bytes = fs::read(&file).unwrap();
    bytes[100] ^= 4;
    fs::write(&file, bytes).unwrap();
    let place = Place { height: Height(1), index: 0 };
    for _ in 0..2 {
        assert!(matches!(store.transaction(place), Err(StoreError::Damaged { .. })));
    }
    assert_eq!(store.damaged(), [Height(1)]);
    // It rejects another block, the certificate of another block, and a changed block.
    let right = &scenario.blocks[0];
    let wrong: [Block; 3] = [
        Block { certificate: scenario.blocks[1].certificate.clone(), ..(**right).clone() },
        Block { body: vec![Arc::from(&b"{}"[..]); 2], ..(**right).clone() },
        {
            let mut certificate = right.certificate.clone();
            certificate.signatures[2].1[5] ^= 1;
            Block { certificate, ..(**right).clone() }
        },
    ];
    for block in &wrong {
        assert!(matches!(store.repair(block), Err(StoreError::Foreign(_))));
    }
    let mut header = right.header.clone();
    header.time_ms += 1;
    let certificate = scenario.federation.certify(&header);
    let fork = Block { header, certificate, ..(**right).clone() };
    certified::check(&fork, &scenario.federation.genesis).unwrap();
    assert!(matches!(store.repair(&fork), Err(StoreError::Foreign(_))), "another history");
    assert_eq!(store.damaged(), [Height(1)]);
    recover(&store, &scenario);
}

#[test]
fn without_peers_the_error_lists_the_damage_and_files_stay() {
    let (scratch, scenario) = stored_scenario();
    for height in 1..=4 {
        let copy = Scratch::copy_of(&scratch.0);
        let spans = open_log(&copy.0.join("blocks"), &scenario.federation.genesis.chain());
        let span = spans.unwrap().span(Height(height)).unwrap().unwrap();
        let file = copy.0.join(format!("blocks/{:08}.seg", span.segment));
        let mut bytes = fs::read(&file).unwrap();
        bytes[span.sector as usize * SECTOR + 60] ^= 1;
        fs::write(&file, bytes).unwrap();
        keep_only_blocks(&copy.0);
        let before = files(&copy.0.join("blocks")).into_iter().map(|path| fs::read(path).unwrap());
        let before: Vec<_> = before.collect();
        match open(&copy.0, &scenario.federation) {
            Err(StoreError::Corrupt { path, .. }) => assert_eq!(Path::new(&path), file),
            other => panic!("block {height}: {other:?}"),
        }
        let after = files(&copy.0.join("blocks")).into_iter().map(|path| fs::read(path).unwrap());
        assert!(before == after.collect::<Vec<_>>(), "block {height}");
    }
}

#[test]
fn the_error_of_a_single_validator_lists_intact_blocks() {
    let scratch = Scratch::in_memory();
    let federation = Federation::new(1);
    let store = open(&scratch.0, &federation).unwrap();
    let scenario = Scenario::run(federation, &store);
    store.stop();
    drop(store);
    let log = open_log(&scratch.0.join("blocks"), &scenario.federation.genesis.chain()).unwrap();
    let spans = [1, 2, 3, 4].map(|it| log.span(Height(it)).unwrap().unwrap());
    drop(log);
    keep_only_blocks(&scratch.0);
    for (damaged, intact) in [(3, "1, 2, 4"), (2, "1, 4"), (1, "4")] {
        let span = spans[damaged - 1];
        let file = scratch.0.join(format!("blocks/{:08}.seg", span.segment));
        let mut bytes = fs::read(&file).unwrap();
        bytes[span.sector as usize * SECTOR + 60] ^= 1;
        fs::write(&file, bytes).unwrap();
        let why = open(&scratch.0, &scenario.federation).unwrap_err().to_string();
        let intact = intact.replace("1, 2", "1 to 2");
        assert!(why.ends_with(&format!("blocks {intact} are intact")), "{why}");
    }
}

#[test]
fn a_damaged_index_is_rebuilt_while_the_store_is_open() {
    let (scratch, scenario) = stored_scenario();
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    let retrying = RetryingStore::new(Arc::clone(&store) as Arc<dyn Store>);
    for repaired in 1..=3 {
        OPEN_HARMS[1].1(&scratch.0.join("index/rows"), 10);
        scenario.check(&retrying);
        store.index.wait_for_repairs().unwrap();
        assert_eq!(store.damage_counts().repaired, repaired);
    }
}

/// A change of a file that is open.
type OpenHarm = (&'static str, fn(&Path, u64));

const OPEN_HARMS: [OpenHarm; 3] = [
    ("a byte changed", |path, at| {
        let file = fs::File::options().read(true).write(true).open(path).unwrap();
        let mut byte = [0];
        file.read_exact_at(&mut byte, at).unwrap();
        file.write_all_at(&[byte[0] ^ 0x55], at).unwrap();
    }),
    ("cut", |path, at| {
        fs::File::options().write(true).open(path).unwrap().set_len(at).unwrap();
    }),
    ("removed", |path, _| {
        if path.is_dir() {
            fs::remove_dir_all(path).unwrap()
        } else {
            fs::remove_file(path).unwrap()
        }
    }),
];

/// Reads everything, and repairs it with the blocks of peers.
fn scrub(store: &Embedded, scenario: &Scenario) -> DamageCounts {
    store.scrub.run(&Pace::at_once());
    while !store.damaged().is_empty() {
        for height in store.damaged() {
            store.repair(&scenario.blocks[usize::try_from(height.0 - 1).unwrap()]).unwrap();
        }
    }
    store.index.wait_for_repairs().unwrap();
    store.damage_counts()
}

#[test]
fn an_old_block_that_was_damaged_while_the_store_was_closed_is_reported_after_a_scrub() {
    let (scratch, scenario) = stored_scenario();
    OPEN_HARMS[0].1(&scratch.0.join("blocks/00000000.seg"), 100);
    let damaged = || open_fetching(&scratch.0, &scenario.federation).unwrap().damaged();
    assert_eq!(damaged(), [], "the index has what came of it");
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    store.scrub().unwrap();
    assert_eq!(store.damaged(), [Height(1)]);
    store.stop();
    drop(store);
    assert_eq!(damaged(), [Height(1)]);
    recover(&open_fetching(&scratch.0, &scenario.federation).unwrap(), &scenario);
    assert_eq!(damaged(), []);
}

#[test]
fn a_scrub_repairs_every_file_that_is_damaged_while_the_store_is_open() {
    let (scratch, scenario) = stored_scenario();
    let store = open_fetching(&scratch.0, &scenario.federation).unwrap();
    // Then one block is not where it was first written.
    OPEN_HARMS[0].1(&scratch.0.join("blocks/00000000.seg"), 100);
    assert_eq!(scrub(&store, &scenario).repaired, 1);
    store.stop();
    drop(store);
    let mut paths = files(&scratch.0);
    paths.extend(["blocks", "index"].map(|name| scratch.0.join(name)));
    for path in paths {
        let name = path.strip_prefix(&scratch.0).unwrap();
        for (harm, change) in OPEN_HARMS {
            if path.is_dir() && harm != "removed" {
                continue;
            }
            let what = format!("{}, {harm}", name.display());
            let copy = Scratch::copy_of(&scratch.0);
            let store = open_fetching(&copy.0, &scenario.federation).unwrap();
            assert_eq!(scrub(&store, &scenario).damaged, 0, "{what}: nothing is damaged yet");
            // A segment that was made ahead of need is empty.
            let used = if path.is_dir() { 1 } else { used_bytes(&path) };
            change(&copy.0.join(name), used / 4);
            let counts = scrub(&store, &scenario);
            println!("{what}: {counts:?}");
            assert_eq!(counts.damaged > 0, used > 0, "{what}");
            assert_eq!(counts.repaired, counts.damaged, "{what}");
            assert_eq!(scrub(&store, &scenario).damaged, counts.damaged, "{what}: it is repaired");
            scenario.check(&*store);
            store.stop();
            drop(store);
            // It opens without peers, so nothing is damaged.
            scenario.check(&open(&copy.0, &scenario.federation).unwrap());
        }
    }
}

/// The size of a file without the zeros at its end.
fn used_bytes(path: &Path) -> u64 {
    let bytes = fs::read(path).unwrap();
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1)
}
