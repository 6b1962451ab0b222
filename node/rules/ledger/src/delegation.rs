//! A member key that stays in a KMS or HSM certifies a key in its validator's memory. That key signs
//! handshakes and batches. It counts for no transaction, vote, consent or recovery.

use crate::{
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, PublicKey},
    signature::{self, Claim, Sign, SigningKey},
};

/// Domain tag of the signed bytes.
const TAG: &[u8] = b"cairn/delegation/1";

/// The statement of a member that another key speaks for its validator in one chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delegation {
    /// The member key that has signed it.
    pub member_key: PublicKey,
    /// The key that it certifies.
    pub delegate: PublicKey,
    /// Unix time in seconds from which peers accept no connection with it.
    pub expires: u64,
    signature: [u8; 64],
}

impl Delegation {
    /// Signs a delegation.
    pub fn new(chain: ChainId, delegate: PublicKey, expires: u64, member: &dyn Sign) -> Self {
        let unsigned = Self { member_key: member.public(), delegate, expires, signature: [0; 64] };
        Self { signature: member.sign(&unsigned.sign_bytes(chain)), ..unsigned }
    }

    /// Whether its member key has signed it for this chain. The caller compares `expires` with its clock.
    pub fn holds(&self, chain: ChainId) -> bool {
        let message = &self.sign_bytes(chain);
        signature::holds(&Claim { key: self.member_key, message, signature: self.signature })
    }

    /// Appends `member key | delegate | u64 expires | signature`.
    pub fn write(&self, writer: &mut Writer) {
        writer.raw(&self.member_key.0).raw(&self.delegate.0).u64(self.expires).raw(&self.signature);
    }

    /// Reads the layout of [`Self::write`], without verifying it.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let member_key = PublicKey(reader.array()?);
        let delegate = PublicKey(reader.array()?);
        Ok(Self { member_key, delegate, expires: reader.u64()?, signature: reader.array()? })
    }

    fn sign_bytes(&self, chain: ChainId) -> Vec<u8> {
        let mut writer = Writer::tagged(TAG);
        writer.raw(&chain.0).raw(&self.delegate.0).u64(self.expires);
        writer.finish()
    }
}

/// The key with which a validator signs handshakes and batches.
#[derive(Debug)]
pub struct Credential {
    /// The member key, or the delegate.
    pub key: SigningKey,
    /// Set if `key` is a delegate.
    pub delegation: Option<Delegation>,
}

impl Credential {
    /// A copy of the member key itself, which must be a local key. One in a KMS cannot be copied, and needs a delegate.
    pub fn of(member: &SigningKey) -> Self {
        Self { key: SigningKey::from_seed(member.seed()), delegation: None }
    }

    /// The member key for which it speaks.
    pub fn member_key(&self) -> PublicKey {
        match &self.delegation {
            Some(delegation) => delegation.member_key,
            None => self.key.public(),
        }
    }
}
