//! Refunds of a payment, from protocol 7 on.
//!
//! The refunds of one [`Debt`] are a [`Series`] with a running total, which the receiver and the authority share. The key
//! of the series covers who pays back to whom, so no transfer between others takes a number or adds to the total.
//!
//! The state forgets the amount and the owner of a spent output, and a row for each payment would only help future
//! ones. So a refund states its limit. Admission compares that and the debt with the payment, and so does a node
//! before it shows a transfer as a refund. Voters do not, because they may have pruned its block.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{
    condition::{Condition, Fingerprint},
    field::Field,
    ids::{OutputReference, PublicKey, TransactionId},
    limits::AMOUNT_MAX,
    link::digits,
    refusal::Refusal,
    register::{NUMBER_MAX, Series},
    registry::{Entry, Registry, hashed, number_in, padded},
    rules::View,
    transaction::{Operation, Parsed},
};

/// The term `repays`: the first output of a TRANSFER pays a payment back, or a part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refund {
    /// The payment.
    pub payment: TransactionId,
    /// The next number among the refunds of its [`Debt`].
    pub number: u32,
    /// The sum of these refunds, with this one.
    #[serde(with = "digits")]
    pub total: u64,
    /// The most that the total may be: the amount of the payment, less what has gone back without this term.
    #[serde(with = "digits")]
    pub limit: u64,
}

/// Who pays a payment back to whom.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Debt {
    /// The payment.
    pub payment: TransactionId,
    /// Its asset.
    pub asset: TransactionId,
    /// The keys that pay back, sorted. A real debt has one.
    pub receivers: Vec<PublicKey>,
    /// The owner that has paid.
    pub payer: Fingerprint,
}

impl Refund {
    pub(crate) fn read(field: Field<'_>) -> Result<Self, Refusal> {
        field.only(&["payment", "number", "total", "limit"])?;
        Ok(Self {
            payment: field.required("payment")?.hash()?,
            number: field.required("number")?.integer(1..=NUMBER_MAX)?,
            total: field.required("total")?.digits(1..=AMOUNT_MAX)?,
            limit: field.required("limit")?.digits(1..=AMOUNT_MAX)?,
        })
    }

    /// The entry that keeps the total of the refund with this id.
    pub(crate) fn total_entry(&self, id: TransactionId) -> Entry {
        (total_key(id), padded(&self.total.to_be_bytes()))
    }
}

impl Debt {
    /// The debt that the first output of a TRANSFER pays, if it pays this payment back.
    pub fn repaid_by(transaction: &Parsed, payment: TransactionId) -> Self {
        Self::of(
            transaction,
            payment,
            transaction.register_terms().and_then(|it| it.former_owners()),
        )
    }

    /// The signers of the first input pay back, or else the `former_owners` in whose place the authority signs.
    pub(crate) fn of(
        transaction: &Parsed,
        payment: TransactionId,
        former_owners: Option<&[PublicKey]>,
    ) -> Self {
        let mut receivers =
            former_owners.map_or_else(|| transaction.signers(0).copied().collect(), <[_]>::to_vec);
        receivers.sort_unstable_by_key(|key| key.0);
        // The format demands an output.
        let payer = transaction.outputs()[0].condition.fingerprint();
        Self { payment, asset: transaction.asset(), receivers, payer }
    }

    /// The series of its refunds.
    pub fn refunds(&self) -> Series<'static> {
        Series::Refunds(self.key(b"cairn/debt/1", 0))
    }

    /// The key that a transfer of this amount with the term `reverses` takes.
    pub fn reversal_key(&self, amount: u64) -> OutputReference {
        self.key(b"cairn/reversal/1", amount)
    }

    fn key(&self, tag: &[u8], amount: u64) -> OutputReference {
        let receivers = Vec::from_iter(self.receivers.iter().flat_map(|key| key.0));
        let Self { payment, asset, payer, .. } = self;
        hashed(&[tag, &asset.0, &payment.0, &receivers, &payer.sha256, &amount.to_be_bytes()])
    }
}

impl Registry<'_> {
    /// The total of a committed refund.
    pub fn refunded_with(&mut self, view: &View, refund: TransactionId) -> u64 {
        self.get(view, total_key(refund)).map_or(0, number_in)
    }
}

/// The shares that a payment gives to single keys on this ledger, its change included.
///
/// # Errors
/// The reason why a transaction is no payment that can be paid back.
pub fn received_in(payment: &Parsed) -> Result<BTreeMap<PublicKey, u64>, &'static str> {
    let is_of_register = payment
        .register_terms()
        .is_some_and(|it| it.authority.is_some() || it.revision.is_some() || it.accept.is_some());
    if payment.operation() != Operation::Transfer || is_of_register {
        return Err("it is no payment from one owner to another");
    }
    if payment.inputs().iter().any(|it| it.fulfils != payment.inputs()[0].fulfils) {
        return Err("it has several payers");
    }
    let gone = payment.withdrawn().map(|it| it.index);
    let mut received = BTreeMap::<_, u64>::new();
    for (index, output) in (0..).zip(payment.outputs()) {
        if let Condition::Ed25519(key) = output.condition
            && gone != Some(index)
        {
            let sum = received.entry(key).or_default();
            *sum = sum.saturating_add(output.amount);
        }
    }
    Ok(received)
}

fn total_key(refund: TransactionId) -> OutputReference {
    hashed(&[b"cairn/refunded/1", &refund.0])
}
