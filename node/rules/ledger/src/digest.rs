//! The Merkle tree of RFC 9162 over the ids of all blocks. From protocol 4 on each header commits to its root, and a
//! *digest* is such a root that somebody keeps.
//!
//! Entry `i` of the tree is the id of block `i + 1`. The crate `cairn-verifier` checks the proofs.

use std::ops::Range;

use sha2::{Digest, Sha256};

use crate::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, ChainId, Hash},
    merkle::{self, LEAF_PREFIX, hash_children},
};

/// The hash of an entry.
pub fn leaf(block: BlockId) -> Hash {
    Hash(Sha256::new().chain_update([LEAF_PREFIX]).chain_update(block.0).finalize().into())
}

/// The perfect subtree over `2^level` entries from `index · 2^level` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Subtree {
    /// 0 for a leaf.
    pub level: u32,
    /// Its place among the subtrees of its level.
    pub index: u64,
}

/// The fewest perfect subtrees that have exactly these entries, from left to right.
pub fn subtrees(Range { mut start, end }: Range<u64>) -> impl Iterator<Item = Subtree> {
    std::iter::from_fn(move || {
        let level = end.checked_sub(start)?.checked_ilog2()?.min(start.trailing_zeros());
        let index = start >> level;
        start += 1 << level;
        Some(Subtree { level, index })
    })
}

/// The root over the [`subtrees`] of a node of the tree, from their roots.
pub fn root_of(subtrees: &[Hash]) -> Hash {
    let folded = subtrees.iter().copied().rev().reduce(|right, left| hash_children(&left, &right));
    folded.unwrap_or_else(|| merkle::root(&[]))
}

/// Where the RFC divides a node of at least two entries.
fn middle(node: &Range<u64>) -> u64 {
    node.start + (1 << (node.end - node.start - 1).ilog2())
}

/// The nodes whose roots prove that an entry is in the tree of `size` entries (RFC 9162 §2.1.3.1).
pub fn inclusion(entry: u64, size: u64) -> Vec<Range<u64>> {
    let (mut node, mut path) = (0..size, Vec::new());
    while node.end - node.start > 1 {
        path.push(descend(&mut node, entry));
    }
    path.reverse();
    path
}

/// The nodes whose roots prove that the tree of `to` entries begins with that of `from` (RFC 9162 §2.1.4.1).
///
/// # Panics
/// Unless `from` is between 1 and `to`.
pub fn consistency(from: u64, to: u64) -> Vec<Range<u64>> {
    assert!((1..=to).contains(&from), "the earlier tree has entries, and no more than the later");
    let (mut node, mut path) = (0..to, Vec::new());
    while node.end > from {
        path.push(descend(&mut node, from - 1));
    }
    // The verifier knows the root of the earlier tree.
    path.extend((node.start > 0).then_some(node));
    path.reverse();
    path
}

/// Replaces a node by its child that has the entry, and returns the other child.
fn descend(node: &mut Range<u64>, entry: u64) -> Range<u64> {
    let (left, right) = (node.start..middle(node), middle(node)..node.end);
    let (own, sibling) = if entry < left.end { (left, right) } else { (right, left) };
    *node = own;
    sibling
}

/// The roots of the [`subtrees`] of a tree: enough to compute its root, and to add entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frontier {
    size: u64,
    roots: Vec<Hash>,
}

impl Frontier {
    /// `None` unless there is one root for each subtree of that many entries.
    pub fn new(size: u64, roots: Vec<Hash>) -> Option<Self> {
        (roots.len() == size.count_ones() as usize).then_some(Self { size, roots })
    }

    /// The number of entries.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The root of the tree.
    pub fn root(&self) -> Hash {
        root_of(&self.roots)
    }

    /// Adds the next block. Returns the roots of the larger subtrees that it completes, the smallest first.
    pub fn push(&mut self, block: BlockId) -> Vec<Hash> {
        self.push_subtree(0, leaf(block))
    }

    /// The same for `2^level` blocks, by the root of their subtree.
    ///
    /// # Panics
    /// Unless the size is a multiple of their number.
    pub fn push_subtree(&mut self, level: u32, mut root: Hash) -> Vec<Hash> {
        assert!(self.size.trailing_zeros() >= level, "a subtree begins at a multiple of its size");
        let mut completed = Vec::new();
        for _ in 0..(self.size >> level).trailing_ones() {
            root = hash_children(&self.roots.pop().expect("each bit has a root"), &root);
            completed.push(root);
        }
        self.roots.push(root);
        self.size += 1 << level;
        completed
    }

    /// The digest of a chain with these blocks.
    pub fn digest(&self, chain: ChainId) -> String {
        format!("cairn-digest:{chain}:{}:{}", self.size, self.root())
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u64(self.size);
        for root in &self.roots {
            writer.raw(&root.0);
        }
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let size = reader.u64()?;
        let roots = (0..size.count_ones()).map(|_| reader.array().map(Hash));
        Ok(Self { size, roots: roots.collect::<Result<_, _>>()? })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// An independent implementation of the RFC has made them.
    const VECTORS: &str = include_str!("../../../../docs/digest-vectors/trees.json");

    #[test]
    fn roots_and_proofs_are_those_of_the_published_vectors() {
        let vectors: Value = serde_json::from_str(VECTORS).unwrap();
        let ids: Vec<BlockId> = serde_json::from_value(vectors["block_ids"].clone()).unwrap();
        let leaves: Vec<_> = ids.iter().copied().map(leaf).collect();
        let mut frontier = Frontier::default();
        for (at, id) in ids.iter().enumerate() {
            frontier.push(*id);
            assert_eq!(json!(frontier.root()), vectors["roots"][at]);
        }
        let path = |nodes: Vec<Range<u64>>| {
            let root = |it: Range<u64>| merkle::root(&leaves[it.start as usize..it.end as usize]);
            json!(nodes.into_iter().map(root).collect::<Vec<_>>())
        };
        let cases = |name: &str| vectors[name].as_array().filter(|it| it.len() > 20).unwrap();
        let number = |case: &Value, name: &str| case[name].as_u64().unwrap();
        for case in cases("inclusion") {
            let nodes = inclusion(number(case, "height") - 1, number(case, "size"));
            assert_eq!(path(nodes), case["path"], "{case}");
        }
        for case in cases("consistency") {
            let nodes = consistency(number(case, "from"), number(case, "to"));
            assert_eq!(path(nodes), case["path"], "{case}");
        }
    }
}
