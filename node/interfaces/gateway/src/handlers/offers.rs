//! Makes, reviews and countersigns lists with other parties.

mod countersigning;
mod making;
mod shown;

use cairn_client::{
    Error, ErrorCode, ShardError,
    writes::offers::{Offer, OfferError},
};

pub(crate) use self::{countersigning::countersign, making::make};
use super::Answer;
use crate::{
    call::Call,
    grants::{Mention, Role},
    keys::{IDEMPOTENCY_KEY, idempotency_key},
    rejection::{OFFER_EXPIRED, OFFER_STALE, OFFER_WITHDRAWN, Rejection},
    reply::Reply,
};

const OFFER: &str = "offer";

pub(crate) fn review(call: &Call<'_>) -> Answer {
    refuse_key(call, "a review changes nothing")?;
    Ok(Reply::of(shown::offer(call, &read(call)?)?))
}

fn refuse_key(call: &Call<'_>, because: &str) -> Result<(), Rejection> {
    if idempotency_key(&call.request.head.headers)?.is_none() {
        return Ok(());
    }
    let why = format!("cannot be given, because {because}: repeat the request without it");
    Err(Rejection::at(IDEMPOTENCY_KEY, ErrorCode::ParamInvalid, &why))
}

/// The field `offer`. Anybody can write one that spends any output, and reading it then confirms a guess at the amount. So
/// that needs a grant that deals with other parties.
fn read(call: &Call<'_>) -> Result<Offer, Rejection> {
    if !call.sees_all() {
        let parties = Mention { field: OFFER.to_owned(), role: Role::Recipient, name: None };
        call.authorize_also(&[parties])?;
    }
    let invalid = |why: &str| Rejection::at(OFFER, ErrorCode::FieldValue, why);
    // A write has paid when it was admitted.
    if !call.route.is_write() {
        call.request.charge(1)?;
    }
    call.client.read_offer(call.body.required(OFFER)?).map_err(|error| match error {
        OfferError::Client(error) if error.is_transient() => error.into(),
        OfferError::Client(Error::Terms(error)) => invalid(&format!("is invalid: {error}")),
        OfferError::Client(Error::Shard(error))
            if matches!(*error, ShardError::UnknownChain(_)) =>
        {
            invalid(&format!("is invalid: {error}"))
        }
        // These errors would say what the ledger has in place of an input.
        OfferError::Client(Error::NotFound(_) | Error::Payment(_)) | OfferError::Unfounded(_) => {
            invalid("is invalid: it does not fit the assets and outputs of this ledger")
        }
        error => rejection(error, OFFER),
    })
}

/// `field` is the cause of an error that names no other.
fn rejection(error: OfferError, field: &str) -> Rejection {
    match error {
        OfferError::Client(error) | OfferError::Step(_, error) | OfferError::Asked(_, error) => {
            error.into()
        }
        OfferError::Expired => Rejection::own(OFFER_EXPIRED, error).in_field(field),
        OfferError::Stale(_) => Rejection::own(OFFER_STALE, error).in_field(field),
        OfferError::Withdrawn => Rejection::own(OFFER_WITHDRAWN, error).in_field(field),
        _ => Rejection::new(ErrorCode::FieldValue, error).in_field(field),
    }
}
