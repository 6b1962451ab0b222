//! The keys of a directory, and the encryption of names. Ledgers keep these formats, so they never change.

use std::sync::Arc;

use cairn_base::clock;
use cairn_ledger::ids::Hash;
use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hmac,
};

use super::Slot;
use crate::{
    SigningKey,
    keys::{MasterSecret, successor_of},
};

/// Zeros pad each text so that, with nonce and tag, it takes a multiple of this length. The longest name takes one.
const PADDED_BYTES: usize = 160;

/// The third index of each key's path.
const KEEPER: u32 = 0;
const ADMINISTRATOR: u32 = 1;
const ENCRYPTION: u32 = 2;
const HASHING: u32 = 3;

pub(super) struct DirectoryKeys {
    pub(super) keeper: Arc<SigningKey>,
    pub(super) administrator: Arc<SigningKey>,
    /// The name of the class of the entries.
    pub(super) class: String,
    encryption: LessSafeKey,
    hashing: hmac::Key,
}

impl DirectoryKeys {
    pub(super) fn of(secret: &MasterSecret) -> Self {
        let encryption = UnboundKey::new(&CHACHA20_POLY1305, &secret.directory_bytes(ENCRYPTION));
        let hashing = hmac::Key::new(hmac::HMAC_SHA256, &secret.directory_bytes(HASHING));
        Self {
            keeper: secret.directory_key(KEEPER).into(),
            administrator: secret.directory_key(ADMINISTRATOR).into(),
            class: format!("names-{}", &hash(&hashing, b"class")[..16]),
            encryption: LessSafeKey::new(encryption.expect("the key has 32 bytes")),
            hashing,
        }
    }

    /// The keys of a later secret, whose keeper and administrator sign for these.
    pub(super) fn successor(&self, secret: &MasterSecret) -> Self {
        let own = Self::of(secret);
        let keeper = successor_of(&self.keeper, &own.keeper).into();
        let administrator = successor_of(&self.administrator, &own.administrator).into();
        Self { keeper, administrator, ..own }
    }

    /// The text of a slot's idempotency keys.
    pub(super) fn slot_text(&self, slot: &Slot) -> String {
        hash(&self.hashing, &[&slot.account.0[..], &slot.generation.to_be_bytes()].concat())
    }

    /// The text of the idempotency key of a statement by the administrator.
    pub(super) fn statement_text(&self, text: &str) -> String {
        hash(&self.hashing, format!("statement {text}").as_bytes())
    }

    pub(super) fn tag(&self, text: &str) -> u128 {
        let hash = hmac::sign(&self.hashing, format!("tag {text}").as_bytes());
        u128::from_be_bytes(hash.as_ref().as_chunks().0[0])
    }

    /// A random nonce, the ciphertext and its tag, as hexadecimal digits.
    pub(super) fn encrypt(&self, text: &str) -> String {
        let overhead = NONCE_LEN + CHACHA20_POLY1305.tag_len();
        let nonce: [u8; NONCE_LEN] = clock::random();
        let mut bytes = text.as_bytes().to_vec();
        bytes.resize((text.len() + overhead).next_multiple_of(PADDED_BYTES) - overhead, 0);
        self.encryption
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes)
            .expect("the text is short");
        let bytes = [&nonce[..], &bytes].concat();
        bytes.as_chunks().0.iter().map(|part| Hash(*part).to_string()).collect()
    }

    /// `None` unless these keys have encrypted the text.
    pub(super) fn decrypt(&self, text: &str) -> Option<String> {
        let mut bytes = Vec::new();
        for digits in text.as_bytes().chunks(64) {
            bytes.extend(str::from_utf8(digits).ok()?.parse::<Hash>().ok()?.0);
        }
        let (nonce, ciphertext) = bytes.split_first_chunk_mut()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let padded = self.encryption.open_in_place(nonce, Aad::empty(), ciphertext).ok()?;
        Some(str::from_utf8(padded).ok()?.trim_end_matches('\0').to_owned())
    }
}

fn hash(key: &hmac::Key, bytes: &[u8]) -> String {
    Hash(hmac::sign(key, bytes).as_ref().as_chunks().0[0]).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_its_secret_opens_a_name_and_all_names_are_equally_long() {
        let [own, other] = [(); 2].map(|()| DirectoryKeys::of(&MasterSecret::generate()));
        for name in ["a", &"a".repeat(128)] {
            let text = own.encrypt(name);
            assert_eq!(text.len(), 320);
            assert_ne!(text, own.encrypt(name));
            assert_eq!(own.decrypt(&text).as_deref(), Some(name));
            assert_eq!(other.decrypt(&text), None);
            assert_eq!(own.decrypt(&text[..256]), None);
        }
        assert_eq!(own.decrypt(""), None);
    }
}
