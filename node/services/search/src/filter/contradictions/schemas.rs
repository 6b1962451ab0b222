//! What the versions of a class allow in a field together. Without a version, they allow everything.

use cairn_api_types::outline::outline;
use cairn_ledger::{
    class::{Class, Declared, ValueKind},
    json::Value,
};
use serde_json::Value as Json;

use crate::filter::{Path, Root};

/// So many constants are tried for `^=`, each by a walk through the schemas. With more, the filter passes.
const CONSTANTS_MAX: usize = 32;

/// So many levels of a path are checked for a single value, each by a walk through the schemas.
const LEVELS_MAX: usize = 8;

/// The schemas of one version of a class.
#[derive(Clone, Debug)]
pub struct ClassSchemas {
    class: Class,
    /// The rules do not list the constants of a parsed schema, nor tell integers from other numbers.
    definition: String,
}

impl ClassSchemas {
    /// `definition` is the JSON from which the class was parsed.
    pub fn new(class: Class, definition: &str) -> Self {
        Self { class, definition: definition.to_owned() }
    }

    /// The JSON of the schema in which a path begins.
    fn json_for(&self, path: &Path) -> Json {
        let name = if path.root == Root::Asset { "data_schema" } else { "metadata_schema" };
        let mut definition: Json = serde_json::from_str(&self.definition).unwrap_or_default();
        definition.get_mut(name).map(Json::take).unwrap_or_default()
    }

    /// The values of every `enum` and `const` in that schema.
    fn constants_for(&self, path: &Path) -> Vec<Json> {
        let schema = self.json_for(path);
        let mut constants = Vec::new();
        let mut pending = vec![&schema];
        while let Some(value) = pending.pop() {
            constants.extend(value["enum"].as_array().into_iter().flatten().cloned());
            constants.extend(value.get("const").cloned());
            pending.extend(value.as_array().into_iter().flatten());
            pending.extend(value.as_object().into_iter().flat_map(|members| members.values()));
        }
        constants
    }

    /// Whether it says that a field is no object.
    fn has_single_value(&self, path: &Path) -> bool {
        let empty = Value::Object(Vec::new());
        let Some(declared) = path.declared_in(&self.class, Some(&empty)) else { return false };
        let lists_no_object = || !self.constants_for(path).iter().any(Json::is_object);
        !declared.allows(ValueKind::Object) || (!declared.allows_value && lists_no_object())
    }
}

/// What they say about a field, and about `value` in it. `None` if that takes too many steps.
pub(super) fn declared(
    versions: &[ClassSchemas],
    path: &Path,
    value: Option<&Value<'_>>,
) -> Option<Declared> {
    let each: Option<Vec<Declared>> =
        versions.iter().map(|version| path.declared_in(&version.class, value)).collect();
    Some(each?.into_iter().reduce(Declared::widened_by).unwrap_or(Declared::ANY))
}

/// The field on the way to an undeclared one that is no object, such as the integer `seq` for `seq.x`.
pub(super) fn single_value_above(versions: &[ClassSchemas], path: &Path) -> Option<Path> {
    let parts = path.parts();
    if versions.is_empty() || path.is_reserved() || declared(versions, path, None)? != Declared::ANY
    {
        return None;
    }
    let outer = |length: usize| {
        let keys = parts[..length].iter().map(|part| (*part).to_owned()).collect();
        Path { keys, ..path.clone() }
    };
    let is_single = |outer: &Path| versions.iter().all(|version| version.has_single_value(outer));
    (1..parts.len().min(LEVELS_MAX)).map(outer).find(is_single)
}

/// False if the field has only constants, and none of them has this beginning.
pub(super) fn can_begin_with(versions: &[ClassSchemas], path: &Path, start: &str) -> bool {
    let allows = |text: &str| {
        declared(versions, path, Some(&Value::String(text.into()))).is_none_or(|it| it.allows_value)
    };
    // A field that takes this odd text has no list of constants.
    if allows(&format!("{start}\0")) {
        return true;
    }
    let constants = Vec::from_iter(versions.iter().flat_map(|version| version.constants_for(path)));
    let texts = constants.iter().filter_map(Json::as_str).filter(|text| text.starts_with(start));
    texts.enumerate().any(|(tried, text)| tried == CONSTANTS_MAX || allows(text))
}

/// Whether each version gives the field the type `integer`, and not `number`.
pub(super) fn has_only_integers(versions: &[ClassSchemas], path: &Path) -> bool {
    let parts = path.parts();
    let mut outlines = versions.iter().map(|version| outline(&version.json_for(path)));
    !versions.is_empty() && outlines.all(|outline| is_integer(&outline, &parts))
}

fn is_integer(outline: &Json, parts: &[&str]) -> bool {
    if let Some(items) = outline.get("items") {
        return is_integer(items, parts);
    }
    if parts.is_empty() {
        let types = &outline["type"];
        let types = types.as_array().map_or(std::slice::from_ref(types), Vec::as_slice);
        return types.iter().any(|it| it == "integer") && types.iter().all(|it| it != "number");
    }
    (1..=parts.len()).any(|length| {
        let (name, rest) = parts.split_at(length);
        outline["properties"].get(name.join(".")).is_some_and(|inner| is_integer(inner, rest))
    })
}
