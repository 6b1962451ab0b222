//! Prevents double signing: remembers the last signatures, and decides whether a new one is allowed.
//!
//! A validator signs in the order of heights and rounds, so the newest signature of each kind is enough: a new one must
//! be later, or the very same. The [`Guard`] is stored in the journal's slot.

use std::cmp::Ordering;

use cairn_consensus::record::{Signed, SignedKind};
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
};

/// The kind of a signed message. The order of the variants gives their numbers in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SignKind {
    /// The proposer offers a block for its round.
    Proposal,
    /// A vote of the first phase.
    Prevote,
    /// A vote of the second phase.
    Precommit,
}

impl SignKind {
    /// All kinds, in the order of their numbers.
    pub const ALL: [Self; 3] = [Self::Proposal, Self::Prevote, Self::Precommit];
}

/// A signature of this validator's consensus key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnSignature {
    /// A key signs one message of each kind for a height and round.
    pub kind: SignKind,
    /// The height of the signed message.
    pub height: Height,
    /// The round of the signed message.
    pub round: u32,
    /// The proposed or supported block. `None` in a vote for nil.
    pub value: Option<BlockId>,
    /// Ed25519 is deterministic, so equal signatures mean equal messages.
    pub signature: [u8; 64],
}

impl OwnSignature {
    /// The encoded size: kind, height, round, whether there is a block, block, signature.
    pub(super) const BYTES: usize = 1 + 8 + 4 + 1 + 32 + 64;

    /// Orders two signatures by height, then by round.
    fn cmp_round(&self, other: &Self) -> Ordering {
        (self.height, self.round).cmp(&(other.height, other.round))
    }

    pub(super) fn encode(&self, writer: &mut Writer) {
        let start = writer.len();
        writer.u8(self.kind as u8).u64(self.height.0).u32(self.round);
        writer.u8(u8::from(self.value.is_some())).raw(&self.value.unwrap_or_default().0);
        writer.raw(&self.signature);
        assert_eq!(writer.len() - start, Self::BYTES, "a signature has a fixed size");
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let kind = *SignKind::ALL.get(usize::from(reader.u8()?)).ok_or(reader.malformed())?;
        let height = Height(reader.u64()?);
        let round = reader.u32()?;
        let has_block = reader.flag()?;
        let block = BlockId(reader.array()?);
        let value = has_block.then_some(block);
        Ok(Self { kind, height, round, value, signature: reader.array()? })
    }
}

impl From<Signed> for OwnSignature {
    fn from(signed: Signed) -> Self {
        let Signed { kind, height, round, block, valid_round: _, signature } = signed;
        let kind = match kind {
            SignedKind::Proposal => SignKind::Proposal,
            SignedKind::Prevote => SignKind::Prevote,
            SignedKind::Precommit => SignKind::Precommit,
        };
        Self { kind, height, round, value: block, signature }
    }
}

/// Why a signature may not leave the process. The cause is a second process with the same key, a restored disk,
/// or a bug.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignRefused {
    /// Another message of the same kind, height and round was signed.
    #[error(
        "a {kind:?} for {asked:?} at height {height} round {round} would be a second one: {signed:?} was signed"
    )]
    Conflict {
        /// The kind of both messages.
        kind: SignKind,
        /// The height of the refused signature.
        height: Height,
        /// The round of the refused signature.
        round: u32,
        /// The block of the earlier signature.
        signed: Option<BlockId>,
        /// The block of the refused signature.
        asked: Option<BlockId>,
    },
    /// A message of the same kind was signed for a later height or round.
    #[error(
        "a {kind:?} at height {height} round {round} would come after one of height {last_height} round {last_round}"
    )]
    Older {
        /// The kind of both messages.
        kind: SignKind,
        /// The height of the refused signature.
        height: Height,
        /// The round of the refused signature.
        round: u32,
        /// The height of the newest signature of this kind.
        last_height: Height,
        /// The round of the newest signature of this kind.
        last_round: u32,
    },
    /// The height is decided, or the journal may lack signatures of it.
    #[error("height {height} may not be signed at, the first that may is {first}")]
    BelowFloor {
        /// The height of the refused signature.
        height: Height,
        /// The first height at which this validator may sign.
        first: Height,
    },
    /// The journal is at another height: the caller forgot to reset it.
    #[error("height {height} may not be signed at while the journal is at height {journal}")]
    NotThisHeight {
        /// The height of the refused signature.
        height: Height,
        /// The height of the journal.
        journal: Height,
    },
}

/// The newest own signature of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Guard([Option<OwnSignature>; 3]);

impl Guard {
    pub(super) fn last(&self, kind: SignKind) -> Option<&OwnSignature> {
        self.0[kind as usize].as_ref()
    }

    /// Allows a signature that is later than all of its kind, or that repeats the newest one.
    pub(super) fn check(&self, asked: &OwnSignature) -> Result<(), SignRefused> {
        let Some(last) = self.last(asked.kind) else { return Ok(()) };
        let OwnSignature { kind, height, round, value, signature } = *asked;
        match asked.cmp_round(last) {
            Ordering::Greater => Ok(()),
            Ordering::Equal if value == last.value && signature == last.signature => Ok(()),
            Ordering::Equal => {
                Err(SignRefused::Conflict { kind, height, round, signed: last.value, asked: value })
            }
            Ordering::Less => Err(SignRefused::Older {
                kind,
                height,
                round,
                last_height: last.height,
                last_round: last.round,
            }),
        }
    }

    /// Whether a signature is the newest one of its kind here, or of an earlier height or round. An earlier one cannot
    /// be compared, and need not be: [`Guard::check`] refuses every signature there.
    pub(super) fn covers(&self, seen: &OwnSignature) -> bool {
        let Some(last) = self.last(seen.kind) else { return false };
        match seen.cmp_round(last) {
            Ordering::Less => true,
            Ordering::Equal => seen.signature == last.signature,
            Ordering::Greater => false,
        }
    }

    /// Keeps a signature, unless there is a later one of its kind.
    pub(super) fn remember(&mut self, signed: OwnSignature) {
        let last = &mut self.0[signed.kind as usize];
        if last.is_none_or(|last| signed.cmp_round(&last).is_ge()) {
            *last = Some(signed);
        }
    }

    pub(super) fn encode(&self, writer: &mut Writer) {
        for last in &self.0 {
            writer.u8(u8::from(last.is_some()));
            match last {
                Some(signed) => signed.encode(writer),
                None => {
                    writer.raw(&[0; OwnSignature::BYTES]);
                }
            }
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut guard = Self::default();
        for kind in SignKind::ALL {
            if reader.u8()? == 0 {
                reader.raw(OwnSignature::BYTES)?;
                continue;
            }
            let signed = OwnSignature::decode(reader)?;
            if signed.kind != kind {
                return Err(reader.malformed());
            }
            guard.remember(signed);
        }
        Ok(guard)
    }
}
