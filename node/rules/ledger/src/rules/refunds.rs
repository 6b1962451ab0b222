//! The rules for paying a payment back: the term `repays` ([`crate::refund`]), and the earlier term `reverses`, which
//! pays all of a payment once. Neither can follow the other.

use super::{Checker, View};
use crate::{
    ids::OutputReference,
    refund::{Debt, Refund},
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

const REPAYS: &str = "metadata.$cairn.repays";
const REVERSES: &str = "metadata.$cairn.reverses";

/// A reversal and a refund of one debt take different entries, and no member sees those of another.
pub(super) fn check_no_refund_among(
    transaction: &Parsed,
    members: &[&Parsed],
) -> Result<(), Refusal> {
    let Some(payment) = transaction.register_terms().and_then(|it| it.reverses) else {
        return Ok(());
    };
    let debt = Debt::repaid_by(transaction, payment);
    for (index, member) in members.iter().enumerate() {
        if let Some(refund) = member.register_terms().and_then(|it| it.repays)
            && Debt::repaid_by(member, refund.payment) == debt
        {
            let why = format_args!("names a payment that member {index} pays back too");
            return Err(Rule::GroupConflict.at(REVERSES, why));
        }
    }
    Ok(())
}

impl Checker<'_, '_> {
    /// These checks come before those of the inputs, so that the loser of a race chooses no new inputs.
    pub(super) fn check_repayment(
        &mut self,
        view: &View,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        let Some(terms) = transaction.register_terms() else { return Ok(()) };
        if let Some(refund) = &terms.repays {
            return self.check_next_refund(view, transaction, refund);
        }
        let Some(payment) = terms.reverses else { return Ok(()) };
        let debt = Debt::repaid_by(transaction, payment);
        if !planted!(ReversedTwice) {
            let key = debt.reversal_key(transaction.outputs()[0].amount);
            self.check_not_paid_back(view, key, REVERSES)?;
        }
        if self.electorate.rules().bounds_refunds() {
            self.check_not_paid_back(view, debt.refunds().key(1), REVERSES)?;
        }
        Ok(())
    }

    fn check_next_refund(
        &mut self,
        view: &View,
        transaction: &Parsed,
        &Refund { payment, number, total, limit }: &Refund,
    ) -> Result<(), Refusal> {
        if !view.is_committed(&payment) {
            return Err(Rule::RefundPayment.at(REPAYS, "names a payment that is not committed"));
        }
        let debt = Debt::repaid_by(transaction, payment);
        // A reversal that its signer has not seen has paid all that was left, which is the limit.
        self.check_not_paid_back(view, debt.reversal_key(limit), REPAYS)?;
        let series = debt.refunds();
        let previous = self.registry.get(view, series.key(number - 1));
        let before = previous.map_or(0, |previous| self.registry.refunded_with(view, previous));
        let amount = transaction.outputs()[0].amount;
        let adds_up = total.checked_sub(amount) == Some(before) || planted!(RefundForgetsEarlier);
        if !self.has_length(view, series, number - 1) || !adds_up {
            let why = "must have the next number among the refunds of its payment, and their total with its first output";
            return Err(Rule::RefundStale.at(REPAYS, why));
        }
        if total > limit && !planted!(RefundBeyondLimit) {
            let left = limit.saturating_sub(before);
            let why = format_args!("pays back {amount} shares, and {left} are left to pay back");
            return Err(Rule::RefundTooLarge.at(REPAYS, why));
        }
        Ok(())
    }

    fn check_not_paid_back(
        &mut self,
        view: &View,
        key: OutputReference,
        field: &str,
    ) -> Result<(), Refusal> {
        let Some(earlier) = self.registry.get(view, key) else { return Ok(()) };
        let why = format_args!("names a payment that transaction {earlier} has paid back");
        Err(Rule::ReversalDone.at(field, why))
    }
}
