//! The role of a process in one epoch.
//!
//! Code that depends on the role matches on it without a `_` arm, so that the compiler lists the
//! places that a new role concerns.

use cairn_consensus::ValidatorIndex;
use cairn_ledger::{
    federation::Federation,
    ids::{Height, PublicKey},
    signature::SigningKey,
};

use crate::journal::{Journal, JournalRecord};

/// What a process does in one epoch. Every role verifies and serves blocks, and only [`Role::Voter`] signs votes.
///
/// The chain gets a `Role<Signer>`, so only a voter has a key. All other parts get a plain `Role`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role<S = ()> {
    /// A validator with its registered consensus key and the journal of that key. It signs when the
    /// rules of the module `identity` allow it.
    Voter(ValidatorIndex, S),
    /// A validator with its registered consensus key, whose journal is lost or damaged.
    WithoutJournal(ValidatorIndex),
    /// A validator that has not opened its registered consensus key. Usually the key was lost with
    /// the volume.
    WithoutKey(ValidatorIndex),
    /// The member that the last change removed. It keeps an address in the mesh, because it may have
    /// blocks that the validators lack. It gets no later blocks, unless an election proposes it again.
    Removed,
    /// Any other member. Validators accept its connections while an election proposes it.
    Guest,
}

/// The consensus key of a voter, with its signing state.
pub struct Signer {
    /// The registered consensus key.
    pub key: SigningKey,
    /// The first height at which the key may sign.
    pub signs_from: Height,
    /// Records each signature of the key before that is sent.
    pub journal: Journal,
    /// The records of the journal. Their height is after the tip, or later if the store has lost blocks.
    pub replay: Vec<JournalRecord>,
}

impl Role {
    /// The role that a federation gives to a member. A validator is [`Role::WithoutKey`] until its
    /// signing state is opened.
    pub fn for_member(federation: &Federation, member_key: &PublicKey) -> Self {
        let was_removed =
            federation.left().is_some_and(|removed| removed.validator.member_key == *member_key);
        match ValidatorIndex::from_member_key(federation.set(), member_key) {
            Some(index) => Self::WithoutKey(index),
            None if was_removed => Self::Removed,
            None => Self::Guest,
        }
    }
}

impl<S> Role<S> {
    /// The index of a validator; `None` for other roles.
    pub fn index(&self) -> Option<ValidatorIndex> {
        match self {
            Self::Voter(index, _) | Self::WithoutJournal(index) | Self::WithoutKey(index) => {
                Some(*index)
            }
            Self::Removed | Self::Guest => None,
        }
    }

    /// `None` unless the role is that of a voter.
    pub fn signer_mut(&mut self) -> Option<&mut S> {
        match self {
            Self::Voter(_, signer) => Some(signer),
            Self::WithoutJournal(_) | Self::WithoutKey(_) | Self::Removed | Self::Guest => None,
        }
    }

    /// A copy for the parts that must not have the key.
    pub fn without_signer(&self) -> Role {
        match *self {
            Self::Voter(index, _) => Role::Voter(index, ()),
            Self::WithoutJournal(index) => Role::WithoutJournal(index),
            Self::WithoutKey(index) => Role::WithoutKey(index),
            Self::Removed => Role::Removed,
            Self::Guest => Role::Guest,
        }
    }
}
