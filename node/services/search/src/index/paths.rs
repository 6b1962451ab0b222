//! Gathers the terms and the column values of a document. Most documents have the paths of earlier ones, so
//! the hashes of paths are cached.

use std::collections::HashMap;

use cairn_ledger::json::Value;

use super::{
    columns::Columns,
    schema::{
        Fact, Name, child_name, equals_term, equals_text_term, exists_term, odd_term, root_name,
    },
    writer::FieldValue,
};
use crate::{
    document::Root,
    filter::{self, Scalar},
    order::cut,
};

/// Clients choose the paths, so a larger cache is emptied after the document.
const CACHE_BYTES_MAX: usize = 256 * 1024;

/// The tree of known paths, and the values of the current document.
pub(super) struct Paths {
    /// The roots come first, in the order of [`Root`].
    nodes: Vec<PathNode>,
    cache_bytes: usize,
    /// The nodes at which the document has values.
    visited: Vec<usize>,
    /// Its numbers and strings, with their nodes.
    values: Vec<(usize, FieldValue)>,
}

struct PathNode {
    name: Name,
    exists: Fact,
    children: HashMap<Box<str>, usize>,
    found: Found,
    column: Option<&'static str>,
}

/// The kinds of values that the current document has at a path.
#[derive(Default, PartialEq)]
struct Found {
    numbers: bool,
    texts: bool,
    /// Whether another value precedes the first number or string.
    other_first: bool,
}

impl Paths {
    pub(super) fn new() -> Self {
        let nodes = [Root::Asset, Root::Metadata].map(|root| PathNode::new(root_name(root))).into();
        Self { nodes, cache_bytes: 0, visited: Vec::new(), values: Vec::new() }
    }

    /// Adds a part of the document. `add_term` may get a term several times.
    pub(super) fn add(&mut self, root: Root, value: &Value<'_>, add_term: &mut impl FnMut(Fact)) {
        self.visit(root as usize, value, add_term);
    }

    /// Ends the document, and returns the values of its columns.
    pub(super) fn finish(
        &mut self,
        columns: &mut Columns,
        add_term: &mut impl FnMut(Fact),
    ) -> FieldValue {
        // The order of a document's keys does not decide which path gets the last column.
        self.visited.sort_unstable_by_key(|at| self.nodes[*at].name);
        for at in self.visited.drain(..) {
            let node = &mut self.nodes[at];
            let Found { numbers, texts, other_first } = std::mem::take(&mut node.found);
            if numbers || texts {
                node.column = columns.seen(&node.name);
                if (numbers && texts) || other_first || node.column.is_none() {
                    add_term(odd_term(&node.name));
                }
            }
        }
        let values = self.values.drain(..);
        let values =
            values.filter_map(|(at, value)| Some((self.nodes[at].column?, value))).collect();
        if self.cache_bytes > CACHE_BYTES_MAX {
            *self = Self::new();
        }
        FieldValue::Columns(values)
    }

    /// Adds a value and its members, in the order in which [`crate::Path`] finds them.
    fn visit(&mut self, at: usize, value: &Value<'_>, add_term: &mut impl FnMut(Fact)) {
        if let Value::Array(elements) = value {
            elements.iter().for_each(|element| self.visit(at, element, add_term));
            return;
        }
        let PathNode { name, exists, found, .. } = &mut self.nodes[at];
        if *found == Found::default() {
            self.visited.push(at);
        }
        if !value.is_null() {
            add_term(*exists);
        }
        match value {
            Value::Null => add_term(equals_term(name, &Scalar::Null)),
            Value::Bool(value) => add_term(equals_term(name, &Scalar::Bool(*value))),
            Value::Number(_) => {
                if let Some(number) = filter::number(value) {
                    found.numbers = true;
                    self.values.push((at, FieldValue::Number(number)));
                    add_term(equals_term(name, &Scalar::Number(number)));
                }
            }
            Value::String(text) => {
                found.texts = true;
                self.values.push((at, FieldValue::Text(cut(text).to_owned())));
                add_term(equals_text_term(name, text));
            }
            Value::Array(_) | Value::Object(_) => {}
        }
        found.other_first |= !found.numbers && !found.texts;
        for (key, member) in value.as_object().unwrap_or_default() {
            let child = self.child(at, key);
            self.visit(child, member, add_term);
        }
    }

    fn child(&mut self, parent: usize, key: &str) -> usize {
        if let Some(known) = self.nodes[parent].children.get(key) {
            return *known;
        }
        let child = self.nodes.len();
        self.nodes.push(PathNode::new(child_name(&self.nodes[parent].name, key)));
        self.nodes[parent].children.insert(key.into(), child);
        self.cache_bytes += size_of::<PathNode>() + key.len();
        child
    }
}

impl PathNode {
    fn new(name: Name) -> Self {
        let (children, found, column) = Default::default();
        Self { name, exists: exists_term(&name), children, found, column }
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::json::{self, Strictness};

    use super::*;

    #[test]
    fn the_cache_is_bounded_and_changes_no_term() {
        let mut cached = Paths::new();
        for number in 0..600 {
            let text = format!(r#"{{"a":[null,{number},"x"],"{number:0>999}":{{"a":true}}}}"#);
            let value = json::parse(text.as_bytes(), Strictness::Lenient).unwrap();
            let terms = |paths: &mut Paths| {
                let mut terms = Vec::new();
                paths.add(Root::Metadata, &value, &mut |term| terms.push(term));
                paths.finish(&mut Columns::default(), &mut |term| terms.push(term));
                terms
            };
            assert_eq!(terms(&mut cached), terms(&mut Paths::new()));
            assert!(cached.nodes.len() < 600);
        }
    }
}
