//! The chain as a pure state machine: [`Machine::step`] takes an input and returns effects. It uses
//! no clock, does no I/O and never waits: the same inputs give the same effects in a test, in the
//! simulation and in a validator.
//!
//! Read in this order: [`types`], inputs and effects; [`super::record`], what survives a crash;
//! [`height`] decides one height; [`proposers`], whose turn it is; [`proposed_blocks`], the examination and fetching of blocks;
//! [`repair`] resends lost messages; [`catch_up`] fetches decided blocks from peers;
//! [`height_messages`], the messages of one height.

mod catch_up;
mod height;
mod height_messages;
mod proposed_blocks;
mod proposers;
mod repair;
#[cfg(test)]
mod tests;
mod types;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cairn_ledger::{
    block::Tip, ids::Height, planted, signature::SigningKey, validator_set::ValidatorSet,
};
pub use height::votes_of;
pub use types::{Effect, Input, Timeouts, Timer, Verdict};

use self::{
    catch_up::Fetch, height_messages::HeightMessages, proposed_blocks::ProposedBlocks,
    repair::PeerView,
};
pub use super::record::{Record, RoundStep, Signed, SignedKind};
use super::{
    ValidatorIndex,
    core::Core,
    message::{SignedProposal, VerifiedVotes},
    turns::Turns,
};
use cairn_ledger::ids::Peer;

/// The phase of the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// Before [`Input::Start`].
    New,
    /// There are no transactions for a block.
    Idle,
    /// The voting rules decide the height after the tip.
    Deciding,
    /// The height is decided, and its block is being stored.
    Storing,
    /// Stopped.
    Halted,
}

/// The state machine of one validator.
pub struct Machine {
    set: Arc<ValidatorSet>,
    me: Option<ValidatorIndex>,
    tip: Tip,
    timeouts: Timeouts,
    core: Core,
    phase: Phase,
    /// The scores of the proposers after the tip, or after the block that is being stored. `None`
    /// before protocol 3.
    turns: Option<Turns>,
    /// The proposers of the height after the tip, round by round.
    proposers: Arc<[Peer]>,
    /// Proposals for the height after that, while its proposers are not known.
    early: Vec<SignedProposal>,
    /// The last height at which each validator was seen to vote.
    voted: BTreeMap<Peer, Height>,
    /// Whether there are transactions for the block after the tip.
    has_work: bool,
    /// This validator is the proposer of that round and has not proposed yet.
    turn: Option<height::ProposalTurn>,
    /// The active timers of rounds.
    timers: BTreeSet<Timer>,
    /// The messages for the height of the tip and the two following ones.
    previous: HeightMessages,
    current: HeightMessages,
    next: HeightMessages,
    /// The blocks proposed for the height after the tip.
    proposed_blocks: ProposedBlocks,
    peers: BTreeMap<Peer, PeerView>,
    fetch: Option<Fetch>,
    /// Whether the status timer has the short interval. Otherwise no earlier timer is active.
    quick: Option<bool>,
    /// The number of statuses, which determines who repeats messages of others.
    ticks: u64,
    /// The height in the last status.
    tick_height: Height,
    /// Double signing for which evidence was stored.
    accused: BTreeSet<(SignedKind, Height, u32, Peer)>,
    /// Peers that claimed another block at the height of the tip. One claim per peer is logged.
    reported: BTreeSet<Peer>,
}

impl Machine {
    /// A machine with the given tip. `me` is the index of this validator in the current set, if it
    /// has one. Without `signer` it follows, verifies and serves the chain, but never votes.
    ///
    /// # Panics
    /// When `signer` is not the key of validator `me`.
    pub fn new(
        set: Arc<ValidatorSet>,
        me: Option<ValidatorIndex>,
        signer: Option<SigningKey>,
        tip: Tip,
        timeouts: Timeouts,
    ) -> Self {
        let next = tip.height.next();
        let core = Core::new(Arc::clone(&set), me, signer, next);
        let machine = Self {
            me,
            turns: None,
            proposers: Arc::default(),
            early: Vec::new(),
            voted: BTreeMap::new(),
            timeouts,
            core,
            phase: Phase::New,
            has_work: false,
            turn: None,
            timers: BTreeSet::new(),
            previous: HeightMessages::new(tip.height),
            current: HeightMessages::new(next),
            next: HeightMessages::new(next.next()),
            proposed_blocks: ProposedBlocks::default(),
            peers: BTreeMap::new(),
            fetch: None,
            quick: None,
            ticks: 0,
            tick_height: tip.height,
            accused: BTreeSet::new(),
            reported: BTreeSet::new(),
            set,
            tip,
        };
        machine.with_turns(None)
    }

    /// The same machine, which does not verify these votes again in its certificates. No effect depends on them.
    ///
    /// # Panics
    /// When they are not of the machine's own validators.
    #[must_use]
    pub fn with_verified(mut self, verified: VerifiedVotes) -> Self {
        self.core.set_verified(verified);
        self
    }

    /// Processes one input completely.
    #[must_use = "an ignored effect may be a lost vote"]
    pub fn step(&mut self, input: Input) -> Vec<Effect> {
        if self.phase == Phase::Halted {
            return Vec::new();
        }
        let mut effects = Vec::new();
        self.take(input, &mut effects);
        // The library returns the certificate before this validator's own precommit. The other
        // validators wait for that precommit and storing the block takes a while, so storing is the
        // last effect.
        let stores =
            |effect: &Effect| matches!(effect, Effect::Commit { .. } | Effect::CommitSynced { .. });
        effects.sort_by_key(stores);
        if planted!(SendBeforeFsync) {
            effects.sort_by_key(|effect| matches!(effect, Effect::Journal(_)));
        }
        effects
    }

    fn take(&mut self, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Start { journal } => self.start(journal, effects),
            _ if self.phase == Phase::New => {
                unreachable!("the first input is Start, and it comes once")
            }
            Input::Ordered { end: _, has_work } => self.ordered(has_work, effects),
            Input::Received { from, message } => self.received(from, message, effects),
            Input::PeerConnected(peer) => self.connected(peer, effects),
            Input::PeerDisconnected(peer) => {
                self.peers.remove(&peer);
            }
            Input::TimerFired(timer) => self.fired(timer, effects),
            Input::BlockBuilt { height, round, header } => {
                self.block_built(height, round, header, effects)
            }
            Input::Examined { block, verdict } => self.examined(block, verdict, effects),
            Input::Committed(tip) => self.committed(tip, effects),
            Input::CommittedWithNext { tip, next } => self.committed_with_next(tip, &next),
            Input::Certified { from, header, certificate } => {
                self.certified(from, header, certificate, effects);
            }
            Input::Unanswered { from } => self.unanswered(from, effects),
        }
    }

    fn fired(&mut self, timer: Timer, effects: &mut Vec<Effect>) {
        match timer {
            Timer::Round { .. } => self.round_timer(timer, effects),
            Timer::Status => self.tick(effects),
            Timer::Body(block) => self.fetch_body(block, effects),
            Timer::Blocks(height) => self.blocks_timer(height, effects),
        }
    }

    /// Replaces the durations of the timers that begin from now on.
    pub fn set_timeouts(&mut self, timeouts: Timeouts) {
        self.timeouts = timeouts;
    }

    /// The tip on which the next block builds.
    pub fn tip(&self) -> &Tip {
        &self.tip
    }

    /// The validators that vote on the next block.
    #[cfg(test)]
    fn set(&self) -> &ValidatorSet {
        &self.set
    }

    /// The round of the height in progress; `None` while the chain is idle.
    pub fn round(&self) -> Option<u32> {
        (self.phase == Phase::Deciding).then(|| self.core.round())
    }

    fn is_me(&self, validator: Peer) -> bool {
        self.me.is_some_and(|me| me.peer() == validator)
    }

    fn halt(&mut self, why: String, effects: &mut Vec<Effect>) {
        self.phase = Phase::Halted;
        effects.push(Effect::Halt(why));
    }
}
