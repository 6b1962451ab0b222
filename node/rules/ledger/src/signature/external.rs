//! A private key that stays in a KMS or an HSM.

use std::{fmt::Display, panic::AssertUnwindSafe, sync::Arc};

use super::{Claim, SigningKey, holds};
use crate::ids::PublicKey;

type Request = dyn Fn(&[u8]) -> Result<[u8; 64], SignError> + Send + Sync;

/// Why an external signer gave no valid signature.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SignError(String);

#[derive(Clone)]
pub(super) struct External {
    pub(super) public: PublicKey,
    request: Arc<AssertUnwindSafe<Box<Request>>>,
}

impl External {
    pub(super) fn sign(&self, message: &[u8]) -> Result<[u8; 64], SignError> {
        let key = self.public;
        let signature = (self.request.0)(message)?;
        let wrong = || SignError(format!("the signer has signed with another key than {key}"));
        holds(&Claim { key, message, signature }).then_some(signature).ok_or_else(wrong)
    }
}

impl SigningKey {
    /// A key for which `sign` makes the Ed25519 signatures of RFC 8032. It ignores entropy.
    ///
    /// This call asks for one signature. That is never sent, and is the secret from which salts are derived.
    pub fn external<E: Display>(
        public: PublicKey,
        sign: impl Fn(&[u8]) -> Result<[u8; 64], E> + Send + Sync + 'static,
    ) -> Result<Self, SignError> {
        let request: Box<Request> =
            Box::new(move |message| sign(message).map_err(|it| SignError(it.to_string())));
        let external = External { public, request: Arc::new(AssertUnwindSafe(request)) };
        let secret = external.sign(b"cairn/secret/1")?;
        Ok(Self {
            external: Some(external),
            ..Self::from_seed(std::array::from_fn(|at| secret[32 + at]))
        })
    }

    /// Whether it was made by [`Self::external`].
    pub fn is_external(&self) -> bool {
        self.external.is_some()
    }

    /// The same as [`Self::sign`], with the error of an external signer.
    pub fn try_sign(&self, message: &[u8]) -> Result<[u8; 64], SignError> {
        self.external.as_ref().map_or_else(|| Ok(self.sign(message)), |it| it.sign(message))
    }
}
