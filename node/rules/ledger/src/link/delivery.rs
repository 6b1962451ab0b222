//! The declaration that brings notices of another ledger.

use super::{Direction, Evidence, Move, Notice, Tally, TallyUpdate};
use crate::{
    field::Field, ids::ChainId, limits::NOTICES_MAX, protocol::Protocol, refusal::Refusal,
};

/// A delivery settles the moves that have arrived, puts classes, policies and replacements in force, and records locks and expiries
/// for the arrivals and refunds that name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// The number of the link's current version. What it records counts for no other version.
    pub link: u32,
    /// The notices, with their proof.
    pub evidence: Evidence,
    /// A tally for each settled move whose lock had none, in their order.
    pub settles: Vec<Tally>,
}

impl Delivery {
    /// The chain that has stated the notices.
    pub fn chain(&self) -> ChainId {
        self.evidence.block.header.chain
    }

    /// The notices, without their proofs.
    pub fn notices(&self) -> impl Iterator<Item = &Notice> {
        self.evidence.notices.iter().map(|proven| &proven.notice)
    }

    /// The moves that it settles.
    pub fn settled(&self) -> impl Iterator<Item = &Move> {
        let arrivals = self.notices().filter(|notice| matches!(notice, Notice::Arrived(_)));
        arrivals.filter_map(Notice::record)
    }

    /// Whether it brings a class. The flag `classes` in its `asset.data` must say the same, so that a reader that looks
    /// for classes can skip other deliveries without decoding their proofs.
    pub fn has_classes(&self) -> bool {
        self.notices().any(|notice| matches!(notice, Notice::Class(_)))
    }

    pub(crate) fn tally_updates(&self) -> impl Iterator<Item = TallyUpdate> {
        self.uncounted_moves()
            .zip(&self.settles)
            .map(|(record, tally)| record.tally_update(record.from, Direction::Out, *tally))
    }

    /// The settled moves whose locks had no tally.
    fn uncounted_moves(&self) -> impl Iterator<Item = &Move> {
        self.settled().filter(|record| !record.counted)
    }

    /// Reads the data of a delivery to `chain`.
    pub(crate) fn read(
        data: Field<'_>,
        chain: Option<ChainId>,
        rules: Protocol,
    ) -> Result<Self, Refusal> {
        data.only(&["link", "proof", "settles", "classes"])?;
        let proof = data.required("proof")?;
        let settles = data.required("settles")?;
        let link = data.required("link")?.integer(1..=u32::MAX)?;
        let evidence = proof.binary(|bytes| Evidence::decode_by(bytes, rules))?;
        Notice::check_protocol(evidence.notices.iter().map(|proven| &proven.notice), rules, proof)?;
        let tallies = settles.elements(NOTICES_MAX)?.map(Tally::read).collect::<Result<_, _>>()?;
        let delivery = Self { link, evidence, settles: tallies };
        let is_for_this_chain =
            delivery.notices().filter_map(Notice::audience).all(|audience| Some(audience) == chain);
        if !(1..=NOTICES_MAX).contains(&delivery.evidence.notices.len()) || !is_for_this_chain {
            return Err(proof.must_be(format_args!("1 to {NOTICES_MAX} notices for this chain")));
        }
        if delivery.uncounted_moves().count() != delivery.settles.len() {
            return Err(settles.must_be("a tally for each arrived move whose lock had none"));
        }
        if data.flag("classes")? != delivery.has_classes() {
            return Err(data.must_be("marked by `classes` if it brings a class, and only then"));
        }
        Ok(delivery)
    }
}
