//! A process-wide cache of decoded public keys.
//!
//! Decoding a key costs as much as the rest of parsing a transaction, and a third of verifying its
//! signature. Most keys occur again: those of issuers often, those of new owners when they spend.

use std::{
    collections::HashMap,
    sync::{LazyLock, PoisonError, RwLock},
};

use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};

use crate::ids::PublicKey;

/// Maximum number of cached keys, about three megabytes. A `HashMap` fills seven eighths of its buckets, here 16,384,
/// so with one more key it would double its memory.
const KEYS_MAX: usize = 16_384 / 8 * 7;

/// A decoded key. Keys that do not decode are not cached.
#[derive(Clone, Copy, Debug)]
pub(super) struct DecodedKey {
    pub(super) point: EdwardsPoint,
    /// Whether the point is of small order: then anyone can make signatures for the key.
    pub(super) is_small_order: bool,
}

static KEY_CACHE: LazyLock<RwLock<HashMap<PublicKey, DecodedKey>>> = LazyLock::new(RwLock::default);

/// Decodes a key in any encoding. `None` when it is not a point on the curve.
pub(super) fn decode_key(key: &PublicKey) -> Option<DecodedKey> {
    // The cache is valid even when a thread panicked while it held the lock.
    let cached = KEY_CACHE.read().unwrap_or_else(PoisonError::into_inner).get(key).copied();
    if cached.is_some() {
        return cached;
    }
    let point = CompressedEdwardsY(key.0).decompress()?;
    let decoded = DecodedKey { point, is_small_order: point.is_small_order() };
    let mut cache = KEY_CACHE.write().unwrap_or_else(PoisonError::into_inner);
    // A full cache starts anew. That needs no record of use, so a hit takes only the read lock.
    if cache.len() >= KEYS_MAX {
        cache.clear();
    }
    cache.insert(*key, decoded);
    Some(decoded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signature::SigningKey;

    #[test]
    fn evicted_keys_are_decoded_again_correctly() {
        let key = SigningKey::from_seed([7; 32]).public();
        let point = CompressedEdwardsY(key.0).decompress().unwrap();
        for number in 0..2 * KEYS_MAX as u64 {
            let mut other = PublicKey([0; 32]);
            other.0[..8].copy_from_slice(&number.to_le_bytes());
            let _ = decode_key(&other);
            if number % 1000 == 0 {
                assert_eq!(decode_key(&key).unwrap().point, point);
            }
        }
        assert!(KEY_CACHE.read().unwrap().len() <= KEYS_MAX);
    }
}
