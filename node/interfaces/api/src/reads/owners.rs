//! Who owns an output: one key, or several keys of which some have to sign.

use serde::Deserialize;

/// The `details` of a condition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(untagged)]
pub enum Owners {
    /// One key.
    Key {
        /// The key in base58.
        public_key: String,
    },
    /// Several parts.
    Joint {
        /// The number of parts that have to sign.
        threshold: usize,
        /// The parts: keys, or further thresholds.
        subconditions: Vec<Owners>,
    },
}

impl Owners {
    /// Owners that all have to sign.
    pub fn all_of(keys: &[String]) -> Self {
        let subconditions = keys.iter().map(|key| Self::Key { public_key: key.clone() }).collect();
        Self::Joint { threshold: keys.len(), subconditions }.simplified()
    }

    /// Replaces each threshold that has a single part by that part.
    pub(super) fn simplified(self) -> Self {
        let Self::Joint { threshold, subconditions } = self else { return self };
        let parts: Vec<_> = subconditions.into_iter().map(Self::simplified).collect();
        match <[Self; 1]>::try_from(parts) {
            Ok([only]) => only,
            Err(subconditions) => Self::Joint { threshold, subconditions },
        }
    }

    /// A copy with the parts in a fixed order, so that "A and B" equals "B and A".
    pub fn sorted(&self) -> Self {
        let Self::Joint { threshold, subconditions } = self else { return self.clone() };
        let mut subconditions: Vec<_> = subconditions.iter().map(Self::sorted).collect();
        subconditions.sort();
        Self::Joint { threshold: *threshold, subconditions }
    }

    /// Whether there are several parts.
    pub fn is_joint(&self) -> bool {
        matches!(self, Self::Joint { .. })
    }
}
