//! Holds, which the ledger calls escrows.

pub(crate) mod reads;
pub(crate) mod refunds;

use std::sync::Arc;

use cairn_client::{
    Client, Decimals, Error, ErrorCode, EscrowEnd, Escrowed, PublicKey, SigningKey, TermsError,
    TransactionId,
    writes::{Change, Step},
};

pub(super) use self::reads::statement_fields;
use super::{Answer, Outcome, Plan, only, payments::Payment};
use crate::{
    call::{Call, amount, is_for_everything, metadata},
    grants::{Mention, Role},
    rejection::{NOT_POSSIBLE, Rejection},
    reply::Reply,
};

pub(crate) fn hold(call: &Call<'_>) -> Plan {
    let mut payment = Payment::of(call, &call.body)?;
    let payer = payment.payer.public();
    let receiver = call.recipient(&call.body)?;
    if payer == receiver {
        return Err(Error::from(TermsError::OneParty(payer)).into());
    }
    let until =
        call.body.parsed::<jiff::Timestamp>("until").ok_or_else(|| call.body.missing("until"))?;
    let until = u64::try_from(until.as_millisecond()).unwrap_or(0);
    payment.transfer =
        payment.transfer.escrow(payer, receiver, amount(&call.body, payment.scale)?, until);
    Ok(vec![payment.step()])
}

pub(crate) fn capture(call: &Call<'_>) -> Plan {
    let is_whole = is_for_everything(&call.body);
    let party = call.signer(&call.body, "by")?;
    let (_, hold) = find(call, &party)?;
    let scale = scale_of(call, &hold.asset)?;
    let taken = if is_whole { hold.amount } else { amount(&call.body, scale)? };
    end(call, hold.partial_claim_draft(taken, &metadata(&call.body)?), vec![party])
}

pub(crate) fn cancellation(call: &Call<'_>) -> Plan {
    let party = call.signer(&call.body, "by")?;
    let (shard, hold) = find(call, &party)?;
    let metadata = metadata(&call.body)?;
    // The receiver stays the first signer, so the idempotency key is the same before and after the deadline.
    if party.public() == hold.receiver
        && hold.until <= shard.ledger_time_ms()?
        && let Some(payer) = permitted_signer(call, hold.sender)?
    {
        return end(call, hold.joint_cancel_draft(&metadata), vec![party, payer]);
    }
    end(call, hold.cancel_draft(&party.public(), &metadata), vec![party])
}

/// The account with this key, if the gateway knows its name and the request may also sign for it.
fn permitted_signer(call: &Call<'_>, key: PublicKey) -> Result<Option<Arc<SigningKey>>, Rejection> {
    let Some(name) = call.service.directory.names(call, &[key])?.remove(&key) else {
        return Ok(None);
    };
    let signer = Mention { field: "id".to_owned(), role: Role::Signer, name: Some(&name) };
    Ok(call.authorize_also(&[signer]).ok().and_then(|()| call.signing_key(&name).ok()))
}

/// The hold in the path, and its shard.
fn find<'a>(call: &Call<'a>, party: &SigningKey) -> Result<(&'a Client, Escrowed), Rejection> {
    let id = call.parameters.id("id")?;
    let shard = call.ledger.having(&id)?;
    let holds =
        shard.escrowed_for(&id, &party.public()).map_err(|error| unless_pruned(error, id))?;
    Ok((shard, only_hold(id, holds, Some(party.public()))?))
}

/// Other clients can put several holds into one transaction.
fn only_hold(
    id: TransactionId,
    mut holds: Vec<Escrowed>,
    party: Option<PublicKey>,
) -> Result<Escrowed, Rejection> {
    if let Some(key) = party.filter(|_| holds.len() > 1) {
        holds.retain(|hold| hold.sender == key || hold.receiver == key);
    }
    match holds[..] {
        [hold] => Ok(hold),
        [] => Err(Rejection::new(
            ErrorCode::NotFound,
            format!("transaction {id} has no hold for this account"),
        )),
        _ => Err(Rejection::own(
            NOT_POSSIBLE,
            format!("transaction {id} has several holds: use `cairn escrow`"),
        )),
    }
}

/// The state of the ledger has only the open holds of a pruned transaction.
fn unless_pruned(error: Error, id: TransactionId) -> Rejection {
    if !error.is_pruned() {
        return error.into();
    }
    let why = format!("transaction {id} is pruned, and this account has no open hold of it");
    Rejection::new(ErrorCode::Pruned, why)
}

fn end(call: &Call<'_>, draft: EscrowEnd, signers: Vec<Arc<SigningKey>>) -> Plan {
    Ok(vec![Step { change: Change::EscrowEnd(draft, call.seals(&call.body)?), signers }])
}

/// The answer to a capture or a cancellation.
pub(crate) fn ended(call: &Call<'_>, outcome: Outcome) -> Answer {
    let scale = || scale_of(call, &find(call, &*call.signer(&call.body, "by")?)?.1.asset);
    let sent = outcome.map_err(|error| {
        let mut rejection = match error {
            Error::Payment(_) => Rejection::in_scale(error, scale().unwrap_or_default()),
            error => error.into(),
        };
        let detail = match rejection.0.code {
            ErrorCode::DoubleSpend => "the hold has ended already: GET /v1/holds/ID says how",
            ErrorCode::EscrowLocked => "before its `until`, only the receiver of a hold can end it",
            ErrorCode::EscrowExpired => {
                "the hold's `until` has passed, so it belongs to its payer again. It returns when the payer cancels it, or needs it for a payment"
            }
            _ => return rejection,
        };
        detail.clone_into(&mut rejection.0.detail);
        rejection
    })?;
    Ok(Reply::written(only(sent)))
}

/// The scale of an asset that a shard has named, perhaps by its voucher.
fn scale_of(call: &Call<'_>, asset: &TransactionId) -> Result<Decimals, Rejection> {
    call.scale(&call.ledger.id_at_home(asset)?)
}
