//! The proofs by which anybody advances or freezes a link.

use super::{Certified, Link, LinkState, lineage};
use crate::{
    encoding::{DecodeError, Reader, Writer},
    federation::hash_of_parts,
    ids::Hash,
    recovery::is_recovery,
};

/// The proof of an event on the other ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkProof {
    /// Its validators have changed.
    Change {
        /// The last block of the former validators.
        block: Certified,
        /// The hash of the validators after it.
        validators: Hash,
        /// The hash of the second part of the federation's record after it.
        rest: Hash,
    },
    /// Its members have signed a recovery.
    Recovery(Certified),
    /// Its validators have signed two blocks of one height.
    Fork(Certified, Box<Certified>),
}

impl LinkProof {
    /// The binary form.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        self.block().encode_to(&mut writer);
        match self {
            Self::Change { validators, rest, .. } => {
                _ = writer.u8(1).raw(&validators.0).raw(&rest.0)
            }
            Self::Recovery(_) => _ = writer.u8(2),
            Self::Fork(_, other) => other.encode_without_voters(writer.u8(3)),
        }
        writer.finish()
    }

    /// Reads the binary form.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("proof", bytes);
        let block = Certified::decode_from(&mut reader, None)?;
        let proof = match reader.u8()? {
            1 => {
                let validators = Hash(reader.array()?);
                let rest = Hash(reader.array()?);
                Self::Change { block, validators, rest }
            }
            2 => Self::Recovery(block),
            3 => {
                let other = Certified::decode_from(&mut reader, Some(block.voters.clone()))?;
                Self::Fork(block, Box::new(other))
            }
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(proof)
    }

    /// Whether its certificates are valid.
    pub fn holds(&self) -> bool {
        match self {
            Self::Change { block, .. } | Self::Recovery(block) => block.holds(),
            Self::Fork(first, second) => first.holds() && second.holds(),
        }
    }

    /// Its block; of a fork the first one.
    pub fn block(&self) -> &Certified {
        let (Self::Change { block, .. } | Self::Recovery(block) | Self::Fork(block, _)) = self;
        block
    }
}

#[doc(hidden)]
impl Link {
    /// The version after a proof that [holds](LinkProof::holds); `None` if the proof does not change this one.
    pub fn after(&self, proof: &LinkProof) -> Option<Self> {
        if !self.is_open() || !self.is_changed_by(proof) {
            return None;
        }
        let mut next = Self { number: self.number.checked_add(1)?, ..self.clone() };
        match proof {
            LinkProof::Change { block, validators, .. } => {
                next.validators = *validators;
                next.height = block.header.height;
            }
            LinkProof::Recovery(_) | LinkProof::Fork(..) => next.state = LinkState::Frozen,
        }
        Some(next)
    }

    /// Whether the event is real, and concerns the validators that this version names.
    fn is_changed_by(&self, proof: &LinkProof) -> bool {
        let header = &proof.block().header;
        match proof {
            LinkProof::Change { validators, rest, .. } => {
                let next_record = hash_of_parts(*validators, *rest);
                self.accepts(header)
                    && *validators != self.validators
                    && header.federation.as_ref().is_some_and(|link| link.next == next_record)
            }
            LinkProof::Recovery(block) => {
                let Some(lineage) = lineage(header) else { return false };
                // A recovery is new if it follows exactly the recoveries that the link knows, even below the link's
                // height, because it can take blocks back. Above that height any recovery is new, because it may have
                // taken back a recovery that the link knows.
                let is_new = lineage.recoveries == self.recoveries || header.height > self.height;
                is_recovery(header)
                    && is_new
                    && header.chain == self.chain
                    && block.voters_hash() == self.validators
            }
            LinkProof::Fork(_, other) => {
                let is_fork = header.height == other.header.height && *header != other.header;
                is_fork && self.accepts(header) && self.accepts(&other.header)
            }
        }
    }
}
