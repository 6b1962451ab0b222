//! Refunds of a payment, in whole or in parts.

use cairn_client::{
    Client, Difference, Error, ErrorCode, PaymentError, PublicKey, Reversal, Sent, TransactionId,
    writes::{
        Step,
        refunds::{Refundable, Repayment},
    },
};

use super::scale_of;
use crate::{
    call::{Call, amount, is_for_everything, metadata},
    grants::{Mention, Role},
    handlers::{Answer, Outcome, Plan, payments::fields::cosigners},
    rejection::{LEDGER_UNAVAILABLE, NOT_POSSIBLE, Rejection},
    reply::{Object, Reply},
};

const PAYMENT: &str = "transaction_id";

/// The payment of a request.
struct Payment<'a> {
    id: TransactionId,
    shard: &'a Client,
    receiver: PublicKey,
}

/// What the ledger shows of a payment.
enum Found {
    Payment(Box<Refundable>),
    /// The reversal of all of a payment that is pruned, for a request without an idempotency key.
    Reversal(Repayment),
}

/// If nothing is left, the plan fails, and the idempotency key finds the first answer of a repetition.
pub(crate) fn refund(call: &Call<'_>) -> Plan {
    let is_whole = is_for_everything(&call.body);
    let receiver = call.signer(&call.body, "by")?;
    let payment = Payment::of(call)?;
    let Found::Payment(refundable) = payment.find(call)? else { return Ok(Vec::new()) };
    let refundable = refundable.unnamed(call.element.is_none() && call.idempotency_key.is_none());
    let asset = refundable.asset();
    let amount = if is_whole { None } else { Some(amount(&call.body, scale_of(call, &asset)?)?) };
    if payment.repeated(call, &refundable)?.is_some() {
        return Ok(Vec::new());
    }
    // Among other writes, the steps would go to the home of the asset, whose idempotency keys stop no rival.
    if call.element.is_some() && call.ledger.id_at_home(&asset)? != asset {
        let why =
            "the payment is not on the home shard of its asset, so its refund cannot be in a list";
        return Err(Rejection::own(NOT_POSSIBLE, why).in_field(PAYMENT));
    }
    let steps = payment.shard.refund_steps(&refundable, amount, &receiver);
    let steps = steps.map_err(|error| Rejection::from(error).blaming("amount"))?;
    // Before protocol 7 a statement takes the key of the request. The library finds a group whose
    // answer was lost by that key, and the step keeps a list on the shard that has the other refunds.
    let mut signers = cosigners(call, &call.body, receiver.public())?;
    if !steps.iter().any(Step::is_refund_by_term) {
        signers.insert(0, receiver);
    }
    Ok(signers.iter().map(|signer| refundable.statement_by(signer)).chain(steps).collect())
}

pub(crate) fn refunded(call: &Call<'_>, outcome: Outcome) -> Answer {
    let sent = match outcome {
        Ok(sent) => sent,
        Err(error) => return failed(call, error),
    };
    // A statement is its own asset.
    let transfer = sent.iter().rfind(|sent| sent.asset != sent.id);
    if let Some(transfer) = transfer.filter(|sent| !sent.resubmitted) {
        return Ok(Reply::written(*transfer));
    }
    // After pruning, a repetition of a refund from before protocol 7 has only the statement with its key. The transfer
    // is in the same block.
    let payment = Payment::of(call)?;
    if let Some(last) = sent.last() {
        let numbered = payment.repayments()?.into_iter().rfind(|made| made.height == last.height);
        let own = transfer.map(|it| Repayment { id: it.id, height: it.height, index: it.index });
        if let Some(transfer) = numbered.or(own) {
            return payment.reply(call, transfer, last.resubmitted);
        }
    }
    if let Some(first) = payment.first_reversal(call)? {
        return Ok(first);
    }
    Err(match sent.first() {
        Some(other) => {
            let difference = Difference::Request;
            Error::from(PaymentError::IdempotencyKeyUsed { id: other.id, difference }).into()
        }
        None => {
            Rejection::own(LEDGER_UNAVAILABLE, "no validator shows the reversal of this payment")
        }
    })
}

/// The receiver or the authority may have been faster. That is success for a request without an amount and a key.
fn failed(call: &Call<'_>, error: Error) -> Answer {
    if error.is_transient() || matches!(error, Error::OutcomeUnknown { .. }) {
        return Err(error.into());
    }
    let payment = Payment::of(call)?;
    if let Ok(Some(first)) = payment.first_reversal(call) {
        return Ok(first);
    }
    let Error::Payment(cause) = &error else { return Err(error.into()) };
    if let PaymentError::IdempotencyKeyUsed { id, .. } = **cause
        && payment.repayments()?.iter().any(|made| made.id == id)
    {
        let why = "other refunds of this payment came first, and nothing was paid: try again";
        return Err(Rejection::own(LEDGER_UNAVAILABLE, why));
    }
    let scale = || scale_of(call, &payment.shard.transaction(&payment.id)?.asset());
    Err(Rejection::in_scale(error, scale().unwrap_or_default()))
}

impl<'a> Payment<'a> {
    fn of(call: &Call<'a>) -> Result<Self, Rejection> {
        let id = call.body.id(PAYMENT)?;
        let shard = call.ledger.having(&id).map_err(blame)?;
        Ok(Self { id, shard, receiver: call.signer(&call.body, "by")?.public() })
    }

    /// Fails unless the request may pay the payer.
    fn find(&self, call: &Call<'_>) -> Result<Found, Rejection> {
        let reversal = Reversal::of(self.id).metadata(metadata(&call.body)?);
        match self.shard.refundable(reversal, self.receiver) {
            Ok(refundable) => {
                authorize_payer(call, refundable.payer())?;
                Ok(Found::Payment(Box::new(refundable)))
            }
            Err(error) if error.is_pruned() => match self.repayments()?[..] {
                [whole] if is_for_everything(&call.body) && call.idempotency_key.is_none() => {
                    Ok(Found::Reversal(whole))
                }
                _ => {
                    let why = "is pruned, or a transaction that shows its payer or its refunds. It may be refunded already: look in your books before you pay back by a transfer";
                    Err(Rejection::at(PAYMENT, ErrorCode::Pruned, why))
                }
            },
            Err(error) => Err(blame(error)),
        }
    }

    fn repayments(&self) -> Result<Vec<Repayment>, Rejection> {
        Ok(self.shard.repayments(self.id, self.receiver)?)
    }

    /// The refund that has left nothing, if the request has no amount and counts as its repetition. A key says that the
    /// request is another one, except for a whole reversal before protocol 7 that has recorded no key: earlier
    /// releases have ignored the key of such a request.
    fn repeated(
        &self,
        call: &Call<'_>,
        refundable: &Refundable,
    ) -> Result<Option<Sent>, Rejection> {
        let Some(last) = refundable.completion().filter(|_| is_for_everything(&call.body)) else {
            return Ok(None);
        };
        if call.idempotency_key.is_none() {
            return Ok(Some(last));
        }
        if !matches!(self.repayments()?[..], [whole] if whole.id == last.id) {
            return Ok(None);
        }
        let made = self.shard.transaction(&last.id)?;
        let has_term = made.register_terms().is_some_and(|terms| terms.repays.is_some());
        Ok((!has_term && made.group().is_none()).then_some(last))
    }

    /// The answer to such a repetition.
    fn first_reversal(&self, call: &Call<'_>) -> Result<Option<Reply>, Rejection> {
        if !is_for_everything(&call.body) {
            return Ok(None);
        }
        match self.find(call)? {
            Found::Reversal(whole) => self.reply(call, whole, true).map(Some),
            Found::Payment(refundable) => {
                let Some(mut sent) = self.repeated(call, &refundable)? else { return Ok(None) };
                sent.asset = call.ledger.id_at_home(&sent.asset)?;
                Ok(Some(Reply::written(sent)))
            }
        }
    }

    /// After pruning, the ledger does not say which asset a transfer has had.
    fn reply(&self, call: &Call<'_>, transfer: Repayment, resubmitted: bool) -> Answer {
        let sent = |asset| transfer.sent(asset, resubmitted);
        match self.shard.transaction(&transfer.id) {
            Ok(made) => Ok(Reply::written(sent(call.ledger.id_at_home(&made.asset())?))),
            Err(error) if error.is_pruned() => {
                let mut sent = sent(transfer.id);
                sent.index = None;
                Ok(Reply { sent: vec![sent], ..Reply::of(Object::default().committed(&sent)) })
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// The payer must be an account that the grant may pay, unless the grant may pay any address.
fn authorize_payer(call: &Call<'_>, payer: Option<PublicKey>) -> Result<(), Rejection> {
    if let Some(name) = call.body.text("to") {
        if payer == Some(call.service.accounts.public_key(name)) {
            return Ok(());
        }
        return Err(call.body.rejection(
            "to",
            ErrorCode::FieldValue,
            "is not the payer of the payment",
        ));
    }
    let authorize = |name: Option<&str>| {
        call.authorize_also(&[Mention { field: PAYMENT.to_owned(), role: Role::Recipient, name }])
    };
    let Err(mut refusal) = authorize(None) else { return Ok(()) };
    let names = call.service.directory.names(call, payer.as_slice())?;
    if names.values().any(|name| authorize(Some(name)).is_ok()) {
        return Ok(());
    }
    refusal.0.detail += ", unless its payer is among the grant's accounts or recipients. If the gateway does not keep \
                         the payer's name, give it in `to`";
    Err(refusal)
}

fn blame(error: Error) -> Rejection {
    Rejection::from(error).blaming(PAYMENT)
}
