//! Checks the model against recorded results, and against the processor where it has the instructions.

use std::array::from_fn;

/// The lanes of three vectors.
type Operands = [[i64; 8]; 3];

/// Each call as it is written, and the lanes of its result.
type Results = Vec<(&'static str, [i64; 8])>;

macro_rules! results {
    ($lanes:ident: $($call:expr),+ $(,)?) => { vec![$((stringify!($call), $lanes($call))),+] };
}

/// Defines functions that call each instruction, of the model or the processor: whichever is in scope.
macro_rules! calls {
    () => {
        kernel!(
            pub(super) fn avx2(avx2: Avx2, operands: super::Operands) -> super::Results {
                let [a, b, _] = operands.map(|lanes| {
                    let [a, b, c, d, e, f, g, h] = lanes.map(|lane| lane as i32);
                    _mm256_setr_epi32(a, b, c, d, e, f, g, h)
                });
                let lanes = |vector: __m256i| {
                    let bytes: [u8; 32] = u8x32::simd_from(avx2, vector).into();
                    super::from_fn(|at| i32::from_le_bytes(bytes.as_chunks().0[at]).into())
                };
                results![lanes:
                    _mm256_setzero_si256(),
                    _mm256_set1_epi32(operands[0][0] as i32),
                    _mm256_add_epi32(a, b),
                    _mm256_or_si256(a, b),
                    _mm256_xor_si256(a, b),
                    _mm256_sllv_epi32(a, b),
                    _mm256_srlv_epi32(a, b),
                    _mm256_unpacklo_epi32(a, b),
                    _mm256_unpackhi_epi32(a, b),
                    _mm256_permute2x128_si256::<0x20>(a, b),
                    _mm256_permute2x128_si256::<0x31>(a, b),
                ]
            }
        );

        kernel!(
            pub(super) fn avx512(_avx512: Avx512, operands: super::Operands) -> super::Results {
                let [a, b, c] = operands
                    .map(|[a, b, c, d, e, f, g, h]| _mm512_setr_epi64(a, b, c, d, e, f, g, h));
                let lanes = |vector: __m512i| {
                    super::from_fn(|at| {
                        let index = _mm512_set1_epi64(at as i64);
                        let moved = _mm512_permutex2var_epi64(vector, index, vector);
                        _mm_cvtsi128_si64(_mm512_castsi512_si128(moved))
                    })
                };
                results![lanes:
                    _mm512_setzero_si512(),
                    _mm512_set1_epi64(operands[0][0]),
                    _mm512_add_epi64(a, b),
                    _mm512_sub_epi64(a, b),
                    _mm512_abs_epi64(a),
                    _mm512_and_si512(a, b),
                    _mm512_rol_epi64::<1>(a),
                    _mm512_rol_epi64::<4>(a),
                    _mm512_srli_epi64::<51>(a),
                    _mm512_srlv_epi64(a, b),
                    _mm512_madd52lo_epu64(a, b, c),
                    _mm512_madd52hi_epu64(a, b, c),
                    _mm512_mask_blend_epi64(operands[2][0] as u8, a, b),
                    _mm512_permutex2var_epi64(a, b, c),
                    _mm512_set1_epi64(_mm512_cmplt_epi64_mask(a, b).into()),
                    _mm512_set1_epi64(_mm512_test_epi64_mask(a, b).into()),
                    _mm512_set1_epi64(_mm512_testn_epi64_mask(a, b).into()),
                ]
            }
        );
    };
}

mod modelled {
    use crate::model::*;

    calls!();
}

#[cfg(target_arch = "x86_64")]
mod real {
    use std::arch::x86_64::*;

    use fearless_simd::{SimdFrom, kernel, u8x32};

    calls!();
}

/// Seeded operands: any bits, shift counts up to and beyond the width, and neighbours of powers of two.
fn operands() -> impl Iterator<Item = Operands> {
    let mut random = blake3::Hasher::new().finalize_xof();
    let mut lane = move || {
        let mut bytes = [0; 9];
        random.fill(&mut bytes);
        let [kind, bits @ ..] = bytes;
        let bits = i64::from_le_bytes(bits);
        let near_power = (1_i64 << (bits & 63)).wrapping_add((bits >> 6) % 2);
        [bits, bits % 70, near_power, near_power.wrapping_neg()][usize::from(kind % 4)]
    };
    (0..2000).map(move |_| from_fn(|_| from_fn(|_| lane())))
}

/// Returns a hash of the model's results, having compared each with the processor's if there is one.
fn compare(
    model: impl Fn(Operands) -> Results,
    processor: Option<impl Fn(Operands) -> Results>,
) -> String {
    let mut hash = blake3::Hasher::new();
    for operands in operands() {
        let real = processor.as_ref().map(|results| results(operands));
        for (at, result) in model(operands).into_iter().enumerate() {
            if let Some(real) = &real {
                assert_eq!(result, real[at], "{operands:x?}");
            }
            hash.update(result.1.map(i64::to_le_bytes).as_flattened());
        }
    }
    hash.finalize().to_hex()[..16].to_owned()
}

#[test]
fn the_model_gives_the_results_of_avx2() {
    let processor = cfg_select! {
        target_arch = "x86_64" => {
            fearless_simd::Level::new().as_avx2().map(|token| move |it| real::avx2(token, it))
        }
        _ => { None::<fn(Operands) -> Results> }
    };
    assert_eq!(compare(|it| modelled::avx2(super::Avx2, it), processor), "f1c288878a87c846");
}

#[test]
fn the_model_gives_the_results_of_avx512() {
    let processor = cfg_select! {
        target_arch = "x86_64" => {
            fearless_simd::Level::new().as_avx512().map(|token| move |it| real::avx512(token, it))
        }
        _ => { None::<fn(Operands) -> Results> }
    };
    assert_eq!(compare(|it| modelled::avx512(super::Avx512, it), processor), "1f478d3f68ab8554");
}
