//! One run: two ledgers with an asset each, whose transactions are lost, repeated, delayed and reordered.

use std::{collections::BTreeSet, sync::Arc};

use cairn_ledger::{
    ids::{Hash, TransactionId},
    link::{Direction, Link, LinkProof, LinkState, Move, Notice, voucher_id},
    transaction::{Declaration, Parsed},
};
use cairn_moves::{answer, known_to};
use cairn_store::testing::Draft;
use cairn_testing::Random;
use serde_json::json;

use super::ledger::{Ledger, OK, owner, parsed};

pub(super) const CONSERVED: &str = "shares are conserved";

const SUPPLY: u64 = 1000;

/// One of the two ledgers.
pub(super) struct Side {
    pub(super) ledger: Ledger,
    /// The asset that was created on it.
    asset: TransactionId,
    /// The cap of its link.
    cap: Option<u64>,
    /// The batches that no block has taken.
    pub(super) pending: Vec<Vec<Vec<u8>>>,
    /// The moves that it has locked.
    pub(super) locks: Vec<Move>,
}

/// Each step acts on `here`. The two sides change places between steps.
pub(super) struct World {
    pub(super) here: Side,
    pub(super) there: Side,
    pub(super) random: Random,
    pub(super) events: Vec<&'static str>,
    /// The moves that have arrived or were refunded, by the blocks and not by the registry.
    paid: BTreeSet<Hash>,
}

/// Runs a seed, and returns its events and the codes of its refusals.
pub(crate) fn run(seed: u64) -> Vec<&'static str> {
    let mut world = World::new(seed);
    for _ in 0..240 {
        world.step();
    }
    let earlier = world.there.ledger.clone();
    world.finish();
    world.take_back(earlier);
    world.events
}

impl World {
    fn new(seed: u64) -> Self {
        let mut random = Random::new(seed);
        let [mut here, mut there] = [0, 1].map(|number| {
            let mut ledger = Ledger::new(number, 4);
            let mut asset = Draft::create(&owner(), json!({"of": number})).to(&owner(), SUPPLY / 5);
            asset.outputs = vec![asset.outputs[0].clone(); 5];
            let asset = asset.sign();
            let cap = random.pick(&[None, None, Some(60), Some(300)]);
            ledger.commit(&[asset.bytes]);
            Side { ledger, asset: asset.id, cap, pending: Vec::new(), locks: Vec::new() }
        });
        here.ledger.elect(&Link { cap: here.cap, ..there.ledger.as_link(1) });
        there.ledger.elect(&Link { cap: there.cap, ..here.ledger.as_link(1) });
        Self { here, there, random, events: Vec::new(), paid: BTreeSet::new() }
    }

    fn turn(&mut self) {
        std::mem::swap(&mut self.here, &mut self.there);
    }

    fn step(&mut self) {
        if self.random.permille(500) {
            self.turn();
        }
        // The clocks drift apart, and sometimes go back.
        let ledger = &mut self.here.ledger;
        ledger.clock_ms = ledger.clock_ms + self.random.below(1200) - 200;
        match self.random.below(200) {
            0 => ledger.replace_keys(self.random.pick(&[1, 4]), true),
            1 => {
                let fork = ledger.fork();
                ledger.proofs.push(fork);
            }
            2..5 => ledger.replace_keys(self.random.pick(&[1, 4, 4]), false),
            5..7 => ledger.change_power(),
            7..17 => self.reopen(),
            17..27 => self.restate(),
            27..57 => self.lock(),
            57..87 => self.carry(4),
            87..127 => self.lie(),
            _ => self.decide_some(),
        }
    }

    fn lock(&mut self) {
        let Side { ledger, asset, pending, .. } = &mut self.here;
        let to = self.there.ledger.chain();
        let outputs =
            [*asset, voucher_id(to, self.there.asset)].map(|it| ledger.outputs(it)).concat();
        let (at, amount) = self.random.pick(&outputs);
        let mut draft = ledger.lock(at, to, 1 + self.random.below(amount.min(30)));
        draft.terms.lock.as_mut().unwrap().until = ledger.now_ms() + self.random.below(20_000);
        pending.push(vec![draft.sign().bytes.to_vec()]);
    }

    /// An honest carrier, which has seen only the last `blocks` with notices.
    fn carry(&mut self, blocks: usize) {
        let Side { ledger, pending, .. } = &mut self.here;
        let other = &self.there.ledger;
        let mut batch = ledger.advances(other);
        if batch.is_empty() {
            let seen = &other.evidence[other.evidence.len().saturating_sub(blocks)..];
            batch = ledger
                .plan(other.chain(), seen, [700, 300].map(|it| self.random.permille(it)))
                .transactions;
        }
        pending.push(batch);
    }

    /// States what is true of all open moves, because proofs by former validators count for nothing.
    fn restate(&mut self) {
        let open = |side: &Side| -> Vec<_> {
            side.locks.iter().filter(|it| side.ledger.state_of(it).is_open()).cloned().collect()
        };
        let own = open(&self.here);
        let others = open(&self.there);
        let ledger = &mut self.here.ledger;
        let answers =
            others.iter().filter_map(|it| answer(it, ledger.state_of(it), ledger.now_ms()));
        let notices: Vec<_> = answers.chain(own.into_iter().map(Notice::Locked)).collect();
        self.here.pending.push(ledger.sign(false, |author, _| author.announce(&notices)));
    }

    fn reopen(&mut self) {
        let other = &self.there.ledger;
        let link = self.here.ledger.link(other.chain());
        if !link.is_open() {
            self.here.ledger.elect(&Link {
                cap: link.cap,
                height: other.tip.height,
                ..other.as_link(link.number + 1)
            });
        }
    }

    fn decide_some(&mut self) {
        let mut body = Vec::new();
        for mut batch in std::mem::take(&mut self.here.pending) {
            match self.random.below(20) {
                0 => batch.retain(|_| self.random.permille(500)),
                1 => batch.reverse(),
                2 => self.here.pending.push(batch.clone()),
                3..6 => self.here.pending.push(std::mem::take(&mut batch)),
                _ => {}
            }
            let at = self.random.pick(&[0, body.len()]);
            body.splice(at..at, batch);
        }
        self.decide(&body);
    }

    /// Decides a block, checks the invariants, and returns the codes of its refusals.
    fn decide(&mut self, body: &[Vec<u8>]) -> Vec<&'static str> {
        let mut codes = if body.is_empty() { Vec::new() } else { self.here.ledger.decide(body) };
        for (bytes, _) in body.iter().zip(&codes).filter(|(_, code)| **code == OK) {
            self.note(&parsed(bytes));
        }
        codes.retain(|it| *it != OK);
        self.events.extend(&codes);
        for (home, away) in [(&self.here, &self.there), (&self.there, &self.here)] {
            let vouchers = away.ledger.shares(voucher_id(home.ledger.chain(), home.asset));
            let moves = home.locks.iter().chain(&away.locks).filter(|it| it.asset == home.asset);
            let under_way: u64 =
                moves.filter(|it| !self.paid.contains(&it.id())).map(|it| it.amount).sum();
            let at_home = home.ledger.shares(home.asset);
            assert_eq!(at_home + vouchers + under_way, SUPPLY, "{CONSERVED}");
            assert!(
                home.cap.is_none_or(|cap| SUPPLY - at_home <= cap),
                "the cap of the home holds"
            );
            assert!(away.cap.is_none_or(|cap| vouchers <= cap), "the cap on vouchers holds");
        }
        codes
    }

    fn note(&mut self, committed: &Parsed) {
        self.paid.extend(committed.payout().map(|it| it.record.id()));
        self.here.locks.extend(committed.locked().and(committed.moved()).cloned());
        let chain = self.here.ledger.chain();
        self.events.push(match (committed.moved(), committed.declaration()) {
            _ if committed.locked().is_some() => "lock",
            (Some(it), _) if it.to == chain && it.goes_home() => "return",
            (Some(it), _) if it.to == chain => "arrival",
            (Some(it), _) if it.counted => "counted-refund",
            (Some(it), _) if it.goes_home() => "voucher-refund",
            (Some(_), _) => "refund",
            (_, Some(Declaration::Delivery(it))) if it.settled().count() > 0 => "settlement",
            (_, Some(Declaration::LinkProof(_, proof))) => match **proof {
                LinkProof::Change { .. } => "change",
                LinkProof::Recovery(_) => "recovery",
                LinkProof::Fork(..) => "fork",
            },
            _ => return,
        });
    }

    fn decide_all(&mut self) -> Vec<&'static str> {
        let body = std::mem::take(&mut self.here.pending).concat();
        self.decide(&body)
    }

    /// Without further faults, honest carriers end every move.
    fn finish(&mut self) {
        for round in 0..8 {
            self.decide_all();
            self.carry(usize::MAX);
            assert_eq!(self.decide_all(), [""; 0], "an undisturbed plan is committed");
            self.reopen();
            self.here.ledger.clock_ms += if round < 4 { 0 } else { 1_000_000 };
            self.restate();
            assert_eq!(self.decide_all(), [""; 0], "true notices are committed");
            self.turn();
        }
        for (Side { ledger, asset, locks, .. }, other) in
            [(&self.here, &self.there.ledger), (&self.there, &self.here.ledger)]
        {
            for record in locks {
                let has_ended =
                    self.paid.contains(&record.id()) && !ledger.state_of(record).is_open();
                assert!(has_ended, "a move stays locked: {record:?}");
            }
            let voucher = voucher_id(ledger.chain(), *asset);
            let out = ledger.tallies(other.chain(), *asset).excess(Direction::Out);
            let there = other.tallies(ledger.chain(), voucher).excess(Direction::In);
            assert_eq!([out, there], [u128::from(other.shares(voucher)); 2], "the tallies agree");
            ledger.audit();
        }
    }

    /// A recovery that takes blocks back conserves nothing, but freezes the link: also if a change of the
    /// validators is among those blocks.
    fn take_back(&mut self, mut earlier: Ledger) {
        self.there.ledger.change_power();
        self.carry(0);
        self.decide_all();
        let trusted = Arc::clone(self.there.ledger.federation.set());
        earlier.replace_keys(4, true);
        earlier.proofs =
            vec![LinkProof::Recovery(known_to(earlier.proofs.last().unwrap().block(), &trusted))];
        let freeze = self.here.ledger.advances(&earlier);
        self.here.ledger.commit(&freeze);
        assert_eq!(self.here.ledger.link(earlier.chain()).state, LinkState::Frozen);
    }
}
