//! Turns the JSON of a schema into nodes. A keyword that would not be enforced is refused, unless it only annotates.
//!
//! Blocks of protocol 3 record the kind of the first fault, so its keywords are read first, and in this order.

use std::collections::HashMap;

use super::{
    Alternatives, BOUNDS, Bound, Choice, Measure, Node, NodeId, Number, Pattern,
    comparable::{self, Written},
    steps::Steps,
};
use crate::{
    field::{Field, INTEGER_MAX},
    json::{Value, truncated},
    limits::PATTERN_STATES_MAX,
    protocol::Protocol,
    refusal::{Refusal, SchemaFault},
};

const TYPES: [&str; 7] = ["object", "array", "string", "integer", "number", "boolean", "null"];

/// The keywords of protocol 3. The last four are annotations.
#[rustfmt::skip]
const FIRST_KEYWORDS: [&str; 19] = [
    "type", "properties", "required", "additionalProperties", "items", "enum", "const", "minLength", "maxLength",
    "minItems", "maxItems", "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum",
    "title", "description", "default", "examples",
];

/// The keywords that protocol 4 adds.
#[rustfmt::skip]
const KEYWORDS: [&str; 24] = [
    "$ref", "allOf", "anyOf", "oneOf", "not", "if", "then", "else", "pattern", "multipleOf", "patternProperties",
    "propertyNames", "minProperties", "maxProperties", "dependentRequired", "dependentSchemas", "dependencies",
    "prefixItems", "additionalItems", "contains", "minContains", "maxContains", "uniqueItems", "format",
];

/// What checks nothing, beside names that begin with `x-`. The first three hold the targets of references.
#[rustfmt::skip]
const ANNOTATIONS: [&str; 17] = [
    "$defs", "definitions", "components", "$schema", "$id", "id", "$comment", "deprecated", "readOnly", "writeOnly",
    "contentEncoding", "contentMediaType", "contentSchema", "example", "discriminator", "externalDocs", "$anchor",
];

/// The values of `$schema` without scheme and `#`, each with whether its `$ref` hides the keywords beside it.
const DRAFTS: [(&str, bool); 6] = [
    ("json-schema.org/draft-04/schema", true),
    ("json-schema.org/draft-06/schema", true),
    ("json-schema.org/draft-07/schema", true),
    ("json-schema.org/draft/2019-09/schema", false),
    ("json-schema.org/draft/2020-12/schema", false),
    ("json-schema.org/schema", false),
];

/// Maximum number of elements of `required`, and of `enum` in protocol 3.
const LIST_MAX: usize = 512;

/// Maximum number of unsupported parts that a refusal names.
const NAMED_MAX: usize = 50;

pub(super) fn nodes(root: Field<'_>, rules: Protocol) -> Result<Vec<Node>, Refusal> {
    let mut reader = Reader {
        root: root.value,
        is_full: rules.has_full_schemas(),
        hides_siblings: root.value.get("$schema").and_then(draft) == Some(true),
        nodes: Vec::new(),
        ids: HashMap::new(),
        targets: Vec::new(),
        room: Steps(PATTERN_STATES_MAX),
        has_references: false,
        inner_id: None,
        unsupported: Vec::new(),
    };
    reader.node(root)?;
    while let Some((id, value, pointer)) = reader.targets.pop() {
        let name = format!("{}{}", root.path, truncated(&pointer, 100).replace('/', "."));
        reader.nodes[id] = reader.keywords(Field::root(value, &name))?;
    }
    let Reader { mut nodes, mut unsupported, inner_id, has_references, .. } = reader;
    for id in 0..nodes.len() {
        let indexed = nodes[id].alternatives.iter().map(|it| it.indexed(&nodes)).collect();
        nodes[id].alternatives = indexed;
    }
    unsupported.extend(inner_id.filter(|_| has_references));
    let all = unsupported.len();
    unsupported.truncate(NAMED_MAX);
    unsupported.extend((all > NAMED_MAX).then(|| format!("and {} more", all - NAMED_MAX)));
    let why = format_args!("has what Cairn does not support: {}", unsupported.join("; "));
    if all == 0 { Ok(nodes) } else { Err(root.fault(SchemaFault::Unknown, why)) }
}

fn draft(name: &Value<'_>) -> Option<bool> {
    let name = name.as_str()?.split_once("://")?.1.trim_end_matches('#');
    DRAFTS.iter().find(|(known, _)| *known == name).map(|(_, hides)| *hides)
}

struct Reader<'r> {
    root: &'r Value<'r>,
    /// Whether it has the keywords of protocol 4.
    is_full: bool,
    hides_siblings: bool,
    nodes: Vec<Node>,
    /// The node of each value, by the value's address.
    ids: HashMap<usize, NodeId>,
    /// The targets of references that are not read yet, each with its pointer.
    targets: Vec<(NodeId, &'r Value<'r>, String)>,
    room: Steps,
    has_references: bool,
    /// An `$id` below the root changes what references mean.
    inner_id: Option<String>,
    unsupported: Vec<String>,
}

impl Reader<'_> {
    /// The node of a value, and whether it is new.
    fn id_of(&mut self, value: &Value<'_>) -> (NodeId, bool) {
        let next = self.nodes.len();
        // A node takes far more memory than `{}` takes text, so all schemas without keywords share two.
        let key = match value.as_object() {
            Some([]) => 1,
            _ if matches!(value, Value::Bool(_)) => usize::from(*value == Value::Bool(true)),
            Some(_) | None => std::ptr::from_ref(value).addr(),
        };
        let id = *self.ids.entry(key).or_insert(next);
        self.nodes.extend((id == next).then(Node::default));
        (id, id == next)
    }

    fn node(&mut self, field: Field<'_>) -> Result<NodeId, Refusal> {
        let (id, is_new) = self.id_of(field.value);
        if is_new {
            self.nodes[id] = self.keywords(field)?;
        }
        Ok(id)
    }

    fn optional(&mut self, field: Field<'_>, keyword: &str) -> Result<Option<NodeId>, Refusal> {
        field.optional(keyword, |it| self.node(it))
    }

    fn list(&mut self, field: Field<'_>, keyword: &str) -> Result<Vec<NodeId>, Refusal> {
        let Some(list) = field.get(keyword) else { return Ok(Vec::new()) };
        let Some([_, ..]) = list.value.as_array() else {
            return Err(list.must_be("an array of at least one schema"));
        };
        list.elements(usize::MAX)?.map(|it| self.node(it)).collect()
    }

    fn named(&mut self, field: Field<'_>, keyword: &str) -> Result<Vec<(String, NodeId)>, Refusal> {
        let Some(all) = field.get(keyword) else { return Ok(Vec::new()) };
        all.members()?.map(|(name, it)| Ok((name.to_owned(), self.node(it)?))).collect()
    }

    fn keywords(&mut self, field: Field<'_>) -> Result<Node, Refusal> {
        if let Value::Bool(is_allowed) = field.value {
            return Ok(Node { is_forbidden: !is_allowed, ..Node::default() });
        }
        if !self.is_full {
            field.only(&FIRST_KEYWORDS)?;
            return self.first_keywords(field);
        }
        let target = field.optional("$ref", |it| self.reference(it))?;
        if let Some(target) = target.filter(|_| self.hides_siblings) {
            return Ok(Node { all_of: Vec::from_iter(target), ..Node::default() });
        }
        self.check_names(field)?;
        let mut node = self.first_keywords(field)?;
        self.add_object_keywords(field, &mut node)?;
        self.add_array_keywords(field, &mut node)?;
        node.pattern = field.optional("pattern", |it| Ok(self.pattern(&it.text()?, it)))?.flatten();
        node.multiple_of = field.optional("multipleOf", divisor)?;
        node.is_decimal = field.value.get("format").and_then(Value::as_str) == Some("decimal");
        node.all_of = target.flatten().into_iter().chain(self.list(field, "allOf")?).collect();
        for (keyword, is_exclusive) in [("anyOf", false), ("oneOf", true)] {
            let all = self.list(field, keyword)?;
            if !all.is_empty() {
                node.alternatives.push(Alternatives { is_exclusive, all, ..Default::default() });
            }
        }
        node.not = self.optional(field, "not")?;
        if let Some(test) = self.optional(field, "if")? {
            node.condition =
                Some((test, self.optional(field, "then")?, self.optional(field, "else")?));
        }
        Ok(node)
    }

    fn check_names(&mut self, field: Field<'_>) -> Result<(), Refusal> {
        for (name, member) in field.members()? {
            let lists = [&FIRST_KEYWORDS[..], &KEYWORDS, &ANNOTATIONS];
            if !name.starts_with("x-") && !lists.iter().any(|it| it.contains(&name)) {
                self.unsupported.push(format!("the keyword `{}`", member.path));
            } else if name == "$schema" && draft(member.value).is_none() {
                self.unsupported.push(format!("a dialect of its own in `{}`", member.path));
            }
        }
        self.note_id(field.value, &field.path);
        Ok(())
    }

    fn note_id(&mut self, schema: &Value<'_>, path: &dyn std::fmt::Display) {
        let id = schema.get("$id").or(schema.get("id").filter(|_| self.hides_siblings));
        if id.and_then(Value::as_str).is_some_and(|it| !it.starts_with('#'))
            && !std::ptr::eq(schema, self.root)
        {
            self.inner_id = Some(format!("references together with an `$id` in `{path}`"));
        }
    }

    fn first_keywords(&mut self, field: Field<'_>) -> Result<Node, Refusal> {
        let properties = self.named(field, "properties")?.into_iter().collect();
        let required = field.optional("required", |it| self.names(it))?.unwrap_or_default();
        let listed = field.optional("enum", |it| {
            if self.is_full {
                it.elements(usize::MAX)?.map(|it| self.choice(it)).collect()
            } else {
                it.list(LIST_MAX, |it| self.choice(it))
            }
        })?;
        let constant = field.optional("const", |it| Ok(vec![self.choice(it)?]))?;
        let choices = [("enum", listed), ("const", constant)].into_iter();
        let choices = choices.filter_map(|(keyword, it)| Some(Choice::new(keyword, it?)));
        let bounds = self.bounds(field)?;
        let types = field.optional("type", types)?.unwrap_or_default();
        let additional = self.optional(field, "additionalProperties")?;
        // Before draft 2020-12, a list in `items` is what `prefixItems` is now.
        let is_list =
            self.is_full && field.get("items").is_some_and(|it| it.value.as_array().is_some());
        let items = self.optional(field, if is_list { "additionalItems" } else { "items" })?;
        let prefix_items = self.list(field, if is_list { "items" } else { "prefixItems" })?;
        let choices = choices.collect();
        Ok(Node {
            types,
            choices,
            bounds,
            properties,
            additional,
            required,
            prefix_items,
            items,
            ..Node::default()
        })
    }

    fn names(&self, list: Field<'_>) -> Result<Vec<String>, Refusal> {
        if self.is_full {
            list.elements(LIST_MAX)?.map(|it| it.text()).collect()
        } else {
            list.list(LIST_MAX, |it| it.text())
        }
    }

    fn choice(&self, field: Field<'_>) -> Result<Written, Refusal> {
        let is_scalar = matches!(field.value, Value::Null | Value::Bool(_) | Value::String(_));
        if self.is_full || is_scalar || small_number(field.value).is_some() {
            return Ok(comparable::within(field.value, usize::MAX));
        }
        Err(field.must_be("a string, true, false, null, or a number between -2^53 and 2^53"))
    }

    fn bounds(&self, field: Field<'_>) -> Result<Vec<Bound>, Refusal> {
        let mut bounds = Vec::new();
        for (kind, (keyword, measure, ..)) in BOUNDS.into_iter().enumerate() {
            let Some(mut given) = field.get(keyword) else { continue };
            // Draft 4 makes `minimum` or `maximum` exclusive by `true`.
            if let (true, Value::Bool(is_on), Some(side)) =
                (self.is_full, given.value, keyword.strip_prefix("exclusive"))
            {
                let limit = field.get(if side == "Minimum" { "minimum" } else { "maximum" });
                let Some(limit) = limit.filter(|_| *is_on) else { continue };
                given = limit;
            }
            let (limit, shown) = match (measure, given.value, small_number(given.value)) {
                (Measure::Number, Value::Number(it), Some(small)) => {
                    (Number::of_json(it), small.to_string())
                }
                (Measure::Number, Value::Number(it), None) if self.is_full => {
                    (Number::of_json(it), truncated(it, 100).to_owned())
                }
                (Measure::Number, ..) if self.is_full => return Err(given.must_be("a number")),
                (Measure::Number, ..) => {
                    return Err(given.must_be("a number between -2^53 and 2^53"));
                }
                _ => self.count(given).map(|it| (Number::of_count(it as usize), it.to_string()))?,
            };
            bounds.push(Bound { kind, limit, shown });
        }
        Ok(bounds)
    }

    /// A count of characters, elements or members. No value has more of them than the greatest result.
    fn count(&self, field: Field<'_>) -> Result<u32, Refusal> {
        if let (true, Value::Number(digits)) = (self.is_full, field.value)
            && let Some(count) = Number::of_json(digits).in_units(0)
        {
            return Ok(count.try_into().unwrap_or(u32::MAX));
        }
        field.integer(0..=u32::MAX)
    }

    fn add_object_keywords(&mut self, field: Field<'_>, node: &mut Node) -> Result<(), Refusal> {
        for (source, id) in self.named(field, "patternProperties")? {
            let pattern = self.pattern(&source, field.required("patternProperties")?);
            node.pattern_properties.extend(pattern.map(|it| (it, id)));
        }
        node.property_names = self.optional(field, "propertyNames")?;
        node.dependent_schemas = self.named(field, "dependentSchemas")?;
        for keyword in ["dependentRequired", "dependencies"] {
            let Some(all) = field.get(keyword) else { continue };
            for (name, it) in all.members()? {
                if keyword == "dependencies" && it.value.as_array().is_none() {
                    node.dependent_schemas.push((name.to_owned(), self.node(it)?))
                } else {
                    node.dependent_required.push((name.to_owned(), self.names(it)?))
                }
            }
        }
        Ok(())
    }

    fn add_array_keywords(&mut self, field: Field<'_>, node: &mut Node) -> Result<(), Refusal> {
        node.unique_items = field.flag("uniqueItems")?;
        let least = field.optional("minContains", |it| self.count(it))?.unwrap_or(1);
        let most = field.optional("maxContains", |it| self.count(it))?;
        node.contains = self.optional(field, "contains")?.map(|it| (it, least, most));
        Ok(())
    }

    fn pattern(&mut self, source: &str, at: Field<'_>) -> Option<Pattern> {
        let compiled = Pattern::read(source, &mut self.room);
        compiled
            .map_err(|what| {
                self.unsupported.push(format!("a pattern with {what} in `{}`", at.path))
            })
            .ok()
    }

    fn reference(&mut self, field: Field<'_>) -> Result<Option<NodeId>, Refusal> {
        self.has_references = true;
        let text = field.text()?;
        let own = self.root.get("$id").and_then(Value::as_str).unwrap_or_default();
        let (file, fragment) = text.split_once('#').unwrap_or((&text, ""));
        let is_local = file.is_empty() || file == own.trim_end_matches('#');
        if !is_local || !(fragment.is_empty() || fragment.starts_with('/')) {
            let what = if is_local { "an anchor" } else { "another file" };
            self.unsupported.push(format!("a reference to {what} in `{}`", field.path));
            return Ok(None);
        }
        let missing =
            || field.must_be("a pointer to a part of this schema, such as `#/$defs/Address`");
        let pointer = percent_decoded(fragment).ok_or_else(missing)?;
        let mut value = self.root;
        for token in pointer.split('/').skip(1) {
            self.note_id(value, &field.path);
            let element = || value.as_array()?.get(token.parse::<usize>().ok()?);
            let member = value.get(&token.replace("~1", "/").replace("~0", "~"));
            value = member.or_else(element).ok_or_else(missing)?;
        }
        let (id, is_new) = self.id_of(value);
        self.targets.extend(is_new.then_some((id, value, pointer)));
        Ok(Some(id))
    }
}

fn percent_decoded(text: &str) -> Option<String> {
    let mut pieces = text.split('%');
    let mut bytes = Vec::from(pieces.next()?);
    for piece in pieces {
        let (code, rest) = piece.split_at_checked(2)?;
        bytes.extend(hex::decode(code).ok()?.into_iter().chain(rest.bytes()));
    }
    String::from_utf8(bytes).ok()
}

/// A number that protocol 3 allows in a schema.
fn small_number(value: &Value<'_>) -> Option<f64> {
    let Value::Number(digits) = value else { return None };
    digits.parse().ok().filter(|it: &f64| it.abs() <= INTEGER_MAX as f64)
}

fn divisor(field: Field<'_>) -> Result<Number, Refusal> {
    let number = if let Value::Number(it) = field.value { Some(Number::of_json(it)) } else { None };
    let number = number.filter(|it| it.is_positive() && it.precision() <= 18);
    number.ok_or_else(|| field.must_be("a positive number of at most 18 significant digits"))
}

fn types(field: Field<'_>) -> Result<Vec<&'static str>, Refusal> {
    let one = |field: Field<'_>| {
        let known = TYPES.into_iter().find(|name| field.value.as_str() == Some(name));
        known.ok_or_else(|| field.must_be(format_args!("one of {}", TYPES.join(", "))))
    };
    match field.value.as_array() {
        Some([_, ..]) => field.list(TYPES.len(), one),
        Some([]) | None => Ok(vec![one(field)?]),
    }
}
