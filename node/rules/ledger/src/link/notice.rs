//! The facts that one ledger proves to another.

use sha2::{Digest, Sha256};

use super::Move;
use crate::{
    class::{self, Class},
    encoding::{DecodeError, Reader, Writer},
    field::Field,
    ids::{ChainId, Hash, OutputReference, PublicKey},
    limits::{CLASS_BYTES_MAX, DECLARATION_BYTES_MAX, NOTICES_MAX},
    merkle,
    policy::Policy,
    protocol::Protocol,
    refusal::Refusal,
    registry::{class_key, policy_key},
    signers::Replacement,
};

/// A fact that a committed transaction states.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The source has locked the shares.
    Locked(Move),
    /// The destination has paid the receiver.
    Arrived(Move),
    /// The destination has not paid the receiver, and never will.
    Expired(Move),
    /// The ledger has the version of a class with this text.
    Class(Vec<u8>),
    /// The ledger has elected the policy with this text.
    Policy(Vec<u8>),
    /// The ledger has replaced this key.
    Replaced(Replacement),
}

/// The keys in the registry of a version of a class or a policy.
pub(crate) struct VersionKeys {
    pub(crate) key: OutputReference,
    /// The key of the version before it; `None` for the first version.
    pub(crate) previous: Option<OutputReference>,
}

impl VersionKeys {
    fn new(version: u32, key_of: impl Fn(u32) -> OutputReference) -> Self {
        Self { key: key_of(version), previous: (version > 1).then(|| key_of(version - 1)) }
    }
}

impl Notice {
    /// The move that it is about.
    pub fn record(&self) -> Option<&Move> {
        match self {
            Self::Locked(record) | Self::Arrived(record) | Self::Expired(record) => Some(record),
            Self::Class(_) | Self::Policy(_) | Self::Replaced(_) => None,
        }
    }

    /// The chain that needs it; `None` if every shard does.
    pub fn audience(&self) -> Option<ChainId> {
        match self {
            Self::Locked(record) => Some(record.to),
            Self::Arrived(record) | Self::Expired(record) => Some(record.from),
            Self::Class(_) | Self::Policy(_) | Self::Replaced(_) => None,
        }
    }

    /// The only chain that can state it. `None` for a class, a policy or a replacement, which name no chain: the rules
    /// take those only over a link that has `classes`.
    pub fn author(&self) -> Option<ChainId> {
        match self {
            Self::Locked(record) => Some(record.from),
            Self::Arrived(record) | Self::Expired(record) => Some(record.to),
            Self::Class(_) | Self::Policy(_) | Self::Replaced(_) => None,
        }
    }

    /// The binary form. A declaration has several, one after the other.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(320);
        match self {
            Self::Locked(record) => record.encode_to(writer.u8(1)),
            Self::Arrived(record) => record.encode_to(writer.u8(2)),
            Self::Expired(record) => record.encode_to(writer.u8(3)),
            Self::Class(text) => _ = writer.u8(4).bytes(text),
            Self::Policy(text) => _ = writer.u8(5).bytes(text),
            Self::Replaced(it) => _ = writer.u8(6).raw(&it.key.0).raw(&it.successor.0),
        }
        writer.finish()
    }

    pub(crate) fn decode_all(bytes: &[u8], rules: Protocol) -> Result<Vec<Self>, DecodeError> {
        let mut reader = Reader::new("notices", bytes);
        let mut notices = vec![Self::decode_from(&mut reader, rules)?];
        while !reader.is_done() && notices.len() < NOTICES_MAX {
            notices.push(Self::decode_from(&mut reader, rules)?);
        }
        reader.finish()?;
        Ok(notices)
    }

    pub(super) fn decode_from(
        reader: &mut Reader<'_>,
        rules: Protocol,
    ) -> Result<Self, DecodeError> {
        let notice = match reader.u8()? {
            1 => return Move::decode_from(reader).map(Self::Locked),
            2 => return Move::decode_from(reader).map(Self::Arrived),
            3 => return Move::decode_from(reader).map(Self::Expired),
            4 => Self::Class(reader.bytes(CLASS_BYTES_MAX)?.to_vec()),
            5 => Self::Policy(reader.bytes(DECLARATION_BYTES_MAX)?.to_vec()),
            6 if rules.delegates_signing() => {
                let key = PublicKey(reader.array()?);
                return Ok(Self::Replaced(Replacement::new(key, PublicKey(reader.array()?))));
            }
            _ => return Err(reader.malformed()),
        };
        // Only a valid class or policy has keys.
        if notice.version_keys().is_none() {
            return Err(reader.malformed());
        }
        Ok(notice)
    }

    /// Refuses the notices in a field if one has a class that needs a later protocol.
    pub(crate) fn check_protocol<'n>(
        mut notices: impl Iterator<Item = &'n Self>,
        rules: Protocol,
        field: Field<'_>,
    ) -> Result<(), Refusal> {
        // Decoding has read each class by the newest protocol.
        if rules == Protocol::NEWEST {
            return Ok(());
        }
        let needs_later_protocol = |text: &[u8]| {
            text.len() > class::bytes_max(rules) || Class::parse_by(text, rules).is_err()
        };
        if notices.any(|notice| matches!(notice, Self::Class(text) if needs_later_protocol(text))) {
            return Err(field.must_be(format_args!(
                "without classes that protocol {rules} lacks: upgrade this ledger"
            )));
        }
        Ok(())
    }

    /// `None` unless the notice has a valid class or policy.
    pub(crate) fn version_keys(&self) -> Option<VersionKeys> {
        match self {
            Self::Class(text) => {
                let class = Class::parse(text).ok()?;
                Some(VersionKeys::new(class.version, |version| class_key(&class.name, version)))
            }
            Self::Policy(text) => {
                Some(VersionKeys::new(Policy::parse(text).ok()?.number, policy_key))
            }
            Self::Locked(_) | Self::Arrived(_) | Self::Expired(_) | Self::Replaced(_) => None,
        }
    }

    /// Its leaf in the Merkle tree over the notices of a transaction.
    pub(crate) fn leaf(&self) -> Hash {
        let hash = Sha256::new().chain_update([merkle::LEAF_PREFIX]).chain_update("cairn/notice/1");
        Hash(hash.chain_update(self.encode()).finalize().into())
    }
}

/// The kept hash in the leaf of a transaction with notices. For every other committed transaction the input of that
/// hash begins with a zero byte, so no data can pass for a notice. A refused transaction cannot either, because its
/// leaf has its outcome.
pub(crate) fn kept_with_notices(kept: Hash, root: Hash) -> Hash {
    let mut hash = blake3::Hasher::new();
    Hash(hash.update(b"cairn/notices/1").update(&kept.0).update(&root.0).finalize().into())
}
