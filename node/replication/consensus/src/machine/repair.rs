//! Repairs lost messages: validators send their status repeatedly, and a peer that has more sends what
//! is missing. Nothing else repeats a message.

use cairn_ledger::ids::{BlockId, Height};

use super::{Effect, Machine, Phase, Timer, height_messages::bit};
use crate::message::{Message, SeenVotes, SignedProposal, Status};
use cairn_ledger::ids::Peer;

/// The number of validators that repeat messages of others at each status. Every validator repeats
/// its own messages; those of others are needed when two validators cannot reach each other.
const RELAYS: u64 = 4;

/// What is known about a connected peer.
#[derive(Debug, Default)]
pub(super) struct PeerView {
    /// The height of its last block.
    pub(super) height: Option<Height>,
    /// Whether it was deciding the next height.
    deciding: bool,
    /// Whether it received an answer since this validator's last status. One is enough.
    answered: bool,
    /// The number of statuses for which it is not asked for blocks.
    pub(super) distrust: u32,
    /// The number of statuses that were sent while it owed blocks. Only differences between peers count.
    pub(super) waited: u64,
}

impl Machine {
    pub(super) fn connected(&mut self, peer: Peer, effects: &mut Vec<Effect>) {
        let waited = self.peers.values().map(|view| view.waited).max().unwrap_or(0);
        self.peers.insert(peer, PeerView { waited, ..PeerView::default() });
        effects.push(Effect::Send { to: peer, message: Message::Status(self.own_status()) });
    }

    fn own_status(&self) -> Status {
        Status {
            height: self.tip.height,
            block: self.tip.block,
            round: self.round(),
            seen: self.current.seen(),
        }
    }

    /// Sends the status of this validator, and schedules the next one.
    pub(super) fn tick(&mut self, effects: &mut Vec<Effect>) {
        self.ticks += 1;
        self.quick = None;
        self.count_wait();
        for view in self.peers.values_mut() {
            view.answered = false;
            view.distrust = view.distrust.saturating_sub(1);
        }
        effects.push(Effect::Broadcast(Message::Status(self.own_status())));
        let stalled = self.tick_height == self.tip.height;
        self.tick_height = self.tip.height;
        if stalled {
            self.catch_up(effects);
        }
        self.schedule_status(effects);
    }

    /// Schedules the next status: soon while any height is in progress, otherwise much later.
    pub(super) fn schedule_status(&mut self, effects: &mut Vec<Effect>) {
        let is_caught_up = |view: &super::PeerView| {
            !view.deciding && view.height.is_none_or(|height| height == self.tip.height)
        };
        let idle = matches!(self.phase, Phase::Idle | Phase::New);
        let quick = !(idle && self.peers.values().all(is_caught_up));
        // An active timer with the short interval is kept, because restarting it at each height
        // could delay it indefinitely.
        if self.quick == Some(true) || self.quick == Some(quick) {
            return;
        }
        self.quick = Some(quick);
        let after = if quick { self.timeouts.status } else { self.timeouts.status_idle };
        effects.push(Effect::Schedule { timer: Timer::Status, after });
    }

    /// Sends the status of this validator to a peer that seems not to know it, but not too often.
    pub(super) fn greet(&mut self, peer: Peer, effects: &mut Vec<Effect>) {
        let view = self.peers.entry(peer).or_default();
        if !std::mem::replace(&mut view.answered, true) {
            effects.push(Effect::Send { to: peer, message: Message::Status(self.own_status()) });
        }
    }

    /// Handles the status of a peer.
    pub(super) fn status(&mut self, from: Peer, status: Status, effects: &mut Vec<Effect>) {
        let view = self.peers.entry(from).or_default();
        view.height = Some(status.height);
        view.deciding = status.round.is_some();
        if status.height < self.tip.height {
            self.greet(from, effects);
        } else if status.height == self.tip.height {
            self.compare(from, status.block, effects);
            self.repair(from, &status, effects);
        } else if status.height > self.tip.height.next() || self.phase == Phase::Idle {
            self.catch_up(effects);
        }
        // The peer is one block ahead, and this validator is deciding that block. If that fails,
        // the next status requests it.
        self.schedule_status(effects);
    }

    /// A different block at the same height is a fork or a false claim, so its certificate is
    /// requested.
    fn compare(&mut self, from: Peer, block: BlockId, effects: &mut Vec<Effect>) {
        if block == self.tip.block || !self.reported.insert(from) {
            return;
        }
        let height = self.tip.height;
        effects.push(Effect::Alarm(format!(
            "validator {from} says that block {block} is decided at height {height}, where this node has {}",
            self.tip.block
        )));
        effects.push(Effect::FetchBlocks { from, height });
    }

    /// Sends the messages that a peer at the same height lacks.
    fn repair(&mut self, to: Peer, status: &Status, effects: &mut Vec<Effect>) {
        let Some(view) = self.peers.get_mut(&to) else { return };
        if self.phase != Phase::Deciding || std::mem::replace(&mut view.answered, true) {
            return;
        }
        let missing = self.missing(status);
        effects.extend(missing.into_iter().map(|message| Effect::Send { to, message }));
    }

    /// The missing messages. Their number is limited by the rounds in a status.
    fn missing(&self, status: &Status) -> Vec<Message> {
        let mut messages = Vec::new();
        let round = self.core.round();
        if status.round.is_none_or(|theirs| theirs < round)
            && let Some(entry) = &self.current.entry
        {
            messages.push(Message::RoundCertificate(entry.clone()));
        }
        let oldest = status.seen.first().map_or(0, |seen| seen.round);
        for (at, heard) in self.current.rounds() {
            let theirs = status.seen.iter().find(|seen| seen.round == *at).copied();
            // The peer lacks the messages of rounds that it does not list, except of rounds before
            // those, which are over.
            let theirs = match theirs {
                Some(seen) => seen,
                None if *at >= oldest || *at == round => {
                    SeenVotes { round: *at, ..SeenVotes::default() }
                }
                None => continue,
            };
            if !theirs.proposal {
                let proposals =
                    heard.proposals.iter().filter(|proposal| self.repeats(proposal.validator));
                for proposal in proposals {
                    self.support(proposal, &mut messages);
                    messages.push(Message::Proposal(Box::new(proposal.clone())));
                }
            }
            let prevotes = heard.prevotes.values().filter(|vote| {
                theirs.prevotes & bit(vote.validator) == 0 && self.repeats(vote.validator)
            });
            let precommits = heard.precommits.values().filter(|vote| {
                theirs.precommits & bit(vote.validator) == 0 && self.repeats(vote.validator)
            });
            messages.extend(prevotes.chain(precommits).cloned().map(Message::Vote));
        }
        messages
    }

    /// Adds the proof of lock, without which a repeated proposal is not accepted.
    fn support(&self, proposal: &SignedProposal, messages: &mut Vec<Message>) {
        if let Some(valid_round) = proposal.valid_round
            && let Some(polka) = &self.current.polka
            && polka.round == valid_round
        {
            messages.push(Message::PolkaCertificate(polka.clone()));
        }
    }

    /// Whether it is this validator's turn to repeat the messages of another one.
    fn repeats(&self, validator: Peer) -> bool {
        let count = self.set.validators().len() as u64;
        let turn = (u64::from(self.me.map_or(0, |me| me.peer())) + self.ticks) % count.max(1);
        self.is_me(validator) || turn < RELAYS
    }
}
