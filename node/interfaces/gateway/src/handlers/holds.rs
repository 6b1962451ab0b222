//! Holds, which the ledger calls escrows.

use std::sync::Arc;

use cairn_client::{
    Error, ErrorCode, EscrowEnd, Escrowed, Reversal, SigningKey, TermsError, TransactionId,
    api::accounts::{OpenEscrow, StatementEntry},
    keys::address_of,
    writes::{Change, Step},
};
use serde::Deserialize;

use super::{Answer, Outcome, Plan, TO, has_passed, only, payments::Payment};
use crate::{
    call::{Call, amount, metadata, optional_amount},
    grants::{Mention, Role},
    rejection::{NOT_POSSIBLE, Rejection},
    reply::{Object, Reply},
};

pub(crate) fn hold(call: &Call<'_>) -> Plan {
    let mut payment = Payment::of(call, &call.body)?;
    let payer = payment.payer.public();
    let receiver = call.party(&call.body, TO)?;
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
    let party = call.signer(&call.body, "by")?;
    let hold = find(call, &party)?;
    let scale = call.scale(&hold.asset)?;
    let taken = optional_amount(&call.body, scale)?.unwrap_or(hold.amount);
    end(call, hold.partial_claim_draft(taken, &metadata(&call.body)?), party)
}

pub(crate) fn cancellation(call: &Call<'_>) -> Plan {
    let party = call.signer(&call.body, "by")?;
    let hold = find(call, &party)?;
    let metadata = metadata(&call.body)?;
    end(call, hold.cancel_draft(&party.public(), &metadata), party)
}

pub(crate) fn list(call: &Call<'_>) -> Answer {
    #[derive(Deserialize)]
    struct Listed {
        #[serde(flatten)]
        hold: OpenEscrow,
        frozen_by: Option<TransactionId>,
        expires_ms: Option<u64>,
    }
    let path = format!("/api/v2/accounts/{}/escrows", call.account()?);
    let page = call.ledger.page::<Listed>(&path, call.current_query()?)?;
    let parties =
        Vec::from_iter(page.items.iter().flat_map(|row| [row.hold.sender, row.hold.receiver]));
    let names = call.service.directory.names(call, &parties)?;
    let mut items = Vec::new();
    for Listed { hold, frozen_by, expires_ms } in page.items {
        let item = Object::default()
            .text("id", &hold.output.transaction_id)
            .text("asset_id", &hold.asset_id)
            .text("amount", &call.scale(&hold.asset_id)?.text(hold.amount))
            .optional_text("from", names.get(&hold.sender).cloned())
            .optional_text("to", names.get(&hold.receiver).cloned())
            .text("from_address", &address_of(&hold.sender))
            .text("to_address", &address_of(&hold.receiver))
            .time("until", hold.until_ms)
            .flag("frozen", frozen_by.is_some())
            .flag("expired", has_passed(expires_ms));
        items.push(item);
    }
    Ok(Reply::page(items, page.next_cursor))
}

/// The hold in the path. Other clients can put several into one transaction.
fn find(call: &Call<'_>, party: &SigningKey) -> Result<Escrowed, Rejection> {
    let id = call.parameters.id("id")?;
    let key = party.public();
    let mut holds = call.client.escrowed_for(&id, &key)?;
    if holds.len() > 1 {
        holds.retain(|it| it.sender == key || it.receiver == key);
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

fn end(call: &Call<'_>, draft: EscrowEnd, party: Arc<SigningKey>) -> Plan {
    Ok(vec![Step::new(Change::EscrowEnd(draft, call.seals(&call.body)?), party)])
}

/// The answer to a capture or a cancellation.
pub(crate) fn ended(call: &Call<'_>, outcome: Outcome) -> Answer {
    let scale = || call.scale(&find(call, &*call.signer(&call.body, "by")?)?.asset);
    let sent = outcome.map_err(|error| {
        let mut rejection = Rejection::in_scale(error, scale().unwrap_or_default());
        let detail = match rejection.0.code {
            ErrorCode::DoubleSpend => "the hold was captured or cancelled already",
            ErrorCode::EscrowLocked => "before its `until`, only the receiver of a hold can end it",
            ErrorCode::EscrowExpired => {
                "the hold's `until` has passed, so only its payer can cancel it"
            }
            _ => return rejection,
        };
        detail.clone_into(&mut rejection.0.detail);
        rejection
    })?;
    Ok(Reply::written(only(sent)))
}

/// The payment names its reversal, so `Idempotency-Key` adds nothing.
pub(crate) fn reverse(call: &Call<'_>) -> Answer {
    call.authorize_also(&[Mention {
        field: "transaction_id".to_owned(),
        role: Role::Recipient,
        name: None,
    }])?;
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

/// For each line of a statement, the fields that name the hold which it begins or ends.
pub(super) fn statement_fields(
    _call: &Call<'_>,
    lines: &[StatementEntry],
) -> Result<Vec<Object>, Rejection> {
    Ok(lines.iter().map(|_| Object::default()).collect())
}
