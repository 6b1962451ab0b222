//! Voting power and quorums.

use std::collections::BTreeMap;

use cairn_ledger::{genesis::Genesis, quorum};

/// The voting power of each validator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Power {
    of: BTreeMap<String, u64>,
    /// The sum over all validators.
    pub total: u64,
}

impl From<BTreeMap<String, u64>> for Power {
    fn from(of: BTreeMap<String, u64>) -> Self {
        let total = of.values().sum();
        Self { of, total }
    }
}

impl Power {
    /// The voting power that the genesis gives.
    #[must_use]
    pub fn of(genesis: &Genesis) -> Self {
        let of = genesis.validators().iter().map(|v| (v.name.clone(), v.power)).collect();
        Self { of, total: genesis.total_power() }
    }

    /// The power of a validator; 0 if it has no vote.
    #[must_use]
    pub fn held_by(&self, validator: &str) -> u64 {
        self.of.get(validator).copied().unwrap_or(0)
    }

    /// All validators with their power, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.of.iter().map(|(name, power)| (name.as_str(), *power))
    }

    /// Whether this voting power is a quorum: strictly more than two thirds.
    #[must_use]
    pub fn is_quorum(&self, votes: u64) -> bool {
        quorum::is_quorum(votes, self.total)
    }

    /// The least voting power that is a quorum.
    #[must_use]
    pub fn needed(&self) -> u64 {
        quorum::least_quorum(self.total)
    }

    /// How much voting power may be faulty (f) while the federation still decides correctly.
    #[must_use]
    pub fn tolerated(&self) -> u64 {
        quorum::tolerated(self.total)
    }
}
