//! Crypto-conditions: who may spend an output, and the signatures that prove it.
//!
//! The module implements the subset of draft-thomas-crypto-conditions-02 that BigchainDB 2.x uses:
//! the types ed25519 and threshold, encoded as DER in base64url without padding. A [`Condition`]
//! says who may spend, a `Fulfillment` carries the signatures. They match when they have the same
//! [`Fingerprint`].

mod der;
mod fulfillment;
#[cfg(test)]
mod tests;

use sha2::{Digest, Sha256};

use crate::{
    ids::PublicKey,
    limits::{CONDITION_DEPTH_MAX, CONDITION_KEYS_MAX},
};

#[doc(hidden)]
pub use der::{from_base64url, to_base64url};
#[doc(hidden)]
pub use fulfillment::{Fulfillment, FulfillmentError};
pub(crate) use fulfillment::{KeySignature, proxy_message};

/// The `cost` of an ed25519 condition. The draft defines costs as a measure of the work to verify. Here they matter
/// only because a fingerprint includes them.
const ED25519_COST: u64 = 131_072;

/// What each subcondition adds to the `cost` of a threshold.
const SUBCONDITION_COST: u64 = 1024;

/// A condition on spending an output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// A signature by this key.
    Ed25519(PublicKey),
    /// At least `threshold` of the subconditions are fulfilled.
    Threshold {
        /// How many subconditions must be fulfilled.
        threshold: u32,
        /// The conditions to choose from, which may be thresholds themselves.
        subconditions: Vec<Condition>,
    },
}

/// Why a condition is not valid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConditionError {
    /// Thresholds are nested too deep.
    #[error("conditions may be nested {CONDITION_DEPTH_MAX} deep")]
    Depth,
    /// Too many keys, those of nested conditions included.
    #[error("the condition has {keys} keys, at most {CONDITION_KEYS_MAX} fit")]
    Keys {
        /// The number of keys.
        keys: usize,
    },
    /// The threshold is 0, or more than the number of subconditions.
    #[error("the threshold is {threshold} of {of} subconditions: 1 to {of} would be fine")]
    Threshold {
        /// The threshold.
        threshold: u64,
        /// The number of subconditions.
        of: usize,
    },
    /// A key occurs twice, so one signature would count twice.
    #[error("the condition names the key {0} twice")]
    DuplicateKey(PublicKey),
}

impl Condition {
    /// The condition that all of `keys` sign: an ed25519 condition for one key, a threshold for
    /// several.
    pub fn all_of(keys: &[PublicKey]) -> Self {
        match keys {
            [key] => Self::Ed25519(*key),
            keys => Self::Threshold {
                threshold: u32::try_from(keys.len()).expect("memory holds fewer than 2^32 keys"),
                subconditions: keys.iter().copied().map(Self::Ed25519).collect(),
            },
        }
    }

    /// The keys, in the order in which they occur, nested conditions included.
    pub fn keys(&self) -> Vec<PublicKey> {
        let mut keys = Vec::new();
        self.collect_keys(&mut keys);
        keys
    }

    /// The smallest number of signatures that can fulfil the condition.
    pub fn signatures_needed(&self) -> usize {
        match self {
            Self::Ed25519(_) => 1,
            Self::Threshold { threshold, subconditions } => {
                let mut needs: Vec<_> = subconditions.iter().map(Self::signatures_needed).collect();
                needs.sort_unstable();
                needs.iter().take(*threshold as usize).sum()
            }
        }
    }

    fn collect_keys(&self, keys: &mut Vec<PublicKey>) {
        match self {
            Self::Ed25519(key) => keys.push(*key),
            Self::Threshold { subconditions, .. } => {
                for subcondition in subconditions {
                    subcondition.collect_keys(keys);
                }
            }
        }
    }

    fn depth(&self) -> usize {
        match self {
            Self::Ed25519(_) => 0,
            Self::Threshold { subconditions, .. } => {
                1 + subconditions.iter().map(Self::depth).max().unwrap_or(0)
            }
        }
    }

    /// Checks nesting depth, number of keys, and that every threshold can be reached.
    pub fn check(&self) -> Result<(), ConditionError> {
        if self.depth() > CONDITION_DEPTH_MAX {
            return Err(ConditionError::Depth);
        }
        let keys = self.keys().len();
        if keys > CONDITION_KEYS_MAX {
            return Err(ConditionError::Keys { keys });
        }
        self.check_thresholds()
    }

    fn check_thresholds(&self) -> Result<(), ConditionError> {
        let Self::Threshold { threshold, subconditions } = self else { return Ok(()) };
        let of = subconditions.len();
        if *threshold == 0 || *threshold as usize > of {
            return Err(ConditionError::Threshold { threshold: u64::from(*threshold), of });
        }
        subconditions.iter().try_for_each(Self::check_thresholds)
    }

    /// Checks that no key occurs twice, so that no signature counts twice. [`Self::check`] does not include this,
    /// because an output imported from BigchainDB may repeat a key: only [`crate::json::Strictness::Strict`] refuses
    /// that. A new condition needs both checks.
    #[doc(hidden)]
    pub fn check_keys_once(&self) -> Result<(), ConditionError> {
        let mut keys = self.keys();
        keys.sort_unstable();
        match keys.windows(2).find(|pair| pair[0] == pair[1]) {
            Some(twice) => Err(ConditionError::DuplicateKey(twice[0])),
            None => Ok(()),
        }
    }

    /// The fingerprint: a fulfillment matches when it has the same one.
    pub fn fingerprint(&self) -> Fingerprint {
        match self {
            Self::Ed25519(key) => Fingerprint::of_key(key),
            Self::Threshold { threshold, subconditions } => Fingerprint::of_threshold(
                *threshold,
                subconditions.iter().map(Self::fingerprint).collect(),
            ),
        }
    }
}

/// The part of a condition that decides whether a fulfillment matches: the condition's URI in
/// binary form. The URI's `subtypes` are not stored, because a threshold here always has ed25519
/// keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Fingerprint {
    /// Whether the type is threshold-sha-256; otherwise it is ed25519-sha-256.
    pub threshold: bool,
    /// SHA-256 of the type's fingerprint contents.
    pub sha256: [u8; 32],
    /// The `cost` in the URI.
    pub cost: u64,
}

impl Fingerprint {
    /// The fingerprint of the condition that `key` signs.
    #[doc(hidden)]
    pub fn of_key(key: &PublicKey) -> Self {
        let mut contents = [0; 36];
        // The DER of a sequence of 34 bytes, whose only field has the 32 bytes of the key.
        contents[..4].copy_from_slice(&[der::SEQUENCE, 34, der::PRIMITIVE_0, 32]);
        contents[4..].copy_from_slice(&key.0);
        Self { threshold: false, sha256: Sha256::digest(contents).into(), cost: ED25519_COST }
    }

    /// The fingerprint of the condition that `threshold` of these subconditions are fulfilled.
    fn of_threshold(threshold: u32, subconditions: Vec<Self>) -> Self {
        // The cost is that of the `threshold` most expensive subconditions, and a fixed amount for each subcondition.
        let mut costs: Vec<u64> = subconditions.iter().map(|sub| sub.cost).collect();
        costs.sort_unstable_by(|left, right| right.cmp(left));
        let largest = costs.iter().take(threshold as usize);
        let cost = largest
            .fold(0u64, |sum, cost| sum.saturating_add(*cost))
            .saturating_add(SUBCONDITION_COST.saturating_mul(subconditions.len() as u64));
        let mut encoded: Vec<Vec<u8>> = subconditions.iter().map(Self::encode).collect();
        encoded.sort_unstable();
        let mut contents = Vec::new();
        der::write_integer(&mut contents, der::PRIMITIVE_0, u64::from(threshold));
        der::write(&mut contents, der::CONSTRUCTED_1, &encoded.concat());
        let mut sequence = Vec::new();
        der::write(&mut sequence, der::SEQUENCE, &contents);
        Self { threshold: true, sha256: Sha256::digest(&sequence).into(), cost }
    }

    /// The DER encoding of the condition, as thresholds contain it.
    fn encode(&self) -> Vec<u8> {
        let mut contents = Vec::with_capacity(48);
        der::write(&mut contents, der::PRIMITIVE_0, &self.sha256);
        der::write_integer(&mut contents, der::PRIMITIVE_1, self.cost);
        if self.threshold {
            der::write(&mut contents, der::PRIMITIVE_2, &der::SUBTYPES_ED25519);
        }
        let mut out = Vec::with_capacity(contents.len() + 4);
        let tag = if self.threshold { der::THRESHOLD } else { der::ED25519 };
        der::write(&mut out, tag, &contents);
        out
    }

    /// The URI, as in `condition.uri` of an output.
    pub fn uri(&self) -> String {
        let hash = der::to_base64url(&self.sha256);
        let cost = self.cost;
        if self.threshold {
            format!(
                "ni:///sha-256;{hash}?fpt=threshold-sha-256&cost={cost}&subtypes=ed25519-sha-256"
            )
        } else {
            format!("ni:///sha-256;{hash}?fpt=ed25519-sha-256&cost={cost}")
        }
    }
}

/// Whether `uri` is the [`Fingerprint::uri`] of the condition that `key` signs.
#[doc(hidden)]
pub fn is_uri_of_key(uri: &str, key: &PublicKey) -> bool {
    // `Fingerprint::uri` writes one spelling of the hash, so no other may match.
    let is_exact = true;
    uri.strip_prefix("ni:///sha-256;")
        .and_then(|rest| rest.strip_suffix("?fpt=ed25519-sha-256&cost=131072"))
        .and_then(|hash| der::from_base64url(hash.as_bytes(), is_exact))
        .is_some_and(|hash| hash == Fingerprint::of_key(key).sha256)
}
