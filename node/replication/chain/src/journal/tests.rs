//! Crashes at every write boundary, damage at every byte, and the rule to sign once as a table.

use cairn_ledger::ids::{BlockId, ChainId, Height, PublicKey};

use super::{
    simulated_disk::{split_into_sectors, write_into},
    *,
};

const CHAIN: ChainId = ChainId([7; 32]);
const KEY: PublicKey = PublicKey([9; 32]);

fn sign(kind: SignKind, height: u64, round: u32, block: u8) -> OwnSignature {
    let value = (block != 0).then_some(BlockId([block; 32]));
    let mut signature = [block; 64];
    signature[0] = kind as u8;
    signature[1..5].copy_from_slice(&round.to_be_bytes());
    OwnSignature { kind, height: Height(height), round, value, signature }
}

fn open(disk: &SimulatedDisk, tip: u64) -> (Journal, Recovered) {
    Journal::open_on(Box::new(disk.clone()), CHAIN, KEY, Height(tip)).unwrap()
}

fn new() -> (SimulatedDisk, Journal) {
    let disk = SimulatedDisk::recording();
    (disk.clone(), Journal::create_on(Box::new(disk), CHAIN, KEY).unwrap())
}

/// A run of three heights, with small and large records, several syncs a height, and one
/// batch that is left unsynced. Says after how many disk operations each signature was sent,
/// and each block was stored.
struct Run {
    disk: SimulatedDisk,
    sent: Vec<(usize, OwnSignature)>,
    stored: Vec<(usize, u64)>,
    appended: Vec<(u64, Vec<u8>)>,
}

fn run() -> Run {
    let (disk, mut journal) = new();
    let mut sent = Vec::new();
    let mut stored = Vec::new();
    let mut appended = Vec::new();
    for height in 1..=3 {
        journal.reset(Height(height)).unwrap();
        for (step, kind) in SignKind::ALL.into_iter().enumerate() {
            let signature = sign(kind, height, 0, u8::try_from(height).unwrap());
            let input = vec![step as u8; 40 + 300 * step];
            journal.append(&input, Some(signature)).unwrap();
            appended.push((height, input));
            let other = vec![0xEE; 20];
            journal.append(&other, None).unwrap();
            appended.push((height, other));
            journal.sync().unwrap();
            sent.push((disk.history().len(), signature));
        }
        stored.push((disk.history().len(), height));
    }
    journal.reset(Height(4)).unwrap();
    let body = vec![b"one".as_slice().into(), vec![5; 2000].into()];
    journal.append_body(BlockId([4; 32]), &body);
    journal.append(b"", Some(sign(SignKind::Prevote, 4, 2, 4))).unwrap();
    journal.sync().unwrap();
    sent.push((disk.history().len(), sign(SignKind::Prevote, 4, 2, 4)));
    Run { disk, sent, stored, appended }
}

/// Every image that a crash after `operations` can leave: the last sync's, with every
/// subset of the sectors written since when they are few, and many subsets when not.
fn images(history: &[DiskOperation]) -> Vec<Vec<u8>> {
    let synced = history.iter().rposition(|o| *o == DiskOperation::Sync).map_or(0, |at| at + 1);
    let mut durable = Vec::new();
    let mut at_stake = Vec::new();
    for (index, operation) in history.iter().enumerate() {
        let DiskOperation::Write { offset: at, bytes } = operation else { continue };
        if index < synced {
            write_into(&mut durable, *at, bytes);
        } else {
            // Finer than any disk tears, so that half of a slot may be new and half old. What
            // does not differ (the padding of a page) is not at stake.
            for (at, sector) in split_into_sectors(*at, bytes) {
                let pieces = sector.chunks(96).enumerate();
                at_stake.extend(pieces.map(|(i, piece)| (at + 96 * i as u64, piece)).filter(
                    |(at, piece)| {
                        let at = usize::try_from(*at).unwrap();
                        durable.get(at..at + piece.len()) != Some(*piece)
                    },
                ));
            }
        }
    }
    let count = at_stake.len();
    let masks: Vec<u64> = if count <= 8 {
        (0..1 << count).collect()
    } else {
        let stride = 0x9E37_79B9_7F4A_7C15_u64;
        (0..256_u64).map(|i| i.wrapping_mul(stride) >> 7).chain([0, u64::MAX]).collect()
    };
    let image = |mask: u64| {
        let mut image = durable.clone();
        for (index, (at, sector)) in at_stake.iter().enumerate() {
            if mask >> (index % 64) & 1 == 1 {
                write_into(&mut image, *at, sector);
            }
        }
        image
    };
    masks.into_iter().map(image).collect()
}

#[test]
fn a_crash_anywhere_forgets_no_signature_that_was_sent() {
    let Run { disk, sent, stored, appended } = run();
    let history = disk.history();
    let created = history.iter().position(|o| *o == DiskOperation::Sync).unwrap() + 1;
    let mut opened = 0;
    for crash in created..=history.len() {
        let tip = stored.iter().rev().find(|(at, _)| *at <= crash).map_or(0, |(_, height)| *height);
        let next = Height(tip).next();
        for image in images(&history[..crash]) {
            opened += 1;
            let (mut journal, recovered) = open(&SimulatedDisk::holding(image), tip);
            assert_eq!(recovered.may_sign_from, next, "crash after {crash}: {recovered:?}");
            assert_eq!(journal.height(), next, "crash after {crash}");
            for (_, signature) in sent.iter().filter(|(at, _)| *at <= crash) {
                let other = sign(signature.kind, signature.height.0, signature.round, 99);
                assert!(journal.check(&other).is_err(), "crash after {crash}: {signature:?}");
                let seems_old = journal.learn(*signature).unwrap();
                assert!(!seems_old, "crash after {crash}: a peer shows {signature:?}");
            }
            let unknown = sign(SignKind::Precommit, next.0, 9, 99);
            assert!(
                journal.learn(unknown).unwrap(),
                "crash after {crash}: a copy is still noticed"
            );
            // The records are a prefix of what was appended, at least as long as what was synced.
            let expected: Vec<_> =
                appended.iter().filter(|(height, _)| *height == next.0).collect();
            let synced = 2 * sent.iter().filter(|(at, s)| *at <= crash && s.height == next).count();
            if next.0 <= 3 {
                assert!(recovered.records.len() >= synced, "crash after {crash}");
                for (record, (_, input)) in recovered.records.iter().zip(expected) {
                    assert_eq!(*record, JournalRecord::Input(input.clone()));
                }
            }
        }
    }
    assert!(opened > 2000, "only {opened} images were tried");
}

#[test]
fn a_second_crash_brings_nothing_back_that_the_first_one_dropped() {
    let (disk, mut journal) = new();
    journal.append(b"synced", None).unwrap();
    journal.sync().unwrap();
    let before = disk.history().len();
    for input in ["torn away", "left over"] {
        // Padded so that what is written later can end exactly where the second one begins.
        journal.append(&[input.as_bytes(), &[0; 600]].concat(), None).unwrap();
    }
    journal.sync().unwrap();
    let history = disk.history();
    let mut tried = 0;
    for image in images(&history[..before + 1]) {
        let disk = SimulatedDisk::holding(image);
        let (mut journal, recovered) = open(&disk, 0);
        let mut expected = recovered.records;
        let replacement = [b"taken down".as_slice(), &[0; 599]].concat();
        journal.append(&replacement, None).unwrap();
        journal.sync().unwrap();
        expected.push(JournalRecord::Input(replacement));
        drop(journal);
        let (_, recovered) = open(&disk, 0);
        assert_eq!(recovered.records, expected);
        tried += 1;
    }
    assert!(tried >= 8);
}

#[test]
fn a_dropped_vote_of_a_lost_generation_never_replaces_the_vote_that_was_sent() {
    let (disk, mut journal) = new();
    journal.append(b"x", Some(sign(SignKind::Prevote, 1, 0, 1))).unwrap();
    journal.sync().unwrap();
    let mut torn = disk.bytes();

    journal.reset(Height(2)).unwrap();
    for kind in [SignKind::Proposal, SignKind::Prevote] {
        journal.append(b"x", Some(sign(kind, 2, 0, 2))).unwrap();
    }
    journal.sync().unwrap();
    // The power failed during that sync. Of all writes at height 2, the disk has kept only the prevote's record.
    torn.extend_from_slice(&disk.bytes()[torn.len()..]);

    let mut disk = SimulatedDisk::recording();
    disk.write_at(0, &torn).unwrap();
    disk.sync().unwrap();
    let before = disk.history().len();
    open(&disk, 1);
    let history = disk.history();
    // The recovery may crash too.
    for crash in before..=history.len() {
        for image in images(&history[..crash]) {
            let disk = SimulatedDisk::holding(image);
            let (mut journal, _) = open(&disk, 1);
            // This record ends exactly where the dropped one begins.
            let sent = sign(SignKind::Prevote, 2, 0, 0);
            journal.append(b"y", Some(sent)).unwrap();
            journal.sync().unwrap();
            drop(journal);
            let (journal, recovered) = open(&disk, 1);
            assert_eq!(journal.last(SignKind::Prevote), Some(&sent), "crash after {crash}");
            let expected = [JournalRecord::Input(b"y".to_vec())];
            assert_eq!(recovered.records, expected, "crash after {crash}");
        }
    }
}

/// A journal that has signed at height 2, above an input of height 1 that contains a record with this stamp.
fn with_forged_record(stamp: Stamp, own_generation: u64) -> SimulatedDisk {
    let mut forged = Vec::new();
    Owner { chain: CHAIN, key: KEY }.write_record(&mut forged, stamp, KIND_INPUT, |_| {});
    // One of the copies is aligned.
    forged.push(0);
    let input = [vec![0; 1000], forged.repeat(ALIGN)].concat();

    let (disk, mut journal) = new();
    journal.slot.generation = 1;
    journal.secret_generation = own_generation;
    journal.append(&input, Some(sign(SignKind::Prevote, 1, 0, 1))).unwrap();
    journal.sync().unwrap();
    journal.reset(Height(2)).unwrap();
    journal.append(b"x", Some(sign(SignKind::Prevote, 2, 0, 2))).unwrap();
    journal.sync().unwrap();
    disk
}

#[test]
fn a_record_inside_an_old_input_closes_no_height() {
    for generation in [3, 1000, 3 << 61, u64::MAX] {
        let stamp = Stamp { generation, height: Height(1_000_000), synced_bytes: 8 };
        let (_, recovered) = open(&with_forged_record(stamp, generation::SECRET_MIN), 1);
        assert_eq!(recovered.may_sign_from, Height(2), "generation {generation}");
        assert_eq!(recovered.records, [JournalRecord::Input(b"x".to_vec())]);
    }
}

#[test]
fn without_a_secret_a_forged_record_closes_one_height_and_chooses_no_generation() {
    let owner = Owner { chain: CHAIN, key: KEY };
    let forged_generation = 3 << 61;
    for height in [Height(1), Height(1_000_000)] {
        let stamp = Stamp { generation: forged_generation, height, synced_bytes: 8 };
        let disk = Box::new(with_forged_record(stamp, 2));
        let secret = generation::SECRET_MIN + 1234;
        let (journal, recovered) =
            Journal::recover(disk, owner, Height(1), Witnesses::Quorum, secret).unwrap();
        assert_eq!(recovered.may_sign_from, Height(3), "height {height}");
        assert!(journal.slot.generation > forged_generation + 1234);
    }
}

#[test]
fn a_file_gets_a_secret_generation_also_if_an_earlier_program_made_it() {
    let directory = cairn_testing::Scratch::new("journal");
    let path = directory.0.join("journal");
    let mut journal = Journal::create(&path, CHAIN, KEY).unwrap();
    let created = journal.slot.generation;
    journal.slot.generation = 1;
    journal.write_slot().unwrap();
    drop(journal);

    let (mut journal, _) = Journal::open(&path, CHAIN, KEY, Height(0)).unwrap();
    journal.reset(Height(2)).unwrap();
    let upgraded = journal.slot.generation;
    assert!(created > generation::SECRET_MIN && upgraded > generation::SECRET_MIN);
    assert_ne!(created, upgraded);
}

#[test]
fn damage_to_any_byte_that_was_synced_never_loses_a_signature_silently() {
    let Run { disk, sent, .. } = run();
    let whole = disk.bytes();
    let last: Vec<_> = sent.iter().filter(|(_, s)| s.height == Height(4)).collect();
    assert_eq!(last.len(), 1);
    for at in 0..whole.len() {
        let mut image = whole.clone();
        image[at] ^= 0x10;
        let disk = SimulatedDisk::holding(image);
        match Journal::open_on(Box::new(disk), CHAIN, KEY, Height(3)) {
            Err(error) => assert!(error.to_string().contains("SIGN_STATE_CORRUPT") || at < 4096),
            Ok((journal, recovered)) => {
                let conflict = sign(SignKind::Prevote, 4, 2, 99);
                assert!(journal.check(&conflict).is_err(), "byte {at}: {recovered:?}");
            }
        }
    }
}

#[test]
fn a_damaged_height_stays_unsigned_after_the_damage_is_written_over() {
    let Run { disk, .. } = run();
    let mut image = disk.bytes();
    image[RECORDS_START as usize + 40] ^= 1;
    let disk = SimulatedDisk::holding(image);
    for _ in 0..3 {
        let (mut journal, recovered) = open(&disk, 3);
        assert_eq!(recovered.may_sign_from, Height(5));
        assert!(recovered.records.is_empty());
        let refused = journal.append(b"x", Some(sign(SignKind::Prevote, 4, 9, 1)));
        assert!(matches!(refused, Err(SignRefused::BelowFloor { .. })), "{refused:?}");
        journal.append(b"heard", None).unwrap();
        journal.sync().unwrap();
    }
    let (mut journal, _) = open(&disk, 3);
    journal.reset(Height(5)).unwrap();
    journal.append(b"x", Some(sign(SignKind::Prevote, 5, 0, 1))).unwrap();
}

#[test]
fn a_lost_write_is_damage_even_if_the_records_of_the_height_before_fill_its_place() {
    let (disk, mut journal) = new();
    journal.reset(Height(1)).unwrap();
    journal.append(b"x", Some(sign(SignKind::Prevote, 1, 0, 1))).unwrap();
    journal.sync().unwrap();
    let mut image = disk.bytes();

    journal.reset(Height(2)).unwrap();
    for kind in [SignKind::Prevote, SignKind::Precommit] {
        journal.append(b"x", Some(sign(kind, 2, 0, 2))).unwrap();
        journal.sync().unwrap();
    }
    // Of all writes at height 2, the disk has kept only the precommit's record.
    image.extend_from_slice(&disk.bytes()[image.len()..]);

    let (journal, recovered) = open(&SimulatedDisk::holding(image), 1);
    assert_eq!(recovered.may_sign_from, Height(3));
    assert!(journal.check(&sign(SignKind::Prevote, 2, 0, 99)).is_err());
}

#[test]
fn a_store_that_lost_blocks_costs_no_record_and_reopens_no_height() {
    let Run { disk, .. } = run();
    let (_, undamaged) = open(&SimulatedDisk::holding(disk.bytes()), 3);
    assert!(!undamaged.records.is_empty());
    for tip in [1, 0, 2] {
        let (mut journal, recovered) = open(&disk, tip);
        assert_eq!(recovered.may_sign_from, Height(4));
        assert_eq!(recovered.records, undamaged.records);
        assert!(recovered.warnings[0].starts_with("STORE_ROLLBACK"), "{recovered:?}");
        journal.reset(Height(tip + 2)).unwrap();
        journal.purge().unwrap();
        for height in 1..=3 {
            assert!(journal.check(&sign(SignKind::Prevote, height, 9, 1)).is_err());
        }
        assert!(journal.check(&sign(SignKind::Prevote, 4, 2, 99)).is_err(), "a second vote");
        assert_eq!(journal.check(&sign(SignKind::Prevote, 4, 9, 1)), Ok(()));
    }
}

/// A disk that cannot read the first page of the records.
struct BadPage(SimulatedDisk);

impl Disk for BadPage {
    fn read_at(&self, offset: u64, bytes: &mut [u8]) -> std::io::Result<()> {
        let has_page = (offset..offset + bytes.len() as u64).contains(&RECORDS_START);
        if has_page { Err(rustix::io::Errno::IO.into()) } else { self.0.read_at(offset, bytes) }
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> std::io::Result<()> {
        self.0.write_at(offset, bytes)
    }

    fn sync(&mut self) -> std::io::Result<()> {
        self.0.sync()
    }

    fn len(&self) -> std::io::Result<u64> {
        self.0.len()
    }
}

#[test]
fn an_unreadable_vote_that_no_slot_attests_closes_its_height_unless_all_peers_are_asked() {
    for (witnesses, first) in [(Witnesses::Quorum, 2), (Witnesses::All, 1)] {
        let (disk, mut journal) = new();
        journal.append(b"vote", Some(sign(SignKind::Prevote, 1, 0, 1))).unwrap();
        journal.sync().unwrap();
        disk.crash(|| false);
        let owner = Owner { chain: CHAIN, key: KEY };
        let bad = Box::new(BadPage(disk.clone()));
        Journal::recover(bad, owner, Height(0), witnesses, generation::SECRET_MIN).unwrap();
        disk.crash(|| false);
        assert_eq!(open(&disk, 0).1.may_sign_from, Height(first), "{witnesses:?}");
    }
}

#[test]
fn a_damaged_header_is_written_again() {
    let mut image = run().disk.bytes();
    image[3] ^= 1;
    let disk = SimulatedDisk::holding(image);
    for warnings in [1, 0] {
        let (_, recovered) = open(&disk, 3);
        assert_eq!((recovered.may_sign_from, recovered.warnings.len()), (Height(4), warnings));
    }
}

#[test]
fn two_of_header_and_slots_damaged_means_never() {
    let whole = run().disk.bytes();
    for pages in [[0, 1], [0, 2], [1, 2]] {
        let mut image = whole.clone();
        for page in pages {
            image[page * 4096 + 3] ^= 1;
        }
        let error =
            Journal::open_on(Box::new(SimulatedDisk::holding(image)), CHAIN, KEY, Height(3))
                .unwrap_err();
        assert!(error.to_string().starts_with("SIGN_STATE_CORRUPT"), "{error}");
        assert!(error.may_follow());
    }
}

#[test]
fn the_largest_height_with_a_valid_checksum_is_corrupt() {
    let (disk, mut journal) = new();
    journal.begin_generation(Height(u64::MAX)).unwrap();
    journal.sync_disk().unwrap();
    let error = Journal::open_on(Box::new(disk), CHAIN, KEY, Height(3)).unwrap_err();
    assert!(matches!(error, JournalError::Corrupt { what: "the height" }), "{error}");
}

#[test]
fn one_slot_damaged_is_a_warning() {
    let whole = run().disk.bytes();
    for page in [1, 2] {
        let mut image = whole.clone();
        image[page * 4096 + 3] ^= 1;
        let (journal, recovered) = open(&SimulatedDisk::holding(image), 3);
        assert_eq!(recovered.warnings.len(), 1);
        assert!(journal.check(&sign(SignKind::Prevote, 4, 2, 99)).is_err());
    }
}

#[test]
fn signs_once() {
    use SignKind::{Precommit, Prevote, Proposal};
    let (_, mut journal) = new();
    journal.reset(Height(5)).unwrap();
    let table = [
        (sign(Prevote, 5, 1, 1), None),
        (sign(Prevote, 5, 1, 1), None),
        (sign(Prevote, 5, 1, 2), Some("would be a second one")),
        (sign(Prevote, 5, 1, 0), Some("would be a second one")),
        (sign(Prevote, 5, 0, 1), Some("would come after")),
        (sign(Prevote, 4, 9, 1), Some("the first that may is 5")),
        (sign(Prevote, 6, 0, 1), Some("the journal is at height 5")),
        (sign(Precommit, 5, 1, 2), None),
        (sign(Proposal, 5, 0, 2), None),
        (sign(Proposal, 5, 0, 3), Some("would be a second one")),
        (sign(Prevote, 5, 2, 0), None),
        (sign(Prevote, 5, 2, 3), Some("would be a second one")),
    ];
    for (signature, refused) in table {
        let answer = journal.append(b"input", Some(signature)).map_err(|e| e.to_string());
        match refused {
            None => assert_eq!(answer, Ok(()), "{signature:?}"),
            Some(text) => assert!(answer.unwrap_err().contains(text), "{signature:?}"),
        }
    }
}

#[test]
fn a_signature_that_the_journal_lacks_closes_its_height_for_good() {
    let known = sign(SignKind::Prevote, 5, 1, 7);
    #[rustfmt::skip]
    let table = [
        // what a peer has seen, whether it is missing, the first height at which may be signed then
        (known,                              false, 5,  "the same"),
        (sign(SignKind::Prevote, 5, 0, 9),   false, 5,  "an earlier one, which was replaced in the journal"),
        (sign(SignKind::Precommit, 4, 9, 9), true,  5,  "one of a decided height"),
        (sign(SignKind::Prevote, 5, 1, 8),   true,  6,  "another one for the same round"),
        (sign(SignKind::Prevote, 5, 2, 0),   true,  6,  "one of a later round"),
        (sign(SignKind::Precommit, 5, 0, 7), true,  6,  "one of a kind that was never signed"),
        (sign(SignKind::Proposal, 90, 0, 7), true,  91, "one of a much later height"),
    ];
    for (seen, is_missing, first, why) in table {
        let (disk, mut journal) = new();
        journal.reset(Height(5)).unwrap();
        journal.append(b"vote", Some(known)).unwrap();
        journal.sync().unwrap();
        assert_eq!(journal.learn(seen).unwrap(), is_missing, "{why}");
        assert!(!journal.learn(seen).unwrap(), "{why}: it is known from then on");
        drop(journal);
        disk.crash(|| false);
        let (mut journal, recovered) = open(&disk, 4);
        assert_eq!(recovered.may_sign_from, Height(first), "{why}");
        assert_eq!(recovered.records.len(), usize::from(first == 5), "{why}");
        let later = sign(SignKind::Prevote, 5, 3, 1);
        assert_eq!(journal.check(&later).is_ok(), first == 5, "{why}");
        journal.reset(Height(first)).unwrap();
        assert!(journal.check(&sign(SignKind::Proposal, first, 0, 1)).is_ok(), "{why}");
    }
}

#[test]
fn one_sync_a_batch_and_none_for_nothing() {
    let (disk, mut journal) = new();
    let before = disk.syncs();
    for _ in 0..10 {
        journal.append(b"heard", None).unwrap();
    }
    journal.sync().unwrap();
    journal.sync().unwrap();
    journal.reset(Height(2)).unwrap();
    journal.sync().unwrap();
    assert_eq!(disk.syncs() - before, 1);
}

#[test]
fn a_failed_sync_is_an_error_with_its_word() {
    let (disk, mut journal) = new();
    disk.fail_syncs();
    journal.append(b"heard", None).unwrap();
    let error = journal.sync().unwrap_err();
    assert!(error.to_string().starts_with("FSYNC_FAILED"), "{error}");
    assert!(!error.may_follow());
}

#[test]
fn a_file_is_made_whole_locked_and_known_by_its_owner() {
    let directory = cairn_testing::Scratch::new("journal");
    let path = directory.0.join("journal");
    let error = Journal::open(&path, CHAIN, KEY, Height(0)).unwrap_err();
    assert!(error.to_string().starts_with("SIGN_STATE_MISSING"), "{error}");
    let mut journal = Journal::create(&path, CHAIN, KEY).unwrap();
    let error = Journal::open(&path, CHAIN, KEY, Height(0)).unwrap_err();
    assert!(error.to_string().starts_with("SIGN_STATE_LOCKED"), "{error}");
    let big = vec![3; 2 << 20];
    journal.append(&big, None).unwrap();
    journal.sync().unwrap();
    drop(journal);
    assert!(Journal::create(&path, CHAIN, KEY).is_err(), "an existing journal is not replaced");
    let (_, recovered) = Journal::open(&path, CHAIN, KEY, Height(0)).unwrap();
    assert_eq!(recovered.records, [JournalRecord::Input(big)]);
    let error = Journal::open(&path, ChainId([1; 32]), KEY, Height(0)).unwrap_err();
    assert!(error.to_string().starts_with("SIGN_STATE_FOREIGN_CHAIN"), "{error}");
    let error = Journal::open(&path, CHAIN, PublicKey([1; 32]), Height(0)).unwrap_err();
    assert!(error.to_string().starts_with("SIGN_STATE_FOREIGN_KEY"), "{error}");
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[11] = 2;
    std::fs::write(&path, &bytes).unwrap();
    let error = Journal::open(&path, CHAIN, KEY, Height(0)).unwrap_err();
    assert!(
        error.to_string().starts_with("FORMAT_TOO_NEW: the signing state has format 2"),
        "{error}"
    );
    assert_eq!(std::fs::read(&path).unwrap(), bytes, "a newer format is left untouched");
}

#[test]
fn a_journal_that_is_older_than_the_store_is_noticed() {
    let (disk, mut journal) = new();
    journal.reset(Height(2)).unwrap();
    journal.append(b"vote", Some(sign(SignKind::Precommit, 2, 0, 7))).unwrap();
    journal.sync().unwrap();
    drop(journal);
    let (mut journal, _) = open(&disk, 5);
    assert!(journal.learn(sign(SignKind::Precommit, 5, 0, 7)).unwrap());
}

#[test]
fn a_purge_removes_earlier_bodies_and_keeps_the_height_in_progress() {
    let (disk, mut journal) = new();
    journal.append_body(BlockId([1; 32]), &vec![b"a name ".repeat(500).into()]);
    journal.sync().unwrap();
    journal.reset(Height(2)).unwrap();
    journal.append(b"vote", Some(sign(SignKind::Prevote, 2, 0, 1))).unwrap();
    journal.sync().unwrap();
    assert!(disk.holds_durably(b"a name"));
    journal.purge().unwrap();
    assert!(!disk.holds_durably(b"a name"));
    disk.crash(|| false);
    let (journal, recovered) = open(&disk, 1);
    assert_eq!(recovered.records, [JournalRecord::Input(b"vote".to_vec())]);
    assert_eq!(recovered.warnings, [""; 0]);
    assert!(journal.check(&sign(SignKind::Prevote, 2, 0, 2)).is_err());
}

#[test]
fn a_purge_of_an_unused_journal_keeps_its_signatures_or_its_damage() {
    let path = std::env::temp_dir().join(format!("cairn-purged-journal-{}", std::process::id()));
    let signature = sign(SignKind::Prevote, 1, 0, 1);
    for is_damaged in [false, true] {
        let (disk, mut journal) = new();
        journal.append_body(BlockId([1; 32]), &vec![b"a name".as_slice().into()]);
        journal.append(b"vote", Some(signature)).unwrap();
        journal.sync().unwrap();
        let mut bytes = disk.bytes();
        bytes[0] ^= u8::from(is_damaged);
        std::fs::write(&path, bytes).unwrap();
        Journal::purge_file(&path, CHAIN, Height(2)).unwrap();
        assert_eq!(memchr::memmem::find(&std::fs::read(&path).unwrap(), b"a name"), None);
        let opened = Journal::open(&path, CHAIN, KEY, Height(2)).ok();
        let last = opened.map(|(journal, _)| journal.last(SignKind::Prevote).copied());
        assert_eq!(last, (!is_damaged).then_some(Some(signature)));
    }
    std::fs::remove_file(&path).unwrap();
}

fn created(count: u8) -> Body {
    use cairn_store::testing::{create, key};
    (0..count).map(|n| create(&key(1), &n.to_string(), &[(&[key(1).public()], 1)]).bytes).collect()
}

/// Opens a journal that has one record of a body, with these bytes for its transactions.
fn open_with_body(kind: u8, stored: &[&[u8]]) -> Result<Vec<JournalRecord>, JournalError> {
    let (disk, mut journal) = new();
    journal.append_record(kind, |writer| {
        writer.raw(&[1; 32]).u32(stored.len() as u32);
        for bytes in stored {
            writer.bytes(bytes);
        }
    });
    journal.sync().unwrap();
    Journal::open_on(Box::new(disk), CHAIN, KEY, Height(0)).map(|(_, recovered)| recovered.records)
}

#[test]
fn a_body_is_written_packed_and_comes_back_whole() {
    let block = BlockId([1; 32]);
    let mut transactions = created(20);
    transactions.push(b"junk".as_slice().into());
    let second = pack(&transactions[1]);
    let (disk, mut journal) = new();
    journal.append_packed_body(block, &transactions, &[None, Some(&second[..])]);
    journal.sync().unwrap();
    let plain: usize = transactions.iter().map(|it| it.len()).sum();
    assert!(
        5 * journal.synced_bytes < 3 * plain as u64,
        "{} of {plain} bytes",
        journal.synced_bytes
    );
    assert_eq!(open(&disk, 0).1.records, [JournalRecord::Body { block, transactions }]);
}

#[test]
fn the_plain_body_of_an_earlier_program_is_read() {
    let block = BlockId([1; 32]);
    let transactions = created(1);
    let records = open_with_body(layout::KIND_BODY, &[&transactions[0][..]]).unwrap();
    assert_eq!(records, [JournalRecord::Body { block, transactions }]);
}

#[test]
fn a_packed_text_at_the_limit_is_read_and_a_longer_one_is_corrupt() {
    for excess in [0, 1] {
        let text = pack(&vec![7; cairn_ledger::limits::TRANSACTION_BYTES_MAX + excess]);
        let opened = open_with_body(KIND_PACKED_BODY, &[&text[..]]);
        assert_eq!(matches!(opened, Err(JournalError::Corrupt { .. })), excess == 1);
    }
}

#[test]
fn only_an_own_signature_or_a_body_must_be_synced() {
    let (disk, mut journal) = new();
    journal.append(b"the vote of a peer", None).unwrap();
    assert!(!journal.must_sync());
    journal.append(b"own", Some(sign(SignKind::Prevote, 1, 0, 1))).unwrap();
    journal.append(b"another vote", None).unwrap();
    assert!(journal.must_sync());
    journal.sync().unwrap();
    assert!(!journal.must_sync() && disk.holds_durably(b"the vote of a peer"));
    journal.append_body(BlockId([4; 32]), &vec![b"one".as_slice().into()]);
    assert!(journal.must_sync());
}
