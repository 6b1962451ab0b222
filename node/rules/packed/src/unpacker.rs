//! Turns codes into their text. Every read and write is checked, because the codes may come from a peer.

use crate::{
    digits::{encode_base64, encode_hex},
    format::{
        BASE64, BEFORE_KEY, BEFORE_SIGNATURE, FINGERPRINT, FINGERPRINT_DIGITS, FULFILLMENT,
        FULFILLMENT_BYTES, FULFILLMENT_DIGITS, HEX, ID, KEY, LITERAL, RECENT_ID, RECENT_KEY,
        Recent,
    },
    fragments,
};

/// Fills `text`. `None` if the codes are malformed, or stand for a text of another length.
pub(crate) fn read_codes(codes: &[u8], text: &mut [u8]) -> Option<()> {
    let mut unpacker = Unpacker { codes, text, recent: Recent::default(), last_key: None };
    while let Some(code) = unpacker.codes.split_off_first() {
        unpacker.code(*code)?;
    }
    unpacker.text.is_empty().then_some(())
}

struct Unpacker<'a> {
    /// The codes that are not read yet.
    codes: &'a [u8],
    /// The part of the text that is not written yet.
    text: &'a mut [u8],
    recent: Recent,
    /// The bytes and the digits of the last key. An output names its key twice.
    last_key: Option<([u8; 32], &'a [u8])>,
}

impl<'a> Unpacker<'a> {
    fn code(&mut self, code: u8) -> Option<()> {
        match code {
            ..LITERAL => *self.text.split_off_first_mut()? = code,
            LITERAL => {
                let bytes = self.take_counted(1)?;
                self.write(bytes)?;
            }
            HEX => {
                let bytes = self.take_counted(1)?;
                encode_hex(bytes, self.space(2 * bytes.len())?);
            }
            BASE64 => {
                let bytes = self.take_counted(3)?;
                encode_base64(bytes, self.space(bytes.len() / 3 * 4)?);
            }
            FULFILLMENT => self.fulfillment()?,
            ID | RECENT_ID => {
                let id = self.take_value(code == ID)?;
                encode_hex(&id, self.space(64)?);
            }
            KEY | RECENT_KEY => {
                let key = self.take_value(code == KEY)?;
                self.key(key)?;
            }
            FINGERPRINT => self.fingerprint()?,
            _ => self.write(fragments::of_code(code)?)?,
        }
        Some(())
    }

    fn key(&mut self, key: [u8; 32]) -> Option<()> {
        if let Some((_, digits)) = self.last_key.filter(|(last, _)| *last == key) {
            return self.write(digits);
        }
        let mut digits = [0; 44];
        let length = usize::from(five8::encode_32(&key, &mut digits));
        let space = self.space(length)?;
        space.copy_from_slice(digits.get(..length)?);
        self.last_key = Some((key, space));
        Some(())
    }

    fn fulfillment(&mut self) -> Option<()> {
        let key = self.take::<32>()?;
        let signature = self.take::<64>()?;
        self.recent.add(key);
        let mut der = [0; FULFILLMENT_BYTES];
        let mut rest = &mut der[..];
        for part in [&BEFORE_KEY[..], key, &BEFORE_SIGNATURE, signature] {
            rest.split_off_mut(..part.len())?.copy_from_slice(part);
        }
        encode_base64(&der, self.space(FULFILLMENT_DIGITS)?);
        Some(())
    }

    fn fingerprint(&mut self) -> Option<()> {
        // A zero byte completes the last group.
        let mut bytes = [0; 33];
        let mut digits = [0; FINGERPRINT_DIGITS + 1];
        bytes[..32].copy_from_slice(self.take::<32>()?);
        encode_base64(&bytes, &mut digits);
        self.write(&digits[..FINGERPRINT_DIGITS])
    }

    /// Takes a new id or key, or the slot of a recent one.
    fn take_value(&mut self, is_new: bool) -> Option<[u8; 32]> {
        if !is_new {
            let [slot] = *self.take()?;
            return self.recent.get(slot);
        }
        let value = self.take()?;
        self.recent.add(value);
        Some(*value)
    }

    /// Takes a length, and so many units of `unit` bytes.
    fn take_counted(&mut self, unit: usize) -> Option<&'a [u8]> {
        let length = usize::from(u16::from_be_bytes(*self.take()?));
        self.codes.split_off(..length * unit)
    }

    fn take<const N: usize>(&mut self) -> Option<&'a [u8; N]> {
        self.codes.split_off(..N)?.first_chunk()
    }

    fn write(&mut self, bytes: &[u8]) -> Option<()> {
        self.space(bytes.len()).map(|space| space.copy_from_slice(bytes))
    }

    fn space(&mut self, length: usize) -> Option<&'a mut [u8]> {
        self.text.split_off_mut(..length)
    }
}
