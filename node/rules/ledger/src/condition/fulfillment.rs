//! Fulfillments: the signatures that fulfil a condition.
//!
//! The fulfillment of a threshold has two sets: the fulfillments of exactly as many subconditions as are needed, and
//! the fingerprints of the others. The threshold is not written: it is the size of the first set.

use super::{Condition, Fingerprint, der};
use crate::{
    ids::PublicKey,
    json::Strictness,
    limits::{CONDITION_DEPTH_MAX, CONDITION_KEYS_MAX},
    signature::{Sign, SigningKey},
};

/// The signatures for a condition. They are decoded, not verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fulfillment {
    /// A signature by one key.
    Ed25519 {
        /// The key that is said to have signed.
        key: PublicKey,
        /// The signature.
        signature: [u8; 64],
    },
    /// Fulfillments of as many subconditions as the threshold requires.
    Threshold {
        /// The fulfilled subconditions.
        fulfillments: Vec<Fulfillment>,
        /// The fingerprints of the other subconditions.
        conditions: Vec<Fingerprint>,
    },
}

/// Why a text is not a fulfillment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FulfillmentError {
    /// Not base64url, not DER, not canonical, or a type other than ed25519 and threshold.
    #[error("not the base64url of an ed25519 or threshold fulfillment in DER")]
    Malformed,
    /// Thresholds are nested too deep.
    #[error("fulfillments may be nested {CONDITION_DEPTH_MAX} deep")]
    Depth,
    /// Too many keys and conditions, nested ones included.
    #[error("the fulfillment has more than {CONDITION_KEYS_MAX} keys and conditions")]
    Keys,
}

impl Fulfillment {
    /// Decodes the text form. The strict rules accept one spelling per fulfillment: unused bits are
    /// zero and sets are sorted. Otherwise anyone who relays a transaction could respell the
    /// fulfillment and thereby change the transaction's id.
    pub fn parse(text: &str, strictness: Strictness) -> Result<Self, FulfillmentError> {
        let strict = strictness == Strictness::Strict;
        let bytes =
            der::from_base64url(text.as_bytes(), strict).ok_or(FulfillmentError::Malformed)?;
        let mut rest = bytes.as_slice();
        let mut remaining = CONDITION_KEYS_MAX;
        let fulfillment = read(&mut rest, 0, &mut remaining, strict)?;
        if rest.is_empty() { Ok(fulfillment) } else { Err(FulfillmentError::Malformed) }
    }

    /// The text form: base64url of the DER encoding.
    pub fn to_text(&self) -> String {
        der::to_base64url(&self.encode())
    }

    fn encode(&self) -> Vec<u8> {
        let mut contents = Vec::new();
        let tag = match self {
            Self::Ed25519 { key, signature } => {
                der::write(&mut contents, der::PRIMITIVE_0, &key.0);
                der::write(&mut contents, der::PRIMITIVE_1, signature);
                der::ED25519
            }
            Self::Threshold { fulfillments, conditions } => {
                let encode_set = |mut elements: Vec<Vec<u8>>| {
                    elements.sort_unstable();
                    elements.concat()
                };
                let fulfilled = encode_set(fulfillments.iter().map(Self::encode).collect());
                let unfulfilled = encode_set(conditions.iter().map(Fingerprint::encode).collect());
                der::write(&mut contents, der::CONSTRUCTED_0, &fulfilled);
                der::write(&mut contents, der::CONSTRUCTED_1, &unfulfilled);
                der::THRESHOLD
            }
        };
        let mut out = Vec::new();
        der::write(&mut out, tag, &contents);
        out
    }

    /// The fingerprint of the condition that this fulfils.
    pub fn fingerprint(&self) -> Fingerprint {
        match self {
            Self::Ed25519 { key, .. } => Fingerprint::of_key(key),
            Self::Threshold { fulfillments, conditions } => {
                let threshold =
                    u32::try_from(fulfillments.len()).expect("limits bound the number of keys");
                let fulfilled = fulfillments.iter().map(Self::fingerprint);
                Fingerprint::of_threshold(
                    threshold,
                    fulfilled.chain(conditions.iter().copied()).collect(),
                )
            }
        }
    }

    /// The keys that are said to have signed, with their signatures.
    pub fn signatures(&self) -> Vec<(PublicKey, [u8; 64])> {
        let mut signatures = Vec::new();
        self.visit(&mut |key, signature| signatures.push((key, signature)), &mut |_| ());
        signatures
    }

    /// The fingerprints of the subconditions without signatures, at every level.
    pub fn unsigned(&self) -> Vec<Fingerprint> {
        let mut unsigned = Vec::new();
        self.visit(&mut |_, _| (), &mut |condition| unsigned.push(condition));
        unsigned
    }

    fn visit(
        &self,
        signed: &mut impl FnMut(PublicKey, [u8; 64]),
        unsigned: &mut impl FnMut(Fingerprint),
    ) {
        match self {
            Self::Ed25519 { key, signature } => signed(*key, *signature),
            Self::Threshold { fulfillments, conditions } => {
                for fulfillment in fulfillments {
                    fulfillment.visit(signed, unsigned);
                }
                conditions.iter().copied().for_each(unsigned);
            }
        }
    }

    /// Fulfils `condition` by signing `message` with those of `keys` that [`Self::with`] chooses.
    /// `None` when they do not suffice.
    pub fn sign(condition: &Condition, message: &[u8], keys: &[&SigningKey]) -> Option<Self> {
        Self::signed_by(condition, message, keys)
    }

    /// Like [`Self::sign`], for any kind of key.
    pub fn signed_by(
        condition: &Condition,
        message: &[u8],
        keys: &[&(impl Sign + ?Sized)],
    ) -> Option<Self> {
        Self::with(condition, &mut |key| {
            let signer = keys.iter().find(|signer| signer.public() == *key)?;
            Some(signer.sign(message))
        })
    }

    /// Fulfils `condition`. Of each threshold it takes the first subconditions that can be fulfilled, and only as many
    /// as are needed. `None` when too few keys have a signature.
    pub fn with(
        condition: &Condition,
        signature_of: &mut dyn FnMut(&PublicKey) -> Option<[u8; 64]>,
    ) -> Option<Self> {
        match condition {
            Condition::Ed25519(key) => {
                Some(Self::Ed25519 { key: *key, signature: signature_of(key)? })
            }
            Condition::Threshold { threshold, subconditions } => {
                let needed = *threshold as usize;
                let mut fulfillments = Vec::new();
                let mut conditions = Vec::new();
                for sub in subconditions {
                    match Self::with(sub, signature_of) {
                        Some(fulfilled) if fulfillments.len() < needed => {
                            fulfillments.push(fulfilled)
                        }
                        _ => conditions.push(sub.fingerprint()),
                    }
                }
                let enough = fulfillments.len() == needed;
                enough.then_some(Self::Threshold { fulfillments, conditions })
            }
        }
    }
}

/// Decodes one fulfillment from the front of `input`, at nesting depth `depth`. `remaining` is the number
/// of keys and conditions that may still follow.
fn read(
    input: &mut &[u8],
    depth: usize,
    remaining: &mut usize,
    strict: bool,
) -> Result<Fulfillment, FulfillmentError> {
    let der::Element { tag, mut contents, .. } =
        der::read(input).ok_or(FulfillmentError::Malformed)?;
    let fulfillment = match tag {
        der::ED25519 => {
            *remaining = remaining.checked_sub(1).ok_or(FulfillmentError::Keys)?;
            read_ed25519(&mut contents).ok_or(FulfillmentError::Malformed)?
        }
        der::THRESHOLD if depth == CONDITION_DEPTH_MAX => return Err(FulfillmentError::Depth),
        der::THRESHOLD => {
            let mut fulfilled = der::read_contents(&mut contents, der::CONSTRUCTED_0)
                .ok_or(FulfillmentError::Malformed)?;
            let mut unfulfilled = der::read_contents(&mut contents, der::CONSTRUCTED_1)
                .ok_or(FulfillmentError::Malformed)?;
            let is_misordered = strict && !(is_sorted(fulfilled) && is_sorted(unfulfilled));
            if fulfilled.is_empty() || is_misordered {
                return Err(FulfillmentError::Malformed);
            }
            let mut fulfillments = Vec::new();
            while !fulfilled.is_empty() {
                fulfillments.push(read(&mut fulfilled, depth + 1, remaining, strict)?);
            }
            let mut conditions = Vec::new();
            while !unfulfilled.is_empty() {
                *remaining = remaining.checked_sub(1).ok_or(FulfillmentError::Keys)?;
                conditions
                    .push(read_condition(&mut unfulfilled).ok_or(FulfillmentError::Malformed)?);
            }
            Fulfillment::Threshold { fulfillments, conditions }
        }
        _ => return Err(FulfillmentError::Malformed),
    };
    if contents.is_empty() { Ok(fulfillment) } else { Err(FulfillmentError::Malformed) }
}

fn read_ed25519(contents: &mut &[u8]) -> Option<Fulfillment> {
    let key = der::read_contents(contents, der::PRIMITIVE_0)?.try_into().ok()?;
    let signature = der::read_contents(contents, der::PRIMITIVE_1)?.try_into().ok()?;
    Some(Fulfillment::Ed25519 { key: PublicKey(key), signature })
}

fn read_condition(input: &mut &[u8]) -> Option<Fingerprint> {
    let der::Element { tag, mut contents, .. } = der::read(input)?;
    let threshold = match tag {
        der::ED25519 => false,
        der::THRESHOLD => true,
        _ => return None,
    };
    let sha256 = der::read_contents(&mut contents, der::PRIMITIVE_0)?.try_into().ok()?;
    let cost = der::decode_integer(der::read_contents(&mut contents, der::PRIMITIVE_1)?)?;
    if threshold && der::read_contents(&mut contents, der::PRIMITIVE_2)? != der::SUBTYPES_ED25519 {
        return None;
    }
    contents.is_empty().then_some(Fingerprint { threshold, sha256, cost })
}

/// Whether the elements of a set are sorted by their bytes. It stops at a malformed element, which `read` then refuses.
fn is_sorted(mut set: &[u8]) -> bool {
    let mut last: &[u8] = &[];
    while let Some(der::Element { encoding, .. }) = der::read(&mut set) {
        if encoding < last {
            return false;
        }
        last = encoding;
    }
    true
}
