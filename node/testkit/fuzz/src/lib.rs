//! Properties of Cairn's parsers that must hold for any bytes.
//!
//! Each module is one [`Target`]: a check that panics when a property is violated, and valid inputs
//! from which mutation starts. Two drivers call the checks. The tests of this crate replay the files
//! in `findings/` and a fixed sequence of mutations. `make fuzz` runs libFuzzer, with the programs in
//! `targets/`.

#[cfg(feature = "storage")]
pub mod blocks;
pub mod conditions;
mod federation;
#[cfg(feature = "storage")]
pub mod filters;
pub mod frames;
#[cfg(feature = "storage")]
pub mod journal;
pub mod json;
pub mod packed;
pub mod proofs;
pub mod receipts;
#[cfg(test)]
mod tests;

use std::{env, fs, path::PathBuf};

/// The memory that a parser may take for any input, in bytes. The mesh reserves half of it ahead of a
/// frame.
const MEMORY_BYTES_MAX: usize = 512 * 1024;

/// The memory that a parser may take for each byte of its input. Nested JSON arrays take half of it.
const MEMORY_PER_BYTE_MAX: usize = 128;

/// The parsers of one kind of input.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name of its program, and of its folder in `findings/`.
    pub name: &'static str,
    /// Parses any bytes, and panics when a property is violated.
    pub check: fn(&[u8]),
    /// Makes valid inputs, the same ones each time.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

impl Target {
    /// Writes the seeds into the folder that `CAIRN_FUZZ_CORPUS` names, if it is set.
    ///
    /// # Panics
    /// When the folder cannot be written.
    pub fn write_corpus(&self) {
        let Some(folder) = env::var_os("CAIRN_FUZZ_CORPUS").map(PathBuf::from) else { return };
        fs::create_dir_all(&folder).expect("the corpus is writable");
        for (index, seed) in (self.seeds)().iter().enumerate() {
            fs::write(folder.join(format!("seed-{index}")), seed).expect("the corpus is writable");
        }
    }
}

/// Runs a parser, and checks that its memory is bounded by the size of the input, whatever lengths
/// and counts the input claims.
fn bounded<T>(input: &[u8], parse: impl Fn() -> T) -> T {
    let allowed = (MEMORY_BYTES_MAX + MEMORY_PER_BYTE_MAX * input.len()) as u64;
    let mut parsed = None;
    let mut peak = allocation_counter::measure(|| parsed = Some(parse())).bytes_max;
    if peak > allowed {
        // The ledger's cache of keys may have grown, which it does not do again for the same keys.
        peak = allocation_counter::measure(|| drop(parse())).bytes_max;
    }
    assert!(peak <= allowed, "{peak} bytes of memory for an input of {}", input.len());
    parsed.expect("`measure` calls the closure")
}

/// Decodes a binary format in which each value has one encoding, and checks that encoding the value
/// gives the input again.
fn round_trip<T, E>(
    input: &[u8],
    decode: impl Fn(&[u8]) -> Result<T, E>,
    encode: impl FnOnce(&T) -> Vec<u8>,
) -> Option<T> {
    let value = bounded(input, || decode(input)).ok()?;
    assert_eq!(encode(&value), input, "a value has one encoding");
    Some(value)
}
