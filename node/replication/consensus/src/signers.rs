//! Sets of validators, and the share of the voting power that they need.

use cairn_ledger::{
    ids::Peer,
    limits::VALIDATORS_MAX,
    quorum::{includes_correct, is_quorum},
};

// A `u128` has one bit per validator.
const _: () = assert!(VALIDATORS_MAX <= 128);

/// The voting power that the signers of votes must have together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Threshold {
    /// More than two thirds.
    Quorum,
    /// More than a third, so that at least one signer is correct.
    OneCorrect,
}

impl Threshold {
    pub(crate) fn is_met(self, power: u64, total_power: u64) -> bool {
        match self {
            Self::Quorum => is_quorum(power, total_power),
            Self::OneCorrect => includes_correct(power, total_power),
        }
    }
}

/// The set of these validators, in which bit `i` stands for validator `i`.
pub(crate) fn bit_set(validators: impl Iterator<Item = Peer>) -> u128 {
    validators.fold(0, |bits, validator| bits | bit(validator))
}

/// The bit of a validator in a [`bit_set`]; 0 for an invalid index.
pub(crate) fn bit(validator: Peer) -> u128 {
    1_u128.checked_shl(u32::from(validator)).unwrap_or(0)
}
