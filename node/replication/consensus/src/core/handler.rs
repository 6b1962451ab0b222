//! Handles the effects of the library while it processes an input: answers its requests for signatures and checks,
//! and collects all other effects as outputs.

use cairn_ledger::{
    ids::BlockId,
    planted,
    signature::SigningKey,
    validator_set::ValidatorSet,
    vote::{proposal_sign_bytes, vote_sign_bytes},
};
use malachite_core::{Effect, LivenessMsg, Resumable, Resume, SignedConsensusMsg};
use malachite_types::{
    self as types, CertificateError, Round, SignedMessage, ThresholdParam, ThresholdParams,
    Validator as _, ValidatorSet as _, VotingPower,
};

use super::{
    RulesOutput,
    context::{self, Address, Context, Voters},
    convert,
};
use crate::message::{Message, VerifiedVotes};

/// The own prevote of a round, as the planted bug `NoLock` replaces it.
#[derive(Clone, Copy)]
pub(super) struct ForcedPrevote {
    pub(super) round: u32,
    pub(super) block: BlockId,
}

pub(super) struct EffectHandler<'a> {
    pub(super) signer: Option<&'a SigningKey>,
    pub(super) validators: &'a ValidatorSet,
    pub(super) verified: &'a VerifiedVotes,
    pub(super) forced_prevote: Option<ForcedPrevote>,
}

impl EffectHandler<'_> {
    /// Never fails, because the library only logs the error of a handler and continues.
    pub(super) fn handle(
        &self,
        effect: Effect<Context>,
        outputs: &mut Vec<RulesOutput>,
    ) -> Resume<Context> {
        match effect {
            Effect::SignVote(vote, continuation) => continuation.resume_with(self.sign_vote(vote)),
            Effect::SignProposal(proposal, continuation) => {
                continuation.resume_with(self.sign_proposal(proposal))
            }
            // Messages were verified when they arrived, and records are this validator's own, so signatures are
            // not verified again, neither here nor in polka and round certificates.
            Effect::VerifySignature(_, _, continuation) => continuation.resume_with(true),
            // A commit certificate is stored with its block, so it gets the whole check that its readers will apply.
            Effect::VerifyCommitCertificate(certificate, _, _, continuation) => {
                continuation.resume_with(self.verify_commit(&certificate))
            }
            Effect::VerifyExtendedCommitCertificate(certificate, _, _, _, continuation) => {
                continuation.resume_with(self.verify_commit(&certificate.trim_vote_extensions()))
            }
            Effect::VerifyPolkaCertificate(certificate, voters, thresholds, continuation) => {
                let signers = certificate.polka_signatures.iter().map(|vote| vote.address);
                continuation.resume_with(check_signers(signers, &voters, thresholds.quorum))
            }
            Effect::VerifyRoundCertificate(certificate, voters, thresholds, continuation) => {
                continuation.resume_with(check_round_certificate(&certificate, &voters, thresholds))
            }
            // Cairn disables vote extensions, so there is none to make or to verify.
            Effect::ExtendVote(_, _, _, _, continuation) => continuation.resume_with(None),
            Effect::VerifyVoteExtension(_, _, _, _, _, _, continuation) => {
                continuation.resume_with(Ok(()))
            }
            other => collect_output(other, outputs),
        }
    }

    fn sign_vote(&self, mut vote: context::Vote) -> types::SignedVote<Context> {
        let signer = self.signer.expect("without a key no signature is requested");
        if planted!(NoLock)
            && let Some(ForcedPrevote { round, block }) = self.forced_prevote
            && vote.kind == types::VoteType::Prevote
            && vote.round == Round::new(round)
        {
            vote.value = types::NilOrVal::Val(block);
        }
        let bytes = vote_sign_bytes(
            &self.validators.chain(),
            convert::vote_kind_from_library(vote.kind),
            convert::height_from_library(vote.height),
            convert::round_from_library(vote.round),
            convert::block_from_library(&vote.value),
        );
        SignedMessage::new(vote, signer.sign(&bytes))
    }

    fn sign_proposal(&self, proposal: context::Proposal) -> types::SignedProposal<Context> {
        let signer = self.signer.expect("without a key no signature is requested");
        let bytes = proposal_sign_bytes(
            &self.validators.chain(),
            convert::height_from_library(proposal.height),
            convert::round_from_library(proposal.round),
            proposal.valid_round.as_u32(),
            proposal.value.id,
        );
        SignedMessage::new(proposal, signer.sign(&bytes))
    }

    /// Verifies a certificate by the same rule as all other validators. The library panics when its
    /// own certificate is rejected, so this must be deterministic.
    fn verify_commit(
        &self,
        certificate: &types::CommitCertificate<Context>,
    ) -> Result<(), CertificateError<Context>> {
        // These bugs make invalid certificates, at which the library would panic before a test sees the harm.
        if planted!(QuorumMinusOne) || planted!(CountNil) {
            return Ok(());
        }
        let certificate = convert::certificate_from_library(certificate);
        // `is_valid` spares the votes that were verified on arrival. It gives no reason, so `verify_by` finds the
        // error.
        if self.verified.is_valid(&certificate) {
            return Ok(());
        }
        certificate.verify_by(self.validators).map_err(|error| {
            let error: Box<dyn std::error::Error + Send + Sync> = Box::new(error);
            CertificateError::VerificationError(Some(error.into()))
        })
    }
}

/// Checks that the signers are distinct validators with the power of the threshold.
fn check_signers(
    signers: impl Iterator<Item = Address>,
    voters: &Voters,
    threshold: ThresholdParam,
) -> Result<(), CertificateError<Context>> {
    let mut seen = Vec::new();
    let mut signed: VotingPower = 0;
    for address in signers {
        let validator =
            voters.get_by_address(&address).ok_or(CertificateError::UnknownValidator(address))?;
        if seen.contains(&address) {
            return Err(CertificateError::DuplicateVote(address));
        }
        seen.push(address);
        signed += validator.voting_power();
    }
    let total = voters.total_voting_power();
    if threshold.is_met(signed, total) {
        Ok(())
    } else {
        // `expected` appears only in the text of the error. It gets the total power, not the threshold.
        Err(CertificateError::NotEnoughVotingPower { signed, total, expected: total })
    }
}

fn check_round_certificate(
    certificate: &types::RoundCertificate<Context>,
    voters: &Voters,
    thresholds: ThresholdParams,
) -> Result<(), CertificateError<Context>> {
    let votes = &certificate.round_signatures;
    let signers = votes.iter().map(|vote| vote.address);
    match certificate.cert_type {
        types::RoundCertificateType::Precommit => {
            let prevote = votes.iter().find(|vote| vote.vote_type == types::VoteType::Prevote);
            if let Some(prevote) = prevote {
                return Err(CertificateError::InvalidVoteType(prevote.address));
            }
            check_signers(signers, voters, thresholds.quorum)
        }
        // `honest` is the library's name for more than a third of the power.
        types::RoundCertificateType::Skip => check_signers(signers, voters, thresholds.honest),
    }
}

/// Collects an effect that needs no answer.
fn collect_output(effect: Effect<Context>, outputs: &mut Vec<RulesOutput>) -> Resume<Context> {
    let continuation = match effect {
        Effect::WalAppend(height, input, continuation) => {
            outputs.extend(convert::record_from_library(height, &input).map(RulesOutput::Record));
            continuation
        }
        Effect::PublishConsensusMsg(SignedConsensusMsg::Vote(vote), continuation)
        | Effect::PublishLivenessMsg(LivenessMsg::Vote(vote), continuation)
        | Effect::RepublishVote(vote, continuation) => {
            outputs.push(RulesOutput::Send(Message::Vote(convert::vote_from_library(&vote))));
            continuation
        }
        Effect::PublishConsensusMsg(SignedConsensusMsg::Proposal(proposal), continuation) => {
            let proposal = Box::new(convert::proposal_from_library(&proposal));
            outputs.push(RulesOutput::Send(Message::Proposal(proposal)));
            continuation
        }
        Effect::PublishLivenessMsg(LivenessMsg::PolkaCertificate(polka), continuation) => {
            let polka = convert::polka_certificate_from_library(&polka);
            outputs.push(RulesOutput::Send(Message::PolkaCertificate(polka)));
            continuation
        }
        Effect::PublishLivenessMsg(
            LivenessMsg::SkipRoundCertificate(certificate),
            continuation,
        )
        | Effect::RepublishRoundCertificate(certificate, continuation) => {
            let certificate = convert::round_certificate_from_library(&certificate);
            outputs.push(RulesOutput::Send(Message::RoundCertificate(certificate)));
            continuation
        }
        Effect::ScheduleTimeout(timeout, continuation) => {
            if let Some((round, step)) = convert::timeout_from_library(timeout) {
                outputs.push(RulesOutput::Schedule(round, step));
            }
            continuation
        }
        Effect::CancelTimeout(timeout, continuation) => {
            if let Some((round, step)) = convert::timeout_from_library(timeout) {
                outputs.push(RulesOutput::Cancel(round, step));
            }
            continuation
        }
        Effect::CancelAllTimeouts(continuation) => {
            outputs.push(RulesOutput::CancelAll);
            continuation
        }
        Effect::StartRound(_, round, _, _, continuation) => {
            outputs.push(RulesOutput::Round(convert::round_from_library(round)));
            continuation
        }
        Effect::GetValue(_, round, _, continuation) => {
            outputs.push(RulesOutput::Propose(convert::round_from_library(round)));
            continuation
        }
        Effect::Decide(certificate, _, continuation) => {
            outputs.push(RulesOutput::Decide(convert::certificate_from_library(&certificate)));
            continuation
        }
        // Cairn needs none of these. `RestreamProposal` repeats proposal parts, and there are none. `Finalize` reports
        // evidence, which the machine collects itself, also after the decision. The last two concern decided blocks
        // from peers, which are stored without the voting rules.
        Effect::RestreamProposal(.., continuation)
        | Effect::Finalize(.., continuation)
        | Effect::CertVerifiedSyncValue(.., continuation)
        | Effect::CertRejectedSyncValue(.., continuation) => continuation,
        Effect::SignVote(..)
        | Effect::SignProposal(..)
        | Effect::VerifySignature(..)
        | Effect::VerifyCommitCertificate(..)
        | Effect::VerifyExtendedCommitCertificate(..)
        | Effect::VerifyPolkaCertificate(..)
        | Effect::VerifyRoundCertificate(..)
        | Effect::ExtendVote(..)
        | Effect::VerifyVoteExtension(..) => unreachable!("answered before"),
    };
    continuation.resume_with(())
}
