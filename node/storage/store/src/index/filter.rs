//! A Bloom filter that has all bits of a key in one word, so that a test reads one line of memory.

/// A run with more keys in a family has no filter for it. There are few such runs, and so memory stays bounded.
const KEYS_MAX: u64 = 8 << 20;
/// About one of 200 absent keys passes.
const KEYS_PER_WORD: u64 = 4;

/// Without words, every key passes.
#[derive(Debug, Default)]
pub(super) struct Filter(pub(super) Vec<u64>);

impl Filter {
    pub(super) fn for_keys(keys: u64) -> Self {
        Self(vec![0; if keys <= KEYS_MAX { keys.div_ceil(KEYS_PER_WORD) as usize } else { 0 }])
    }

    /// The number of the word for a hash, and the bits in it.
    fn bits(&self, hash: u64) -> (usize, u64) {
        let word = ((hash >> 32) * self.0.len() as u64) >> 32;
        let bit = |shift: u32| 1 << (hash >> shift & 63);
        (word as usize, bit(0) | bit(6) | bit(12) | bit(18) | bit(24))
    }

    pub(super) fn add(&mut self, hash: u64) {
        let (word, bits) = self.bits(hash);
        if let Some(word) = self.0.get_mut(word) {
            *word |= bits;
        }
    }

    pub(super) fn may_have(&self, hash: u64) -> bool {
        let (word, bits) = self.bits(hash);
        self.0.get(word).is_none_or(|word| word & bits == bits)
    }
}
