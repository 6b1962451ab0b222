//! JSON Schema. It is written here because an update of a library could change a verdict, and so split the validators.
//!
//! Protocol 3 has a small subset of draft 2020-12. Protocol 4 has the drafts 4 to 2020-12, without references to other
//! files, anchors and `unevaluated…`. `read` turns a schema into [`Node`]s, and `check` applies them in a bounded
//! number of steps.

mod check;
mod number;
mod pattern;
mod read;

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use self::number::Number;
use self::pattern::Pattern;
use crate::{
    field::Field,
    json::{self, Strictness, Value},
    protocol::Protocol,
    refusal::Refusal,
};

/// The shape of a JSON value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Schema {
    /// The first one is the whole schema. Without any, each value fits.
    nodes: Arc<[Node]>,
}

/// The index of a node. A reference stays one, because a copy of its target could grow exponentially.
type NodeId = usize;

/// The keywords of one schema object.
#[derive(Clone, Debug, Default, PartialEq)]
struct Node {
    /// The schema `false`.
    is_forbidden: bool,
    /// Empty if any type is allowed.
    types: Vec<&'static str>,
    /// The values of `enum` and those of `const`, as [`comparable`] writes them.
    choices: Vec<(&'static str, BTreeSet<String>)>,
    bounds: Vec<Bound>,
    multiple_of: Option<Number>,
    pattern: Option<Pattern>,
    /// Whether it has `"format": "decimal"`.
    is_decimal: bool,

    properties: BTreeMap<String, NodeId>,
    pattern_properties: Vec<(Pattern, NodeId)>,
    additional: Option<NodeId>,
    property_names: Option<NodeId>,
    required: Vec<String>,
    dependent_required: Vec<(String, Vec<String>)>,
    dependent_schemas: Vec<(String, NodeId)>,

    prefix_items: Vec<NodeId>,
    items: Option<NodeId>,
    /// With the least and the greatest number of elements that fit it.
    contains: Option<(NodeId, u32, Option<u32>)>,
    unique_items: bool,

    /// The target of `$ref`, and the elements of `allOf`.
    all_of: Vec<NodeId>,
    any_of: Vec<NodeId>,
    one_of: Vec<NodeId>,
    not: Option<NodeId>,
    /// `if`, `then` and `else`.
    condition: Option<(NodeId, Option<NodeId>, Option<NodeId>)>,
}

/// What a bound limits.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Measure {
    Characters,
    Elements,
    Number,
    Members,
}

/// Each keyword of a bound, with the words for it, and how a value may compare with it.
const BOUNDS: [(&str, Measure, &str, &[Ordering]); 10] = {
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
        ("minProperties", Measure::Members, "at least", &[Equal, Greater]),
        ("maxProperties", Measure::Members, "at most", &[Less, Equal]),
    ]
};

#[derive(Clone, Debug, PartialEq)]
struct Bound {
    /// An index of [`BOUNDS`].
    kind: usize,
    limit: Number,
    /// The limit in a refusal.
    shown: String,
}

impl Schema {
    /// Reads the JSON of a schema, by the newest protocol.
    ///
    /// # Errors
    /// The first keyword with an invalid value, or else everything that is not supported.
    pub fn parse(text: &[u8]) -> Result<Self, Refusal> {
        let value = json::parse(text, Strictness::Strict).map_err(Refusal::Json)?;
        Self::read(Field::root(&value, "schema"), Protocol::NEWEST)
    }

    pub(crate) fn read(field: Field<'_>, rules: Protocol) -> Result<Self, Refusal> {
        Ok(Self { nodes: read::nodes(field, rules)?.into() })
    }

    /// Checks the data or metadata that is called `name`. `null` counts as an object without members, which
    /// the format of transactions does not allow as metadata.
    ///
    /// # Errors
    /// The first field that does not fit, and the keyword. The text does not repeat the value.
    pub fn check(&self, value: &Value<'_>, name: &str) -> Result<(), Refusal> {
        self.check_except(value, name, &[])
    }

    /// The same as [`Schema::check`] for any value: `null` is itself.
    ///
    /// # Errors
    /// As [`Schema::check`].
    pub fn check_value(&self, value: &Value<'_>, name: &str) -> Result<(), Refusal> {
        check::value(&self.nodes, value, name, &[])
    }

    /// The same as [`Schema::check`], but these parts of the value pass wherever any value is allowed.
    pub(super) fn check_except(
        &self,
        value: &Value<'_>,
        name: &str,
        sealed: &[&Value<'_>],
    ) -> Result<(), Refusal> {
        let empty = Value::Object(Vec::new());
        check::value(&self.nodes, if value.is_null() { &empty } else { value }, name, sealed)
    }

    /// Whether the field at a path, or each element of an array there, has `"format": "decimal"`.
    pub fn declares_decimal(&self, path: &[String]) -> bool {
        let mut found = self.with_parts(Vec::from_iter((!self.nodes.is_empty()).then_some(0)));
        for name in path {
            let members = found.iter().filter_map(|it| self.nodes[*it].properties.get(name));
            found = self.with_parts(members.copied().collect());
        }
        found.iter().any(|it| self.nodes[*it].is_decimal)
    }

    /// These nodes, those that they combine, and those of their elements.
    fn with_parts(&self, mut open: Vec<NodeId>) -> BTreeSet<NodeId> {
        let mut found = BTreeSet::new();
        while let Some(id) = open.pop() {
            if found.insert(id) {
                let Node { all_of, any_of, one_of, items, .. } = &self.nodes[id];
                open.extend(all_of.iter().chain(any_of).chain(one_of).chain(items));
            }
        }
        found
    }

    pub(super) fn allows_member(&self, name: &str) -> bool {
        let Some(root) = self.nodes.first() else { return true };
        let additional = root.additional.filter(|_| root.pattern_properties.is_empty());
        let member = root.properties.get(name).copied().or(additional);
        member.is_none_or(|it| !self.nodes[it].is_forbidden)
    }
}

/// One text for all values that JSON Schema calls equal.
fn comparable(value: &Value<'_>) -> String {
    fn write(value: &Value<'_>, text: &mut Vec<u8>) {
        match value {
            Value::Number(digits) => text.extend(Number::of_json(digits).to_string().into_bytes()),
            Value::Null | Value::Bool(_) | Value::String(_) => json::write_canonical(value, text),
            Value::Array(elements) => {
                text.push(b'[');
                for (at, element) in elements.iter().enumerate() {
                    text.extend((at > 0).then_some(b','));
                    write(element, text);
                }
                text.push(b']');
            }
            Value::Object(members) => {
                text.push(b'{');
                for (at, (name, member)) in members.iter().enumerate() {
                    text.extend((at > 0).then_some(b','));
                    json::write_canonical_text(name, text);
                    text.push(b':');
                    write(member, text);
                }
                text.push(b'}');
            }
        }
    }
    let mut text = Vec::new();
    write(value, &mut text);
    String::from_utf8(text).expect("JSON is UTF-8")
}

/// The steps that a check may still take.
struct Steps(usize);

/// A check has used all its steps.
struct Exhausted;

impl Steps {
    fn take(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.0 = self.0.checked_sub(steps).ok_or(Exhausted)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
