//! Encrypts a ticket, so that only the holder of the member key can read it.

use cairn_base::clock;
use cairn_ledger::{ids::ChainId, signature::SigningKey};
use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    hkdf::{HKDF_SHA256, Salt},
};

pub(super) struct SealingKey(LessSafeKey);

impl SealingKey {
    pub(super) fn new(member: &SigningKey, chain: ChainId) -> Self {
        let secret = Salt::new(HKDF_SHA256, b"cairn/sealed-ticket/1").extract(&member.seed());
        let context = [&chain.0[..]];
        let key = secret.expand(&context, &CHACHA20_POLY1305).expect("a key is short enough");
        Self(LessSafeKey::new(UnboundKey::from(key)))
    }

    /// A random nonce, and the encrypted bytes.
    pub(super) fn seal(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let random = clock::random::<NONCE_LEN>();
        let nonce = Nonce::assume_unique_for_key(random);
        let sealed = self.0.seal_in_place_append_tag(nonce, Aad::empty(), &mut bytes);
        sealed.expect("a ticket is short enough");
        [&random[..], &bytes].concat()
    }

    /// `None` unless this key has sealed the bytes.
    pub(super) fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, encrypted) = sealed.split_first_chunk()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let mut bytes = encrypted.to_vec();
        Some(self.0.open_in_place(nonce, Aad::empty(), &mut bytes).ok()?.to_vec())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_can_neither_read_nor_change_a_ticket() {
        let key = |member, chain| {
            SealingKey::new(&SigningKey::from_seed([member; 32]), ChainId([chain; 32]))
        };
        let sealed = key(1, 1).seal(b"ticket".to_vec());
        assert_eq!(key(1, 1).open(&sealed).unwrap(), b"ticket");
        assert_eq!([key(2, 1).open(&sealed), key(1, 2).open(&sealed)], [None, None]);
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!([key(1, 1).open(&changed), key(1, 1).open(&sealed[..at])], [None, None]);
        }
    }
}
