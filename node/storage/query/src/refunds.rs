//! Compares a refund with its payment, which needs the payment's block: see [`cairn_ledger::refund`].

use cairn_api_types::registers::Refunds;
use cairn_ledger::{
    block::Place,
    condition::Fingerprint,
    ids::{Height, PublicKey, TransactionId},
    refund::{Debt, Refund, received_in},
    refusal::{Refusal, Rule},
    transaction::{Parsed, parse_stored},
};

use crate::{Query, StoreError, unreadable};

const REPAYS: &str = "metadata.$cairn.repays";

impl Query {
    /// The refunds of a payment by one receiver, at `as_of`. `None` if that key has received nothing in it.
    pub fn refunds(
        &self,
        payment: TransactionId,
        receiver: PublicKey,
        as_of: Height,
    ) -> Result<Option<Refunds>, StoreError> {
        let Some((debt, paid)) = self.debt(payment, receiver, as_of)? else { return Ok(None) };
        let mut refunds = Refunds::default();
        refunds.as_of = as_of;
        refunds.paid = paid;
        if let Some(last) = self.last_series_entry(debt.refunds(), as_of)? {
            refunds.number = last.number;
            refunds.last = Some(last.id);
            refunds.total =
                self.in_registry(|registry, view| registry.refunded_with(view, last.id))?;
        }
        Ok(Some(refunds))
    }

    /// The payment that the transaction at a place really pays back. Once the payment is pruned, the check at
    /// admission stands for this one.
    pub fn refunded_payment(&self, place: Place) -> Result<Option<TransactionId>, StoreError> {
        let transaction = self.parse_at(place)?;
        let Some(refund) = refund_in(&transaction) else { return Ok(None) };
        match self.fits_payment(&transaction, &refund) {
            Ok(Ok(())) | Err(StoreError::Pruned { .. }) => Ok(Some(refund.payment)),
            Ok(Err(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn check_refund(&self, transaction: &Parsed) -> Result<(), Refusal> {
        let Some(refund) = refund_in(transaction) else { return Ok(()) };
        let why = match self.fits_payment(transaction, &refund) {
            Ok(verdict) => return verdict,
            Err(StoreError::Pruned { .. }) => {
                "names a payment that this validator has pruned: pay back by a transfer"
            }
            Err(_) => "names a payment that this validator cannot read now",
        };
        Err(Rule::RefundPayment.at(REPAYS, why))
    }

    fn fits_payment(
        &self,
        transaction: &Parsed,
        refund: &Refund,
    ) -> Result<Result<(), Refusal>, StoreError> {
        let stated = Debt::repaid_by(transaction, refund.payment);
        let real = match stated.receivers[..] {
            [receiver] => self.debt(refund.payment, receiver, self.height())?,
            _ => None,
        };
        let Some((_, paid)) = real.filter(|(debt, paid)| *debt == stated && refund.limit <= *paid)
        else {
            let why = "must name a payment in which the owner of the first output has paid this sender at least `limit` of this asset";
            return Ok(Err(Rule::RefundPayment.at(REPAYS, why)));
        };
        // The rules find only a reversal of exactly `limit`.
        let key = stated.reversal_key(paid);
        let Some(reversal) = self.in_registry(|registry, view| registry.get(view, key))? else {
            return Ok(Ok(()));
        };
        let why = format_args!("names a payment that transaction {reversal} has paid back");
        Ok(Err(Rule::ReversalDone.at(REPAYS, why)))
    }

    /// The debt of a receiver, and the shares that it has got.
    fn debt(
        &self,
        id: TransactionId,
        receiver: PublicKey,
        as_of: Height,
    ) -> Result<Option<(Debt, u64)>, StoreError> {
        let Some(place) = self.committed_at(&id, as_of)? else { return Ok(None) };
        let payment = self.parse_at(place)?;
        let received = received_in(&payment).unwrap_or_default();
        let Some(&paid) = received.get(&receiver) else { return Ok(None) };
        let payer = self.payer_of(&payment, as_of)?;
        let Some(payer) = payer.filter(|payer| *payer != Fingerprint::of_key(&receiver)) else {
            return Ok(None);
        };
        let debt = Debt { payment: id, asset: payment.asset(), receivers: vec![receiver], payer };
        Ok(Some((debt, paid)))
    }

    /// The owner of a transfer's inputs. A claim is signed by its receiver, and was paid by the sender of the escrow.
    fn payer_of(&self, payment: &Parsed, as_of: Height) -> Result<Option<Fingerprint>, StoreError> {
        let input = &payment.inputs()[0];
        let Some(spent) = input.spends else { return Ok(None) };
        let Some(escrow) = self.in_registry(|registry, view| registry.lock(view, spent))? else {
            return Ok(Some(input.fulfils));
        };
        let Some(place) = self.committed_at(&spent.transaction, as_of)? else { return Ok(None) };
        let hold = self.parse_at(place)?;
        let parties = &hold.outputs()[spent.index as usize].public_keys;
        Ok(Some(Fingerprint::of_key(&parties[1 - escrow.receiver])))
    }

    fn parse_at(&self, place: Place) -> Result<Parsed, StoreError> {
        parse_stored(self.body_of(place)?).map_err(|why| unreadable(place, why))
    }
}

fn refund_in(transaction: &Parsed) -> Option<Refund> {
    transaction.register_terms()?.repays
}
