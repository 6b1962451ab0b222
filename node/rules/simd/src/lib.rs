//! Vector code for batches of signatures and of hashes, and for the state hash, where it is much faster than the libraries.
//!
//! The instructions are chosen at run time, and no compiler flag is needed. The results are those of
//! `curve25519-dalek`, `sha2` and `blake3`, with which the tests compare. Nothing here runs in constant
//! time, so no input may be secret.

#[cfg(any(test, target_arch = "x86_64"))]
mod curve;
#[cfg(test)]
mod model;
#[cfg(any(test, target_arch = "x86_64"))]
mod sha256;
#[cfg(any(test, target_arch = "x86_64"))]
mod xof;

/// The processor's instructions. Unit tests get the model instead, and enable no target features.
#[cfg(all(not(test), target_arch = "x86_64"))]
mod instructions {
    pub(crate) use std::arch::x86_64::*;

    pub(crate) use fearless_simd::{SimdFrom, kernel, u8x32};
}

use curve25519_dalek::{Scalar, edwards::CompressedEdwardsY};

#[cfg(test)]
use self::model as instructions;

/// A multiple of a point of edwards25519. The point may be in any encoding, as ZIP-215 allows.
pub type Term = (Scalar, CompressedEdwardsY);

/// Whether all points decode and the sum of the terms is of small order. `None` when the processor
/// lacks AVX-512 with IFMA.
pub fn sum_is_small_order(terms: &[Term]) -> Option<bool> {
    #[cfg(all(not(test), target_arch = "x86_64"))]
    if let Some(avx512) = fearless_simd::Level::new().as_avx512() {
        return Some(curve::sum_is_small_order(avx512, terms));
    }
    let _ = terms;
    None
}

/// The SHA-256 of each text. `None` where the library is faster: for a few texts, on a processor with instructions
/// for SHA-256, and on one without AVX2.
pub fn sha256_all(texts: &[&[u8]]) -> Option<Vec<[u8; 32]>> {
    #[cfg(all(not(test), target_arch = "x86_64"))]
    if texts.len() >= 4
        && !is_x86_feature_detected!("sha")
        && let Some(avx2) = fearless_simd::Level::new().as_avx2()
    {
        return Some(sha256::digests(avx2, texts));
    }
    let _ = texts;
    None
}

/// Writes the first 2,048 bytes of the extended BLAKE3 hash of `input`.
pub fn blake3_expand(input: &[u8], output: &mut [u8; 2048]) {
    // The library computes several blocks of output at a time only with AVX-512.
    #[cfg(all(not(test), target_arch = "x86_64"))]
    if !is_x86_feature_detected!("avx512vl")
        && input.len() <= blake3::CHUNK_LEN
        && let Some(avx2) = fearless_simd::Level::new().as_avx2()
    {
        return xof::expand(avx2, input, output);
    }
    blake3::Hasher::new().update(input).finalize_xof().fill(output);
}
