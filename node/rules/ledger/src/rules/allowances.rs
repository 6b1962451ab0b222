//! The limits of an allowance: its parties, its end, its amount and its price.
//!
//! The parser has checked that a use is a plain TRANSFER whose inputs name one owner, and [`super::signers`] that the
//! spender has signed it. An allowance is bound to one chain and locks no move, so no other shard has to count it.

use super::{Checker, OutputState, Reads, View, spent_outputs};
use crate::{
    condition::Condition,
    ids::{OutputReference, PublicKey},
    refusal::{Refusal, Rule},
    signers::{
        AllowanceEnd, AllowanceUse, GrantedAllowance, Price, allowance_keys, successor_key, use_key,
    },
    transaction::Parsed,
};

const FIELD: &str = "metadata.$cairn.allowance";
const PAYMENT: &str = "metadata.$cairn.allowance.payment";

pub(super) fn add_reads(used: &AllowanceUse, reads: &mut Reads) {
    let AllowanceUse { id, spender, number, .. } = *used;
    reads.outputs.extend(allowance_keys(id));
    reads.outputs.extend([use_key(id, number - 1), use_key(id, number), successor_key(&spender)]);
    reads.outputs.push(OutputReference { transaction: id, index: 0 });
}

/// The owner for whom a spender signs.
pub(super) fn owner_of(transaction: &Parsed) -> PublicKey {
    transaction.inputs()[0].owners_before[0]
}

/// The shares that do not return to the owner. The sum of all outputs fits, so this one does.
fn transferred(transaction: &Parsed) -> u64 {
    let change = Condition::Ed25519(owner_of(transaction));
    let paid = transaction.outputs().iter().filter(|output| output.condition != change);
    paid.fold(0, |sum, output| sum.saturating_add(output.amount))
}

impl Checker<'_, '_> {
    pub(super) fn check_allowance(
        &mut self,
        view: &View,
        transaction: &Parsed,
        used: &AllowanceUse,
    ) -> Result<(), Refusal> {
        let AllowanceUse { id, spender, number, total, .. } = *used;
        let is_for_transaction = |granted: &GrantedAllowance| {
            (granted.owner, granted.spender) == (owner_of(transaction), spender)
                && granted.allowance.asset == transaction.asset()
        };
        let Some(granted) = self.registry.granted_allowance(view, id).filter(is_for_transaction)
        else {
            let why = "names no allowance of this owner for this spender and asset";
            return Err(Rule::AllowanceUnknown.at(FIELD, why));
        };
        // The owner's signature alone also fits an escrow of which it is a party.
        let owned = transaction.inputs()[0].fulfils;
        let is_shared = |spent| matches!(view.output(&spent), OutputState::Unspent(row) if row.condition != owned);
        if spent_outputs(transaction).any(is_shared) {
            let why = "covers only shares that the owner holds alone, and none in escrow";
            return Err(Rule::AllowanceUnknown.at(FIELD, why));
        }
        let until = granted.allowance.until;
        let end = match self.registry.allowance_end(view, id, &granted) {
            Some(AllowanceEnd::Revoked(by)) => Some(format!("transaction {by} has revoked it")),
            Some(AllowanceEnd::Replaced) => Some("the owner's key is replaced".to_owned()),
            None => (until <= self.time.expected_ms)
                .then(|| format!("its time has passed ({until} ms since 1970)")),
        };
        if let Some(end) = end {
            return Err(Rule::AllowanceEnded.at(FIELD, format_args!("has ended: {end}")));
        }
        let before = self.registry.total_after(view, id, number - 1);
        let is_next = self.registry.total_after(view, id, number).is_none()
            && before.and_then(|it| it.checked_add(transferred(transaction))) == Some(total);
        if !is_next {
            let why = "must have the next number, and the last total plus the transferred shares";
            return Err(Rule::NumberTaken.at(FIELD, why));
        }
        let amount = granted.allowance.amount;
        if total > amount && !planted!(AllowanceOverspent) {
            let why = format_args!("is for {amount} shares, and this use makes {total}");
            return Err(Rule::AllowanceLimit.at(FIELD, why));
        }
        Ok(())
    }

    /// Checks that a use pays the price of its allowance. `members` are all members of its group, if it has one.
    pub(super) fn check_price(
        &mut self,
        view: &View,
        transaction: &Parsed,
        members: &[&Parsed],
    ) -> Result<(), Refusal> {
        let Some(used) = transaction.allowance_use() else { return Ok(()) };
        let granted = self.registry.granted_allowance(view, used.id);
        let due = granted.and_then(|it| it.allowance.price_of(transferred(transaction)));
        let Some(Price { asset, amount }) = due else {
            let why = "must be left out, because the allowance has no price";
            return used.payment.map_or(Ok(()), |_| Err(Rule::AllowancePrice.at(PAYMENT, why)));
        };
        let owner = owner_of(transaction);
        let is_paid = used.payment.is_some_and(|payment| {
            let Some(payer) = members.get(payment.member) else { return false };
            let Some(output) = payer.outputs().get(payment.output as usize) else { return false };
            // Neither the owner's own change is a price, nor a record that an editor leaves to it, nor a refund.
            let is_plain_payment = payer.register_terms().is_none()
                && payer.retired().is_none_or(|retired| retired.index != payment.output)
                && payer.inputs().iter().all(|input| !input.owners_before.contains(&owner));
            is_plain_payment
                && payer.asset() == asset
                && output.amount >= amount
                && output.condition == Condition::Ed25519(owner)
        });
        if !is_paid {
            let why = format_args!(
                "must name an output in its group by which another key pays the owner at least {amount} of asset {asset}"
            );
            return Err(Rule::AllowancePrice.at(PAYMENT, why));
        }
        let uses = members.iter().filter_map(|member| member.allowance_use());
        if uses.filter(|other| other.payment == used.payment).count() > 1 {
            return Err(Rule::AllowancePrice.at(PAYMENT, "is the price of another use too"));
        }
        Ok(())
    }
}
