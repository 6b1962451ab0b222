//! The key that a side presents in a handshake: its member key, or a delegate of it.
//!
//! The presented bytes are a SubjectPublicKeyInfo. That of a delegate is followed by its [`Delegation`],
//! so programs that know no delegations refuse it.

use std::sync::Arc;

use cairn_base::clock;
use cairn_ledger::{
    delegation::{Credential, Delegation},
    encoding::{Reader, Writer},
    ids::{ChainId, PublicKey},
    signature::SigningKey,
};
use parking_lot::Mutex;
use rustls::{
    SignatureScheme,
    client::ResolvesClientCert,
    crypto::ring,
    pki_types::PrivatePkcs8KeyDer,
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

/// The DER of an ed25519 SubjectPublicKeyInfo, up to the 32 bytes of the key (RFC 8410, 4).
const SPKI_PREFIX: [u8; 12] =
    [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// The DER of an ed25519 PKCS #8 private key, up to the 32 bytes of the seed (RFC 8410, 7).
const PKCS8_PREFIX: [u8; 16] = [
    0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20,
];

/// The credential of this validator. Clones share it, so a renewal reaches every later handshake.
#[derive(Clone, Debug)]
pub struct SharedCredential(Arc<Mutex<Arc<Credential>>>);

impl SharedCredential {
    /// Shares a member key, or a delegate with its delegation.
    pub fn new(credential: Credential) -> Self {
        Self(Arc::new(Mutex::new(Arc::new(credential))))
    }

    /// Shares the member key itself, without a delegate.
    pub fn from_member_key(member: &SigningKey) -> Self {
        Self::new(Credential::of(member))
    }

    /// The credential after the latest renewal.
    pub fn current(&self) -> Arc<Credential> {
        Arc::clone(&self.0.lock())
    }

    /// Replaces the credential by another one of the same member. Established connections stay.
    pub fn renew(&self, credential: Credential) {
        *self.0.lock() = Arc::new(credential);
    }

    fn certified_key(&self) -> Arc<CertifiedKey> {
        let Credential { key, delegation } = &*self.current();
        let pkcs8 = PrivatePkcs8KeyDer::from([&PKCS8_PREFIX[..], &key.seed()].concat());
        let private =
            ring::sign::any_eddsa_type(&pkcs8).expect("every 32-byte seed is an ed25519 key");
        let mut presented = Writer::default();
        presented.raw(&encode_spki(key.public()));
        if let Some(delegation) = delegation {
            delegation.write(&mut presented);
        }
        Arc::new(CertifiedKey::new(vec![presented.finish().into()], private))
    }
}

impl From<SigningKey> for SharedCredential {
    fn from(member: SigningKey) -> Self {
        Self::from_member_key(&member)
    }
}

impl ResolvesServerCert for SharedCredential {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.certified_key())
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }
}

impl ResolvesClientCert for SharedCredential {
    fn resolve(&self, _hints: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.certified_key())
    }

    fn only_raw_public_keys(&self) -> bool {
        true
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Why the key of a handshake is refused.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum KeyError {
    #[error("its key is not the expected member's")]
    Unexpected,
    #[error("the member key has not certified its key for this chain")]
    InvalidDelegation,
    #[error("its delegation has expired: its signer fails, or a clock is wrong")]
    ExpiredDelegation,
}

/// The key that a peer has presented.
pub(super) struct PresentedKey {
    key: PublicKey,
    delegation: Option<Delegation>,
}

impl PresentedKey {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new("key", bytes.strip_prefix(&SPKI_PREFIX)?);
        let key = PublicKey(reader.array().ok()?);
        let delegation =
            if reader.is_done() { None } else { Some(Delegation::read(&mut reader).ok()?) };
        reader.finish().ok()?;
        Some(Self { key, delegation })
    }

    /// The key that signs the handshake.
    pub(super) fn spki(&self) -> Vec<u8> {
        encode_spki(self.key)
    }

    /// The member key for which the peer claims to act.
    pub(super) fn member_key(&self) -> PublicKey {
        self.delegation.map_or(self.key, |delegation| delegation.member_key)
    }

    /// Checks that the presented key may act for [`Self::member_key`].
    pub(super) fn verify(&self, chain: ChainId) -> Result<(), KeyError> {
        let Some(delegation) = self.delegation else { return Ok(()) };
        if delegation.delegate != self.key || !delegation.holds(chain) {
            return Err(KeyError::InvalidDelegation);
        }
        if delegation.expires <= clock::steady_ms() / 1000 {
            return Err(KeyError::ExpiredDelegation);
        }
        Ok(())
    }
}

fn encode_spki(key: PublicKey) -> Vec<u8> {
    [&SPKI_PREFIX[..], &key.0].concat()
}
