//! The inputs and effects of the machine.

use std::time::Duration;

use cairn_ledger::{
    block::{Header, Tip},
    ids::{BlockId, Height, Position},
    vote::Certificate,
};

use crate::{
    message::{Evidence, Message},
    record::{Record, RoundStep},
};
use cairn_ledger::ids::Peer;

/// An event that the machine handles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The first input: the write-ahead log of the height after the tip, in order.
    Start {
        /// Replayed before anything else.
        journal: Vec<Record>,
    },
    /// The end of the log, and whether it has a batch after the position of the tip. Sent after
    /// each change, and after each [`Input::Committed`], which resets it.
    Ordered {
        /// The last readable position.
        end: Position,
        /// Whether there are transactions for a block.
        has_work: bool,
    },
    /// A message that was verified by [`super::message::verify`].
    Received {
        /// The peer that sent it, which may not be the signer.
        from: Peer,
        /// The message.
        message: Message,
    },
    /// A peer was connected.
    PeerConnected(Peer),
    /// A peer was disconnected.
    PeerDisconnected(Peer),
    /// A scheduled timer expired.
    TimerFired(Timer),
    /// The response to [`Effect::BuildBlock`].
    BlockBuilt {
        /// The requested height.
        height: Height,
        /// The requested round.
        round: u32,
        /// The header of the next block, whose body is durable here; `None` if there are no
        /// transactions yet.
        header: Option<Header>,
    },
    /// The response to [`Effect::Examine`] and [`Effect::FetchBody`].
    Examined {
        /// The block.
        block: BlockId,
        /// The result.
        verdict: Verdict,
    },
    /// The response to [`Effect::Commit`] and [`Effect::CommitSynced`]: block, certificate and
    /// state are durable.
    Committed(Tip),
    /// The same, but the block `next` was stored in the same write, so the machine keeps waiting: for
    /// [`Input::Committed`], or for this input again. It has no effects.
    CommittedWithNext {
        /// The tip before `next`.
        tip: Tip,
        /// A header that [`super::Machine::is_decided`] has accepted.
        next: Header,
    },
    /// The response to [`Effect::FetchBlocks`]: a block whose body matches its header. The machine
    /// verifies the certificate.
    Certified {
        /// The sender.
        from: Peer,
        /// The block's header.
        header: Header,
        /// The certificate.
        certificate: Certificate,
    },
    /// The response to [`Effect::FetchBlocks`] if the peer had no usable block.
    Unanswered {
        /// The peer.
        from: Peer,
    },
}

/// The result of examining a proposed block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The body is durable here, and its execution gives the results in the header.
    Valid,
    /// The block is invalid, for this reason.
    Invalid(String),
    /// Its time is too far ahead of this validator's clock. Either clock may be wrong.
    Untimely,
    /// The body is neither here nor in the log.
    Missing,
    /// The body from a peer does not give the header, for this reason. Either may be false, so the body
    /// counts as missing.
    Mismatch(String),
}

/// An action for the shell. The shell executes effects in order. Before a `Broadcast` or `Send` it syncs
/// the journal up to the last record with a signature of this validator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Append a record to the write-ahead log of the height.
    Journal(Record),
    /// Send a message to all other validators.
    Broadcast(Message),
    /// Send a message to one validator.
    Send {
        /// The receiver.
        to: Peer,
        /// The message.
        message: Message,
    },
    /// Start a timer. It replaces an active one with the same identity.
    Schedule {
        /// The timer.
        timer: Timer,
        /// The duration.
        after: Duration,
    },
    /// Cancel a timer.
    Cancel(Timer),
    /// Cancel all timers of rounds ([`Timer::Round`]).
    CancelAll,
    /// This validator is the proposer: build a block from the next slice of the log, make its body
    /// durable, and respond with [`Input::BlockBuilt`].
    BuildBlock {
        /// The height.
        height: Height,
        /// The round.
        round: u32,
    },
    /// Make the body durable, execute it, compare the results with the header, and respond with
    /// [`Input::Examined`]. The structure was checked; the time was not compared with this
    /// validator's clock.
    Examine {
        /// The proposed header.
        header: Header,
        /// Whether its time was accepted already, by this validator or by validators with more than
        /// two thirds of the voting power that prevoted it. Then it is not compared with the clock,
        /// also if the body arrives later.
        timely: bool,
    },
    /// Request the body from a peer, then continue as for [`Effect::Examine`].
    FetchBody {
        /// The proposed header.
        header: Header,
        /// The peer.
        from: Peer,
    },
    /// The block was decided by votes: store it with its certificate atomically, empty the journal,
    /// and respond with [`Input::Committed`]. It is the last effect of its list. After a restart
    /// the block may have been examined by the earlier process. Then its body is durable, and it
    /// must be executed again.
    Commit {
        /// The block's header.
        header: Header,
        /// The certificate.
        certificate: Certificate,
    },
    /// The block was decided by others: execute and store the block of the preceding
    /// [`Input::Certified`], empty the journal, and respond with [`Input::Committed`].
    CommitSynced {
        /// The sender.
        from: Peer,
        /// The block's header.
        header: Header,
        /// The certificate.
        certificate: Certificate,
    },
    /// Request the certified block at a height from a peer, and respond with [`Input::Certified`]
    /// or [`Input::Unanswered`]. The shell may request several blocks at once.
    FetchBlocks {
        /// The peer.
        from: Peer,
        /// The height after the tip.
        height: Height,
    },
    /// Store this proof that a validator signed two conflicting messages.
    Evidence(Evidence),
    /// Log an error: a guarantee is violated.
    Alarm(String),
    /// Log the reason and end the process, because continuing could violate a guarantee. The
    /// machine handles no further input.
    Halt(String),
}

/// A timer. Those of earlier heights or rounds are ignored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A timer of the voting rules.
    Round {
        /// The height.
        height: Height,
        /// The round.
        round: u32,
        /// The step.
        step: RoundStep,
    },
    /// Time to send the status of this validator.
    Status,
    /// The request for a body timed out.
    Body(BlockId),
    /// The request for a block timed out.
    Blocks(Height),
}

/// The durations of all timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The timeout for a proposal and its body. It covers building the block, a sync by proposer
    /// and voter, the transfer of the body through the log, and its execution.
    pub propose: Duration,
    /// The timeout for the first proposal of a height if its proposer is not connected. Usually the
    /// proposer is down, and the others need not wait long. Later rounds have the full timeout,
    /// because this validator may be the one that is disconnected.
    pub absent: Duration,
    /// The timeout for further prevotes.
    pub prevote: Duration,
    /// The timeout for further precommits.
    pub precommit: Duration,
    /// Added for each round, so that the timeouts eventually exceed the latency of the network.
    pub round_more: Duration,
    /// The maximum timeout of a round, so that the chain continues soon after the network has
    /// recovered.
    pub round_max: Duration,
    /// The interval between statuses while a height is in progress. It limits the delay after a
    /// lost message.
    pub status: Duration,
    /// The interval between statuses of an idle chain. It limits the time until a validator notices
    /// that it is behind.
    pub status_idle: Duration,
    /// The timeout of a request for a body or a block.
    pub fetch: Duration,
}

impl Timeouts {
    /// The timeouts of a validator that a quorum answers within `round_trip`. The defaults cover the
    /// work of the machines, and the distance comes on top.
    pub fn for_round_trip(round_trip: Duration) -> Self {
        let near = Self::default();
        Self {
            propose: near.propose + 2 * round_trip,
            absent: near.absent + round_trip,
            prevote: near.prevote + round_trip,
            precommit: near.precommit + round_trip,
            fetch: near.fetch + 2 * round_trip,
            ..near
        }
    }

    /// The duration of the timer for a round.
    pub fn for_step(&self, round: u32, step: RoundStep) -> Duration {
        let first = match step {
            RoundStep::Propose => self.propose,
            RoundStep::Prevote => self.prevote,
            RoundStep::Precommit => self.precommit,
        };
        first.saturating_add(self.round_more.saturating_mul(round)).min(self.round_max)
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            propose: Duration::from_millis(1000),
            prevote: Duration::from_millis(500),
            absent: Duration::from_millis(150),
            precommit: Duration::from_millis(250),
            round_more: Duration::from_millis(250),
            round_max: Duration::from_secs(10),
            status: Duration::from_millis(250),
            status_idle: Duration::from_secs(5),
            fetch: Duration::from_millis(1000),
        }
    }
}
