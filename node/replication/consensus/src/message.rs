//! Messages between validators about the height in progress: signed proposals and votes, certificates
//! of votes, and the status of a validator.
//!
//! Messages are small and binary. A proposal has only the header of its block: the transactions travel on another
//! channel. The counts in a message are checked before memory is allocated.

mod codec;
#[cfg(test)]
mod tests;
mod validation;
mod verified;
mod waiting;

use cairn_ledger::{
    block::Header,
    ids::{BlockId, Height, Peer},
    vote::VoteKind,
};
pub(crate) use codec::{
    put_polka_certificate, put_proposal, put_round_option, put_vote, take_flag,
    take_polka_certificate, take_proposal, take_round_number, take_round_option, take_validator,
    take_vote,
};
pub use validation::{INVALID_VOTE, verify};
pub use verified::{CheckCounts, VerifiedVotes};
pub use waiting::WaitingVotes;

use crate::signers::Threshold;

/// The vote of a validator in a round, for a block or nil.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedVote {
    /// Prevote or precommit.
    pub kind: VoteKind,
    /// The height that is being decided.
    pub height: Height,
    /// The round of that height, counted from 0.
    pub round: u32,
    /// The block that the signer votes for; `None` for nil.
    pub block: Option<BlockId>,
    /// The signer's index in the validator set.
    pub validator: Peer,
    /// The signature of [`cairn_ledger::vote::vote_sign_bytes`].
    pub signature: [u8; 64],
}

/// The proposal of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedProposal {
    /// The proposed header. Its height is that of the proposal.
    pub header: Header,
    /// The round of that height, counted from 0.
    pub round: u32,
    /// The round in which the proposer saw a quorum of prevotes for this block; `None` unless it is proposed again.
    pub valid_round: Option<u32>,
    /// The signer: the proposer of this round. A block that is proposed again keeps its first proposer in its header.
    pub validator: Peer,
    /// The signature of [`cairn_ledger::vote::proposal_sign_bytes`].
    pub signature: [u8; 64],
}

/// Prevotes of more than two thirds of the power for one block, which Tendermint calls a *polka*.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolkaCertificate {
    /// The height of all its votes.
    pub height: Height,
    /// The round of all its votes.
    pub round: u32,
    /// The block that all have prevoted.
    pub block: BlockId,
    /// The signers and the signatures of their prevotes, in ascending order of validators.
    pub signatures: Vec<(Peer, [u8; 64])>,
}

impl PolkaCertificate {
    pub(crate) fn signers(&self) -> impl Iterator<Item = Peer> {
        self.signatures.iter().map(|(validator, _)| *validator)
    }
}

/// What a round certificate proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoundCertificateKind {
    /// More than two thirds precommitted, for any block or nil, so the round may end.
    Precommit,
    /// More than one third voted in the round, so a correct validator has reached it, and others may skip to it.
    Skip,
}

impl RoundCertificateKind {
    pub(crate) fn threshold(self) -> Threshold {
        match self {
            Self::Precommit => Threshold::Quorum,
            Self::Skip => Threshold::OneCorrect,
        }
    }
}

/// A signature of a round certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundSignature {
    /// The signer's index in the validator set.
    pub validator: Peer,
    /// Prevote or precommit.
    pub kind: VoteKind,
    /// The block that the signer has voted for; `None` for nil.
    pub block: Option<BlockId>,
    /// The signature of the vote.
    pub signature: [u8; 64],
}

/// Votes that allow a validator to enter or leave a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundCertificate {
    /// The height of all its votes.
    pub height: Height,
    /// The round of all its votes.
    pub round: u32,
    /// What it proves.
    pub kind: RoundCertificateKind,
    /// The votes, in ascending order of validators.
    pub signatures: Vec<RoundSignature>,
}

impl RoundCertificate {
    pub(crate) fn signers(&self) -> impl Iterator<Item = Peer> {
        self.signatures.iter().map(|signed| signed.validator)
    }
}

/// The messages of a round that a validator has. Bit `i` stands for validator `i`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SeenVotes {
    /// A round of the height after the validator's last block.
    pub round: u32,
    /// Whether it has the proposal.
    pub proposal: bool,
    /// The validators whose prevotes it has.
    pub prevotes: u128,
    /// The validators whose precommits it has.
    pub precommits: u128,
}

/// The height of a validator and the votes that it has. It is sent repeatedly, so that lost
/// messages are detected and sent again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The height of its last block.
    pub height: Height,
    /// The id of that block.
    pub block: BlockId,
    /// Its round at the following height; `None` before that height begins.
    pub round: Option<u32>,
    /// The messages that it has for the following height: the latest rounds in ascending order, at
    /// most [`STATUS_ROUNDS_MAX`].
    pub seen: Vec<SeenVotes>,
}

/// The highest valid round number. With the longest timeouts, a height would reach it after about a
/// year.
pub const ROUND_MAX: u32 = 1_000_000;

/// The maximum number of rounds in a status.
pub const STATUS_ROUNDS_MAX: usize = 8;

/// One message between validators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// The header that a round's proposer has signed.
    Proposal(Box<SignedProposal>),
    /// A prevote or a precommit, of the sender or of another validator.
    Vote(SignedVote),
    /// A quorum of prevotes for one block, in one message.
    PolkaCertificate(PolkaCertificate),
    /// Votes that end or skip a round, in one message.
    RoundCertificate(RoundCertificate),
    /// The status of the sender.
    Status(Status),
}

impl Message {
    /// The height of the message; for a status, that of its sender's last block.
    pub fn height(&self) -> Height {
        match self {
            Self::Proposal(proposal) => proposal.header.height,
            Self::Vote(vote) => vote.height,
            Self::PolkaCertificate(certificate) => certificate.height,
            Self::RoundCertificate(certificate) => certificate.height,
            Self::Status(status) => status.height,
        }
    }

    /// The vote itself, or all votes of a certificate.
    pub fn votes(&self) -> Vec<SignedVote> {
        match self {
            Self::Vote(vote) => vec![vote.clone()],
            Self::PolkaCertificate(PolkaCertificate { height, round, block, signatures }) => {
                let votes = signatures.iter().map(|(validator, signature)| SignedVote {
                    kind: VoteKind::Prevote,
                    height: *height,
                    round: *round,
                    block: Some(*block),
                    validator: *validator,
                    signature: *signature,
                });
                votes.collect()
            }
            Self::RoundCertificate(RoundCertificate { height, round, signatures, .. }) => {
                let votes = signatures.iter().map(|signed| SignedVote {
                    kind: signed.kind,
                    height: *height,
                    round: *round,
                    block: signed.block,
                    validator: signed.validator,
                    signature: signed.signature,
                });
                votes.collect()
            }
            Self::Proposal(_) | Self::Status(_) => Vec::new(),
        }
    }
}

/// The proof that a validator is faulty: it has signed two messages where a correct validator signs only one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// Two votes of the same kind for one height and round.
    Votes(Box<(SignedVote, SignedVote)>),
    /// Two proposals for one height and round.
    Proposals(Box<(SignedProposal, SignedProposal)>),
}
