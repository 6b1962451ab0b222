//! Verifies the proposals, votes and statuses of peers before the chain gets them. It runs on the threads that receive
//! them. Only votes whose wait ends by the clock are verified on the chain's thread.

use std::{sync::Arc, time::Duration};

use cairn_consensus::{
    ValidatorIndex,
    machine::Record,
    message::{INVALID_VOTE, Message, SignedVote, VerifiedVotes, WaitingVotes},
};
use cairn_ledger::ids::{Height, Peer};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;

use crate::identity::NewestSignatures;

/// Log targets do not follow the modules, so that the log filters of users still match when code moves.
const LOG_TARGET: &str = "cairn_node::chain::shell::peers";

/// A verified message.
#[derive(Debug)]
pub struct Received {
    /// The sender, which may not be the signer.
    pub from: Peer,
    /// All its signatures are valid.
    pub message: Message,
}

/// Verifies the messages for one [`Chain`](super::Chain). Several threads may call it at once.
pub struct MessageVerifier {
    verified: VerifiedVotes,
    waiting: Mutex<WaitingVotes>,
    newest: NewestSignatures,
    metrics: Arc<Metrics>,
}

impl MessageVerifier {
    /// `journal` has the records of the height in progress.
    pub(super) fn new(
        verified: VerifiedVotes,
        me: Option<ValidatorIndex>,
        journal: &[Record],
        metrics: Arc<Metrics>,
    ) -> Self {
        let waiting = WaitingVotes::new(verified.clone(), me.map(ValidatorIndex::peer));
        let newest = NewestSignatures::default();
        newest.remember_journal(journal);
        Self { verified, waiting: Mutex::new(waiting), newest, metrics }
    }

    /// Takes a message of a peer. Returns the valid messages that the chain needs now: this one, unless it is a vote that
    /// [waits](WaitingVotes), and votes that have waited.
    pub fn receive(&self, from: Peer, message: Message) -> Vec<Received> {
        let is_validator = ValidatorIndex::from_peer(self.verified.set(), from).is_some();
        let mut valid = Vec::new();
        match message {
            // A vote that comes from its signer may wait, so that several are verified together. The vote of a sender
            // that is no validator goes to `verify`, which refuses every message of such a sender.
            Message::Vote(vote) if is_validator && vote.validator == from => {
                self.waiting.lock().push(vote);
            }
            message => match self.verified.verify(&message, from) {
                Ok(()) => valid.push(self.accept(from, message)),
                Err(why) => self.count_dropped(from, why),
            },
        }
        valid.extend(self.take_due());
        valid
    }

    /// The newest signature that has arrived of each validator. A waiting vote may be the newest, so the waiting votes
    /// are verified and recorded first. They go on waiting.
    pub fn newest_signatures(&self) -> &NewestSignatures {
        let votes = self.waiting.lock().votes().to_vec();
        let verdicts = self.verified.verify_each(&votes);
        for (vote, is_valid) in votes.into_iter().zip(verdicts) {
            if is_valid {
                self.newest.remember(&Message::Vote(vote));
            }
        }
        &self.newest
    }

    /// The votes that were verified here.
    pub fn verified(&self) -> &VerifiedVotes {
        &self.verified
    }

    /// Verifies the votes that may not wait any longer, and returns the valid ones.
    pub(super) fn take_due(&self) -> Vec<Received> {
        let mut valid = Vec::new();
        // While this thread verifies votes, they are neither waiting nor verified. Another thread does not count them,
        // and may let a new vote wait although it completes a quorum with them. The second pass finds such a vote.
        // A vote that even this pass misses is only delayed, at most until the deadline of the wait.
        for _ in 0..2 {
            let votes = self.waiting.lock().take_due();
            if votes.is_empty() {
                break;
            }
            let verdicts = self.verified.verify_each(&votes);
            for (vote, is_valid) in votes.into_iter().zip(verdicts) {
                if is_valid {
                    valid.push(self.accept(vote.validator, Message::Vote(vote)));
                } else {
                    self.count_dropped(vote.validator, INVALID_VOTE);
                }
            }
        }
        valid
    }

    /// See [`WaitingVotes::record_own_vote`].
    pub(super) fn record_own_vote(&self, vote: &SignedVote) {
        self.waiting.lock().record_own_vote(vote);
    }

    /// See [`WaitingVotes::begin_wait`].
    pub(super) fn begin_wait(&self, deciding: Option<Height>, now: Duration) {
        self.waiting.lock().begin_wait(deciding, now);
    }

    /// See [`WaitingVotes::deadline`].
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.waiting.lock().deadline()
    }

    /// See [`WaitingVotes::end_wait`].
    pub(super) fn end_wait(&self) {
        self.waiting.lock().end_wait();
    }

    pub(crate) fn count_dropped(&self, from: Peer, why: &'static str) {
        tracing::debug!(target: LOG_TARGET, from, why, "a message was dropped");
        self.metrics.frames_dropped.with_label_values(&[why]).inc();
    }

    fn accept(&self, from: Peer, message: Message) -> Received {
        self.newest.remember(&message);
        Received { from, message }
    }
}
