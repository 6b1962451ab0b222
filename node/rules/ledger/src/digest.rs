//! The Merkle tree of RFC 9162 over the ids of all blocks. From protocol 4 on each header commits to its root, and a
//! *digest* is such a root that somebody keeps.
//!
//! Entry `i` of the tree is the id of block `i + 1`. A *node* is written as the range of the entries below it. The
//! crate `cairn-verifier` checks the proofs.

use std::ops::Range;

use sha2::{Digest, Sha256};

use crate::{
    block::{BlockReference, Header},
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, ChainId, Hash},
    merkle::{self, LEAF_PREFIX, hash_children},
    state::root_with_past,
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
        if start >= end {
            return None;
        }
        // The largest subtree that begins at `start`, and does not pass `end`.
        let level = (end - start).ilog2().min(start.trailing_zeros());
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

/// The first entry of a node's right child. The node has at least two entries.
fn middle(node: &Range<u64>) -> u64 {
    node.start + (1 << (node.end - node.start - 1).ilog2())
}

/// The nodes whose roots prove that an entry is in the tree of `size` entries (RFC 9162 §2.1.3.1).
pub fn inclusion(entry: u64, size: u64) -> Vec<Range<u64>> {
    let mut node = 0..size;
    let mut path = Vec::new();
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
    let mut node = 0..to;
    let mut path = Vec::new();
    while node.end > from {
        path.push(descend(&mut node, from - 1));
    }
    // A node that begins at 0 is the earlier tree, whose root the verifier knows.
    if node.start > 0 {
        path.push(node);
    }
    path.reverse();
    path
}

/// Replaces a node by its child that has the entry, and returns the other child.
fn descend(node: &mut Range<u64>, entry: u64) -> Range<u64> {
    let left = node.start..middle(node);
    let right = middle(node)..node.end;
    if entry < left.end {
        *node = left;
        right
    } else {
        *node = right;
        left
    }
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

    /// The tree up to and including the block of a header. `state_hash` and `path` are the fields of that name in the
    /// block's [digest file](crate::receipt::digest_file). `None` unless the header commits to them. The caller must
    /// check that the header is decided.
    pub fn of_header(header: &Header, state_hash: Hash, path: &[Hash]) -> Option<Self> {
        // The path of the last entry has the subtrees of all earlier entries, from right to left.
        let roots = path.iter().rev().copied().collect();
        let mut tree = Self::new(header.height.0.checked_sub(1)?, roots)?;
        if root_with_past(state_hash, tree.size, tree.root()) != header.state_root {
            return None;
        }
        tree.push(header.id());
        Some(tree)
    }

    /// The earlier tree that ends with a block. `None` unless `path` proves the [`inclusion`] of that block in this
    /// tree.
    pub fn up_to(&self, block: BlockReference, path: &[Hash]) -> Option<Self> {
        let entry = block.height.0.checked_sub(1)?;
        if entry >= self.size {
            return None;
        }
        let nodes = inclusion(entry, self.size);
        let mut root = leaf(block.block_id);
        let mut earlier = Vec::new();
        for (node, hash) in nodes.iter().zip(path) {
            // The nodes to the left of the entry are the subtrees of the entries before it.
            if node.start < entry {
                earlier.insert(0, *hash);
                root = hash_children(hash, &root);
            } else {
                root = hash_children(&root, hash);
            }
        }
        if nodes.len() != path.len() || root != self.root() {
            return None;
        }
        let mut tree = Self::new(entry, earlier)?;
        tree.push(block.block_id);
        Some(tree)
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

    /// Adds `2^level` blocks by the root of their subtree. Returns the same roots as [`Frontier::push`].
    ///
    /// # Panics
    /// Unless the size is a multiple of their number.
    pub fn push_subtree(&mut self, level: u32, mut root: Hash) -> Vec<Hash> {
        assert!(self.size.trailing_zeros() >= level, "a subtree begins at a multiple of its size");
        let mut completed = Vec::new();
        // As in binary addition, each carry merges two subtrees of the same size.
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
        let mut roots = Vec::new();
        for _ in 0..size.count_ones() {
            roots.push(Hash(reader.array()?));
        }
        Ok(Self { size, roots })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::ids::Height;

    /// An independent implementation of the RFC has made them.
    const VECTORS: &str = include_str!("../../../../docs/digest-vectors/trees.json");

    const CASES: &str = include_str!("../../../../docs/digest-vectors/cases.json");

    #[test]
    fn a_header_gives_only_the_tree_that_it_commits_to() {
        let cases: Value = serde_json::from_str(CASES).unwrap();
        let file: Value =
            serde_json::from_str(cases["digests"][1]["proof"].as_str().unwrap()).unwrap();
        let header = hex::decode(file["header"].as_str().unwrap()).unwrap();
        let header = Header::decode(&header).unwrap();
        let state: Hash = serde_json::from_value(file["state_hash"].clone()).unwrap();
        let mut path: Vec<Hash> = serde_json::from_value(file["path"].clone()).unwrap();
        let tree = Frontier::of_header(&header, state, &path).unwrap();
        assert_eq!(json!(tree.digest(header.chain)), file["digest"]);
        path[0].0[0] ^= 1;
        assert_eq!(Frontier::of_header(&header, state, &path), None);
    }

    #[test]
    fn only_a_true_path_leads_back_to_an_earlier_tree() {
        let vectors: Value = serde_json::from_str(VECTORS).unwrap();
        let ids: Vec<BlockId> = serde_json::from_value(vectors["block_ids"].clone()).unwrap();
        let tree = |size: u64| {
            let mut tree = Frontier::default();
            for id in &ids[..size as usize] {
                tree.push(*id);
            }
            tree
        };
        for case in vectors["inclusion"].as_array().unwrap() {
            let [height, size] = ["height", "size"].map(|it| case[it].as_u64().unwrap());
            let path: Vec<Hash> = serde_json::from_value(case["path"].clone()).unwrap();
            let block =
                BlockReference { height: Height(height), block_id: ids[height as usize - 1] };
            assert_eq!(tree(size).up_to(block, &path), Some(tree(height)), "{case}");
            for at in 0..path.len() {
                let mut forged = path.clone();
                forged[at].0[0] ^= 1;
                assert_eq!(tree(size).up_to(block, &forged), None, "{case}");
            }
        }
    }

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
