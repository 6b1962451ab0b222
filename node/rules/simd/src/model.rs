//! A portable model of the vector instructions that this crate uses, by Intel's Intrinsics Guide.
//!
//! Unit tests compile the vector code over this module instead of `std::arch` and `fearless_simd`,
//! so they run on every processor. A new instruction needs a function here and a row in `tests`.

#![allow(non_camel_case_types, reason = "the names are those of the modelled types")]

mod tests;

use std::array::from_fn;

pub(crate) type __m256i = [u32; 8];
pub(crate) type __m512i = [u64; 8];
pub(crate) type __m128i = [u64; 2];
pub(crate) type __mmask8 = u8;

/// Unlike the tokens of `fearless_simd`, these exist on every processor.
#[derive(Clone, Copy)]
pub(crate) struct Avx2;
#[derive(Clone, Copy)]
pub(crate) struct Avx512;

/// Leaves a function as it is: the model needs no target features.
macro_rules! kernel {
    ($function:item) => {
        $function
    };
}
pub(crate) use kernel;

pub(crate) struct u8x32([u8; 32]);

impl u8x32 {
    pub(crate) fn simd_from(_: Avx2, vector: __m256i) -> Self {
        Self(from_fn(|at| vector[at / 4].to_le_bytes()[at % 4]))
    }
}

impl From<u8x32> for [u8; 32] {
    fn from(vector: u8x32) -> Self {
        vector.0
    }
}

pub(crate) fn _mm256_setzero_si256() -> __m256i {
    [0; 8]
}

pub(crate) fn _mm256_set1_epi32(a: i32) -> __m256i {
    [a.cast_unsigned(); 8]
}

#[rustfmt::skip]
#[expect(clippy::too_many_arguments, reason = "one for each lane")]
pub(crate) fn _mm256_setr_epi32(
    a: i32, b: i32, c: i32, d: i32, e: i32, f: i32, g: i32, h: i32,
) -> __m256i {
    [a, b, c, d, e, f, g, h].map(i32::cast_unsigned)
}

pub(crate) fn _mm256_add_epi32(a: __m256i, b: __m256i) -> __m256i {
    from_fn(|at| a[at].wrapping_add(b[at]))
}

pub(crate) fn _mm256_or_si256(a: __m256i, b: __m256i) -> __m256i {
    from_fn(|at| a[at] | b[at])
}

pub(crate) fn _mm256_xor_si256(a: __m256i, b: __m256i) -> __m256i {
    from_fn(|at| a[at] ^ b[at])
}

pub(crate) fn _mm256_sllv_epi32(a: __m256i, bits: __m256i) -> __m256i {
    from_fn(|at| a[at].unbounded_shl(bits[at]))
}

pub(crate) fn _mm256_srlv_epi32(a: __m256i, bits: __m256i) -> __m256i {
    from_fn(|at| a[at].unbounded_shr(bits[at]))
}

pub(crate) fn _mm256_unpacklo_epi32(a: __m256i, b: __m256i) -> __m256i {
    [a[0], b[0], a[1], b[1], a[4], b[4], a[5], b[5]]
}

pub(crate) fn _mm256_unpackhi_epi32(a: __m256i, b: __m256i) -> __m256i {
    [a[2], b[2], a[3], b[3], a[6], b[6], a[7], b[7]]
}

pub(crate) fn _mm256_permute2x128_si256<const HALVES: usize>(a: __m256i, b: __m256i) -> __m256i {
    const { assert!(HALVES & !0x33 == 0, "the bits that clear a half are not modelled") };
    from_fn(|at| [a, b].as_flattened()[4 * (HALVES >> (at & 4) & 3) + at % 4])
}

pub(crate) fn _mm512_setzero_si512() -> __m512i {
    [0; 8]
}

pub(crate) fn _mm512_set1_epi64(a: i64) -> __m512i {
    [a.cast_unsigned(); 8]
}

#[rustfmt::skip]
#[expect(clippy::too_many_arguments, reason = "one for each lane")]
pub(crate) fn _mm512_setr_epi64(
    a: i64, b: i64, c: i64, d: i64, e: i64, f: i64, g: i64, h: i64,
) -> __m512i {
    [a, b, c, d, e, f, g, h].map(i64::cast_unsigned)
}

pub(crate) fn _mm512_castsi512_si128(a: __m512i) -> __m128i {
    [a[0], a[1]]
}

pub(crate) fn _mm_cvtsi128_si64(a: __m128i) -> i64 {
    a[0].cast_signed()
}

pub(crate) fn _mm512_add_epi64(a: __m512i, b: __m512i) -> __m512i {
    from_fn(|at| a[at].wrapping_add(b[at]))
}

pub(crate) fn _mm512_sub_epi64(a: __m512i, b: __m512i) -> __m512i {
    from_fn(|at| a[at].wrapping_sub(b[at]))
}

pub(crate) fn _mm512_abs_epi64(a: __m512i) -> __m512i {
    a.map(|lane| lane.cast_signed().unsigned_abs())
}

pub(crate) fn _mm512_and_si512(a: __m512i, b: __m512i) -> __m512i {
    from_fn(|at| a[at] & b[at])
}

pub(crate) fn _mm512_rol_epi64<const BITS: u32>(a: __m512i) -> __m512i {
    a.map(|lane| lane.rotate_left(BITS))
}

pub(crate) fn _mm512_srli_epi64<const BITS: u32>(a: __m512i) -> __m512i {
    a.map(|lane| lane.unbounded_shr(BITS))
}

pub(crate) fn _mm512_srlv_epi64(a: __m512i, bits: __m512i) -> __m512i {
    from_fn(|at| if bits[at] < 64 { a[at] >> bits[at] } else { 0 })
}

pub(crate) fn _mm512_madd52lo_epu64(sum: __m512i, a: __m512i, b: __m512i) -> __m512i {
    from_fn(|at| sum[at].wrapping_add(low_52(product_52(a[at], b[at]) as u64)))
}

pub(crate) fn _mm512_madd52hi_epu64(sum: __m512i, a: __m512i, b: __m512i) -> __m512i {
    from_fn(|at| sum[at].wrapping_add((product_52(a[at], b[at]) >> 52) as u64))
}

pub(crate) fn _mm512_mask_blend_epi64(lanes: __mmask8, a: __m512i, b: __m512i) -> __m512i {
    from_fn(|at| if lanes >> at & 1 == 0 { a[at] } else { b[at] })
}

pub(crate) fn _mm512_permutex2var_epi64(a: __m512i, indexes: __m512i, b: __m512i) -> __m512i {
    indexes.map(|index| [a, b].as_flattened()[index as usize % 16])
}

pub(crate) fn _mm512_cmplt_epi64_mask(a: __m512i, b: __m512i) -> __mmask8 {
    mask(|at| a[at].cast_signed() < b[at].cast_signed())
}

pub(crate) fn _mm512_test_epi64_mask(a: __m512i, b: __m512i) -> __mmask8 {
    mask(|at| a[at] & b[at] != 0)
}

pub(crate) fn _mm512_testn_epi64_mask(a: __m512i, b: __m512i) -> __mmask8 {
    mask(|at| a[at] & b[at] == 0)
}

/// IFMA ignores the highest 12 bits of each factor.
fn product_52(a: u64, b: u64) -> u128 {
    u128::from(low_52(a)) * u128::from(low_52(b))
}

fn low_52(lane: u64) -> u64 {
    lane & ((1 << 52) - 1)
}

fn mask(is_set: impl Fn(usize) -> bool) -> __mmask8 {
    (0..8).fold(0, |lanes, at| lanes | u8::from(is_set(at)) << at)
}
