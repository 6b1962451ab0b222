//! Finds and changes the fields of a transaction.

use std::borrow::Cow;

use cairn_ledger::{
    ids::Hash,
    json::{self, Spelling, Strictness, Value},
};
use sha3::{Digest, Sha3_256};
use strsim::osa_distance;
use unicode_normalization::UnicodeNormalization;

use crate::{envelope::is_envelope, nesting::nest};

pub(crate) const RESERVED: &str = "$cairn";

/// Shorter names, such as `date` and `rate`, are often one edit apart.
const MISTYPED_LETTERS_MIN: usize = 5;

/// JSON text with data and metadata in the places that they have in a transaction.
pub fn free_form(data: &str, metadata: &str) -> Vec<u8> {
    format!(r#"{{"asset":{{"data":{data}}},"metadata":{metadata}}}"#).into_bytes()
}

/// Whether a transaction has a field, such as `data.price`, once its names with dots are nested.
pub fn has_field(transaction: &[u8], path: &str) -> bool {
    let mut root = parse(transaction);
    nest(&mut root, path);
    field(&mut root, path).is_some()
}

/// The fields of a transaction that have this path, without regard to case and gaps between words. If neither data nor
/// metadata has that member, also those whose path ends with its letters and digits, such as `data.lines[].unitPrice` for `data.unit_price`.
/// These may be one edit away, such as `prise` for `price`, and each comes with its number of edits.
pub fn similar_fields(transaction: &[u8], path: &str) -> Vec<(String, usize)> {
    fn collect(value: &Value<'_>, path: &str, paths: &mut Vec<String>) {
        for element in value.as_array().unwrap_or_default() {
            collect(element, &format!("{path}[]"), paths);
        }
        for (name, member) in
            value.as_object().unwrap_or_default().iter().filter(|it| it.0 != RESERVED)
        {
            paths.push(format!("{path}.{name}"));
            collect(member, &format!("{path}.{name}"), paths);
        }
    }
    let root = parse(transaction);
    let part = path.split('.').next().unwrap_or_default();
    let mut paths = Vec::new();
    if let Some(start) = root.get(part).or_else(|| root.get("asset")?.get(part)) {
        collect(start, part, &mut paths);
    }
    let member = &path[part.len()..];
    let twin = format!("{}{member}", if part == "data" { "metadata" } else { "data" });
    if paths.iter().any(|it| it == path) || has_field(transaction, &twin) {
        let plain = |it: &str| {
            let is_gap = |it: char| it.is_whitespace() || it == '_' || it == '-';
            (it.contains("._"), it.replace(is_gap, "").to_lowercase())
        };
        paths.into_iter().filter(|it| plain(it) == plain(path)).map(|it| (it, 0)).collect()
    } else {
        // Earlier commands declared `asset.price` as `data.asset.price`.
        let wanted = member.trim_start_matches(".asset.");
        let name = folded(wanted.rsplit('.').next().unwrap_or_default());
        let edits_max = usize::from(name.chars().count() >= MISTYPED_LETTERS_MIN);
        let edits_to = |end: &str| {
            osa_distance(&folded(end), &folded(wanted))
                .min(osa_distance(&without_unit(end), &without_unit(wanted)))
        };
        let near = |it: String| {
            let edits = it.match_indices('.').map(|(at, _)| edits_to(&it[at..])).min()?;
            (edits <= edits_max).then_some((it, edits))
        };
        paths.into_iter().filter_map(near).collect()
    }
}

/// The paths of the fields in clear that have a dot in their own name, so that they look like nested ones.
#[doc(hidden)]
pub fn dotted_fields(transaction: &[u8], is_sealed: &dyn Fn(&str) -> bool) -> Vec<String> {
    let root = parse(transaction);
    let data = root.get("asset").and_then(|asset| asset.get("data"));
    let mut pending =
        vec![("data".to_owned(), data), ("metadata".to_owned(), root.get("metadata"))];
    let mut paths = Vec::new();
    while let Some((outer, value)) = pending.pop() {
        for (name, member) in value.and_then(Value::as_object).unwrap_or_default() {
            let path = format!("{outer}.{name}");
            if name.contains('.') {
                paths.push(path);
            } else if !is_sealed(&path) {
                pending.push((path, Some(member)));
            }
        }
    }
    paths
}

/// A column often has its unit in brackets.
fn without_unit(name: &str) -> String {
    name.split([')', ']', '）'])
        .filter_map(|it| it.split(['(', '[', '（']).next())
        .map(folded)
        .collect()
}

/// The letters and digits of a name, in lower case and without accents.
pub fn folded(name: &str) -> String {
    name.to_lowercase().nfkd().filter(|it| it.is_alphanumeric()).collect()
}

/// The field on the way to a path that is no object, such as the array `data.lines` for `data.lines.price`.
pub fn obstacle<'p>(transaction: &[u8], path: &'p str) -> Option<&'p str> {
    let mut root = parse(transaction);
    let mut outer = path.match_indices('.').map(|(at, _)| &path[..at]);
    outer.find(|it| field(&mut root, it).is_some_and(|it| it.as_object().is_none()))
}

/// A text that is no JSON counts as null, which has no fields.
pub(crate) fn parse(text: &[u8]) -> Value<'_> {
    json::parse(text, Strictness::Strict).unwrap_or(Value::Null)
}

pub(crate) fn text(value: &Value<'_>, spelling: Spelling) -> String {
    let mut text = Vec::new();
    json::write_spelled(value, spelling, &mut text);
    String::from_utf8(text).expect("JSON is UTF-8")
}

pub(crate) fn field<'v, 'a>(root: &'v mut Value<'a>, path: &str) -> Option<&'v mut Value<'a>> {
    let names: Vec<_> = path.split('.').collect();
    match names[..] {
        ["metadata", RESERVED, ..] => None,
        ["metadata", _, ..] => at(root, &names),
        ["data", _, ..] => at(at(root, &["asset"])?, &names),
        _ => None,
    }
}

pub(crate) fn at<'v, 'a>(root: &'v mut Value<'a>, names: &[&str]) -> Option<&'v mut Value<'a>> {
    names.iter().try_fold(root, |value, name| match value {
        Value::Object(members) => members.iter_mut().find(|it| it.0 == *name).map(|it| &mut it.1),
        _ => None,
    })
}

/// Removes members of the object at a path.
pub(crate) fn remove(root: &mut Value<'_>, path: &[&str], names: &[&str]) {
    if let Some(Value::Object(members)) = at(root, path) {
        members.retain(|(name, _)| !names.contains(&&**name));
    }
}

/// Adds a nested member, unless it is there.
pub(crate) fn add<'a>(root: &mut Value<'a>, path: &[&str], value: Value<'a>) {
    if root.is_null() && !path.is_empty() {
        *root = Value::Object(Vec::new());
    }
    match (root, path) {
        (root @ Value::Null, []) => *root = value,
        (Value::Object(members), [name, rest @ ..]) => {
            let index = members.partition_point(|it| *it.0 < **name);
            if members.get(index).is_none_or(|it| it.0 != *name) {
                members.insert(index, (Cow::Owned((*name).to_owned()), Value::Null));
            }
            add(&mut members[index].1, rest, value);
        }
        _ => {}
    }
}

/// The hash to which the envelopes of a transaction are bound, and the path and the text of each.
pub(crate) fn context(mut transaction: Value<'_>) -> (Hash, Vec<(String, String)>) {
    let mut envelopes = Vec::new();
    for (path, names) in [("data", &["asset", "data"][..]), ("metadata", &["metadata"])] {
        if let Some(part) = at(&mut transaction, names) {
            take_envelopes(part, path, &mut envelopes);
        }
    }
    remove(&mut transaction, &["metadata", RESERVED], &["until", "group"]);
    (body_hash(transaction), envelopes)
}

fn take_envelopes(object: &mut Value<'_>, path: &str, taken: &mut Vec<(String, String)>) {
    let Value::Object(members) = object else { return };
    for (name, value) in members.iter_mut().filter(|it| it.0 != RESERVED) {
        if is_envelope(value) {
            taken.push((format!("{path}.{name}"), text(value, Spelling::Python)));
            *value = Value::Null;
        } else if value.as_object().is_some() {
            take_envelopes(value, &format!("{path}.{name}"), taken);
        }
    }
}

pub(crate) fn body_hash(mut transaction: Value<'_>) -> Hash {
    if let Some(id) = at(&mut transaction, &["id"]) {
        *id = Value::Null;
    }
    if let Some(Value::Array(inputs)) = at(&mut transaction, &["inputs"]) {
        for fulfillment in inputs.iter_mut().filter_map(|input| at(input, &["fulfillment"])) {
            *fulfillment = Value::Null;
        }
    }
    Hash(Sha3_256::digest(text(&transaction, Spelling::Python)).into())
}
