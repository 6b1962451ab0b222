//! The codes of the packed form. A byte below 128 stands for itself. Lengths are big-endian u16.

/// The first byte of a text that is stored as it is.
pub(crate) const PLAIN: u8 = 0;
/// The first byte of a text that is stored as codes.
pub(crate) const CODED: u8 = 1;

/// A length and so many bytes, which stand for themselves.
pub(crate) const LITERAL: u8 = 0x80;
/// A length and so many bytes, which stand for their lowercase hexadecimal digits.
pub(crate) const HEX: u8 = 0x81;
/// A length and so many groups of three bytes, which stand for their base64url digits.
pub(crate) const BASE64: u8 = 0x82;
/// A key and a signature, which stand for their Ed25519 fulfillment. The key becomes [`Recent`].
pub(crate) const FULFILLMENT: u8 = 0x83;
/// 32 bytes, which stand for their hexadecimal digits and become [`Recent`].
pub(crate) const ID: u8 = 0x84;
/// 32 bytes, which stand for their base58 digits and become [`Recent`].
pub(crate) const KEY: u8 = 0x85;
/// 32 bytes, which stand for their 43 base64url digits in the URI of a condition. They follow
/// from a key, but computing SHA-256 for each output would cost more than the bytes do.
pub(crate) const FINGERPRINT: u8 = 0x86;
/// The slot of a [`Recent`] value, which stands for an id.
pub(crate) const RECENT_ID: u8 = 0x87;
/// The slot of a [`Recent`] value, which stands for a key.
pub(crate) const RECENT_KEY: u8 = 0x88;
/// This code and all higher ones stand for [`crate::fragments`].
pub(crate) const FIRST_FRAGMENT: u8 = 0x90;

/// The DER of an Ed25519 fulfillment is `BEFORE_KEY ‖ key ‖ BEFORE_SIGNATURE ‖ signature`.
pub(crate) const BEFORE_KEY: [u8; 4] = [0xA4, 0x64, 0x80, 0x20];
pub(crate) const BEFORE_SIGNATURE: [u8; 2] = [0x81, 0x40];
pub(crate) const FULFILLMENT_BYTES: usize = 4 + 32 + 2 + 64;
pub(crate) const FULFILLMENT_DIGITS: usize = FULFILLMENT_BYTES / 3 * 4;
pub(crate) const FINGERPRINT_DIGITS: usize = 43;

const SLOTS: usize = 16;

/// The last ids and keys of a text. New values take the slots in turn, and unused slots hold zeros.
#[derive(Default)]
pub(crate) struct Recent {
    slots: [[u8; 32]; SLOTS],
    added: usize,
}

impl Recent {
    pub(crate) fn add(&mut self, value: &[u8; 32]) {
        self.slots[self.added % SLOTS] = *value;
        self.added += 1;
    }

    pub(crate) fn get(&self, slot: u8) -> Option<[u8; 32]> {
        self.slots.get(usize::from(slot)).copied()
    }

    pub(crate) fn slot_of(&self, value: &[u8; 32]) -> Option<u8> {
        let mut used = self.slots.iter().take(self.added);
        used.position(|it| it == value).map(|slot| slot as u8)
    }
}
