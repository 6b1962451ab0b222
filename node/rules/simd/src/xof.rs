//! The extended output of BLAKE3 for an input of one chunk, eight blocks at a time with AVX2. The
//! blocks of output differ only in their counter, so each lane computes one of them.

use blake3::{BLOCK_LEN, CHUNK_LEN};

use crate::instructions::*;

/// BLAKE3 begins with the same words as SHA-256.
#[rustfmt::skip]
pub(crate) const IV: [u32; 8] = [
    0x6A09_E667, 0xBB67_AE85, 0x3C6E_F372, 0xA54F_F53A, 0x510E_527F, 0x9B05_688C, 0x1F83_D9AB, 0x5BE0_CD19,
];
/// The order of the message words in the next round.
const PERMUTATION: [usize; 16] = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8];
const CHUNK_START: i32 = 1;
const CHUNK_END: i32 = 2;
const ROOT: i32 = 8;

/// Eight words of eight independent computations.
pub(crate) type Words = [__m256i; 8];

kernel!(
    pub(crate) fn expand(avx2: Avx2, input: &[u8], output: &mut [u8; 2048]) {
        assert!(input.len() <= CHUNK_LEN, "a longer input is hashed as a tree");
        let (leading, last) = input.split_at(input.len().saturating_sub(1) / BLOCK_LEN * BLOCK_LEN);
        let mut chaining = IV.map(|word| _mm256_set1_epi32(word.cast_signed()));
        let mut flags = CHUNK_START;
        for block in leading.chunks(BLOCK_LEN) {
            [chaining, _] = compress(&chaining, block, _mm256_setzero_si256(), flags);
            flags = 0;
        }
        let mut counters = _mm256_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7);
        for blocks in output.as_chunks_mut::<32>().0.as_chunks_mut::<16>().0 {
            let halves = compress(&chaining, last, counters, flags | CHUNK_END | ROOT);
            for (half, words) in halves.iter().enumerate() {
                for (lane, bytes) in transpose(words).iter().enumerate() {
                    blocks[2 * lane + half] = u8x32::simd_from(avx2, *bytes).into();
                }
            }
            counters = _mm256_add_epi32(counters, _mm256_set1_epi32(8));
        }
    }
);

/// The compression function. The first half of the result is the next chaining value.
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
fn compress(chaining: &Words, block: &[u8], counters: __m256i, flags: i32) -> [Words; 2] {
    let mut padded = [0; BLOCK_LEN];
    padded[..block.len()].copy_from_slice(block);
    let mut message: [i32; 16] =
        std::array::from_fn(|at| i32::from_le_bytes(padded.as_chunks().0[at]));
    let mut state = [_mm256_setzero_si256(); 16];
    state[..8].copy_from_slice(chaining);
    for at in 0..4 {
        state[8 + at] = _mm256_set1_epi32(IV[at].cast_signed());
    }
    state[12] = counters;
    state[14] = _mm256_set1_epi32(block.len() as i32);
    state[15] = _mm256_set1_epi32(flags);
    for _ in 0..7 {
        mix(&mut state, [0, 4, 8, 12], message[0], message[1]);
        mix(&mut state, [1, 5, 9, 13], message[2], message[3]);
        mix(&mut state, [2, 6, 10, 14], message[4], message[5]);
        mix(&mut state, [3, 7, 11, 15], message[6], message[7]);
        mix(&mut state, [0, 5, 10, 15], message[8], message[9]);
        mix(&mut state, [1, 6, 11, 12], message[10], message[11]);
        mix(&mut state, [2, 7, 8, 13], message[12], message[13]);
        mix(&mut state, [3, 4, 9, 14], message[14], message[15]);
        let previous = message;
        for at in 0..16 {
            message[at] = previous[PERMUTATION[at]];
        }
    }
    let mut halves = [*chaining; 2];
    for at in 0..8 {
        halves[0][at] = _mm256_xor_si256(state[at], state[8 + at]);
        halves[1][at] = _mm256_xor_si256(chaining[at], state[8 + at]);
    }
    halves
}

/// The quarter-round G.
#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
fn mix(state: &mut [__m256i; 16], [a, b, c, d]: [usize; 4], first: i32, second: i32) {
    for (word, d_bits, b_bits) in [(first, 16, 12), (second, 8, 7)] {
        state[a] = _mm256_add_epi32(_mm256_add_epi32(state[a], _mm256_set1_epi32(word)), state[b]);
        state[d] = rotate_right(_mm256_xor_si256(state[d], state[a]), d_bits);
        state[c] = _mm256_add_epi32(state[c], state[d]);
        state[b] = rotate_right(_mm256_xor_si256(state[b], state[c]), b_bits);
    }
}

#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
pub(crate) fn rotate_right(words: __m256i, bits: i32) -> __m256i {
    let low = _mm256_srlv_epi32(words, _mm256_set1_epi32(bits));
    _mm256_or_si256(low, _mm256_sllv_epi32(words, _mm256_set1_epi32(32 - bits)))
}

/// Lane `j` of vector `i` becomes lane `i` of vector `j`.
#[inline]
#[cfg_attr(not(test), target_feature(enable = "avx2"))]
pub(crate) fn transpose(words: &Words) -> Words {
    let mut rows = *words;
    for at in 0..4 {
        rows[at] = _mm256_permute2x128_si256::<0x20>(words[at], words[4 + at]);
        rows[4 + at] = _mm256_permute2x128_si256::<0x31>(words[at], words[4 + at]);
    }
    for four in rows.as_chunks_mut().0 {
        for _ in 0..2 {
            let [a, b, c, d] = *four;
            *four = [
                _mm256_unpacklo_epi32(a, c),
                _mm256_unpackhi_epi32(a, c),
                _mm256_unpacklo_epi32(b, d),
                _mm256_unpackhi_epi32(b, d),
            ];
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_is_that_of_the_library_for_every_length() {
        let mut expected = [0; 2048];
        for length in 0..CHUNK_LEN + 100 {
            let input = expected[..length].to_vec();
            blake3::Hasher::new().update(&input).finalize_xof().fill(&mut expected);
            let mut output = [0; 2048];
            cairn_simd::blake3_expand(&input, &mut output);
            assert_eq!(output, expected, "{length}");
            if length <= CHUNK_LEN {
                output.fill(0);
                expand(Avx2, &input, &mut output);
                assert_eq!(output, expected, "{length} over the model");
            }
        }
    }
}
