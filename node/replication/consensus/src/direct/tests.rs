//! One validator's direct path, fed by hand. The simulation in `node/tests/sim` runs many together.

use std::{sync::Arc, time::Duration};

use cairn_ledger::{
    block::{Body, Header},
    execution::candidates,
    ids::{BlockId, Hash, Height, Peer},
    planted::{Bug, with_bug},
    vote::VoteKind,
};
use cairn_store::{memory::MemoryStore, testing::Federation};

use super::*;
use crate::message::{Message, SignedVote};

const IDLE: VotingState = VotingState { proposer: None, is_voting: true };

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

fn body(texts: &[&str]) -> Body {
    texts.iter().map(|text| text.as_bytes().into()).collect()
}

/// Validator 0 of four, at height 10.
struct Validator {
    federation: Federation,
    path: DirectPath,
}

impl Validator {
    fn new(has_log: bool) -> Self {
        Self::waiting(if has_log { LOG_WAIT_DEFAULT } else { Duration::ZERO })
    }

    fn waiting(log_wait: Duration) -> Self {
        let federation = Federation::newest(4);
        let set = Arc::clone(federation.genesis.set());
        let start = PathStart { set, me: 0, epoch: Height(5), tip: Height(10), log_wait };
        let mut path = DirectPath::new(&start);
        (1..4).for_each(|peer| path.add_peer(peer));
        path.take_actions();
        Self { federation, path }
    }

    fn sign(&self, origin: Origin, transactions: Body) -> Arc<SignedBatch> {
        let member = self.federation.member(origin.validator.try_into().unwrap());
        Arc::new(SignedBatch::sign(self.federation.genesis.chain(), &member, origin, transactions))
    }

    fn batch(&self, validator: Peer, number: u64, texts: &[&str]) -> Arc<SignedBatch> {
        let sequence = sequence_of(number, false);
        self.sign(Origin { validator, height: Height(10), sequence, previous: None }, body(texts))
    }

    /// Returns whether the pool has taken it.
    fn receive(&mut self, batch: &Arc<SignedBatch>, at_ms: u64) -> bool {
        self.path.receive_batch(batch.origin().validator, batch, ms(at_ms));
        self.path.finish_check(&batch.id(), candidates(batch.transactions(), |_| None));
        self.path.take_actions().iter().any(|action| matches!(action, Action::Check(_)))
    }

    /// A block that validator 2 proposes with these batches, and for which this validator waits.
    fn wait_for(&mut self, batches: &[&Arc<SignedBatch>]) {
        let store = MemoryStore::new(&self.federation.genesis);
        let header = self.federation.decide(&store, &body(&["x"])).0.header.clone();
        let header = Header { proposer: 2, ..header };
        let batches = batches.iter().map(|batch| batch.id()).collect();
        self.path.receive_note(2, Note::Contents(header.id(), batches));
        self.path.wait_for(header, ms(0));
    }

    fn selected(&self, at_ms: u64) -> Vec<BatchId> {
        self.path.select(ms(at_ms)).unwrap_or_default().batches
    }
}

#[test]
fn a_batch_counts_only_as_its_origin_has_signed_it() {
    let validator = Validator::new(true);
    let set = validator.federation.genesis.set();
    let batch = validator.batch(2, 7, &["one", "two"]);
    let read = SignedBatch::verify(batch.bytes().clone(), set).unwrap();
    assert_eq!((read.id(), read.transactions()), (batch.id(), batch.transactions()));
    for at in 0..batch.bytes().len() {
        let mut changed = batch.bytes().to_vec();
        changed[at] ^= 1;
        assert!(SignedBatch::verify(changed.into(), set).is_err(), "byte {at} was changed");
        assert!(SignedBatch::verify(batch.bytes().slice(..at), set).is_err(), "cut at {at}");
    }
    let other = Federation::named("other", 4);
    assert!(SignedBatch::verify(batch.bytes().clone(), other.genesis.set()).is_err());
    let large = validator.sign(*batch.origin(), vec![[0; 65_000].into(); 17]);
    let refusal = SignedBatch::verify(large.bytes().clone(), set).err();
    assert_eq!(refusal, Some(BatchError::TooLarge));
}

#[test]
fn notes_survive_the_wire_and_are_bounded() {
    let id = BatchId(Hash([3; 32]));
    for note in [
        Note::Contents(BlockId([1; 32]), vec![id, id]),
        Note::RelayedContents(BlockId([1; 32]), vec![id]),
        Note::Holds(vec![(2, id)]),
        Note::Wants(vec![id]),
        Note::Relay { messages: 1 << 127, batches: 2 },
    ] {
        let bytes = note.encode();
        assert!(Note::is_note(&bytes));
        assert!((0..bytes.len()).all(|end| Note::decode(&bytes[..end]).is_err()));
        assert_eq!(Note::decode(&bytes), Ok(note));
    }
    assert!(Note::decode(&Note::Wants(vec![id; 1025]).encode()).is_err());
}

#[test]
fn the_log_gives_the_order_and_an_origin_keeps_its_own() {
    let mut validator = Validator::new(true);
    let [first, second, other, unordered] =
        [(1, 1), (1, 2), (2, 1), (3, 1)].map(|(origin, at)| validator.batch(origin, at, &["x"]));
    validator.path.receive_references(&[other.id()], ms(0));
    for batch in [&unordered, &first, &second, &other] {
        validator.receive(batch, 0);
    }
    validator.path.receive_references(&[second.id()], ms(1));
    assert_eq!(validator.selected(49), [other.id(), first.id(), second.id()]);
    assert_eq!(validator.selected(50), [other.id(), first.id(), second.id(), unordered.id()]);
}

#[test]
fn a_proposer_waits_for_the_log_only_while_it_is_in_time() {
    let mut validator = Validator::new(true);
    let batches = [1, 2, 3].map(|at| validator.batch(1, at, &[&at.to_string()]));
    validator.receive(&batches[0], 0);
    assert_eq!(validator.path.deadline(false), Some(ms(50)));
    assert_eq!(validator.path.apply_block(Height(11), &body(&["1"]), ms(60)), [Ending::Direct]);
    validator.receive(&batches[1], 100);
    assert!(validator.path.has_work(ms(100)), "the log was late");
    validator.path.apply_block(Height(12), &body(&["2"]), ms(105));
    validator.path.receive_references(&[batches[1].id()], ms(110));
    validator.receive(&batches[2], 200);
    assert!(!validator.path.has_work(ms(200)), "the log was in time again");

    let mut without_log = Validator::new(false);
    without_log.receive(&batches[0], 0);
    assert!(without_log.path.has_work(ms(0)));
}

/// Validator 0 sends 120 batches, of which the log misses the 96th. Validator 1 sends one after the 50th. Returns the
/// numbers of the batches that are alone.
fn batches_that_are_alone() -> Vec<u64> {
    let mut validator = Validator::new(true);
    let mut alone = Vec::new();
    let mut is_long = false;
    for number in 1..=120 {
        let text = number.to_string();
        let sequence = sequence_of(number, is_long);
        let origin = Origin { validator: 0, height: Height(9 + number), sequence, previous: None };
        let batch = validator.sign(origin, body(&[&text]));
        validator.path.add_own_batch(&batch, Vec::new(), ms(0));
        if origin.is_alone() {
            alone.push(number);
        } else if number != 96 {
            validator.path.receive_references(&[batch.id()], ms(0));
        }
        validator.path.apply_block(Height(10 + number), &body(&[&text]), ms(0));
        if number == 50 {
            let other = validator.batch(1, 1, &["other"]);
            validator.path.receive_batch(1, &other, ms(0));
        }
        for action in validator.path.take_actions() {
            if let Action::LongRun(is) = action {
                is_long = is;
            }
        }
    }
    alone
}

#[test]
fn a_long_run_skips_the_log_until_another_origin_sends_or_the_log_fails() {
    let expected = Vec::from_iter((33..48).chain(49..=50).chain(83..96));
    assert_eq!(batches_that_are_alone(), expected);
    assert_ne!(with_bug(Bug::AloneForGood, batches_that_are_alone), expected);
}

#[test]
fn a_batch_that_is_alone_is_due_at_once_and_overtakes_no_ordered_one() {
    let mut validator = Validator::new(true);
    let ordered = validator.batch(2, 1, &["ordered"]);
    let origin = Origin { validator: 1, sequence: sequence_of(1, true), ..*ordered.origin() };
    let alone = validator.sign(origin, body(&["alone"]));
    validator.receive(&alone, 0);
    validator.receive(&ordered, 1);
    assert_eq!(validator.selected(1), [alone.id()]);
    validator.path.receive_references(&[ordered.id()], ms(2));
    assert_eq!(validator.selected(2), [ordered.id(), alone.id()]);
    assert_eq!(validator.path.apply_block(Height(11), &body(&["alone"]), ms(3)), [Ending::Alone]);
}

#[test]
fn a_longer_wait_lets_a_slow_log_order() {
    let mut validator = Validator::waiting(ms(300));
    let batches = [1, 2].map(|at| validator.batch(1, at, &[&at.to_string()]));
    validator.receive(&batches[0], 0);
    assert!(!validator.path.has_work(ms(199)));
    validator.path.receive_references(&[batches[0].id()], ms(200));
    assert_eq!(validator.path.apply_block(Height(11), &body(&["1"]), ms(210)), [Ending::Ordered]);
    validator.receive(&batches[1], 1000);
    assert_eq!(validator.path.deadline(false), Some(ms(1300)), "the log was in time");
}

#[test]
fn a_batch_waits_a_moment_for_the_one_before_it() {
    let mut validator = Validator::new(false);
    let parent = validator.batch(1, 1, &["parent"]);
    let origin = Origin { sequence: 4, previous: Some(parent.id()), ..*parent.origin() };
    let child = validator.sign(origin, body(&["child"]));
    validator.receive(&child, 0);
    assert_eq!((validator.selected(99), validator.selected(100)), (vec![], vec![child.id()]));
    validator.receive(&parent, 1);
    assert_eq!(validator.selected(1), [parent.id(), child.id()]);
}

#[test]
fn a_batch_is_for_one_block_within_its_lifetime() {
    let mut validator = Validator::new(false);
    validator.path.apply_block(Height(11), &body(&["a", "b", "c"]), ms(0));
    #[rustfmt::skip]
    let table = [
        (10, &["a", "b"][..], false, "it has come after its block"),
        (10, &["a", "d"],     true,  "a part is in no block"),
        (11, &["a"],          true,  "it was made after that block"),
        (4,  &["e"],          false, "it is of earlier validators"),
    ];
    for (sequence, (height, texts, is_taken, why)) in (0..).zip(table) {
        let origin = Origin { validator: 1, height: Height(height), sequence, previous: None };
        let batch = validator.sign(origin, body(texts));
        assert_eq!(validator.receive(&batch, 0), is_taken, "{why}");
    }
    let mut expiry = |height| validator.path.apply_block(Height(height), &body(&["z"]), ms(0));
    assert!((12..138).all(|height| expiry(height).is_empty()));
    assert_eq!((expiry(138), expiry(139)), (vec![Ending::Expired], vec![Ending::Expired]));
}

#[test]
fn a_member_that_floods_fills_only_its_own_room() {
    let mut validator = Validator::new(false);
    let flood: Vec<_> = (0..200).map(|at| validator.batch(1, at, &[&at.to_string()])).collect();
    assert_eq!(flood.iter().filter(|batch| validator.receive(batch, 0)).count(), 128);
    let other = validator.batch(2, 0, &["other"]);
    assert!(validator.receive(&other, 0));
    let origin = Origin { height: Height(11), ..*validator.batch(3, 0, &[]).origin() };
    let never = validator.sign(origin, body(&["never"]));
    validator.receive(&never, 0);
    assert!(!validator.selected(0).contains(&never.id()), "the next block could not end it");
}

#[test]
fn a_peer_that_is_not_heard_is_asked_for_through_others() {
    let mut validator = Validator::new(false);
    let busy = VotingState { proposer: Some(1), ..IDLE };
    let mut asked = Vec::new();
    for tick in 0..5 {
        [1, 2]
            .into_iter()
            .for_each(|peer| validator.path.receive_note(peer, Note::Wants(Vec::new())));
        validator.path.advance(busy, ms(250 * tick));
        let relayed = validator.path.take_actions().into_iter().filter_map(|action| match action {
            Action::Note(to, Note::Relay { messages: 0b1000, batches }) => Some((to, batches)),
            _ => None,
        });
        asked.push(relayed.collect::<Vec<_>>());
    }
    assert_eq!(asked, [vec![], vec![], vec![], vec![], vec![(1, 0), (2, 0b1000)]]);

    validator.path.receive_note(2, Note::Relay { messages: 0b10, batches: 0b10 });
    let mut relayed = |from, height, round| {
        let kind = VoteKind::Prevote;
        let height = Height(height);
        let signature = [0; 64];
        let vote = SignedVote { kind, height, round, block: None, validator: 1, signature };
        validator.path.relay(from, &Message::Vote(vote), 0) == [2]
    };
    assert!(!relayed(3, 11, 0), "it has come through another relay");
    assert!(relayed(1, 11, 0) && !relayed(1, 11, 0), "each vote once");
    assert!(!relayed(1, 11, 2) && !relayed(1, 13, 0) && !relayed(1, 9, 0), "none of another time");
    validator.path.receive_batch(1, &validator.batch(1, 0, &["x"]), ms(0));
    assert!(matches!(validator.path.take_actions()[..], [Action::Batch(2, _), Action::Check(_)]));
}

#[test]
fn a_height_without_batches_gets_an_empty_one() {
    for (situation, expected) in [(VotingState { proposer: Some(1), ..IDLE }, 1), (IDLE, 0)] {
        let mut path = Validator::new(false).path;
        (0..10).for_each(|tick| _ = path.advance(situation, ms(250 * tick)));
        let empty = path.take_actions().into_iter().filter(|it| matches!(it, Action::EmptyBatch));
        assert_eq!(empty.count(), expected);
    }
}

#[test]
fn a_proposed_batch_is_taken_and_checked_first_whatever_its_origin_has_sent() {
    let mut validator = Validator::new(false);
    let full = |at| validator.sign(*validator.batch(1, at, &[]).origin(), vec![[0].into(); 1024]);
    let flood: Vec<_> = (0..20).map(full).collect();
    let proposed = full(20);
    validator.wait_for(&flood.iter().collect::<Vec<_>>());
    flood.iter().for_each(|batch| validator.path.receive_batch(1, batch, ms(0)));
    validator.path.apply_block(Height(11), &body(&["other"]), ms(0));
    validator.wait_for(&[&proposed]);
    validator.path.receive_batch(2, &proposed, ms(0));
    validator.path.take_actions();
    validator.path.advance(IDLE, ms(0));
    let actions = validator.path.take_actions();
    assert!(matches!(actions[..], [Action::CheckFirst(id)] if id == proposed.id()), "{actions:?}");
}

#[test]
fn a_batch_from_before_the_start_is_taken_only_from_its_origin() {
    let mut validator = Validator::new(false);
    let origin = Origin { validator: 1, height: Height(9), sequence: 0, previous: None };
    let batch = validator.sign(origin, body(&["perhaps in block 10"]));
    validator.path.receive_batch(3, &batch, ms(0));
    validator.path.receive_note(3, Note::Holds(vec![(1, batch.id())]));
    assert!(validator.path.take_actions().is_empty(), "it is neither checked nor asked for again");
    validator.wait_for(&[&batch]);
    validator.path.receive_batch(3, &batch, ms(0));
    validator.path.finish_check(&batch.id(), Vec::new());
    assert!(!validator.path.has_work(ms(0)), "a proposal names it, which is no proof either");
    validator.path.apply_block(Height(11), &body(&["other"]), ms(0));
    validator.path.take_actions();
    assert!(validator.receive(&batch, 0) && validator.path.has_work(ms(0)));
}

#[test]
fn a_validator_that_is_far_behind_sends_its_batches() {
    let mut validator = Validator::new(false);
    let origin = Origin { validator: 0, height: Height(1000), sequence: 0, previous: None };
    let own = validator.sign(origin, body(&["own"]));
    validator.path.add_own_batch(&own, Vec::new(), ms(0));
    let actions = validator.path.take_actions();
    assert!(matches!(actions[..], [Action::Batch(..), Action::Batch(..), Action::Batch(..)]));
    let other = validator.sign(Origin { validator: 1, ..origin }, body(&["other"]));
    assert!(!validator.receive(&other, 0), "it will come in a block");
}

#[test]
fn batches_for_later_blocks_do_not_leave_a_proposer_without_work() {
    let mut validator = Validator::new(false);
    for sequence in 0..200 {
        let origin = Origin { validator: 1, height: Height(130), sequence, previous: None };
        validator.receive(&validator.sign(origin, body(&["early"])), 0);
    }
    let current = validator.batch(1, 200, &["current"]);
    validator.path.receive_note(2, Note::Holds(vec![(1, current.id())]));
    assert!(matches!(validator.path.take_actions()[..], [Action::Note(2, Note::Wants(_))]));
    validator.receive(&current, 0);
    assert_eq!(validator.selected(0), [current.id()]);
}

#[test]
fn a_peer_gets_a_batch_once_in_a_tick_however_often_it_asks() {
    let mut validator = Validator::new(false);
    let batch = validator.batch(1, 0, &["x"]);
    validator.receive(&batch, 0);
    let copies = [(2, 0), (2, 100), (3, 100), (2, 250)].map(|(peer, at)| {
        validator.path.advance(IDLE, ms(at));
        validator.path.take_actions();
        validator.path.receive_note(peer, Note::Wants(vec![batch.id(); 1024]));
        validator.path.take_actions().len()
    });
    assert_eq!(copies, [1, 0, 1, 1]);
}

#[test]
fn the_window_has_two_blocks_of_the_room_that_the_others_leave() {
    let mut validator = Validator::new(false);
    let mut height = Height(10);
    let mut window_after = |origins: &[Peer], transactions: usize| {
        let mut decided = Body::new();
        for &at in origins {
            let texts =
                (0..transactions).map(|it| format!("{height} {at} {it}").into_bytes().into());
            let origin = Origin { validator: at, height, sequence: height.0, previous: None };
            let batch = validator.sign(origin, texts.collect());
            validator.receive(&batch, 0);
            decided.extend_from_slice(batch.transactions());
        }
        height = height.next();
        validator.path.apply_block(height, &decided, ms(0));
        let window =
            |action| if let Action::Window(load) = action { Some(load >> 20) } else { None };
        validator.path.take_actions().into_iter().find_map(window)
    };
    assert_eq!(window_after(&[1, 2, 3], 9), None, "a light load changes nothing");
    assert_eq!(window_after(&[1, 2, 3], 1000), Some(2), "two batches, in MiB");
    assert_eq!(window_after(&[1], 1000), Some(6));
    assert_eq!(window_after(&[], 0), Some(8));
}

#[test]
fn copies_of_the_own_batch_do_not_shrink_the_window() {
    let mut validator = Validator::new(false);
    let texts: Vec<_> = (0..1000).map(|it| it.to_string()).collect();
    let texts: Vec<_> = texts.iter().map(String::as_str).collect();
    let own = validator.batch(0, 1, &texts);
    validator.path.add_own_batch(&own, candidates(own.transactions(), |_| None), ms(0));
    for origin in 1..4 {
        validator.receive(&validator.batch(origin, 1, &texts), 0);
    }
    assert_eq!(validator.path.apply_block(Height(11), &body(&texts), ms(0)).len(), 4);
    assert!(!validator.path.take_actions().iter().any(|it| matches!(it, Action::Window(_))));
}
