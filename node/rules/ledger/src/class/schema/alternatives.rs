//! The alternatives of `anyOf` and `oneOf`.

use std::collections::BTreeMap;

use super::{Node, NodeId};

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Alternatives {
    /// Whether only one may fit.
    pub(super) is_exclusive: bool,
    pub(super) all: Vec<NodeId>,
    /// Those with `const` or `enum`, by each value that they allow. So a list of countries costs one search.
    pub(super) by_constant: BTreeMap<String, Vec<NodeId>>,
    /// The length of the longest key of `by_constant`.
    pub(super) longest: usize,
    /// Those that `by_constant` lacks.
    pub(super) others: Vec<NodeId>,
    /// Those for numbers whose bounds a decimal string must meet too. Pydantic writes a `Decimal` as a number with
    /// bounds or a string without any. An alternative that declares the format has its own bounds.
    pub(super) of_numbers: Vec<NodeId>,
}

impl Alternatives {
    pub(super) fn keyword(&self) -> &'static str {
        if self.is_exclusive { "oneOf" } else { "anyOf" }
    }

    /// Sorts the alternatives, once all nodes are read.
    pub(super) fn indexed(&self, nodes: &[Node]) -> Self {
        let mut indexed = self.clone();
        for id in &self.all {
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
        if of_numbers().any(|id| nodes[id].limits_numbers())
            && !targets().any(|id| nodes[id].is_decimal)
        {
            indexed.of_numbers = of_numbers().collect();
        }
        indexed
    }
}

/// The node that gives an alternative its type: its own, or the one to which it refers.
fn target(nodes: &[Node], id: NodeId) -> NodeId {
    match &nodes[id] {
        Node { types, all_of, is_decimal: false, .. } if types.is_empty() && all_of.len() == 1 => {
            all_of[0]
        }
        _ => id,
    }
}
