//! The rules for stating notices, and for delivering those of another ledger.
//!
//! A *notice* is a fact that one ledger states for another, such as that a move has arrived. A ledger commits only true
//! ones. A *delivery* brings notices to the other ledger, with the certificate of their block as the proof. See
//! [`crate::link`].

use super::{Checker, View};
use crate::{
    link::{Delivery, Link, Move, Notice, Slot, VersionKeys, link_key},
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

const PROOF: &str = "asset.data.proof";

impl Checker<'_, '_> {
    pub(super) fn check_notices(&mut self, view: &View, notices: &[Notice]) -> Result<(), Refusal> {
        for (index, notice) in notices.iter().enumerate() {
            if !self.is_true(view, notice) {
                let why =
                    format_args!("has a notice that is not true on this chain, at index {index}");
                return Err(Rule::NoticeFalse.at("asset.data.notices", why));
            }
        }
        Ok(())
    }

    fn is_true(&mut self, view: &View, notice: &Notice) -> bool {
        match notice {
            Notice::Locked(record) => self.check_open_lock(view, record, PROOF).is_ok(),
            Notice::Arrived(record) => self.has_arrived(view, record),
            // An expiry needs neither a link nor a proof of the lock, so shares also return from a ledger that does not
            // know their source.
            Notice::Expired(record) => {
                Some(record.to) == self.electorate.chain()
                    && (!self.has_arrived(view, record) || planted!(ExpiryAfterArrival))
                    && (record.until <= self.time.expected_ms || planted!(RefundOnAnyRefusal))
            }
            Notice::Replaced(it) => self.registry.successor(view, &it.key) == Some(it.successor),
            Notice::Class(text) | Notice::Policy(text) => {
                let Some(VersionKeys { key, .. }) = notice.version_keys() else { return false };
                self.registry.has_text(view, key, text)
            }
        }
    }

    fn has_arrived(&mut self, view: &View, record: &Move) -> bool {
        self.registry.get(view, Slot::Arrival.key(record.id().0)).is_some()
    }

    /// Checks a delivery against the link. `admit` has already verified its certificate, and the parser its Merkle paths.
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
        // Only the planted bug advances this iterator, so the product reads no former version.
        let mut former_versions = (1..*number)
            .filter_map(|former| self.registry.link_at(view, link_key(link.chain, former)));
        let is_accepted = link.accepts(header)
            || (planted!(FormerValidatorsCount)
                && former_versions.any(|former| former.accepts(header)));
        if !is_accepted {
            let why = format_args!("has no block of the validators that the link `{name}` has now");
            return Err(Rule::LinkProof.at(PROOF, why));
        }
        // The notice that a move has arrived settles it here, so its lock must still be open.
        for record in delivery.settled() {
            self.check_open_lock(view, record, PROOF)?;
        }
        // The versions of a class or a policy must be delivered in order, and each once.
        for VersionKeys { key, previous } in delivery.notices().filter_map(Notice::version_keys) {
            if !link.classes {
                let why = format_args!("has a class or a policy, which do not come from `{name}`");
                return Err(Rule::LinkMismatch.at(PROOF, why));
            }
            // Only a delivery writes `Slot::Carried`, so a version that this chain has declared itself does not count
            // as the previous one.
            let follows_previous = previous.is_none_or(|previous| {
                let carried_key = Slot::Carried.key(previous.transaction.0);
                self.own_or_stored_entry(view, transaction, carried_key).is_some()
            });
            if !follows_previous || self.registry.get(view, key).is_some() {
                let why = "has a version of a class or a policy that is not the next one here";
                return Err(Rule::ClassVersion.at(PROOF, why));
            }
        }
        for notice in delivery.notices() {
            let Notice::Replaced(replacement) = notice else { continue };
            if !link.classes {
                let why =
                    format_args!("has the replacement of a key, which does not come from `{name}`");
                return Err(Rule::LinkMismatch.at(PROOF, why));
            }
            if self.registry.successor(view, &replacement.key).is_some() {
                let why = format_args!("replaces {}, which is replaced here", replacement.key);
                return Err(Rule::KeyReplaced.at(PROOF, why));
            }
        }
        self.check_tallies(view, transaction, "asset.data.settles")
    }
}
