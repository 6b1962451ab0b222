//! A Bloom filter that has all bits of a key in one word, so that a test reads one line of memory.
//!
//! Each [run](super::run) has one for each family with point lookups, so that most absent keys cost no read of the
//! disk.

/// A run with more keys in a family has no filter for it, which bounds the memory of a filter. Each lookup then reads
/// the disk for that run, but merges leave only few runs of this size.
const KEYS_MAX: u64 = 8 << 20;
/// About one of 200 absent keys passes.
const KEYS_PER_WORD: u64 = 4;

/// The words of a filter. A filter without words lets every key pass.
#[derive(Debug, Default)]
pub(super) struct Filter(pub(super) Vec<u64>);

/// The bits that stand for one key.
struct Probe {
    /// The index of the word that has them.
    word: usize,
    bits: u64,
}

impl Filter {
    pub(super) fn for_keys(keys: u64) -> Self {
        let words = if keys <= KEYS_MAX { keys.div_ceil(KEYS_PER_WORD) } else { 0 };
        Self(vec![0; words as usize])
    }

    /// The upper half of the hash chooses the word, and five groups of six lower bits each choose a bit.
    fn probe(&self, hash: u64) -> Probe {
        let word = ((hash >> 32) * self.0.len() as u64) >> 32;
        let bit = |shift: u32| 1_u64 << (hash >> shift & 63);
        Probe { word: word as usize, bits: bit(0) | bit(6) | bit(12) | bit(18) | bit(24) }
    }

    pub(super) fn add(&mut self, hash: u64) {
        let Probe { word, bits } = self.probe(hash);
        if let Some(word) = self.0.get_mut(word) {
            *word |= bits;
        }
    }

    pub(super) fn may_have(&self, hash: u64) -> bool {
        let Probe { word, bits } = self.probe(hash);
        self.0.get(word).is_none_or(|word| word & bits == bits)
    }
}
