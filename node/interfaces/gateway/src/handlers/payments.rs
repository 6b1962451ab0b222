//! Transfers and retirements.

use std::sync::Arc;

use cairn_client::{
    Decimals, Error, ErrorCode, PaymentError, Reversal, Sent, SigningKey, TransactionId, Transfer,
    Write, ledger::limits::GROUP_MEMBERS_MAX,
};

use super::{Answer, TO};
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

    pub(super) fn send(self, call: &Call<'_>) -> Result<Sent, Rejection> {
        let transfer = match call.named_request("") {
            Some(name) => self.transfer.named_request(&name, &self.payer),
            None => self.transfer,
        };
        call.client.transfer(&transfer, &[&self.payer]).map_err(|error| match error {
            Error::NotFound(_) => Rejection::from(error).blaming(&self.fields.path("asset")),
            error => Rejection::in_scale(error, self.scale),
        })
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

pub(crate) fn transfer(call: &Call<'_>) -> Answer {
    let mut payment = Payment::of(call, &call.body)?;
    payment.add_recipient(call, &call.body)?;
    payment.send(call).map(Reply::written)
}

/// The payment names its reversal, so `Idempotency-Key` adds nothing.
pub(crate) fn reverse(call: &Call<'_>) -> Answer {
    let payment = call.body.id("transaction_id")?;
    let receiver = call.signer(&call.body, "by")?;
    let reversal = Reversal::of(payment).receiver(receiver.public());
    let reversal = reversal.metadata(metadata(&call.body)?);
    let sent = call.client.reverse(&reversal, &[&receiver]).map_err(|error| {
        let scale = || call.scale(&call.client.transaction(&payment)?.asset());
        match error {
            Error::Payment(_) => Rejection::in_scale(error, scale().unwrap_or_default()),
            error => Rejection::from(error).blaming("transaction_id"),
        }
    })?;
    Ok(Reply::written(sent))
}

pub(crate) fn retire(call: &Call<'_>) -> Answer {
    let mut payment = Payment::of(call, &call.body)?;
    payment.transfer =
        payment.transfer.retire(payment.payer.public(), amount(&call.body, payment.scale)?);
    payment.send(call).map(Reply::written)
}

/// Members of a group cannot spend each other's change, so all that one account pays of one asset is one transaction.
pub(crate) fn transfer_group(call: &Call<'_>) -> Answer {
    let mut payments: Vec<Payment<'_>> = Vec::new();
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
    let sent = match payments.len() {
        0 => return Err(call.body.rejection("transfers", ErrorCode::FieldValue, "is empty")),
        1 => vec![payments.remove(0).send(call).map_err(in_first_transfer)?],
        _ => send_group(call, &payments)?,
    };
    let items = places.into_iter().map(|at| Object::written(&sent[at])).collect();
    Ok(Reply { sent, ..Reply::page(items, None) })
}

fn send_group(call: &Call<'_>, payments: &[Payment<'_>]) -> Result<Vec<Sent>, Rejection> {
    call.request.charge(payments.len() - 1)?;
    let writes =
        Vec::from_iter(payments.iter().map(|it| (Write::Transfer(&it.transfer), &*it.payer)));
    call.write_once(&writes, "").map_err(|error| {
        match payments.iter().find(|it| it.lacks(&error)) {
            Some(it) => Rejection::in_scale(error, it.scale).in_field(&it.fields.path("amount")),
            None => error.into(),
        }
    })
}

fn in_first_transfer(rejection: Rejection) -> Rejection {
    match rejection.0.field.as_deref() {
        Some("amount") => rejection.in_field("transfers[0].amount"),
        _ => rejection,
    }
}
