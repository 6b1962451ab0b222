//! What opening and scrubbing report as findings, and which of them they call repaired.

use super::*;
use crate::Problem;

/// Opens and scrubs a store. Returns each problem, the name of its file, and whether it is repaired.
fn examine(
    path: &Path,
    scenario: &Scenario,
    damaged: DamagedBlocks,
) -> Vec<(Problem, String, bool)> {
    let genesis = Arc::clone(&scenario.federation.genesis);
    let findings = Findings::recorded();
    if let Ok(opened) = Opened::open(path, genesis, damaged, None, OPTIONS, &findings) {
        let store = Embedded::start(opened, OPTIONS, &findings).unwrap();
        store.scrub().unwrap();
        store.stop();
    }
    let name = |file: &Path| file.strip_prefix(path).unwrap().display().to_string();
    findings.take().into_iter().map(|it| (it.problem, name(&it.path), it.is_repaired)).collect()
}

fn damage_first_block(path: &Path) {
    let segment = fs::File::options().write(true).open(path.join("blocks/00000000.seg")).unwrap();
    segment.write_all_at(b"not what was written", 100).unwrap();
}

#[test]
fn files_that_are_made_again_are_reported_as_repaired() {
    let (whole, scenario) = stored_scenario();
    for (written, problem, named) in [
        ("store.json", Problem::DamagedLabel, "store.json.damaged"),
        ("index/manifest", Problem::UnusableIndex, "index"),
        ("index.damaged", Problem::UnusableIndex, "index"),
    ] {
        let copy = Scratch::copy_of(&whole.0);
        fs::write(copy.0.join(written), "?").unwrap();
        let found = examine(&copy.0, &scenario, DamagedBlocks::Fetch);
        assert_eq!(found, [(problem, named.to_owned(), true)]);
    }
    assert_eq!(examine(&whole.0, &scenario, DamagedBlocks::Fetch), []);
}

#[test]
fn a_damaged_block_that_the_index_needs_is_not_reported_as_repaired() {
    let (scratch, scenario) = stored_scenario();
    damage_first_block(&scratch.0);
    fs::write(scratch.0.join("index.damaged"), "").unwrap();
    let found = examine(&scratch.0, &scenario, DamagedBlocks::Fetch);
    let index = (Problem::UnusableIndex, "index".to_owned(), true);
    let block = (Problem::DamagedBlock(Height(1)), "blocks/00000000.seg".to_owned(), false);
    assert_eq!(found, [index, block]);
}

#[test]
fn pruned_blocks_are_not_reported_as_damaged_when_the_index_is_lost() {
    let (scratch, scenario) = stored_scenario();
    let store = open(&scratch.0, &scenario.federation).unwrap();
    store.prune(Height(2)).unwrap();
    // This removes the bytes of the pruned blocks.
    store.erase(&[], &mut |_| ()).unwrap();
    drop(store);
    fs::remove_file(scratch.0.join("index/rows")).unwrap();
    let found = examine(&scratch.0, &scenario, DamagedBlocks::Fetch);
    assert_eq!(found, [(Problem::IrreplaceableFile, "index".to_owned(), false)]);
    assert_eq!(examine(&scratch.0, &scenario, DamagedBlocks::Fetch), []);
}

#[test]
fn findings_outlast_an_opening_that_fails() {
    let (scratch, scenario) = stored_scenario();
    damage_first_block(&scratch.0);
    fs::write(scratch.0.join("index/manifest"), "?").unwrap();
    let found = examine(&scratch.0, &scenario, DamagedBlocks::Refuse);
    assert_eq!(found, [(Problem::UnusableIndex, "index".to_owned(), false)]);
}
