//! The places of blocks stay in their file, and are found again when that is damaged or outdated.

use std::collections::BTreeMap;

use super::*;

const CHAIN: ChainId = ChainId([3; 32]);

fn payload(height: u64) -> Vec<u8> {
    height.to_be_bytes().to_vec()
}

fn open_wide(directory: &Path, pruned_to: u64) -> Log {
    let known = KnownHeights {
        absent_to: Height(pruned_to),
        pruned_to: Height(pruned_to),
        ..KnownHeights::default()
    };
    let damaged = DamagedBlocks::Refuse;
    let findings = &Findings::ignored();
    let (log, _) =
        Log::open(directory, &CHAIN, 2000 * SECTOR as u64, known, damaged, findings).unwrap();
    log.set_pruned(Height(pruned_to));
    log
}

/// A log whose blocks take one sector each.
fn log_of(blocks: u64) -> (Scratch, Log) {
    let scratch = Scratch::in_memory();
    let log = open_wide(&scratch.0, 0);
    (1..=blocks).for_each(|it| log.append(Height(it), &[&payload(it)]).unwrap());
    (scratch, log)
}

fn assert_whole(log: &Log, blocks: u64) {
    assert_eq!(log.height(), Height(blocks));
    for height in log.pruned_to().next().0..=blocks {
        assert_eq!(log.read(Height(height)).unwrap(), Some(payload(height)), "block {height}");
    }
}

#[test]
fn a_start_and_the_sums_read_no_more_places_when_the_log_is_longer() {
    let read = [4096 + 100, 6 * 4096 + 100].map(|blocks| {
        let (scratch, log) = log_of(blocks);
        drop(log);
        let log = open_wide(&scratch.0, 0);
        let at_start = log.places_read();
        assert_eq!(log.kept_bytes().unwrap(), blocks * SECTOR as u64);
        let before = log.places_read();
        log.usage().unwrap();
        assert_eq!(log.height_for(200 * SECTOR as u64).unwrap(), Height(blocks - 200));
        let for_sums = log.places_read() - before;

        log.set_pruned(Height(2100));
        for segment in [0, 1] {
            log.compact(segment, &BTreeMap::new()).unwrap();
        }
        assert_eq!(log.kept_bytes().unwrap(), (blocks - 2100) * SECTOR as u64);
        drop(log);
        let log = open_wide(&scratch.0, 2100);
        let after_pruning = log.places_read();
        assert_whole(&log, blocks);
        [at_start, for_sums, after_pruning]
    });
    assert_eq!(read[0], read[1]);
    assert!(read[0][0] < 300 && read[0][2] < 10, "{read:?}");
}

#[test]
fn damaged_places_are_found_again_by_a_read_or_a_start() {
    let (scratch, log) = log_of(5000);
    // The first record of this block is damaged.
    let segment = fs::File::options().write(true).open(scratch.0.join("00000000.seg")).unwrap();
    segment.write_all_at(b"damage", 49 * SECTOR as u64 + 20).unwrap();
    log.write_again(Height(50), &payload(50)).unwrap();
    log.append(Height(5001), &[&payload(5001)]).unwrap();
    drop(log);
    let harms: [fn(&fs::File); 4] = [
        |file| file.write_all_at(&[0; 4096], 1000).unwrap(),
        |file| file.set_len(1000).unwrap(),
        |file| file.write_all_at(b"?", 20).unwrap(),
        |file| file.write_all_at(b"?", file.metadata().unwrap().len() - 30).unwrap(),
    ];
    for harm in harms {
        for is_open in [false, true] {
            let copy = Scratch::copy_of(&scratch.0);
            let log = is_open.then(|| open_wide(&copy.0, 0));
            harm(&fs::File::options().write(true).open(copy.0.join("places")).unwrap());
            let log = log.unwrap_or_else(|| open_wide(&copy.0, 0));
            assert_whole(&log, 5001);
            let reported = log.restore_places(&Pace::at_once()).unwrap();
            assert!(reported.is_some() || !is_open);
            assert_eq!(log.restore_places(&Pace::at_once()).unwrap(), None);
            drop(log);
            assert_whole(&open_wide(&copy.0, 0), 5001);
        }
    }
}

#[test]
fn the_places_of_version_0_2_are_converted_also_if_a_compaction_has_outdated_them() {
    let (scratch, log) = log_of(5000);
    let spans = Vec::from_iter((1..=5000).map(|it| log.span(Height(it)).unwrap().unwrap()));
    log.compact(0, &BTreeMap::from([(Height(7), vec![7; 3 * SECTOR])])).unwrap();
    drop(log);
    segments::places::write(&scratch.0, &spans).unwrap();
    for is_first in [true, false] {
        let log = open_wide(&scratch.0, 0);
        assert_eq!(log.places_read() > 5000, is_first);
        assert_eq!(log.read(Height(7)).unwrap(), Some(vec![7; 3 * SECTOR]));
        assert_eq!(log.read(Height(1999)).unwrap(), Some(payload(1999)));
    }
}

#[test]
fn a_lost_segment_is_noticed_without_a_read_of_its_blocks() {
    let (scratch, log) = log_of(5000);
    drop(log);
    fs::remove_file(scratch.0.join("00000000.seg")).unwrap();
    for _ in 0..2 {
        let bytes = 2000 * SECTOR as u64;
        let findings = &Findings::ignored();
        let opened = Log::open(
            &scratch.0,
            &CHAIN,
            bytes,
            KnownHeights::default(),
            DamagedBlocks::Fetch,
            findings,
        );
        assert!(opened.unwrap().1.iter().eq((1..=2000).map(Height)));
    }
}

#[test]
fn a_stray_file_is_ignored_or_named_whatever_its_number() {
    let (scratch, log) = log_of(3);
    let stray = scratch.0.join("4294967295.seg");
    fs::write(&stray, b"stray").unwrap();
    fs::write(scratch.0.join("0.seg"), b"stray").unwrap();
    assert!(log.usage().unwrap().keys().all(|segment| *segment <= 1));
    assert_eq!(log.bytes(), 2000 * SECTOR as u64);
    drop(log);

    let error = open_log(&scratch.0, &CHAIN).unwrap_err();
    assert!(error.to_string().contains("4294967295.seg is no part"), "{error}");
    for without_data in [0, SECTOR] {
        fs::write(&stray, vec![0; without_data]).unwrap();
        assert_whole(&open_wide(&scratch.0, 0), 3);
    }
}
