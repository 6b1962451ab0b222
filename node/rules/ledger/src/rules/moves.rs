//! The rules for locks, arrivals and refunds.

use super::{Checker, Reads, View};
use crate::{
    ids::{OutputReference, TransactionId},
    limits::{CLOCK_DRIFT_MS_MAX, MOVE_MS_MAX},
    link::{Direction, Link, LinkState, Move, Notice, Payout, Slot, proven_key, total_in},
    refusal::{Refusal, Rule},
    registry,
    transaction::{Declaration, Parsed},
};

const LOCK: &str = "metadata.$cairn.move";
const ARRIVAL: &str = "metadata.$cairn.arrival";
const REFUND: &str = "metadata.$cairn.refund";

/// The entries of single moves, so that a store reads those of a block at once.
pub(super) fn reads(transaction: &Parsed, Reads { outputs, .. }: &mut Reads) {
    let of_source = |record: &Move| {
        let id = record.id();
        [Slot::Lock, Slot::Settlement, Slot::Refund].map(|it| it.of(id.0))
    };
    for count in transaction.counts() {
        outputs.extend(count.previous().into_iter().chain([count.entry().0]));
        if transaction.moved().is_some_and(|it| it.asset == count.asset) {
            outputs.extend(count.first_keys());
        }
    }
    outputs.extend(transaction.moved().map(|_| Slot::HomeChain.of(transaction.asset().0)));
    if let Some(Payout { record, delivery, .. }) = transaction.payout() {
        outputs.extend(delivery.map(|it| proven_key(it, record.id())));
        if transaction.terms().is_some_and(|terms| terms.refund.is_some()) {
            outputs.extend(of_source(record));
        }
    }
    if let Some(Declaration::Delivery(delivery)) = transaction.declaration() {
        outputs.extend(delivery.settled().flat_map(of_source));
    }
    for notice in transaction.notices() {
        match notice {
            Notice::Locked(it) if it.lock != transaction.id() => outputs.extend(of_source(it)),
            Notice::Arrived(it) | Notice::Expired(it) => outputs.push(Slot::Arrival.of(it.id().0)),
            Notice::Locked(_) | Notice::Class(_) | Notice::Policy(_) => {}
        }
    }
}

impl Checker<'_, '_> {
    pub(super) fn check_lock(
        &mut self,
        view: &View,
        lock: &Parsed,
        record: &Move,
    ) -> Result<(), Refusal> {
        let link = self.open_link(view, record.to, LOCK)?;
        let now = self.time.expected_ms;
        if !(1..=MOVE_MS_MAX + CLOCK_DRIFT_MS_MAX).contains(&record.until.saturating_sub(now)) {
            let why = "must be in the future, by at most 24 hours";
            return Err(Rule::MoveDeadline.at("metadata.$cairn.move.until", why));
        }
        self.check_movable(view, &link, record)?;
        if let Some(cap) = link.cap.filter(|_| !record.goes_home()) {
            self.check_cap(view, &link, record, cap)?;
            if !record.counted {
                return Err(
                    Rule::MoveTally.at(LOCK, "lacks `tally`, which a link with a cap needs")
                );
            }
        }
        self.check_tallies(view, lock, LOCK)
    }

    fn check_movable(&mut self, view: &View, link: &Link, record: &Move) -> Result<(), Refusal> {
        let asset = record.asset_on(record.from);
        let class = self.registry.class_of(view, asset);
        let named = record.class.as_ref();
        let rules = self.registry.rules_of(view, asset);
        let why = if !record.goes_home() && self.registry.is_voucher(view, asset) {
            "has a voucher, which only goes to its home, with `home_asset`"
        } else if named.map(|it| (&it.name, it.version))
            != class.as_ref().map(|it| (&it.name, it.version))
        {
            "must have in `class` the version with which the asset was created, if it has one here"
        } else if rules.as_ref().is_some_and(|it| it.stays_at_home()) {
            "has a record, or an asset with an expiry or a custodian, which stays on the ledger that created it"
        } else if link.shard {
            return named.map_or(Ok(()), |it| self.check_shared(view, it.key(), LOCK));
        } else if class.is_some_and(|it| it.restricts_transfers()) {
            "has an asset whose class has rules on metadata or salt, which only a shard enforces"
        } else if rules.is_some_and(|it| it.authority.as_ref().is_some_and(|it| !it.may.is_empty()))
        {
            "has an asset with an authority, which only reaches shards"
        } else {
            return Ok(());
        };
        Err(Rule::MoveAsset.at(LOCK, why))
    }

    pub(super) fn check_arrival(
        &mut self,
        view: &View,
        arrival: &Parsed,
        payout: &Payout,
    ) -> Result<(), Refusal> {
        let record = &payout.record;
        if let Some(by) = self.registry.get(view, Slot::Arrival.of(record.id().0)) {
            return Err(done(ARRIVAL, "has arrived", by));
        }
        if record.until <= self.time.expected_ms && !planted!(ArrivalAfterDeadline) {
            return Err(Rule::MoveDeadline.at(ARRIVAL, "has a move whose deadline has passed"));
        }
        let link = self.open_link(view, record.from, ARRIVAL)?;
        self.check_proven(view, &link, payout, ARRIVAL)?;
        self.check_voucher(view, &link, payout)?;
        self.check_tallies(view, arrival, ARRIVAL)?;
        match link.cap {
            _ if record.goes_home() => self.check_away(view, record, ARRIVAL),
            Some(cap) => self.check_cap(view, &link, record, cap),
            None => Ok(()),
        }
    }

    fn check_voucher(&mut self, view: &View, link: &Link, payout: &Payout) -> Result<(), Refusal> {
        let record = &payout.record;
        let is_first =
            !record.goes_home() && !self.registry.is_voucher(view, record.asset_on(record.to));
        let class = record.class.as_ref().filter(|_| link.shard && !record.goes_home());
        if payout.first != is_first {
            let why = "has `first` in the first arrival of a voucher, and nowhere else";
            return Err(Rule::MoveTally.at(ARRIVAL, why));
        }
        if payout.keeps_class != class.is_some() {
            let why =
                "has `keeps_class` if a voucher with a class comes from a shard, and only then";
            return Err(Rule::MoveAsset.at(ARRIVAL, why));
        }
        // A shard has the same policy, so its assets without a class are older than that.
        if is_first
            && !link.shard
            && record.class.is_none()
            && self.registry.policy(view).classes_only
        {
            let why = "has no class: this federation has elected that every new asset has one";
            return Err(Rule::ClassRequired.at(ARRIVAL, why));
        }
        class.map_or(Ok(()), |it| self.check_shared(view, it.key(), ARRIVAL))
    }

    pub(super) fn check_refund(
        &mut self,
        view: &View,
        refund: &Parsed,
        payout: &Payout,
    ) -> Result<(), Refusal> {
        let record = &payout.record;
        self.check_open_lock(view, record, REFUND)?;
        let link = self.registry.link(view, record.to);
        let is_closed = link.is_some_and(|it| it.state == LinkState::Closed);
        let is_late = record.until <= self.time.expected_ms;
        if is_closed && !is_late {
            return Err(Rule::MoveDeadline.at(REFUND, "has a move whose deadline has not passed"));
        }
        if !(is_closed || is_late && planted!(RefundByOwnClock)) {
            let link = self.open_link(view, record.to, REFUND)?;
            self.check_proven(view, &link, payout, REFUND)?;
        }
        self.check_tallies(view, refund, REFUND)?;
        // A lying ledger may have sent these shares home, because they count as away since their lock.
        if record.counted { self.check_away(view, record, REFUND) } else { Ok(()) }
    }

    pub(super) fn check_open_lock(
        &mut self,
        view: &View,
        record: &Move,
        field: &str,
    ) -> Result<(), Refusal> {
        let id = record.id();
        let steps = [Slot::Lock, Slot::Settlement, Slot::Refund];
        match steps.map(|it| self.registry.get(view, it.of(id.0))) {
            [None, ..] => {
                Err(Rule::MoveUnproven.at(field, "has a move that this chain has not locked"))
            }
            [_, Some(by), _] => Err(done(field, "was settled", by)),
            [.., Some(by)] => Err(done(field, "was refunded", by)),
            [Some(_), None, None] => Ok(()),
        }
    }

    fn check_proven(
        &mut self,
        view: &View,
        link: &Link,
        payout: &Payout,
        field: &str,
    ) -> Result<(), Refusal> {
        let key = payout.delivery.map(|it| proven_key(it, payout.record.id()));
        let version = key.and_then(|key| self.registry.get(view, key));
        if version != Some(registry::padded(&link.number.to_be_bytes())) {
            let why =
                "needs a committed `delivery` of its notice, for the current version of the link";
            return Err(Rule::MoveUnproven.at(field, why));
        }
        Ok(())
    }

    /// For a move away from home, on either of its chains.
    fn check_cap(
        &mut self,
        view: &View,
        link: &Link,
        record: &Move,
        cap: u64,
    ) -> Result<(), Refusal> {
        let (field, asset, direction) = if link.chain == record.to {
            (LOCK, record.asset, Direction::Out)
        } else {
            (ARRIVAL, record.asset_on(record.to), Direction::In)
        };
        let name = &link.name;
        let away = self.registry.tallies(view, link.chain, asset).excess(direction);
        if away + u128::from(record.amount) > u128::from(cap) {
            let why = format_args!(
                "exceeds the cap of the link `{name}`: {away} of {cap} shares are used"
            );
            return Err(Rule::LinkCap.at(field, why));
        }
        Ok(())
    }

    /// The home of an asset takes back from a ledger at most what it has sent there.
    fn check_away(&mut self, view: &View, record: &Move, field: &str) -> Result<(), Refusal> {
        let other = if record.goes_home() { record.from } else { record.to };
        let away = self.registry.tallies(view, other, record.asset).excess(Direction::Out);
        if away < u128::from(record.amount) {
            let why = format_args!("has more shares than the {away} that are on the other ledger");
            return Err(Rule::LinkBalance.at(field, why));
        }
        Ok(())
    }

    pub(super) fn check_tallies(
        &mut self,
        view: &View,
        transaction: &Parsed,
        field: &str,
    ) -> Result<(), Refusal> {
        if transaction.counts().iter().any(|it| it.tally.reserved)
            && !self.is_of_validator(transaction)
        {
            return Err(
                Rule::MoveTally.at(field, "has a reserved tally, and no validator has signed")
            );
        }
        for count in transaction.counts() {
            let stored = |key| self.own_or_stored(view, transaction, key).map(total_in);
            let before = count.previous().map_or(Some(0), stored);
            if before.and_then(|it| it.checked_add(count.amount.into())) != Some(count.tally.total)
                || self.registry.get(view, count.entry().0).is_some()
            {
                let why =
                    format_args!("has a tally that is not the next one of asset {}", count.asset);
                return Err(Rule::MoveTally.at(field, why));
            }
        }
        Ok(())
    }

    pub(super) fn is_of_validator(&self, transaction: &Parsed) -> bool {
        let validators = self.electorate.record().map_or(&[][..], |it| it.set().validators());
        let mut keys = validators.iter().flat_map(|it| [&it.consensus_key, &it.member_key]);
        keys.any(|key| transaction.signers(0).any(|signer| signer == key))
    }

    /// One delivery can continue a series several times.
    pub(super) fn own_or_stored(
        &mut self,
        view: &View,
        transaction: &Parsed,
        key: OutputReference,
    ) -> Option<TransactionId> {
        let own = transaction.entries().iter().find(|(it, _)| *it == key);
        own.map(|(_, value)| *value).or_else(|| self.registry.get(view, key))
    }
}

fn done(field: &str, what: &str, by: TransactionId) -> Refusal {
    Rule::MoveDone.at(field, format_args!("has a move that {what} in transaction {by}"))
}
