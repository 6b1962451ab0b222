//! Makes an offer from an atomic list, and the transfers that other parties are asked to sign.

use std::slice;

use cairn_client::{
    Decimals, Error, ErrorCode, Sent, TransactionId, Transfer,
    ledger::limits::GROUP_MEMBERS_MAX,
    writes::{
        Step,
        offers::{AskedTransfer, OfferError, Offered},
    },
};

use super::{rejection, shown};
use crate::{
    LOG_TARGET,
    call::{Call, amount, log, metadata},
    handlers::Answer,
    keys::IDEMPOTENCY_KEY,
    rejection::{INSUFFICIENT_FUNDS, NOT_POSSIBLE, Rejection},
    reply::Reply,
    schema::Fields,
    writes::atomic::{AtomicList, ListPlan},
};

const ASKS: &str = "asks";

/// What one party is asked to pay of one asset: one transaction.
struct Ask<'a> {
    asked: AskedTransfer,
    asset: TransactionId,
    scale: Decimals,
    /// Its first element of `asks`.
    fields: Fields<'a>,
}

pub(crate) fn make(call: &Call<'_>) -> Answer {
    let mut list = permitted_list(call)?;
    call.request.add_debt(list.elements.len() + call.body.objects(ASKS).len() - 1);
    list.log_begun();
    let answer = offer(&mut list);
    list.elements.iter().for_each(|element| log::ended(&element.call, answer.as_ref()));
    answer
}

/// One grant must permit both the asks and the writes.
fn permitted_list<'a>(call: &Call<'a>) -> Result<AtomicList<'a>, Rejection> {
    let Some(grants) = call.grants else { return AtomicList::of(call) };
    call.authorize_by(call.grants)?;
    let permitting = grants.iter().map(slice::from_ref);
    let permitting = permitting.filter(|grant| call.authorize_by(Some(grant)).is_ok());
    let lists =
        permitting.map(|grant| AtomicList::of(&Call { grants: Some(grant), ..call.clone() }));
    lists.reduce(Result::or).expect("a grant permits the asks")
}

fn offer(list: &mut AtomicList<'_>) -> Answer {
    let call = list.call.clone();
    let (plan, asks) = match list.plan().and_then(|plan| Ok((plan, asks(&call)?))) {
        Ok(planned) => planned,
        Err(rejection) => return repeated(&call, call.first_result().ok_or(rejection)??),
    };
    if plan.steps.len() + asks.len() > GROUP_MEMBERS_MAX {
        let why = format!("and `writes` need more than {GROUP_MEMBERS_MAX} transactions together");
        return Err(Rejection::at(ASKS, ErrorCode::FieldValue, &why));
    }
    // Before protocol 7 the authority could reverse the same payment while the offer is open.
    if plan.steps.iter().any(Step::has_own_key) {
        return Err(Rejection::own(NOT_POSSIBLE, "a refund in an offer needs protocol 7")
            .in_field("writes"));
    }
    let until = call.body.parsed::<jiff::Timestamp>("until");
    let until = until.ok_or_else(|| call.body.missing("until"))?.as_millisecond();
    call.keep_names(&Vec::from_iter(call.names()))?;
    let request = call.write_request(plan.steps.clone(), call.named_request());
    let asked = asks.iter().map(|ask| ask.asked.clone()).collect();
    match call.client.make_offer(request, asked, u64::try_from(until).unwrap_or(0)) {
        Ok(Offered::Open(offer)) => {
            let offer_id = offer.review.group.hash().to_string();
            tracing::info!(target: LOG_TARGET, request_id = call.request_id, offer_id, "an offer is signed");
            Ok(Reply { is_offered: true, ..Reply::of(shown::offer(&call, &offer)?) })
        }
        Ok(Offered::Committed(sent)) => repeated(&call, sent),
        Err(error) => Err(located(error, list, &plan, &asks)),
    }
}

fn repeated(call: &Call<'_>, sent: Vec<Sent>) -> Answer {
    let answer = shown::committed(call, &sent)?;
    Ok(Reply { sent, ..Reply::of(answer) })
}

fn asks<'a>(call: &Call<'a>) -> Result<Vec<Ask<'a>>, Rejection> {
    let mut asks: Vec<Ask<'a>> = Vec::new();
    for fields in call.body.objects(ASKS) {
        let from = fields.address("from_address").ok_or_else(|| fields.missing("from_address"))?;
        let (asset, scale) = call.asset(&fields)?;
        let to = call.recipient(&fields)?;
        if to == from {
            return Err(fields.rejection(
                "from_address",
                ErrorCode::FieldValue,
                "is the recipient",
            ));
        }
        let earlier = asks.iter().position(|ask| ask.asset == asset && ask.asked.from == from);
        let at = earlier.unwrap_or(asks.len());
        if earlier.is_none() {
            let transfer = Transfer::of(asset).metadata(metadata(&fields)?);
            let asked = AskedTransfer { from, transfer: transfer.seals(call.seals(&fields)?) };
            asks.push(Ask { asked, asset, scale, fields: fields.clone() });
        }
        let Ask { asked, fields: first, .. } = &mut asks[at];
        let differs = |name: &&str| first.canonical(name) != fields.canonical(name);
        if let Some(name) = ["metadata", "seal"].into_iter().find(differs) {
            let why =
                format!("must equal `{}`, because both are one transaction", first.path(name));
            return Err(fields.rejection(name, ErrorCode::FieldValue, &why));
        }
        asked.transfer = asked.transfer.clone().to(to, amount(&fields, scale)?);
    }
    if asks.is_empty() {
        let why = "is empty: a list that needs no other party goes to POST /v1/writes";
        return Err(call.body.rejection(ASKS, ErrorCode::FieldValue, why));
    }
    Ok(asks)
}

/// Names the write or the ask that is the cause.
fn located(
    error: OfferError,
    list: &AtomicList<'_>,
    plan: &ListPlan,
    asks: &[Ask<'_>],
) -> Rejection {
    match error {
        OfferError::Step(at, error) => {
            let place = |places: &Vec<usize>| Vec::from_iter(places.contains(&at).then_some(0));
            let places = plan.places.iter().map(place).collect();
            list.rejection(&ListPlan { steps: vec![plan.steps[at].clone()], places }, error)
        }
        OfferError::Asked(at, error) => of_ask(error, &asks[at]),
        OfferError::AsksItself(at) => rejection(error, &asks[at].fields.path("from_address")),
        OfferError::KeyUnused => {
            Rejection::new(ErrorCode::ParamInvalid, error).in_field(IDEMPOTENCY_KEY)
        }
        OfferError::TooLate | OfferError::Expired => rejection(error, "until"),
        _ => rejection(error, "writes"),
    }
}

fn of_ask(error: Error, ask: &Ask<'_>) -> Rejection {
    let mut rejection = Rejection::in_scale(error, ask.scale);
    let field = rejection.0.field.take();
    if rejection.0.code == Rejection::own(INSUFFICIENT_FUNDS, "").0.code {
        // The credential may not read that balance.
        "the party that is asked has less than this amount".clone_into(&mut rejection.0.detail);
    }
    rejection.blaming(&ask.fields.path(field.as_deref().unwrap_or("from_address")))
}
