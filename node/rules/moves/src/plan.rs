//! Decides which transactions the notices of another ledger need on this one.

use std::collections::{HashMap, HashSet};

use cairn_ledger::{
    class::Class,
    ids::TransactionId,
    limits::NOTICES_MAX,
    link::{
        Certified, Delivery, Direction, Evidence, Link, Move, MoveState, Notice, Payout,
        ProvenNotice, Tallies, Tally,
    },
    policy::Policy,
    transaction::claimed_id,
};
use sha2::{Digest, Sha256};

use crate::{
    Author, State,
    author::{BINARY_BYTES_MAX, parts},
};

/// The room that the JSON of a tally takes from the binary part of a delivery.
const TALLY_BYTES: usize = 80;

/// How many moves a delivery settles in a retry. It is refused if another carrier has settled one of them.
const RETRIED_SETTLEMENTS_MAX: usize = 4;

/// Maximum number of refunds in a plan for a closed link.
const REFUNDS_MAX: usize = 512;

/// The circumstances of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The time that the next block will probably have, in milliseconds since 1970.
    pub now_ms: u64,
    /// Whether a transaction of the last plan was refused. Settlements then get small deliveries of their own, and
    /// the author's salt decides the order, so that a stranger cannot void a plan by carrying its first move.
    pub is_retry: bool,
}

/// What to do about some notices. Those that need nothing any more are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The transactions, which must reach a block in this order.
    pub transactions: Vec<Vec<u8>>,
    /// The notices that wait for an open link, for room below its cap, for a settlement, or for a class.
    pub waiting: Vec<Notice>,
    /// The notices whose blocks the link does not accept. The other ledger has to state them again.
    pub stale: Vec<Notice>,
}

/// What the destination can state about a move, given its `state` there.
pub fn answer(record: &Move, state: MoveState, now_ms: u64) -> Option<Notice> {
    match state.arrival {
        Some(_) => Some(Notice::Arrived(record.clone())),
        None => (record.until <= now_ms).then(|| Notice::Expired(record.clone())),
    }
}

impl Author<'_> {
    /// Plans deliveries, arrivals, refunds and expiries. The caller has verified the evidence, and gives the oldest first.
    pub fn carry(
        &self,
        link: &Link,
        evidence: &[Evidence],
        state: &mut impl State,
        attempt: Attempt,
    ) -> Plan {
        let (tallies, vouchers, versions, plan) = Default::default();
        let policy = state.policy();
        let mut planner =
            Planner { author: self, link, state, policy, tallies, vouchers, versions, plan };
        let needed = planner.needed(evidence, attempt.now_ms);
        let (mut moves, others): (Vec<_>, Vec<_>) =
            needed.into_iter().partition(|(_, it)| it.notice.record().is_some());
        let (replacements, texts): (Vec<_>, _) =
            others.into_iter().partition(|(_, it)| matches!(it.notice, Notice::Replaced(_)));
        planner.replace(&replacements);
        planner.import(texts);
        if attempt.is_retry {
            let drawn =
                |bytes: &[u8]| Sha256::new().chain_update(self.salt).chain_update(bytes).finalize();
            moves.sort_by_cached_key(|(block, it)| {
                (!settles(it), drawn(&block.certificate.block.0), drawn(&it.notice.encode()))
            });
        }
        let is_apart = |(_, it): &Item<'_>| attempt.is_retry && settles(it);
        for items in moves.chunk_by(|a, b| std::ptr::eq(a.0, b.0) && is_apart(a) == is_apart(b)) {
            let most = if is_apart(&items[0]) { RETRIED_SETTLEMENTS_MAX } else { NOTICES_MAX };
            parts(items, (most, room_beside(items[0].0)), |(_, it)| it.size() + TALLY_BYTES)
                .for_each(|it| planner.carry(it));
        }
        planner.plan
    }

    /// Plans up to 512 refunds over a closed link, for moves past their deadlines. A move whose shares have come home
    /// waits for ever: its refund would be refused, and would void the tallies of those after it.
    pub fn refund_all(&self, records: &[Move], state: &mut impl State) -> Plan {
        let mut plan = Plan::default();
        let mut tallies = HashMap::<_, Tallies>::new();
        for record in records {
            if plan.transactions.len() == REFUNDS_MAX {
                break;
            }
            if !state.move_state(record).is_open() {
                continue;
            }
            let other = record.to;
            let asset = record.asset_on(self.chain);
            let tallies =
                tallies.entry((other, asset)).or_insert_with(|| state.tallies(other, asset));
            if record.counted && tallies.excess(Direction::Out) < u128::from(record.amount) {
                plan.waiting.push(Notice::Locked(record.clone()));
            } else {
                plan.transactions.push(self.refund_closed(record, tallies));
            }
        }
        plan
    }
}

/// A notice with its block.
type Item<'e> = (&'e Certified, &'e ProvenNotice);

/// The bytes that a delivery has for the notices of a block.
fn room_beside(block: &Certified) -> usize {
    BINARY_BYTES_MAX - Evidence { block: block.clone(), notices: Vec::new() }.encode().len()
}

fn settles(proven: &ProvenNotice) -> bool {
    matches!(proven.notice, Notice::Arrived(_))
}

/// A plan, and the state after its transactions.
struct Planner<'p> {
    author: &'p Author<'p>,
    link: &'p Link,
    state: &'p mut dyn State,
    policy: Policy,
    tallies: HashMap<TransactionId, Tallies>,
    vouchers: HashSet<TransactionId>,
    /// The current version of each class.
    versions: HashMap<String, u32>,
    plan: Plan,
}

impl Planner<'_> {
    /// The notices that need a delivery and can have one, each once. Locks past their deadline are answered here.
    fn needed<'e>(&mut self, evidence: &'e [Evidence], now_ms: u64) -> Vec<Item<'e>> {
        let link = self.link;
        let chain = self.author.chain;
        let mut all: Vec<_> = evidence
            .iter()
            .filter(|it| it.block.header.chain == link.chain)
            .flat_map(|it| it.notices.iter().map(|proven| (&it.block, proven)))
            .filter(|(_, it)| {
                it.notice.audience().map_or(link.classes, |audience| audience == chain)
            })
            .collect();
        // Of a notice that was stated again, the copy that the link accepts must stay.
        all.sort_by_key(|(block, _)| !link.accepts(&block.header));
        let records: Vec<_> = all.iter().filter_map(|(_, it)| it.notice.record()).collect();
        self.state.prepare(link.chain, &records);
        let mut seen = HashSet::new();
        let mut needed = Vec::new();
        let mut expired = Vec::new();
        for (block, proven) in all {
            match &proven.notice {
                notice if !seen.insert(notice.encode()) || self.is_done(notice) => {}
                Notice::Locked(it) if it.until <= now_ms => {
                    expired.push(Notice::Expired(it.clone()))
                }
                notice if !link.is_open() => self.plan.waiting.push(notice.clone()),
                notice if !link.accepts(&block.header) => self.plan.stale.push(notice.clone()),
                _ => needed.push((block, proven)),
            }
        }
        self.plan.transactions = self.author.announce(&expired);
        needed
    }

    fn is_done(&mut self, notice: &Notice) -> bool {
        match notice {
            Notice::Locked(it) => self.state.move_state(it).arrival.is_some(),
            Notice::Arrived(it) | Notice::Expired(it) => !self.state.move_state(it).is_open(),
            Notice::Replaced(it) => self.state.is_replaced(&it.key),
            Notice::Class(_) | Notice::Policy(_) => {
                self.versions_of(notice).is_none_or(|(own, current)| own <= *current)
            }
        }
    }

    /// The version that a class or a policy has, and the current one on this ledger.
    fn versions_of(&mut self, notice: &Notice) -> Option<(u32, &mut u32)> {
        match notice {
            Notice::Class(text) => {
                Class::parse(text).ok().map(|it| (it.version, self.class_version(&it.name)))
            }
            Notice::Policy(text) => {
                Some((Policy::parse(text).ok()?.number, &mut self.policy.number))
            }
            Notice::Locked(_) | Notice::Arrived(_) | Notice::Expired(_) | Notice::Replaced(_) => {
                None
            }
        }
    }

    fn class_version(&mut self, name: &str) -> &mut u32 {
        self.versions.entry(name.to_owned()).or_insert_with(|| self.state.class_version(name))
    }

    /// Replacements come before the moves, so that an old key cannot spend the shares that arrive.
    fn replace(&mut self, replacements: &[Item<'_>]) {
        for items in replacements.chunk_by(|a, b| std::ptr::eq(a.0, b.0)) {
            let block = items[0].0;
            for part in parts(items, (NOTICES_MAX, room_beside(block)), |(_, it)| it.size()) {
                self.deliver(block, part.iter().map(|(_, it)| (*it).clone()).collect(), Vec::new());
            }
        }
    }

    /// Each class has a delivery of its own, so that a refused one holds up no other.
    fn import(&mut self, mut texts: Vec<Item<'_>>) {
        texts.sort_by_cached_key(|(_, it)| self.versions_of(&it.notice).map(|(own, _)| own));
        for (block, proven) in texts {
            let is_taken = matches!(&proven.notice, Notice::Class(text) if Class::parse(text).is_ok_and(|it| self.state.has_own_class(&it.name)));
            match self.versions_of(&proven.notice) {
                Some((own, current)) if own - 1 == *current && !is_taken => {
                    *current = own;
                    self.deliver(block, vec![proven.clone()], Vec::new());
                }
                Some(_) | None => self.plan.waiting.push(proven.notice.clone()),
            }
        }
    }

    /// Plans one delivery of notices of one block, and the payouts that follow it.
    fn carry(&mut self, items: &[Item<'_>]) {
        let mut notices = Vec::new();
        let mut settles = Vec::new();
        let mut payouts = Vec::new();
        for (_, proven) in items {
            match &proven.notice {
                Notice::Arrived(it) if it.counted => {}
                Notice::Arrived(it) => settles.push(self.count(it, Direction::Out)),
                Notice::Locked(it) if self.can_arrive(it) => payouts.push(self.payout(it)),
                Notice::Expired(it) if !it.counted || self.is_away(it) => {
                    payouts.push(self.payout(it))
                }
                notice => {
                    self.plan.waiting.push(notice.clone());
                    continue;
                }
            }
            notices.push(ProvenNotice::clone(proven));
        }
        if !notices.is_empty() {
            let delivery = self.deliver(items[0].0, notices, settles);
            let signed = payouts.into_iter().map(|it| self.author.pay(Payout { delivery, ..it }));
            self.plan.transactions.extend(signed);
        }
    }

    fn deliver(
        &mut self,
        block: &Certified,
        notices: Vec<ProvenNotice>,
        settles: Vec<Tally>,
    ) -> Option<TransactionId> {
        let link = self.link.number;
        let evidence = Evidence { block: block.clone(), notices };
        self.plan.transactions.push(self.author.deliver(&Delivery { link, evidence, settles }));
        claimed_id(self.plan.transactions.last()?)
    }

    fn can_arrive(&mut self, record: &Move) -> bool {
        if record.goes_home() {
            return self.is_away(record);
        }
        let is_allowed = match (&record.class, self.link.shard) {
            (Some(class), true) => {
                class.version <= *self.class_version(&class.name)
                    && !self.state.has_own_class(&class.name)
            }
            (None, false) => {
                !self.policy.classes_only || self.state.has_voucher(record.asset_on(record.to))
            }
            (Some(_), false) | (None, true) => true,
        };
        let here = self.tallies(record).excess(Direction::In).saturating_add(record.amount.into());
        is_allowed && self.link.cap.is_none_or(|cap| here <= cap.into())
    }

    fn is_away(&mut self, record: &Move) -> bool {
        self.tallies(record).excess(Direction::Out) >= record.amount.into()
    }

    fn payout(&mut self, record: &Move) -> Payout {
        let arrives = record.to == self.author.chain;
        let asset = record.asset_on(self.author.chain);
        let is_voucher = arrives && !record.goes_home();
        Payout {
            record: record.clone(),
            delivery: None,
            tally: (arrives || record.counted).then(|| self.count(record, Direction::In)),
            first: is_voucher && self.vouchers.insert(asset) && !self.state.has_voucher(asset),
            keeps_class: is_voucher && self.link.shard && record.class.is_some(),
        }
    }

    fn count(&mut self, record: &Move, direction: Direction) -> Tally {
        let reserved = self.author.reserved;
        self.tallies(record).next(direction, reserved, record.amount)
    }

    fn tallies(&mut self, record: &Move) -> &mut Tallies {
        let asset = record.asset_on(self.author.chain);
        self.tallies.entry(asset).or_insert_with(|| self.state.tallies(self.link.chain, asset))
    }
}
