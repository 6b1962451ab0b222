//! Which batches the proposed blocks have, as peers claim, and the wait for those that are missing.
//!
//! A header does not name its batches, so the proposer sends their ids in a note: the *contents* of the block. Notes
//! are not signed, and only executing the batches shows whether they give the header. A voter that lacks a batch takes
//! the [`Step`]s one after the other.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use cairn_ledger::{
    block::Header,
    execution::Candidate,
    ids::{BlockId, Peer},
};

use crate::direct::{batch::BatchId, pool::Pool};

/// The number of blocks whose contents are kept for each source. A stored block does not clear them, because a note may
/// be for the next height already.
const BLOCKS_PER_SOURCE_MAX: usize = 8;

/// The sender of a note with the contents of a block.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Source {
    pub(crate) peer: Peer,
    /// Whether the peer only passes on the note of the proposer.
    pub(crate) is_relay: bool,
}

/// The batches of a block, in order.
pub(crate) struct BlockContents {
    pub(crate) block: BlockId,
    pub(crate) batches: Vec<BatchId>,
}

/// What a voter does while batches of a block are missing, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Asks the peer whose note names the missing batches. Even this step has a delay, because the batches are probably
    /// on their way from their origins.
    AskSender,
    AskOthers,
    /// Ends the wait, so that the caller requests the whole body.
    FetchBody,
}

impl Step {
    /// When the step is due, counted from the arrival of the proposal. `round_trip` is the time within which a quorum
    /// answers. The steps are more than that apart, so that a request can be answered before the next step.
    fn delay(self, round_trip: Duration) -> Duration {
        match self {
            Self::AskSender => Duration::from_millis(25) + round_trip / 4,
            Self::AskOthers => Duration::from_millis(150) + round_trip * 3 / 2,
            Self::FetchBody => Duration::from_millis(400) + round_trip * 3,
        }
    }
}

/// The wait for the batches of one proposed block.
struct Wait {
    header: Header,
    since: Duration,
    /// `None` while all its batches are here, and some are being checked.
    next_step: Option<Step>,
    /// The batches whose check was moved to the front.
    prioritised: BTreeSet<BatchId>,
}

/// What a wait needs from the caller.
pub(crate) enum WaitAction {
    /// Ask the peer that has named these batches for them.
    AskSender(Peer, Vec<BatchId>),
    /// Ask other peers for these batches.
    AskOthers(Vec<BatchId>),
    /// Check a batch before others.
    CheckFirst(BatchId),
    /// The wait is over, with or without the batches.
    Finish(Box<Header>),
}

/// The contents of proposed blocks.
#[derive(Default)]
pub(crate) struct Contents {
    /// The notes of each source, newest first.
    by_source: BTreeMap<Source, VecDeque<BlockContents>>,
    waits: BTreeMap<BlockId, Wait>,
}

impl Contents {
    pub(crate) fn add(&mut self, source: Source, block: BlockId, batches: Vec<BatchId>) {
        let notes = self.by_source.entry(source).or_default();
        notes.push_front(BlockContents { block, batches });
        notes.truncate(BLOCKS_PER_SOURCE_MAX);
    }

    /// The batches of a block, if this source has named them.
    pub(crate) fn named_by(&self, source: Source, block: BlockId) -> Option<&[BatchId]> {
        let contents = self.by_source.get(&source)?.iter().find(|note| note.block == block)?;
        Some(&contents.batches)
    }

    /// A peer that has named the batches of a block, and these batches. The proposer's own note has precedence.
    pub(crate) fn find(&self, block: BlockId, proposer: Peer) -> Option<(Peer, &[BatchId])> {
        let proposer = Source { peer: proposer, is_relay: false };
        let mut sources = [proposer].into_iter().chain(self.by_source.keys().copied());
        sources.find_map(|source| Some((source.peer, self.named_by(source, block)?)))
    }

    /// The transactions of a block, if all its batches are here and checked. The note may be a lie, so the caller must
    /// execute them. A note that gives another number of transactions than the header is not worth that.
    pub(crate) fn candidates(&self, header: &Header, pool: &Pool) -> Option<Vec<Candidate>> {
        let (_, batches) = self.find(header.id(), header.proposer)?;
        let parts: Vec<_> = batches.iter().map(|id| pool.candidates(id)).collect::<Option<_>>()?;
        let count: usize = parts.iter().map(|part| part.len()).sum();
        if count == header.transactions as usize { Some(parts.concat()) } else { None }
    }

    /// Whether a block waits for this batch.
    pub(crate) fn is_awaited(&self, id: &BatchId) -> bool {
        self.waits.iter().any(|(block, wait)| {
            self.find(*block, wait.header.proposer).is_some_and(|(_, batches)| batches.contains(id))
        })
    }

    pub(crate) fn wait_for(&mut self, header: Header, now: Duration) {
        self.waits.entry(header.id()).or_insert(Wait {
            header,
            since: now,
            next_step: Some(Step::AskSender),
            prioritised: BTreeSet::new(),
        });
    }

    pub(crate) fn stop_waiting(&mut self) {
        self.waits.clear();
    }

    /// When the next step of any wait is due.
    pub(crate) fn deadline(&self, round_trip: Duration) -> Option<Duration> {
        self.waits.values().filter_map(|wait| wait.deadline(round_trip)).min()
    }

    /// Takes the steps that are due.
    pub(crate) fn advance(
        &mut self,
        pool: &Pool,
        round_trip: Duration,
        now: Duration,
    ) -> Vec<WaitAction> {
        let mut actions = Vec::new();
        for (block, mut wait) in std::mem::take(&mut self.waits) {
            let is_due = wait.deadline(round_trip).is_some_and(|deadline| deadline <= now);
            let is_over = match self.find(block, wait.header.proposer) {
                // No note names the batches. Unless one comes before the next step is due, only the body can help. A
                // wait without a next step has lost its note to newer ones, and has no deadline.
                None => is_due || wait.next_step.is_none(),
                Some((_, ids)) if ids.iter().all(|id| pool.candidates(id).is_some()) => true,
                // The pool remembers that a batch has ended, usually because an earlier block has it. It is not asked
                // for again: the caller fetches the body.
                Some((_, ids)) if ids.iter().any(|id| pool.knows(id) && !pool.holds(id)) => true,
                Some((sender, ids)) => {
                    wait.prioritise_checks(ids, pool, &mut actions);
                    let missing = ids.iter().copied().filter(|id| !pool.holds(id)).collect();
                    wait.request_missing(missing, sender, is_due, &mut actions)
                }
            };
            if is_over {
                actions.push(WaitAction::Finish(Box::new(wait.header)));
            } else {
                self.waits.insert(block, wait);
            }
        }
        actions
    }
}

impl Wait {
    fn deadline(&self, round_trip: Duration) -> Option<Duration> {
        Some(self.since + self.next_step?.delay(round_trip))
    }

    /// Moves the check of each batch that is here but unchecked to the front, once.
    fn prioritise_checks(&mut self, ids: &[BatchId], pool: &Pool, actions: &mut Vec<WaitAction>) {
        for id in ids {
            let is_unchecked = pool.holds(id) && pool.candidates(id).is_none();
            if is_unchecked && self.prioritised.insert(*id) {
                actions.push(WaitAction::CheckFirst(*id));
            }
        }
    }

    /// Takes the next step if it is due. Returns whether the wait ends without the missing batches.
    fn request_missing(
        &mut self,
        missing: Vec<BatchId>,
        sender: Peer,
        is_due: bool,
        actions: &mut Vec<WaitAction>,
    ) -> bool {
        if missing.is_empty() {
            self.next_step = None;
            return false;
        }
        match self.next_step {
            // All batches were here, and the pool has since dropped one without remembering it, as it does for room.
            None => self.next_step = Some(Step::FetchBody),
            Some(_) if !is_due => {}
            Some(Step::AskSender) => {
                actions.push(WaitAction::AskSender(sender, missing));
                self.next_step = Some(Step::AskOthers);
            }
            Some(Step::AskOthers) => {
                actions.push(WaitAction::AskOthers(missing));
                self.next_step = Some(Step::FetchBody);
            }
            Some(Step::FetchBody) => return true,
        }
        false
    }
}
