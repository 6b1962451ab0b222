//! Transfers and retirements.

use std::sync::Arc;

use cairn_client::{
    Decimals, Error, ErrorCode, PaymentError, SigningKey, TransactionId, Transfer,
    ledger::limits::GROUP_MEMBERS_MAX,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, TO, only};
use crate::{
    call::{Call, amount, metadata},
    rejection::Rejection,
    reply::{Object, Reply},
    schema::Fields,
};

/// What one account pays of one asset: one transaction.
pub(super) struct Payment<'a> {
    pub(super) payer: Arc<SigningKey>,
    pub(super) scale: Decimals,
    /// Without recipients at first.
    pub(super) transfer: Transfer,
    asset: TransactionId,
    fields: Fields<'a>,
}

impl<'a> Payment<'a> {
    pub(super) fn of(call: &Call<'_>, fields: &Fields<'a>) -> Result<Self, Rejection> {
        let metadata = metadata(fields)?;
        let seals = call.seals(fields)?;
        let (asset, scale) = call.asset(fields)?;
        let transfer = Transfer::of(asset).metadata(metadata).seals(seals);
        Ok(Self {
            payer: call.signer(fields, "from")?,
            scale,
            transfer,
            asset,
            fields: fields.clone(),
        })
    }

    pub(super) fn step(self) -> Step {
        Step::new(Change::Transfer(self.transfer), self.payer)
    }

    fn add_recipient(&mut self, call: &Call<'_>, fields: &Fields<'_>) -> Result<(), Rejection> {
        self.transfer =
            self.transfer.clone().to(call.party(fields, TO)?, amount(fields, self.scale)?);
        Ok(())
    }

    /// Whether this is the payment that lacks the shares.
    fn lacks(&self, error: &Error) -> bool {
        let Error::Payment(error) = error else { return false };
        matches!(
            &**error,
            PaymentError::Insufficient { keys, asset, .. } | PaymentError::NothingHeld { keys, asset }
                if *asset == self.asset && keys.contains(&self.payer.public())
        )
    }
}

pub(crate) fn transfer(call: &Call<'_>) -> Plan {
    let mut payment = Payment::of(call, &call.body)?;
    payment.add_recipient(call, &call.body)?;
    Ok(vec![payment.step()])
}

pub(crate) fn retirement(call: &Call<'_>) -> Plan {
    let mut payment = Payment::of(call, &call.body)?;
    payment.transfer =
        payment.transfer.retire(payment.payer.public(), amount(&call.body, payment.scale)?);
    Ok(vec![payment.step()])
}

/// The answer to a transfer, a hold or a retirement.
pub(crate) fn paid(call: &Call<'_>, outcome: Outcome) -> Answer {
    match outcome {
        Ok(sent) => Ok(Reply::written(only(sent))),
        Err(error @ Error::NotFound(_)) => Err(Rejection::from(error).blaming("asset")),
        Err(error @ Error::Payment(_)) => {
            Err(Rejection::in_scale(error, call.asset(&call.body)?.1))
        }
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn transfer_group(call: &Call<'_>) -> Plan {
    Ok(group(call)?.0.into_iter().map(Payment::step).collect())
}

pub(crate) fn group_paid(call: &Call<'_>, outcome: Outcome) -> Answer {
    let (payments, places) = group(call)?;
    let sent = outcome.map_err(|error| match payments.iter().find(|it| it.lacks(&error)) {
        Some(it) => Rejection::in_scale(error, it.scale).in_field(&it.fields.path("amount")),
        None => error.into(),
    })?;
    let items = places.into_iter().map(|at| Object::written(&sent[at])).collect();
    Ok(Reply { sent, ..Reply::page(items, None) })
}

/// Members of a group cannot spend each other's change, so all that one account pays of one asset is one transaction.
fn group<'a>(call: &Call<'a>) -> Result<(Vec<Payment<'a>>, Vec<usize>), Rejection> {
    let mut payments: Vec<Payment<'a>> = Vec::new();
    // For each transfer, the index of its payment.
    let mut places = Vec::new();
    for fields in call.body.objects("transfers") {
        let new = Payment::of(call, &fields)?;
        let is_same =
            |it: &Payment<'_>| it.asset == new.asset && it.payer.public() == new.payer.public();
        let at = payments.iter().position(is_same).unwrap_or(payments.len());
        if at == GROUP_MEMBERS_MAX {
            let why = format!("has more than {GROUP_MEMBERS_MAX} pairs of `from` and `asset`");
            return Err(call.body.rejection("transfers", ErrorCode::FieldValue, &why));
        }
        if at == payments.len() {
            payments.push(new);
        }
        let first = &payments[at].fields;
        if let Some(name) =
            ["metadata", "seal"].into_iter().find(|it| first.json(it) != fields.json(it))
        {
            let why = format!(
                "must equal `{}`, because both transfers are one transaction",
                first.path(name)
            );
            return Err(fields.rejection(name, ErrorCode::FieldValue, &why));
        }
        payments[at].add_recipient(call, &fields)?;
        places.push(at);
    }
    if payments.is_empty() {
        return Err(call.body.rejection("transfers", ErrorCode::FieldValue, "is empty"));
    }
    Ok((payments, places))
}
