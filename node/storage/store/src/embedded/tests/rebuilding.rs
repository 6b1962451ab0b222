//! A pruned store that has lost its index, and a backup that is whole, away, short or forged.

use std::collections::BTreeMap;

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
    let (genesis, findings) = (Arc::clone(&scenario.federation.genesis), &Findings::ignored());
    let opened = Opened::open(path, genesis, damaged, Some(backup), OPTIONS, findings)?;
    Embedded::start(opened, OPTIONS, findings)
}

fn away() -> BackupBlocks {
    BackupBlocks::new(&Federation::new(1).genesis, || Err("the bucket is away".to_owned()))
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read = |it: PathBuf| (it.strip_prefix(directory).unwrap().into(), fs::read(&it).unwrap());
    files_below(directory).into_iter().map(read).collect()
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
        let tip = open(&whole.0, &scenario.federation).unwrap().tip();
        for (lose, damaged) in LOSSES
            .into_iter()
            .flat_map(|it| [(it, DamagedBlocks::Refuse), (it, DamagedBlocks::Fetch)])
        {
            let copy = Scratch::copy_of(&whole.0);
            lose(&copy.0);
            let backup = backup_of(&scenario.federation, &scenario.blocks[..2]);
            let store = open_backed_up(&copy.0, &scenario, damaged, backup).unwrap();
            assert_eq!((store.tip(), store.unindexed()), (tip.clone(), None));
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
        assert_eq!(store.tip().0.height, Height(0));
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
    let (genesis, findings) = (Arc::clone(&scenario.federation.genesis), Findings::recorded());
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
    assert_eq!(open().tip().0.height, Height(0));
    fs::rename(scratch.0.join("rows"), scratch.0.join("index-unusable/rows")).unwrap();
    scenario.check_pruned(&open(), 2);
}
