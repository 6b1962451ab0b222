//! Applies the keywords for numbers to decimal strings.
//!
//! A string is a decimal one if any schema for its place declares the format. So a bound may stand beside a `$ref`, or
//! in a `then`.

use std::collections::BTreeSet;

use super::{Check, Checked, Exhausted, Node, NodeId, Number, Path, Stop, Value, steps};

impl Check<'_> {
    /// The number in a decimal string; `None` for any other value.
    pub(super) fn decimal(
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

    /// Checks that a decimal string meets the keywords for numbers of one of these alternatives of `node`.
    pub(super) fn bounds_of_alternatives(
        &mut self,
        node: &Node,
        alternatives: &[NodeId],
        value: &Value<'_>,
        path: &Path<'_>,
    ) -> Checked {
        let Some(number) = self.decimal(node, value, path)? else { return Ok(()) };
        let nodes = self.nodes;
        let mut checked = Ok(());
        for alternative in alternatives.iter().map(|id| &nodes[*id]) {
            let mut bounds = alternative.bounds.iter().filter(|it| it.is_for_numbers());
            checked = bounds
                .try_for_each(|bound| self.bound(bound, value, Some(&number), path))
                .and_then(|()| self.multiple(alternative, &number, path));
            match checked {
                Ok(()) | Err(Stop::Exhausted) => break,
                Err(Stop::Refused(_) | Stop::Unfit) => self.budget.take(steps::REFUSAL)?,
            }
        }
        checked
    }

    /// The schemas that can apply to the value at a path.
    fn schemas_at(&mut self, path: &Path<'_>) -> Result<BTreeSet<NodeId>, Exhausted> {
        let nodes = self.nodes;
        let mut open = Vec::new();
        match *path {
            Path::Root(_) => open.push(0),
            Path::Member(object, name) => {
                for id in self.schemas_at(object)? {
                    open.extend(self.schemas_of_member(&nodes[id], name)?);
                }
            }
            Path::Element(array, index) => {
                for node in self.schemas_at(array)?.into_iter().map(|id| &nodes[id]) {
                    open.extend(node.prefix_items.get(index).copied().or(node.items));
                    open.extend(node.contains.map(|it| it.0));
                }
            }
        }
        self.budget.take(3 * steps::ALLOCATION)?;
        let mut found = BTreeSet::new();
        while let Some(id) = open.pop() {
            self.budget.take(3 * steps::ALLOCATION)?;
            if found.insert(id) {
                let node = &nodes[id];
                let branches = node.condition.into_iter().flat_map(|it| [Some(it.0), it.1, it.2]);
                let branches = branches.flatten().chain(node.not);
                let dependent = node.dependent_schemas.iter().map(|it| it.1);
                open.extend(node.parts().chain(branches).chain(dependent));
            }
        }
        Ok(found)
    }

    fn schemas_of_member(&mut self, node: &Node, name: &str) -> Result<Vec<NodeId>, Exhausted> {
        self.budget.take(steps::of_search(name, node.properties.len()))?;
        let mut found = Vec::from_iter(node.properties.get(name).copied());
        for (pattern, id) in &node.pattern_properties {
            found.extend(self.matches(pattern, name)?.then_some(*id));
        }
        if found.is_empty() {
            found.extend(node.additional);
        }
        Ok(found)
    }
}
