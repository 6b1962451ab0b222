//! The checks of links and moves that need no state, and their entries.
//!
//! A *link* connects this ledger to another, and a *move* takes shares over it. A *lock* begins the move on the source.
//! It ends in a *payout*: the *arrival* on the destination, or the *refund* on the source. [`crate::link`] has the
//! steps, and explains notices, deliveries and tallies. A move is *counted* if its lock has added it to a tally, which
//! its refund must then balance.

use super::{Declaration, Parsed, Reserved};
use crate::{
    condition::Condition,
    field::Field,
    ids::{ChainId, TransactionId},
    json::Value,
    limits::LINKS_MAX,
    link::{
        Delivery, Direction, Link, LinkProof, Move, Notice, Slot, Tally, TallyUpdate, frozen_by_key,
    },
    protocol::Protocol,
    refusal::{Refusal, SchemaFault},
    terms::Terms,
};

impl Declaration {
    /// The version of a link that it puts in force.
    pub fn link(&self) -> Option<&Link> {
        if let Self::Link(link, _) | Self::LinkProof(link, _) = self { Some(link) } else { None }
    }

    /// Whether it has an invalid certificate of another ledger.
    pub(crate) fn is_forged(&self) -> bool {
        matches!(self, Self::Delivery(delivery) if !delivery.evidence.block.holds())
            || matches!(self, Self::LinkProof(_, proof) if !proof.holds())
    }
}

impl Reserved {
    pub(super) fn add_link(
        &mut self,
        data: Field<'_>,
        id: TransactionId,
    ) -> Result<Declaration, Refusal> {
        let link = Link::read(data.required("link")?)?;
        // The first version makes a new link, which also takes an index among all links.
        let index = if link.number == 1 {
            data.only(&["link", "index"])?;
            Some(data.required("index")?.integer(1..=LINKS_MAX)?)
        } else {
            data.only(&["link"])?;
            None
        };
        self.entries = link.entries(id, index);
        Ok(Declaration::Link(Box::new(link), index))
    }

    pub(super) fn add_link_proof(
        &mut self,
        data: Field<'_>,
        id: TransactionId,
    ) -> Result<Declaration, Refusal> {
        data.only(&["link", "proof"])?;
        let link = Link::read(data.required("link")?)?;
        let proof = data.required("proof")?.binary(LinkProof::decode)?;
        self.entries = link.entries(id, None);
        // A recovery of the other ledger freezes the link. This entry keeps the same proof from freezing it again.
        if let LinkProof::Recovery(block) = &proof {
            self.entries.push((frozen_by_key(block.header.id()), id));
        }
        Ok(Declaration::LinkProof(Box::new(link), Box::new(proof)))
    }

    pub(super) fn add_notices(
        &mut self,
        data: Field<'_>,
        protocol: Protocol,
    ) -> Result<Declaration, Refusal> {
        data.only(&["notices"])?;
        let field = data.required("notices")?;
        self.notices = field.binary(|bytes| Notice::decode_all(bytes, protocol))?;
        Notice::check_protocol(self.notices.iter(), protocol, field)?;
        Ok(Declaration::Notices)
    }

    pub(super) fn add_delivery(
        &mut self,
        data: Field<'_>,
        id: TransactionId,
        protocol: Protocol,
    ) -> Result<Declaration, Refusal> {
        let delivery = Delivery::read(data, self.terms.chain, protocol)?;
        self.tally_updates = delivery.tally_updates().collect();
        self.entries = delivery.entries(id);
        self.entries.extend(self.tally_updates.iter().map(TallyUpdate::entry));
        self.entries.sort_unstable();
        // The entries are sorted, so their keys fail to ascend strictly only if one occurs twice.
        if !self.entries.is_sorted_by(|(left, _), (right, _)| left < right) {
            return Err(data.fault(SchemaFault::Value, "has a notice or a tally twice"));
        }
        Ok(Declaration::Delivery(Box::new(delivery)))
    }

    /// Adds the entries and the tally of a lock, an arrival or a refund. Only a lock and an arrival also state a notice
    /// to the other ledger.
    pub(super) fn add_move(&mut self, transaction: &Parsed) {
        // A lock, an arrival and a refund were checked to have `chain`, so a transaction without it has no move.
        let Terms { chain: Some(chain), lock, arrival, refund, .. } = &self.terms else { return };
        let id = transaction.id;
        let mut add_step = |slot: Slot, record: &Move, direction, tally: Option<Tally>| {
            self.entries.push((slot.key(record.id().0), id));
            if let Some(tally) = tally {
                let update = record.tally_update(*chain, direction, tally);
                self.entries.push(update.entry());
                self.tally_updates.push(update);
            }
        };
        if let Some(lock) = lock {
            let record = lock.record(*chain, transaction);
            add_step(Slot::Lock, &record, Direction::Out, lock.tally);
            self.notices.push(Notice::Locked(record));
        } else if let Some(arrival) = arrival {
            add_step(Slot::Arrival, &arrival.record, Direction::In, arrival.tally);
            // The first arrival of a voucher, the asset that stands for one of another ledger, records its home.
            if arrival.first {
                self.entries.extend(arrival.voucher_entries(id));
            }
            self.notices.push(Notice::Arrived(arrival.record.clone()));
        } else if let Some(refund) = refund {
            // The lock of a counted move has added the shares to the outward tally. The refund balances that.
            add_step(Slot::Refund, &refund.record, Direction::In, refund.tally);
        }
    }
}

/// The values that the record of a move prescribes for its arrival or its refund.
struct ExpectedPayout<'a> {
    /// The name of the term.
    name: &'static str,
    chain: ChainId,
    owner: &'a Condition,
    has_tally: bool,
}

/// Checks an arrival or a refund. Anybody may sign it, so the record of the move must fix all of it.
pub(super) fn check_payout(
    field: Field<'_>,
    terms: &Terms,
    transaction: &Parsed,
) -> Result<(), Refusal> {
    let Some(payout) = terms.payout() else { return Ok(()) };
    let record = &payout.record;
    let expected = if terms.arrival.is_some() {
        ExpectedPayout {
            name: "arrival",
            chain: record.to,
            owner: &record.receiver,
            has_tally: true,
        }
    } else {
        ExpectedPayout {
            name: "refund",
            chain: record.from,
            owner: &record.refund,
            has_tally: record.counted,
        }
    };
    field.only(&["chain", expected.name])?;
    let pays_owner = match transaction.outputs() {
        [output] => output.amount == record.amount && output.condition == *expected.owner,
        _ => false,
    };
    let why = if terms.chain != Some(expected.chain) {
        "needs `chain`: the destination of the move in an arrival, and its source in a refund"
    } else if !pays_owner {
        "needs one output, with the amount and the owner that the move names"
    } else if payout.tally.is_some() != expected.has_tally {
        "has `tally` in an arrival and in the refund of a counted move, and nowhere else"
    } else {
        return Ok(());
    };
    Err(field.required(expected.name)?.fault(SchemaFault::Value, why))
}

/// Checks that an arrival or a refund has no free-form data. Otherwise a stranger could write into the history of an
/// asset, past the rules of its class.
pub(super) fn check_no_data(transaction: &Value<'_>, data: &Value<'_>) -> Result<(), Refusal> {
    let metadata = transaction.get("metadata").and_then(Value::as_object).unwrap_or_default();
    // The one member of the metadata is `$cairn`.
    if data.is_null() && metadata.len() == 1 {
        return Ok(());
    }
    let expected = "null in an arrival or a refund, and the metadata only `$cairn`";
    Err(Field::root(data, "asset.data").must_be(expected))
}
