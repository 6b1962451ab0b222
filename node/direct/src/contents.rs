//! Which batches the proposed blocks have, as peers say, and the wait for those that are missing.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use cairn_ledger::{
    block::Header,
    execution::Candidate,
    ids::{BlockId, Peer},
};

use crate::{batch::BatchId, pool::Pool};

/// The number of blocks whose contents are kept for each peer. They may be of the next height.
const KEPT_MAX: usize = 8;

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
}

/// What the wait for a block has come to.
pub(crate) enum Progress {
    /// Ask for batches: this peer, or else others.
    Ask(Option<Peer>, Vec<BatchId>),
    /// The wait is over, with or without the batches.
    Over(Box<Header>),
}

/// The contents of proposed blocks.
#[derive(Default)]
pub(crate) struct Contents {
    said: BTreeMap<Peer, VecDeque<(BlockId, Vec<BatchId>)>>,
    awaited: BTreeMap<BlockId, Awaited>,
}

impl Contents {
    /// Keeps what a peer says. Returns whether the block is new.
    pub(crate) fn add(&mut self, from: Peer, block: BlockId, batches: Vec<BatchId>) -> bool {
        let is_new = self.said.values().flatten().all(|(known, _)| *known != block);
        let said = self.said.entry(from).or_default();
        said.push_front((block, batches));
        said.truncate(KEPT_MAX);
        is_new
    }

    /// The batches of a block and who names them: its proposer if possible.
    fn of(&self, block: BlockId, proposer: Peer) -> Option<(Peer, &[BatchId])> {
        let mut peers = self.said.get_key_value(&proposer).into_iter().chain(&self.said);
        peers.find_map(|(peer, said)| {
            said.iter().find(|(known, _)| *known == block).map(|(_, ids)| (*peer, ids.as_slice()))
        })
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
        self.awaited.entry(header.id()).or_insert(Awaited { header, since: now, next });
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
                Some((sender, ids)) => {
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
