//! The scrub continues where the last process has left it.

use std::cell::Cell;

use super::*;

#[test]
fn a_scrub_that_is_stopped_after_each_step_still_reads_everything_once() {
    let (scratch, scenario) = stored_scenario();
    let mut blocks = 0;
    let mut starts = 0;
    loop {
        let store = open(&scratch.0, &scenario.federation).unwrap();
        // Each read is followed by a pause, and the process stops at the second one.
        let pauses = Cell::new(0);
        let wait = |_| pauses.replace(pauses.get() + 1) < 1;
        let has_ended = store.scrub.continue_pass(Duration::from_secs(1 << 30), &wait);
        assert_eq!(store.damage_counts().damaged, 0);
        blocks += store.damage_counts().blocks;
        starts += 1;
        if has_ended {
            break;
        }
        assert!(starts < 100, "it never ends");
    }
    assert_eq!(blocks, 4);
    assert!(starts > 5, "the index takes several starts too: {starts}");
    assert!(!scratch.0.join("scrub-position").exists());
}

#[test]
fn a_scrub_that_is_continued_finds_damage_at_the_end_of_the_index() {
    let (scratch, scenario) = stored_scenario();
    let rows = fs::File::options().write(true).open(scratch.0.join("index/rows")).unwrap();
    rows.write_all_at(b"damage", rows.metadata().unwrap().len() - 6).unwrap();
    let finds_it = |_: u32| {
        let store = open(&scratch.0, &scenario.federation).unwrap();
        store.scrub.continue_pass(Duration::from_secs(1 << 30), &|_| false);
        store.damage_counts().damaged > 0
    };
    assert!((0..100).any(finds_it));
}
