//! A pruned store that has lost its index or a segment, and a backup that is whole, away, short or forged.

use std::collections::BTreeMap;

use cairn_ledger::erasure::{Erasure, Ground, Target};

use super::*;
use crate::{Problem, tests::backup_of};

/// A stopped store of one validator that has pruned two of its four blocks.
fn pruned(federation: Federation) -> (Scratch, Scenario) {
    let scratch = Scratch::in_memory();
    let store = open(&scratch.0, &federation).unwrap();
    let scenario = Scenario::run(federation, &store);
    store.prune(Height(2)).unwrap();
    // This removes the bytes of the pruned blocks.
    store.erase(&[], &mut |_| ()).unwrap();
    store.stop();
    drop(store);
    (scratch, scenario)
}

fn open_backed_up(
    path: &Path,
    scenario: &Scenario,
    damaged: DamagedBlocks,
    backup: BackupBlocks,
) -> Result<Embedded, StoreError> {
    let genesis = Arc::clone(&scenario.federation.genesis);
    let findings = &Findings::ignored();
    let opened = Opened::open(path, genesis, damaged, Some(backup), OPTIONS, findings)?;
    Embedded::start(opened, OPTIONS, findings)
}

fn away() -> BackupBlocks {
    BackupBlocks::new(&Federation::new(1).genesis, |_| Err("the bucket is away".to_owned()))
}

/// Without empty files: a look at the tree of blocks makes one.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read = |it: PathBuf| (it.strip_prefix(directory).unwrap().into(), fs::read(&it).unwrap());
    files_below(directory).into_iter().map(read).filter(|(_, bytes)| !bytes.is_empty()).collect()
}

const LOSSES: [fn(&Path); 4] = [
    |data| fs::write(data.join("index/manifest"), "?").unwrap(),
    |data| fs::remove_file(data.join("index/rows")).unwrap(),
    |data| fs::remove_dir_all(data.join("index")).unwrap(),
    |data| fs::write(data.join("index.damaged"), "").unwrap(),
];

#[test]
fn the_index_is_rebuilt_from_the_backup_and_the_kept_blocks() {
    for federation in [Federation::new(1), Federation::newest(1)] {
        let (whole, scenario) = pruned(federation);
        let tip = open(&whole.0, &scenario.federation).unwrap().tip_and_state();
        for (lose, damaged) in LOSSES
            .into_iter()
            .flat_map(|it| [(it, DamagedBlocks::Refuse), (it, DamagedBlocks::Fetch)])
        {
            let copy = Scratch::copy_of(&whole.0);
            lose(&copy.0);
            let backup = backup_of(&scenario.federation, &scenario.blocks[..2]);
            let store = open_backed_up(&copy.0, &scenario, damaged, backup).unwrap();
            assert_eq!((store.tip_and_state(), store.first_unindexed()), (tip.clone(), None));
            scenario.check_pruned(&store, 2);
            store.scrub().unwrap();
            drop(store);
            scenario.check_pruned(&open(&copy.0, &scenario.federation).unwrap(), 2);
        }
    }
}

#[test]
fn a_backup_that_is_away_short_or_forged_changes_nothing() {
    let (scratch, scenario) = pruned(Federation::new(1));
    let Scenario { federation, blocks, .. } = &scenario;
    // The validator has signed these too, and they lead to the same state.
    let mut twin = Block::clone(&blocks[1]);
    twin.header.time_ms += 1;
    twin.certificate = federation.certify(&twin.header);
    let mut edited = Block::clone(&blocks[0]);
    edited.body.swap(0, 1);
    fs::rename(scratch.0.join("index/rows"), scratch.0.join("rows")).unwrap();
    let before = contents(&scratch.0);
    for (backup, cause) in [
        (away(), "the bucket is away"),
        (backup_of(federation, &blocks[..1]), "it ends before block 2"),
        (backup_of(federation, &blocks[1..]), "in place of block 1"),
        (backup_of(federation, &[blocks[0].clone(), twin.into()]), "block 3 does not follow"),
        (backup_of(federation, &[edited.into(), blocks[1].clone()]), "failed: block 1"),
    ] {
        let opened = open_backed_up(&scratch.0, &scenario, DamagedBlocks::Refuse, backup);
        let error = opened.unwrap_err().to_string();
        assert!(error.contains(cause) && error.contains("retention.backup"), "{error}");
        assert!(contents(&scratch.0) == before, "{cause}");
    }
    fs::rename(scratch.0.join("rows"), scratch.0.join("index/rows")).unwrap();
    scenario.check_pruned(&open(&scratch.0, federation).unwrap(), 2);
}

#[test]
fn a_noted_index_stays_in_use_while_the_backup_is_away() {
    let (scratch, scenario) = pruned(Federation::new(1));
    LOSSES[3](&scratch.0);
    let store = open_backed_up(&scratch.0, &scenario, DamagedBlocks::Refuse, away()).unwrap();
    scenario.check_pruned(&store, 2);
}

#[test]
fn a_store_that_waits_for_peers_keeps_its_index_until_the_backup_is_back() {
    let (scratch, scenario) = pruned(Federation::new(4));
    LOSSES[0](&scratch.0);
    let before = contents(&scratch.0.join("index"));
    for _ in 0..2 {
        let store = open_backed_up(&scratch.0, &scenario, DamagedBlocks::Fetch, away()).unwrap();
        assert_eq!(store.tip().height, Height(0));
        assert!(contents(&scratch.0.join("index-unusable")) == before);
    }
    let backup = backup_of(&scenario.federation, &scenario.blocks[..2]);
    let store = open_backed_up(&scratch.0, &scenario, DamagedBlocks::Fetch, backup).unwrap();
    scenario.check_pruned(&store, 2);
    assert!(!scratch.0.join("index-unusable").exists());
}

#[test]
fn an_index_stays_if_its_rebuild_meets_a_damaged_block() {
    let (scratch, scenario) = stored_scenario();
    let segment = fs::File::options().write(true).open(scratch.0.join("blocks/00000000.seg"));
    segment.unwrap().write_all_at(b"damage", 100).unwrap();
    LOSSES[1](&scratch.0);
    let before = contents(&scratch.0.join("index"));
    assert!(open(&scratch.0, &scenario.federation).is_err());
    assert!(contents(&scratch.0.join("index-unusable")) == before);
}

#[test]
fn a_rebuild_is_reported_as_a_repair() {
    let (scratch, scenario) = pruned(Federation::new(1));
    LOSSES[0](&scratch.0);
    let genesis = Arc::clone(&scenario.federation.genesis);
    let findings = Findings::recorded();
    let backup = Some(backup_of(&scenario.federation, &scenario.blocks));
    Opened::open(&scratch.0, genesis, DamagedBlocks::Refuse, backup, OPTIONS, &findings).unwrap();
    let found = Vec::from_iter(findings.take().into_iter().map(|it| (it.problem, it.is_repaired)));
    assert_eq!(found, [(Problem::IndexRebuiltFromBackup, true)]);
}

#[test]
fn damage_that_is_found_while_the_store_is_open_is_repaired_from_a_backup_that_is_right() {
    let (whole, scenario) = pruned(Federation::new(1));
    let Scenario { federation, blocks, .. } = &scenario;
    let mut twin = Block::clone(&blocks[1]);
    twin.header.time_ms += 1;
    twin.certificate = federation.certify(&twin.header);
    for (second, is_right) in [(blocks[1].clone(), true), (twin.into(), false)] {
        let copy = Scratch::copy_of(&whole.0);
        let backup = backup_of(federation, &[blocks[0].clone(), second]);
        let store = open_backed_up(&copy.0, &scenario, DamagedBlocks::Refuse, backup).unwrap();
        let rows = fs::File::options().write(true).open(copy.0.join("index/rows")).unwrap();
        rows.write_all_at(b"damage", 10).unwrap();
        assert_eq!(store.scrub().is_ok(), is_right);
        assert_eq!(store.damage_counts().repaired, u64::from(is_right));
        if is_right {
            scenario.check_pruned(&store, 2);
            drop(store);
            scenario.check_pruned(&open(&copy.0, federation).unwrap(), 2);
        }
    }
}

#[test]
fn an_index_that_was_set_aside_is_taken_back_when_its_files_are() {
    let (scratch, scenario) = pruned(Federation::new(4));
    let open = || open_backed_up(&scratch.0, &scenario, DamagedBlocks::Fetch, away()).unwrap();
    fs::rename(scratch.0.join("index/rows"), scratch.0.join("rows")).unwrap();
    assert_eq!(open().tip().height, Height(0));
    fs::rename(scratch.0.join("rows"), scratch.0.join("index-unusable/rows")).unwrap();
    scenario.check_pruned(&open(), 2);
}

/// The segments with a block that is not pruned.
fn kept_segments(data: &Path) -> Vec<PathBuf> {
    let mut segments = files_below(&data.join("blocks"));
    segments.retain(|it| it.extension().is_some_and(|it| it == "seg"));
    segments.retain(|it| fs::read(it).unwrap().iter().take(SECTOR).any(|byte| *byte != 0));
    segments.into_iter().map(|it| it.strip_prefix(data).unwrap().to_owned()).collect()
}

/// A stopped store of one validator with several segments, and the blocks as a backup has them. The store has pruned
/// the first block, and has erased the third since that backup.
fn with_several_segments() -> (Scratch, Federation, Vec<Arc<Block>>) {
    let scratch = Scratch::in_memory();
    let federation = Federation::newest(1);
    let store = open(&scratch.0, &federation).unwrap();
    let asset = |number| create(&key(1), &format!("<{number}>"), &[(&[key(1).public()], 1)]);
    let assets = Vec::from_iter((1..=48).map(asset));
    let mut bodies = Vec::from_iter(assets.iter().map(|it| Arc::clone(&it.bytes)));
    let targets = vec![Target::new(assets[2].id, assets[2].id)];
    let erasure = Erasure::split(Ground::Election, targets, None).remove(0);
    let chain = federation.genesis.chain();
    bodies.push(erasure.vote(chain, &federation.member(0)).unwrap().into());
    bodies.push(erasure.declaration(chain, &[&key(1)]).unwrap().into());
    let blocks = Vec::from_iter(bodies.into_iter().map(|it| federation.commit(&store, &[it])));
    let mark = blocks[49].erasures()[0].mark;
    store.block_tree().catch_up(&store).unwrap();
    store.prune(Height(1)).unwrap();
    store.erase(&[Height(3)], &mut |it| assert!(it.erase(0, mark).unwrap())).unwrap();
    store.stop();
    drop(store);
    (scratch, federation, blocks)
}

fn open_alone(
    path: &Path,
    federation: &Federation,
    backup: Option<BackupBlocks>,
) -> Result<Embedded, StoreError> {
    let genesis = Arc::clone(&federation.genesis);
    let findings = &Findings::ignored();
    let opened = Opened::open(path, genesis, DamagedBlocks::Refuse, backup, OPTIONS, findings)?;
    Embedded::start(opened, OPTIONS, findings)
}

fn all_kept(store: &Embedded) -> Vec<Arc<Block>> {
    let heights = store.pruned_to().next().0..=store.tip().height.0;
    heights.map(|it| store.block(Height(it)).unwrap().unwrap()).collect()
}

#[test]
fn lost_segments_are_refilled_from_the_backup_without_erased_data() {
    let (whole, federation, blocks) = with_several_segments();
    let expected = all_kept(&open(&whole.0, &federation).unwrap());
    assert_ne!(expected[1], blocks[2]);
    let segments = kept_segments(&whole.0);
    assert!(segments.len() > 2, "{segments:?}");
    for lost in segments.into_iter().chain(["blocks".into()]) {
        for loses_index in [false, true] {
            let copy = Scratch::copy_of(&whole.0);
            let path = copy.0.join(&lost);
            match path.is_dir() {
                true if loses_index => continue,
                true => fs::remove_dir_all(path).unwrap(),
                false => fs::remove_file(path).unwrap(),
            }
            if loses_index {
                fs::remove_dir_all(copy.0.join("index")).unwrap();
            }
            // The second start needs no backup.
            for backup in [Some(backup_of(&federation, &blocks)), None] {
                let store = open_alone(&copy.0, &federation, backup);
                let store = store.unwrap_or_else(|it| panic!("{lost:?} {loses_index}: {it}"));
                assert!(all_kept(&store) == expected, "{lost:?} {loses_index}");
                store.stop();
            }
        }
    }
}

#[test]
fn no_segment_is_refilled_from_a_backup_that_is_away_short_or_forged() {
    let (scratch, federation, blocks) = with_several_segments();
    let last = kept_segments(&scratch.0).into_iter().max().unwrap();
    fs::remove_file(scratch.0.join(last)).unwrap();
    let mut twin = Block::clone(&blocks[49]);
    twin.header.time_ms += 1;
    twin.certificate = federation.certify(&twin.header);
    let refuse_last = |block: &Block| match block.header.height {
        Height(50) => Err("a signature is wrong".to_owned()),
        _ => Ok(()),
    };
    let before = contents(&scratch.0);
    for (backup, cause) in [
        (away(), "the bucket is away"),
        (backup_of(&federation, &blocks[..49]), "it ends before block 50"),
        (backup_of(&federation, &[&blocks[..49], &[twin.into()]].concat()), "another block 50"),
        (
            backup_of(&federation, &blocks).with_certificate_check(refuse_last),
            "block 50: a signature is wrong",
        ),
    ] {
        let error = open_alone(&scratch.0, &federation, Some(backup)).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
        assert!(contents(&scratch.0) == before, "{cause}");
    }
}

#[test]
fn a_segment_is_refilled_only_with_marks_that_an_erasure_proves() {
    let (scratch, federation, blocks) = with_several_segments();
    let expected = all_kept(&open(&scratch.0, &federation).unwrap());
    let mark = blocks[49].erasures()[0].mark;
    let backup_with_marks = |indexes: std::ops::Range<usize>| {
        let mut blocks = blocks.clone();
        for block in &mut blocks[indexes] {
            assert!(Arc::make_mut(block).erase(0, mark).unwrap());
        }
        Some(backup_of(&federation, &blocks))
    };

    let copy = Scratch::copy_of(&scratch.0);
    let first = kept_segments(&copy.0).into_iter().min().unwrap();
    fs::remove_file(copy.0.join(first)).unwrap();
    let error = open_alone(&copy.0, &federation, backup_with_marks(0..48)).unwrap_err().to_string();
    assert!(error.contains("lacks its data"), "{error}");
    let store = open_alone(&copy.0, &federation, backup_with_marks(2..3)).unwrap();
    assert!(all_kept(&store) == expected);
    store.stop();

    // The erased block is among the lost ones.
    let copy = Scratch::copy_of(&scratch.0);
    fs::remove_dir_all(copy.0.join("blocks")).unwrap();
    let store = open_alone(&copy.0, &federation, backup_with_marks(2..3)).unwrap();
    assert!(all_kept(&store) == expected);
    store.stop();
}
