//! The place of a validator in a validator set.

use cairn_ledger::{
    genesis::Validator,
    ids::{Peer, PublicKey},
    validator_set::ValidatorSet,
};

/// The index of a validator in a validator set. Only a lookup in the set makes one, and it is valid for
/// that set only.
///
/// A [`Peer`] promises less: it is an address in the mesh, or an index that a message claims. *Guests*,
/// the members that may connect but do not vote, have such an address too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidatorIndex(Peer);

impl ValidatorIndex {
    /// The index of a peer; `None` for a guest. Validators come first in the mesh, in the order of
    /// their set.
    pub fn from_peer(set: &ValidatorSet, peer: Peer) -> Option<Self> {
        (usize::from(peer) < set.validators().len()).then_some(Self(peer))
    }

    /// The index of the validator with this consensus key.
    pub fn from_consensus_key(set: &ValidatorSet, key: &PublicKey) -> Option<Self> {
        set.index_of(key).map(Self)
    }

    /// The index of the validator with this member key.
    pub fn from_member_key(set: &ValidatorSet, key: &PublicKey) -> Option<Self> {
        let mut validators = (0..).zip(set.validators());
        let (peer, _) = validators.find(|(_, validator)| validator.member_key == *key)?;
        Some(Self(peer))
    }

    /// The validator's address in the mesh, which is also its number in votes and headers.
    pub fn peer(self) -> Peer {
        self.0
    }

    /// The validator at this index.
    ///
    /// # Panics
    /// When the index is of another, larger set.
    pub fn validator(self, set: &ValidatorSet) -> &Validator {
        &set.validators()[usize::from(self.0)]
    }
}

#[cfg(test)]
mod tests {
    use cairn_store::testing::Federation;

    use super::*;

    #[test]
    fn only_a_member_of_the_set_has_an_index() {
        let federation = Federation::new(4);
        let set = federation.genesis.set();
        let last = &set.validators()[3];
        let index = ValidatorIndex::from_peer(set, 3).unwrap();
        assert_eq!((index.peer(), index.validator(set)), (3, last));
        assert_eq!(ValidatorIndex::from_consensus_key(set, &last.consensus_key), Some(index));
        assert_eq!(ValidatorIndex::from_member_key(set, &last.member_key), Some(index));

        assert_eq!(ValidatorIndex::from_peer(set, 4), None);
        assert_eq!(ValidatorIndex::from_consensus_key(set, &last.member_key), None);
        assert_eq!(ValidatorIndex::from_member_key(set, &last.consensus_key), None);
    }
}
