//! Gathers the terms and the column values of a document. Most documents have the paths of earlier ones, so
//! the hashes of paths are cached.

use std::collections::HashMap;

use cairn_ledger::json::Value;

use super::{
    columns::{Column, Columns},
    schema::{
        Fact, Name, child_name, decimal_term, equals_term, equals_text_term, exists_term,
        number_term, odd_term, root_name,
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
    /// Those of its strings that are decimal numbers.
    decimals: Vec<(usize, f64)>,
    /// The path of the term `idempotency`.
    idempotency: Name,
}

struct PathNode {
    name: Name,
    exists: Fact,
    odd: Fact,
    decimal: Fact,
    /// False within the term `idempotency`, whose random values nobody sorts by.
    takes_column: bool,
    children: HashMap<Box<str>, usize>,
    found: Found,
    column: Option<Column>,
}

/// The kinds of values that the current document has at a path.
#[derive(Default, PartialEq)]
struct Found {
    numbers: bool,
    texts: bool,
    /// Whether another value precedes the first number or string.
    other_first: bool,
    /// Whether any value is no decimal string.
    not_decimal: bool,
}

impl Paths {
    pub(super) fn new() -> Self {
        let nodes = [Root::Asset, Root::Metadata].map(|root| PathNode::new(root_name(root))).into();
        let idempotency =
            child_name(&child_name(&root_name(Root::Metadata), "$cairn"), "idempotency");
        let (visited, values, decimals) = Default::default();
        Self { nodes, cache_bytes: 0, visited, values, decimals, idempotency }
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
            let Found { numbers, texts, other_first, not_decimal } =
                std::mem::take(&mut node.found);
            if numbers || texts {
                node.column = node.takes_column.then(|| columns.seen(&node.name)).flatten();
                if (numbers && texts) || other_first || node.column.is_none() {
                    add_term(node.odd);
                } else if !not_decimal {
                    add_term(node.decimal);
                }
            }
        }
        for (at, value) in &self.values {
            if let (FieldValue::Number(number), None) = (value, self.nodes[*at].column) {
                add_term(number_term(*number));
            }
        }
        let values = self.values.drain(..);
        let values = values.filter_map(|(at, value)| Some((self.nodes[at].column?.name(), value)));
        let decimals = self.decimals.drain(..).filter_map(|(at, number)| {
            Some((self.nodes[at].column?.decimal_name(), FieldValue::Number(number)))
        });
        let values = values.chain(decimals).collect();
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
        let PathNode { name, exists, found, takes_column, .. } = &mut self.nodes[at];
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
                if *takes_column {
                    self.values.push((at, FieldValue::Text(cut(text).to_owned())));
                }
                add_term(equals_text_term(name, text));
            }
            Value::Array(_) | Value::Object(_) => {}
        }
        match value.as_str().and_then(filter::decimal) {
            Some(number) => self.decimals.push((at, number)),
            None => found.not_decimal = true,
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
        let name = child_name(&self.nodes[parent].name, key);
        let takes_column = self.nodes[parent].takes_column && name != self.idempotency;
        self.nodes.push(PathNode { takes_column, ..PathNode::new(name) });
        self.nodes[parent].children.insert(key.into(), child);
        self.cache_bytes += size_of::<PathNode>() + key.len();
        child
    }
}

impl PathNode {
    fn new(name: Name) -> Self {
        let (children, found, column) = Default::default();
        let exists = exists_term(&name);
        let odd = odd_term(&name);
        let decimal = decimal_term(&name);
        Self { name, exists, odd, decimal, takes_column: true, children, found, column }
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
