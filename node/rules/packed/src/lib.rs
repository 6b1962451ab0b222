//! The packed form in which validators store and send the text of a transaction.
//!
//! Fixed parts of the JSON become one byte each. Ids, keys and signatures become raw bytes, and a
//! repeated id or key becomes a reference. Free-form data stays in clear, except for ids, keys,
//! fulfillments and 32 or more hexadecimal digits in a row.
//!
//! Each code stands for exactly the bytes that it replaces, so any input comes back unchanged, whether
//! it is JSON or not. Texts share no state, so each can be read or erased alone. A text has several
//! valid packed forms: hash and sign the text, never its packed form.
//!
//! ```text
//! packed = 0 ‖ text
//!        | 1 ‖ length of the text (u16, big-endian) ‖ codes
//! ```
//!
//! `format.rs` lists the codes. Stored blocks use them, so their meaning never changes.

mod digits;
mod format;
mod fragments;
mod packer;
#[cfg(test)]
mod tests;
mod unpacker;

use std::{error::Error, fmt};

use crate::format::{CODED, PLAIN};

/// Appends the packed form of any bytes (a transaction's text, erased or malformed too). At most 1
/// byte longer than the text.
pub fn pack(text: &[u8], packed: &mut Vec<u8>) {
    let start = packed.len();
    if let Ok(length) = u16::try_from(text.len()) {
        packed.reserve(text.len() / 2);
        packed.push(CODED);
        packed.extend(length.to_be_bytes());
        packer::write_codes(text, packed);
        if packed.len() - start <= text.len() {
            return;
        }
        packed.truncate(start);
    }
    packed.push(PLAIN);
    packed.extend_from_slice(text);
}

/// Appends the text. Never panics.
///
/// # Errors
/// If the text would exceed `most` bytes, which is checked before memory is allocated, or if `packed`
/// is malformed. `text` keeps its content then.
pub fn unpack(packed: &[u8], most: usize, text: &mut Vec<u8>) -> Result<(), Malformed> {
    match packed {
        [PLAIN, plain @ ..] if plain.len() <= most => {
            text.extend_from_slice(plain);
            Ok(())
        }
        [CODED, high, low, codes @ ..] => {
            let start = text.len();
            let length = usize::from(u16::from_be_bytes([*high, *low]));
            if length > most {
                return Err(Malformed);
            }
            text.resize(start + length, 0);
            unpacker::read_codes(codes, &mut text[start..]).ok_or_else(|| {
                text.truncate(start);
                Malformed
            })
        }
        _ => Err(Malformed),
    }
}

/// The bytes are not the packed form of a text within the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

impl fmt::Display for Malformed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a packed transaction is malformed or too large")
    }
}

impl Error for Malformed {}
