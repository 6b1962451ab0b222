//! The records of the journal, which is the write-ahead log for the height in progress, and which of
//! them are this validator's own signatures.

use cairn_ledger::{
    block::Header,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height, Peer},
    vote::VoteKind,
};

use super::message::{
    PolkaCertificate, SignedProposal, SignedVote, put_polka_certificate, put_proposal,
    put_round_option, put_vote, take_flag, take_polka_certificate, take_proposal,
    take_round_number, take_round_option, take_validator, take_vote,
};

/// A record of the journal: an input of the voting rules. Replaying the records in order restores the state. The replay
/// reuses this validator's recorded signatures, and signs only what the crash has kept out of the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// A vote of any validator.
    Vote(SignedVote),
    /// A proposal of any validator.
    Proposal(Box<SignedProposal>),
    /// The result of examining a block.
    ProposedValue {
        /// The round in which it was proposed.
        round: u32,
        /// The header that was examined.
        header: Box<Header>,
        /// The proposer in that round.
        proposer: Peer,
        /// Written as `None`, because the voting rules take [`SignedProposal::valid_round`] from the proposal itself.
        /// The field exists because the record mirrors an input of Malachite, the library that implements those rules.
        valid_round: Option<u32>,
        /// Whether the block is valid.
        valid: bool,
    },
    /// A timer of the voting rules expired.
    TimeoutElapsed {
        /// The height that was in progress.
        height: Height,
        /// The round that was in progress.
        round: u32,
        /// What the voting rules had waited for.
        step: RoundStep,
    },
    /// A quorum of prevotes for one block, in one message.
    PolkaCertificate(PolkaCertificate),
}

/// What the voting rules wait for while a timer runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RoundStep {
    /// The proposal of the round, and the verdict on its block.
    Propose,
    /// More prevotes, after a quorum has prevoted, whether or not for the same block.
    Prevote,
    /// More precommits, after a quorum has precommitted, whether or not for the same block.
    Precommit,
}

/// A signature and everything that it covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signed {
    /// The kind of the message.
    pub kind: SignedKind,
    /// The height that was being decided.
    pub height: Height,
    /// The round of that height.
    pub round: u32,
    /// The block that was proposed or voted for; `None` for nil.
    pub block: Option<BlockId>,
    /// The [`SignedProposal::valid_round`] of a proposal; `None` for a vote.
    pub valid_round: Option<u32>,
    /// Made with the validator's consensus key.
    pub signature: [u8; 64],
}

/// The kinds of signatures. A validator signs each at most once per height and round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SignedKind {
    /// Only the round's proposer signs one.
    Proposal,
    /// The first vote of a round.
    Prevote,
    /// The second vote of a round. A precommit for a block locks it.
    Precommit,
}

impl From<VoteKind> for SignedKind {
    fn from(kind: VoteKind) -> Self {
        match kind {
            VoteKind::Prevote => Self::Prevote,
            VoteKind::Precommit => Self::Precommit,
        }
    }
}

/// A correct validator signs at most one message for each slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SigningSlot {
    pub(crate) height: Height,
    pub(crate) round: u32,
    pub(crate) kind: SignedKind,
    pub(crate) validator: Peer,
}

impl SigningSlot {
    pub(crate) fn from_vote(vote: &SignedVote) -> Self {
        let SignedVote { height, round, kind, validator, .. } = *vote;
        Self { height, round, kind: kind.into(), validator }
    }

    pub(crate) fn from_proposal(proposal: &SignedProposal) -> Self {
        Self {
            height: proposal.header.height,
            round: proposal.round,
            kind: SignedKind::Proposal,
            validator: proposal.validator,
        }
    }
}

impl Record {
    /// The height that was in progress when the record was written.
    pub fn height(&self) -> Height {
        match self {
            Self::Vote(vote) => vote.height,
            Self::Proposal(proposal) => proposal.header.height,
            Self::ProposedValue { header, .. } => header.height,
            Self::TimeoutElapsed { height, .. } => *height,
            Self::PolkaCertificate(certificate) => certificate.height,
        }
    }

    /// The signature of a validator, if this record is its vote or its proposal. Signatures inside a
    /// certificate are not returned.
    pub fn signed_by(&self, signer: Peer) -> Option<Signed> {
        match self {
            Self::Vote(vote) if vote.validator == signer => Some(Signed {
                kind: vote.kind.into(),
                height: vote.height,
                round: vote.round,
                block: vote.block,
                valid_round: None,
                signature: vote.signature,
            }),
            Self::Proposal(proposal) if proposal.validator == signer => Some(Signed {
                kind: SignedKind::Proposal,
                height: proposal.header.height,
                round: proposal.round,
                block: Some(proposal.header.id()),
                valid_round: proposal.valid_round,
                signature: proposal.signature,
            }),
            Self::Vote(_)
            | Self::Proposal(_)
            | Self::ProposedValue { .. }
            | Self::TimeoutElapsed { .. }
            | Self::PolkaCertificate(_) => None,
        }
    }

    /// The bytes that are written to the journal.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        match self {
            Self::Vote(vote) => put_vote(writer.u8(1), vote),
            Self::Proposal(proposal) => put_proposal(writer.u8(2), proposal),
            Self::ProposedValue { round, header, proposer, valid_round, valid } => {
                writer.u8(3).u32(*round).raw(&header.encode()).u16(*proposer);
                put_round_option(&mut writer, *valid_round);
                writer.u8((*valid).into());
            }
            Self::TimeoutElapsed { height, round, step } => {
                writer.u8(4).u64(height.0).u32(*round).u8(match step {
                    RoundStep::Propose => 1,
                    RoundStep::Prevote => 2,
                    RoundStep::Precommit => 3,
                });
            }
            Self::PolkaCertificate(certificate) => put_polka_certificate(writer.u8(5), certificate),
        }
        writer.finish()
    }

    /// Decodes a record within the limits.
    ///
    /// # Errors
    /// When the bytes are not a valid encoding for this number of validators.
    pub fn decode(bytes: &[u8], validators: usize) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("record", bytes);
        let record = match reader.u8()? {
            1 => Self::Vote(take_vote(&mut reader, validators)?),
            2 => Self::Proposal(Box::new(take_proposal(&mut reader, validators)?)),
            3 => Self::ProposedValue {
                round: take_round_number(&mut reader)?,
                header: Box::new(Header::read(&mut reader)?),
                proposer: take_validator(&mut reader, validators)?,
                valid_round: take_round_option(&mut reader)?,
                valid: take_flag(&mut reader)?,
            },
            4 => Self::TimeoutElapsed {
                height: Height(reader.u64()?),
                round: take_round_number(&mut reader)?,
                step: match reader.u8()? {
                    1 => RoundStep::Propose,
                    2 => RoundStep::Prevote,
                    3 => RoundStep::Precommit,
                    _ => return Err(reader.malformed()),
                },
            },
            5 => Self::PolkaCertificate(take_polka_certificate(&mut reader, validators)?),
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(record)
    }
}
