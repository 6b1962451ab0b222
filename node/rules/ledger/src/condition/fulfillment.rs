//! Fulfillments: the signatures that fulfil a condition.
//!
//! The fulfillment of a threshold has two sets: the fulfillments of exactly as many subconditions as are needed, and
//! the fingerprints of the others. The threshold is not written: it is the size of the first set.

use super::{Condition, Fingerprint, der};
use crate::{
    ids::PublicKey,
    json::Strictness,
    limits::{CONDITION_DEPTH_MAX, CONDITION_KEYS_MAX},
    protocol::Protocol,
    signature::{Claim, Sign, SigningKey, holds},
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
    /// A signature in the place of a key, by another key. It fulfils the condition of `key`, and the rules check that
    /// `proxy` may sign for it: see [`crate::signers`].
    Proxy {
        /// The address.
        key: PublicKey,
        /// The key that is said to have signed.
        proxy: PublicKey,
        /// The signature of the message, followed by the bytes of `key`.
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

/// What a key signs in the place of `address`. So its signature for one address counts for no other, nor for itself.
pub(crate) fn proxy_message(message: &[u8], address: &PublicKey) -> Vec<u8> {
    [message, &address.0].concat()
}

/// The signature that stands for one key of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeySignature {
    /// The key that has made it, if that is another one.
    pub(crate) proxy: Option<PublicKey>,
    pub(crate) signature: [u8; 64],
}

impl KeySignature {
    /// The signature of `message` for the address of `key`. `sign` signs some bytes with that key.
    pub(crate) fn by<E>(
        key: &(impl Sign + ?Sized),
        message: &[u8],
        sign: impl FnOnce(&[u8]) -> Result<[u8; 64], E>,
    ) -> Result<Self, E> {
        let proxy = key.proxy();
        let signature = match proxy {
            Some(_) => sign(&proxy_message(message, &key.public()))?,
            None => sign(message)?,
        };
        Ok(Self { proxy, signature })
    }

    /// Whether it is a signature of `message` for `address`.
    pub(crate) fn holds(self, address: &PublicKey, message: &[u8]) -> bool {
        let Self { proxy, signature } = self;
        match proxy {
            Some(key) => {
                holds(&Claim { key, message: &proxy_message(message, address), signature })
            }
            None => holds(&Claim { key: *address, message, signature }),
        }
    }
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
        Self::parse_by(text, strictness, Protocol::NEWEST)
    }

    /// Like [`Self::parse`], with only the forms that a protocol has.
    pub(crate) fn parse_by(
        text: &str,
        strictness: Strictness,
        rules: Protocol,
    ) -> Result<Self, FulfillmentError> {
        let strict = strictness == Strictness::Strict;
        let bytes =
            der::from_base64url(text.as_bytes(), strict).ok_or(FulfillmentError::Malformed)?;
        let mut rest = bytes.as_slice();
        let mut remaining = CONDITION_KEYS_MAX;
        let fulfillment = read(&mut rest, 0, &mut remaining, strict, rules)?;
        if rest.is_empty() { Ok(fulfillment) } else { Err(FulfillmentError::Malformed) }
    }

    /// The text form: base64url of the DER encoding.
    pub fn to_text(&self) -> String {
        der::to_base64url(&self.encode())
    }

    fn encode(&self) -> Vec<u8> {
        let mut contents = Vec::new();
        let tag = match self {
            Self::Ed25519 { key, signature } | Self::Proxy { key, signature, .. } => {
                der::write(&mut contents, der::PRIMITIVE_0, &key.0);
                der::write(&mut contents, der::PRIMITIVE_1, signature);
                if let Self::Proxy { proxy, .. } = self {
                    der::write(&mut contents, der::PRIMITIVE_2, &proxy.0);
                }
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
            Self::Ed25519 { key, .. } | Self::Proxy { key, .. } => Fingerprint::of_key(key),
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

    /// The addresses for which it has signatures, with these signatures.
    pub fn signatures(&self) -> Vec<(PublicKey, [u8; 64])> {
        self.key_signatures().into_iter().map(|(key, signed)| (key, signed.signature)).collect()
    }

    pub(crate) fn key_signatures(&self) -> Vec<(PublicKey, KeySignature)> {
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
        signed: &mut impl FnMut(PublicKey, KeySignature),
        unsigned: &mut impl FnMut(Fingerprint),
    ) {
        match self {
            &Self::Ed25519 { key, signature } => {
                signed(key, KeySignature { proxy: None, signature })
            }
            &Self::Proxy { key, proxy, signature } => {
                signed(key, KeySignature { proxy: Some(proxy), signature })
            }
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
        Self::assemble(condition, &mut |key| {
            let signer = keys.iter().find(|signer| signer.public() == *key)?;
            KeySignature::by(*signer, message, |bytes| Ok::<_, ()>(signer.sign(bytes))).ok()
        })
    }

    /// Fulfils `condition`. Of each threshold it takes the first subconditions that can be fulfilled, and only as many
    /// as are needed. `None` when too few keys have a signature.
    pub fn with(
        condition: &Condition,
        signature_of: &mut dyn FnMut(&PublicKey) -> Option<[u8; 64]>,
    ) -> Option<Self> {
        Self::assemble(condition, &mut |key| {
            Some(KeySignature { proxy: None, signature: signature_of(key)? })
        })
    }

    /// Like [`Self::with`], for signatures that other keys may have made.
    pub(crate) fn assemble(
        condition: &Condition,
        signature_of: &mut dyn FnMut(&PublicKey) -> Option<KeySignature>,
    ) -> Option<Self> {
        match condition {
            &Condition::Ed25519(key) => {
                let KeySignature { proxy, signature } = signature_of(&key)?;
                Some(match proxy {
                    Some(proxy) => Self::Proxy { key, proxy, signature },
                    None => Self::Ed25519 { key, signature },
                })
            }
            Condition::Threshold { threshold, subconditions } => {
                let needed = *threshold as usize;
                let mut fulfillments = Vec::new();
                let mut conditions = Vec::new();
                for sub in subconditions {
                    match Self::assemble(sub, signature_of) {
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
    rules: Protocol,
) -> Result<Fulfillment, FulfillmentError> {
    let der::Element { tag, mut contents, .. } =
        der::read(input).ok_or(FulfillmentError::Malformed)?;
    let fulfillment = match tag {
        der::ED25519 => {
            *remaining = remaining.checked_sub(1).ok_or(FulfillmentError::Keys)?;
            read_ed25519(&mut contents, rules).ok_or(FulfillmentError::Malformed)?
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
                fulfillments.push(read(&mut fulfilled, depth + 1, remaining, strict, rules)?);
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

fn read_ed25519(contents: &mut &[u8], rules: Protocol) -> Option<Fulfillment> {
    let key = der::read_contents(contents, der::PRIMITIVE_0)?.try_into().ok()?;
    let signature = der::read_contents(contents, der::PRIMITIVE_1)?.try_into().ok()?;
    if contents.is_empty() || !rules.delegates_signing() {
        return Some(Fulfillment::Ed25519 { key: PublicKey(key), signature });
    }
    let proxy = der::read_contents(contents, der::PRIMITIVE_2)?.try_into().ok()?;
    (proxy != key).then_some(Fulfillment::Proxy {
        key: PublicKey(key),
        proxy: PublicKey(proxy),
        signature,
    })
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
