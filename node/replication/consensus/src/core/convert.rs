//! Conversions between Cairn's messages and records, and the types of the library Malachite.
//!
//! A *proof-of-lock round* is the `valid_round` of a block that is proposed again: the round in which a quorum has
//! prevoted it. The library writes a missing round or block as *nil*, where Cairn has `None`.
//!
//! Signatures from the library are sorted by validator, because peers accept a certificate only in that order.

use cairn_ledger::{
    ids,
    vote::{Certificate, VoteKind},
};
use malachite_core as library;
use malachite_types::{
    self as types, NilOrVal, Round, SignedMessage, Timeout, TimeoutKind, Validity, VoteType,
};

use super::context::{Address, Context, Height, Proposal, Value, Vote};
use crate::{
    message::{
        PolkaCertificate, RoundCertificate, RoundCertificateKind, RoundSignature, SignedProposal,
        SignedVote,
    },
    record::{Record, RoundStep},
};

pub(crate) type Input = library::Input<Context>;

pub(crate) fn height_to_library(height: ids::Height) -> Height {
    Height(height.0)
}

pub(crate) fn height_from_library(height: Height) -> ids::Height {
    ids::Height(height.0)
}

/// The number of a round. Everything from outside has its round as u32, so only the missing
/// proof-of-lock round of a proposal can be nil.
pub(crate) fn round_from_library(round: Round) -> u32 {
    round.as_u32().expect("only a proof-of-lock round may be nil")
}

pub(crate) fn vote_kind_to_library(kind: VoteKind) -> VoteType {
    match kind {
        VoteKind::Prevote => VoteType::Prevote,
        VoteKind::Precommit => VoteType::Precommit,
    }
}

pub(crate) fn vote_kind_from_library(kind: VoteType) -> VoteKind {
    match kind {
        VoteType::Prevote => VoteKind::Prevote,
        VoteType::Precommit => VoteKind::Precommit,
    }
}

fn block_to_library(block: Option<ids::BlockId>) -> NilOrVal<ids::BlockId> {
    block.map_or(NilOrVal::Nil, NilOrVal::Val)
}

pub(crate) fn block_from_library(value: &NilOrVal<ids::BlockId>) -> Option<ids::BlockId> {
    match value {
        NilOrVal::Nil => None,
        NilOrVal::Val(block) => Some(*block),
    }
}

pub(crate) fn vote_to_library(vote: SignedVote) -> types::SignedVote<Context> {
    SignedMessage::new(
        Vote {
            kind: vote_kind_to_library(vote.kind),
            height: height_to_library(vote.height),
            round: Round::new(vote.round),
            value: block_to_library(vote.block),
            validator: Address(vote.validator),
        },
        vote.signature,
    )
}

pub(crate) fn vote_from_library(signed: &types::SignedVote<Context>) -> SignedVote {
    let vote = &signed.message;
    SignedVote {
        kind: vote_kind_from_library(vote.kind),
        height: height_from_library(vote.height),
        round: round_from_library(vote.round),
        block: block_from_library(&vote.value),
        validator: vote.validator.0,
        signature: signed.signature,
    }
}

pub(crate) fn proposal_to_library(proposal: SignedProposal) -> types::SignedProposal<Context> {
    SignedMessage::new(
        Proposal {
            height: height_to_library(proposal.header.height),
            round: Round::new(proposal.round),
            value: Value::new(proposal.header),
            valid_round: Round::from(proposal.valid_round),
            validator: Address(proposal.validator),
        },
        proposal.signature,
    )
}

pub(crate) fn proposal_from_library(signed: &types::SignedProposal<Context>) -> SignedProposal {
    let proposal = &signed.message;
    SignedProposal {
        header: (*proposal.value.header).clone(),
        round: round_from_library(proposal.round),
        valid_round: proposal.valid_round.as_u32(),
        validator: proposal.validator.0,
        signature: signed.signature,
    }
}

pub(crate) fn polka_certificate_to_library(
    certificate: PolkaCertificate,
) -> types::PolkaCertificate<Context> {
    types::PolkaCertificate {
        height: height_to_library(certificate.height),
        round: Round::new(certificate.round),
        value_id: certificate.block,
        polka_signatures: certificate
            .signatures
            .into_iter()
            .map(|(index, signature)| types::PolkaSignature::new(Address(index), signature))
            .collect(),
    }
}

pub(crate) fn polka_certificate_from_library(
    certificate: &types::PolkaCertificate<Context>,
) -> PolkaCertificate {
    let mut signatures: Vec<_> = certificate
        .polka_signatures
        .iter()
        .map(|signed| (signed.address.0, signed.signature))
        .collect();
    signatures.sort_unstable();
    PolkaCertificate {
        height: height_from_library(certificate.height),
        round: round_from_library(certificate.round),
        block: certificate.value_id,
        signatures,
    }
}

pub(crate) fn round_certificate_to_library(
    certificate: RoundCertificate,
) -> types::RoundCertificate<Context> {
    types::RoundCertificate {
        height: height_to_library(certificate.height),
        round: Round::new(certificate.round),
        cert_type: match certificate.kind {
            RoundCertificateKind::Precommit => types::RoundCertificateType::Precommit,
            RoundCertificateKind::Skip => types::RoundCertificateType::Skip,
        },
        round_signatures: certificate
            .signatures
            .into_iter()
            .map(|signed| {
                types::RoundSignature::new(
                    vote_kind_to_library(signed.kind),
                    block_to_library(signed.block),
                    Address(signed.validator),
                    signed.signature,
                )
            })
            .collect(),
    }
}

pub(crate) fn round_certificate_from_library(
    certificate: &types::RoundCertificate<Context>,
) -> RoundCertificate {
    let mut signatures: Vec<_> = certificate
        .round_signatures
        .iter()
        .map(|signed| RoundSignature {
            validator: signed.address.0,
            kind: vote_kind_from_library(signed.vote_type),
            block: block_from_library(&signed.value_id),
            signature: signed.signature,
        })
        .collect();
    signatures.sort_by_key(|signed| (signed.validator, signed.kind));
    RoundCertificate {
        height: height_from_library(certificate.height),
        round: round_from_library(certificate.round),
        kind: match certificate.cert_type {
            types::RoundCertificateType::Precommit => RoundCertificateKind::Precommit,
            types::RoundCertificateType::Skip => RoundCertificateKind::Skip,
        },
        signatures,
    }
}

/// The certificate in its stored form, with signers in ascending order.
pub(crate) fn certificate_from_library(
    certificate: &types::CommitCertificate<Context>,
) -> Certificate {
    let mut signatures: Vec<_> = certificate
        .commit_signatures
        .iter()
        .map(|signed| (signed.address.0, signed.signature))
        .collect();
    signatures.sort_unstable();
    Certificate {
        height: height_from_library(certificate.height),
        round: round_from_library(certificate.round),
        block: certificate.value_id,
        signatures,
    }
}

pub(crate) fn timeout_to_library(round: u32, step: RoundStep) -> Timeout {
    let kind = match step {
        RoundStep::Propose => TimeoutKind::Propose,
        RoundStep::Prevote => TimeoutKind::Prevote,
        RoundStep::Precommit => TimeoutKind::Precommit,
    };
    Timeout::new(Round::new(round), kind)
}

/// The round and step of a timeout. Rebroadcasts are ignored, because the exchange of statuses
/// repairs losses, including those of proposals. The library schedules `FinalizeHeight` only for a
/// height that has a target time, and `core.rs` starts every height without one.
pub(crate) fn timeout_from_library(timeout: Timeout) -> Option<(u32, RoundStep)> {
    let step = match timeout.kind {
        TimeoutKind::Propose => RoundStep::Propose,
        TimeoutKind::Prevote => RoundStep::Prevote,
        TimeoutKind::Precommit => RoundStep::Precommit,
        TimeoutKind::Rebroadcast | TimeoutKind::FinalizeHeight(_) => return None,
    };
    Some((round_from_library(timeout.round), step))
}

/// The input for a record.
pub(crate) fn record_to_library(record: Record) -> Input {
    match record {
        Record::Vote(signed) => Input::Vote(vote_to_library(signed)),
        Record::Proposal(signed) => Input::Proposal(proposal_to_library(*signed)),
        Record::ProposedValue { round, header, proposer, valid_round, valid } => {
            Input::ProposedValue(
                library::ProposedValue {
                    height: height_to_library(header.height),
                    round: Round::new(round),
                    valid_round: Round::from(valid_round),
                    proposer: Address(proposer),
                    value: Value::new(*header),
                    validity: Validity::from_bool(valid),
                },
                types::ValueOrigin::Consensus,
            )
        }
        Record::TimeoutElapsed { height: _, round, step } => {
            Input::TimeoutElapsed(timeout_to_library(round, step))
        }
        Record::PolkaCertificate(certificate) => {
            Input::PolkaCertificate(polka_certificate_to_library(certificate))
        }
    }
}

/// The record of an input that must survive a crash; `None` for inputs that the journal does not keep.
pub(crate) fn record_from_library(height: Height, input: &Input) -> Option<Record> {
    Some(match input {
        Input::Vote(signed) => Record::Vote(vote_from_library(signed)),
        Input::Proposal(signed) => Record::Proposal(Box::new(proposal_from_library(signed))),
        Input::ProposedValue(value, _) => Record::ProposedValue {
            round: round_from_library(value.round),
            header: Box::new((*value.value.header).clone()),
            proposer: value.proposer.0,
            valid_round: value.valid_round.as_u32(),
            valid: value.validity.is_valid(),
        },
        Input::TimeoutElapsed(timeout) => {
            let (round, step) = timeout_from_library(*timeout)?;
            Record::TimeoutElapsed { height: height_from_library(height), round, step }
        }
        Input::PolkaCertificate(certificate) => {
            Record::PolkaCertificate(polka_certificate_from_library(certificate))
        }
        Input::StartHeight(..)
        | Input::RoundCertificate(_)
        | Input::Propose(_)
        | Input::SyncValueResponse(_) => return None,
    })
}
