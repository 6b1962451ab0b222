//! A certified digest: the Merkle root over all blocks, with the last block's header and certificate to prove it.
//!
//! From protocol 4 on, the state root in a header covers two things: the hash of the state's rows before the block, and
//! the Merkle root over all earlier blocks. The file has the first as `state_hash`. The second follows from the file's
//! `path`, because the path of the last block consists of the subtrees of all earlier blocks. So a verifier can check
//! the path against the state root. The path and the header's own id then give the root over all blocks.

use serde_json::json;

use super::{
    SetChange,
    changes::{self, Signatures},
    file::{CertificateField, ChangeField},
};
use crate::{block::Block, ids::Hash, state::StateHash, validator_set::ValidatorSet};

/// The file of a certified digest (`docs/reference/receipt.md`) for the last block of a chain. `state` is the hash of
/// the state after the block, and `path` proves the block's place in the Merkle tree over all blocks. `voters` and
/// `changes` are those of [`super::Receipt::new`].
///
/// `None` if the header commits to no such tree, as before protocol 4, if `state` or `path` does not belong to the
/// block, or if the block has a signer beyond `voters`.
pub fn digest_file(
    block: &Block,
    state: &StateHash,
    path: &[Hash],
    voters: &ValidatorSet,
    changes: &[SetChange],
) -> Option<serde_json::Value> {
    let state_hash = state.sums_before(&block.header, path)?;
    let signatures = Signatures::from_certificate(&block.header, &block.certificate, voters)?;
    let steps = changes::select_steps(changes, &signatures).steps;
    Some(json!({
        "format": 1,
        "digest": state.blocks()?.digest(block.header.chain),
        "header": hex::encode(block.header.encode()),
        "certificate": CertificateField::from(&signatures),
        "voters": hex::encode(voters.encode()),
        "changes": steps.iter().map(ChangeField::from).collect::<Vec<_>>(),
        "state_hash": state_hash,
        "path": path,
    }))
}
