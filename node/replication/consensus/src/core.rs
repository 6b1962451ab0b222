//! Malachite's implementation of Tendermint's rules (proposals, prevotes, precommits, locks) behind
//! one synchronous function `step`, from an input to a list of outputs.
//!
//! The library requests signatures and checks while it processes an input; `handler` answers them at
//! once. All other effects are collected and returned to the caller, because the library continues
//! when a handler fails: it would publish a vote that is not in the journal.

mod context;
mod convert;
mod handler;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use cairn_ledger::{
    block::Header,
    ids::{self, Peer},
    planted,
    signature::SigningKey,
    validator_set::ValidatorSet,
    vote::Certificate,
};
use malachite_core::{self as library, Params, State};
use malachite_types::{Round, ThresholdParam, ThresholdParams, ValuePayload, VoteExtensionPolicy};

use self::{
    context::{Address, Context, Value, Voters},
    handler::{EffectHandler, ForcedPrevote},
};
use crate::{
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
    /// The prevotes of a quorum for one block, with verified signatures.
    PolkaCertificate(PolkaCertificate),
    /// Votes that allow a validator to enter or leave a round, with verified signatures.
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
        header: Header,
        proposer: Peer,
        valid: bool,
    },
    /// A timer expired.
    TimeoutElapsed { round: u32, step: RoundStep },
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
    validators: Arc<ValidatorSet>,
    verified: VerifiedVotes,
    /// `validators` in the form of the library.
    voters: Voters,
    /// Whether the library has failed, so that its state may be inconsistent.
    is_poisoned: bool,
    forced_prevote: Option<ForcedPrevote>,
}

impl Core {
    /// The voting rules before the start of height `next`. Without `signer` nothing is ever signed:
    /// the node has no address in the validator set, so the library requests no signature.
    pub(crate) fn new(
        validators: Arc<ValidatorSet>,
        me: Option<ValidatorIndex>,
        signer: Option<SigningKey>,
        next: ids::Height,
    ) -> Self {
        let voters = Voters::new(&validators);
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
            let total = validators.total_power();
            let more_than = (total * 2 / 3).saturating_sub(1);
            threshold_params.quorum = ThresholdParam::new(more_than, total);
        }
        let params = Params {
            address,
            threshold_params,
            // Not `ProposalOnly`, which treats every proposal as valid. With this setting, a
            // prevote waits for `RulesInput::Examined`.
            value_payload: ValuePayload::ProposalAndParts,
            enabled: signer.is_some(),
        };
        // The library queues messages for future heights. The machine keeps such messages itself, so a small queue is
        // enough.
        let queued_heights = 2;
        let queued_per_height = 4 * validators.validators().len();
        let state = State::new(
            Context,
            convert::height_to_library(next),
            voters.clone(),
            params,
            queued_heights,
            queued_per_height,
        );
        Self {
            state,
            signer,
            verified: VerifiedVotes::new(Arc::clone(&validators)),
            validators,
            voters,
            is_poisoned: false,
            forced_prevote: None,
        }
    }

    /// Shares the votes that were verified when they arrived.
    pub(crate) fn set_verified(&mut self, verified: VerifiedVotes) {
        assert!(Arc::ptr_eq(verified.set(), &self.validators), "they are of these validators");
        self.verified = verified;
    }

    /// Sets the proposers for the next [`RulesInput::StartHeight`], round by round: each validator once.
    pub(crate) fn set_proposers(&mut self, proposers: Arc<[Peer]>) {
        self.voters.proposers = Some(proposers);
    }

    /// Makes the own prevote of a round one for this block, whatever the rules say. Only a planted bug calls it.
    pub(crate) fn force_prevote(&mut self, round: u32, block: ids::BlockId) {
        self.forced_prevote = Some(ForcedPrevote { round, block });
    }

    /// The current round; 0 before a height has begun.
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

    /// Replays the journal of a height that was just started. Signatures in the journal are
    /// used again instead of new ones.
    ///
    /// # Errors
    /// When the replay leads to another vote than the recorded one.
    pub(crate) fn replay(&mut self, journal: Vec<Record>) -> Result<Vec<RulesOutput>, RulesError> {
        let inputs: Vec<_> = journal.iter().cloned().map(convert::record_to_library).collect();
        self.state.index_wal_entries(&inputs);
        let mut outputs = Vec::new();
        for input in inputs {
            outputs.extend(self.process(input)?);
        }
        self.state.reset_entries_index();
        // Replayed records need not be written again. But a vote that was not written before
        // the crash was signed just now, and must be written before it is sent.
        outputs.retain(
            |output| !matches!(output, RulesOutput::Record(record) if journal.contains(record)),
        );
        Ok(outputs)
    }

    fn translate(&self, input: RulesInput) -> convert::Input {
        match input {
            RulesInput::StartHeight(height) => {
                let height = convert::height_to_library(height);
                // The library would accept a lower height. An equal one is the first start: `Core::new` has given the
                // library that height already.
                assert!(height >= self.state.height(), "heights only grow");
                // For the library, a restart is a second beginning of the same height. It discards the queued messages.
                let is_restart = false;
                // With a target time, the library would schedule a timeout that `timeout_from_library` drops.
                let target_time = None;
                convert::Input::StartHeight(
                    height,
                    self.voters.clone(),
                    is_restart,
                    target_time,
                    VoteExtensionPolicy::Disabled,
                )
            }
            RulesInput::Vote(vote) => convert::Input::Vote(convert::vote_to_library(vote)),
            RulesInput::Proposal(proposal) => {
                convert::Input::Proposal(convert::proposal_to_library(proposal))
            }
            RulesInput::PolkaCertificate(certificate) => {
                convert::Input::PolkaCertificate(convert::polka_certificate_to_library(certificate))
            }
            RulesInput::RoundCertificate(certificate) => {
                convert::Input::RoundCertificate(convert::round_certificate_to_library(certificate))
            }
            RulesInput::Propose { round, header } => {
                convert::Input::Propose(library::LocallyProposedValue::new(
                    convert::height_to_library(header.height),
                    Round::new(round),
                    Value::new(header),
                ))
            }
            RulesInput::Examined { round, header, proposer, valid } => {
                // The library matches a verdict to its proposals by the block's id, and takes the `valid_round` from
                // the proposal.
                convert::record_to_library(Record::ProposedValue {
                    round,
                    header: Box::new(header),
                    proposer,
                    valid_round: None,
                    valid,
                })
            }
            RulesInput::TimeoutElapsed { round, step } => {
                convert::Input::TimeoutElapsed(convert::timeout_to_library(round, step))
            }
        }
    }

    fn process(&mut self, input: convert::Input) -> Result<Vec<RulesOutput>, RulesError> {
        if self.is_poisoned {
            return Err(RulesError("it failed before".to_owned()));
        }
        let mut outputs = Vec::new();
        let handler = EffectHandler {
            signer: self.signer.as_ref(),
            validators: &self.validators,
            verified: &self.verified,
            forced_prevote: self.forced_prevote,
        };
        let result: Result<(), library::Error<Context>> = library::process!(
            input: input,
            state: &mut self.state,
            metrics: &(),
            with: effect => Ok::<_, RulesError>(handler.handle(effect, &mut outputs))
        );
        if let Err(error) = result {
            self.is_poisoned = true;
            return Err(RulesError(error.to_string()));
        }
        Ok(outputs)
    }
}
