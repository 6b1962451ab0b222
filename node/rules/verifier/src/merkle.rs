//! The Merkle tree of RFC 6962 over SHA-256: from a transaction to the root in the header, and from
//! a block to the root in a digest.

use sha2::{Digest, Sha256};

use crate::Outcome;

/// Prefix of a leaf's bytes (RFC 6962 §2.1), so that a leaf cannot be mistaken for an inner node.
const LEAF_PREFIX: u8 = 0;
/// Prefix of the two children of an inner node (RFC 6962 §2.1).
const NODE_PREFIX: u8 = 1;
/// Domain tag of a transaction's leaf in protocol 1.
const TAG: &[u8] = b"cairn/leaf/1";
/// Domain tag of a transaction's leaf from protocol 2 on.
const TAG_2: &[u8] = b"cairn/leaf/2";
/// Domain tag of a leaf that also commits to what an erasure keeps.
const TAG_3: &[u8] = b"cairn/leaf/3";

/// The number of leaves of a tree, and its root.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct TreeHead {
    pub(crate) size: u64,
    pub(crate) root: [u8; 32],
}

/// The leaf hash of a transaction in protocol 1: prefix, tag, index, the transaction with its length
/// (u32), outcome.
pub(crate) fn leaf(index: u32, transaction: &[u8], outcome: &Outcome) -> [u8; 32] {
    let leaf = Sha256::new().chain_update([LEAF_PREFIX]).chain_update(TAG);
    let leaf = leaf.chain_update(index.to_be_bytes());
    finish(leaf.chain_update(length_prefix(transaction)).chain_update(transaction), outcome)
}

/// The leaf hash from protocol 2 on: prefix, tag, index, the hashes of the parts, outcome. `rest` is the transaction
/// without its free-form data, and `data_hash` is the hash of that data: see [`crate::parts`]. `kept_hash` covers what
/// an erasure keeps of the data, such as the transaction's terms.
pub(crate) fn leaf_of_parts(
    index: u32,
    rest: &[u8],
    data_hash: &[u8; 32],
    kept_hash: Option<&[u8; 32]>,
    outcome: &Outcome,
) -> [u8; 32] {
    let mut leaf = Sha256::new().chain_update([LEAF_PREFIX]);
    leaf.update(if kept_hash.is_some() { TAG_3 } else { TAG_2 });
    leaf.update(index.to_be_bytes());
    leaf.update(Sha256::digest(rest));
    leaf.update(data_hash);
    if let Some(kept_hash) = kept_hash {
        leaf.update(kept_hash);
    }
    finish(leaf, outcome)
}

/// Appends the outcome, with which every leaf ends.
fn finish(leaf: Sha256, outcome: &Outcome) -> [u8; 32] {
    let leaf = match outcome {
        Outcome::Committed => leaf.chain_update([0]),
        Outcome::Refused { number, text } => leaf
            .chain_update([1])
            .chain_update(number.to_be_bytes())
            .chain_update(length_prefix(text.as_bytes()))
            .chain_update(text),
    };
    leaf.finalize().into()
}

pub(crate) fn length_prefix(bytes: &[u8]) -> [u8; 4] {
    u32::try_from(bytes.len()).expect("files are far below 4 GiB").to_be_bytes()
}

/// The root of a tree of `count` leaves, computed from one leaf and its path (RFC 9162 §2.1.3.2).
/// `None` when the path does not have the length that index and count require.
pub(crate) fn root_from_path(
    leaf: [u8; 32],
    index: u64,
    count: u64,
    path: &[[u8; 32]],
) -> Option<[u8; 32]> {
    if index >= count {
        return None;
    }
    // The index of the current node on its level, and that of the last node there.
    let mut position = index;
    let mut last = count - 1;
    let mut hash = leaf;
    let mut siblings = path.iter();
    while last > 0 {
        if position % 2 == 1 {
            hash = node(siblings.next()?, &hash);
        } else if position < last {
            hash = node(&hash, siblings.next()?);
        }
        // Otherwise this is an unpaired last node, which moves up unchanged.
        position /= 2;
        last /= 2;
    }
    siblings.next().is_none().then_some(hash)
}

/// The leaf hash of a block in the tree of a digest.
pub(crate) fn block_leaf(block_id: &[u8; 32]) -> [u8; 32] {
    Sha256::new().chain_update([LEAF_PREFIX]).chain_update(block_id).finalize().into()
}

/// The root of a tree without its last leaf, from the path of that leaf. That path consists of the
/// complete subtrees to its left, smallest first.
pub(crate) fn root_before_last(path: &[[u8; 32]]) -> [u8; 32] {
    let root = path.iter().copied().reduce(|hash, sibling| node(&sibling, &hash));
    root.unwrap_or_else(|| Sha256::digest(b"").into())
}

/// Whether the `new` tree begins with the leaves of the `old` one (RFC 9162 §2.1.4.2).
pub(crate) fn is_consistent(old: TreeHead, new: TreeHead, path: &[[u8; 32]]) -> bool {
    // The steps below need an old tree that has leaves, and fewer than the new one. Otherwise only equal trees pass.
    if old.size == 0 || old.size >= new.size {
        return old == new && path.is_empty();
    }
    // Begin at the last complete subtree of the old tree. The path omits it if it is the whole tree.
    let level = old.size.trailing_zeros();
    let mut position = (old.size - 1) >> level;
    let mut last = (new.size - 1) >> level;
    let mut hashes = path.iter();
    let first = if position == 0 { Some(&old.root) } else { hashes.next() };
    let Some(&first) = first else { return false };
    let mut old_hash = first;
    let mut new_hash = first;
    while last > 0 {
        if position % 2 == 1 {
            let Some(left) = hashes.next() else { return false };
            old_hash = node(left, &old_hash);
            new_hash = node(left, &new_hash);
        } else if position < last {
            let Some(right) = hashes.next() else { return false };
            new_hash = node(&new_hash, right);
        }
        position /= 2;
        last /= 2;
    }
    hashes.next().is_none() && old_hash == old.root && new_hash == new.root
}

fn node(left: &[u8; 32], right: &[u8; 32]) -> [u8; 32] {
    Sha256::new()
        .chain_update([NODE_PREFIX])
        .chain_update(left)
        .chain_update(right)
        .finalize()
        .into()
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{ids::Hash, merkle};

    use super::*;

    fn leaves(count: u64) -> Vec<Hash> {
        (0..count).map(|i| Hash(Sha256::digest(i.to_be_bytes()).into())).collect()
    }

    #[test]
    fn a_path_leads_to_the_root_only_unchanged_and_from_its_own_leaf() {
        for count in 1..=70_u64 {
            let leaves = leaves(count);
            let root = merkle::root(&leaves).0;
            for index in 0..count {
                let leaf = leaves[index as usize].0;
                let path: Vec<[u8; 32]> =
                    merkle::path(&leaves, index as usize).iter().map(|hash| hash.0).collect();
                assert_eq!(root_from_path(leaf, index, count, &path), Some(root));

                // Only wrong indexes are tried, because a path does not always reveal a wrong count. The header
                // commits to the count for that reason.
                for other in 0..count + 3 {
                    if other != index {
                        assert_ne!(root_from_path(leaf, other, count, &path), Some(root));
                    }
                }
                for at in 0..path.len() {
                    let mut changed = path.clone();
                    changed[at][(index as usize + at) % 32] ^= 1 << (at % 8);
                    assert_ne!(root_from_path(leaf, index, count, &changed), Some(root));
                }
                let mut changed = leaf;
                changed[index as usize % 32] ^= 0x80;
                assert_ne!(root_from_path(changed, index, count, &path), Some(root));

                let longer = [path.as_slice(), &[root]].concat();
                assert_eq!(root_from_path(leaf, index, count, &longer), None);
                if let Some((_, shorter)) = path.split_last() {
                    assert_eq!(root_from_path(leaf, index, count, shorter), None);
                }
            }
        }
    }

    #[test]
    fn the_path_of_the_last_leaf_gives_the_root_before_it() {
        let empty: [u8; 32] = Sha256::digest(b"").into();
        assert_eq!(root_before_last(&[]), empty);
        let leaves = leaves(70);
        for last in 1..leaves.len() {
            let path: Vec<[u8; 32]> =
                merkle::path(&leaves[..=last], last).iter().map(|hash| hash.0).collect();
            assert_eq!(root_before_last(&path), merkle::root(&leaves[..last]).0);
        }
    }

    #[test]
    fn a_tree_is_consistent_without_a_path_only_with_itself() {
        let root = [7; 32];
        let other = [8; 32];
        let head = |size, root| TreeHead { size, root };
        assert!(is_consistent(head(3, root), head(3, root), &[]));
        assert!(!is_consistent(head(3, root), head(3, root), &[root]));
        assert!(!is_consistent(head(3, root), head(3, other), &[]));
        for (old, new) in [(0, 1), (1, 2), (3, 4), (4, 3), (1, u64::MAX), (u64::MAX - 1, u64::MAX)]
        {
            assert!(!is_consistent(head(old, root), head(new, root), &[]), "{old} to {new}");
        }
    }

    #[test]
    fn an_impossible_index_count_or_path_gives_no_root() {
        let leaf = [7; 32];
        for (index, count) in [(0, 0), (1, 1), (u64::MAX, u64::MAX), (0, u64::MAX), (5, 2)] {
            assert_eq!(root_from_path(leaf, index, count, &[]), None, "{index} of {count}");
        }
        let last = root_from_path(leaf, u64::MAX - 1, u64::MAX, &[leaf; 64]);
        assert_eq!(last, None, "the last leaf of an uneven tree has a shorter path");
    }
}
