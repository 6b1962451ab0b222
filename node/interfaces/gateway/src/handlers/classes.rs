//! Declares classes.

use cairn_client::{
    ClassDefinition, Comparison, Decimals, ErrorCode, Power, RegisterRules, schema,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, only};
use crate::{
    call::Call,
    rejection::Rejection,
    reply::{Object, Reply},
};

pub(crate) fn declaration(call: &Call<'_>) -> Plan {
    let administrator = call.signer(&call.body, "administrator")?;
    let name = call.body.required("name")?;
    let version = call.body.parsed("version").unwrap_or(1_u32);
    let before = match version {
        0 => {
            return Err(call.body.rejection(
                "version",
                ErrorCode::FieldValue,
                "must be at least 1",
            ));
        }
        1 => ClassDefinition::new(name, administrator.public()),
        _ => {
            let found = call.client.registered_class(name, Some(version - 1));
            found.map_err(|error| in_declaration(error.into(), version))?.0
        }
    };
    let class = definition(call, ClassDefinition { version, ..before })?;
    let rules = rules(call, call.client.rules_before(name, version)?)?;
    let mut step = Step::new(Change::Class(class, rules), administrator);
    if call.body.has("cosigner") {
        step.signers.push(call.signer(&call.body, "cosigner")?);
    }
    Ok(vec![step])
}

pub(crate) fn declared(call: &Call<'_>, outcome: Outcome) -> Answer {
    let version = call.body.parsed("version").unwrap_or(1_u32);
    let sent = only(outcome.map_err(|error| in_declaration(error.into(), version))?);
    Ok(Reply { sent: vec![sent], ..Reply::of(Object::default().committed(&sent)) })
}

fn definition(call: &Call<'_>, mut class: ClassDefinition) -> Result<ClassDefinition, Rejection> {
    let body = &call.body;
    let issuers = call.parties(body, ["issuers", "issuer_addresses"]);
    if !issuers.is_empty() {
        class.issuers = issuers;
    }
    if body.has("unique") {
        class.unique = body.texts("unique").into_iter().map(str::to_owned).collect();
    }
    class.description = body.text("description").map(str::to_owned).or(class.description);
    class.reissuable = body.boolean("reissuable").unwrap_or(class.reissuable);
    if let Some(text) = body.json("data_schema") {
        class.data_schema = Some(schema(&text)?);
    }
    if let Some(text) = body.json("metadata_schema") {
        class.metadata_schema = Some(schema(&text)?);
    }
    for seal in body.objects("sealed") {
        let readers = call.parties(&seal, ["readers", "reader_addresses"]);
        let sealed = class.seal(seal.required("field")?, &readers);
        sealed.map_err(|error| Rejection::from(error).in_field(&seal.path("field")))?;
    }
    Ok(class)
}

fn rules(call: &Call<'_>, mut rules: RegisterRules) -> Result<RegisterRules, Rejection> {
    let body = &call.body;
    rules.decimals = body.parsed("decimals").map_or(rules.decimals, Decimals);
    rules.records = body.boolean("records").unwrap_or(rules.records);
    rules.expires_field = body.text("expires_field").map(str::to_owned).or(rules.expires_field);
    if let Some(word) = body.text("compare") {
        rules.compare = Some(match word {
            "exact" => Comparison::Exact,
            "compact" => Comparison::Compact,
            _ => Comparison::Looks,
        });
    }
    if let Some(given) = body.object("editors") {
        let editors = rules.editors.get_or_insert_default();
        editors.keys = call.parties(&given, ["accounts", "addresses"]);
        editors.issuers = given.boolean("issuers").unwrap_or(editors.issuers);
    }
    if let Some(given) = body.object("authority") {
        let authority = rules.authority.get_or_insert_default();
        authority.keys = vec![call.party(&given, ["account", "address"])?];
        authority.threshold = None;
        let powers = |name: &str| -> Vec<Power> {
            Power::ALL.into_iter().filter(|it| given.texts(name).contains(&it.name())).collect()
        };
        authority.may = powers("may");
        if given.has("dropped") {
            authority.dropped = powers("dropped");
        }
    }
    Ok(rules)
}

/// A declaration has the request's fields as its data.
fn in_declaration(rejection: Rejection, version: u32) -> Rejection {
    let field = rejection.0.field.clone().unwrap_or_default();
    match field.strip_prefix("data.") {
        Some(own) => rejection.in_field(own),
        None if rejection.0.code == ErrorCode::AuthoritySigner => rejection.in_field("cosigner"),
        None if field == "class" => {
            rejection.in_field(if version > 2 { "version" } else { "name" })
        }
        None => rejection,
    }
}
