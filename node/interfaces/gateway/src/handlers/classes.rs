//! Declares classes, and reads them in the form of a request.

mod members;

use cairn_client::{
    ClassDefinition, Error, ErrorCode, PublicKey, RegisterRules, Sent,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, authority::signers, only};
use crate::{
    call::Call,
    rejection::Rejection,
    reply::{Object, Reply},
};

pub(crate) fn get(call: &Call<'_>) -> Answer {
    let name = call.parameters.required("name")?;
    call.client.current_height()?;
    let found = call.client.registered_class(name, call.parameters.parsed("version"));
    let (class, id) = found.map_err(|error| match Rejection::from(error) {
        unknown if unknown.0.code == ErrorCode::ClassUnknown => {
            let why = format!("there is no class `{name}`, or not that version of it");
            Rejection::new(ErrorCode::NotFound, why)
        }
        other => other,
    })?;
    let rules = call.client.register_rules(name, class.version)?;
    Ok(Reply::of(members::shown(call, &class, &rules)?.text("transaction_id", &id)))
}

pub(crate) fn declaration(call: &Call<'_>) -> Plan {
    let mut signers = signers(call, "administrator")?;
    if call.body.has("cosigner") {
        signers.push(call.signer(&call.body, "cosigner")?);
    }
    let (class, rules) = requested(call, signers[0].public())?;
    Ok(vec![Step { change: Change::Class(class, rules), signers }])
}

pub(crate) fn declared(call: &Call<'_>, outcome: Outcome) -> Answer {
    let sent = match outcome {
        Ok(sent) => only(sent),
        Err(error) => match repeated(call, &error)? {
            Some(earlier) => earlier,
            None => return Err(in_declaration(call, error.into())),
        },
    };
    Ok(Reply { sent: vec![sent], ..Reply::of(Object::default().committed(&sent)) })
}

/// The version that a request describes.
fn requested(
    call: &Call<'_>,
    administrator: PublicKey,
) -> Result<(ClassDefinition, RegisterRules), Rejection> {
    let name = call.body.required("name")?;
    let version = version(call);
    let former = match version {
        0 => {
            return Err(call.body.rejection(
                "version",
                ErrorCode::FieldValue,
                "must be at least 1",
            ));
        }
        1 => ClassDefinition::new(name, administrator),
        _ => {
            let found = call.client.registered_class(name, Some(version - 1));
            found.map_err(|error| in_declaration(call, error.into()))?.0
        }
    };
    let former_rules = call.client.rules_before(name, version)?;
    let (mut class, rules) = members::applied(call, &former, &former_rules)?;
    class.version = version;
    if version > 1 && call.client.changes_nothing((&class, &rules), (&former, &former_rules))? {
        let why = "would change nothing. An empty list or object counts as left out, and `remove` empties a field";
        return Err(call.body.rejection("version", ErrorCode::FieldValue, why));
    }
    Ok((class, rules))
}

/// The declaration that a refused request repeats, if no idempotency key can tell that. Earlier releases have ignored the
/// key of a request with `cosigner`.
fn repeated(call: &Call<'_>, error: &Error) -> Result<Option<Sent>, Rejection> {
    let is_named = call.idempotency_key.is_some() && !call.body.has("cosigner");
    if is_named || error.is_transient() || matches!(error, Error::OutcomeUnknown { .. }) {
        return Ok(None);
    }
    let mut names = call.body.texts("cosigners");
    names.extend(["administrator", "cosigner"].iter().filter_map(|field| call.body.text(field)));
    let key_of = |name: &str| call.service.accounts.public_key(name);
    let signers = Vec::from_iter(names.into_iter().map(key_of));
    let (class, rules) = match requested(call, key_of(call.body.required("administrator")?)) {
        Err(rejection) if !rejection.is_transient() => return Ok(None),
        found => found?,
    };
    Ok(call.client.earlier_declaration(&class, &rules, &signers)?)
}

fn version(call: &Call<'_>) -> u32 {
    call.body.parsed("version").unwrap_or(1)
}

/// A declaration has the request's fields as its data.
fn in_declaration(call: &Call<'_>, rejection: Rejection) -> Rejection {
    let field = rejection.0.field.clone().unwrap_or_default();
    match field.strip_prefix("data.") {
        Some(own) => rejection.in_field(own),
        None if rejection.0.code == ErrorCode::AuthoritySigner => {
            rejection.in_field(if call.body.has("cosigners") { "cosigners" } else { "cosigner" })
        }
        None if field == "class" && version(call) > 2 => {
            let why =
                format!("needs version {} of the class, and there is none", version(call) - 1);
            Rejection::at("version", rejection.0.code, &why)
        }
        None if field == "class" => rejection.in_field("name"),
        None => rejection,
    }
}
