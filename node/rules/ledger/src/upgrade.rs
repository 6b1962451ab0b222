//! Upgrades: a chain changes to the next protocol.
//!
//! Every validator signs a [`Consent`] with its member key: its program supports the protocol, and
//! its member approves or does not. An upgrade is a CREATE by a member with the consents of all
//! validators, of which more than two thirds of the voting power approve. It is no
//! `CHAIN_MIGRATION_ELECTION`, because protocol 1 refuses the vote that would conclude one.
//!
//! The rules of the new protocol apply from the next block on.

use serde::{Deserialize, Serialize};

use crate::{
    encoding::Writer,
    ids::{ChainId, Height, PublicKey},
    protocol::Protocol,
    signature::{self, Claim, Sign},
    terms::{Subject, Terms},
    transaction::{Parsed, build},
    validator_set::ValidatorSet,
    vote::is_quorum,
};

/// Domain tag of a consent.
const TAG: &[u8] = b"cairn/upgrade/1";

/// A validator's signed statement that its program supports a protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Consent {
    /// Whether its member wants the upgrade.
    approves: bool,
    /// The signature by the member key, in hexadecimal digits.
    signature: String,
}

impl Consent {
    /// Signs a consent.
    pub fn new(chain: ChainId, protocol: u16, approves: bool, member: &dyn Sign) -> Self {
        let signature = hex::encode(member.sign(&sign_bytes(chain, protocol, approves)));
        Self { approves, signature }
    }

    fn is_signed_by(&self, key: PublicKey, chain: ChainId, protocol: u16) -> bool {
        let message = sign_bytes(chain, protocol, self.approves);
        let mut signature = [0; 64];
        hex::decode_to_slice(&self.signature, &mut signature).is_ok()
            && signature::holds(&Claim { key, message: &message, signature })
    }
}

/// The `asset.data` of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Upgrade {
    /// The new protocol.
    pub protocol: u16,
    /// One for each validator, in the order of the set.
    pub consents: Vec<Consent>,
}

/// Why an upgrade has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UpgradeError {
    /// The consent of this validator is missing or invalid.
    #[error("{0} has not signed that its program supports it")]
    Unsupported(String),
    /// The members that approve are no quorum.
    #[error("{approving} of {total} voting power have approved; more than two thirds are needed")]
    Unapproved {
        /// The power of the members that approve.
        approving: u64,
        /// The power of all validators.
        total: u64,
    },
}

impl Upgrade {
    /// The upgrade in a transaction, if it has one. Who signed it is not checked here.
    pub(crate) fn from_transaction(transaction: &Parsed) -> Option<Self> {
        #[derive(Deserialize)]
        struct Transaction {
            asset: Asset,
        }
        #[derive(Deserialize)]
        struct Asset {
            data: Upgrade,
        }
        let transaction: Transaction = serde_json::from_slice(transaction.bytes()).ok()?;
        Some(transaction.asset.data)
    }

    /// Checks that all of these validators support the protocol, and that a quorum approves. Surplus consents are
    /// ignored. Whether the protocol is the next one is checked when the federation applies the upgrade.
    ///
    /// # Errors
    /// When a consent is missing or invalid, or too few members approve.
    pub fn check(&self, set: &ValidatorSet) -> Result<(), UpgradeError> {
        let mut approving = 0;
        let total = set.total_power();
        for (index, validator) in set.validators().iter().enumerate() {
            let unsupported = || UpgradeError::Unsupported(validator.name.clone());
            let consent = self.consents.get(index).ok_or_else(unsupported)?;
            if !consent.is_signed_by(validator.member_key, set.chain(), self.protocol) {
                return Err(unsupported());
            }
            if consent.approves {
                approving += validator.power;
            }
        }
        if is_quorum(approving, total) {
            Ok(())
        } else {
            Err(UpgradeError::Unapproved { approving, total })
        }
    }

    /// Builds and signs the transaction. `height` goes into its metadata, so that a later attempt has another id.
    /// Unlike an approval, it need not be an attestation: the rules let a member make this CREATE without a class.
    pub fn transaction(&self, height: Height, member: &dyn Sign) -> Vec<u8> {
        let data = serde_json::to_string(self).expect("these fields always serialise");
        sign_create(&data, &format!(r#"{{"height":{height}}}"#), member)
    }
}

/// The transaction by which a member approves a protocol on a chain of protocol 1 or 2. It is always the same, so
/// the member's validator finds it by its id. The ledger gives it no meaning.
pub fn approval(chain: ChainId, protocol: u16, member: &dyn Sign) -> Vec<u8> {
    approval_on(Protocol::V1, chain, protocol, member)
}

/// Like [`approval`], on a chain that has the protocol `current`. From protocol 3 on it is an attestation, because a
/// policy can refuse every asset without a class.
pub fn approval_on(current: Protocol, chain: ChainId, protocol: u16, member: &dyn Sign) -> Vec<u8> {
    let data = format!(r#"{{"approves_protocol":{protocol},"chain_id":"{chain}"}}"#);
    let about = current.has_terms().then(|| Subject::Key(member.public()));
    let metadata = Terms { about, ..Terms::default() }.add_to("null").expect("null is JSON");
    sign_create(&data, &metadata, &Deterministic(member))
}

/// Signs without the random bytes that a key may add to its signatures, so that an approval always has the same id.
struct Deterministic<'a>(&'a dyn Sign);

impl Sign for Deterministic<'_> {
    fn public(&self) -> PublicKey {
        self.0.public()
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        self.0.sign_deterministically(message)
    }
}

fn sign_create(data: &str, metadata: &str, member: &dyn Sign) -> Vec<u8> {
    build::statement(data, metadata, member)
        .expect("the consents of 128 validators fit into a transaction")
}

fn sign_bytes(chain: ChainId, protocol: u16, approves: bool) -> Vec<u8> {
    let mut writer = Writer::tagged(TAG);
    writer.raw(&chain.0).u16(protocol).u8(approves.into());
    writer.finish()
}
