//! Recovery of a chain that cannot decide another block.
//!
//! A recovery is a block like any other, with two differences: its transactions register new
//! consensus keys, and its certificate consists of signatures with the *member* keys of validators
//! with more than two thirds of the voting power. Its header has [`MARK`], so everyone sees for ever
//! that the chain continued by another rule there.
//!
//! It competes with an ordinary block and with other recoveries for one height. So it is made in
//! rounds of two steps, as in Tendermint:
//!
//! 1. *Approval.* A member approves a [`Document`] through its validator, which first promises to
//!    cast no ordinary vote at that height. When more than two thirds of the power have approved,
//!    the other validators promise and approve too, without waiting for their members.
//! 2. *Signature.* A validator whose member has approved signs the certificate when all validators have approved,
//!    except those that the document leaves out by name. It is then locked on that block: see [`Promise`].
//!
//! Approvals alone bind nobody to a block, so a later round replaces documents that are half
//! approved. A later round carries forward the block of the newest lock, which may have a certificate.
//! `tests/recovery_model.rs` checks these rules, and shows where their safety ends.

mod document;
mod promise;

use crate::{
    block::Header, encoding::DecodeError, ids::PublicKey, protocol::Protocol,
    validator_set::ValidatorSet, vote::is_quorum,
};

pub use document::{Document, Terms};
pub use promise::{Promise, PromiseError, ROUND_STEP_MAX, next_round};

/// The extension in the header of a recovery.
pub const MARK: [u8; 16] = *b"cairn/recovery/1";

/// Whether this is the header of a recovery.
pub fn is_recovery(header: &Header) -> bool {
    header.federation.as_ref().is_some_and(|link| link.extension == MARK)
}

/// Why a recovery, or its document, is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecoveryError {
    /// Too few consensus keys are replaced: in protocol 2 those that stay must be no quorum, and later
    /// at least one must change.
    #[error(
        "the validators that keep their consensus keys have {kept} of {total} voting power: a recovery has to replace more keys"
    )]
    Quorum {
        /// The power of the validators that keep their keys.
        kept: u64,
        /// The power of all validators.
        total: u64,
    },
    /// In protocol 1 validators never change.
    #[error("this chain has protocol 1, in which consensus keys never change")]
    Protocol,
    /// The file is not one that [`Document`] describes.
    #[error("the recovery document is damaged: {0}")]
    Damaged(String),
    /// The key is not that of a member.
    #[error("{0} is not the member key of a validator of this chain")]
    Stranger(PublicKey),
}

impl From<DecodeError> for RecoveryError {
    fn from(error: DecodeError) -> Self {
        Self::Damaged(error.to_string())
    }
}

/// Checks that a recovery replaces enough consensus keys. From protocol 3 on, one is enough to end the epoch, and with
/// it an ordered log that is stuck.
pub(crate) fn check(
    rules: Protocol,
    before: &ValidatorSet,
    after: &ValidatorSet,
) -> Result<(), RecoveryError> {
    let pairs = before.validators().iter().zip(after.validators());
    let unchanged = pairs.filter(|(old, new)| old.consensus_key == new.consensus_key);
    let kept = unchanged.map(|(old, _)| old.power).sum();
    let total = before.total_power();
    let keeps_too_many =
        if rules.recovers_with_kept_keys() { kept == total } else { is_quorum(kept, total) };
    if keeps_too_many { Err(RecoveryError::Quorum { kept, total }) } else { Ok(()) }
}

#[cfg(test)]
mod tests;
