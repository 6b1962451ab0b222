//! The checks of links and moves that need no state, and their entries.

use super::{Declaration, Parsed, Reserved};
use crate::{
    field::Field,
    ids::TransactionId,
    json::Value,
    limits::LINKS_MAX,
    link::{Delivery, Direction, Link, LinkProof, Notice, Slot, frozen_by_key},
    protocol::Protocol,
    refusal::{Refusal, SchemaFault},
    terms::Terms,
};

type Declared = Result<Declaration, Refusal>;

impl Declaration {
    /// The version of a link that it puts in force.
    pub fn link(&self) -> Option<&Link> {
        if let Self::Link(link, _) | Self::LinkProof(link, _) = self { Some(link) } else { None }
    }

    /// Whether it has an invalid certificate of another ledger.
    pub(crate) fn is_forged(&self) -> bool {
        matches!(self, Self::Delivery(it) if !it.evidence.block.holds())
            || matches!(self, Self::LinkProof(_, proof) if !proof.holds())
    }
}

impl Reserved {
    pub(super) fn add_link(&mut self, data: Field<'_>, id: TransactionId) -> Declared {
        let link = Link::read(data.required("link")?)?;
        data.only(if link.number == 1 { &["link", "index"] } else { &["link"] })?;
        let index = (link.number == 1).then(|| data.required("index")?.integer(1..=LINKS_MAX));
        let index = index.transpose()?;
        self.entries = link.entries(id, index);
        Ok(Declaration::Link(Box::new(link), index))
    }

    pub(super) fn add_link_proof(&mut self, data: Field<'_>, id: TransactionId) -> Declared {
        data.only(&["link", "proof"])?;
        let link = Link::read(data.required("link")?)?;
        let proof = data.required("proof")?.binary(LinkProof::decode)?;
        self.entries = link.entries(id, None);
        if let LinkProof::Recovery(block) = &proof {
            self.entries.push((frozen_by_key(block.header.id()), id));
        }
        Ok(Declaration::LinkProof(Box::new(link), Box::new(proof)))
    }

    pub(super) fn add_notices(&mut self, data: Field<'_>, rules: Protocol) -> Declared {
        data.only(&["notices"])?;
        self.notices = data.required("notices")?.binary(Notice::decode_all)?;
        Notice::check_protocol(self.notices.iter(), rules, data.required("notices")?)?;
        Ok(Declaration::Notices)
    }

    pub(super) fn add_delivery(
        &mut self,
        data: Field<'_>,
        id: TransactionId,
        rules: Protocol,
    ) -> Declared {
        let delivery = Delivery::read(data, self.terms.chain, rules)?;
        self.counts = delivery.counts().collect();
        self.entries = delivery.entries(id);
        self.entries.extend(self.counts.iter().map(|it| it.entry()));
        self.entries.sort_unstable();
        if self.entries.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return Err(data.fault(SchemaFault::Value, "has a notice or a tally twice"));
        }
        Ok(Declaration::Delivery(Box::new(delivery)))
    }

    /// Adds what follows from a lock, an arrival or a refund.
    pub(super) fn add_move(&mut self, transaction: &Parsed) {
        let Terms { chain: Some(chain), lock, arrival, refund, .. } = &self.terms else { return };
        let locked = lock.as_ref().map(|term| (term.record(*chain, transaction), term.tally));
        let (record, tally, slot, direction) = match (&locked, arrival, refund) {
            (Some((record, tally)), ..) => (record, *tally, Slot::Lock, Direction::Out),
            (_, Some(it), _) => (&it.record, it.tally, Slot::Arrival, Direction::In),
            (.., Some(it)) => (&it.record, it.tally, Slot::Refund, Direction::In),
            (None, None, None) => return,
        };
        self.counts.extend(tally.map(|it| record.count(*chain, direction, it)));
        self.entries.push((slot.of(record.id().0), transaction.id));
        self.entries.extend(self.counts.iter().map(|it| it.entry()));
        self.entries.extend(
            arrival.iter().filter(|it| it.first).flat_map(|it| it.voucher_entries(transaction.id)),
        );
        self.notices.extend(arrival.as_ref().map(|it| Notice::Arrived(it.record.clone())));
        self.notices.extend(locked.map(|(record, _)| Notice::Locked(record)));
    }
}

/// Anybody signs an arrival or a refund, so the record of the move fixes all of it.
pub(super) fn check_payout(
    field: Field<'_>,
    terms: &Terms,
    transaction: &Parsed,
) -> Result<(), Refusal> {
    let (name, payout, chain, owner, is_counted) = match (&terms.arrival, &terms.refund) {
        (Some(it), _) => ("arrival", it, it.record.to, &it.record.receiver, true),
        (_, Some(it)) => ("refund", it, it.record.from, &it.record.refund, it.record.counted),
        (None, None) => return Ok(()),
    };
    field.only(&["chain", name])?;
    let amount = payout.record.amount;
    let why = if terms.chain != Some(chain) {
        "needs `chain`: the destination of the move in an arrival, and its source in a refund"
    } else if !matches!(transaction.outputs(), [it] if it.amount == amount && it.condition == *owner)
    {
        "needs one output, with the amount and the owner that the move names"
    } else if payout.tally.is_some() != is_counted {
        "has `tally` in an arrival and in the refund of a counted move, and nowhere else"
    } else {
        return Ok(());
    };
    Err(field.required(name)?.fault(SchemaFault::Value, why))
}

/// Otherwise a stranger could write into the history of an asset, past the rules of its class.
pub(super) fn check_no_data(transaction: &Value<'_>, data: &Value<'_>) -> Result<(), Refusal> {
    if data.is_null() && matches!(transaction.get("metadata").and_then(Value::as_object), Some([_]))
    {
        return Ok(());
    }
    let expected = "null in an arrival or a refund, and the metadata only `$cairn`";
    Err(Field::root(data, "asset.data").must_be(expected))
}
