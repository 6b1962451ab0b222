//! JSON Schema. It is written here because an update of a library could change a verdict, and so split the validators.
//!
//! Protocol 3 has a small subset of draft 2020-12. Protocol 4 has the drafts 4 to 2020-12, without references to other
//! files, anchors and `unevaluated…`. `read` turns a schema into [`Node`]s, and `check` applies them in a bounded
//! number of `steps`.

mod alternatives;
mod check;
mod comparable;
mod number;
mod pattern;
mod read;
mod steps;

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub use self::number::Number;
use self::{alternatives::Alternatives, pattern::Pattern};
use crate::{
    field::Field,
    json::{self, Strictness, Value},
    protocol::Protocol,
    refusal::Refusal,
    work::Meter,
};

/// The shape of a JSON value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Schema {
    /// The first one is the whole schema. Without any, each value fits.
    nodes: Arc<[Node]>,
    /// Whether any node has `"format": "decimal"`.
    has_decimals: bool,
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
    choices: Vec<Choice>,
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
    /// `anyOf`, and then `oneOf`.
    alternatives: Vec<Alternatives>,
    not: Option<NodeId>,
    /// `if`, `then` and `else`.
    condition: Option<(NodeId, Option<NodeId>, Option<NodeId>)>,
}

impl Node {
    /// Whether it has a keyword for numbers.
    fn limits_numbers(&self) -> bool {
        self.multiple_of.is_some() || self.bounds.iter().any(Bound::is_for_numbers)
    }

    /// Whether its `type` allows a number, and no string.
    fn is_for_numbers(&self) -> bool {
        let has = |name| self.types.contains(&name);
        (has("number") || has("integer")) && !has("string")
    }

    /// The schemas of `$ref`, `allOf`, `anyOf` and `oneOf`.
    fn parts(&self) -> impl Iterator<Item = NodeId> {
        self.all_of.iter().chain(self.alternatives.iter().flat_map(|it| &it.all)).copied()
    }

    fn reading_steps(&self) -> usize {
        let patterns = self.pattern.iter().chain(self.pattern_properties.iter().map(|it| &it.0));
        let dependent = self.dependent_required.iter().map(|(_, names)| 1 + names.len());
        let members = self.properties.len() + self.dependent_schemas.len() + self.required.len();
        let texts = members + self.prefix_items.len() + self.parts().count();
        steps::READ_NODE
            + steps::READ_TEXT * (texts + dependent.sum::<usize>())
            + self.choices.iter().map(|it| it.reading_steps).sum::<usize>()
            + patterns.map(|it| steps::of_pattern(&it.source)).sum::<usize>()
    }
}

/// The values of `enum`, or that of `const`.
#[derive(Clone, Debug, PartialEq)]
struct Choice {
    keyword: &'static str,
    /// As [`comparable`] writes them.
    allowed: BTreeSet<String>,
    /// The length of the longest one.
    longest: usize,
    reading_steps: usize,
}

impl Choice {
    fn new(keyword: &'static str, values: Vec<comparable::Written>) -> Self {
        let reading_steps = values.iter().map(|it| steps::READ_TEXT + it.steps).sum();
        let allowed = BTreeSet::from_iter(values.into_iter().filter_map(|it| it.text));
        let longest = allowed.iter().map(String::len).max().unwrap_or(0);
        Self { keyword, allowed, longest, reading_steps }
    }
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

impl Bound {
    fn is_for_numbers(&self) -> bool {
        BOUNDS[self.kind].1 == Measure::Number
    }
}

#[doc(hidden)]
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
        let nodes = read::nodes(field, rules)?;
        Ok(Self { has_decimals: nodes.iter().any(|it| it.is_decimal), nodes: nodes.into() })
    }

    /// The steps that reading it has taken, after its JSON was parsed.
    pub(crate) fn reading_steps(&self) -> usize {
        self.nodes.iter().map(Node::reading_steps).sum()
    }

    /// Checks the data or metadata that is called `name`, by the newest protocol. `null` counts as an object without
    /// members, which the format of transactions does not allow as metadata.
    ///
    /// # Errors
    /// The first field that does not fit, and the keyword. The text does not repeat the value.
    pub fn check(&self, value: &Value<'_>, name: &str) -> Result<(), Refusal> {
        self.check_except(value, name, &[], Protocol::NEWEST, &mut Meter::unlimited())
    }

    /// The same as [`Schema::check`] for any value: `null` is itself.
    ///
    /// # Errors
    /// As [`Schema::check`].
    pub fn check_value(&self, value: &Value<'_>, name: &str) -> Result<(), Refusal> {
        check::value(self, value, name, &[], Protocol::NEWEST, &mut Meter::unlimited())
    }

    /// The same as [`Schema::check`], but these parts of the value pass wherever any value is allowed.
    pub(super) fn check_except(
        &self,
        value: &Value<'_>,
        name: &str,
        sealed: &[&Value<'_>],
        rules: Protocol,
        meter: &mut Meter,
    ) -> Result<(), Refusal> {
        let empty = Value::Object(Vec::new());
        check::value(self, if value.is_null() { &empty } else { value }, name, sealed, rules, meter)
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

    /// The paths of the decimal strings that have keywords for numbers, which only protocol 5 applies to them.
    pub fn bounded_decimals(&self) -> Vec<String> {
        let mut open = Vec::from_iter(self.has_decimals.then(|| (Vec::new(), vec![0])));
        let mut visited = BTreeSet::new();
        let mut paths = Vec::new();
        while let Some((path, ids)) = open.pop() {
            let nodes = Vec::from_iter(self.with_parts(ids).into_iter().map(|id| &self.nodes[id]));
            if nodes.iter().any(|it| it.is_decimal) && nodes.iter().any(|it| it.limits_numbers()) {
                paths.push(path.join("."));
            }
            let mut members = BTreeMap::<&str, Vec<NodeId>>::new();
            for node in nodes {
                let named = node.properties.iter().map(|(name, id)| (name.as_str(), *id));
                let others = node.pattern_properties.iter().map(|it| it.1).chain(node.additional);
                for (name, id) in named.chain(others.map(|id| ("*", id))) {
                    members.entry(name).or_default().extend(visited.insert(id).then_some(id));
                }
            }
            let members = members.into_iter().filter(|(_, ids)| !ids.is_empty());
            open.extend(members.map(|(name, ids)| ([path.as_slice(), &[name]].concat(), ids)));
        }
        paths.sort_unstable();
        paths
    }

    /// These nodes, those that they combine, and those of their elements.
    fn with_parts(&self, mut open: Vec<NodeId>) -> BTreeSet<NodeId> {
        let mut found = BTreeSet::new();
        while let Some(id) = open.pop() {
            if found.insert(id) {
                open.extend(self.nodes[id].parts().chain(self.nodes[id].items));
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

#[cfg(test)]
mod tests;
