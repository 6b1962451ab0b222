//! What the JSON Schema of a class says about a column: the name of its field, and its type.

use crate::{
    json::Json,
    names::{Meaning, meaning},
};

/// The only type that a field can have, beside null.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldType {
    String,
    Number,
    /// A string with `"format": "decimal"`, which keeps all its digits.
    Decimal,
    Boolean,
    /// An array or an object.
    Nested,
}

/// The property that a column names. Case, blanks, `.`, `_` and `-` matter only between properties that differ in
/// nothing else.
pub(super) fn property<'s>(schema: &'s Json, column: &str) -> Option<&'s str> {
    let Json::Object(properties) = &schema["properties"] else { return None };
    let at = position(properties.iter().map(|(name, _)| name.as_str()), column)?;
    Some(&properties[at].0)
}

/// What the name of a column says about its values, or else the title of its property.
pub(super) fn meaning_of(schema: &Json, column: &str) -> Meaning {
    let title = property(schema, column).and_then(|it| schema["properties"][it]["title"].as_str());
    match (meaning(column), title) {
        (Meaning::Unknown, Some(title)) => meaning(title),
        (own, _) => own,
    }
}

/// The index of a name, or else of the only one that is another spelling of it.
pub(super) fn position<'n>(
    names: impl Iterator<Item = &'n str> + Clone,
    name: &str,
) -> Option<usize> {
    let folded = |name: &str| {
        name.to_lowercase().replace(|c: char| c.is_whitespace() || "._-".contains(c), "")
    };
    names.clone().position(|other| other == name).or_else(|| {
        let mut alike = names.enumerate().filter(|(_, other)| folded(other) == folded(name));
        alike.next().filter(|_| alike.next().is_none()).map(|(at, _)| at)
    })
}

/// `None` if the schema allows several types.
pub(super) fn field_type(schema: &Json, path: &[String]) -> Option<FieldType> {
    let field = path.iter().fold(schema, |level, name| match &level["properties"][name.as_str()] {
        Json::Null => &level["additionalProperties"],
        listed => listed,
    });
    let names = field["type"].elements().iter().chain([&field["type"]]);
    if field["format"] == "decimal" && names.clone().any(|it| *it == "string") {
        return Some(FieldType::Decimal);
    }
    let named = names.filter_map(|name| match name.as_str()? {
        "string" => Some(FieldType::String),
        "number" | "integer" => Some(FieldType::Number),
        "boolean" => Some(FieldType::Boolean),
        "array" | "object" => Some(FieldType::Nested),
        _ => None,
    });
    let choices = field["enum"].elements().iter().chain([&field["const"]]);
    let mut all = named.chain(choices.filter_map(|choice| match choice {
        Json::String(_) => Some(FieldType::String),
        Json::Number(_) => Some(FieldType::Number),
        Json::Bool(_) => Some(FieldType::Boolean),
        Json::Null | Json::Array(_) | Json::Object(_) => None,
    }));
    all.next().filter(|first| all.all(|other| other == *first))
}
