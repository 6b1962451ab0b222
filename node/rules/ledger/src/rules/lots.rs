//! The rules of protocol 7 on what is made from a lot: its expiry, and its recall.

use super::{Checker, View};
use crate::{
    class::Figures,
    ids::TransactionId,
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

impl Checker<'_, '_> {
    /// Checks that a part expires no later than each of its parents. An asset with an expiry stays at its home, so no
    /// voucher has one.
    pub(super) fn check_expiry_of_part(
        &mut self,
        view: &View,
        part: &Parsed,
    ) -> Result<(), Refusal> {
        let Some(reserved) = part.reserved() else { return Ok(()) };
        if !self.electorate.rules().bounds_expiry_of_parts() || planted!(PartOutlivesParent) {
            return Ok(());
        }
        let own_ms = reserved.figures.and_then(|figures| Figures::decode(figures).expires_ms);
        for (index, parent) in reserved.terms.parents.iter().enumerate() {
            if let Some(parent_ms) = self.registry.figures(view, *parent).expires_ms
                && own_ms.is_none_or(|own_ms| own_ms > parent_ms)
            {
                // The times are part of the assets' data, which a recorded refusal never quotes.
                let why = "expires, so the part needs a class with `expires_field`, and an expiry that is no later";
                let field = format!("metadata.$cairn.parents[{index}]");
                return Err(Rule::PartExpiry.at(field, why));
            }
        }
        Ok(())
    }

    /// Checks that the lot of a recall is frozen, so that no freeze follows the end of its recall. The state does not
    /// know what was made from the lot, nor the freezes of a lot on another shard.
    pub(super) fn check_recall(&mut self, view: &View, lot: TransactionId) -> Result<(), Refusal> {
        let is_frozen = self.accepted_version(view, lot).is_some_and(|accepted| {
            let no_keys = std::iter::empty();
            self.check_not_frozen(view, &accepted.class, &accepted.rules, Some(lot), no_keys)
                .is_err()
        });
        if is_frozen || self.may_still_arrive(view, lot) || planted!(RecallOfFreeLot) {
            return Ok(());
        }
        Err(Rule::RecallLot.at("metadata.$cairn.recall", "must be an asset that is frozen"))
    }
}
