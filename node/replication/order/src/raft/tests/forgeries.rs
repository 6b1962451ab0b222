//! Payloads that imitate a record of a later segment, and stay behind in a file that is used again.

use super::*;
use crate::raft::segments::{
    RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES, Segment, SegmentRecord, segment_path,
};

/// The payload with which one record fills a segment.
const FULL_PAYLOAD: usize = TINY.segment - SEGMENT_HEADER_BYTES - RECORD_HEADER_BYTES;

/// A record that is valid in a segment, and claims that all of that segment was synced.
fn forged_record(directory: &Scratch, segment_number: u64) -> Vec<u8> {
    let any_file = last_segment(&directory.0);
    let segment = Segment::open(any_file, &CHAIN, segment_number).unwrap();
    let record = SegmentRecord {
        id: log_id(1, 1, 99),
        kind: RecordKind::Blank,
        offset: 0,
        synced: TINY.segment,
        payload: Bytes::new(),
    };
    let mut bytes = Vec::new();
    segment.encode(&record, &mut bytes);
    bytes
}

/// A payload that fills a segment, with `bytes` from the offset 2,000 on.
fn full_payload_with(bytes: &[u8]) -> Vec<u8> {
    let mut payload = vec![1; FULL_PAYLOAD];
    payload[2_000..][..bytes.len()].copy_from_slice(bytes);
    payload
}

fn write_entry(log: &RaftLog, index: u64, payload: Vec<u8>) {
    let id = log_id(1, 1, index);
    log.write(vec![LogRecord { id, kind: RecordKind::Batch, payload: payload.into() }]).unwrap();
}

/// Begins the next segment with the entry `index`, and purges all entries before it.
fn purge_before(log: &RaftLog, index: u64) {
    write_entry(log, index, vec![1; 3_000]);
    log.purge_and_recycle(log_id(1, 1, index - 1)).unwrap();
}

/// Begins the next segment with the entry `index`, which is short, and opens the log again.
fn assert_reopens_after(log: RaftLog, directory: &Scratch, index: u64) {
    write_entry(&log, index, vec![1; 1_500]);
    let expected = read_all(&log);
    drop(log);
    assert_eq!(read_all(&open(directory).unwrap()), expected);
}

#[test]
fn a_payload_does_not_pass_for_a_record() {
    for restarts in [false, true] {
        let directory = Scratch::new("order");
        let mut log = open(&directory).unwrap();
        write_entry(&log, 0, full_payload_with(&forged_record(&directory, 3)));
        if restarts {
            drop(log);
            log = open(&directory).unwrap();
        }
        purge_before(&log, 1);
        assert_reopens_after(log, &directory, 2);
    }
}

#[test]
fn two_uses_of_a_file_do_not_add_up_to_a_record() {
    for first_part in 1..4 {
        let directory = Scratch::new("order");
        let log = open(&directory).unwrap();
        let forged = forged_record(&directory, 5);
        let mut without_start = forged.clone();
        without_start[..first_part].fill(1);
        write_entry(&log, 0, full_payload_with(&without_start));
        purge_before(&log, 1);
        // Segment 3 is the file of segment 1, and ends where the rest of the forged record begins.
        write_entry(&log, 2, full_payload_with(&forged)[..2_000 + first_part].to_vec());
        purge_before(&log, 3);
        assert_reopens_after(log, &directory, 4);
    }
}

#[test]
fn a_used_spare_of_an_earlier_release_is_not_used() {
    let directory = Scratch::new("order");
    let log = open(&directory).unwrap();
    write_entry(&log, 0, vec![1; FULL_PAYLOAD]);
    drop(log);
    let mut spare = full_payload_with(&forged_record(&directory, 2));
    spare.resize(TINY.segment, 0);
    fs::write(directory.0.join("0000000000000000-used.spare"), spare).unwrap();
    assert_reopens_after(open(&directory).unwrap(), &directory, 1);
}

#[test]
fn a_file_with_ordinary_payloads_is_used_again() {
    let directory = Scratch::new("order");
    let log = open(&directory).unwrap();
    write_entry(&log, 0, full_payload_with(b"remains"));
    purge_before(&log, 1);
    write_entry(&log, 2, vec![1; 1_500]);
    let bytes = fs::read(segment_path(&directory.0, 3)).unwrap();
    assert!(memchr::memmem::find(&bytes, b"remains").is_some());
}
