//! The alternatives of `anyOf` and `oneOf`.

use std::collections::BTreeMap;

use super::{Node, NodeId};

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Alternatives {
    /// Whether only one may fit.
    pub(super) is_exclusive: bool,
    pub(super) all: Vec<NodeId>,
    /// The alternatives with `const` or `enum`, by each value that they allow. So a list of countries costs one search.
    pub(super) by_constant: BTreeMap<String, Vec<NodeId>>,
    /// The length of the longest key of `by_constant`.
    pub(super) longest: usize,
    /// The alternatives that `by_constant` lacks.
    pub(super) others: Vec<NodeId>,
    /// The alternatives for numbers, whose bounds a decimal string must meet too. Pydantic writes a `Decimal` as a
    /// number with bounds or a string without any. The list is empty if none of them has a keyword for numbers, or if
    /// any alternative has `"format": "decimal"`: that alternative then states the bounds of the string itself.
    pub(super) of_numbers: Vec<NodeId>,
}

impl Alternatives {
    pub(super) fn keyword(&self) -> &'static str {
        if self.is_exclusive { "oneOf" } else { "anyOf" }
    }

    /// Returns a copy with `by_constant`, `others` and `of_numbers` filled in. It needs all nodes of the schema.
    pub(super) fn with_index(&self, nodes: &[Node]) -> Self {
        let mut indexed = self.clone();
        for id in &self.all {
            // A node may have both `enum` and `const`. Indexing one is enough: a value must meet both, and each
            // alternative that the index finds is still checked in full.
            let Some(choice) = nodes[*id].choices.first() else {
                indexed.others.push(*id);
                continue;
            };
            for text in &choice.allowed {
                indexed.by_constant.entry(text.clone()).or_default().push(*id);
            }
            indexed.longest = indexed.longest.max(choice.longest);
        }
        let targets = || self.all.iter().map(|id| target(nodes, *id));
        let of_numbers = || targets().filter(|id| nodes[*id].is_for_numbers());
        let bounds_numbers = of_numbers().any(|id| nodes[id].limits_numbers());
        let declares_decimal = targets().any(|id| nodes[id].is_decimal);
        if bounds_numbers && !declares_decimal {
            indexed.of_numbers = of_numbers().collect();
        }
        indexed
    }
}

/// The node that gives an alternative its type: its own, or the one to which it refers.
fn target(nodes: &[Node], id: NodeId) -> NodeId {
    let node = &nodes[id];
    let only_refers = node.types.is_empty() && !node.is_decimal && node.all_of.len() == 1;
    if only_refers { node.all_of[0] } else { id }
}
