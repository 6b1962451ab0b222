//! What the JSON Schema of a class says about a column: the name of its field, and its type.

use cairn_ledger::{class::Schema, json::Value};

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

/// The field that a column names: a property, or one within others, as in `bike.serial`.
pub(super) fn path(schema: &Json, column: &str) -> Option<Vec<String>> {
    if let Some(name) = property(schema, column) {
        return Some(vec![name.to_owned()]);
    }
    let mut level = schema;
    let names = column.split('.').map(|part| {
        let name = property(level, part)?;
        level = &level["properties"][name];
        Some(name.to_owned())
    });
    names.collect()
}

/// What the name of a column says about its values, or else the format or the title of its field.
pub(super) fn meaning_of(field: &Json, column: &str) -> Meaning {
    match meaning(column) {
        Meaning::Unknown if field["format"] == "date" || field["format"] == "date-time" => {
            Meaning::Date
        }
        Meaning::Unknown => field["title"].as_str().map_or(Meaning::Unknown, meaning),
        own => own,
    }
}

/// The schema of a field, or null.
pub(super) fn field<'s>(schema: &'s Json, path: &[String]) -> &'s Json {
    path.iter().fold(schema, |level, name| match &level["properties"][name.as_str()] {
        Json::Null => &level["additionalProperties"],
        listed => listed,
    })
}

/// Whether a field at the top must be present, and may be null.
pub(super) fn needs_null(schema: &Json, path: &[String]) -> bool {
    let [name] = path else { return false };
    schema["required"].elements().iter().any(|it| *it == name.as_str())
        && field(schema, path)["type"].elements().iter().any(|it| *it == "null")
}

/// The keywords of a field that tell two spellings of one value apart.
pub(super) struct Spellings(Schema);

impl Spellings {
    /// `None` if the field has none.
    pub(super) fn of(field: &Json) -> Option<Self> {
        let Json::Object(keywords) = field else { return None };
        let is_one =
            |name: &str| ["pattern", "enum", "const", "minLength", "maxLength"].contains(&name);
        let own = Vec::from_iter(keywords.iter().filter(|(name, _)| is_one(name)).cloned());
        let own = (!own.is_empty()).then(|| Json::Object(own).to_string())?;
        Schema::parse(own.as_bytes()).ok().map(Self)
    }

    pub(super) fn allow(&self, text: &str) -> bool {
        self.0.check_value(&Value::String(text.to_owned().into()), "value").is_ok()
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

/// The type of a column of amounts: a decimal string if its field takes strings and no numbers. `stated` is its path in
/// `--field`.
pub(super) fn amount_type(schema: &Json, column: &str, stated: Option<&[String]>) -> FieldType {
    let path = stated.map(<[String]>::to_vec).or_else(|| path(schema, column));
    let field = path.map_or(&Json::Null, |path| field(schema, &path));
    let takes_numbers =
        field["type"].elements().iter().any(|name| *name == "number" || *name == "integer");
    match field_type(field) {
        Some(FieldType::Decimal | FieldType::String) if !takes_numbers => FieldType::Decimal,
        _ => FieldType::Number,
    }
}

/// `None` if the schema allows several types.
pub(super) fn field_type(field: &Json) -> Option<FieldType> {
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
