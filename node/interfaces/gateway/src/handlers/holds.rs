//! Holds, which the ledger calls escrows.

use cairn_client::{
    Decimals, Error, ErrorCode, EscrowEnd, Escrowed, SigningKey, TermsError, TransactionId, Write,
    api::accounts::OpenEscrow, keys::address_of,
};
use serde::Deserialize;

use super::{
    Answer, TO, only,
    payments::Payment,
    reads::{first_page, has_passed},
};
use crate::{
    call::{Call, amount, metadata, optional_amount},
    rejection::{NOT_POSSIBLE, Rejection},
    reply::{Object, Reply},
};

pub(crate) fn hold(call: &Call<'_>) -> Answer {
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
    payment.send(call).map(Reply::written)
}

pub(crate) fn capture(call: &Call<'_>) -> Answer {
    let party = call.signer(&call.body, "by")?;
    let hold = find(call, &party)?;
    let scale = call.scale(&hold.asset)?;
    let taken = optional_amount(&call.body, scale)?.unwrap_or(hold.amount);
    end(call, &hold.partial_claim_draft(taken, &metadata(&call.body)?), &party, scale)
}

pub(crate) fn cancel(call: &Call<'_>) -> Answer {
    let party = call.signer(&call.body, "by")?;
    let hold = find(call, &party)?;
    let metadata = metadata(&call.body)?;
    end(call, &hold.cancel_draft(&party.public(), &metadata), &party, Decimals(0))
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
    let page = first_page(call.client.pages::<Listed>(&path, call.current_query()?))?;
    let mut items = Vec::new();
    for Listed { hold, frozen_by, expires_ms } in page.items {
        let item = Object::default()
            .text("id", &hold.output.transaction_id)
            .text("asset_id", &hold.asset_id)
            .text("amount", &call.scale(&hold.asset_id)?.text(hold.amount))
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

fn end(call: &Call<'_>, draft: &EscrowEnd, party: &SigningKey, scale: Decimals) -> Answer {
    let seals = call.seals(&call.body)?;
    let sent =
        call.write_once(&[(Write::EscrowEnd(draft, &seals), party)], "").map_err(|error| {
            let mut rejection = Rejection::in_scale(error, scale);
            let detail = match rejection.0.code {
                ErrorCode::DoubleSpend => "the hold was captured or cancelled already",
                ErrorCode::EscrowLocked => {
                    "before its `until`, only the receiver of a hold can end it"
                }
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
