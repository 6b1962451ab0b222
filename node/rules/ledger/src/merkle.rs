//! The Merkle tree of RFC 6962 over SHA-256, computed from leaf hashes.
//!
//! The ledger computes the leaf hashes, with the RFC's leaf prefix, so that a leaf
//! cannot be mistaken for an inner node. The number of leaves alone determines the shape of the
//! tree: it splits at the largest power of two below that number. No leaf is duplicated or padded.

use sha2::{Digest, Sha256};

use crate::ids::Hash;

/// Prefix of the hashed bytes of a leaf (RFC 6962 §2.1).
pub const LEAF_PREFIX: u8 = 0;
/// Prefix of the hashed bytes of an inner node (RFC 6962 §2.1).
const NODE_PREFIX: u8 = 1;

/// The root over leaf hashes. Without leaves it is the hash of the empty string, as in RFC 6962.
pub fn root(leaves: &[Hash]) -> Hash {
    if leaves.is_empty() {
        return Hash(Sha256::digest(b"").into());
    }
    // Hashing pairs level by level, and moving an unpaired last node up unchanged, gives the same
    // tree as the RFC's recursive split at powers of two.
    let mut level = leaves.to_vec();
    while level.len() > 1 {
        level = parent_level(&level);
    }
    level[0]
}

/// The audit path of one leaf: the sibling hashes from the leaf to the root. Empty for a tree of
/// one leaf. The crate `cairn-verifier` verifies such paths; its tests compare both
/// implementations.
///
/// # Panics
/// When `index` is not below the number of leaves.
pub fn path(leaves: &[Hash], index: usize) -> Vec<Hash> {
    assert!(
        index < leaves.len(),
        "leaf {index} does not exist: the tree has {} leaves",
        leaves.len()
    );
    Tree::of(leaves.to_vec()).path(index)
}

/// The root to which a path leads from the leaf at `index`, of `count` leaves. `None` if the path does not fit
/// that index.
pub fn climb(leaf: Hash, index: u32, count: u32, path: &[Hash]) -> Option<Hash> {
    if index >= count {
        return None;
    }
    let mut hash = leaf;
    let mut siblings = path.iter();
    // The positions of the current node and of the last node, on the current level.
    let mut position = index;
    let mut last = count - 1;
    while last > 0 {
        // An odd position is a right child. A last node at an even position has no sibling, and moves up unchanged.
        if position % 2 == 1 {
            hash = hash_children(siblings.next()?, &hash);
        } else if position < last {
            hash = hash_children(&hash, siblings.next()?);
        }
        position /= 2;
        last /= 2;
    }
    siblings.next().is_none().then_some(hash)
}

/// A tree that keeps its inner nodes, for the paths of many leaves.
#[derive(Clone, Debug)]
pub struct Tree {
    /// The nodes of each level, from the leaves up to the children of the root.
    levels: Vec<Vec<Hash>>,
}

impl Tree {
    /// The tree over leaf hashes.
    pub fn of(leaves: Vec<Hash>) -> Self {
        let mut levels = vec![leaves];
        while let Some(top) = levels.last()
            && top.len() > 2
        {
            let parents = parent_level(top);
            levels.push(parents);
        }
        Self { levels }
    }

    /// The [`path`] of a leaf.
    pub fn path(&self, index: usize) -> Vec<Hash> {
        // An unpaired last node has no sibling on its level and adds nothing to the path.
        let levels = self.levels.iter().enumerate();
        levels.filter_map(|(height, level)| level.get((index >> height) ^ 1).copied()).collect()
    }
}

fn parent_level(level: &[Hash]) -> Vec<Hash> {
    let (pairs, unpaired) = level.as_chunks();
    let nodes: Vec<_> = pairs.iter().map(|[left, right]| node_bytes(left, right)).collect();
    let texts: Vec<&[u8]> = nodes.iter().map(|node| node.as_slice()).collect();
    let mut parents = hash_all(&texts);
    parents.extend(unpaired);
    parents
}

pub(crate) fn hash_children(left: &Hash, right: &Hash) -> Hash {
    Hash(Sha256::digest(node_bytes(left, right)).into())
}

/// The bytes whose hash is an inner node.
fn node_bytes(left: &Hash, right: &Hash) -> [u8; 65] {
    let mut bytes = [NODE_PREFIX; 65];
    bytes[1..33].copy_from_slice(&left.0);
    bytes[33..].copy_from_slice(&right.0);
    bytes
}

/// The SHA-256 of each text. Some processors hash several texts in the time of one.
pub(crate) fn hash_all(texts: &[&[u8]]) -> Vec<Hash> {
    match cairn_simd::sha256_all(texts) {
        Some(digests) => digests.into_iter().map(Hash).collect(),
        None => texts.iter().map(|text| Hash(Sha256::digest(text).into())).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leaves(count: u32) -> Vec<Hash> {
        (0..count).map(|i| Hash(Sha256::digest(i.to_be_bytes()).into())).collect()
    }

    fn of_bytes(bytes: &[u8]) -> Hash {
        Hash(Sha256::new().chain_update([LEAF_PREFIX]).chain_update(bytes).finalize().into())
    }

    /// The leaves and roots of the tests of certificate-transparency (merkle_tree_test.cc).
    #[test]
    fn roots_equal_those_of_certificate_transparency() {
        let inputs: [&str; 8] = [
            "",
            "00",
            "10",
            "2021",
            "3031",
            "40414243",
            "5051525354555657",
            "606162636465666768696a6b6c6d6e6f",
        ];
        let roots = [
            "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d",
            "fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125",
            "aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77",
            "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
            "4e3bbb1f7b478dcfe71fb631631519a3bca12c9aefca1612bfce4c13a86264d4",
            "76e67dadbcdf1e10e1b74ddc608abd2f98dfb16fbce75277b5232a127f2087ef",
            "ddb89be403809e325750d3d263cd78929c2942b7942a34b77e122c9594a74c8c",
            "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328",
        ];
        let leaves: Vec<Hash> = inputs.iter().map(|i| of_bytes(&hex::decode(i).unwrap())).collect();
        for (i, expected) in roots.iter().enumerate() {
            assert_eq!(root(&leaves[..=i]).to_string(), *expected, "{} leaves", i + 1);
        }
        assert_eq!(
            root(&[]).to_string(),
            "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        );
    }

    /// The recursive definition of RFC 6962 §2.1.
    fn by_definition(leaves: &[Hash]) -> Hash {
        if let [leaf] = leaves {
            return *leaf;
        }
        let split = leaves.len().next_power_of_two() / 2;
        hash_children(&by_definition(&leaves[..split]), &by_definition(&leaves[split..]))
    }

    #[test]
    fn the_root_equals_the_recursive_definition() {
        for count in 1..=70 {
            let leaves = leaves(count);
            assert_eq!(root(&leaves), by_definition(&leaves), "{count} leaves");
            for (at, leaf) in (0..).zip(&leaves) {
                let path = path(&leaves, at as usize);
                assert_eq!(climb(*leaf, at, count, &path), Some(root(&leaves)));
                assert_eq!(climb(*leaf, at + count, count, &path), None);
                assert_eq!(climb(*leaf, at, count, &[path, vec![*leaf]].concat()), None);
            }
        }
    }

    #[test]
    fn a_path_has_one_sibling_per_level_except_for_unpaired_nodes() {
        let leaves = leaves(5);
        let left = hash_children(
            &hash_children(&leaves[0], &leaves[1]),
            &hash_children(&leaves[2], &leaves[3]),
        );
        assert_eq!(path(&leaves, 4), [left], "the unpaired last leaf");
        let right = hash_children(&leaves[2], &leaves[3]);
        assert_eq!(path(&leaves, 1), [leaves[0], right, leaves[4]]);
        assert_eq!(path(&leaves[..1], 0), []);
    }
}
