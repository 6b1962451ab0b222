//! Chooses the codes for a text. It does not parse JSON: it looks for a fragment, and otherwise takes
//! the bytes up to the next quotation mark as one value.

use crate::{
    digits::{are_hex, decode_base64, decode_hex, is_hex},
    format::{
        BASE64, BEFORE_KEY, BEFORE_SIGNATURE, FINGERPRINT, FINGERPRINT_DIGITS, FULFILLMENT,
        FULFILLMENT_BYTES, FULFILLMENT_DIGITS, HEX, ID, KEY, LITERAL, RECENT_ID, RECENT_KEY,
        Recent,
    },
    fragments,
};

/// Shorter runs of hexadecimal digits stay as they are.
const HEX_DIGITS_MIN: usize = 32;
/// Digits are searched in chunks of this size. Each run that is long enough contains a whole chunk.
const CHUNK: usize = HEX_DIGITS_MIN / 2;
/// Longer ASCII gets a length, so that it is unpacked by one copy.
const ASCII_BYTES_MAX: usize = 32;

/// Appends the codes for a text of less than 64 KiB.
pub(crate) fn write_codes(text: &[u8], codes: &mut Vec<u8>) {
    let mut packer = Packer { codes, recent: Recent::default(), last_key: None };
    let mut at = 0;
    while at < text.len() {
        let (before, rest) = text.split_at(at);
        at += if let Some((code, length)) = fragments::longest_at(rest) {
            packer.codes.push(code);
            length
        } else if rest[0] == b'"' {
            packer.codes.push(b'"');
            1
        } else if before.ends_with(b"sha-256;") && packer.fingerprint(rest).is_some() {
            FINGERPRINT_DIGITS
        } else {
            let length = memchr::memchr(b'"', rest).unwrap_or(rest.len());
            packer.value(&rest[..length]);
            length
        };
    }
}

/// A method that returns `None` has written nothing.
struct Packer<'a> {
    codes: &'a mut Vec<u8>,
    recent: Recent,
    /// The digits and the bytes of the last key. An output names its key twice.
    last_key: Option<(&'a [u8], [u8; 32])>,
}

impl<'a> Packer<'a> {
    fn value(&mut self, value: &'a [u8]) {
        let written = match value.len() {
            ..HEX_DIGITS_MIN => return self.literal(value),
            43 | 44 => self.key(value),
            64 => self.id(value),
            FULFILLMENT_DIGITS => self.fulfillment(value),
            // The DER of a threshold's fulfillment begins with these digits.
            length if length > FULFILLMENT_DIGITS && value.starts_with(b"oo") => self.base64(value),
            _ => None,
        };
        if written.is_none() {
            self.free_form(value);
        }
    }

    fn id(&mut self, digits: &[u8]) -> Option<()> {
        are_hex(digits).then(|| {
            let mut id = [0; 32];
            decode_hex(digits, &mut id);
            self.new_or_recent(&id, ID, RECENT_ID);
        })
    }

    /// The decoder accepts only the one spelling that the encoder writes.
    fn key(&mut self, digits: &'a [u8]) -> Option<()> {
        let mut key = [0; 32];
        match self.last_key {
            Some((last, bytes)) if last == digits => key = bytes,
            _ => five8::decode_32(digits, &mut key).ok()?,
        }
        self.last_key = Some((digits, key));
        self.new_or_recent(&key, KEY, RECENT_KEY);
        Some(())
    }

    fn new_or_recent(&mut self, value: &[u8; 32], new: u8, recent: u8) {
        if let Some(slot) = self.recent.slot_of(value) {
            self.codes.extend([recent, slot]);
        } else {
            self.codes.push(new);
            self.codes.extend_from_slice(value);
            self.recent.add(value);
        }
    }

    fn fulfillment(&mut self, digits: &[u8]) -> Option<()> {
        let mut der = [0; FULFILLMENT_BYTES];
        decode_base64(digits, &mut der).then_some(())?;
        let (key, rest) = der.strip_prefix(&BEFORE_KEY)?.split_first_chunk::<32>()?;
        let signature = rest.strip_prefix(&BEFORE_SIGNATURE)?;
        self.codes.push(FULFILLMENT);
        self.codes.extend_from_slice(key);
        self.codes.extend_from_slice(signature);
        self.recent.add(key);
        Some(())
    }

    /// Writes the fingerprint with which a text begins.
    fn fingerprint(&mut self, text: &[u8]) -> Option<()> {
        // A zero digit completes the last group.
        let mut digits = [b'A'; FINGERPRINT_DIGITS + 1];
        let mut bytes = [0; 33];
        digits[..FINGERPRINT_DIGITS].copy_from_slice(text.get(..FINGERPRINT_DIGITS)?);
        decode_base64(&digits, &mut bytes).then_some(())?;
        let hash = bytes.strip_suffix(&[0])?;
        self.codes.push(FINGERPRINT);
        self.codes.extend_from_slice(hash);
        Some(())
    }

    fn base64(&mut self, value: &[u8]) -> Option<()> {
        let start = self.codes.len();
        let groups = value.len() / 4;
        self.code_with_length(BASE64, groups);
        if !decode_base64(value, self.extend_by(3 * groups)) {
            self.codes.truncate(start);
            return None;
        }
        self.literal(&value[4 * groups..]);
        Some(())
    }

    /// Writes the long runs of hexadecimal digits as bytes, and the rest in clear.
    fn free_form(&mut self, value: &[u8]) {
        let is_hex_chunk = |at: usize| value.get(at..at + CHUNK).is_some_and(are_hex);
        let mut written = 0;
        let mut at = 0;
        while at < value.len() {
            if !is_hex_chunk(at) {
                at += CHUNK;
                continue;
            }
            let start = at - value[written..at].iter().rev().take_while(|it| is_hex(**it)).count();
            while is_hex_chunk(at) {
                at += CHUNK;
            }
            at += value[at..].iter().take_while(|it| is_hex(**it)).count();
            if at - start >= HEX_DIGITS_MIN {
                let bytes = (at - start) / 2;
                self.literal(&value[written..start]);
                self.code_with_length(HEX, bytes);
                written = start + 2 * bytes;
                decode_hex(&value[start..written], self.extend_by(bytes));
            }
        }
        self.literal(&value[written..]);
    }

    fn literal(&mut self, bytes: &[u8]) {
        if bytes.len() > ASCII_BYTES_MAX || !bytes.is_ascii() {
            self.code_with_length(LITERAL, bytes.len());
        }
        self.codes.extend_from_slice(bytes);
    }

    fn code_with_length(&mut self, code: u8, length: usize) {
        let [high, low] = u16::try_from(length).expect("the text is below 64 KiB").to_be_bytes();
        self.codes.extend([code, high, low]);
    }

    fn extend_by(&mut self, length: usize) -> &mut [u8] {
        let start = self.codes.len();
        self.codes.resize(start + length, 0);
        &mut self.codes[start..]
    }
}
