//! Ed25519 signature verification by the rules of ZIP-215, the only ones that this ledger uses.
//!
//! A signature (R, s) by key A over message M is valid when `s` is canonical, R and A decode to
//! points (in any encoding), and `[8][s]B = [8]R + [8][k]A` with `k = SHA-512(R ‖ A ‖ M)`. Single
//! and batch verification use the same equation, so they always agree. Libraries that omit the
//! factor 8 in one of the two accept different sets of crafted signatures; validators that mixed
//! such libraries would disagree about blocks.
//!
//! The module also has [`SigningKey`], which makes signatures.

mod external;
mod key_cache;
#[cfg(test)]
mod tests;

use std::{borrow::Borrow, cell::OnceCell, collections::HashMap, sync::Arc};

use cairn_simd::Term;
use curve25519_dalek::{
    constants::{ED25519_BASEPOINT_COMPRESSED, ED25519_BASEPOINT_POINT},
    edwards::{CompressedEdwardsY, EdwardsPoint},
    scalar::Scalar,
    traits::VartimeMultiscalarMul,
};
use sha2::{Digest, Sha512};

pub use self::external::SignError;
use self::{external::External, key_cache::decode_key};
use crate::ids::PublicKey;

/// Maximum number of claims that one batch equation covers. Larger batches are not faster.
const LARGE_BATCH: usize = 1024;

/// A large batch that fails is checked again in batches of this size, and those that fail one by one.
const SMALL_BATCH: usize = 16;

/// From this number of claims on, `cairn_simd` is faster than `curve25519_dalek`.
const SIMD_BATCH_MIN: usize = 8;

/// A signature to verify: the claim that `key` signed `message`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Claim<'a> {
    /// The key that is said to have signed.
    pub key: PublicKey,
    /// The signed bytes.
    pub message: &'a [u8],
    /// The signature: R, then s.
    pub signature: [u8; 64],
}

/// A claim with its scalars decoded. The points and the equation remain to be checked.
struct Equation {
    key: PublicKey,
    r: CompressedEdwardsY,
    /// Decoded on first use, because `cairn_simd` decodes points itself.
    r_point: OnceCell<Option<EdwardsPoint>>,
    s: Scalar,
    k: Scalar,
}

impl Equation {
    /// `None` when `s` is not canonical; the signature is invalid then.
    fn new(claim: &Claim<'_>) -> Option<Self> {
        let (r_bytes, s_bytes) = claim.signature.split_first_chunk::<32>()?;
        let s_bytes: [u8; 32] = s_bytes.try_into().ok()?;
        let s = Option::<Scalar>::from(Scalar::from_canonical_bytes(s_bytes))?;
        // The hash covers the key and R as received, because other encodings decode to the same
        // points.
        let hash = Sha512::new()
            .chain_update(r_bytes)
            .chain_update(claim.key.0)
            .chain_update(claim.message)
            .finalize();
        let k = Scalar::from_bytes_mod_order_wide(&hash.into());
        let r = CompressedEdwardsY(*r_bytes);
        Some(Self { key: claim.key, r, r_point: OnceCell::new(), s, k })
    }

    fn r_point(&self) -> Option<EdwardsPoint> {
        *self.r_point.get_or_init(|| self.r.decompress())
    }

    fn holds(&self) -> bool {
        let Some(r) = self.r_point() else { return false };
        let Some(key) = decode_key(&self.key) else { return false };
        let sum = EdwardsPoint::vartime_double_scalar_mul_basepoint(&self.k, &-key.point, &self.s);
        (sum - r).is_small_order()
    }
}

/// Whether the signature is valid by ZIP-215.
#[doc(hidden)]
pub fn holds(claim: &Claim<'_>) -> bool {
    Equation::new(claim).is_some_and(|equation| equation.holds())
}

/// Verifies many signatures; each result equals that of [`holds`]. Takes less than half the time
/// when all are valid. A batch can only accept: each rejection comes from the single check.
#[doc(hidden)]
pub fn all_hold(claims: &[Claim<'_>]) -> Vec<bool> {
    let mut verdicts = vec![false; claims.len()];
    // Each equation has the index of its claim. A claim without an equation is invalid.
    let equations: Vec<(usize, Equation)> = claims
        .iter()
        .enumerate()
        .filter_map(|(index, claim)| Some((index, Equation::new(claim)?)))
        .collect();
    for large in equations.chunks(LARGE_BATCH) {
        // A batch that is no larger than a small one is left to the inner loop, so that it is not checked twice.
        let large_holds = large.len() > SMALL_BATCH && batch_holds(large);
        for small in large.chunks(SMALL_BATCH) {
            let small_holds = large_holds || (small.len() > 1 && batch_holds(small));
            for (index, equation) in small {
                verdicts[*index] = small_holds || equation.holds();
            }
        }
    }
    verdicts
}

/// Whether a random linear combination of the equations holds. If all are valid, it always does; if
/// one is not, it does with a probability of about 2⁻¹²⁸: the coefficient of that equation has 128 bits, and at most
/// one of its values makes the sum hold.
fn batch_holds(equations: &[(usize, Equation)]) -> bool {
    let terms = combination(equations);
    // `cairn_simd` gives no answer on a processor without the instructions that it needs.
    if equations.len() >= SIMD_BATCH_MIN
        && let Some(holds) = cairn_simd::sum_is_small_order(&terms)
    {
        return holds;
    }
    portable_sum(equations, &terms).is_some_and(|sum| sum.is_small_order())
}

/// The terms of the linear combination `Σ z·(R + k·A − s·B)`, in which each equation has its own coefficient `z`. The
/// terms are the base point B, each R, then each distinct key A once.
fn combination(equations: &[(usize, Equation)]) -> Vec<Term> {
    let coefficients = coefficients(equations);
    let mut terms = Vec::with_capacity(2 * equations.len() + 1);
    terms.push((Scalar::ZERO, ED25519_BASEPOINT_COMPRESSED));
    terms.extend(coefficients.iter().zip(equations).map(|(z, (_, equation))| (*z, equation.r)));
    let mut term_of_key = HashMap::with_capacity(equations.len());
    for (z, (_, equation)) in coefficients.iter().zip(equations) {
        let index = *term_of_key.entry(&equation.key).or_insert_with(|| {
            terms.push((Scalar::ZERO, CompressedEdwardsY(equation.key.0)));
            terms.len() - 1
        });
        let (key_scalar, _) = &mut terms[index];
        *key_scalar += z * equation.k;
        let (base_scalar, _) = &mut terms[0];
        *base_scalar -= z * equation.s;
    }
    terms
}

/// The sum of a [`combination`], on any processor. `None` when a point does not decode.
fn portable_sum(equations: &[(usize, Equation)], terms: &[Term]) -> Option<EdwardsPoint> {
    let keys = &terms[1 + equations.len()..];
    let points = std::iter::once(Some(ED25519_BASEPOINT_POINT))
        .chain(equations.iter().map(|(_, equation)| equation.r_point()))
        .chain(keys.iter().map(|(_, key)| Some(decode_key(&PublicKey(key.0))?.point)));
    EdwardsPoint::optional_multiscalar_mul(terms.iter().map(|(scalar, _)| scalar), points)
}

/// The coefficients of the linear combination. They are a hash over the whole batch, so no claim
/// can be chosen to fit them, and no random numbers are needed.
fn coefficients(equations: &[(usize, Equation)]) -> Vec<Scalar> {
    // `k` is a hash over R, A and the message. BLAKE3 is fastest with all bytes in one call.
    let scalars: Vec<_> = equations
        .iter()
        .map(|(_, equation)| [equation.k.to_bytes(), equation.s.to_bytes()])
        .collect();
    let mut numbers = vec![[0; 16]; equations.len()];
    blake3::Hasher::new_derive_key("cairn ledger: ed25519 batch coefficients v1")
        .update(scalars.as_flattened().as_flattened())
        .finalize_xof()
        .fill(numbers.as_flattened_mut());
    numbers.into_iter().map(|bytes| u128::from_le_bytes(bytes).into()).collect()
}

/// Whether a key is the canonical encoding of a point that is not of small order, as every key
/// generator makes it.
#[doc(hidden)]
pub fn is_sound(key: &PublicKey) -> bool {
    has_canonical_y(key) && decode_key(key).is_some_and(|key| !key.is_small_order)
}

/// Whether a key is the canonical encoding of a point on the curve. The point may be of small
/// order.
#[doc(hidden)]
pub fn is_point(key: &PublicKey) -> bool {
    CompressedEdwardsY(key.0).decompress().is_some_and(|point| point.compress().0 == key.0)
}

/// Whether y is below the field's prime 2²⁵⁵ - 19. The other non-canonical encodings (x = 0 with a
/// sign bit) are of points of small order, which [`is_sound`] excludes by itself.
fn has_canonical_y(key: &PublicKey) -> bool {
    // The bytes are little-endian, and the top bit is the sign of x. The prime is ED FF … FF 7F.
    let [first, middle @ .., last] = key.0;
    first < 0xED || last & 0x7F != 0x7F || middle.iter().any(|byte| *byte != 0xFF)
}

/// A private key as the builders of a member's statements use it. It may be outside this process.
pub trait Sign {
    /// The address for which it signs. Without a [`Self::proxy`] that key verifies its signatures.
    fn public(&self) -> PublicKey;

    /// The key that verifies its signatures, if it [signs for another address](SigningKey::signing_for).
    fn proxy(&self) -> Option<PublicKey> {
        None
    }

    /// Signs a message.
    fn sign(&self, message: &[u8]) -> [u8; 64];

    /// Signs exactly as RFC 8032 says, also if the key has [entropy](SigningKey::with_entropy).
    fn sign_deterministically(&self, message: &[u8]) -> [u8; 64] {
        self.sign(message)
    }
}

impl<Key: Borrow<SigningKey>> Sign for Key {
    fn public(&self) -> PublicKey {
        SigningKey::public(self.borrow())
    }

    fn proxy(&self) -> Option<PublicKey> {
        let key: &SigningKey = self.borrow();
        key.address.map(|_| key.signer())
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        SigningKey::sign(self.borrow(), message)
    }

    fn sign_deterministically(&self, message: &[u8]) -> [u8; 64] {
        match self.borrow() {
            SigningKey { key, external: None, .. } => {
                ed25519_dalek::Signer::sign(key, message).to_bytes()
            }
            // An external signer ignores entropy, so its signatures are those of RFC 8032.
            external => external.sign(message),
        }
    }
}

/// A private key. `Debug` prints only its public key; the memory is wiped on drop.
pub struct SigningKey {
    key: ed25519_dalek::SigningKey,
    /// Changes all signatures; see [`SigningKey::with_entropy`].
    entropy: Option<[u8; 32]>,
    /// An external signer makes all signatures. `key` is then only a secret that was derived from one of them.
    external: Option<External>,
    /// The address for which it signs, if that is not its own key.
    address: Option<PublicKey>,
    /// See [`SigningKey::formers`].
    formers: Vec<Option<Arc<Self>>>,
}

impl SigningKey {
    /// The key of a 32-byte seed (RFC 8032).
    pub fn from_seed(seed: [u8; 32]) -> Self {
        Self {
            key: ed25519_dalek::SigningKey::from_bytes(&seed),
            entropy: None,
            external: None,
            address: None,
            formers: Vec::new(),
        }
    }

    /// The 32-byte seed, which must be kept secret. For an [external](Self::external) key it is a secret that cannot
    /// sign for that key.
    pub fn seed(&self) -> [u8; 32] {
        self.key.to_bytes()
    }

    /// The address for which it signs. That is its own public key, except after [`Self::signing_for`].
    pub fn public(&self) -> PublicKey {
        self.address.unwrap_or_else(|| self.signer())
    }

    /// A copy of the key that signs transactions in the place of `address`: as its successor, or as the spender of an
    /// allowance. See [`crate::signers`]. Use it wherever the key of that address would do.
    #[must_use]
    pub fn signing_for(&self, address: PublicKey) -> Self {
        let formers = if address == self.public() { self.formers.clone() } else { Vec::new() };
        let address = Some(address).filter(|address| *address != self.signer());
        Self { key: self.key.clone(), external: self.external.clone(), address, formers, ..*self }
    }

    /// The keys that have signed for its address before it, the newest first. `None` stands for a missing one.
    #[doc(hidden)]
    pub fn formers(&self) -> &[Option<Arc<Self>>] {
        &self.formers
    }

    /// A copy of the key with these [former keys](Self::formers). The key of the address itself has none.
    #[doc(hidden)]
    #[must_use]
    pub fn with_formers(&self, formers: Vec<Option<Arc<Self>>>) -> Self {
        let formers = if self.address.is_some() { formers } else { Vec::new() };
        Self { key: self.key.clone(), external: self.external.clone(), formers, ..*self }
    }

    /// The key that verifies its signatures.
    pub fn signer(&self) -> PublicKey {
        match &self.external {
            Some(external) => external.public,
            None => PublicKey(self.key.verifying_key().to_bytes()),
        }
    }

    /// A copy of the key whose signatures also depend on `entropy`. A transaction's id covers its
    /// signatures, so with other entropy the same content becomes another transaction.
    #[must_use]
    pub fn with_entropy(&self, entropy: [u8; 32]) -> Self {
        Self { entropy: Some(entropy), ..self.with_formers(self.formers.clone()) }
    }

    /// Signs a message. The same message always gives the same signature, unless the entropy
    /// differs. If an external signer fails, the signature is invalid; [`Self::try_sign`] says why.
    pub fn sign(&self, message: &[u8]) -> [u8; 64] {
        use ed25519_dalek::Signer;
        if let Some(external) = &self.external {
            // This method cannot return an error. Zeros are no valid signature for a sound key, so a node refuses the
            // result.
            return external.sign(message).unwrap_or([0; 64]);
        }
        let Some(entropy) = &self.entropy else { return self.key.sign(message).to_bytes() };
        // RFC 8032 derives the nonce from the key and the message. The entropy is added to both, so
        // a nonce is secret and never used for two messages, whatever the entropy is.
        let nonce = Sha512::new()
            .chain_update(b"cairn ledger: ed25519 nonce with entropy v1")
            .chain_update(self.key.as_bytes())
            .chain_update(entropy)
            .chain_update(message)
            .finalize();
        let nonce = Scalar::from_bytes_mod_order_wide(&nonce.into());
        let r = EdwardsPoint::mul_base(&nonce).compress().0;
        let hash = Sha512::new()
            .chain_update(r)
            .chain_update(self.signer().0)
            .chain_update(message)
            .finalize();
        let k = Scalar::from_bytes_mod_order_wide(&hash.into());
        let s = nonce + k * self.key.to_scalar();
        let mut signature = [0; 64];
        signature[..32].copy_from_slice(&r);
        signature[32..].copy_from_slice(s.as_bytes());
        signature
    }
}

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "SigningKey(of {})", self.public())
    }
}
