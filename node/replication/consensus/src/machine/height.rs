//! Decides one height: when it begins, which inputs the voting rules get, and the effects of their
//! outputs.

use std::time::Duration;

use cairn_ledger::{
    block::{Header, Tip, follows},
    ids::{BlockId, Height},
    planted,
    quorum::exceeds_thirds,
    vote::{Certificate, VoteKind},
};

use super::{
    Effect, Machine, Phase, Record, RoundStep, SignedKind, Timer,
    height_messages::{Added, HeightMessages, bit, bits as signers},
};
use crate::{
    core::{ROUNDS_AHEAD_MAX, RulesInput, RulesOutput},
    message::{
        Evidence, Message, PolkaCertificate, RoundCertificate, RoundCertificateKind,
        SignedProposal, SignedVote,
    },
    turns::Turns,
};
use cairn_ledger::ids::Peer;

/// This validator is the proposer of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProposalTurn {
    pub(super) round: u32,
    /// Whether a block was requested from the shell.
    pub(super) asked: bool,
}

impl Machine {
    /// Whether a round cannot decide any more, because two thirds of the power precommitted nil.
    fn is_given_up(&self, round: u32) -> bool {
        let precommits =
            self.current.rounds().get(&round).into_iter().flat_map(|it| &it.precommits);
        let nil = precommits.filter(|(_, vote)| vote.block.is_none());
        self.is_more_than(2, signers(nil.map(|(validator, _)| *validator)))
    }

    /// The timeout of a step. Only liveness depends on it.
    fn timeout(&self, round: u32, step: RoundStep) -> Duration {
        let after = self.timeouts.for_step(round, step);
        match step {
            RoundStep::Propose if round == 0 && self.first_proposer_is_absent() => {
                after.min(self.timeouts.absent)
            }
            // Further votes would not change the result.
            RoundStep::Precommit if self.is_given_up(round) => Duration::ZERO,
            RoundStep::Propose | RoundStep::Prevote | RoundStep::Precommit => after,
        }
    }

    /// Replays the write-ahead log of the height after the tip, and then takes part in it.
    pub(super) fn start(&mut self, mut journal: Vec<Record>, effects: &mut Vec<Effect>) {
        assert_eq!(self.phase, Phase::New, "a machine is started once");
        self.phase = Phase::Idle;
        self.schedule_status(effects);
        let height = self.tip.height.next();
        // Records of an earlier height remained because the process ended before the journal was
        // emptied.
        journal.retain(|record| record.height() == height);
        if journal.is_empty() {
            return;
        }
        self.phase = Phase::Deciding;
        self.schedule_status(effects);
        for record in &journal {
            self.recall(record);
        }
        let begun = self.core.step(RulesInput::StartHeight(height));
        let outs = begun.and_then(|mut outs| {
            outs.extend(self.core.replay(journal)?);
            Ok(outs)
        });
        match outs {
            Ok(outs) => self.follow(outs, effects),
            Err(fatal) => return self.halt(fatal.to_string(), effects),
        }
        if self.phase == Phase::Deciding {
            // The bodies of blocks that this validator voted for must be available again, because
            // peers with another log can get them only from it.
            let valid = self.proposed_blocks.valid();
            effects.extend(
                valid.map(|header| Effect::Examine { header: header.clone(), timely: true }),
            );
        }
        self.resume(effects);
    }

    /// Restores the state of a record.
    fn recall(&mut self, record: &Record) {
        match record {
            Record::Vote(vote) => {
                self.current.vote(vote, u32::MAX);
            }
            Record::Proposal(proposal) => {
                self.current.proposal(proposal, u32::MAX);
                let SignedProposal { header, round, validator, .. } = &**proposal;
                self.proposed_blocks.remember(header, *round, *validator, None);
            }
            Record::ProposedValue { round, header, proposer, valid, .. } => {
                self.proposed_blocks.remember(header, *round, *proposer, Some(*valid));
            }
            Record::PolkaCertificate(certificate) => {
                self.current.polka = Some(certificate.clone());
            }
            Record::TimeoutElapsed { .. } => (),
        }
    }

    /// Continues where the log ends: a proposal is not repeated, and proposals that were not
    /// examined before the crash are examined now.
    fn resume(&mut self, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Deciding {
            return;
        }
        if let Some(ProposalTurn { round, .. }) = self.turn
            && self.current.rounds().get(&round).is_some_and(|heard| !heard.proposals.is_empty())
        {
            self.turn = None;
        }
        let rounds = self.current.rounds().values();
        let proposals: Vec<_> = rounds.flat_map(|heard| heard.proposals.clone()).collect();
        for proposal in proposals {
            self.examine(&proposal, effects);
        }
    }

    pub(super) fn ordered(&mut self, has_work: bool, effects: &mut Vec<Effect>) {
        self.has_work = has_work;
        match self.phase {
            Phase::Idle if has_work => self.begin(effects),
            Phase::Deciding => self.take_turn(effects),
            Phase::New | Phase::Idle | Phase::Storing | Phase::Halted => (),
        }
    }

    /// Begins the height after the tip, with the messages that were received for it.
    fn begin(&mut self, effects: &mut Vec<Effect>) {
        self.phase = Phase::Deciding;
        self.schedule_status(effects);
        self.feed(RulesInput::StartHeight(self.tip.height.next()), effects);
        let entry = self.current.entry.clone();
        let mut proposals = Vec::new();
        let mut votes = Vec::new();
        for round in self.current.rounds().values() {
            proposals.extend(round.proposals.iter().cloned());
            votes.extend(round.prevotes.values().chain(round.precommits.values()).cloned());
        }
        for proposal in proposals {
            self.consider(proposal, effects);
        }
        for vote in votes {
            self.feed_vote(vote, effects);
        }
        if let Some(certificate) = entry {
            self.feed(RulesInput::RoundCertificate(certificate), effects);
        }
    }

    /// Begins a height without transactions when validators with more than a third of the power
    /// have begun it: one of them is honest and has transactions.
    fn wake(&mut self, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Idle {
            return;
        }
        if self.is_more_than(1, self.current.signers()) {
            self.begin(effects);
        }
    }

    /// Handles a verified message. Messages for the height after the tip are processed, those for
    /// the following height are kept, and later ones only show that this validator is behind.
    pub(super) fn received(&mut self, from: Peer, message: Message, effects: &mut Vec<Effect>) {
        if let Message::Status(status) = message {
            return self.status(from, status, effects);
        }
        let height = message.height();
        let tip = self.tip.height;
        if let Message::Vote(SignedVote { validator, .. }) = &message {
            let voted = self.voted.entry(*validator).or_default();
            *voted = height.max(*voted);
        }
        if height == tip.next() {
            self.received_current(message, effects);
        } else if height == tip.next().next() {
            self.received_next(message, effects);
        } else if height == tip {
            // The height is decided, so the message is only checked for double signing. It adds no
            // new rounds.
            let newest = self.previous.rounds().keys().next_back().copied().unwrap_or(0);
            for vote in votes_of(&message) {
                let noted = self.previous.vote(&vote, newest);
                self.is_news(noted, effects);
            }
        } else if height > tip {
            self.greet(from, effects);
        }
    }

    fn received_next(&mut self, message: Message, effects: &mut Vec<Effect>) {
        for vote in votes_of(&message) {
            let noted = self.next.vote(&vote, ROUNDS_AHEAD_MAX);
            self.is_news(noted, effects);
        }
        if let Message::Proposal(proposal) = &message {
            self.keep_early(proposal, effects);
        }
        if self.is_strong(&message) {
            keep(&mut self.next, &message);
        }
    }

    fn received_current(&mut self, message: Message, effects: &mut Vec<Effect>) {
        for vote in votes_of(&message) {
            let noted = self.current.vote(&vote, self.newest_round());
            if self.is_news(noted, effects) {
                self.feed_vote(vote, effects);
            }
        }
        if self.is_strong(&message) {
            keep(&mut self.current, &message);
        }
        if let Some(block) = prevoted_by(&message) {
            self.examine_prevoted(block, effects);
        }
        match message {
            Message::Proposal(proposal) if !self.is_in_turn(&proposal) => (),
            Message::Proposal(proposal) => {
                let noted = self.current.proposal(&proposal, self.newest_round());
                if self.is_news(noted, effects) {
                    self.consider(*proposal, effects);
                }
            }
            // Certificates are also passed on as a whole: one may contain the other vote of a
            // validator that signed twice, or belong to a later round than the single votes.
            Message::PolkaCertificate(certificate) => {
                self.feed(RulesInput::PolkaCertificate(certificate), effects);
            }
            Message::RoundCertificate(certificate) => {
                self.feed(RulesInput::RoundCertificate(certificate), effects);
            }
            Message::Vote(_) | Message::Status(_) => (),
        }
        self.wake(effects);
    }

    /// The highest round for which messages are accepted.
    fn newest_round(&self) -> u32 {
        self.round().unwrap_or(0).saturating_add(ROUNDS_AHEAD_MAX)
    }

    fn consider(&mut self, proposal: SignedProposal, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Deciding {
            return;
        }
        if planted!(NoLock) {
            self.prevote_despite_lock(proposal.round, proposal.header.id());
        }
        self.feed(RulesInput::Proposal(proposal.clone()), effects);
        if self.phase == Phase::Deciding {
            self.examine(&proposal, effects);
        }
    }

    fn feed_vote(&mut self, mut vote: SignedVote, effects: &mut Vec<Effect>) {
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
            Ok(outs) => self.follow(outs, effects),
            Err(fatal) => self.halt(fatal.to_string(), effects),
        }
    }

    fn follow(&mut self, outs: Vec<RulesOutput>, effects: &mut Vec<Effect>) {
        let height = self.tip.height.next();
        for out in outs {
            match out {
                RulesOutput::Record(record) => {
                    // Nothing is signed at or below the tip.
                    assert_eq!(record.height(), height, "only the height after the tip is open");
                    effects.push(Effect::Journal(record));
                }
                RulesOutput::Send(message) => {
                    self.remember_own(&message);
                    effects.push(Effect::Broadcast(message));
                }
                RulesOutput::Schedule(round, step) => {
                    let timer = Timer::Round { height, round, step };
                    self.timers.insert(timer);
                    let after = self.timeout(round, step);
                    effects.push(Effect::Schedule { timer, after });
                }
                RulesOutput::Cancel(round, step) => {
                    let timer = Timer::Round { height, round, step };
                    if self.timers.remove(&timer) {
                        effects.push(Effect::Cancel(timer));
                    }
                }
                RulesOutput::CancelAll => self.cancel_all(effects),
                RulesOutput::Round(_) => self.turn = None,
                RulesOutput::Propose(round) => {
                    self.turn = Some(ProposalTurn { round, asked: false });
                    self.take_turn(effects);
                }
                RulesOutput::Decide(certificate) => self.decide(certificate, effects),
            }
        }
    }

    pub(super) fn cancel_all(&mut self, effects: &mut Vec<Effect>) {
        if !self.timers.is_empty() {
            self.timers.clear();
            effects.push(Effect::CancelAll);
        }
    }

    /// Keeps own messages, to send them again to peers that lack them.
    fn remember_own(&mut self, message: &Message) {
        match message {
            Message::Vote(vote) => {
                self.current.vote(vote, u32::MAX);
            }
            Message::Proposal(proposal) => {
                self.current.proposal(proposal, u32::MAX);
            }
            Message::PolkaCertificate(_) | Message::RoundCertificate(_) => {
                keep(&mut self.current, message);
            }
            Message::Status(_) => (),
        }
    }

    /// Requests a block from the shell if this validator is the proposer and the log has
    /// transactions.
    fn take_turn(&mut self, effects: &mut Vec<Effect>) {
        let height = self.tip.height.next();
        if let Some(turn) = &mut self.turn
            && self.has_work
            && !turn.asked
        {
            turn.asked = true;
            effects.push(Effect::BuildBlock { height, round: turn.round });
        }
    }

    /// Handles the block that this validator proposes.
    pub(super) fn block_built(
        &mut self,
        height: Height,
        round: u32,
        header: Option<Header>,
        effects: &mut Vec<Effect>,
    ) {
        let current = self.phase == Phase::Deciding && height == self.tip.height.next();
        let Some(turn) = self.turn.as_mut().filter(|turn| current && turn.round == round) else {
            // The round for which it was built is over.
            return;
        };
        turn.asked = false;
        let Some(header) = header else {
            self.has_work = false;
            return;
        };
        if let Err(fault) = follows(&self.tip, &header, header.time_ms) {
            let why = format!("the block cut here for height {height} is not valid: {fault}");
            return effects.push(Effect::Alarm(why));
        }
        self.turn = None;
        let me = self.me.expect("only a validator has a turn");
        self.proposed_blocks.remember(&header, round, me.peer(), Some(true));
        self.feed(RulesInput::Propose { round, header }, effects);
    }

    pub(super) fn round_timer(&mut self, timer: Timer, effects: &mut Vec<Effect>) {
        // A timer of another height or an earlier start must not reach the voting rules, because
        // their timers have no height.
        if let Timer::Round { round, step, .. } = timer
            && self.timers.remove(&timer)
        {
            self.feed(RulesInput::TimeoutElapsed { round, step }, effects);
        }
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
        self.turns = self.turns.as_ref().map(|_| Turns::from_header(decided));
        self.phase = Phase::Storing;
        self.turn = None;
        self.cancel_all(effects);
    }

    /// The block is stored, so the next height can begin.
    pub(super) fn committed(&mut self, tip: Tip, effects: &mut Vec<Effect>) {
        self.move_tip(tip);
        self.phase = Phase::Idle;
        self.has_work = false;
        self.order_proposers();
        self.take_early(effects);
        self.caught_up_one(effects);
        self.wake(effects);
    }

    /// Passes a height without taking part in the next one, which is stored already.
    pub(super) fn committed_with_next(&mut self, tip: Tip, next: &Header) {
        assert_eq!(next.parent, tip.block, "the blocks of a write form a chain");
        self.move_tip(tip);
        self.order_proposers();
        self.early.clear();
        self.turns = self.turns.as_ref().map(|_| Turns::from_header(next));
    }

    fn move_tip(&mut self, tip: Tip) {
        assert_eq!(self.phase, Phase::Storing, "only what was decided is stored");
        assert_eq!(tip.height, self.tip.height.next(), "one block after the other");
        assert_eq!(tip.chain, self.tip.chain, "the machine stays on its chain");
        self.tip = tip;
        self.proposed_blocks.clear();
        self.reported.clear();
        let next =
            std::mem::replace(&mut self.next, HeightMessages::new(self.tip.height.next().next()));
        self.previous = std::mem::replace(&mut self.current, next);
        let height = self.tip.height;
        self.accused.retain(|(_, at, _, _)| *at >= height);
    }

    /// Whether the voting rules need the message: if it is new, or contradicts an earlier one for
    /// the first time, which is also recorded as evidence. Duplicates are dropped, because the
    /// voting rules would log each of them.
    pub(super) fn is_news(&mut self, noted: Added, effects: &mut Vec<Effect>) -> bool {
        let evidence = match noted {
            Added::New => return true,
            Added::Known => return false,
            Added::Conflict(evidence) => evidence,
        };
        let slot = match &evidence {
            Evidence::Votes(pair) => {
                let SignedVote { kind, height, round, validator, .. } = &pair.0;
                (SignedKind::from(*kind), *height, *round, *validator)
            }
            Evidence::Proposals(pair) => {
                let SignedProposal { header, round, validator, .. } = &pair.0;
                (SignedKind::Proposal, header.height, *round, *validator)
            }
        };
        let new = self.accused.insert(slot);
        if new {
            effects.push(Effect::Evidence(evidence));
        }
        new
    }

    /// Whether the signers of a certificate have enough power. It is checked before the certificate
    /// is kept, because its sender can choose the round number.
    fn is_strong(&self, message: &Message) -> bool {
        let (signers, thirds) = match message {
            Message::PolkaCertificate(certificate) => {
                (signers(certificate.signatures.iter().map(|(validator, _)| *validator)), 2)
            }
            Message::RoundCertificate(certificate) => {
                let thirds = match certificate.kind {
                    RoundCertificateKind::Precommit => 2,
                    RoundCertificateKind::Skip => 1,
                };
                (signers(certificate.signatures.iter().map(|signed| signed.validator)), thirds)
            }
            Message::Proposal(_) | Message::Vote(_) | Message::Status(_) => return false,
        };
        self.is_more_than(thirds, signers)
    }

    /// Whether these validators have more than this number of thirds of the power.
    pub(super) fn is_more_than(&self, thirds: u128, signers: u128) -> bool {
        let validators = self.set.validators().iter().zip(0..);
        let signed = validators.filter(|(_, index)| signers & bit(*index) != 0);
        let power: u64 = signed.map(|(validator, _)| validator.power).sum();
        exceeds_thirds(power, self.set.total_power(), thirds)
    }
}

/// The votes in a message.
pub fn votes_of(message: &Message) -> Vec<SignedVote> {
    match message {
        Message::Vote(vote) => vec![vote.clone()],
        Message::PolkaCertificate(PolkaCertificate { height, round, block, signatures }) => {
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
        Message::RoundCertificate(RoundCertificate { height, round, signatures, .. }) => {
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
        Message::Proposal(_) | Message::Status(_) => Vec::new(),
    }
}

/// The block for which a message contains prevotes, if there is one.
fn prevoted_by(message: &Message) -> Option<BlockId> {
    match message {
        Message::Vote(vote) if vote.kind == VoteKind::Prevote => vote.block,
        Message::PolkaCertificate(certificate) => Some(certificate.block),
        _ => None,
    }
}

/// Keeps the newest certificate of each kind, to send it to other peers.
fn keep(heard: &mut HeightMessages, message: &Message) {
    match message {
        Message::PolkaCertificate(certificate)
            if heard.polka.as_ref().is_none_or(|known| known.round < certificate.round) =>
        {
            heard.polka = Some(certificate.clone());
        }
        Message::RoundCertificate(certificate)
            if heard.entry.as_ref().is_none_or(|known| known.round < certificate.round) =>
        {
            heard.entry = Some(certificate.clone());
        }
        _ => (),
    }
}
