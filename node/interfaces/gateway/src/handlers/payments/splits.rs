//! Splits and merges: one group retires the parents, and creates parts that name them.

use std::{slice, sync::Arc};

use cairn_client::{Condition, Create, ErrorCode, ledger::limits::GROUP_MEMBERS_MAX};

use super::{
    Payment,
    fields::optional_owners,
    refusal::{partly_known, refusal},
};
use crate::{
    call::{Call, amount},
    grants::{Action, authorize},
    handlers::{Answer, Outcome, Plan, creations},
    rejection::Rejection,
    reply::{Object, Reply},
    schema::Fields,
};

pub(crate) fn plan(call: &Call<'_>) -> Plan {
    authorize_both_actions(call)?;
    let parents = parent_fields(call);
    let parts = call.body.objects("parts");
    check_counts(call, parents.len(), parts.len())?;
    let mut payments: Vec<Payment<'_>> = Vec::new();
    for fields in &parents {
        let payment = Payment::of(call, fields)?;
        if payments.iter().any(|earlier| earlier.asset == payment.asset) {
            return Err(fields.rejection("asset", ErrorCode::FieldValue, "is there twice"));
        }
        payments.push(payment);
    }
    let issuer =
        call.signer(&call.body, if call.body.has("issuer") { "issuer" } else { "from" })?;
    let mut creations = Vec::new();
    for fields in &parts {
        let part = part(call, fields, &payments)?;
        creations.push(creations::step(call, fields, part, Arc::clone(&issuer)));
    }
    payments.into_iter().map(Payment::retirement).chain(creations).collect()
}

pub(crate) fn answer(call: &Call<'_>, outcome: Outcome) -> Answer {
    let parents = parent_fields(call);
    let sent = match outcome {
        Err(error) if error.code() == Some(&ErrorCode::ClassIssuer) => {
            return creations::created(call, Err(error));
        }
        outcome => outcome.map_err(|error| {
            let rejection = refusal(call, &parents, error);
            // The ledger names a field within a transaction, and not the part.
            let field = rejection.0.field.as_deref().unwrap_or_default();
            let is_of_part =
                field.starts_with("data") || rejection.0.code == ErrorCode::ClassConserved;
            if is_of_part { rejection.in_field("parts") } else { rejection }
        })?,
    };
    if sent.len() != parents.len() + call.body.objects("parts").len() {
        return Err(partly_known(&sent));
    }
    let mut retirements = Vec::from_iter(sent.iter().map(Object::written));
    let parts = retirements.split_off(parents.len());
    let answer = Object::default().list("retirements", retirements).list("parts", parts);
    Ok(Reply { sent, ..Reply::of(answer) })
}

/// The request retires and creates, so one grant must permit both for all its accounts.
fn authorize_both_actions(call: &Call<'_>) -> Result<(), Rejection> {
    let Some(grants) = call.grants else { return Ok(()) };
    let credential = call.request.credential.as_ref();
    let permits = |grant, action| {
        authorize(slice::from_ref(grant), credential, action, &call.mentions).is_ok()
    };
    if grants.iter().any(|grant| permits(grant, Action::Retire) && permits(grant, Action::Create)) {
        return Ok(());
    }
    let why = "a split or a merge needs one grant with the actions `retire` and `create`";
    Err(Rejection::new(ErrorCode::Forbidden, why))
}

/// A split has the fields of its only parent at the top.
fn parent_fields<'a>(call: &Call<'a>) -> Vec<Fields<'a>> {
    if call.body.has("asset") { vec![call.body.clone()] } else { call.body.objects("parents") }
}

fn check_counts(call: &Call<'_>, parents: usize, parts: usize) -> Result<(), Rejection> {
    let (field, why) = match (parents, parts) {
        (0, _) => ("parents", "is empty".to_owned()),
        (_, 0) => ("parts", "is empty".to_owned()),
        _ if parents + parts <= GROUP_MEMBERS_MAX => return Ok(()),
        _ => (
            if parents > parts { "parents" } else { "parts" },
            format!("is too long: parents and parts are at most {GROUP_MEMBERS_MAX} together"),
        ),
    };
    Err(call.body.rejection(field, ErrorCode::FieldValue, &why))
}

fn part(
    call: &Call<'_>,
    fields: &Fields<'_>,
    parents: &[Payment<'_>],
) -> Result<Create, Rejection> {
    for Payment { fields: parent, scale, .. } in parents {
        let is_one_share = scale.is_zero() && amount(parent, *scale)? == 1;
        if !is_one_share && !fields.has("amount") {
            let why = "is missing: only the parts of single shares have 1 by default";
            return Err(fields.rejection("amount", ErrorCode::FieldMissing, why));
        }
    }
    let owners = match optional_owners(call, fields)? {
        Some(owners) => owners,
        None if call.body.has("cosigners") => {
            let why = "is missing, and so is `to_joint`: a part of joint shares names its owners";
            return Err(fields.rejection("to", ErrorCode::FieldMissing, why));
        }
        None => Condition::Ed25519(parents[0].payer.public()),
    };
    let class = match fields.text("class") {
        Some(name) => Some(name.to_owned()),
        None => inherited_class(call, fields, parents)?,
    };
    let part = creations::new_asset(call, fields, class.as_deref(), owners)?;
    Ok(parents.iter().map(|parent| parent.asset).fold(part, Create::parent))
}

/// The class that all parents have.
fn inherited_class(
    call: &Call<'_>,
    part: &Fields<'_>,
    parents: &[Payment<'_>],
) -> Result<Option<String>, Rejection> {
    let mut classes = Vec::new();
    for Payment { asset, .. } in parents {
        classes.push(call.ledger.home(asset)?.inherited_class(asset)?);
    }
    classes.dedup();
    if classes.len() > 1 {
        let why = "is missing, and the parents have different classes";
        return Err(part.rejection("class", ErrorCode::FieldMissing, why));
    }
    Ok(classes.pop().flatten())
}
