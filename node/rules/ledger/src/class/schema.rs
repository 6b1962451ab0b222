//! A closed subset of JSON Schema (2020-12). It is written here because an update of a library could change
//! a verdict, and so split the validators. A check takes time in proportion to the value.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
};

use crate::{
    field::{Field, INTEGER_MAX, Path},
    json::{self, Value, truncated},
    refusal::{Refusal, Rule},
};

const TYPES: [&str; 7] = ["object", "array", "string", "integer", "number", "boolean", "null"];

/// The last four are annotations, which are not checked.
const KEYWORDS: [&str; 19] = [
    "type",
    "properties",
    "required",
    "additionalProperties",
    "items",
    "enum",
    "const",
    "minLength",
    "maxLength",
    "minItems",
    "maxItems",
    "minimum",
    "maximum",
    "exclusiveMinimum",
    "exclusiveMaximum",
    "title",
    "description",
    "default",
    "examples",
];

/// Maximum number of elements of `required` and `enum`.
const LIST_MAX: usize = 512;

/// What a bound limits.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Measure {
    Characters,
    Elements,
    Number,
}

/// Each keyword of a bound, with the words for it, and how a value may compare with it.
const BOUNDS: [(&str, Measure, &str, &[Ordering]); 8] = {
    use Ordering::{Equal, Greater, Less};
    [
        ("minLength", Measure::Characters, "at least", &[Equal, Greater]),
        ("maxLength", Measure::Characters, "at most", &[Less, Equal]),
        ("minItems", Measure::Elements, "at least", &[Equal, Greater]),
        ("maxItems", Measure::Elements, "at most", &[Less, Equal]),
        ("minimum", Measure::Number, "at least", &[Equal, Greater]),
        ("maximum", Measure::Number, "at most", &[Less, Equal]),
        ("exclusiveMinimum", Measure::Number, "more than", &[Greater]),
        ("exclusiveMaximum", Measure::Number, "less than", &[Less]),
    ]
};

/// The shape of a JSON value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Schema {
    /// The schema `false`.
    is_forbidden: bool,
    /// Empty if any type is allowed.
    types: Vec<&'static str>,
    properties: BTreeMap<String, Schema>,
    required: Vec<String>,
    additional: Option<Box<Schema>>,
    items: Option<Box<Schema>>,
    /// The values of `enum` and those of `const`, as [`scalar`] writes them.
    choices: Vec<(&'static str, BTreeSet<String>)>,
    /// Indexes of [`BOUNDS`], each with its limit.
    bounds: Vec<(usize, f64)>,
}

impl Schema {
    pub(crate) fn read(field: Field<'_>) -> Result<Self, Refusal> {
        if let Value::Bool(is_allowed) = field.value {
            return Ok(Self { is_forbidden: !is_allowed, ..Self::default() });
        }
        field.only(&KEYWORDS)?;
        let properties = field.optional("properties", |it| {
            it.members()?.map(|(name, it)| Ok((name.to_owned(), Self::read(it)?))).collect()
        })?;
        let required = field.optional("required", |it| it.list(LIST_MAX, |it| it.text()))?;
        let listed = field.optional("enum", |it| it.list(LIST_MAX, read_choice))?;
        let constant = field.optional("const", |it| Ok(vec![read_choice(it)?]))?;
        let choices = [("enum", listed), ("const", constant)].into_iter();
        let choices = choices.filter_map(|(keyword, it)| Some((keyword, BTreeSet::from_iter(it?))));
        let mut bounds = Vec::new();
        for (at, (keyword, measure, ..)) in BOUNDS.into_iter().enumerate() {
            bounds.extend(field.optional(keyword, |it| Ok((at, read_limit(it, measure)?)))?);
        }
        Ok(Self {
            is_forbidden: false,
            types: field.optional("type", read_types)?.unwrap_or_default(),
            properties: properties.unwrap_or_default(),
            required: required.unwrap_or_default(),
            additional: field.optional("additionalProperties", Self::read)?.map(Box::new),
            items: field.optional("items", Self::read)?.map(Box::new),
            choices: choices.collect(),
            bounds,
        })
    }

    /// Checks the data or metadata that is called `name`. `null` counts as an object without members, which
    /// the format of transactions does not allow as metadata.
    ///
    /// # Errors
    /// The first field that does not fit, and the keyword. The text does not repeat the value.
    pub fn check(&self, value: &Value<'_>, name: &str) -> Result<(), Refusal> {
        self.check_except(value, name, &[])
    }

    /// The same, but these parts of the value pass wherever any value is allowed.
    pub(super) fn check_except(
        &self,
        value: &Value<'_>,
        name: &str,
        sealed: &[&Value<'_>],
    ) -> Result<(), Refusal> {
        let empty = Value::Object(Vec::new());
        self.check_at(if value.is_null() { &empty } else { value }, &Path::Root(name), sealed)
    }

    pub(super) fn allows_member(&self, name: &str) -> bool {
        self.of_member(name).is_none_or(|schema| !schema.is_forbidden)
    }

    fn of_member(&self, name: &str) -> Option<&Self> {
        self.properties.get(name).or(self.additional.as_deref())
    }

    fn check_at(
        &self,
        value: &Value<'_>,
        path: &Path<'_>,
        sealed: &[&Value<'_>],
    ) -> Result<(), Refusal> {
        if self.is_forbidden {
            return Err(Rule::ClassSchema.at(path, "is not allowed by the schema of the class"));
        }
        if sealed.iter().any(|it| std::ptr::eq(*it, value)) {
            return Ok(());
        }
        if !self.types.is_empty() && !self.types.iter().any(|name| has_type(value, name)) {
            return Err(broken(path, "type", &format!("be of type {}", self.types.join(" or "))));
        }
        for (keyword, allowed) in &self.choices {
            if !scalar(value).is_some_and(|it| allowed.contains(&it)) {
                let all = allowed.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
                let (shown, more) = (truncated(&all, 200), if all.len() > 200 { "…" } else { "" });
                return Err(broken(path, keyword, &format!("be one of {shown}{more}")));
            }
        }
        self.bounds.iter().try_for_each(|bound| check_bound(value, path, *bound))?;
        if let Some(members) = value.as_object() {
            if let Some(name) = self.required.iter().find(|name| value.get(name).is_none()) {
                return Err(broken(&Path::Member(path, name), "required", "be present"));
            }
            for (name, member) in members {
                let Some(schema) = self.of_member(name) else { continue };
                schema.check_at(member, &Path::Member(path, name), sealed)?;
            }
        }
        if let (Some(schema), Some(elements)) = (&self.items, value.as_array()) {
            for (index, element) in elements.iter().enumerate() {
                schema.check_at(element, &Path::Element(path, index), sealed)?;
            }
        }
        Ok(())
    }
}

fn broken(path: &Path<'_>, keyword: &str, must: &str) -> Refusal {
    Rule::ClassSchema.at(path, format_args!("must {must} (`{keyword}` in the schema of the class)"))
}

fn check_bound(value: &Value<'_>, path: &Path<'_>, bound: (usize, f64)) -> Result<(), Refusal> {
    let ((keyword, measure, words, allowed), limit) = (BOUNDS[bound.0], bound.1);
    let (measured, verb, unit) = match measure {
        Measure::Characters => {
            (value.as_str().map(|it| it.chars().count() as f64), "have", " characters")
        }
        Measure::Elements => (value.as_array().map(|it| it.len() as f64), "have", " elements"),
        Measure::Number => (number(value), "be", ""),
    };
    match measured.and_then(|it| it.partial_cmp(&limit)) {
        Some(order) if !allowed.contains(&order) => {
            Err(broken(path, keyword, &format!("{verb} {words} {limit}{unit}")))
        }
        Some(_) | None => Ok(()),
    }
}

/// The nearest double, which is all that a signature covers of a fraction.
fn number(value: &Value<'_>) -> Option<f64> {
    if let Value::Number(digits) = value { digits.parse().ok() } else { None }
}

/// The numbers in a schema are so small that no integer is rounded to the other side of one.
fn small_number(value: &Value<'_>) -> Option<f64> {
    number(value).filter(|it| it.abs() <= INTEGER_MAX as f64)
}

fn has_type(value: &Value<'_>, name: &str) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
        Value::Number(_) if name == "integer" => {
            value.is_integer() || number(value).is_some_and(|it| it.fract() == 0.0)
        }
        Value::Number(_) => name == "number",
    }
}

/// One text for all equal values that `enum` can have.
fn scalar(value: &Value<'_>) -> Option<String> {
    match value {
        // The sum turns -0 into 0.
        Value::Number(_) => small_number(value).map(|it| (it + 0.0).to_string()),
        Value::Null | Value::Bool(_) | Value::String(_) => {
            let mut text = Vec::new();
            json::write_canonical(value, &mut text);
            String::from_utf8(text).ok()
        }
        Value::Array(_) | Value::Object(_) => None,
    }
}

fn read_choice(field: Field<'_>) -> Result<String, Refusal> {
    let expected = "a string, true, false, null, or a number between -2^53 and 2^53";
    scalar(field.value).ok_or_else(|| field.must_be(expected))
}

fn read_limit(field: Field<'_>, measure: Measure) -> Result<f64, Refusal> {
    if measure != Measure::Number {
        return field.integer(0..=u32::MAX).map(f64::from);
    }
    small_number(field.value).ok_or_else(|| field.must_be("a number between -2^53 and 2^53"))
}

fn read_types(field: Field<'_>) -> Result<Vec<&'static str>, Refusal> {
    let one = |field: Field<'_>| {
        let known = TYPES.into_iter().find(|name| field.value.as_str() == Some(name));
        known.ok_or_else(|| field.must_be(format_args!("one of {}", TYPES.join(", "))))
    };
    match field.value.as_array() {
        Some([_, ..]) => field.list(TYPES.len(), one),
        Some([]) | None => Ok(vec![one(field)?]),
    }
}

#[cfg(test)]
mod tests;
