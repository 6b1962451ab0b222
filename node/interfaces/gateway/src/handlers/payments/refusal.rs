//! Words the error of a payment with the field at fault, and with amounts in the decimals of their asset.

use cairn_client::{
    Decimals, Error, ErrorCode, MoveError, PaymentError, PublicKey, Sent, TransactionId,
};

use super::signer_fields;
use crate::{
    call::Call,
    rejection::{COSIGNERS_MISSING, INSUFFICIENT_FUNDS, NOT_POSSIBLE, Rejection, SHARES_SCATTERED},
    schema::Fields,
};

/// `payments` are the objects of a request that have an `asset` and an `amount`.
pub(super) fn refusal<'a>(call: &Call<'a>, payments: &[Fields<'a>], error: Error) -> Rejection {
    let error = without_move(error);
    let Error::Payment(cause) = &error else { return error.into() };
    let sole = payments.first().filter(|first| {
        let is_same = |other: &Fields<'_>, name| other.text(name) == first.text(name);
        payments.iter().all(|other| is_same(other, "asset") && is_same(other, "from"))
    });
    let find = |keys: &[PublicKey], asset: &TransactionId| {
        let is_payer = |fields: &Fields<'a>| {
            let payer = signer_fields(call, fields).text("from");
            payer.map(|name| call.service.accounts.public_key(name)).as_ref() == keys.first()
        };
        let is_asset = |fields: &Fields<'_>| call.asset(fields).is_ok_and(|(id, _)| id == *asset);
        sole.or_else(|| payments.iter().find(|fields| is_payer(fields) && is_asset(fields)))
    };
    let with_scale = |fields: Option<&Fields<'_>>| -> Option<(String, Decimals)> {
        Some((fields?.path("amount"), call.asset(fields?).ok()?.1))
    };
    let too_little = || Rejection::own(INSUFFICIENT_FUNDS, "an account has less than its `amount`");
    match &**cause {
        PaymentError::Insufficient { keys, asset, .. }
        | PaymentError::NothingHeld { keys, asset } => match with_scale(find(keys, asset)) {
            Some((field, scale)) => Rejection::in_scale(error, scale).in_field(&field),
            None => too_little(),
        },
        PaymentError::OwnersAmbiguous { keys, asset, together, .. } => {
            with_scale(find(keys, asset)).map_or_else(too_little, |(field, scale)| {
                let why = format!("`from` and `cosigners` own {} jointly", scale.text(together));
                Rejection::own(INSUFFICIENT_FUNDS, why).in_field(&field)
            })
        }
        PaymentError::NeedsOthers { keys, asset, needed, owners, .. } => {
            let why = format!(
                "the shares are owned jointly, and {needed} of their {owners} owners must sign: name further accounts in `cosigners`"
            );
            let field = find(keys, asset).map(|fields| signer_fields(call, fields));
            in_field_of(Rejection::own(COSIGNERS_MISSING, why), field.as_ref(), "cosigners")
        }
        PaymentError::CoOwnersAmbiguous { keys, asset } => {
            let why = "the signers can spend joint amounts with different further owners: name the one that pays in `deposit`";
            in_field_of(Rejection::own(NOT_POSSIBLE, why), find(keys, asset), "deposit")
        }
        PaymentError::PayerOwnsNothing(_) => {
            let why = "`from` owns none of the shares that its `cosigners` can spend";
            let field = sole.map(|fields| signer_fields(call, fields));
            in_field_of(Rejection::own(INSUFFICIENT_FUNDS, why), field.as_ref(), "from")
        }
        PaymentError::TooManyOutputs { payable, .. } => {
            let why = "the shares came in too many parts for one transaction";
            match with_scale(sole) {
                Some((field, scale)) => {
                    let why = format!("{why}: pay at most {} at a time", scale.text(payable));
                    Rejection::own(SHARES_SCATTERED, why).in_field(&field)
                }
                None => Rejection::own(SHARES_SCATTERED, format!("{why}: pay less at a time")),
            }
        }
        PaymentError::NeedsMetadata => {
            let why = "the shares have to be merged or moved first, and their class requires metadata that cannot be blank: give `merge_metadata`";
            in_field_of(Rejection::own(NOT_POSSIBLE, why), sole, "merge_metadata")
        }
        PaymentError::AmountTooLarge => {
            let mut rejection = Rejection::from(error);
            rejection.0.field = None;
            in_field_of(rejection, sole, "amount")
        }
        _ => error.into(),
    }
}

/// The answer to a repetition of a group of which the validators have pruned some transactions.
pub(super) fn partly_known(sent: &[Sent]) -> Rejection {
    let why = "the request was committed, but the validators no longer have all its transactions";
    let mut rejection = Rejection::new(ErrorCode::Pruned, why);
    rejection.0.id = sent.first().map(|first| first.id);
    rejection
}

/// A move between shards that prepares a payment can fail as the payment would.
fn without_move(error: Error) -> Error {
    let Error::Move(failure) = error else { return error };
    match *failure {
        MoveError::BeforePayment(cause @ Error::Payment(_)) => cause,
        other => other.into(),
    }
}

fn in_field_of(rejection: Rejection, fields: Option<&Fields<'_>>, name: &str) -> Rejection {
    match fields {
        Some(fields) => rejection.in_field(&fields.path(name)),
        None => rejection,
    }
}
