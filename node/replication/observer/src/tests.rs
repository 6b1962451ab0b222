//! Runs the rules for sources and turns against four simulated validators, of which one may be faulty.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cairn_api_types::SourceState;
use cairn_ledger::{
    federation::Observer,
    ids::{BlockId, Height, PublicKey},
    planted,
    signature::SigningKey,
};
use cairn_store::testing::Federation;
use cairn_verifier::read::Confirmation;

use crate::{
    AllowedWriter,
    sources::{Sources, TimedReport},
    turns::{Turns, Undelivered},
    wire::{Report, Request, SignedConfirmation},
};

/// Times are in milliseconds.
const STEP: u64 = 10;
const END: u64 = 12_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Conduct {
    Correct,
    Forges,
    Withholds,
    /// Sends one block at a time, just early enough.
    Drips,
    ReportsTooMuch,
    /// Stays at the first height: a liar, or a correct validator that is cut off from the others.
    Stands,
    /// The observer does not reach it.
    Silent,
    /// Its reports take two seconds.
    Delayed,
}

use Conduct::*;

struct World {
    conducts: [Conduct; 4],
    random: u64,
    /// The height of the chain at each step.
    chain: Vec<u64>,
    sources: Sources,
    turns: Turns,
    /// The report that is on its way from each validator, with its time of arrival.
    reports: [Option<(u64, TimedReport)>; 4],
    /// The validator, the earliest time of its answer, and the time of the request.
    requests: Vec<(usize, u64, u64)>,
    named: BTreeSet<(usize, SourceState)>,
    was_falsely_current: bool,
    /// The longest time for which a block was missing, in the second half.
    worst_delay: u64,
}

fn id(height: u64) -> BlockId {
    BlockId(std::array::from_fn(|at| height.to_be_bytes()[at % 8]))
}

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}

fn claim(asked: u64, height: u64) -> TimedReport {
    let block = id(height);
    let height = Height(height);
    let report = Report { height, block, votes: true, is_deciding: false, takes_writes: false };
    TimedReport { asked: ms(asked), report }
}

/// The source at an address answers a request for a confirmation.
fn sign(sources: &mut Sources, address: &str, key: &SigningKey) {
    let statement = Confirmation { height: 0, time_ms: 0 };
    let signature = key.sign(&statement.sign_bytes(&sources.set.chain().0));
    sources.note_signature(address, &SignedConfirmation { statement, signature });
}

fn connected() -> Sources {
    let Federation { genesis, keys } = Federation::new(4);
    let set = Arc::clone(genesis.set());
    let mut sources = Sources::new(Height(0), id(0), Arc::clone(&set));
    for (at, validator) in set.validators().iter().enumerate() {
        sources.note_connection(&at.to_string(), validator.member_key);
        sign(&mut sources, &at.to_string(), &keys[at]);
    }
    sources
}

impl World {
    /// The observer begins empty. With an odd seed the chain has blocks already.
    fn run(seed: u64, mut conducts: [Conduct; 4]) -> Self {
        conducts.rotate_right(seed as usize / 2 % 4);
        let mut world = Self {
            conducts,
            random: seed,
            chain: vec![seed % 2 * 400],
            sources: connected(),
            turns: Turns::default(),
            reports: [None; 4],
            requests: Vec::new(),
            named: BTreeSet::new(),
            was_falsely_current: false,
            worst_delay: 0,
        };
        for now in (1..END / STEP).map(|step| step * STEP) {
            let grown = world.height_at(now - STEP) + u64::from(world.below(8) == 0);
            world.chain.push(grown);
            (0..4).for_each(|at| world.report(at, now));
            world.fetch(now);
            world.check(now);
        }
        world
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.random >> 33) % bound
    }

    fn height_at(&self, time: u64) -> u64 {
        self.chain[(time / STEP) as usize]
    }

    fn height_of(&self, at: usize, now: u64) -> u64 {
        self.height_at(if self.conducts[at] == Stands { 0 } else { now })
    }

    fn report(&mut self, at: usize, now: u64) {
        if let Some((_, mut claim)) = self.reports[at].take_if(|it| it.0 <= now) {
            if planted!(ReportsCountFromArrival) {
                claim.asked = ms(now);
            }
            self.sources.note_report(&at.to_string(), claim, ms(now));
        }
        let conduct = self.conducts[at];
        if self.reports[at].is_none() && conduct != Silent {
            let height = if conduct == ReportsTooMuch { u64::MAX } else { self.height_of(at, now) };
            let delay = if conduct == Delayed { 2000 } else { self.below(40) };
            self.reports[at] = Some((now + delay, claim(now, height)));
        }
    }

    fn fetch(&mut self, now: u64) {
        for request @ (at, earliest, asked) in std::mem::take(&mut self.requests) {
            let address = &*at.to_string();
            let conduct = self.conducts[at];
            let has = self.height_of(at, now).saturating_sub(self.sources.height().0);
            let mut fail = |why| self.turns.note_failure(&mut self.sources, address, why, ms(now));
            if now < earliest || conduct == Withholds || has == 0 && now < asked + 2000 {
                self.requests.push(request);
            } else if has == 0 {
                fail(Undelivered::NoBlock);
            } else if conduct == Forges {
                fail(Undelivered::Lie(String::new()));
            } else {
                let most = if conduct == Drips { 1 } else { Turns::blocks_per_turn(&self.sources) };
                let count = has.min(most.into());
                let set = Arc::clone(&self.sources.set);
                self.turns.note_delivery(&mut self.sources, address, count, ms(now));
                for _ in 0..count {
                    self.sources.note_stored(id(self.sources.height().0 + 1), &set, ms(now));
                }
                self.requests.clear();
                break;
            }
        }
        if let Some(address) = self.turns.choose_source(&self.sources, ms(now)) {
            let at: usize = address.parse().unwrap();
            let delay = if self.conducts[at] == Drips { 40 } else { self.below(20) };
            self.requests.push((at, now + delay, now));
        }
    }

    fn check(&mut self, now: u64) {
        let Height(height) = self.sources.height();
        assert!(self.sources.best_height().0 <= self.height_at(now));
        if let Some(at) = self.sources.current_at() {
            self.was_falsely_current |= height < self.height_at(at.as_millis() as u64);
        }
        if now > END / 2 {
            let missing_since = self.chain.partition_point(|it| *it <= height) as u64 * STEP;
            self.worst_delay = self.worst_delay.max(now.saturating_sub(missing_since));
            let faults = self.sources.by_address.values().map(|it| self.sources.fault(it, ms(now)));
            self.named.extend(faults.enumerate().filter_map(|(at, it)| Some((at, it?.state))));
        }
    }
}

#[test]
fn correct_validators_send_equal_shares() {
    for seed in 0..8 {
        let World { sources, named, .. } = World::run(seed, [Correct; 4]);
        let most = sources.by_address.values().map(|it| it.blocks).max().unwrap();
        assert!(100 * most <= 28 * sources.height().0, "seed {seed}: {most} blocks");
        assert!(named.is_empty(), "seed {seed}: {named:?}");
    }
}

#[test]
fn a_faulty_source_is_named_and_keeps_no_observer_behind() {
    #[rustfmt::skip]
    let table = [
        (Forges,         Some(SourceState::Lying)),
        (ReportsTooMuch, Some(SourceState::Lying)),
        (Withholds,      Some(SourceState::Slow)),
        (Stands,         Some(SourceState::Lagging)),
        (Silent,         Some(SourceState::Unreachable)),
        (Drips,          None),
    ];
    for (conduct, state) in table {
        for seed in 0..8 {
            let world = World::run(seed, [conduct, Correct, Correct, Correct]);
            let faulty = world.conducts.iter().position(|it| *it == conduct).unwrap();
            let case = format!("{conduct:?}, seed {seed}");
            assert_eq!(world.named, state.map(|it| (faulty, it)).into_iter().collect(), "{case}");
            assert!(world.worst_delay <= 200, "{case}: {} ms", world.worst_delay);
            assert!(world.sources.is_current(ms(300), ms(END)), "{case}");
            assert!(!world.was_falsely_current, "{case}");
        }
    }
}

#[test]
fn only_a_planted_bug_lets_an_observer_seem_current() {
    #[rustfmt::skip]
    let table = [
        ([Stands, Stands, Silent, Silent],    planted::Bug::AThirdConfirms),
        ([Stands, Delayed, Delayed, Delayed], planted::Bug::ReportsCountFromArrival),
    ];
    for (conducts, bug) in table {
        let fails = || (0..8).any(|seed| World::run(seed, conducts).was_falsely_current);
        assert_eq!([fails(), planted::with_bug(bug, fails)], [false, true], "{bug:?}");
    }
}

#[test]
fn only_a_third_validator_that_votes_on_this_branch_completes_a_quorum() {
    let report = claim(5, 0).report;
    let set = connected().set;
    let key = |at: usize| set.validators()[at].member_key;
    #[rustfmt::skip]
    let table = [
        (key(2),             report,                            true,  "a quorum"),
        (key(1),             report,                            false, "a second address"),
        (PublicKey([9; 32]), report,                            false, "a stranger"),
        (key(2),             Report { votes: false, ..report }, false, "a lost volume"),
        (key(2),             Report { block: id(7), ..report }, false, "another branch"),
        (key(2),             claim(5, 1).report,                false, "a further block"),
    ];
    for (key, third, expected, why) in table {
        let mut sources = connected();
        sources.note_connection("third", key);
        for consensus_key in &Federation::new(4).keys {
            sign(&mut sources, "third", consensus_key);
        }
        for (address, report) in [("0", report), ("1", report), ("third", third)] {
            sources.note_report(address, TimedReport { asked: ms(5), report }, ms(9));
        }
        assert_eq!(sources.current_at(), expected.then_some(ms(5)), "{why}");
    }
}

#[test]
fn a_replaced_machine_completes_no_quorum() {
    let mut sources = connected();
    let old = Federation::new(4).keys;
    let new = SigningKey::from_seed([77; 32]);
    let mut validators = sources.set.validators().to_vec();
    validators[2].consensus_key = new.public();
    let set = Arc::new(sources.set.with(validators).unwrap());
    sources.note_stored(id(1), &set, ms(1));
    let confirm = |sources: &mut Sources, third: &str, asked: u64| {
        for address in ["0", "1", third] {
            sources.note_report(address, claim(asked, 1), ms(asked));
        }
        (sources.current_at(), sources.reaches_quorum(ms(asked)))
    };
    assert_eq!(confirm(&mut sources, "2", 2), (None, false), "it has shown the earlier key");
    for key in &old {
        sign(&mut sources, "2", key);
    }
    assert_eq!(confirm(&mut sources, "2", 3), (None, false), "it signs with other keys");

    let member_key = set.validators()[2].member_key;
    sources.note_connection("new", member_key);
    sign(&mut sources, "new", &new);
    assert_eq!(confirm(&mut sources, "new", 4), (Some(ms(4)), true));
    sources.note_connection("new", member_key);
    assert_eq!(confirm(&mut sources, "new", 5), (Some(ms(4)), false), "another connection");
}

#[test]
fn another_member_cannot_grant_writes_by_its_choice_of_a_name() {
    let key = PublicKey([1; 32]);
    let name = "shop".to_owned();
    let member = "alice".to_owned();
    let admission = Observer { name, key, member, since: Height(1), member_left: false };
    #[rustfmt::skip]
    let table = [
        // at alice, at bob
        (AllowedWriter::Own,                       [true, false]),
        (AllowedWriter::Named("shop".to_owned()),  [true, false]),
        (AllowedWriter::Named("other".to_owned()), [false, false]),
        (AllowedWriter::Key(key),                  [true, true]),
        (AllowedWriter::Key(PublicKey([2; 32])),   [false, false]),
    ];
    for (writer, expected) in table {
        assert_eq!(
            ["alice", "bob"].map(|at| writer.covers(&admission, at)),
            expected,
            "{writer:?}"
        );
    }
}

#[test]
fn requests_survive_the_wire_and_their_counts_are_bounded() {
    let forward = |count| Request::Forward(vec![Arc::from(&b"{}"[..]); count]);
    let blocks = Request::Blocks { from: Height(7), max_blocks: 9 };
    for request in [Request::Report(Height(7)), blocks, Request::Addresses, forward(1024)] {
        let bytes = request.encode();
        assert!(Request::decode(&bytes[..bytes.len() - 1]).is_err());
        assert_eq!(Request::decode(&bytes), Ok(request));
    }
    assert!(Request::decode(&forward(1025).encode()).is_err());
}
