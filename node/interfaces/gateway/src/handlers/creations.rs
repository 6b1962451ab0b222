//! Writes that are a CREATE: assets, further issues, records, attestations and reader keys. Also the end of an
//! attestation.

use std::sync::Arc;

use cairn_client::{
    Condition, Create, Error, ErrorCode, RegisterRules, Share, SigningKey, Subject, TermsError,
    writes::{Change, Step},
};

use super::{
    Answer, Outcome, Plan, only,
    payments::fields::{files, optional_owners},
};
use crate::{
    call::{Call, amount, data, metadata, optional_amount},
    rejection::{ATTESTATION_ENDED, NOT_POSSIBLE, Rejection},
    reply::{Object, Reply},
    schema::Fields,
};

pub(crate) fn creation(call: &Call<'_>) -> Plan {
    let issuer = call.signer(&call.body, "issuer")?;
    let owners = owners_or_issuer(call, &issuer)?;
    plan(call, new_asset(call, &call.body, call.body.text("class"), owners)?, issuer)
}

pub(crate) fn issue(call: &Call<'_>) -> Plan {
    let (asset, scale) = call.asset(&call.body)?;
    let issuer = call.signer(&call.body, "issuer")?;
    let condition = owners_or_issuer(call, &issuer)?;
    let share = Share { amount: amount(&call.body, scale)?, condition };
    plan(call, Create::issue(asset).share(share), issuer)
}

/// Each request is a further attestation, because equal events can happen twice.
pub(crate) fn attestation(call: &Call<'_>) -> Plan {
    let party = call.optional_party(&call.body, ["about", "about_address"])?;
    let subject = match (call.body.has("about_asset"), party) {
        (true, None) => Subject::Asset(call.asset_id(&call.body, "about_asset")?),
        (false, Some(key)) => Subject::Key(key),
        _ => {
            let why = "or `about` or `about_address` must be given, and only one of them";
            return Err(call.body.rejection("about_asset", ErrorCode::FieldValue, why));
        }
    };
    let issuer = call.signer(&call.body, "issuer")?;
    plan(call, with_class(call)?.0.about(subject), issuer)
}

pub(crate) fn revocation(call: &Call<'_>) -> Plan {
    let id = call.parameters.id("id")?;
    let issuer = call.signer(&call.body, "issuer")?;
    let home = call.ledger.home(&id);
    let transfer = home.and_then(|home| home.revoking_transfer(&id, &[issuer.public()]));
    let transfer = transfer.map_err(|error| match &error {
        Error::Terms(cause) if matches!(**cause, TermsError::OtherIssuers(_)) => {
            Rejection::at("issuer", ErrorCode::OwnerMismatch, "has not made this attestation")
        }
        Error::Terms(cause) if matches!(**cause, TermsError::NoStatement(_)) => {
            let why = format!("is not that of an attestation: {cause}");
            Rejection::at("id", ErrorCode::NotFound, &why)
        }
        _ => Rejection::from(error).blaming("id"),
    })?;
    let transfer = transfer.metadata(metadata(&call.body)?).seals(call.seals(&call.body)?);
    Ok(vec![Step::new(Change::Transfer(transfer), issuer)])
}

pub(crate) fn revoked(call: &Call<'_>, outcome: Outcome) -> Answer {
    let rejection = match outcome {
        Ok(sent) => return super::authority::attestation_ended(call, Ok(sent)),
        Err(error) => Rejection::from(error),
    };
    // A rejection with an id is about the idempotency key, or about a write that may still be committed.
    if rejection.0.id.is_some() {
        return Err(rejection);
    }
    let id = call.parameters.id("id")?;
    let Ok(Some(first)) = call.ledger.home(&id).and_then(|home| home.revocation(&id)) else {
        return Err(rejection);
    };
    let why = format!("the attestation is revoked already, by transaction {first}");
    Err(Rejection::own(ATTESTATION_ENDED, why).in_field("id"))
}

pub(crate) fn publish_reader_key(call: &Call<'_>) -> Answer {
    let (accounts, name) = (&call.service.accounts, call.parameters.required("name")?);
    let secret = call.service.directory.secret_in_force(call.client)?.number;
    let current = accounts.current_reader_keys(name, secret);
    let newest = *current.public().last().expect("every account has a derived key");
    let reader = call.signer(&call.parameters, "name")?;
    call.keep_names(&Vec::from_iter(call.names()))?;
    let published = call.client.publish_first_reader_key(&reader, newest, call.end)?;
    if !accounts.reader_keys(name).has(&published.key) {
        let why = "the account has published a reader key whose secret the gateway lacks: name its file in `reader_keys`";
        return Err(Rejection::own(NOT_POSSIBLE, why));
    }
    let answer = Object::default().text("transaction_id", &published.statement);
    Ok(Reply { published: Some(published.statement), ..Reply::of(answer) })
}

/// The data under its class, and those rules of the class that no version changes.
pub(super) fn with_class(call: &Call<'_>) -> Result<(Create, RegisterRules), Rejection> {
    under_class(call, &call.body, call.body.text("class"))
}

/// An asset with the fields `data` and `amount`, which is 1 by default.
pub(super) fn new_asset(
    call: &Call<'_>,
    fields: &Fields<'_>,
    class: Option<&str>,
    owners: Condition,
) -> Result<Create, Rejection> {
    let (asset, rules) = under_class(call, fields, class)?;
    if rules.records {
        let why = "has records: create one by POST /v1/records";
        return Err(fields.rejection("class", ErrorCode::FieldValue, why));
    }
    let one = 10_u64.saturating_pow(rules.decimals.0.into());
    let amount = optional_amount(fields, rules.decimals)?.unwrap_or(one);
    Ok(asset.share(Share { amount, condition: owners }))
}

pub(super) fn plan(call: &Call<'_>, content: Create, issuer: Arc<SigningKey>) -> Plan {
    Ok(vec![step(call, &call.body, content, issuer)?])
}

/// A creation with the fields `metadata`, `seal` and `files`.
pub(super) fn step(
    call: &Call<'_>,
    fields: &Fields<'_>,
    content: Create,
    issuer: Arc<SigningKey>,
) -> Result<Step, Rejection> {
    let content = content.metadata(metadata(fields)?).seals(call.seals(fields)?);
    let content = files(fields)?.into_iter().fold(content, Create::attach);
    Ok(Step::new(Change::Create(content), issuer))
}

pub(crate) fn created(call: &Call<'_>, outcome: Outcome) -> Answer {
    match outcome {
        Err(error) if error.code() == Some(&ErrorCode::ClassIssuer) => {
            let field = if call.body.has("owner") { "owner" } else { "issuer" };
            Err(Rejection::at(field, ErrorCode::ClassIssuer, "is no issuer of the class"))
        }
        outcome => Ok(Reply::written(only(outcome?))),
    }
}

fn under_class(
    call: &Call<'_>,
    fields: &Fields<'_>,
    class: Option<&str>,
) -> Result<(Create, RegisterRules), Rejection> {
    let content = Create::new(data(fields));
    let Some(name) = class else { return Ok((content, RegisterRules::default())) };
    let rules = call.client.known_register_rules(name, 1).map_err(|error| {
        let rejection = Rejection::from(error);
        let is_unknown = rejection.0.code == ErrorCode::ClassUnknown;
        if is_unknown { rejection.in_field(&fields.path("class")) } else { rejection }
    })?;
    Ok((content.class(name), rules))
}

fn owners_or_issuer(call: &Call<'_>, issuer: &SigningKey) -> Result<Condition, Rejection> {
    Ok(optional_owners(call, &call.body)?.unwrap_or(Condition::Ed25519(issuer.public())))
}
