//! The rules for moving shares to another ledger. [`crate::link`] has the steps of a move.
//!
//! A *lock* takes the shares out of circulation here, an *arrival* pays them out there, and a *refund* returns them if
//! they did not arrive. Each has the same `record` of the [`Move`]. An asset's *home* is the chain of its CREATE, and
//! elsewhere its shares are a *voucher*. A *tally* is the running total of an asset's shares that have passed a link in
//! one direction, and the link's *cap* limits how many are away from home.

use super::{Checker, FIRST_INPUT, Reads, View};
use crate::{
    ids::{OutputReference, TransactionId},
    limits::{CLOCK_DRIFT_MS_MAX, MOVE_MS_MAX},
    link::{Direction, Link, LinkState, Move, Notice, Payout, Slot, decode_total, proven_key},
    refusal::{Refusal, Rule},
    registry,
    signers::successor_key,
    transaction::{Declaration, Parsed},
};

const LOCK: &str = "metadata.$cairn.move";
const ARRIVAL: &str = "metadata.$cairn.arrival";
const REFUND: &str = "metadata.$cairn.refund";

/// Adds the entries of the moves that a transaction names, so that a store reads those of a whole block at once.
pub(super) fn add_reads(transaction: &Parsed, Reads { outputs, .. }: &mut Reads) {
    for update in transaction.tally_updates() {
        let (key, _) = update.entry();
        outputs.extend(update.previous_key());
        outputs.push(key);
        // At the home of an asset, the checks of the cap and of the balance read all of its tallies.
        if transaction.moved().is_some_and(|record| record.asset == update.asset) {
            outputs.extend(update.first_keys());
        }
    }
    if transaction.moved().is_some() {
        outputs.push(Slot::HomeChain.key(transaction.asset().0));
    }
    if let Some(Payout { record, delivery, .. }) = transaction.payout() {
        if let Some(delivery) = delivery {
            outputs.push(proven_key(*delivery, record.id()));
        }
        if transaction.terms().is_some_and(|terms| terms.refund.is_some()) {
            outputs.extend(source_keys(record));
        }
    }
    if let Some(Declaration::Delivery(delivery)) = transaction.declaration() {
        outputs.extend(delivery.settled().flat_map(source_keys));
    }
    for notice in transaction.notices() {
        match notice {
            Notice::Locked(record) if record.lock != transaction.id() => {
                outputs.extend(source_keys(record));
            }
            Notice::Arrived(record) | Notice::Expired(record) => {
                outputs.push(Slot::Arrival.key(record.id().0));
            }
            Notice::Replaced(replacement) => outputs.push(successor_key(&replacement.key)),
            // A lock writes the entries of its own move, and the registry reads classes and policies on demand.
            Notice::Locked(_) | Notice::Class(_) | Notice::Policy(_) => {}
        }
    }
}

/// The keys of the lock, the settlement and the refund of a move, on the chain that it leaves.
fn source_keys(record: &Move) -> [OutputReference; 3] {
    let id = record.id();
    [Slot::Lock, Slot::Settlement, Slot::Refund].map(|slot| slot.key(id.0))
}

impl Checker<'_, '_> {
    /// Checks a TRANSFER that locks shares for a move to another ledger.
    pub(super) fn check_lock(
        &mut self,
        view: &View,
        lock: &Parsed,
        record: &Move,
    ) -> Result<(), Refusal> {
        let link = self.open_link(view, record.to, LOCK)?;
        let remaining_ms = record.until.saturating_sub(self.time.expected_ms);
        // The drift is added so that a deadline of 24 hours also passes if the sender's clock is ahead of the block.
        if !(1..=MOVE_MS_MAX + CLOCK_DRIFT_MS_MAX).contains(&remaining_ms) {
            let why = "must be in the future, by at most 24 hours";
            return Err(Rule::MoveDeadline.at("metadata.$cairn.move.until", why));
        }
        self.check_movable(view, &link, record)?;
        // The cap limits the shares that are away from home, so it never stops a voucher that returns.
        if let Some(cap) = link.cap
            && !record.goes_home()
        {
            self.check_cap(view, &link, record, cap)?;
            // A move is *counted* if its lock has a tally. Otherwise the tallies lack its shares until its settlement,
            // and further locks could exceed the cap meanwhile.
            if !record.counted {
                return Err(
                    Rule::MoveTally.at(LOCK, "lacks `tally`, which a link with a cap needs")
                );
            }
        }
        self.check_tallies(view, lock, LOCK)
    }

    /// Checks that the asset may pass this link.
    fn check_movable(&mut self, view: &View, link: &Link, record: &Move) -> Result<(), Refusal> {
        let asset = record.asset_on(record.from);
        let class = self.registry.class_of(view, asset);
        let named = record.class.as_ref();
        let rules = self.registry.rules_of(view, asset);
        let refuse = |why: &str| Err(Rule::MoveAsset.at(LOCK, why));
        if !record.goes_home() && self.registry.is_voucher(view, asset) {
            return refuse("has a voucher, which only goes to its home, with `home_asset`");
        }
        let named_version = named.map(|class| (&class.name, class.version));
        if named_version != class.as_ref().map(|class| (&class.name, class.version)) {
            return refuse(
                "must have in `class` the version with which the asset was created, if it has one here",
            );
        }
        if rules.as_ref().is_some_and(|rules| !rules.receivers.is_anybody()) {
            return refuse(
                "has an asset whose class limits its receivers, which stays on the ledger that created it",
            );
        }
        if rules.as_ref().is_some_and(|rules| rules.stays_at_home()) {
            return refuse(
                "has a record, or an asset with an expiry or a custodian, which stays on the ledger that created it",
            );
        }
        // A shard enforces the same classes. The remaining checks are for other ledgers, where the asset loses its
        // class.
        if link.shard {
            if let Some(named) = named {
                self.check_class_is_shared(view, named.key(), LOCK)?;
            }
            return Ok(());
        }
        if class.is_some_and(|class| class.restricts_transfers()) {
            return refuse(
                "has an asset whose class has rules on metadata or salt, which only a shard enforces",
            );
        }
        let authority = rules.as_ref().and_then(|rules| rules.authority.as_ref());
        if authority.is_some_and(|authority| !authority.may.is_empty()) {
            return refuse("has an asset with an authority, which only reaches shards");
        }
        Ok(())
    }

    /// Checks a CREATE that pays out the shares of a move on the ledger that it goes to.
    pub(super) fn check_arrival(
        &mut self,
        view: &View,
        arrival: &Parsed,
        payout: &Payout,
    ) -> Result<(), Refusal> {
        let record = &payout.record;
        if let Some(earlier) = self.registry.get(view, Slot::Arrival.key(record.id().0)) {
            return Err(move_done(ARRIVAL, "has arrived", earlier));
        }
        if record.until <= self.time.expected_ms && !planted!(ArrivalAfterDeadline) {
            return Err(Rule::MoveDeadline.at(ARRIVAL, "has a move whose deadline has passed"));
        }
        let link = self.open_link(view, record.from, ARRIVAL)?;
        self.check_proven(view, &link, payout, ARRIVAL)?;
        self.check_voucher(view, &link, payout)?;
        self.check_tallies(view, arrival, ARRIVAL)?;
        if record.goes_home() {
            return self.check_balance(view, record, ARRIVAL);
        }
        if let Some(cap) = link.cap {
            self.check_cap(view, &link, record, cap)?;
        }
        Ok(())
    }

    /// Checks what an arrival says about its voucher: whether it is the first one, and whether it keeps its class.
    fn check_voucher(&mut self, view: &View, link: &Link, payout: &Payout) -> Result<(), Refusal> {
        let record = &payout.record;
        let is_first =
            !record.goes_home() && !self.registry.is_voucher(view, record.asset_on(record.to));
        let kept_class =
            if link.shard && !record.goes_home() { record.class.as_ref() } else { None };
        if payout.first != is_first {
            let why = "has `first` in the first arrival of a voucher, and nowhere else";
            return Err(Rule::MoveTally.at(ARRIVAL, why));
        }
        if payout.keeps_class != kept_class.is_some() {
            let why =
                "has `keeps_class` if a voucher with a class comes from a shard, and only then";
            return Err(Rule::MoveAsset.at(ARRIVAL, why));
        }
        // A voucher from a shard is exempt from the policy. The shard has the same policy, so its assets without a
        // class are older than the policy. For a voucher from another ledger, any class at its home satisfies the
        // policy, although the voucher has no class here.
        if is_first
            && !link.shard
            && record.class.is_none()
            && self.registry.policy(view).classes_only
        {
            let why = "has no class: this federation has elected that every new asset has one";
            return Err(Rule::ClassRequired.at(ARRIVAL, why));
        }
        if let Some(class) = kept_class {
            self.check_class_is_shared(view, class.key(), ARRIVAL)?;
        }
        Ok(())
    }

    /// Checks a CREATE that pays out the shares of a failed move on the ledger that has locked them.
    pub(super) fn check_refund(
        &mut self,
        view: &View,
        refund: &Parsed,
        payout: &Payout,
    ) -> Result<(), Refusal> {
        let record = &payout.record;
        self.check_open_lock(view, record, REFUND)?;
        let link = self.registry.link(view, record.to);
        let is_closed = link.is_some_and(|link| link.state == LinkState::Closed);
        let is_late = record.until <= self.time.expected_ms;
        if is_closed && !is_late {
            return Err(Rule::MoveDeadline.at(REFUND, "has a move whose deadline has not passed"));
        }
        // Only the other ledger can prove that the shares did not arrive. A closed link brings no more proofs, so the
        // deadline must suffice then, even though the shares may have arrived.
        let needs_no_proof = is_closed || (is_late && planted!(RefundByOwnClock));
        if !needs_no_proof {
            let link = self.open_link(view, record.to, REFUND)?;
            self.check_proven(view, &link, payout, REFUND)?;
        }
        self.check_tallies(view, refund, REFUND)?;
        // The lock of a counted move has a tally, so its shares are in the balance before they arrive. A dishonest
        // ledger could thus send them home and also report the move as expired, and they would be paid out twice.
        if record.counted {
            self.check_balance(view, record, REFUND)?;
        }
        Ok(())
    }

    /// Checks that this chain has locked a move, and has neither settled nor refunded it.
    pub(super) fn check_open_lock(
        &mut self,
        view: &View,
        record: &Move,
        field: &str,
    ) -> Result<(), Refusal> {
        let [lock, settlement, refund] =
            source_keys(record).map(|key| self.registry.get(view, key));
        if lock.is_none() {
            return Err(Rule::MoveUnproven.at(field, "has a move that this chain has not locked"));
        }
        if let Some(settlement) = settlement {
            return Err(move_done(field, "was settled", settlement));
        }
        if let Some(refund) = refund {
            return Err(move_done(field, "was refunded", refund));
        }
        Ok(())
    }

    /// Checks that a delivery has proven the notice of a payout, under the current version of the link.
    fn check_proven(
        &mut self,
        view: &View,
        link: &Link,
        payout: &Payout,
        field: &str,
    ) -> Result<(), Refusal> {
        let key = payout.delivery.map(|delivery| proven_key(delivery, payout.record.id()));
        let version = key.and_then(|key| self.registry.get(view, key));
        if version != Some(registry::padded(&link.number.to_be_bytes())) {
            let why =
                "needs a committed `delivery` of its notice, for the current version of the link";
            return Err(Rule::MoveUnproven.at(field, why));
        }
        Ok(())
    }

    /// Checks that a move away from home stays within the cap of the link. It runs on both chains of the move.
    fn check_cap(
        &mut self,
        view: &View,
        link: &Link,
        record: &Move,
        cap: u64,
    ) -> Result<(), Refusal> {
        let is_outgoing = link.chain == record.to;
        let field = if is_outgoing { LOCK } else { ARRIVAL };
        let asset = if is_outgoing { record.asset } else { record.asset_on(record.to) };
        let direction = if is_outgoing { Direction::Out } else { Direction::In };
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

    /// Checks that the home of an asset takes back from a ledger at most the shares that it has sent there.
    fn check_balance(&mut self, view: &View, record: &Move, field: &str) -> Result<(), Refusal> {
        let other = if record.goes_home() { record.from } else { record.to };
        let away = self.registry.tallies(view, other, record.asset).excess(Direction::Out);
        if away < u128::from(record.amount) {
            let why = format_args!("has more shares than the {away} that are on the other ledger");
            return Err(Rule::LinkBalance.at(field, why));
        }
        Ok(())
    }

    /// Checks that each tally of a transaction continues its series.
    pub(super) fn check_tallies(
        &mut self,
        view: &View,
        transaction: &Parsed,
        field: &str,
    ) -> Result<(), Refusal> {
        // Only validators continue the reserved series, so a stranger who keeps taking the next number cannot block
        // moves.
        if transaction.tally_updates().iter().any(|update| update.tally.reserved)
            && !self.is_signed_by_validator(transaction)
        {
            return Err(
                Rule::MoveTally.at(field, "has a reserved tally, and no validator has signed")
            );
        }
        for update in transaction.tally_updates() {
            let previous_total = match update.previous_key() {
                Some(key) => self.own_or_stored_entry(view, transaction, key).map(decode_total),
                None => Some(0),
            };
            let total = previous_total.and_then(|total| total.checked_add(update.amount.into()));
            let (key, _) = update.entry();
            if total != Some(update.tally.total) || self.registry.get(view, key).is_some() {
                let why =
                    format_args!("has a tally that is not the next one of asset {}", update.asset);
                return Err(Rule::MoveTally.at(field, why));
            }
        }
        Ok(())
    }

    /// Whether the consensus key or the member key of a validator has signed the first input.
    pub(super) fn is_signed_by_validator(&self, transaction: &Parsed) -> bool {
        let Some(federation) = self.electorate.record() else { return false };
        let validators = federation.set().validators();
        let mut keys = validators
            .iter()
            .flat_map(|validator| [&validator.consensus_key, &validator.member_key]);
        keys.any(|key| transaction.signers(FIRST_INPUT).any(|signer| signer == key))
    }

    /// The value of an entry that the transaction writes or the state has. One delivery can continue a series several
    /// times.
    pub(super) fn own_or_stored_entry(
        &mut self,
        view: &View,
        transaction: &Parsed,
        key: OutputReference,
    ) -> Option<TransactionId> {
        match transaction.entries().iter().find(|(own_key, _)| *own_key == key) {
            Some((_, value)) => Some(*value),
            None => self.registry.get(view, key),
        }
    }
}

fn move_done(field: &str, event: &str, transaction: TransactionId) -> Refusal {
    Rule::MoveDone.at(field, format_args!("has a move that {event} in transaction {transaction}"))
}
