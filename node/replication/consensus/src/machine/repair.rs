//! Repairs lost messages: validators send their status repeatedly, and a peer that has more sends what
//! is missing. Nothing else repeats a message.
//!
//! A [`Status`] names a validator's last block, and the proposals and votes that it has for the next one. It also shows
//! who is behind; the module `catch_up` then fetches blocks.

use cairn_ledger::ids::{BlockId, Height, Peer};

use super::{Effect, Machine, Phase, Timer, height_messages::RoundMessages};
use crate::{
    message::{Message, SeenVotes, SignedVote, Status},
    signers::bit,
};

/// The number of validators that repeat messages of others at each status. Every validator repeats its own messages;
/// those of others are needed when two validators cannot reach each other. These turns are independent of the relays of
/// the direct path, which pass messages on as they arrive.
const REPEATERS: u64 = 4;

/// The time between two statuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StatusInterval {
    /// This validator or a peer has a height in progress, or is behind.
    Short,
    Long,
}

/// What is known about a connected peer. Its durations count the statuses that this validator has broadcast.
#[derive(Debug, Default)]
pub(super) struct PeerView {
    /// The height of its last block.
    pub(super) height: Option<Height>,
    /// Whether it was deciding the next height.
    is_deciding: bool,
    /// Whether it was sent a status or missing messages since this validator's last broadcast status. It gets at most
    /// one such answer in that time, however much it sends.
    is_answered: bool,
    /// How much longer it is not asked for blocks.
    pub(super) backoff: u32,
    /// How long this validator has waited for blocks from it. Only differences between peers count.
    pub(super) waited: u64,
}

impl Machine {
    pub(super) fn add_peer(&mut self, peer: Peer, effects: &mut Vec<Effect>) {
        // A new connection begins with the longest wait, so that a slow peer gains nothing by connecting again.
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

    /// Sends the status of this validator to all peers, and schedules the next one.
    pub(super) fn broadcast_status(&mut self, effects: &mut Vec<Effect>) {
        self.statuses_sent += 1;
        self.status_timer = None;
        self.count_wait();
        for view in self.peers.values_mut() {
            view.is_answered = false;
            view.backoff = view.backoff.saturating_sub(1);
        }
        effects.push(Effect::Broadcast(Message::Status(self.own_status())));
        let is_stalled = self.last_status_height == self.tip.height;
        self.last_status_height = self.tip.height;
        // No block was stored since the last status, so a peer that is only one block ahead is asked too.
        if is_stalled {
            self.catch_up(effects);
        }
        self.schedule_status(effects);
    }

    /// Schedules the next status: soon while any height is in progress, otherwise much later.
    pub(super) fn schedule_status(&mut self, effects: &mut Vec<Effect>) {
        let is_idle_at_tip = |view: &PeerView| {
            !view.is_deciding && view.height.is_none_or(|height| height == self.tip.height)
        };
        let are_all_idle = matches!(self.phase, Phase::Idle | Phase::New)
            && self.peers.values().all(is_idle_at_tip);
        let interval = if are_all_idle { StatusInterval::Long } else { StatusInterval::Short };
        // An active timer with the short interval is kept, because restarting it at each height
        // could delay it indefinitely.
        if self.status_timer == Some(StatusInterval::Short) || self.status_timer == Some(interval) {
            return;
        }
        self.status_timer = Some(interval);
        let after = match interval {
            StatusInterval::Short => self.timeouts.status,
            StatusInterval::Long => self.timeouts.status_idle,
        };
        effects.push(Effect::Schedule { timer: Timer::Status, after });
    }

    /// Sends the status of this validator to a peer that seems not to know it, unless the peer has got an answer
    /// since the last broadcast.
    pub(super) fn send_status_once(&mut self, peer: Peer, effects: &mut Vec<Effect>) {
        let view = self.peers.entry(peer).or_default();
        if view.is_answered {
            return;
        }
        view.is_answered = true;
        effects.push(Effect::Send { to: peer, message: Message::Status(self.own_status()) });
    }

    pub(super) fn receive_status(&mut self, from: Peer, status: Status, effects: &mut Vec<Effect>) {
        let view = self.peers.entry(from).or_default();
        view.height = Some(status.height);
        view.is_deciding = status.round.is_some();
        if status.height < self.tip.height {
            self.send_status_once(from, effects);
        } else if status.height == self.tip.height {
            self.compare_tips(from, status.block, effects);
            self.repair(from, &status, effects);
        } else if status.height > self.tip.height.next() || self.phase == Phase::Idle {
            self.catch_up(effects);
        }
        // Otherwise the peer is one block ahead, and this validator is deciding that block. If that fails,
        // the next status requests it.
        self.schedule_status(effects);
    }

    /// A different block at the same height is a fork or a false claim, so its certificate is
    /// requested.
    fn compare_tips(&mut self, from: Peer, block: BlockId, effects: &mut Vec<Effect>) {
        if block == self.tip.block || !self.conflicting_peers.insert(from) {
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
        if self.phase != Phase::Deciding || view.is_answered {
            return;
        }
        view.is_answered = true;
        let missing = self.missing_messages(status);
        effects.extend(missing.into_iter().map(|message| Effect::Send { to, message }));
    }

    /// The messages that the sender of a status lacks. Their number is bounded, because a height keeps a bounded number
    /// of rounds, each with at most two proposals, and two votes of each validator.
    fn missing_messages(&self, status: &Status) -> Vec<Message> {
        let mut missing = Vec::new();
        let own_round = self.core.round();
        if status.round.is_none_or(|peer_round| peer_round < own_round)
            && let Some(certificate) = &self.current.round_certificate
        {
            missing.push(Message::RoundCertificate(certificate.clone()));
        }
        let first_listed = status.seen.first().map_or(0, |seen| seen.round);
        for (&round, messages) in self.current.rounds() {
            // A status lists the latest rounds of which the peer has messages. If a round after the first listed one is
            // not listed, the peer has nothing of it. Rounds before the first listed one are usually over, and are
            // skipped. The exception is this validator's own round, in which it needs the peer's votes. The peer may
            // still be in that round, because it also lists rounds that it has not reached.
            let seen = match status.seen.iter().find(|seen| seen.round == round) {
                Some(seen) => *seen,
                None if round >= first_listed || round == own_round => {
                    SeenVotes { round, ..SeenVotes::default() }
                }
                None => continue,
            };
            if !seen.proposal {
                self.add_proposals(messages, &mut missing);
            }
            let is_missing = |vote: &SignedVote, seen_signers: u128| {
                seen_signers & bit(vote.validator) == 0 && self.repeats_messages_of(vote.validator)
            };
            let prevotes =
                messages.prevotes.values().filter(|vote| is_missing(vote, seen.prevotes));
            let precommits =
                messages.precommits.values().filter(|vote| is_missing(vote, seen.precommits));
            missing.extend(prevotes.chain(precommits).cloned().map(Message::Vote));
        }
        missing
    }

    /// Adds the proposals of a round. If a block is proposed again, its polka is sent first, because the peer would not
    /// accept the proposal without it.
    fn add_proposals(&self, messages: &RoundMessages, missing: &mut Vec<Message>) {
        for proposal in &messages.proposals {
            if !self.repeats_messages_of(proposal.validator) {
                continue;
            }
            if let Some(polka) = &self.current.polka
                && proposal.valid_round == Some(polka.round)
            {
                missing.push(Message::PolkaCertificate(polka.clone()));
            }
            missing.push(Message::Proposal(Box::new(proposal.clone())));
        }
    }

    /// Whether this validator is the signer, or one of the [`REPEATERS`] whose turn it is.
    fn repeats_messages_of(&self, signer: Peer) -> bool {
        let count = self.set.validators().len() as u64;
        // A node that is no validator has no index, and takes the turns of the first one.
        let own_index = u64::from(self.me.map_or(0, |me| me.peer()));
        let turn = (own_index + self.statuses_sent) % count;
        self.is_me(signer) || turn < REPEATERS
    }
}
