//! Multiscalar multiplication on edwards25519 with AVX-512 IFMA, by Straus's method.
//!
//! Eight points at a time are decoded and multiplied by 1 to 8. A scalar has 64 digits from -8 to 7
//! in base 16, and each of the 64 positions has a running sum in a lane of its own. So one addition
//! handles eight digits, and all terms share the doublings at the end.

mod field;
mod points;
#[cfg(test)]
mod tests;

use curve25519_dalek::{Scalar, edwards::CompressedEdwardsY, traits::Identity};

use self::points::{Addends, Points};
use crate::{Term, instructions::*};

/// Eight digits 0. A digit is stored in four bits, increased by 8.
const ZERO_DIGITS: i64 = 0x8888_8888;

/// Lane `j` of entry `i` is the sum for the digits of weight 16^(8 i + j).
type Sums = [Points; 8];

kernel!(
    pub(crate) fn sum_is_small_order(_avx512: Avx512, terms: &[Term]) -> bool {
        let mut sums = [Points::identity(); 8];
        for terms in terms.chunks(8) {
            let mut encodings = [CompressedEdwardsY::identity().0; 8];
            for (encoding, (_, point)) in encodings.iter_mut().zip(terms) {
                *encoding = point.0;
            }
            let Some(points) = Points::decode(&encodings) else { return false };
            for ((scalar, _), table) in terms.iter().zip(&points.tables()) {
                add_term(&mut sums, scalar, table);
            }
        }
        let mut total = total(&sums);
        total.double(3);
        total.identity_lanes() & 1 == 1
    }
);

#[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
fn add_term(sums: &mut Sums, scalar: &Scalar, table: &Addends) {
    let shifts = _mm512_setr_epi64(0, 4, 8, 12, 16, 20, 24, 28);
    let mut carry = 0;
    for (sum, word) in sums.iter_mut().zip(scalar.as_bytes().as_chunks().0) {
        let stored = i64::from(u32::from_le_bytes(*word)) + ZERO_DIGITS + carry;
        carry = stored >> 32;
        if stored == ZERO_DIGITS {
            continue;
        }
        let stored = _mm512_srlv_epi64(_mm512_set1_epi64(stored), shifts);
        let stored = _mm512_and_si512(stored, _mm512_set1_epi64(15));
        let digits = _mm512_sub_epi64(stored, _mm512_set1_epi64(8));
        let indexes = _mm512_sub_epi64(_mm512_abs_epi64(digits), _mm512_set1_epi64(1));
        sum.add(&table.pick(indexes), _mm512_cmplt_epi64_mask(digits, _mm512_setzero_si512()));
    }
    assert_eq!(carry, 0, "a scalar is below 2²⁵³");
}

/// Adds up the sums by their weights. The result is in lane 0.
#[cfg_attr(not(test), target_feature(enable = "avx512ifma"))]
fn total(sums: &Sums) -> Points {
    let mut total = sums[7];
    for sum in sums[..7].iter().rev() {
        total.double(32);
        total.add(&sum.addends(), 0);
    }
    for (lanes, upper_half) in [
        (4, _mm512_setr_epi64(4, 5, 6, 7, -1, -1, -1, -1)),
        (2, _mm512_setr_epi64(2, 3, -1, -1, -1, -1, -1, -1)),
        (1, _mm512_setr_epi64(1, -1, -1, -1, -1, -1, -1, -1)),
    ] {
        let mut shifted = total;
        shifted.double(4 * lanes);
        total.add(&shifted.addends().pick(upper_half), 0);
    }
    total
}
