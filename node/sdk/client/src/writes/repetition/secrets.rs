//! The secret of a payer, with which it hashes its requests.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

use ring::hmac;

use crate::{PublicKey, SigningKey};

const REMEMBERED_MAX: usize = 100_000;

/// Those of recent payers, because each costs twice as much as a signature.
#[derive(Default)]
pub(crate) struct RequestSecrets(Mutex<HashMap<PublicKey, [u8; 32]>>);

impl RequestSecrets {
    pub(super) fn of(&self, payer: &SigningKey) -> hmac::Key {
        let remembered = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(secret) = remembered().get(&payer.signer()) {
            return key_of_secret(secret);
        }
        let secret = secret_of(payer);
        let mut secrets = remembered();
        if secrets.len() >= REMEMBERED_MAX {
            secrets.clear();
        }
        secrets.insert(payer.signer(), secret);
        key_of_secret(&secret)
    }
}

pub(super) fn request_secret(payer: &SigningKey) -> hmac::Key {
    key_of_secret(&secret_of(payer))
}

/// It is the same for a key in a file and in a signer: the seed that [`SigningKey::external`] derives.
fn secret_of(payer: &SigningKey) -> [u8; 32] {
    if payer.is_external() {
        return payer.seed();
    }
    // The given key may have entropy.
    let signature = SigningKey::from_seed(payer.seed()).sign(b"cairn/secret/1");
    *signature.last_chunk().expect("a signature has 64 bytes")
}

fn key_of_secret(secret: &[u8; 32]) -> hmac::Key {
    hmac::Key::new(hmac::HMAC_SHA256, secret)
}
