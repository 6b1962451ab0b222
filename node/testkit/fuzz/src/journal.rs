//! The journal: a damaged file, and any content in a record whose checksum is right.

use std::sync::{Arc, LazyLock};

use cairn_chain::journal::{
    Journal, JournalError, JournalRecord, OwnSignature, Recovered, SignKind, SimulatedDisk,
};
use cairn_consensus::{
    message::Message,
    record::{self, RoundStep},
};
use cairn_ledger::ids::{BlockId, ChainId, Height, PublicKey};

use crate::{
    Target, bounded,
    federation::{HEIGHT, ROUND, VALIDATORS},
    frames, round_trip,
};

/// After a first byte that is even, the input is a list of damages to a file. After an odd one it is
/// the kind and the payload of a record.
pub const TARGET: Target = Target { name: "journal", check, seeds };

const CHAIN: ChainId = ChainId([7; 32]);
const KEY: PublicKey = PublicKey([9; 32]);
const BLOCK: BlockId = BlockId([4; 32]);

/// The file has a page for the header and one for each of two slots. Records follow.
const PAGE_BYTES: usize = 4096;
const RECORDS_AT: usize = 3 * PAGE_BYTES;
/// A record begins with checksum and length, four bytes each. Its kind is the last byte before its
/// payload.
const PAYLOAD_AT: usize = RECORDS_AT + 32;
const KIND_INPUT: u8 = 1;

/// More damages than these leave nothing to read.
const DAMAGES_MAX: usize = 6;

/// A synced journal at height 2. Records of height 1 remain behind its end.
struct Written {
    file: Vec<u8>,
    records: Vec<JournalRecord>,
}

static WRITTEN: LazyLock<Written> = LazyLock::new(|| {
    let mut records = Vec::new();
    let file = file_after(|journal| {
        for _ in 0..12 {
            journal.append(&[0xEE; 40], None).expect("an input is accepted");
        }
        journal.sync().expect("the disk works");
        journal.reset(Height(2)).expect("the disk works");
        let transactions = vec![Arc::from(&b"one"[..]), Arc::from(&b"two"[..])];
        journal.append_body(BLOCK, &transactions);
        records.push(JournalRecord::Body { block: BLOCK, transactions });
        for kind in SignKind::ALL {
            let input = vec![kind as u8; 5];
            journal.append(&input, Some(signature(kind, 2, BLOCK))).expect("it is the first");
            journal.sync().expect("the disk works");
            records.push(JournalRecord::Input(input));
        }
    });
    Written { file, records }
});

fn check(input: &[u8]) {
    match input {
        [mode, damages @ ..] if mode.is_multiple_of(2) => check_damaged(damages),
        [_, kind, payload @ ..] => check_record(*kind, payload),
        _ => {}
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = vec![vec![0], vec![0, 3, 1, 200, 1], vec![0, 5, 0, 9, 4, 7, 0, 80, 60]];
    let mut add = |append: &dyn Fn(&mut Journal)| {
        let file = file_after(append);
        let mut length = [0; 4];
        length.copy_from_slice(&file[RECORDS_AT + 4..][..4]);
        let kind_and_payload = &file[PAYLOAD_AT - 1..][..=u32::from_be_bytes(length) as usize];
        seeds.push([&[1], kind_and_payload].concat());
    };
    add(&|journal| journal.append_body(BLOCK, &vec![Arc::from(&b"one"[..]); 2]));
    add(&|journal| journal.append_body(BLOCK, &vec![frames::transaction()]));
    let signed = Some(signature(SignKind::Prevote, 1, BLOCK));
    add(&|journal| journal.append(b"input", signed).expect("it is the first"));
    for input in inputs() {
        add(&|journal| journal.append(&input.encode(), None).expect("an input is accepted"));
    }
    seeds
}

/// An input of the voting rules of each kind.
fn inputs() -> Vec<record::Record> {
    let height = HEIGHT;
    let round = ROUND;
    let step = RoundStep::Prevote;
    let mut inputs = vec![record::Record::TimeoutElapsed { height, round, step }];
    for message in frames::messages() {
        match message {
            Message::Vote(vote) => inputs.push(record::Record::Vote(vote)),
            Message::PolkaCertificate(it) => inputs.push(record::Record::PolkaCertificate(it)),
            Message::Proposal(proposal) => {
                inputs.push(record::Record::ProposedValue {
                    round,
                    header: Box::new(proposal.header.clone()),
                    proposer: proposal.validator,
                    valid_round: proposal.valid_round,
                    valid: true,
                });
                inputs.push(record::Record::Proposal(proposal));
            }
            Message::RoundCertificate(_) | Message::Status(_) => {}
        }
    }
    inputs
}

/// A damaged journal gives only records that were written, in their order, and allows no second
/// signature.
fn check_damaged(damages: &[u8]) {
    let Written { file: whole, records } = &*WRITTEN;
    let mut file = whole.clone();
    for damage in damages.as_chunks().0.iter().take(DAMAGES_MAX) {
        apply(*damage, &mut file);
    }
    let has_slots = file.get(..RECORDS_AT) == whole.get(..RECORDS_AT);
    let has_records = file.get(RECORDS_AT..) == whole.get(RECORDS_AT..);
    let disk = SimulatedDisk::holding(file);
    let Ok((journal, recovered)) = open(&disk, Height(1)) else {
        assert!(!has_slots, "damaged records do not prevent a start");
        return;
    };
    assert!(records.starts_with(&recovered.records), "{recovered:?}");
    // A file without the newest slot and the newest records equals one from before their sync.
    if has_slots || has_records {
        assert!(recovered.records == *records || recovered.may_sign_from > Height(2));
        for kind in SignKind::ALL {
            let second = signature(kind, 2, BlockId([5; 32]));
            assert!(journal.check(&second).is_err(), "a second {kind:?}: {recovered:?}");
        }
    }
    assert!(!has_records || recovered.records == *records, "one slot is enough: {recovered:?}");
    let (_, again) = open(&disk, Height(1)).expect("a journal that opened opens again");
    assert_eq!((again.may_sign_from, again.records), (recovered.may_sign_from, recovered.records));
}

/// Flips bits of a byte, writes zeros, or cuts the file. Nothing here sets a byte to a chosen value,
/// because libFuzzer would then copy a checksum from the comparison that failed.
fn apply([how, high, low, amount]: [u8; 4], file: &mut Vec<u8>) {
    let start = usize::from(how & 3) * PAGE_BYTES;
    let at = start + usize::from(u16::from_be_bytes([high, low])) % 1024;
    let Some(rest @ [_, ..]) = file.get_mut(at..) else { return };
    match how >> 2 & 3 {
        1 => rest.iter_mut().take(amount.into()).for_each(|byte| *byte = 0),
        2 => file.truncate(at),
        _ => rest[0] ^= amount,
    }
}

/// A record is rejected, or read as it was written.
fn check_record(kind: u8, payload: &[u8]) {
    round_trip(payload, |it| record::Record::decode(it, VALIDATORS), record::Record::encode);

    let mut file =
        file_after(|journal| journal.append(payload, None).expect("an input is accepted"));
    file[PAYLOAD_AT - 1] = kind;
    let covered = &file[RECORDS_AT + 4..PAYLOAD_AT + payload.len()];
    let checksum = crc32fast::hash(&[&CHAIN.0, &KEY.0, covered].concat());
    file[RECORDS_AT..][..4].copy_from_slice(&checksum.to_be_bytes());

    let disk = SimulatedDisk::holding(file.clone());
    match bounded(payload, || open(&disk, Height(0))).as_ref().map(|(_, it)| &it.records[..]) {
        Ok([JournalRecord::Input(input)]) if kind == KIND_INPUT => assert_eq!(input, payload),
        Ok([JournalRecord::Input(input)]) => {
            assert!(payload.ends_with(input), "it follows a signature")
        }
        Ok(records @ [JournalRecord::Body { block, transactions }]) => {
            let again = file_after(|journal| journal.append_body(*block, transactions));
            let (_, recovered) =
                open(&SimulatedDisk::holding(again), Height(0)).expect("it is whole");
            assert_eq!(recovered.records, records, "a body comes back after it was packed");
        }
        Err(JournalError::Corrupt { .. }) if kind != KIND_INPUT => {}
        other => panic!("one record is read as {other:?}"),
    }
}

/// The synced file of a new journal after these appends.
fn file_after(append: impl FnOnce(&mut Journal)) -> Vec<u8> {
    let disk = SimulatedDisk::default();
    let mut journal =
        Journal::create_on(Box::new(disk.clone()), CHAIN, KEY).expect("the disk works");
    append(&mut journal);
    journal.sync().expect("the disk works");
    disk.bytes()
}

fn open(disk: &SimulatedDisk, tip: Height) -> Result<(Journal, Recovered), JournalError> {
    Journal::open_on(Box::new(disk.clone()), CHAIN, KEY, tip)
}

fn signature(kind: SignKind, height: u64, block: BlockId) -> OwnSignature {
    let height = Height(height);
    let signature = [block.0[0]; 64];
    OwnSignature { kind, height, round: 0, value: Some(block), signature }
}
