//! A Bloom filter that has all bits of a key in one word, so that a test reads one line of memory.
//!
//! Each [run](super::run) has filters for the families with point lookups, so that most absent keys cost no read of the
//! disk. A filter without words lets every key pass.

/// With so many keys in a word, about one of 200 absent keys passes.
const KEYS_PER_WORD: u64 = 4;

/// A word of a filter, big-endian as on the disk.
pub(super) type Word = [u8; 8];

pub(super) fn for_keys(keys: u64) -> Vec<Word> {
    vec![Word::default(); keys.div_ceil(KEYS_PER_WORD) as usize]
}

/// The upper half of the hash chooses the word.
fn word_index(filter: &[Word], hash: u64) -> usize {
    (((hash >> 32) * filter.len() as u64) >> 32) as usize
}

/// Five groups of six lower bits of the hash each choose a bit.
fn bits(hash: u64) -> u64 {
    let bit = |shift: u32| 1_u64 << (hash >> shift & 63);
    bit(0) | bit(6) | bit(12) | bit(18) | bit(24)
}

pub(super) fn add(filter: &mut [Word], hash: u64) {
    if let Some(word) = filter.get_mut(word_index(filter, hash)) {
        *word = (u64::from_be_bytes(*word) | bits(hash)).to_be_bytes();
    }
}

pub(super) fn may_have(filter: &[Word], hash: u64) -> bool {
    let bits = bits(hash);
    filter.get(word_index(filter, hash)).is_none_or(|word| u64::from_be_bytes(*word) & bits == bits)
}
