//! The secret of a payer, with which it hashes its requests.

use std::{
    collections::HashMap,
    sync::{Mutex, PoisonError},
};

use ring::hmac;

use crate::{PublicKey, SigningKey};

const REMEMBERED_MAX: usize = 10_000;

/// Those of recent payers, because each costs twice as much as a signature.
#[derive(Default)]
pub(crate) struct RequestSecrets(Mutex<HashMap<PublicKey, hmac::Key>>);

impl RequestSecrets {
    pub(super) fn of(&self, payer: &SigningKey) -> hmac::Key {
        let remembered = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(secret) = remembered().get(&payer.public()) {
            return secret.clone();
        }
        let secret = request_secret(payer);
        let mut secrets = remembered();
        if secrets.len() >= REMEMBERED_MAX {
            secrets.clear();
        }
        secrets.insert(payer.public(), secret.clone());
        secret
    }
}

/// It is the same for a key in a file and in a signer: the seed that [`SigningKey::external`] derives.
pub(super) fn request_secret(payer: &SigningKey) -> hmac::Key {
    if payer.is_external() {
        hmac::Key::new(hmac::HMAC_SHA256, &payer.seed())
    } else {
        // The given key may have entropy.
        let signature = SigningKey::from_seed(payer.seed()).sign(b"cairn/secret/1");
        hmac::Key::new(hmac::HMAC_SHA256, &signature[32..])
    }
}
