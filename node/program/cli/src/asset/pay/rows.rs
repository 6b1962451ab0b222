//! The payment of each row, and its line in the output.

use std::collections::HashMap;

use cairn_client::{Decimals, Difference, Height, PaymentError, TransactionId, Transfer};
use cairn_tables::{Asset, Plan};
use serde_json::json;

use crate::{
    asset::{
        recipient::Recipient,
        table::{Faults, shares_in},
    },
    console::print::{Row, harmless},
    context::client::failure,
};

pub(super) const HEAD: [&str; 7] =
    ["row", "reference", "amount", "status", "transaction", "block", "reason"];

/// What a row asks for, and what has become of it.
pub(super) struct Payment {
    pub(super) row: u64,
    pub(super) reference: String,
    pub(super) idempotency_key: String,
    pub(super) amount: u64,
    pub(super) metadata: String,
    pub(super) transfer: Transfer,
    pub(super) status: Status,
    pub(super) id: Option<TransactionId>,
    pub(super) height: Option<Height>,
    pub(super) reason: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Due,
    Paid,
    PaidEarlier,
    Refused,
    /// It was sent, and no validator has told its outcome.
    Unknown,
}

/// The payments of the valid rows, made from a transfer without recipients. The others are added to `faults`.
pub(super) fn parse(
    plan: &Plan,
    template: &Transfer,
    decimals: Decimals,
    faults: &mut Faults,
) -> Vec<Payment> {
    let mut first_rows = HashMap::new();
    let mut payments = Vec::with_capacity(plan.assets.len());
    for row in &plan.assets {
        let payment = match Payment::of(row, template, decimals) {
            Ok(payment) => payment,
            Err(why) => {
                faults.add(row.row, why);
                continue;
            }
        };
        let first = *first_rows.entry(payment.idempotency_key.clone()).or_insert(row.row);
        if first == row.row {
            payments.push(payment);
        } else {
            let remedy = "each payment needs its own, such as an invoice number";
            faults.add(row.row, format!("the reference is that of row {first}: {remedy}"));
        }
    }
    payments
}

/// The sum of the rows with a status.
pub(super) fn total(payments: &[Payment], status: Status) -> u128 {
    payments.iter().filter(|it| it.status == status).map(|it| u128::from(it.amount)).sum()
}

/// What is wrong with a row whose reference the ledger has.
pub(super) fn conflict(cause: PaymentError) -> String {
    match cause {
        PaymentError::IdempotencyKeyUsed { difference: Difference::Metadata, .. } => {
            "this is paid already, but with other metadata, such as another spelling of the reference"
                .to_owned()
        }
        PaymentError::IdempotencyKeyUsed { id, difference } => format!(
            "the reference was paid by transaction {id}, which has {difference}; a further payment needs a new reference"
        ),
        other => failure(other.into()).message,
    }
}

/// A spreadsheet that saves `007` as `7`, or a person who retypes `inv-7`, must not cause a second payment.
fn idempotency_key(reference: &str) -> String {
    let words: Vec<&str> = reference.split_whitespace().collect();
    let text = words.join(" ").to_uppercase();
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return format!("{:0>1}", text.trim_start_matches('0'));
    }
    text
}

impl Payment {
    fn of(row: &Asset, template: &Transfer, decimals: Decimals) -> Result<Self, String> {
        let recipient = row.owner.as_deref().ok_or("there is no recipient")?;
        let recipient = Recipient::without_amount(recipient)
            .map_err(|why| format!("the recipient is invalid: {why}"))?;
        let amount = shares_in(row.amount.as_deref().ok_or("there is no amount")?, decimals)?;
        let reference = row.reference.clone().filter(|it| !it.trim().is_empty());
        let reference = reference.ok_or("there is no reference")?;
        let idempotency_key = idempotency_key(&reference);
        // The format has no empty metadata.
        let metadata = if row.data == "{}" { "null" } else { &row.data };
        let transfer = template
            .clone()
            .share(recipient.share(amount))
            .metadata(metadata)
            .idempotency_key(&idempotency_key);
        Ok(Self {
            row: row.row,
            reference,
            idempotency_key,
            amount,
            metadata: metadata.to_owned(),
            transfer,
            status: Status::Due,
            id: None,
            height: None,
            reason: None,
        })
    }

    /// Takes the reference as it is written, with which another program has paid.
    pub(super) fn use_reference_as_key(&mut self) {
        self.idempotency_key.clone_from(&self.reference);
        self.transfer = self.transfer.clone().idempotency_key(&self.reference);
    }

    pub(super) fn line(&self, decimals: Decimals) -> Row {
        let status = match self.status {
            Status::Due => "due",
            Status::Paid => "paid",
            Status::PaidEarlier => "paid_earlier",
            Status::Refused => "refused",
            Status::Unknown => "unknown",
        };
        let amount = decimals.text(self.amount);
        let json = json!({
            "row": self.row,
            "reference": self.reference,
            "amount": amount,
            "status": status,
            "id": self.id,
            "height": self.height,
            "reason": self.reason,
        });
        let cells = vec![
            self.row.to_string(),
            harmless(&self.reference),
            amount,
            status.replace('_', " "),
            self.id.map_or("-".to_owned(), |id| id.to_string()),
            self.height.map_or("-".to_owned(), |height| height.to_string()),
            self.reason.as_deref().map(harmless).unwrap_or_default(),
        ];
        Row::line(cells, &json)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_reference_have_one_idempotency_key() {
        for (one, other) in [("007", "7"), ("00", "0"), ("inv\u{a0} 7", "INV 7")] {
            assert_eq!(idempotency_key(one), other);
        }
        assert_ne!(idempotency_key("07-1"), idempotency_key("7-1"));
    }
}
