//! Translates between the fields of a request and the members of a class. One table serves both directions.

use std::collections::HashMap;

use cairn_client::{
    ClassDefinition, ErrorCode, PublicKey, Receivers, RegisterRules, keys::address_of, schema,
};
use serde::Serialize;

use crate::{call::Call, rejection::Rejection, reply::Object, schema::Fields};

/// The path of a member, and its new JSON text. `None` removes it.
type MemberChange = (String, Option<String>);

/// An object of a class.
struct Part {
    /// Empty for the class itself.
    name: &'static str,
    /// The members that a request has under the same name.
    plain: &'static [&'static str],
    /// The lists of keys, each with its fields for accounts and for addresses.
    parties: &'static [(&'static str, [&'static str; 2])],
}

const KEYS: &[(&str, [&str; 2])] = &[("keys", ["accounts", "addresses"])];

const READERS: [&str; 2] = ["readers", "reader_addresses"];

const SCHEMAS: [&str; 2] = ["data_schema", "metadata_schema"];

#[rustfmt::skip]
const PARTS: [Part; 4] = [
    Part {
        name: "",
        plain: &[
            "name", "version", "description", "threshold", "reissuable", "decimals", "records", "one_share", "custody",
            "unique", "compare", "expires_field", "conserved_field", "data_schema", "metadata_schema", "salted",
            "conserved_amounts", "admits",
        ],
        parties: &[
            ("administrators", ["administrators", "administrator_addresses"]),
            ("issuers", ["issuers", "issuer_addresses"]),
        ],
    },
    Part { name: "erasure",   plain: &["by", "retention_seconds"],     parties: &[] },
    Part { name: "editors",   plain: &["issuers"],                     parties: KEYS },
    Part { name: "authority", plain: &["threshold", "may", "dropped"], parties: KEYS },
];

/// A version with the fields of the request. What the request leaves out stays.
pub(super) fn applied(
    call: &Call<'_>,
    former: &ClassDefinition,
    former_rules: &RegisterRules,
) -> Result<(ClassDefinition, RegisterRules), Rejection> {
    let mut changes = sole_authority(call)?;
    for part in &PARTS {
        changes.extend(part.changes(call)?);
    }
    changes.extend(home(call)?);
    changes.extend(receivers(&call.body)?);
    changes.extend(removals(&call.body, &changes)?);
    let (mut class, mut rules) = former.changed(former_rules, &changes)?;
    if let Some((given, authority)) = call.body.object("authority").zip(rules.authority.as_mut()) {
        let is_new = former_rules.authority.is_none();
        if is_new && authority.keys.is_empty() {
            let why = "is missing, and so are `address`, `accounts` and `addresses`";
            return Err(given.rejection("account", ErrorCode::FieldMissing, why));
        }
        if is_new && !given.mentions("may") {
            return Err(given.missing("may"));
        }
        if !given.has("may") {
            authority.may.retain(|power| !authority.dropped.contains(power));
        }
    }
    change_seals(call, &mut class)?;
    // A repetition adds nothing.
    if let Err(refusal) = check_keys(call, former, former_rules)
        .and_then(|()| check_signer_stays(call, former, &class))
        && call.client.class_version(&class.name, super::version(call))?.is_none()
    {
        return Err(refusal);
    }
    Ok((class, rules))
}

/// `administrator_addresses` reads like an addition, and replaces the list. Only other parties could undo that.
fn check_signer_stays(
    call: &Call<'_>,
    former: &ClassDefinition,
    next: &ClassDefinition,
) -> Result<(), Rejection> {
    const FIELD: &str = "administrator_addresses";
    let signer = call.service.accounts.public_key(call.body.required("administrator")?);
    let leaves = former.administrators.contains(&signer) && !next.administrators.contains(&signer);
    if !leaves || !call.body.has(FIELD) || call.body.boolean("resign") == Some(true) {
        return Ok(());
    }
    let why = "and `administrators` are the whole list, which lacks `administrator`, so that account could never change \
               the class again: name it in `administrators`, or give `\"resign\": true`";
    Err(call.body.rejection(FIELD, ErrorCode::FieldValue, why))
}

/// Fails if a key that the version before lacks may be mistyped.
fn check_keys(
    call: &Call<'_>,
    former: &ClassDefinition,
    rules: &RegisterRules,
) -> Result<(), Rejection> {
    let known = keys_in(former, rules);
    for part in &PARTS {
        let Some(fields) = part.fields(call) else { continue };
        let lists = part.parties.iter().map(|(_, [_, addresses])| *addresses);
        lists.chain(["address"]).try_for_each(|name| call.check_known(&fields, name, &known))?;
    }
    Ok(())
}

/// The administrators, issuers, editors and keys of the authority.
fn keys_in(class: &ClassDefinition, rules: &RegisterRules) -> Vec<PublicKey> {
    let paths = PARTS.iter().flat_map(|part| part.parties.iter().map(move |it| part.path(it.0)));
    paths.flat_map(|path| keys_at(class, rules, &path)).collect()
}

fn keys_at(class: &ClassDefinition, rules: &RegisterRules, path: &str) -> Vec<PublicKey> {
    let text = class.member(rules, path);
    text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// A version in the fields of a request. A key is shown as an account if the credential may know its name.
pub(super) fn shown(
    call: &Call<'_>,
    class: &ClassDefinition,
    rules: &RegisterRules,
) -> Result<Object, Rejection> {
    let mut keys = keys_in(class, rules);
    keys.extend(class.sealed.iter().flat_map(|seal| &seal.readers));
    let names = call.service.directory.names(call, &keys)?;

    let mut whole = Object::default();
    for part in &PARTS {
        let mut object = Object::default();
        for member in part.plain {
            object = object.optional_json(member, class.member(rules, &part.path(member)));
        }
        for (member, fields) in part.parties {
            object =
                object.and(parties(&keys_at(class, rules, &part.path(member)), *fields, &names));
        }
        if part.name.is_empty() {
            whole = whole.and(object);
        } else if class.member(rules, part.name).is_some() {
            whole = whole.json(part.name, &object.finish());
        }
    }
    let seals = class.sealed.iter().map(|seal| {
        Object::default().text("field", &seal.field).and(parties(&seal.readers, READERS, &names))
    });
    if !class.sealed.is_empty() {
        whole = whole.list("sealed", seals.collect());
    }
    let home = match class.home.zip(call.client.shards()) {
        Some((chain, shards)) => shards.of_chain(chain)?.shard_name().map(str::to_owned),
        None => None,
    };
    let whole = match &rules.receivers {
        Receivers::Signing => whole.text("receivers", &"signing"),
        Receivers::Attested(class) => {
            whole.text("receivers", &"attested").text("attested_by", class)
        }
        _ => whole,
    };
    Ok(whole.optional_text("home", home))
}

impl Part {
    fn path(&self, member: &str) -> String {
        if self.name.is_empty() { member.to_owned() } else { format!("{}.{member}", self.name) }
    }

    /// Its object in the request.
    fn fields<'a>(&self, call: &Call<'a>) -> Option<Fields<'a>> {
        if self.name.is_empty() { Some(call.body.clone()) } else { call.body.object(self.name) }
    }

    fn changes(&self, call: &Call<'_>) -> Result<Vec<MemberChange>, Rejection> {
        let Some(fields) = self.fields(call) else { return Ok(Vec::new()) };
        let mut changes = Vec::new();
        for member in self.plain {
            let Some(mut text) = fields.json(member) else { continue };
            if SCHEMAS.contains(member) {
                text = schema(&text)?.get().to_owned();
            }
            changes.push((self.path(member), Some(text)));
        }
        for (member, lists) in self.parties {
            let keys = call.parties(&fields, *lists);
            if !keys.is_empty() {
                changes.push(set(&self.path(member), &keys));
            }
        }
        Ok(changes)
    }
}

fn set(path: &str, value: &impl Serialize) -> MemberChange {
    (path.to_owned(), Some(serde_json::to_string(value).expect("keys and ids are texts")))
}

/// `account` or `address` names an authority of one key, which needs no threshold.
fn sole_authority(call: &Call<'_>) -> Result<Vec<MemberChange>, Rejection> {
    let Some(given) = call.body.object("authority") else { return Ok(Vec::new()) };
    let Some(key) = call.optional_party(&given, ["account", "address"])? else {
        return Ok(Vec::new());
    };
    if let Some(list) = ["accounts", "addresses"].into_iter().find(|list| given.has(list)) {
        let why = "cannot be given with `account` or `address`";
        return Err(given.rejection(list, ErrorCode::FieldValue, why));
    }
    Ok(vec![set("authority.keys", &[key]), ("authority.threshold".to_owned(), None)])
}

fn home(call: &Call<'_>) -> Result<Option<MemberChange>, Rejection> {
    let Some(name) = call.body.text("home") else { return Ok(None) };
    let refused = |why: &str| call.body.rejection("home", ErrorCode::FieldValue, why);
    let shards = call.client.shards().ok_or_else(|| refused("needs a ledger with shards"))?;
    let shard = shards.shard(name).map_err(|error| refused(&format!("is invalid: {error}")))?;
    Ok(Some(set("home", &shard.chain_for_terms()?)))
}

fn receivers(body: &Fields<'_>) -> Result<Option<MemberChange>, Rejection> {
    let receivers = match (body.text("receivers"), body.text("attested_by")) {
        (None, None) => return Ok(None),
        (None | Some("attested"), Some(class)) => Receivers::Attested(class.to_ascii_lowercase()),
        (Some("attested"), None) => return Err(body.missing("attested_by")),
        (Some(_), Some(_)) => {
            let why = "needs `attested` in `receivers`";
            return Err(body.rejection("attested_by", ErrorCode::FieldValue, why));
        }
        (Some("signing"), None) => Receivers::Signing,
        (Some(_), None) => Receivers::Anybody,
    };
    Ok(Some(set("receivers", &receivers)))
}

/// The field `remove`.
fn removals(body: &Fields<'_>, changes: &[MemberChange]) -> Result<Vec<MemberChange>, Rejection> {
    let removal = |word: &str| {
        let path = if word == "editors.accounts" { "editors.keys" } else { word };
        let is_within = |(changed, value): &MemberChange| {
            let rest = changed.strip_prefix(path).filter(|_| value.is_some());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        if changes.iter().any(is_within) {
            let why = format!("has `{word}`, which the request also sets");
            return Err(body.rejection("remove", ErrorCode::FieldValue, &why));
        }
        Ok((path.to_owned(), None))
    };
    body.texts("remove").into_iter().map(removal).collect()
}

/// The fields `unsealed` and `sealed`.
fn change_seals(call: &Call<'_>, class: &mut ClassDefinition) -> Result<(), Rejection> {
    for field in call.body.texts("unsealed") {
        let before = class.sealed.len();
        class.unseal(field);
        if class.sealed.len() == before {
            let why = format!("has `{field:.100}`, which the version before does not seal");
            return Err(call.body.rejection("unsealed", ErrorCode::FieldValue, &why));
        }
    }
    for seal in call.body.objects("sealed") {
        let field = seal.required("field")?;
        let readers = call.parties(&seal, READERS);
        let mut unsealed = class.clone();
        unsealed.unseal(field);
        // Readers that are left out stay.
        if readers.is_empty() && unsealed.sealed.len() < class.sealed.len() {
            continue;
        }
        let sealed = class.seal(field, &readers);
        sealed.map_err(|error| Rejection::from(error).in_field(&seal.path("field")))?;
    }
    Ok(())
}

fn parties(
    keys: &[PublicKey],
    [accounts, addresses]: [&str; 2],
    names: &HashMap<PublicKey, String>,
) -> Object {
    let own = Vec::from_iter(keys.iter().filter_map(|key| names.get(key).cloned()));
    let others = Vec::from_iter(keys.iter().filter(|key| !names.contains_key(key)).map(address_of));
    Object::default().texts(accounts, &own).texts(addresses, &others)
}
