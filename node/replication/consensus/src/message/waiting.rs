//! Lets votes wait unverified while they cannot change anything. They are then verified together, which takes less
//! than half the time, and the voting rules are woken once for a quorum instead of once for each vote.
//!
//! A vote of the first round waits while no quorum is possible without further votes. Any vote waits when a quorum for
//! its block is there without it. The vote that may complete a quorum ends the wait of all, so no decision is delayed.
//! Each vote is verified and handled in the end, because a late one may prove that its signer has voted twice. A vote
//! that waits by mistake is delayed by at most [`WAIT_MAX`].

use std::{collections::BTreeSet, time::Duration};

use cairn_ledger::{
    ids::{BlockId, Height, Peer},
    vote::{VoteKind, is_quorum},
};

use super::{SignedVote, VerifiedVotes};

/// No vote waits longer. It is far below the timeouts of a round.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// The number of votes of one validator that may wait. It limits how many false signatures a liar adds to
/// those that are verified together.
const VOTES_PER_VALIDATOR_MAX: usize = 3;

/// What the votes of a quorum have in common.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Subject {
    height: Height,
    round: u32,
    kind: VoteKind,
    block: Option<BlockId>,
}

impl Subject {
    fn from_vote(vote: &SignedVote) -> Self {
        Self { height: vote.height, round: vote.round, kind: vote.kind, block: vote.block }
    }

    /// Whether a vote is of the same *step*: the same height, round and kind, for any block.
    fn has_step_of(&self, vote: &SignedVote) -> bool {
        self.height == vote.height && self.round == vote.round && self.kind == vote.kind
    }

    /// Whether a vote is of the same step and for the same block.
    fn matches(&self, vote: &SignedVote) -> bool {
        self.has_step_of(vote) && self.block == vote.block
    }
}

/// The votes that came from their own signers and are not verified yet.
pub struct WaitingVotes {
    verified: VerifiedVotes,
    /// The index of this validator; `None` if this node is no validator.
    me: Option<Peer>,
    votes: Vec<SignedVote>,
    /// Whether `votes` has more than [`VOTES_PER_VALIDATOR_MAX`] of one validator.
    is_over_limit: bool,
    /// The last prevote and the last precommit of this validator.
    own_votes: Vec<SignedVote>,
    /// The height whose first round is in progress.
    deciding: Option<Height>,
    /// When the caller will call [`WaitingVotes::end_wait`]. While it is `None`, no vote waits.
    deadline: Option<Duration>,
}

impl WaitingVotes {
    /// No vote waits before [`WaitingVotes::begin_wait`].
    pub fn new(verified: VerifiedVotes, me: Option<Peer>) -> Self {
        Self {
            verified,
            me,
            votes: Vec::new(),
            is_over_limit: false,
            own_votes: Vec::new(),
            deciding: None,
            deadline: None,
        }
    }

    /// Adds a vote that a peer has sent in its own name. Call [`WaitingVotes::take_due`] next.
    pub fn push(&mut self, vote: SignedVote) {
        let earlier =
            self.votes.iter().filter(|waiting| waiting.validator == vote.validator).count();
        self.is_over_limit |= earlier >= VOTES_PER_VALIDATOR_MAX;
        self.votes.push(vote);
    }

    /// Counts a vote of this validator toward a quorum. Signing a vote does not add it to [`VerifiedVotes`].
    pub fn record_own_vote(&mut self, vote: &SignedVote) {
        self.own_votes.retain(|earlier| earlier.kind != vote.kind);
        self.own_votes.push(vote.clone());
    }

    /// Sets the height whose first round is in progress, and lets votes wait if there is one. The caller must call
    /// [`WaitingVotes::end_wait`] at the [deadline](WaitingVotes::deadline).
    pub fn begin_wait(&mut self, deciding: Option<Height>, now: Duration) {
        self.deciding = deciding;
        // A lone validator gets no votes, so it needs no deadline.
        if deciding.is_some() && self.verified.set().validators().len() > 1 {
            self.deadline.get_or_insert(now + WAIT_MAX);
        }
    }

    /// When the wait must end.
    pub fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    /// Makes all waiting votes due. Later votes are due at once, until the next [`WaitingVotes::begin_wait`].
    pub fn end_wait(&mut self) {
        self.deadline = None;
    }

    /// The votes that wait, in the order of their arrival. Their signatures may be invalid.
    pub fn votes(&self) -> &[SignedVote] {
        &self.votes
    }

    /// Removes and returns all votes if one of them may not wait any longer. Otherwise it returns none.
    pub fn take_due(&mut self) -> Vec<SignedVote> {
        if self.deadline.is_some() && !self.is_over_limit && self.may_all_wait() {
            return Vec::new();
        }
        self.is_over_limit = false;
        std::mem::take(&mut self.votes)
    }

    fn may_all_wait(&self) -> bool {
        let subjects: BTreeSet<Subject> = self.votes.iter().map(Subject::from_vote).collect();
        subjects.iter().all(|subject| self.cannot_reach_quorum(subject) || self.has_quorum(subject))
    }

    /// Whether the step has no quorum, even if the waiting votes are valid and this validator votes.
    fn cannot_reach_quorum(&self, subject: &Subject) -> bool {
        // Votes of another height or round can matter below a quorum: more than a third of the power begins a height or
        // a round.
        if self.deciding != Some(subject.height) || subject.round != 0 {
            return false;
        }
        let mut signers = self.verified.signers_of(|vote| subject.has_step_of(vote));
        let waiting = self.votes.iter().filter(|vote| subject.has_step_of(vote));
        signers.extend(waiting.map(|vote| vote.validator).chain(self.me));
        !self.form_quorum(signers)
    }

    /// Whether the verified votes and this validator's own are a quorum for the subject, without the waiting votes.
    fn has_quorum(&self, subject: &Subject) -> bool {
        let mut signers = self.verified.signers_of(|vote| subject.matches(vote));
        let own = self.own_votes.iter().filter(|vote| subject.matches(vote));
        signers.extend(own.map(|vote| vote.validator));
        self.form_quorum(signers)
    }

    fn form_quorum(&self, mut signers: Vec<Peer>) -> bool {
        signers.sort_unstable();
        signers.dedup();
        let set = self.verified.set();
        let validators =
            signers.iter().filter_map(|signer| set.validators().get(usize::from(*signer)));
        is_quorum(validators.map(|validator| validator.power).sum(), set.total_power())
    }
}
