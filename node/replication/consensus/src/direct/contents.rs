//! Which batches the proposed blocks have, as peers say, and the wait for those that are missing.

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

/// The number of blocks whose contents are kept for each peer. They may be of the next height.
const KEPT_MAX: usize = 8;

/// A peer, and whether it has only relayed what it says.
type Source = (Peer, bool);

/// What a voter does while batches of a block are missing, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Asks the peer that named them. Until then they are probably on their way from their origins.
    AskSender,
    AskOthers,
    FetchBody,
}

impl Step {
    /// When it is due, counted from the arrival of the proposal.
    fn after(self, round_trip: Duration) -> Duration {
        match self {
            Self::AskSender => Duration::from_millis(25) + round_trip / 4,
            Self::AskOthers => Duration::from_millis(150) + round_trip * 3 / 2,
            Self::FetchBody => Duration::from_millis(400) + round_trip * 3,
        }
    }
}

struct Awaited {
    header: Header,
    since: Duration,
    /// `None` while all its batches are here, and some are being checked.
    next: Option<Step>,
    /// The batches whose check was moved to the front.
    hurried: BTreeSet<BatchId>,
}

/// What the wait for a block has come to.
pub(crate) enum Progress {
    /// Ask for batches: this peer, or else others.
    Ask(Option<Peer>, Vec<BatchId>),
    /// Check a batch before others.
    Hurry(BatchId),
    /// The wait is over, with or without the batches.
    Over(Box<Header>),
}

/// The contents of proposed blocks.
#[derive(Default)]
pub(crate) struct Contents {
    said: BTreeMap<Source, VecDeque<(BlockId, Vec<BatchId>)>>,
    awaited: BTreeMap<BlockId, Awaited>,
}

impl Contents {
    /// Keeps what a peer says, or has relayed.
    pub(crate) fn add(&mut self, from: Source, block: BlockId, batches: Vec<BatchId>) {
        let said = self.said.entry(from).or_default();
        said.push_front((block, batches));
        said.truncate(KEPT_MAX);
    }

    /// The batches of a block, if this source has named them.
    pub(crate) fn said_by(&self, from: Source, block: BlockId) -> Option<&[BatchId]> {
        self.said.get(&from)?.iter().find(|it| it.0 == block).map(|it| it.1.as_slice())
    }

    /// The batches of a block and who names them: its proposer if possible.
    pub(crate) fn of(&self, block: BlockId, proposer: Peer) -> Option<(Peer, &[BatchId])> {
        let mut sources = [(proposer, false)].into_iter().chain(self.said.keys().copied());
        sources.find_map(|from| Some((from.0, self.said_by(from, block)?)))
    }

    /// The transactions of a block, if all its batches are here and checked. A liar may name others.
    pub(crate) fn candidates(&self, header: &Header, pool: &Pool) -> Option<Vec<Candidate>> {
        let (_, batches) = self.of(header.id(), header.proposer)?;
        let parts: Vec<_> = batches.iter().map(|id| pool.candidates(id)).collect::<Option<_>>()?;
        let count: usize = parts.iter().map(|part| part.len()).sum();
        (count == header.transactions as usize).then(|| parts.concat())
    }

    /// Whether a block waits for this batch.
    pub(crate) fn awaits(&self, id: &BatchId) -> bool {
        let mut named =
            self.awaited.iter().filter_map(|(block, it)| self.of(*block, it.header.proposer));
        named.any(|(_, batches)| batches.contains(id))
    }

    pub(crate) fn wait_for(&mut self, header: Header, now: Duration) {
        let next = Some(Step::AskSender);
        let hurried = BTreeSet::new();
        self.awaited.entry(header.id()).or_insert(Awaited { header, since: now, next, hurried });
    }

    /// The height is decided.
    pub(crate) fn stop_waiting(&mut self) {
        self.awaited.clear();
    }

    pub(crate) fn deadline(&self, round_trip: Duration) -> Option<Duration> {
        self.awaited.values().filter_map(|it| Some(it.since + it.next?.after(round_trip))).min()
    }

    /// Takes the steps that are due.
    pub(crate) fn advance(
        &mut self,
        pool: &Pool,
        round_trip: Duration,
        now: Duration,
    ) -> Vec<Progress> {
        let mut progress = Vec::new();
        for (block, mut awaited) in std::mem::take(&mut self.awaited) {
            let due = awaited.next.filter(|step| awaited.since + step.after(round_trip) <= now);
            let is_over = match self.of(block, awaited.header.proposer) {
                None => due.is_some() || awaited.next.is_none(),
                Some((_, ids)) if ids.iter().all(|id| pool.candidates(id).is_some()) => true,
                // One of them is in an earlier block, and will not be taken again.
                Some((_, ids)) if ids.iter().any(|id| pool.knows(id) && !pool.holds(id)) => true,
                Some((sender, ids)) => {
                    let unchecked =
                        ids.iter().filter(|id| pool.holds(id) && pool.candidates(id).is_none());
                    let new = unchecked.filter(|id| awaited.hurried.insert(**id));
                    progress.extend(new.copied().map(Progress::Hurry));
                    let missing: Vec<_> =
                        ids.iter().copied().filter(|id| !pool.holds(id)).collect();
                    let (ask, next) = match due {
                        _ if missing.is_empty() => (None, None),
                        None => (None, awaited.next.or(Some(Step::FetchBody))),
                        Some(Step::AskSender) => (Some(Some(sender)), Some(Step::AskOthers)),
                        Some(Step::AskOthers) => (Some(None), Some(Step::FetchBody)),
                        Some(Step::FetchBody) => (None, None),
                    };
                    awaited.next = next;
                    let gives_up = next.is_none() && !missing.is_empty();
                    progress.extend(ask.map(|whom| Progress::Ask(whom, missing)));
                    gives_up
                }
            };
            if is_over {
                progress.push(Progress::Over(Box::new(awaited.header)));
            } else {
                self.awaited.insert(block, awaited);
            }
        }
        progress
    }
}
