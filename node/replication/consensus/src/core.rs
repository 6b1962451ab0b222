//! Malachite's implementation of Tendermint's rules (proposals, prevotes, precommits, locks) behind
//! one synchronous function `step`, from an input to a list of outputs.
//!
//! The library requests signatures and checks while it processes an input; they are answered here at
//! once. All other effects are collected and returned to the caller, because the library continues
//! when a handler fails: it would publish a vote that was not logged.

mod context;
mod convert;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use cairn_ledger::{
    block::Header,
    ids, planted,
    signature::SigningKey,
    validator_set,
    vote::{Certificate, proposal_sign_bytes, vote_sign_bytes},
};
pub(crate) use context::proposer;
use context::{Address, Context, ValidatorSet, Value};
use malachite_core::{self as library, Effect, Params, Resumable, Resume, State};
use malachite_types::{
    self as types, CertificateError, Round, SignedMessage, ThresholdParams, Validator as _,
    ValidatorSet as _, ValuePayload, VoteExtensionPolicy, VotingPower,
};

use super::{
    ValidatorIndex,
    message::{
        Message, PolkaCertificate, RoundCertificate, SignedProposal, SignedVote, VerifiedVotes,
    },
    record::{Record, RoundStep},
};

/// The number of future rounds for which votes are kept. It limits the memory per height, whatever
/// round numbers arrive.
pub(crate) const ROUNDS_AHEAD_MAX: u32 = library::MAX_FUTURE_ROUND_LOOKAHEAD;

/// An input of the voting rules.
#[derive(Clone, Debug)]
pub(crate) enum RulesInput {
    /// Begin the next height.
    StartHeight(ids::Height),
    /// A vote with a verified signature.
    Vote(SignedVote),
    /// A proposal with a verified signature.
    Proposal(SignedProposal),
    /// A certificate with verified signatures.
    PolkaCertificate(PolkaCertificate),
    /// A certificate with verified signatures.
    RoundCertificate(RoundCertificate),
    /// The header that this validator proposes. Its body is durable here.
    Propose {
        /// The round for which it was built.
        round: u32,
        header: Header,
    },
    /// The result of examining a block.
    Examined {
        /// A round in which it was proposed.
        round: u32,
        /// The header.
        header: Header,
        /// The proposer.
        proposer: u16,
        /// Whether the block is valid.
        valid: bool,
    },
    /// A timer expired.
    TimeoutElapsed {
        /// The round.
        round: u32,
        /// The step.
        step: RoundStep,
    },
}

/// An output of the voting rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RulesOutput {
    /// A record that must be durable before an own signature in it or in a later record is sent.
    Record(Record),
    /// A message to all other validators.
    Send(Message),
    /// Start a timer.
    Schedule(u32, RoundStep),
    /// Stop a timer.
    Cancel(u32, RoundStep),
    /// Stop all timers.
    CancelAll,
    /// A round began.
    Round(u32),
    /// This validator is the proposer of the round.
    Propose(u32),
    /// The height is decided.
    Decide(Certificate),
}

/// The voting rules failed. This instance must not be used any more.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the voting rules stopped: {0}")]
pub(crate) struct RulesError(String);

/// The voting rules for one height after the other, with the signing key.
pub(crate) struct Core {
    state: State<Context>,
    signer: Option<SigningKey>,
    validators: Arc<validator_set::ValidatorSet>,
    verified: VerifiedVotes,
    set: ValidatorSet,
    poisoned: bool,
    /// The round and the block with which the planted bug `NoLock` replaces the own prevote.
    forced_prevote: Option<(u32, ids::BlockId)>,
}

impl Core {
    /// The voting rules before the start of height `next`. Without `signer` nothing is ever signed:
    /// the node has no address in the validator set, so the library requests no signature.
    pub(crate) fn new(
        validators: Arc<validator_set::ValidatorSet>,
        me: Option<ValidatorIndex>,
        signer: Option<SigningKey>,
        next: ids::Height,
    ) -> Self {
        let set = ValidatorSet::of(&validators);
        let (address, signer) = match (me, signer) {
            (Some(me), Some(signer)) => {
                let key = me.validator(&validators).consensus_key;
                assert_eq!(key, signer.public(), "the signer is that validator's own");
                (Address(me.peer()), Some(signer))
            }
            _ => (Address::NOBODY, None),
        };
        let mut threshold_params = ThresholdParams::default();
        if planted!(QuorumMinusOne) {
            let total = set.total_voting_power();
            let more_than = (total * 2 / 3).saturating_sub(1);
            threshold_params.quorum = types::ThresholdParam::new(more_than, total);
        }
        let params = Params {
            address,
            threshold_params,
            // Not `ProposalOnly`, which treats every proposal as valid. With this setting, a
            // prevote waits for `RulesInput::Examined`.
            value_payload: ValuePayload::ProposalAndParts,
            enabled: signer.is_some(),
        };
        // The library queues messages for future heights. The machine keeps such messages itself,
        // so a small queue is enough.
        let per_height = 4 * validators.validators().len();
        let state = State::new(Context, convert::height(next), set.clone(), params, 2, per_height);
        Self {
            state,
            signer,
            verified: VerifiedVotes::new(Arc::clone(&validators)),
            validators,
            set,
            poisoned: false,
            forced_prevote: None,
        }
    }

    /// Shares the votes that were verified when they arrived.
    pub(crate) fn set_verified(&mut self, verified: VerifiedVotes) {
        assert!(Arc::ptr_eq(verified.set(), &self.validators), "they are of these validators");
        self.verified = verified;
    }

    /// Sets the proposers for the next [`RulesInput::StartHeight`], round by round.
    pub(crate) fn set_proposers(&mut self, proposers: Arc<[u16]>) {
        self.set.proposers = Some(proposers);
    }

    /// Makes the own prevote of a round one for this block, whatever the rules say. Only a planted bug calls it.
    pub(crate) fn force_prevote(&mut self, round: u32, block: ids::BlockId) {
        self.forced_prevote = Some((round, block));
    }

    /// The current round.
    pub(crate) fn round(&self) -> u32 {
        self.state.round().as_u32().unwrap_or(0)
    }

    /// Processes one input completely.
    ///
    /// # Errors
    /// When the library reports an error. Its state may be inconsistent then, so all later calls
    /// fail.
    pub(crate) fn step(&mut self, input: RulesInput) -> Result<Vec<RulesOutput>, RulesError> {
        let input = self.translate(input);
        self.process(input)
    }

    /// Replays the write-ahead log of a height that was just started. Signatures in the log are
    /// used again instead of new ones.
    ///
    /// # Errors
    /// When the replay leads to another vote than the recorded one.
    pub(crate) fn replay(&mut self, journal: Vec<Record>) -> Result<Vec<RulesOutput>, RulesError> {
        let inputs: Vec<_> = journal.iter().cloned().map(convert::record).collect();
        self.state.index_wal_entries(&inputs);
        let mut outs = Vec::new();
        for input in inputs {
            outs.extend(self.process(input)?);
        }
        self.state.reset_entries_index();
        // Records from the log need not be written again. But a vote that was not written before
        // the crash was signed just now, and must be written before it is sent.
        outs.retain(|out| !matches!(out, RulesOutput::Record(record) if journal.contains(record)));
        Ok(outs)
    }

    fn translate(&self, input: RulesInput) -> convert::Input {
        match input {
            RulesInput::StartHeight(height) => {
                // Heights only increase. The library would accept a lower one.
                assert!(convert::height(height) >= self.state.height(), "heights only grow");
                // Not as a restart, which would discard buffered messages of the height.
                convert::Input::StartHeight(
                    convert::height(height),
                    self.set.clone(),
                    false,
                    None,
                    VoteExtensionPolicy::Disabled,
                )
            }
            RulesInput::Vote(vote) => convert::Input::Vote(convert::vote(vote)),
            RulesInput::Proposal(proposal) => convert::Input::Proposal(convert::proposal(proposal)),
            RulesInput::PolkaCertificate(certificate) => {
                convert::Input::PolkaCertificate(convert::polka(certificate))
            }
            RulesInput::RoundCertificate(certificate) => {
                convert::Input::RoundCertificate(convert::round(certificate))
            }
            RulesInput::Propose { round, header } => {
                convert::Input::Propose(library::LocallyProposedValue::new(
                    convert::height(header.height),
                    Round::new(round),
                    Value::new(header),
                ))
            }
            RulesInput::Examined { round, header, proposer, valid } => {
                convert::record(Record::ProposedValue {
                    round,
                    header: Box::new(header),
                    proposer,
                    valid_round: None,
                    valid,
                })
            }
            RulesInput::TimeoutElapsed { round, step } => {
                convert::Input::TimeoutElapsed(convert::timeout(round, step))
            }
        }
    }

    fn process(&mut self, input: convert::Input) -> Result<Vec<RulesOutput>, RulesError> {
        if self.poisoned {
            return Err(RulesError("it failed before".to_owned()));
        }
        let mut outs = Vec::new();
        let answerer = Answerer {
            signer: self.signer.as_ref(),
            validators: &self.validators,
            verified: &self.verified,
            forced_prevote: self.forced_prevote,
        };
        let done: Result<(), library::Error<Context>> = library::process!(
            input: input,
            state: &mut self.state,
            metrics: &(),
            with: effect => Ok::<_, RulesError>(answerer.answer(effect, &mut outs))
        );
        if let Err(error) = done {
            self.poisoned = true;
            return Err(RulesError(error.to_string()));
        }
        Ok(outs)
    }
}

/// Answers the library's requests while it processes an input, and collects the other effects.
struct Answerer<'a> {
    signer: Option<&'a SigningKey>,
    validators: &'a validator_set::ValidatorSet,
    verified: &'a VerifiedVotes,
    forced_prevote: Option<(u32, ids::BlockId)>,
}

impl Answerer<'_> {
    /// Never fails, because the library only logs the error of a handler and continues.
    fn answer(&self, effect: Effect<Context>, outs: &mut Vec<RulesOutput>) -> Resume<Context> {
        match effect {
            Effect::SignVote(vote, r) => r.resume_with(self.sign_vote(vote)),
            Effect::SignProposal(proposal, r) => r.resume_with(self.sign_proposal(proposal)),
            // Messages were verified when they arrived, and records are our own, so signatures are
            // not verified again. A commit certificate is verified in the same way as other
            // validators will do.
            Effect::VerifySignature(_, _, r) => r.resume_with(true),
            Effect::VerifyCommitCertificate(certificate, _, _, r) => {
                r.resume_with(self.verify_commit(&certificate))
            }
            Effect::VerifyExtendedCommitCertificate(certificate, _, _, _, r) => {
                r.resume_with(self.verify_commit(&certificate.trim_vote_extensions()))
            }
            Effect::VerifyPolkaCertificate(certificate, set, thresholds, r) => {
                let signers = certificate.polka_signatures.iter().map(|s| s.address);
                r.resume_with(enough(signers, &set, |have, total| {
                    thresholds.quorum.is_met(have, total)
                }))
            }
            Effect::VerifyRoundCertificate(certificate, set, thresholds, r) => {
                r.resume_with(verify_round(&certificate, &set, thresholds))
            }
            Effect::ExtendVote(_, _, _, _, r) => r.resume_with(None),
            Effect::VerifyVoteExtension(_, _, _, _, _, _, r) => r.resume_with(Ok(())),
            other => collect(other, outs),
        }
    }

    fn sign_vote(&self, mut vote: context::Vote) -> types::SignedVote<Context> {
        let signer = self.signer.expect("without a key no signature is requested");
        if planted!(NoLock)
            && let Some((round, block)) = self.forced_prevote
            && vote.kind == types::VoteType::Prevote
            && vote.round == Round::new(round)
        {
            vote.value = types::NilOrVal::Val(block);
        }
        let bytes = vote_sign_bytes(
            &self.validators.chain(),
            convert::kind_back(vote.kind),
            convert::height_back(vote.height),
            convert::round_back(vote.round),
            convert::value_back(&vote.value),
        );
        SignedMessage::new(vote, signer.sign(&bytes))
    }

    fn sign_proposal(&self, proposal: context::Proposal) -> types::SignedProposal<Context> {
        let signer = self.signer.expect("without a key no signature is requested");
        let bytes = proposal_sign_bytes(
            &self.validators.chain(),
            convert::height_back(proposal.height),
            convert::round_back(proposal.round),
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
        let certificate = convert::certificate_back(certificate);
        if self.verified.is_valid(&certificate) {
            return Ok(());
        }
        certificate.verify_by(self.validators).map_err(|error| {
            let error: Box<dyn std::error::Error + Send + Sync> = Box::new(error);
            CertificateError::VerificationError(Some(error.into()))
        })
    }
}

/// Whether the signers are distinct validators with enough power.
fn enough(
    signers: impl Iterator<Item = Address>,
    set: &ValidatorSet,
    is_met: impl Fn(VotingPower, VotingPower) -> bool,
) -> Result<(), CertificateError<Context>> {
    let mut seen = Vec::new();
    let mut signed: VotingPower = 0;
    for address in signers {
        let validator =
            set.get_by_address(&address).ok_or(CertificateError::UnknownValidator(address))?;
        if seen.contains(&address) {
            return Err(CertificateError::DuplicateVote(address));
        }
        seen.push(address);
        signed += validator.voting_power();
    }
    let total = set.total_voting_power();
    if is_met(signed, total) {
        Ok(())
    } else {
        Err(CertificateError::NotEnoughVotingPower { signed, total, expected: total })
    }
}

fn verify_round(
    certificate: &types::RoundCertificate<Context>,
    set: &ValidatorSet,
    thresholds: ThresholdParams,
) -> Result<(), CertificateError<Context>> {
    let signers = certificate.round_signatures.iter().map(|s| s.address);
    match certificate.cert_type {
        types::RoundCertificateType::Precommit => {
            let prevote =
                |s: &&types::RoundSignature<Context>| s.vote_type == types::VoteType::Prevote;
            if let Some(signed) = certificate.round_signatures.iter().find(prevote) {
                return Err(CertificateError::InvalidVoteType(signed.address));
            }
            enough(signers, set, |have, total| thresholds.quorum.is_met(have, total))
        }
        types::RoundCertificateType::Skip => {
            enough(signers, set, |have, total| thresholds.honest.is_met(have, total))
        }
    }
}

/// Collects an effect that needs no answer.
fn collect(effect: Effect<Context>, outs: &mut Vec<RulesOutput>) -> Resume<Context> {
    use library::{LivenessMsg, SignedConsensusMsg};

    let (out, r) = match effect {
        Effect::WalAppend(height, input, r) => {
            (convert::record_back(height, &input).map(RulesOutput::Record), r)
        }
        Effect::PublishConsensusMsg(SignedConsensusMsg::Vote(vote), r)
        | Effect::PublishLivenessMsg(LivenessMsg::Vote(vote), r)
        | Effect::RepublishVote(vote, r) => {
            (Some(RulesOutput::Send(Message::Vote(convert::vote_back(&vote)))), r)
        }
        Effect::PublishConsensusMsg(SignedConsensusMsg::Proposal(proposal), r) => {
            let proposal = Box::new(convert::proposal_back(&proposal));
            (Some(RulesOutput::Send(Message::Proposal(proposal))), r)
        }
        Effect::PublishLivenessMsg(LivenessMsg::PolkaCertificate(certificate), r) => (
            Some(RulesOutput::Send(Message::PolkaCertificate(convert::polka_back(&certificate)))),
            r,
        ),
        Effect::PublishLivenessMsg(LivenessMsg::SkipRoundCertificate(certificate), r)
        | Effect::RepublishRoundCertificate(certificate, r) => {
            let certificate = convert::round_certificate_back(&certificate);
            (Some(RulesOutput::Send(Message::RoundCertificate(certificate))), r)
        }
        Effect::ScheduleTimeout(timeout, r) => (
            convert::timeout_back(timeout).map(|(round, step)| RulesOutput::Schedule(round, step)),
            r,
        ),
        Effect::CancelTimeout(timeout, r) => (
            convert::timeout_back(timeout).map(|(round, step)| RulesOutput::Cancel(round, step)),
            r,
        ),
        Effect::CancelAllTimeouts(r) => (Some(RulesOutput::CancelAll), r),
        Effect::StartRound(_, round, _, _, r) => {
            (Some(RulesOutput::Round(convert::round_back(round))), r)
        }
        Effect::GetValue(_, round, _, r) => {
            (Some(RulesOutput::Propose(convert::round_back(round))), r)
        }
        Effect::Decide(certificate, _, r) => {
            (Some(RulesOutput::Decide(convert::certificate_back(&certificate))), r)
        }
        // Not used: there are no proposal parts, the machine collects evidence, which includes
        // messages after the decision, and synced blocks are stored without the voting rules.
        Effect::RestreamProposal(.., r)
        | Effect::Finalize(.., r)
        | Effect::CertVerifiedSyncValue(.., r)
        | Effect::CertRejectedSyncValue(.., r) => (None, r),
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
    outs.extend(out);
    r.resume_with(())
}
