//! Voting power and quorums.

use std::collections::BTreeMap;

use cairn_ledger::{genesis::Genesis, quorum};

/// The voting power of each validator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Power {
    by_validator: BTreeMap<String, u64>,
    /// The sum over all validators.
    pub total: u64,
}

impl From<BTreeMap<String, u64>> for Power {
    fn from(by_validator: BTreeMap<String, u64>) -> Self {
        let total = by_validator.values().sum();
        Self { by_validator, total }
    }
}

impl Power {
    /// The voting power that the genesis gives.
    #[must_use]
    pub fn from_genesis(genesis: &Genesis) -> Self {
        let founders = genesis.validators().iter();
        let by_validator = founders.map(|founder| (founder.name.clone(), founder.power)).collect();
        Self { by_validator, total: genesis.total_power() }
    }

    /// The power of a validator; 0 if it has no vote.
    #[must_use]
    pub fn held_by(&self, validator: &str) -> u64 {
        self.by_validator.get(validator).copied().unwrap_or(0)
    }

    /// Whether a validator holds any voting power. It may still fail to vote.
    #[must_use]
    pub fn has_vote(&self, validator: &str) -> bool {
        self.held_by(validator) > 0
    }

    /// The names of all validators, sorted.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.by_validator.keys().map(String::as_str)
    }

    /// All validators with their power, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.by_validator.iter().map(|(name, power)| (name.as_str(), *power))
    }

    /// Whether this voting power is a quorum: strictly more than two thirds.
    #[must_use]
    pub fn is_quorum(&self, votes: u64) -> bool {
        quorum::is_quorum(votes, self.total)
    }

    /// The least voting power that is a quorum.
    #[must_use]
    pub fn least_quorum(&self) -> u64 {
        quorum::least_quorum(self.total)
    }
}
