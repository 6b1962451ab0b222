//! The rules for stating notices, and for delivering those of another ledger.

use super::{Checker, View};
use crate::{
    ids::OutputReference,
    link::{Delivery, Link, Notice, Slot, link_key},
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

const PROOF: &str = "asset.data.proof";

impl Checker<'_, '_> {
    pub(super) fn check_notices(&mut self, view: &View, notices: &[Notice]) -> Result<(), Refusal> {
        notices.iter().position(|it| !self.is_true(view, it)).map_or(Ok(()), |at| {
            let why = format_args!("has a notice that is not true on this chain, at index {at}");
            Err(Rule::NoticeFalse.at("asset.data.notices", why))
        })
    }

    /// An expiry needs neither a link nor a proof of the lock, so shares also return from a ledger that does not
    /// know their source.
    fn is_true(&mut self, view: &View, notice: &Notice) -> bool {
        let mut has = |key| self.registry.get(view, key).is_some();
        match notice {
            Notice::Locked(it) => self.check_open_lock(view, it, PROOF).is_ok(),
            Notice::Arrived(it) => has(Slot::Arrival.of(it.id().0)),
            Notice::Expired(it) => {
                Some(it.to) == self.electorate.chain()
                    && (!has(Slot::Arrival.of(it.id().0)) || planted!(ExpiryAfterArrival))
                    && (it.until <= self.time.expected_ms || planted!(RefundOnAnyRefusal))
            }
            Notice::Class(text) | Notice::Policy(text) => {
                notice.keys().and_then(|(key, _)| self.registry.text(view, key)).as_ref()
                    == Some(text)
            }
        }
    }

    /// `admit` has verified the certificate, and the parser the Merkle paths.
    pub(super) fn check_delivery(
        &mut self,
        view: &View,
        transaction: &Parsed,
        delivery: &Delivery,
    ) -> Result<(), Refusal> {
        let link = self.open_link(view, delivery.chain(), PROOF)?;
        let Link { name, number, .. } = &*link;
        let header = &delivery.evidence.block.header;
        if delivery.link != *number {
            let why = format_args!("must be {number}, the current version of the link `{name}`");
            return Err(Rule::LinkNumber.at("asset.data.link", why));
        }
        let mut former =
            (1..*number).filter_map(|it| self.registry.link_at(view, link_key(link.chain, it)));
        if !(link.accepts(header)
            || planted!(FormerValidatorsCount) && former.any(|it| it.accepts(header)))
        {
            let why = format_args!("has no block of the validators that the link `{name}` has now");
            return Err(Rule::LinkProof.at(PROOF, why));
        }
        delivery.settled().try_for_each(|it| self.check_open_lock(view, it, PROOF))?;
        for (key, previous) in delivery.notices().filter_map(Notice::keys) {
            if !link.classes {
                let why = format_args!("has a class or a policy, which do not come from `{name}`");
                return Err(Rule::LinkMismatch.at(PROOF, why));
            }
            let is_carried = |key: OutputReference| {
                self.own_or_stored(view, transaction, Slot::Carried.of(key.transaction.0)).is_some()
            };
            if !previous.is_none_or(is_carried) || self.registry.get(view, key).is_some() {
                let why = "has a version of a class or a policy that is not the next one here";
                return Err(Rule::ClassVersion.at(PROOF, why));
            }
        }
        self.check_tallies(view, transaction, "asset.data.settles")
    }
}
