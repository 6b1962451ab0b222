//! Checks a value against the nodes of a schema.
//!
//! Blocks record the first keyword that a value breaks, so the order of the keywords and the texts are part of the
//! protocol. So are the two counts of steps that [`Budget`] keeps: the *former* count decides the verdict before
//! protocol 5, and the other one from then on. No schema of protocol 3 can exhaust the former count.
//!
//! The numbers in the calls of `take` and `take_former` are prices in steps, like those in the module [`steps`].
//! Changing one can change a verdict.

mod decimals;

use std::collections::{BTreeSet, HashMap};

use super::{
    Alternatives, Bound, BoundKeyword, Choice, Conditional, Contains, Measure, Node, NodeId,
    Number, Pattern, ROOT, Schema, comparable,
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

/// Checks the value that is called `name`, and adds the steps to `meter`. Its `sealed` parts fit every schema but
/// `false`.
pub(super) fn check_value(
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
    // In every protocol the check also stops once it has exceeded the meter. The refusal is then no outcome, because
    // the caller discards all results of an exceeded meter: see the module `work`.
    let budget = if rules.bounds_work() {
        Budget {
            steps: Steps { remaining: meter.steps_to_exceed().min(SCHEMA_STEPS_MAX) },
            former: None,
        }
    } else {
        let former = Steps { remaining: SCHEMA_STEPS_BASE + SCHEMA_STEPS_PER_BYTE * size };
        Budget { steps: Steps { remaining: meter.steps_to_exceed() }, former: Some(former) }
    };
    let granted = budget.steps.remaining;
    let mut check = SchemaCheck {
        nodes: &schema.nodes,
        sealed,
        budget,
        bounds_decimals: schema.has_decimals && rules.bounds_decimal_strings(),
        matchers: HashMap::new(),
        depth: 0,
        is_trial: false,
    };
    let checked = check.check_node(ROOT, value, &Path::Root(name));
    meter.add(granted - check.budget.steps.remaining);
    match checked {
        Ok(()) => Ok(()),
        Err(Stop::Refused(refusal)) => Err(*refusal),
        // `Unfit` does not occur here, because the check of the root is no trial.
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
        Value::Object(members) => {
            members.iter().map(|(name, member)| name.len() + size(member)).sum()
        }
    }
}

/// Why a check ends early.
enum Stop {
    /// The value does not fit.
    Refused(Box<Refusal>),
    /// The value does not fit in a trial, which needs no text.
    Unfit,
    /// The steps or the depth are used up.
    Exhausted,
}

impl From<Exhausted> for Stop {
    fn from(Exhausted: Exhausted) -> Self {
        Self::Exhausted
    }
}

type Checked = Result<(), Stop>;

/// The state of one check of a value against a schema.
struct SchemaCheck<'c> {
    nodes: &'c [Node],
    sealed: &'c [&'c Value<'c>],
    budget: Budget,
    /// Whether the keywords for numbers also apply to decimal strings: from protocol 5 on, if the schema declares any.
    bounds_decimals: bool,
    /// The patterns that it has compiled, by their addresses.
    matchers: HashMap<usize, Matcher>,
    depth: usize,
    /// Whether the result only decides another keyword, as within `anyOf`, `not` or `if`.
    is_trial: bool,
}

impl SchemaCheck<'_> {
    /// Fails unless `holds`. `must` writes what the value must do by `keyword`.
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
        Err(self.fail(path, || format!("must {} (`{keyword}` in the schema of the class)", must())))
    }

    fn fail(&self, path: &Path<'_>, why: impl FnOnce() -> String) -> Stop {
        if self.is_trial {
            Stop::Unfit
        } else {
            Stop::Refused(Rule::ClassSchema.at(path, why()).into())
        }
    }

    /// Checks a value as a trial, and returns whether it fits.
    fn fits(&mut self, id: NodeId, value: &Value<'_>, path: &Path<'_>) -> Result<bool, Exhausted> {
        let was_trial = std::mem::replace(&mut self.is_trial, true);
        let checked = self.check_node(id, value, path);
        self.is_trial = was_trial;
        match checked {
            Ok(()) => Ok(true),
            Err(Stop::Refused(_) | Stop::Unfit) => Ok(false),
            Err(Stop::Exhausted) => Err(Exhausted),
        }
    }

    fn check_node(&mut self, id: NodeId, value: &Value<'_>, path: &Path<'_>) -> Checked {
        let node = &self.nodes[id];
        self.budget.take_former(1)?;
        self.budget.take(steps::NODE + self.sealed.len() / 8 + node.types.len() / 2)?;
        if node.is_forbidden {
            return Err(self.fail(path, || "is not allowed by the schema of the class".to_owned()));
        }
        if self.sealed.iter().any(|envelope| std::ptr::eq(*envelope, value)) {
            return Ok(());
        }
        if self.depth == SCHEMA_DEPTH_MAX {
            return Err(Stop::Exhausted);
        }
        self.check_own_keywords(node, value, path)?;
        self.depth += 1;
        let inner = match value {
            Value::Object(members) => self.check_object(node, value, members, path),
            Value::Array(elements) => self.check_array(node, elements, path),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
        };
        let checked = inner.and_then(|()| self.check_combinations(node, value, path));
        self.depth -= 1;
        checked
    }

    /// Checks the keywords that have no schema inside.
    fn check_own_keywords(&mut self, node: &Node, value: &Value<'_>, path: &Path<'_>) -> Checked {
        let mut number = self.read_number(node, value)?;
        // A number that was not read is an integer.
        let is_integer = number.as_ref().is_none_or(Number::is_integer);
        self.require(allows_type(node, value, is_integer), path, "type", || {
            format!("be of type {}", node.types.join(" or "))
        })?;
        for choice in &node.choices {
            self.check_choice(choice, value, path)?;
        }
        if self.bounds_decimals && number.is_none() && node.limits_numbers() {
            number = self.read_decimal(node, value, path)?;
        }
        for bound in &node.bounds {
            self.check_bound(bound, value, number.as_ref(), path)?;
        }
        if let Some(number) = &number {
            self.check_multiple(node, number, path)?;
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

    /// Reads a JSON number. `None` for any other value, and for an integer whose value the node does not need.
    fn read_number(&mut self, node: &Node, value: &Value<'_>) -> Result<Option<Number>, Exhausted> {
        let Value::Number(digits) = value else { return Ok(None) };
        self.budget.take_former(FORMER_NUMBER_STEPS + size(value))?;
        if node.bounds.is_empty() && node.multiple_of.is_none() && value.is_integer() {
            self.budget.take(digits.len() / 4)?;
            return Ok(None);
        }
        self.budget.take(steps::of_number(digits))?;
        Ok(Some(Number::of_json(digits)))
    }

    /// Matches a pattern, and compiles it at its first use in this check.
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
    fn comparable_text(
        &mut self,
        value: &Value<'_>,
        among: usize,
        longest: usize,
    ) -> Result<Option<String>, Exhausted> {
        // The former count charges for the whole value, however little of it is written. The call of `take` pays for
        // computing that size.
        if !self.budget.may_skip() {
            let size = size(value);
            self.budget.take_former(size)?;
            self.budget.take(size / 8)?;
        }
        let written = comparable::write(value, longest);
        let search = written.text.as_ref().map_or(0, |text| steps::of_search(text, among));
        self.budget.take(written.steps + search)?;
        Ok(written.text)
    }

    fn check_choice(&mut self, choice: &Choice, value: &Value<'_>, path: &Path<'_>) -> Checked {
        let Choice { keyword, allowed, longest, .. } = choice;
        let text = self.comparable_text(value, allowed.len(), *longest)?;
        let is_allowed = text.is_some_and(|text| allowed.contains(&text));
        self.require(is_allowed, path, keyword, || format!("be one of {}", list_values(allowed)))
    }

    fn check_multiple(&mut self, node: &Node, number: &Number, path: &Path<'_>) -> Checked {
        let Some(divisor) = &node.multiple_of else { return Ok(()) };
        self.budget.take_former(64)?;
        self.budget.take(steps::of_division(number.digits_to_divide(divisor)))?;
        let must = || format!("be a multiple of {}", truncated(&divisor.to_string(), 100));
        self.require(number.is_multiple_of(divisor), path, "multipleOf", must)
    }

    fn check_bound(
        &mut self,
        bound: &Bound,
        value: &Value<'_>,
        number: Option<&Number>,
        path: &Path<'_>,
    ) -> Checked {
        let BoundKeyword { name, measure, words, allowed } = *bound.keyword;
        let count = match measure {
            Measure::Characters => value.as_str().map(|text| text.chars().count()),
            Measure::Elements => value.as_array().map(<[_]>::len),
            Measure::Members => value.as_object().map(<[_]>::len),
            Measure::Number => None,
        };
        self.budget.take_former(1 + count.unwrap_or(0) / 16)?;
        let bytes = value.as_str().map_or(0, str::len) + number.map_or(0, Number::precision);
        self.budget.take(3 + bytes / 64)?;
        let order = if let Some(count) = count {
            // The limit of a count was read as a `u32`, so `in_units` does not fail.
            (count as u128).cmp(&bound.limit.in_units(0).unwrap_or_default())
        } else if measure == Measure::Number
            && let Some(number) = number
        {
            number.cmp(&bound.limit)
        } else {
            // A bound does not apply to values of other types.
            return Ok(());
        };
        let limit = &bound.limit_text;
        self.require(allowed.contains(&order), path, name, || match measure {
            Measure::Characters => format!("have {words} {limit} characters"),
            Measure::Elements => format!("have {words} {limit} elements"),
            Measure::Members => format!("have {words} {limit} members"),
            Measure::Number => format!("be {words} {limit}"),
        })
    }

    /// Checks that an object has the members that `keyword` demands.
    fn check_present(
        &mut self,
        names: &[String],
        object: &Value<'_>,
        path: &Path<'_>,
        keyword: &str,
    ) -> Checked {
        for name in names {
            self.budget.take_former(former_steps_for(name))?;
            self.budget.take(steps::of_search(name, object.as_object().map_or(0, <[_]>::len)))?;
            let must = || "be present".to_owned();
            self.require(object.get(name).is_some(), &Path::Member(path, name), keyword, must)?;
        }
        Ok(())
    }

    fn check_object(
        &mut self,
        node: &Node,
        object: &Value<'_>,
        members: &[(Text<'_>, Value<'_>)],
        path: &Path<'_>,
    ) -> Checked {
        self.check_present(&node.required, object, path, "required")?;
        // These steps pay for the lookups of the dependencies at the end.
        let dependent_names = node.dependent_required.iter().map(|(name, _)| name);
        for name in dependent_names.chain(node.dependent_schemas.iter().map(|(name, _)| name)) {
            self.budget.take_former(former_steps_for(name))?;
            self.budget.take(steps::of_search(name, members.len()))?;
        }
        // The former count charges for all names at once. The call of `take` pays for computing that sum.
        if !self.budget.may_skip() {
            self.budget
                .take_former(members.iter().map(|(name, _)| former_steps_for(name)).sum())?;
            self.budget.take(members.len() / 4)?;
        }
        for (name, member) in members {
            self.check_member(node, name, member, &Path::Member(path, name))?;
        }
        for (name, required) in &node.dependent_required {
            if object.get(name).is_some() {
                self.check_present(required, object, path, "dependentRequired")?;
            }
        }
        for (name, id) in &node.dependent_schemas {
            if object.get(name).is_some() {
                self.check_node(*id, object, path)?;
            }
        }
        Ok(())
    }

    /// Checks one member of an object whose schema is `node`. `path` is that of the member.
    fn check_member(
        &mut self,
        node: &Node,
        name: &Text<'_>,
        member: &Value<'_>,
        path: &Path<'_>,
    ) -> Checked {
        self.budget.take(steps::of_search(name, node.properties.len()))?;
        let mut is_additional = true;
        if let Some(id) = node.properties.get(name.as_ref()) {
            is_additional = false;
            self.check_node(*id, member, path)?;
        }
        for (pattern, id) in &node.pattern_properties {
            if self.matches(pattern, name)? {
                is_additional = false;
                self.check_node(*id, member, path)?;
            }
        }
        if is_additional && let Some(id) = node.additional {
            self.check_node(id, member, path)?;
        }
        if let Some(id) = node.property_names {
            self.budget.take_former(name.len() / 16)?;
            self.budget.take(steps::ALLOCATION + name.len() / 64)?;
            let fits = self.fits(id, &Value::String(name.clone()), path)?;
            self.require(fits, path, "propertyNames", || "have another name".to_owned())?;
        }
        Ok(())
    }

    fn check_array(&mut self, node: &Node, elements: &[Value<'_>], path: &Path<'_>) -> Checked {
        let schemas = node.prefix_items.iter().chain(node.items.iter().cycle());
        for (index, (element, id)) in elements.iter().zip(schemas).enumerate() {
            self.check_node(*id, element, &Path::Element(path, index))?;
        }
        if let Some(contains) = node.contains {
            self.check_contains(contains, elements, path)?;
        }
        if node.unique_items {
            self.check_unique_items(elements, path)?;
        }
        Ok(())
    }

    fn check_contains(
        &mut self,
        contains: Contains,
        elements: &[Value<'_>],
        path: &Path<'_>,
    ) -> Checked {
        let Contains { schema, min, max } = contains;
        let mut count = 0;
        for (index, element) in elements.iter().enumerate() {
            count += u32::from(self.fits(schema, element, &Path::Element(path, index))?);
        }
        let must = || format!("have at least {min} elements of a certain shape");
        self.require(count >= min, path, "contains", must)?;
        let Some(max) = max else { return Ok(()) };
        let must = || format!("have at most {max} elements of a certain shape");
        self.require(count <= max, path, "maxContains", must)
    }

    fn check_unique_items(&mut self, elements: &[Value<'_>], path: &Path<'_>) -> Checked {
        let mut seen = BTreeSet::new();
        for (index, element) in elements.iter().enumerate() {
            self.budget.take(2 * steps::ALLOCATION)?;
            let is_new = seen.insert(self.comparable_text(element, index, usize::MAX)?);
            let must = || "differ from the elements before it".to_owned();
            self.require(is_new, &Path::Element(path, index), "uniqueItems", must)?;
        }
        Ok(())
    }

    /// Checks the keywords that apply other schemas to the same value.
    fn check_combinations(&mut self, node: &Node, value: &Value<'_>, path: &Path<'_>) -> Checked {
        for id in &node.all_of {
            self.check_node(*id, value, path)?;
        }
        for alternatives in &node.alternatives {
            self.check_alternatives(alternatives, value, path)?;
            if self.bounds_decimals && !alternatives.of_numbers.is_empty() {
                self.check_bounds_of_alternatives(node, &alternatives.of_numbers, value, path)?;
            }
        }
        if let Some(id) = node.not {
            let fits = self.fits(id, value, path)?;
            self.require(!fits, path, "not", || "have another value".to_owned())?;
        }
        if let Some(Conditional { test, then, otherwise }) = node.conditional {
            let branch = if self.fits(test, value, path)? { then } else { otherwise };
            if let Some(id) = branch {
                self.check_node(id, value, path)?;
            }
        }
        Ok(())
    }

    fn check_alternatives(
        &mut self,
        alternatives: &Alternatives,
        value: &Value<'_>,
        path: &Path<'_>,
    ) -> Checked {
        let Alternatives { is_exclusive, all, by_constant, longest, others, .. } = alternatives;
        // With the index, an alternative that has constants is tried only if one of them equals the value.
        let mut with_equal_constant: &[NodeId] = &[];
        let mut rest = all;
        if self.budget.may_skip() && !by_constant.is_empty() {
            if let Some(text) = self.comparable_text(value, by_constant.len(), *longest)?
                && let Some(ids) = by_constant.get(&text)
            {
                with_equal_constant = ids;
            }
            rest = others;
        }
        // The first fit decides `anyOf`, and the second one `oneOf`.
        let decisive_count = if *is_exclusive { 2 } else { 1 };
        let mut count = 0;
        for id in with_equal_constant.iter().chain(rest) {
            count += usize::from(self.fits(*id, value, path)?);
            if count == decisive_count {
                break;
            }
        }
        if count == 0 && !self.is_trial {
            self.check_only_candidate(all, value, path)?;
        }
        let words = if count == 0 { "one" } else { "only one" };
        let must = || format!("fit {words} of {} alternatives", all.len());
        self.require(count == 1, path, alternatives.keyword(), must)
    }

    /// If only one alternative allows the type of the value, its refusal is the most helpful one. An optional field has
    /// such alternatives: a model, and `null`.
    fn check_only_candidate(
        &mut self,
        alternatives: &[NodeId],
        value: &Value<'_>,
        path: &Path<'_>,
    ) -> Checked {
        self.budget.take(2 * alternatives.len())?;
        let nodes = self.nodes;
        // Every number counts as an integer here, so an alternative of type `integer` is a candidate for 1.5 too.
        let mut candidates =
            alternatives.iter().filter(|id| allows_type(&nodes[**id], value, true));
        match (candidates.next(), candidates.next()) {
            (Some(only), None) => self.check_node(*only, value, path),
            _ => Ok(()),
        }
    }
}

/// The allowed values for a refusal, cut to [`LISTED_BYTES_MAX`].
fn list_values(allowed: &BTreeSet<String>) -> String {
    // The two limits only bound the work. Each value has a byte at least, and a value that is cut here is still too
    // long.
    let values =
        allowed.iter().take(LISTED_BYTES_MAX).map(|text| truncated(text, 2 * LISTED_BYTES_MAX));
    let list = Vec::from_iter(values).join(", ");
    let ellipsis = if list.len() > LISTED_BYTES_MAX { "…" } else { "" };
    format!("{}{ellipsis}", truncated(&list, LISTED_BYTES_MAX))
}

/// The former steps for looking a name up.
fn former_steps_for(name: &str) -> usize {
    1 + name.len() / 64
}

/// Whether the keyword `type` of a node allows a value. `is_integer` says whether a number counts as an integer.
fn allows_type(node: &Node, value: &Value<'_>, is_integer: bool) -> bool {
    node.types.is_empty() || node.types.iter().any(|name| has_type(value, name, is_integer))
}

fn has_type(value: &Value<'_>, name: &str, is_integer: bool) -> bool {
    match value {
        Value::Null => name == "null",
        Value::Bool(_) => name == "boolean",
        Value::String(_) => name == "string",
        Value::Array(_) => name == "array",
        Value::Object(_) => name == "object",
        Value::Number(_) => name == "number" || (name == "integer" && is_integer),
    }
}
