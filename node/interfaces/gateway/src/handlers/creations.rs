//! Writes that are a CREATE: assets, further issues, records, attestations and reader keys.

use std::sync::Arc;

use cairn_client::{
    Create, ErrorCode, RegisterRules, SigningKey, Subject,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, TO, only};
use crate::{
    call::{Call, amount, data, metadata, optional_amount},
    rejection::{NOT_POSSIBLE, Rejection},
    reply::{Object, Reply},
};

pub(crate) fn creation(call: &Call<'_>) -> Plan {
    let (asset, rules) = with_class(call)?;
    if rules.records {
        let why = "has records: create one by POST /v1/records";
        return Err(call.body.rejection("class", ErrorCode::FieldValue, why));
    }
    let issuer = call.signer(&call.body, "issuer")?;
    let owner = call.optional_party(&call.body, TO)?.unwrap_or(issuer.public());
    let one = 10_u64.saturating_pow(rules.decimals.0.into());
    let shares = optional_amount(&call.body, rules.decimals)?.unwrap_or(one);
    plan(call, asset.to(owner, shares), issuer)
}

pub(crate) fn issue(call: &Call<'_>) -> Plan {
    let (asset, scale) = call.asset(&call.body)?;
    let issuer = call.signer(&call.body, "issuer")?;
    let owner = call.optional_party(&call.body, TO)?.unwrap_or(issuer.public());
    plan(call, Create::issue(asset).to(owner, amount(&call.body, scale)?), issuer)
}

/// Each request is a further attestation, because equal events can happen twice.
pub(crate) fn attestation(call: &Call<'_>) -> Plan {
    let party = call.optional_party(&call.body, ["about", "about_address"])?;
    let subject = match (call.body.parsed("about_asset"), party) {
        (Some(asset), None) => Subject::Asset(asset),
        (None, Some(key)) => Subject::Key(key),
        _ => {
            let why = "or `about` or `about_address` must be given, and only one of them";
            return Err(call.body.rejection("about_asset", ErrorCode::FieldValue, why));
        }
    };
    let issuer = call.signer(&call.body, "issuer")?;
    plan(call, with_class(call)?.0.about(subject), issuer)
}

pub(crate) fn publish_reader_key(call: &Call<'_>) -> Answer {
    let keys = call.service.accounts.reader_keys(call.parameters.required("name")?);
    let newest = *keys.public().last().expect("every account has a derived key");
    let reader = call.signer(&call.parameters, "name")?;
    let published = call.client.publish_first_reader_key(&reader, newest)?;
    if !keys.has(&published.key) {
        let why = "the account has published a reader key whose secret the gateway lacks: name its file in `reader_keys`";
        return Err(Rejection::own(NOT_POSSIBLE, why));
    }
    let answer = Object::default().text("transaction_id", &published.statement);
    Ok(Reply { published: Some(published.statement), ..Reply::of(answer) })
}

/// The data under its class, and those rules of the class that no version changes.
pub(super) fn with_class(call: &Call<'_>) -> Result<(Create, RegisterRules), Rejection> {
    let content = Create::new(data(&call.body));
    Ok(match call.body.text("class") {
        Some(name) => (content.class(name), call.client.register_rules(name, 1)?),
        None => (content, RegisterRules::default()),
    })
}

pub(super) fn plan(call: &Call<'_>, content: Create, issuer: Arc<SigningKey>) -> Plan {
    let content = content.metadata(metadata(&call.body)?).seals(call.seals(&call.body)?);
    Ok(vec![Step::new(Change::Create(content), issuer)])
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
