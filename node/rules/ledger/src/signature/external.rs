//! A private key that stays in a key management service or a hardware security module. The caller supplies a function
//! that signs, and gets a [`SigningKey`] that works wherever a local one does.

use std::{fmt::Display, panic::AssertUnwindSafe, sync::Arc};

use super::{Claim, SigningKey, holds};
use crate::ids::PublicKey;

/// Asks the external signer for the signature of a message.
type Request = dyn Fn(&[u8]) -> Result<[u8; 64], SignError> + Send + Sync;

/// Why an external signer gave no valid signature.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SignError(String);

#[derive(Clone)]
pub(super) struct External {
    pub(super) public: PublicKey,
    /// `AssertUnwindSafe` keeps [`SigningKey`] unwind-safe, which a boxed closure is not by itself.
    request: Arc<AssertUnwindSafe<Box<Request>>>,
}

impl External {
    pub(super) fn sign(&self, message: &[u8]) -> Result<[u8; 64], SignError> {
        let key = self.public;
        let signature = (self.request.0)(message)?;
        if !holds(&Claim { key, message, signature }) {
            return Err(SignError(format!("the signer has signed with another key than {key}")));
        }
        Ok(signature)
    }
}

impl SigningKey {
    /// A key for which `sign` makes the Ed25519 signatures of RFC 8032. It ignores entropy.
    ///
    /// This call asks for one signature. The signature is never sent, and is the secret from which salts are derived.
    pub fn external<E: Display>(
        public: PublicKey,
        sign: impl Fn(&[u8]) -> Result<[u8; 64], E> + Send + Sync + 'static,
    ) -> Result<Self, SignError> {
        let request: Box<Request> =
            Box::new(move |message| sign(message).map_err(|error| SignError(error.to_string())));
        let external = External { public, request: Arc::new(AssertUnwindSafe(request)) };
        let signature = external.sign(b"cairn/secret/1")?;
        // The second half of the signature, `s`, is the same in each call, and only the holder of the key can compute
        // it.
        let secret = *signature.last_chunk().expect("a signature has 64 bytes");
        Ok(Self { external: Some(external), ..Self::from_seed(secret) })
    }

    /// Whether it was made by [`Self::external`].
    pub fn is_external(&self) -> bool {
        self.external.is_some()
    }

    /// Like [`Self::sign`], but returns the error of an external signer.
    pub fn try_sign(&self, message: &[u8]) -> Result<[u8; 64], SignError> {
        match &self.external {
            Some(external) => external.sign(message),
            None => Ok(self.sign(message)),
        }
    }
}
