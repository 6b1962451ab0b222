//! The facts that one ledger proves to another.

use sha2::{Digest, Sha256};

use super::Move;
use crate::{
    class::Class,
    encoding::{DecodeError, Reader, Writer},
    field::Field,
    ids::{ChainId, Hash, OutputReference},
    limits::{CLASS_BYTES_MAX, DECLARATION_BYTES_MAX, NOTICES_MAX},
    merkle,
    policy::Policy,
    protocol::Protocol,
    refusal::Refusal,
    registry::{class_key, policy_key},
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
}

impl Notice {
    /// The move that it is about.
    pub fn record(&self) -> Option<&Move> {
        match self {
            Self::Locked(it) | Self::Arrived(it) | Self::Expired(it) => Some(it),
            Self::Class(_) | Self::Policy(_) => None,
        }
    }

    /// The chain that needs it; `None` if every shard does.
    pub fn audience(&self) -> Option<ChainId> {
        self.record().map(|it| if matches!(self, Self::Locked(_)) { it.to } else { it.from })
    }

    /// The only chain that can state it; `None` for a class or a policy.
    pub fn author(&self) -> Option<ChainId> {
        self.record().map(|it| if matches!(self, Self::Locked(_)) { it.from } else { it.to })
    }

    /// The binary form. A declaration has several, one after the other.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::with_capacity(320);
        match self {
            Self::Locked(record) => record.put(writer.u8(1)),
            Self::Arrived(record) => record.put(writer.u8(2)),
            Self::Expired(record) => record.put(writer.u8(3)),
            Self::Class(text) => _ = writer.u8(4).bytes(text),
            Self::Policy(text) => _ = writer.u8(5).bytes(text),
        }
        writer.finish()
    }

    pub(crate) fn decode_all(bytes: &[u8]) -> Result<Vec<Self>, DecodeError> {
        let mut reader = Reader::new("notices", bytes);
        let mut all = vec![Self::take(&mut reader)?];
        while !reader.is_done() && all.len() < NOTICES_MAX {
            all.push(Self::take(&mut reader)?);
        }
        reader.finish().map(|()| all)
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let notice = match reader.u8()? {
            1 => return Move::take(reader).map(Self::Locked),
            2 => return Move::take(reader).map(Self::Arrived),
            3 => return Move::take(reader).map(Self::Expired),
            4 => Self::Class(reader.bytes(CLASS_BYTES_MAX)?.to_vec()),
            5 => Self::Policy(reader.bytes(DECLARATION_BYTES_MAX)?.to_vec()),
            _ => return Err(reader.malformed()),
        };
        notice.keys().map(|_| notice).ok_or_else(|| reader.malformed())
    }

    /// Refuses the notices in a field if one has a class that needs a later protocol.
    pub(crate) fn check_protocol<'n>(
        mut all: impl Iterator<Item = &'n Self>,
        rules: Protocol,
        field: Field<'_>,
    ) -> Result<(), Refusal> {
        let is_later = |text: &[u8]| {
            text.len() > crate::class::bytes_max(rules) || Class::parse_by(text, rules).is_err()
        };
        if rules != Protocol::NEWEST
            && all.any(|it| matches!(it, Self::Class(text) if is_later(text)))
        {
            return Err(field.must_be(format_args!(
                "without classes that protocol {rules} lacks: upgrade this ledger"
            )));
        }
        Ok(())
    }

    /// The key of a valid class or policy, and that of the version before it.
    pub(crate) fn keys(&self) -> Option<(OutputReference, Option<OutputReference>)> {
        let both = |number: u32, key: &dyn Fn(u32) -> OutputReference| {
            Some((key(number), (number > 1).then(|| key(number - 1))))
        };
        match self {
            Self::Class(text) => {
                let class = Class::parse(text).ok()?;
                both(class.version, &|version| class_key(&class.name, version))
            }
            Self::Policy(text) => both(Policy::parse(text).ok()?.number, &policy_key),
            Self::Locked(_) | Self::Arrived(_) | Self::Expired(_) => None,
        }
    }

    /// Its leaf in the Merkle tree over the notices of a transaction.
    pub(crate) fn leaf(&self) -> Hash {
        let hash = Sha256::new().chain_update([merkle::LEAF_PREFIX]).chain_update("cairn/notice/1");
        Hash(hash.chain_update(self.encode()).finalize().into())
    }
}

/// The `kept_hash` of a transaction with notices. The input of any other one begins with a zero byte, so no
/// data can pass for a notice.
pub(crate) fn kept_with_notices(kept: Hash, root: Hash) -> Hash {
    let mut hash = blake3::Hasher::new();
    Hash(hash.update(b"cairn/notices/1").update(&kept.0).update(&root.0).finalize().into())
}
