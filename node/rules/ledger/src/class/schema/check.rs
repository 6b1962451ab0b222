//! Checks a value against the nodes of a schema.
//!
//! Blocks record the first keyword that a value breaks, so the order of the keywords and the texts are part of the
//! protocol. So are both counts of steps. No schema of protocol 3 can use all of the former ones.

mod decimals;

use std::collections::{BTreeSet, HashMap};

use super::{
    Alternatives, BOUNDS, Bound, Choice, Measure, Node, NodeId, Number, Pattern, Schema,
    comparable,
    pattern::Matcher,
    steps::{self, Budget, Exhausted, Steps},
};
use crate::{
    field::Path,
    json::{Text, Value, truncated},
    limits::{SCHEMA_DEPTH_MAX, SCHEMA_STEPS_BASE, SCHEMA_STEPS_MAX, SCHEMA_STEPS_PER_BYTE},
    protocol::Protocol,
    refusal::{Refusal, Rule},
    work::Meter,
};

/// The former steps for reading a number.
const FORMER_NUMBER_STEPS: usize = 8;

/// A refusal lists so many bytes of the allowed values.
const LISTED_BYTES_MAX: usize = 200;

pub(super) fn value(
    schema: &Schema,
    value: &Value<'_>,
    name: &str,
    sealed: &[&Value<'_>],
    rules: Protocol,
    meter: &mut Meter,
) -> Result<(), Refusal> {
    if schema.nodes.is_empty() {
        return Ok(());
    }
    let size = size(value);
    // The caller has parsed the value for this check.
    meter.add(size);
    let former = (!rules.bounds_work()).then_some(SCHEMA_STEPS_BASE + SCHEMA_STEPS_PER_BYTE * size);
    let most = if former.is_some() { usize::MAX } else { SCHEMA_STEPS_MAX };
    let granted = meter.steps_to_exceed().min(most);
    let mut check = Check {
        nodes: &schema.nodes,
        sealed,
        budget: Budget { steps: Steps(granted), former: former.map(Steps) },
        bounds_decimals: schema.has_decimals && rules.bounds_decimal_strings(),
        matchers: HashMap::new(),
        depth: 0,
        is_trial: false,
    };
    let checked = check.node(0, value, &Path::Root(name));
    meter.add(granted - check.budget.steps.0);
    match checked {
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
    budget: Budget,
    /// Whether the keywords for numbers apply to any string.
    bounds_decimals: bool,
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
        self.budget.take_former(1)?;
        self.budget.take(steps::NODE + self.sealed.len() / 8 + node.types.len() / 2)?;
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
            self.budget.take_former(FORMER_NUMBER_STEPS + size(value))?;
            let is_needed =
                !node.bounds.is_empty() || node.multiple_of.is_some() || !value.is_integer();
            self.budget.take(if is_needed {
                steps::of_number(digits)
            } else {
                digits.len() / 4
            })?;
            number = is_needed.then(|| Number::of_json(digits));
        }
        let is_integer = number.as_ref().is_none_or(Number::is_integer);
        let has_type =
            node.types.is_empty() || node.types.iter().any(|it| has_type(value, it, is_integer));
        self.require(has_type, path, "type", || format!("be of type {}", node.types.join(" or ")))?;
        for choice in &node.choices {
            self.choice(choice, value, path)?;
        }
        if self.bounds_decimals && number.is_none() && node.limits_numbers() {
            number = self.decimal(node, value, path)?;
        }
        for bound in &node.bounds {
            self.bound(bound, value, number.as_ref(), path)?;
        }
        if let Some(number) = &number {
            self.multiple(node, number, path)?;
        }
        let Some(text) = value.as_str() else { return Ok(()) };
        if let Some(pattern) = &node.pattern {
            let matches = self.matches(pattern, text)?;
            self.require(matches, path, "pattern", || {
                format!("match {}", truncated(&pattern.source, 200))
            })?;
        }
        if node.is_decimal {
            self.budget.take_former(FORMER_NUMBER_STEPS + text.len())?;
            self.budget.take(steps::of_decimal(text))?;
            let must = || "be a decimal number in a string, such as \"9.50\"".to_owned();
            self.require(Number::parse(text).is_some(), path, "format", must)?;
        }
        Ok(())
    }

    fn matches(&mut self, pattern: &Pattern, text: &str) -> Result<bool, Exhausted> {
        let address = std::ptr::from_ref(pattern).addr();
        self.budget.take_former(1)?;
        self.budget.take(steps::ALLOCATION)?;
        if !self.matchers.contains_key(&address) {
            self.budget.take_former(pattern.source.len() / 8)?;
            self.budget.take(steps::of_pattern(&pattern.source) + pattern.states)?;
        }
        self.matchers
            .entry(address)
            .or_insert_with(|| pattern.compile())
            .matches(text, &mut self.budget)
    }

    /// The text by which a value is searched among so many others. `None` if it is longer than their longest.
    fn comparable(
        &mut self,
        value: &Value<'_>,
        among: usize,
        longest: usize,
    ) -> Result<Option<String>, Exhausted> {
        if !self.budget.may_skip() {
            let size = size(value);
            self.budget.take_former(size)?;
            self.budget.take(size / 8)?;
        }
        let written = comparable::within(value, longest);
        let search = written.text.as_ref().map_or(0, |it| steps::of_search(it, among));
        self.budget.take(written.steps + search)?;
        Ok(written.text)
    }

    fn choice(&mut self, choice: &Choice, value: &Value<'_>, path: &Path<'_>) -> Checked {
        let Choice { keyword, allowed, longest, .. } = choice;
        let own = self.comparable(value, allowed.len(), *longest)?;
        self.require(own.is_some_and(|it| allowed.contains(&it)), path, keyword, || {
            // Each has a byte at least, and one that is cut here stays too long.
            let first = allowed.iter().take(LISTED_BYTES_MAX);
            let all =
                Vec::from_iter(first.map(|it| truncated(it, 2 * LISTED_BYTES_MAX))).join(", ");
            let rest = if all.len() > LISTED_BYTES_MAX { "…" } else { "" };
            format!("be one of {}{rest}", truncated(&all, LISTED_BYTES_MAX))
        })
    }

    fn multiple(&mut self, node: &Node, number: &Number, path: &Path<'_>) -> Checked {
        let Some(divisor) = &node.multiple_of else { return Ok(()) };
        self.budget.take_former(64)?;
        self.budget.take(steps::of_division(number.digits_to_divide(divisor)))?;
        let must = || format!("be a multiple of {}", truncated(&divisor.to_string(), 100));
        self.require(number.is_multiple_of(divisor), path, "multipleOf", must)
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
        self.budget.take_former(1 + count.unwrap_or(0) / 16)?;
        let bytes = value.as_str().map_or(0, str::len) + number.map_or(0, Number::precision);
        self.budget.take(3 + bytes / 64)?;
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
            self.budget.take_former(former_steps_for(name))?;
            self.budget.take(steps::of_search(name, object.as_object().map_or(0, <[_]>::len)))?;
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
        let required = node.dependent_required.iter().map(|it| &it.0);
        for name in required.chain(node.dependent_schemas.iter().map(|it| &it.0)) {
            self.budget.take_former(former_steps_for(name))?;
            self.budget.take(steps::of_search(name, members.len()))?;
        }
        if !self.budget.may_skip() {
            self.budget.take_former(members.iter().map(|it| former_steps_for(&it.0)).sum())?;
            self.budget.take(members.len() / 4)?;
        }
        for (name, member) in members {
            self.budget.take(steps::of_search(name, node.properties.len()))?;
            let path = Path::Member(path, name);
            let listed = node.properties.get(name.as_ref());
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
                self.budget.take_former(name.len() / 16)?;
                self.budget.take(steps::ALLOCATION + name.len() / 64)?;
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
            for (index, element) in elements.iter().enumerate() {
                count += u32::from(self.fits(id, element, &Path::Element(path, index))?);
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
            self.budget.take(2 * steps::ALLOCATION)?;
            let is_new = seen.insert(self.comparable(element, index, usize::MAX)?);
            self.require(is_new, &Path::Element(path, index), "uniqueItems", || {
                "differ from the elements before it".to_owned()
            })?;
        }
        Ok(())
    }

    fn combinations(&mut self, node: &Node, value: &Value<'_>, path: &Path<'_>) -> Checked {
        node.all_of.iter().try_for_each(|id| self.node(*id, value, path))?;
        for alternatives in &node.alternatives {
            self.alternatives(alternatives, value, path)?;
            if self.bounds_decimals && !alternatives.of_numbers.is_empty() {
                self.bounds_of_alternatives(node, &alternatives.of_numbers, value, path)?;
            }
        }
        if let Some(id) = node.not {
            let fits = self.fits(id, value, path)?;
            self.require(!fits, path, "not", || "have another value".to_owned())?;
        }
        let Some((test, then, otherwise)) = node.condition else { return Ok(()) };
        let chosen = if self.fits(test, value, path)? { then } else { otherwise };
        chosen.map_or(Ok(()), |id| self.node(id, value, path))
    }

    fn alternatives(
        &mut self,
        alternatives: &Alternatives,
        value: &Value<'_>,
        path: &Path<'_>,
    ) -> Checked {
        let Alternatives { is_exclusive, all, by_constant, longest, others, .. } = alternatives;
        let mut possible = [all.as_slice(), &[]];
        if self.budget.may_skip() && !by_constant.is_empty() {
            let own = self.comparable(value, by_constant.len(), *longest)?;
            let equal = own.and_then(|it| by_constant.get(&it));
            possible = [equal.map(Vec::as_slice).unwrap_or_default(), others];
        }
        let enough = if *is_exclusive { 2 } else { 1 };
        let mut count = 0;
        for id in possible.into_iter().flatten() {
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
        self.require(count == 1, path, alternatives.keyword(), must)
    }

    /// Refuses by the only alternative that has the value's type, as the model beside `null` in an optional field.
    fn explain(&mut self, alternatives: &[NodeId], value: &Value<'_>, path: &Path<'_>) -> Checked {
        self.budget.take(2 * alternatives.len())?;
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

/// The former steps for looking a name up.
fn former_steps_for(name: &str) -> usize {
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
