//! Checks a value against the nodes of a schema.
//!
//! Blocks record the first keyword that a value breaks, so the order of the keywords and the texts are part of the
//! protocol. So is the count of steps. No schema of protocol 3 can use all of them.

use std::collections::{BTreeSet, HashMap};

use super::{
    BOUNDS, Bound, Exhausted, Measure, Node, NodeId, Number, Pattern, Steps, comparable,
    pattern::Matcher,
};
use crate::{
    field::Path,
    json::{Text, Value, truncated},
    limits::{SCHEMA_DEPTH_MAX, SCHEMA_STEPS_BASE, SCHEMA_STEPS_PER_BYTE},
    refusal::{Refusal, Rule},
};

/// Reading a number takes about as long as this many other steps.
const NUMBER_STEPS: usize = 8;

pub(super) fn value(
    nodes: &[Node],
    value: &Value<'_>,
    name: &str,
    sealed: &[&Value<'_>],
) -> Result<(), Refusal> {
    if nodes.is_empty() {
        return Ok(());
    }
    let steps = Steps(SCHEMA_STEPS_BASE + SCHEMA_STEPS_PER_BYTE * size(value));
    match (Check { nodes, sealed, steps, matchers: HashMap::new(), depth: 0, is_trial: false })
        .node(0, value, &Path::Root(name))
    {
        Ok(()) => Ok(()),
        Err(Stop::Refused(refusal)) => Err(*refusal),
        Err(Stop::Unfit | Stop::Exhausted) => {
            let why = "takes too many steps to check: the schema of the class has too many alternatives, or an endless reference";
            Err(Rule::ClassSchema.at(name, why))
        }
    }
}

/// About the length of a value's JSON.
fn size(value: &Value<'_>) -> usize {
    2 + match value {
        Value::Null | Value::Bool(_) => 0,
        Value::Number(text) => text.len(),
        Value::String(text) => text.len(),
        Value::Array(elements) => elements.iter().map(size).sum(),
        Value::Object(members) => members.iter().map(|(name, it)| name.len() + size(it)).sum(),
    }
}

enum Stop {
    Refused(Box<Refusal>),
    /// The value does not fit in a trial, which needs no text.
    Unfit,
    Exhausted,
}

impl From<Exhausted> for Stop {
    fn from(Exhausted: Exhausted) -> Self {
        Self::Exhausted
    }
}

type Checked = Result<(), Stop>;

struct Check<'c> {
    nodes: &'c [Node],
    sealed: &'c [&'c Value<'c>],
    steps: Steps,
    /// The patterns that it has compiled, by their addresses.
    matchers: HashMap<usize, Matcher>,
    depth: usize,
    is_trial: bool,
}

impl Check<'_> {
    fn require(
        &self,
        holds: bool,
        path: &Path<'_>,
        keyword: &str,
        must: impl FnOnce() -> String,
    ) -> Checked {
        if holds {
            return Ok(());
        }
        Err(self.stop(path, || format!("must {} (`{keyword}` in the schema of the class)", must())))
    }

    fn stop(&self, path: &Path<'_>, why: impl FnOnce() -> String) -> Stop {
        if self.is_trial {
            Stop::Unfit
        } else {
            Stop::Refused(Rule::ClassSchema.at(path, why()).into())
        }
    }

    fn fits(&mut self, id: NodeId, value: &Value<'_>, path: &Path<'_>) -> Result<bool, Exhausted> {
        let was_trial = std::mem::replace(&mut self.is_trial, true);
        let checked = self.node(id, value, path);
        self.is_trial = was_trial;
        if matches!(checked, Err(Stop::Exhausted)) { Err(Exhausted) } else { Ok(checked.is_ok()) }
    }

    fn node(&mut self, id: NodeId, value: &Value<'_>, path: &Path<'_>) -> Checked {
        let node = &self.nodes[id];
        self.steps.take(1)?;
        if node.is_forbidden {
            return Err(self.stop(path, || "is not allowed by the schema of the class".to_owned()));
        }
        if self.sealed.iter().any(|it| std::ptr::eq(*it, value)) {
            return Ok(());
        }
        if self.depth == SCHEMA_DEPTH_MAX {
            return Err(Stop::Exhausted);
        }
        self.own_keywords(node, value, path)?;
        self.depth += 1;
        let inner = match value {
            Value::Object(members) => self.object(node, value, members, path),
            Value::Array(elements) => self.array(node, elements, path),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
        };
        let checked = inner.and_then(|()| self.combinations(node, value, path));
        self.depth -= 1;
        checked
    }

    /// The keywords that have no schema inside.
    fn own_keywords(&mut self, node: &Node, value: &Value<'_>, path: &Path<'_>) -> Checked {
        let mut number = None;
        if let Value::Number(digits) = value {
            self.steps.take(NUMBER_STEPS + size(value))?;
            let is_needed =
                !node.bounds.is_empty() || node.multiple_of.is_some() || !value.is_integer();
            number = is_needed.then(|| Number::of_json(digits));
        }
        let is_integer = number.as_ref().is_none_or(Number::is_integer);
        let has_type =
            node.types.is_empty() || node.types.iter().any(|it| has_type(value, it, is_integer));
        self.require(has_type, path, "type", || format!("be of type {}", node.types.join(" or ")))?;
        for (keyword, allowed) in &node.choices {
            let own = self.comparable(value)?;
            self.require(allowed.contains(&own), path, keyword, || {
                let all = allowed.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
                format!(
                    "be one of {}{}",
                    truncated(&all, 200),
                    if all.len() > 200 { "…" } else { "" }
                )
            })?;
        }
        for bound in &node.bounds {
            self.bound(bound, value, number.as_ref(), path)?;
        }
        if let (Some(divisor), Some(number)) = (&node.multiple_of, &number) {
            self.steps.take(64)?;
            let must = || format!("be a multiple of {}", truncated(&divisor.to_string(), 100));
            self.require(number.is_multiple_of(divisor), path, "multipleOf", must)?;
        }
        let Some(text) = value.as_str() else { return Ok(()) };
        if let Some(pattern) = &node.pattern {
            let matches = self.matches(pattern, text)?;
            self.require(matches, path, "pattern", || {
                format!("match {}", truncated(&pattern.source, 200))
            })?;
        }
        if node.is_decimal {
            self.steps.take(NUMBER_STEPS + text.len())?;
            let must = || "be a decimal number in a string, such as \"9.50\"".to_owned();
            self.require(Number::parse(text).is_some(), path, "format", must)?;
        }
        Ok(())
    }

    /// The limit on the states of a schema bounds the compiling, apart from long classes of characters.
    fn matches(&mut self, pattern: &Pattern, text: &str) -> Result<bool, Exhausted> {
        let address = std::ptr::from_ref(pattern).addr();
        self.steps.take(if self.matchers.contains_key(&address) {
            1
        } else {
            1 + pattern.source.len() / 8
        })?;
        self.matchers
            .entry(address)
            .or_insert_with(|| pattern.compile())
            .matches(text, &mut self.steps)
    }

    fn comparable(&mut self, value: &Value<'_>) -> Result<String, Exhausted> {
        self.steps.take(size(value))?;
        Ok(comparable(value))
    }

    fn bound(
        &mut self,
        bound: &Bound,
        value: &Value<'_>,
        number: Option<&Number>,
        path: &Path<'_>,
    ) -> Checked {
        let (keyword, measure, words, allowed) = BOUNDS[bound.kind];
        let (count, verb, unit) = match measure {
            Measure::Characters => {
                (value.as_str().map(|it| it.chars().count()), "have", " characters")
            }
            Measure::Elements => (value.as_array().map(<[_]>::len), "have", " elements"),
            Measure::Members => (value.as_object().map(<[_]>::len), "have", " members"),
            Measure::Number => (None, "be", ""),
        };
        self.steps.take(1 + count.unwrap_or(0) / 16)?;
        let order = match count {
            Some(count) => Some((count as u128).cmp(&bound.limit.in_units(0).unwrap_or_default())),
            None => number.filter(|_| measure == Measure::Number).map(|it| it.cmp(&bound.limit)),
        };
        let holds = order.is_none_or(|it| allowed.contains(&it));
        self.require(holds, path, keyword, || format!("{verb} {words} {}{unit}", bound.shown))
    }

    fn present(
        &mut self,
        names: &[String],
        object: &Value<'_>,
        path: &Path<'_>,
        keyword: &str,
    ) -> Checked {
        names.iter().try_for_each(|name| {
            self.steps.take(steps_for(name))?;
            let must = || "be present".to_owned();
            self.require(object.get(name).is_some(), &Path::Member(path, name), keyword, must)
        })
    }

    fn object(
        &mut self,
        node: &Node,
        object: &Value<'_>,
        members: &[(Text<'_>, Value<'_>)],
        path: &Path<'_>,
    ) -> Checked {
        self.present(&node.required, object, path, "required")?;
        let dependent = node
            .dependent_required
            .iter()
            .map(|it| &it.0)
            .chain(node.dependent_schemas.iter().map(|it| &it.0));
        self.steps.take(
            members
                .iter()
                .map(|it| &*it.0)
                .chain(dependent.map(String::as_str))
                .map(steps_for)
                .sum(),
        )?;
        for (name, member) in members {
            let (path, listed) = (Path::Member(path, name), node.properties.get(name.as_ref()));
            let mut is_additional = listed.is_none();
            listed.map_or(Ok(()), |id| self.node(*id, member, &path))?;
            for (pattern, id) in &node.pattern_properties {
                if self.matches(pattern, name)? {
                    is_additional = false;
                    self.node(*id, member, &path)?;
                }
            }
            node.additional
                .filter(|_| is_additional)
                .map_or(Ok(()), |id| self.node(id, member, &path))?;
            if let Some(id) = node.property_names {
                self.steps.take(name.len() / 16)?;
                let fits = self.fits(id, &Value::String(name.clone()), &path)?;
                self.require(fits, &path, "propertyNames", || "have another name".to_owned())?;
            }
        }
        for (_, names) in node.dependent_required.iter().filter(|(it, _)| object.get(it).is_some())
        {
            self.present(names, object, path, "dependentRequired")?;
        }
        let mut schemas = node.dependent_schemas.iter().filter(|(it, _)| object.get(it).is_some());
        schemas.try_for_each(|(_, id)| self.node(*id, object, path))
    }

    fn array(&mut self, node: &Node, elements: &[Value<'_>], path: &Path<'_>) -> Checked {
        let schemas = node.prefix_items.iter().chain(node.items.iter().cycle());
        for (index, (element, id)) in elements.iter().zip(schemas).enumerate() {
            self.node(*id, element, &Path::Element(path, index))?;
        }
        if let Some((id, least, most)) = node.contains {
            let mut count = 0;
            for element in elements {
                count += u32::from(self.fits(id, element, path)?);
            }
            let must =
                |words, limit| move || format!("have {words} {limit} elements of a certain shape");
            self.require(count >= least, path, "contains", must("at least", least))?;
            most.map_or(Ok(()), |most| {
                self.require(count <= most, path, "maxContains", must("at most", most))
            })?;
        }
        let mut seen = BTreeSet::new();
        for (index, element) in elements.iter().enumerate().take_while(|_| node.unique_items) {
            let (is_new, path) =
                (seen.insert(self.comparable(element)?), Path::Element(path, index));
            self.require(is_new, &path, "uniqueItems", || {
                "differ from the elements before it".to_owned()
            })?;
        }
        Ok(())
    }

    fn combinations(&mut self, node: &Node, value: &Value<'_>, path: &Path<'_>) -> Checked {
        node.all_of.iter().try_for_each(|id| self.node(*id, value, path))?;
        for (keyword, all, enough) in [("anyOf", &node.any_of, 1), ("oneOf", &node.one_of, 2)] {
            let mut count = 0;
            for id in all {
                count += usize::from(self.fits(*id, value, path)?);
                if count == enough {
                    break;
                }
            }
            if count == 0 && !self.is_trial {
                self.explain(all, value, path)?;
            }
            let words = if count == 0 { "one" } else { "only one" };
            let must = || format!("fit {words} of {} alternatives", all.len());
            self.require(all.is_empty() || count == 1, path, keyword, must)?;
        }
        if let Some(id) = node.not {
            let fits = self.fits(id, value, path)?;
            self.require(!fits, path, "not", || "have another value".to_owned())?;
        }
        let Some((test, then, otherwise)) = node.condition else { return Ok(()) };
        let chosen = if self.fits(test, value, path)? { then } else { otherwise };
        chosen.map_or(Ok(()), |id| self.node(id, value, path))
    }

    /// Refuses by the only alternative that has the value's type, as the model beside `null` in an optional field.
    fn explain(&mut self, alternatives: &[NodeId], value: &Value<'_>, path: &Path<'_>) -> Checked {
        let mut candidates = alternatives.iter().filter(|id| {
            let types = &self.nodes[**id].types;
            types.is_empty() || types.iter().any(|it| has_type(value, it, true))
        });
        match (candidates.next(), candidates.next()) {
            (Some(only), None) => self.node(*only, value, path),
            _ => Ok(()),
        }
    }
}

/// The steps for looking a name up.
fn steps_for(name: &str) -> usize {
    1 + name.len() / 64
}

fn has_type(value: &Value<'_>, name: &str, is_integer: bool) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
        Value::Number(_) => name == "number" || name == "integer" && is_integer,
    }
}
