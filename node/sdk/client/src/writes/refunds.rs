//! Pays a payment back in parts, up to its total.
//!
//! From protocol 7 on a refund is one transfer with the term `repays`. Before, it has the next idempotency key of
//! [`crate::reversal`]'s series. Only a repayment of the whole has the first key then: a statement takes that before the
//! first part. So the state shows a whole reversal also after pruning.

use std::sync::Arc;

use cairn_api_types::lookup::{Lookup, LookupKey};
use cairn_ledger::idempotency::IdempotencyKey;
use serde_json::json;

use super::{Change, Step, WriteRequest};
use crate::{
    Client, Condition, Create, Height, PublicKey, Result, Reversal, Sent, SigningKey, Subject,
    TermsError, TransactionId,
    idempotency::random_name,
    reversal::{Debt, REPAYMENT_KEYS, Repaid},
};

/// A payment, and what its receiver has paid back of it.
#[derive(Clone, Debug)]
pub struct Refundable {
    reversal: Reversal,
    debt: Debt,
    repaid: Repaid,
    is_unnamed: bool,
}

/// A committed transaction with one of the receiver's idempotency keys for a payment.
#[derive(Clone, Copy, Debug)]
pub struct Repayment {
    /// Its id.
    pub id: TransactionId,
    /// Its block.
    pub height: Option<Height>,
    /// Its index in that block.
    pub index: Option<u32>,
}

impl Refundable {
    /// The asset, as the ledger of the payment names it.
    pub fn asset(&self) -> TransactionId {
        self.debt.asset
    }

    /// The payer, unless several keys have paid together.
    pub fn payer(&self) -> Option<PublicKey> {
        match self.debt.share.condition {
            Condition::Ed25519(key) => Some(key),
            _ => None,
        }
    }

    /// The transaction that has paid back the last share.
    pub fn completion(&self) -> Option<Sent> {
        self.repaid.completion
    }

    /// For a request without an idempotency key: the refund of everything takes one of the series, by which
    /// [`Client::repayments`] finds it after pruning.
    #[must_use]
    pub fn unnamed(self, is_unnamed: bool) -> Self {
        Self { is_unnamed, ..self }
    }

    /// A statement by which a key signs the group of a refund.
    pub fn statement_by(&self, signer: &Arc<SigningKey>) -> Step {
        Step::new(Change::Create(self.statement()), Arc::clone(signer))
    }

    fn statement(&self) -> Create {
        self.reversal.statement(self.debt.asset)
    }
}

impl Reversal {
    pub(crate) fn statement(&self, asset: TransactionId) -> Create {
        Create::new(statement_data(self.payment)).about(Subject::Asset(asset))
    }
}

impl Repayment {
    /// The result of a call that has found it.
    pub fn sent(self, asset: TransactionId, resubmitted: bool) -> Sent {
        let Self { id, height, index } = self;
        Sent { id, asset, is_committed: true, height, index, resubmitted }
    }
}

impl Step {
    /// Whether it has chosen a key, a number or outputs that another write can take first.
    pub fn can_be_overtaken(&self) -> bool {
        self.has_own_key() || self.is_refund_by_term() || matches!(self.change, Change::Prepared(_))
    }

    /// Whether it is a transfer with the term `repays`.
    pub fn is_refund_by_term(&self) -> bool {
        matches!(&self.change, Change::Transfer(transfer) if transfer.repays.is_some())
    }
}

impl WriteRequest {
    /// The payment, if its steps are those of one refund. Its refunds are counted on that payment's shard.
    pub(crate) fn refunded_payment(&self) -> Option<TransactionId> {
        let (Step { change: Change::Transfer(transfer), .. }, others) = self.steps.split_last()?
        else {
            return None;
        };
        let in_key = || Reversal::payment_in(transfer.idempotency_key.as_deref()?);
        let payment = transfer.reverses.or_else(in_key)?;
        let content = Create::new(statement_data(payment)).content();
        let is_statement = |step: &Step| matches!(&step.change, Change::Create(creation) if creation.content() == content);
        others.iter().all(is_statement).then_some(payment)
    }
}

impl Client {
    /// The present state of a payment to this receiver. This client must be that of the payment's shard. The calls of all
    /// threads share requests.
    pub fn refundable(&self, reversal: Reversal, receiver: PublicKey) -> Result<Refundable> {
        let reversal = reversal.receiver(receiver);
        let read = |client: &Self, reversal: &Reversal| -> Result<Refundable> {
            let debt = client.debt_of(reversal, &[])?;
            let repaid = client.repaid(reversal, &debt, &client.standing(&debt.asset)?, true)?;
            Ok(Refundable { reversal: reversal.clone(), debt, repaid, is_unnamed: false })
        };
        self.read_each(&[reversal], read).remove(0)
    }

    /// The steps that pay back an amount, by default all that is left. The last is the transfer. If another refund
    /// comes first, they fail with `REFUND_STALE`, or with a used idempotency key.
    ///
    /// # Errors
    /// [`TermsError::RefundTooLarge`] if less is left.
    pub fn refund_steps(
        &self,
        payment: &Refundable,
        amount: Option<u64>,
        receiver: &Arc<SigningKey>,
    ) -> Result<Vec<Step>> {
        let Refundable { reversal, debt, repaid, is_unnamed } = payment;
        let shares = amount.unwrap_or(repaid.left);
        if !(1..=repaid.left).contains(&shares) {
            let scale = self.decimals(&debt.asset)?;
            let left = scale.text(repaid.left);
            let paid = scale.text(debt.share.amount);
            return Err(TermsError::RefundTooLarge { payment: reversal.payment, paid, left }.into());
        }
        let mut transfer = self.repayment(reversal, debt, repaid, shares)?;
        if transfer.repays.is_some() {
            if *is_unnamed && amount.is_none() {
                transfer = transfer.idempotency_key(reversal.numbered_name(repaid.next));
            }
            return Ok(vec![Step::new(Change::Transfer(transfer), Arc::clone(receiver))]);
        }
        let is_part = shares < repaid.left;
        if repaid.next + u32::from(is_part) > REPAYMENT_KEYS {
            let most = REPAYMENT_KEYS - 1;
            let why =
                format_args!("it can have {most} refunds, and the last must pay all that is left");
            return Err(reversal.impossible(why));
        }
        let is_first_part = is_part && repaid.next == 1;
        let number = repaid.next + u32::from(is_first_part);
        transfer = transfer.idempotency_key(reversal.numbered_name(number));
        // A rival of the same amount is another refund, and no repetition.
        transfer.request = amount.map(|_| random_name());
        let mut changes = Vec::new();
        if is_first_part {
            changes.push(Change::Create(
                payment.statement().idempotency_key(reversal.numbered_name(1)),
            ));
        }
        changes.push(Change::Transfer(transfer));
        Ok(changes.into_iter().map(|change| Step::new(change, Arc::clone(receiver))).collect())
    }

    /// The transactions that have a receiver's keys for a payment, in their order. It needs no blocks. If there is only
    /// one, it has paid all that was left. The last one of each block is a refund.
    pub fn repayments(
        &self,
        payment: TransactionId,
        receiver: PublicKey,
    ) -> Result<Vec<Repayment>> {
        let reversal = Reversal::of(payment);
        let key = |number| {
            let key = IdempotencyKey::of_text(receiver, &reversal.numbered_name(number));
            LookupKey { payer: receiver, key: key.hash }
        };
        let idempotency_keys = (1..=REPAYMENT_KEYS).map(key).collect();
        self.current_height()?;
        let found = self.look_up(&Lookup { ids: Vec::new(), idempotency_keys })?;
        let used = found.idempotency_keys.into_iter().map_while(|report| {
            let report = report?;
            Some(Repayment { id: report.id?, height: report.height, index: report.index })
        });
        Ok(used.collect())
    }
}

fn statement_data(payment: TransactionId) -> String {
    json!({"reverses": payment}).to_string()
}
