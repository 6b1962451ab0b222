//! Decides one height: when it begins, which inputs the voting rules get, and the effects of their
//! outputs.
//!
//! The *voting rules* are Tendermint's, in [`crate::core`]; to *feed* them is to give them an input. The machine is
//! idle until there are transactions or others have begun, then decides, and then waits until the chain has stored the
//! block: see [`Phase`].

use std::{mem, time::Duration};

use cairn_ledger::{
    block::{Header, Tip, follows},
    ids::Height,
    planted,
    vote::Certificate,
};

use super::{
    Effect, Machine, Phase, RoundStep, Timer,
    height_messages::{ANY_ROUND, HeightMessages},
};
use crate::{
    core::{RulesInput, RulesOutput},
    message::{Message, SignedProposal, SignedVote},
    signers::{Threshold, bit_set},
    turns::Turns,
};

/// A round in which this validator is the proposer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProposalTurn {
    pub(super) round: u32,
    /// Whether the chain still has to answer an [`Effect::BuildBlock`].
    is_building: bool,
}

impl Machine {
    pub(super) fn set_has_work(&mut self, has_work: bool, effects: &mut Vec<Effect>) {
        self.has_work = has_work;
        match self.phase {
            Phase::Idle if has_work => self.begin_height(effects),
            Phase::Deciding => self.request_block(effects),
            Phase::New | Phase::Idle | Phase::Storing | Phase::Halted => (),
        }
    }

    /// Begins a height without transactions when validators with more than a third of the power
    /// have begun it: one of them is correct and has transactions.
    pub(super) fn begin_height_if_others_have(&mut self, effects: &mut Vec<Effect>) {
        if self.phase == Phase::Idle
            && self.has_power(self.current.signers(), Threshold::OneCorrect)
        {
            self.begin_height(effects);
        }
    }

    /// Begins the height after the tip, with the messages that were received for it.
    fn begin_height(&mut self, effects: &mut Vec<Effect>) {
        self.phase = Phase::Deciding;
        self.schedule_status(effects);
        self.feed(RulesInput::StartHeight(self.tip.height.next()), effects);
        let round_certificate = self.current.round_certificate.clone();
        let mut proposals = Vec::new();
        let mut votes = Vec::new();
        for round in self.current.rounds().values() {
            proposals.extend(round.proposals.iter().cloned());
            votes.extend(round.prevotes.values().chain(round.precommits.values()).cloned());
        }
        for proposal in proposals {
            self.feed_proposal(proposal, effects);
        }
        for vote in votes {
            self.feed_vote(vote, effects);
        }
        // This certificate may be of a later round than any vote that was kept, and then only it leads there.
        if let Some(certificate) = round_certificate {
            self.feed(RulesInput::RoundCertificate(certificate), effects);
        }
    }

    /// Passes a proposal to the voting rules, and has its block examined.
    pub(super) fn feed_proposal(&mut self, proposal: SignedProposal, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Deciding {
            return;
        }
        if planted!(NoLock) {
            self.prevote_despite_lock(proposal.round, proposal.header.id());
        }
        self.feed(RulesInput::Proposal(proposal.clone()), effects);
        // The input may have halted the machine, or completed a decision.
        if self.phase == Phase::Deciding {
            self.examine(&proposal, effects);
        }
    }

    pub(super) fn feed_vote(&mut self, mut vote: SignedVote, effects: &mut Vec<Effect>) {
        if planted!(CountNil) && vote.block.is_none() {
            let messages = self.current.rounds().get(&vote.round);
            let proposal = messages.and_then(|messages| messages.proposals.first());
            vote.block = proposal.map(|proposal| proposal.header.id());
        }
        self.feed(RulesInput::Vote(vote), effects);
    }

    /// Passes an input to the voting rules if a height is in progress, and handles their outputs.
    pub(super) fn feed(&mut self, input: RulesInput, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Deciding {
            return;
        }
        match self.core.step(input) {
            Ok(outputs) => self.apply_outputs(outputs, effects),
            Err(error) => self.halt(error.to_string(), effects),
        }
    }

    pub(super) fn apply_outputs(&mut self, outputs: Vec<RulesOutput>, effects: &mut Vec<Effect>) {
        let height = self.tip.height.next();
        for output in outputs {
            match output {
                RulesOutput::Record(record) => {
                    // Nothing is signed at or below the tip.
                    assert_eq!(record.height(), height, "only the height after the tip is open");
                    effects.push(Effect::Journal(record));
                }
                RulesOutput::Send(message) => {
                    self.keep_sent_message(&message);
                    effects.push(Effect::Broadcast(message));
                }
                RulesOutput::Schedule(round, step) => {
                    let timer = Timer::Round { height, round, step };
                    self.round_timers.insert(timer);
                    let after = self.timeout(round, step);
                    effects.push(Effect::Schedule { timer, after });
                }
                RulesOutput::Cancel(round, step) => {
                    let timer = Timer::Round { height, round, step };
                    if self.round_timers.remove(&timer) {
                        effects.push(Effect::Cancel(timer));
                    }
                }
                RulesOutput::CancelAll => self.cancel_round_timers(effects),
                // A new round ends the turn of the round before.
                RulesOutput::Round(_) => self.own_turn = None,
                RulesOutput::Propose(round) => {
                    self.own_turn = Some(ProposalTurn { round, is_building: false });
                    self.request_block(effects);
                }
                RulesOutput::Decide(certificate) => self.decide(certificate, effects),
            }
        }
    }

    /// The timeout of a step. Only liveness depends on it.
    fn timeout(&self, round: u32, step: RoundStep) -> Duration {
        let timeout = self.timeouts.for_step(round, step);
        match step {
            RoundStep::Propose if round == 0 && self.is_first_proposer_absent() => {
                timeout.min(self.timeouts.absent)
            }
            // The round cannot decide any more, so further votes would not change the result.
            RoundStep::Precommit if self.has_nil_quorum(round) => Duration::ZERO,
            RoundStep::Propose | RoundStep::Prevote | RoundStep::Precommit => timeout,
        }
    }

    /// Whether a quorum has precommitted nil in a round.
    fn has_nil_quorum(&self, round: u32) -> bool {
        let Some(messages) = self.current.rounds().get(&round) else { return false };
        let nil_votes = messages.precommits.values().filter(|vote| vote.block.is_none());
        self.has_power(bit_set(nil_votes.map(|vote| vote.validator)), Threshold::Quorum)
    }

    fn cancel_round_timers(&mut self, effects: &mut Vec<Effect>) {
        if !self.round_timers.is_empty() {
            self.round_timers.clear();
            effects.push(Effect::CancelAll);
        }
    }

    /// Keeps a message of the voting rules, to send it again to peers that lack it.
    fn keep_sent_message(&mut self, message: &Message) {
        match message {
            Message::Vote(vote) => {
                self.current.add_vote(vote, ANY_ROUND);
            }
            Message::Proposal(proposal) => {
                self.current.add_proposal(proposal, ANY_ROUND);
            }
            Message::PolkaCertificate(_) | Message::RoundCertificate(_) => {
                self.current.keep_certificate(message);
            }
            Message::Status(_) => (),
        }
    }

    /// Requests a block from the chain if this validator is the proposer and there are transactions.
    fn request_block(&mut self, effects: &mut Vec<Effect>) {
        let height = self.tip.height.next();
        if let Some(turn) = &mut self.own_turn
            && self.has_work
            && !turn.is_building
        {
            turn.is_building = true;
            effects.push(Effect::BuildBlock { height, round: turn.round });
        }
    }

    /// Proposes the block that the chain has built, unless the round for which it was built is over.
    pub(super) fn propose(
        &mut self,
        height: Height,
        round: u32,
        header: Option<Header>,
        effects: &mut Vec<Effect>,
    ) {
        let is_current_height = self.phase == Phase::Deciding && height == self.tip.height.next();
        let Some(turn) = &mut self.own_turn else { return };
        if !is_current_height || turn.round != round {
            return;
        }
        turn.is_building = false;
        let Some(header) = header else {
            // No transactions were due after all. The turn stays, and new work requests another block.
            self.has_work = false;
            return;
        };
        // The machine has no clock. With the header's own time as the present, only the parent's time limits it.
        if let Err(fault) = follows(&self.tip, &header, header.time_ms) {
            let alarm = format!("the block built here for height {height} is not valid: {fault}");
            effects.push(Effect::Alarm(alarm));
            return;
        }
        self.own_turn = None;
        let me = self.me.expect("only a validator has a turn");
        // The chain has executed the block to build it, so it needs no examination.
        let is_valid = true;
        self.proposed_blocks.add_examined(&header, round, me.peer(), is_valid);
        self.feed(RulesInput::Propose { round, header }, effects);
    }

    fn decide(&mut self, certificate: Certificate, effects: &mut Vec<Effect>) {
        assert_eq!(certificate.height, self.tip.height.next(), "only the next height is decided");
        let header = self.proposed_blocks.header(&certificate.block).cloned();
        let header = header.expect("the voting rules decide only what was proposed to them");
        self.stop_deciding(&header, effects);
        effects.push(Effect::Commit { header, certificate });
    }

    /// Stops the voting rules until the decided block is stored.
    pub(super) fn stop_deciding(&mut self, decided: &Header, effects: &mut Vec<Effect>) {
        self.take_scores_from(decided);
        self.phase = Phase::Storing;
        self.own_turn = None;
        self.cancel_round_timers(effects);
    }

    /// Ends a height whose block is stored, so that the next height can begin.
    pub(super) fn finish_height(&mut self, tip: Tip, effects: &mut Vec<Effect>) {
        self.move_tip(tip);
        self.phase = Phase::Idle;
        self.has_work = false;
        self.order_proposers();
        self.take_early_proposals(effects);
        self.continue_catching_up(effects);
        self.begin_height_if_others_have(effects);
    }

    /// Ends a height without taking part in the next one, whose block is stored already.
    pub(super) fn skip_height(&mut self, tip: Tip, next: &Header) {
        assert_eq!(next.parent, tip.block, "the blocks of a write form a chain");
        self.move_tip(tip);
        // The proposers follow from the scores after `tip`, so those of `next` are taken only afterwards.
        self.order_proposers();
        // These proposals are for the height of `next`, which is decided.
        self.early_proposals.clear();
        self.take_scores_from(next);
    }

    /// Takes the scores of the proposers from a decided block. Before protocol 3 there are none.
    fn take_scores_from(&mut self, decided: &Header) {
        if self.uses_scores() {
            self.turns = Some(Turns::from_header(decided));
        }
    }

    fn move_tip(&mut self, tip: Tip) {
        assert_eq!(self.phase, Phase::Storing, "only what was decided is stored");
        assert_eq!(tip.height, self.tip.height.next(), "one block after the other");
        assert_eq!(tip.chain, self.tip.chain, "the machine stays on its chain");
        self.tip = tip;
        let height = self.tip.height;
        self.proposed_blocks.clear();
        self.conflicting_peers.clear();
        let current = mem::replace(&mut self.next, HeightMessages::new(height.next().next()));
        self.previous = mem::replace(&mut self.current, current);
        self.double_signings.retain(|slot| slot.height >= height);
    }
}
