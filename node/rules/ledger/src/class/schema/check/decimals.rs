//! Applies the keywords for numbers to decimal strings.
//!
//! A string is a decimal one if any schema for its place declares the format. So a bound may stand beside a `$ref`, or
//! in a `then`.

use std::collections::BTreeSet;

use super::{
    Checked, Conditional, Exhausted, Node, NodeId, Number, Path, ROOT, SchemaCheck, Stop, Value,
    steps,
};

impl SchemaCheck<'_> {
    /// The number in a decimal string; `None` for any other value.
    pub(super) fn read_decimal(
        &mut self,
        node: &Node,
        value: &Value<'_>,
        path: &Path<'_>,
    ) -> Result<Option<Number>, Exhausted> {
        let Some(text) = value.as_str() else { return Ok(None) };
        self.budget.take(steps::of_decimal(text))?;
        let Some(number) = Number::parse(text) else { return Ok(None) };
        let is_declared =
            node.is_decimal || self.schemas_at(path)?.iter().any(|id| self.nodes[*id].is_decimal);
        Ok(is_declared.then_some(number))
    }

    /// Checks that a decimal string meets the keywords for numbers of one of these alternatives of `node`. If it meets
    /// none, the refusal is that of the last one.
    pub(super) fn check_bounds_of_alternatives(
        &mut self,
        node: &Node,
        alternatives: &[NodeId],
        value: &Value<'_>,
        path: &Path<'_>,
    ) -> Checked {
        let Some(number) = self.read_decimal(node, value, path)? else { return Ok(()) };
        let nodes = self.nodes;
        let mut checked = Ok(());
        for alternative in alternatives.iter().map(|id| &nodes[*id]) {
            checked = self.check_number_keywords(alternative, value, &number, path);
            match checked {
                Ok(()) | Err(Stop::Exhausted) => break,
                Err(Stop::Refused(_) | Stop::Unfit) => self.budget.take(steps::REFUSAL)?,
            }
        }
        checked
    }

    fn check_number_keywords(
        &mut self,
        node: &Node,
        value: &Value<'_>,
        number: &Number,
        path: &Path<'_>,
    ) -> Checked {
        for bound in node.bounds.iter().filter(|bound| bound.is_for_numbers()) {
            self.check_bound(bound, value, Some(number), path)?;
        }
        self.check_multiple(node, number, path)
    }

    /// The schemas that can apply to the value at a path.
    fn schemas_at(&mut self, path: &Path<'_>) -> Result<BTreeSet<NodeId>, Exhausted> {
        let nodes = self.nodes;
        let mut pending = Vec::new();
        match *path {
            Path::Root(_) => pending.push(ROOT),
            Path::Member(object, name) => {
                for id in self.schemas_at(object)? {
                    pending.extend(self.schemas_of_member(&nodes[id], name)?);
                }
            }
            Path::Element(array, index) => {
                for node in self.schemas_at(array)?.into_iter().map(|id| &nodes[id]) {
                    pending.extend(node.prefix_items.get(index).copied().or(node.items));
                    pending.extend(node.contains.map(|contains| contains.schema));
                }
            }
        }
        self.budget.take(3 * steps::ALLOCATION)?;
        let mut schemas = BTreeSet::new();
        while let Some(id) = pending.pop() {
            self.budget.take(3 * steps::ALLOCATION)?;
            if !schemas.insert(id) {
                continue;
            }
            let node = &nodes[id];
            pending.extend(node.parts());
            if let Some(Conditional { test, then, otherwise }) = node.conditional {
                pending.push(test);
                pending.extend(then);
                pending.extend(otherwise);
            }
            pending.extend(node.not);
            pending.extend(node.dependent_schemas.iter().map(|(_, id)| *id));
        }
        Ok(schemas)
    }

    /// The schemas that `node` applies to the member with this name.
    fn schemas_of_member(&mut self, node: &Node, name: &str) -> Result<Vec<NodeId>, Exhausted> {
        self.budget.take(steps::of_search(name, node.properties.len()))?;
        let mut schemas = Vec::from_iter(node.properties.get(name).copied());
        for (pattern, id) in &node.pattern_properties {
            if self.matches(pattern, name)? {
                schemas.push(*id);
            }
        }
        if schemas.is_empty() {
            schemas.extend(node.additional);
        }
        Ok(schemas)
    }
}
