//! SHA-256 (FIPS 180-4) of eight texts at a time with AVX2, one in each lane.

use crate::{
    instructions::*,
    xof::{IV, Words, rotate_right, transpose},
};

const BLOCK_BYTES: usize = 64;
const LANES: usize = 8;

#[rustfmt::skip]
const ROUND_CONSTANTS: [u32; 64] = [
    0x428A_2F98, 0x7137_4491, 0xB5C0_FBCF, 0xE9B5_DBA5, 0x3956_C25B, 0x59F1_11F1, 0x923F_82A4, 0xAB1C_5ED5,
    0xD807_AA98, 0x1283_5B01, 0x2431_85BE, 0x550C_7DC3, 0x72BE_5D74, 0x80DE_B1FE, 0x9BDC_06A7, 0xC19B_F174,
    0xE49B_69C1, 0xEFBE_4786, 0x0FC1_9DC6, 0x240C_A1CC, 0x2DE9_2C6F, 0x4A74_84AA, 0x5CB0_A9DC, 0x76F9_88DA,
    0x983E_5152, 0xA831_C66D, 0xB003_27C8, 0xBF59_7FC7, 0xC6E0_0BF3, 0xD5A7_9147, 0x06CA_6351, 0x1429_2967,
    0x27B7_0A85, 0x2E1B_2138, 0x4D2C_6DFC, 0x5338_0D13, 0x650A_7354, 0x766A_0ABB, 0x81C2_C92E, 0x9272_2C85,
    0xA2BF_E8A1, 0xA81A_664B, 0xC24B_8B70, 0xC76C_51A3, 0xD192_E819, 0xD699_0624, 0xF40E_3585, 0x106A_A070,
    0x19A4_C116, 0x1E37_6C08, 0x2748_774C, 0x34B0_BCB5, 0x391C_0CB3, 0x4ED8_AA4A, 0x5B9C_CA4F, 0x682E_6FF3,
    0x748F_82EE, 0x78A5_636F, 0x84C8_7814, 0x8CC7_0208, 0x90BE_FFFA, 0xA450_6CEB, 0xBEF9_A3F7, 0xC671_78F2,
];

kernel!(
    pub(crate) fn digests(avx2: Avx2, texts: &[&[u8]]) -> Vec<[u8; 32]> {
        // All lanes take as long as the longest text, so texts of similar length go together.
        let mut order: Vec<usize> = (0..texts.len()).collect();
        order.sort_unstable_by_key(|at| texts[*at].len());
        let mut digests = vec![[0; 32]; texts.len()];
        for together in order.chunks(LANES) {
            let mut state = [_mm256_setzero_si256(); 8];
            for (words, first) in state.iter_mut().zip(IV) {
                *words = _mm256_set1_epi32(first.cast_signed());
            }
            let mut blocks = [[0; BLOCK_BYTES]; LANES];
            let mut unfinished = 0..together.len();
            for number in 0.. {
                for lane in unfinished.clone() {
                    blocks[lane] = padded_block(texts[together[lane]], number);
                }
                compress(&mut state, &blocks);
                while !unfinished.is_empty()
                    && last_block(texts[together[unfinished.start]]) == number
                {
                    let words = transpose(&state)[unfinished.start];
                    let mut digest: [u8; 32] = u8x32::simd_from(avx2, words).into();
                    digest.chunks_exact_mut(4).for_each(<[u8]>::reverse);
                    digests[together[unfinished.start]] = digest;
                    unfinished.start += 1;
                }
                if unfinished.is_empty() {
                    break;
                }
            }
        }
        digests
    }
);

/// The number of the block that ends with the length of the text.
fn last_block(text: &[u8]) -> usize {
    (text.len() + 8) / BLOCK_BYTES
}

/// A block of the text with its padding: one bit, zeros, and the length in bits.
#[inline]
fn padded_block(text: &[u8], number: usize) -> [u8; BLOCK_BYTES] {
    let mut block = [0; BLOCK_BYTES];
    if let Some(rest) = text.get(number * BLOCK_BYTES..) {
        if let Some(whole) = rest.first_chunk() {
            return *whole;
        }
        block[..rest.len()].copy_from_slice(rest);
        block[rest.len()] = 0x80;
    }
    if number == last_block(text) {
        block[BLOCK_BYTES - 8..].copy_from_slice(&(8 * text.len() as u64).to_be_bytes());
    }
    block
}

#[cfg_attr(not(test), target_feature(enable = "avx2"))]
fn compress(state: &mut Words, blocks: &[[u8; BLOCK_BYTES]; LANES]) {
    let mut schedule = [_mm256_setzero_si256(); 64];
    for (at, words) in schedule[..16].iter_mut().enumerate() {
        let of = |lane: usize| i32::from_be_bytes(blocks[lane].as_chunks().0[at]);
        *words = _mm256_setr_epi32(of(0), of(1), of(2), of(3), of(4), of(5), of(6), of(7));
    }
    for at in 16..64 {
        let early = small_sigma(schedule[at - 15], [7, 18, 3]);
        let late = small_sigma(schedule[at - 2], [17, 19, 10]);
        schedule[at] = add(add(schedule[at - 16], early), add(schedule[at - 7], late));
    }
    let mut working = *state;
    for (words, constant) in schedule.iter().zip(ROUND_CONSTANTS) {
        let [a, b, c, d, e, f, g, h] = working;
        let input = add(h, add(*words, _mm256_set1_epi32(constant.cast_signed())));
        let first = add(input, add(big_sigma(e, [6, 11, 25]), choose(e, f, g)));
        let majority = choose(_mm256_xor_si256(a, b), c, b);
        let second = add(big_sigma(a, [2, 13, 22]), majority);
        working = [add(first, second), a, b, c, add(d, first), e, f, g];
    }
    for (words, added) in state.iter_mut().zip(working) {
        *words = add(*words, added);
    }
}

#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
fn add(a: __m256i, b: __m256i) -> __m256i {
    _mm256_add_epi32(a, b)
}

/// The bits of `set` where `mask` has ones, and those of `clear` elsewhere.
#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
fn choose(mask: __m256i, set: __m256i, clear: __m256i) -> __m256i {
    let differing = _mm256_xor_si256(set, clear);
    _mm256_xor_si256(set, _mm256_xor_si256(_mm256_or_si256(differing, mask), mask))
}

#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
fn big_sigma(words: __m256i, [a, b, c]: [i32; 3]) -> __m256i {
    let two = _mm256_xor_si256(rotate_right(words, a), rotate_right(words, b));
    _mm256_xor_si256(two, rotate_right(words, c))
}

#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
fn small_sigma(words: __m256i, [a, b, shift]: [i32; 3]) -> __m256i {
    let two = _mm256_xor_si256(rotate_right(words, a), rotate_right(words, b));
    _mm256_xor_si256(two, _mm256_srlv_epi32(words, _mm256_set1_epi32(shift)))
}

#[cfg(test)]
mod tests {
    use sha2::{Digest, Sha256};

    use super::*;

    #[test]
    fn digests_are_those_of_the_library_for_every_length_and_any_neighbours() {
        let bytes: Vec<u8> = (0..70_000_u32).map(|at| (at * 31 % 251) as u8).collect();
        let lengths = (0..300).map(|at| at * 7 % 300).chain([65_536, 1100, 0, 64]);
        let texts: Vec<&[u8]> = lengths.zip(0..).map(|(it, at)| &bytes[at..at + it]).collect();
        let expected: Vec<[u8; 32]> = texts.iter().map(|it| Sha256::digest(it).into()).collect();
        assert!(digests(Avx2, &[]).is_empty());
        for together in [1, 3, 8, 9, texts.len()] {
            for (texts, expected) in texts.chunks(together).zip(expected.chunks(together)) {
                assert_eq!(digests(Avx2, texts), expected, "{together} over the model");
                let real = cairn_simd::sha256_all(texts);
                assert!(real.is_none_or(|it| it == expected), "{together}");
            }
        }
    }
}
