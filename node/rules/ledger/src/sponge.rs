//! SHA3-256 (FIPS 202) of several texts at a time. Processors with SIMD instructions permute four
//! states in little more time than one, and hashing is half the cost of parsing a transaction.

use keccak::{Backend, BackendClosure, Keccak, ParState1600, State1600};

/// Bytes that are absorbed between two permutations.
const RATE: usize = 136;

/// A hash computation in progress.
#[derive(Clone, Default)]
pub(crate) struct Sponge {
    state: State1600,
    /// Number of bytes in the current block, which is not full yet.
    filled: usize,
}

/// Continues each hash with a text, given in pieces.
pub(crate) fn absorb<'s, 't, T: Iterator<Item = &'t [u8]>>(
    texts: impl Iterator<Item = (&'s mut Sponge, T)>,
) {
    let text = |(sponge, pieces)| PendingText { sponge, pieces, rest: &[] };
    Keccak::new().with_backend(Absorb(texts.map(text)));
}

/// Completes each hash.
pub(crate) fn digests(sponges: &mut [Sponge]) -> impl Iterator<Item = [u8; 32]> {
    Keccak::new().with_backend(Finish(sponges));
    sponges.iter().map(|sponge| {
        let mut digest = [0; 32];
        for (bytes, lane) in digest.chunks_exact_mut(8).zip(sponge.state) {
            bytes.copy_from_slice(&lane.to_le_bytes());
        }
        digest
    })
}

/// A text that is being absorbed by a sponge.
struct PendingText<'s, 't, T> {
    sponge: &'s mut Sponge,
    pieces: T,
    /// The remaining bytes of the current piece.
    rest: &'t [u8],
}

impl<'t, T: Iterator<Item = &'t [u8]>> PendingText<'_, 't, T> {
    /// Fills the current block. Returns false when the text ends before the block is full.
    fn fill(&mut self, state: &mut State1600) -> bool {
        loop {
            let filled = self.sponge.filled;
            if let (0, Some((block, rest))) = (filled, self.rest.split_first_chunk::<RATE>()) {
                xor_words(state, block.as_chunks().0);
                self.rest = rest;
                return true;
            }
            let (fitting, rest) = self.rest.split_at(self.rest.len().min(RATE - filled));
            xor(state, filled, fitting);
            self.sponge.filled = filled + fitting.len();
            self.rest = rest;
            if self.sponge.filled == RATE {
                self.sponge.filled = 0;
                return true;
            }
            let Some(piece) = self.pieces.next() else { return false };
            self.rest = piece;
        }
    }
}

/// XORs bytes into a state, starting at byte `from`.
fn xor(state: &mut State1600, from: usize, bytes: &[u8]) {
    // The head completes a lane that earlier bytes have begun.
    let (head, bytes) = bytes.split_at(bytes.len().min(from.next_multiple_of(8) - from));
    let word = |bytes: &[u8]| bytes.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte));
    if !head.is_empty() {
        state[from / 8] ^= word(head) << (from % 8 * 8);
    }
    let state = &mut state[from.div_ceil(8)..];
    let (whole, last) = bytes.as_chunks();
    xor_words(state, whole);
    if !last.is_empty() {
        state[whole.len()] ^= word(last);
    }
}

#[inline]
fn xor_words(lanes: &mut [u64], words: &[[u8; 8]]) {
    for (lane, word) in lanes.iter_mut().zip(words) {
        *lane ^= u64::from_le_bytes(*word);
    }
}

/// Pads and permutes the last block of each sponge.
struct Finish<'s>(&'s mut [Sponge]);

impl BackendClosure for Finish<'_> {
    fn call_once<B: Backend>(self) {
        let mut states = ParState1600::<B>::default();
        for sponges in self.0.chunks_mut(states.len()) {
            for (state, sponge) in states.iter_mut().zip(&*sponges) {
                *state = sponge.state;
                // The padding of SHA-3: the byte 0x06 follows the text, and the last bit of the block is set.
                state[sponge.filled / 8] ^= 0x06 << (sponge.filled % 8 * 8);
                state[RATE / 8 - 1] ^= 0x80 << 56;
            }
            match sponges {
                [_] => B::get_f1600()(&mut states[0]),
                _ => B::get_par_f1600()(&mut states),
            }
            for (state, sponge) in states.iter().zip(sponges) {
                sponge.state = *state;
            }
        }
    }
}

/// Absorbs all texts, as many at a time as the processor permutes in parallel.
struct Absorb<I>(I);

impl<'s, 't, T, I> BackendClosure for Absorb<I>
where
    T: Iterator<Item = &'t [u8]>,
    I: Iterator<Item = PendingText<'s, 't, T>>,
{
    fn call_once<B: Backend>(self) {
        let permute = B::get_f1600();
        let permute_all = B::get_par_f1600();
        let mut texts = self.0;
        let mut states = ParState1600::<B>::default();
        // Each of the parallel states has a slot for the text that it absorbs.
        let mut slots: Vec<Option<PendingText<'s, 't, T>>> = states.iter().map(|_| None).collect();
        loop {
            // Fill a block in each state. When a text ends, the next one takes its slot.
            for (state, slot) in states.iter_mut().zip(&mut slots) {
                while slot.as_mut().is_none_or(|text| !text.fill(state)) {
                    if let Some(done) = slot.take() {
                        done.sponge.state = *state;
                    }
                    *slot = texts.next();
                    let Some(next) = slot else { break };
                    *state = next.sponge.state;
                }
            }
            let mut full = states.iter_mut().zip(&slots).filter(|(_, slot)| slot.is_some());
            match (full.next(), full.next()) {
                (None, _) => return,
                (Some((state, _)), None) => permute(state),
                (Some(_), Some(_)) => permute_all(&mut states),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::iter::once;

    use proptest::{collection::vec, prelude::*};
    use sha3::{Digest, Sha3_256};

    use super::*;

    proptest! {
        /// Texts with a common prefix, each split into pieces at random.
        #[test]
        fn hashes_are_those_of_the_crate_sha3(
            begin in vec(any::<u8>(), 0..300),
            texts in vec(vec(vec(any::<u8>(), 0..300), 0..4), 0..12),
        ) {
            let mut begun = Sponge::default();
            absorb([(&mut begun, [&begin[..]].into_iter())].into_iter());
            let begun_there = Sha3_256::new().chain_update(&begin);
            let expected = texts.iter().map(|text| begun_there.clone().chain_update(text.concat()));
            let expected: Vec<[u8; 32]> = expected.map(|hash| hash.finalize().into()).collect();
            let mut sponges = vec![begun; texts.len()];
            absorb(sponges.iter_mut().zip(&texts).map(|(it, text)| (it, text.iter().map(Vec::as_slice))));
            prop_assert_eq!(digests(&mut sponges).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn texts_of_every_length_are_padded_correctly() {
        let text = [0xA5; 3 * RATE];
        let mut sponges = vec![Sponge::default(); text.len()];
        absorb(sponges.iter_mut().enumerate().map(|(length, it)| (it, once(&text[..length]))));
        for (length, found) in digests(&mut sponges).enumerate() {
            assert_eq!(found, *Sha3_256::digest(&text[..length]), "{length} bytes");
        }
    }
}
