//! The path by which transactions reach a block. A chain chooses it once, because another protocol begins another
//! epoch. Where the paths differ, a `match` here chooses; `direct` has the work of the direct path alone.

use std::{sync::Arc, time::Duration};

use cairn_consensus::{
    ValidatorIndex,
    direct::{DirectPath, PathStart, SignedBatch},
    machine::Verdict,
    reports::RoundTrips,
};
use cairn_ledger::{
    block::{Block, Header},
    ids::Position,
    protocol::Protocol,
    vote::Certificate,
};
use cairn_store::StoreError;

use super::{Chain, ChainStart, Host, examination::IfBodyMissing};
use crate::{
    executor::{CommitError, Executor, StoredBlock},
    fatal::Fatal,
    log_path::{self, CheckedEntry, LogPath},
};

/// How the transactions of an epoch reach its blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathKind {
    /// Validators send each other signed batches, and the log only orders their hashes: see
    /// [`cairn_consensus::direct`].
    Direct,
    /// The log carries the transactions, so no block is decided without it: see [`crate::log_path`].
    Log,
}

impl PathKind {
    /// Only protocols 1 and 2 use [`PathKind::Log`].
    pub fn for_protocol(protocol: Protocol) -> Self {
        if protocol.has_direct_path() { Self::Direct } else { Self::Log }
    }
}

/// The transactions that are on their way to a block.
pub(crate) enum Path {
    /// A validator on the direct path.
    Direct(Box<DirectPath>),
    /// Any other process on the direct path. It gets no batches, and fetches each body from a peer.
    BodiesOnly,
    /// Any process in protocols 1 and 2.
    Log(LogPath),
}

impl Path {
    pub(super) fn new(start: &ChainStart, me: Option<ValidatorIndex>) -> Self {
        match (start.path, me) {
            (PathKind::Direct, Some(me)) => Self::Direct(Box::new(DirectPath::new(&PathStart {
                set: Arc::clone(&start.set),
                me: me.peer(),
                epoch: start.history.epoch().made,
                tip: start.tip.height,
                log_wait: start.log_wait,
            }))),
            (PathKind::Direct, None) => Self::BodiesOnly,
            (PathKind::Log, _) => Self::Log(LogPath::default()),
        }
    }

    pub(super) fn has_work(&self, now: Duration) -> bool {
        match self {
            Self::Direct(direct) => direct.has_work(now),
            Self::BodiesOnly => false,
            Self::Log(log) => log.has_work(),
        }
    }

    /// The number of transactions that are due for a block.
    pub(super) fn waiting_transactions(&self, now: Duration) -> usize {
        match self {
            Self::Direct(direct) => direct.due_transactions(now),
            Self::BodiesOnly => 0,
            Self::Log(log) => log.waiting_transactions(),
        }
    }

    /// The size of the transactions that came through the log and are in no block yet.
    pub(super) fn waiting_log_bytes(&self) -> usize {
        match self {
            Self::Direct(_) | Self::BodiesOnly => 0,
            Self::Log(log) => log.waiting_bytes(),
        }
    }

    /// The number of batches whose hashes the log has ordered, and that are in no block yet.
    pub(super) fn ordered_batches(&self) -> usize {
        match self {
            Self::Direct(direct) => direct.ordered_batches(),
            Self::BodiesOnly | Self::Log(_) => 0,
        }
    }

    /// When the path needs a turn without an event.
    pub(super) fn deadline(&self, announced_work: bool) -> Option<Duration> {
        match self {
            Self::Direct(direct) => direct.deadline(announced_work),
            Self::BodiesOnly | Self::Log(_) => None,
        }
    }

    /// The batches of a proposed block that are here. They may not match the header.
    pub(super) fn batches_of(&self, header: &Header) -> Vec<Arc<SignedBatch>> {
        match self {
            Self::Direct(direct) => direct.batches_of(header),
            Self::BodiesOnly | Self::Log(_) => Vec::new(),
        }
    }

    pub(super) fn set_round_trips(&mut self, round_trips: RoundTrips) {
        match self {
            Self::Direct(direct) => direct.set_round_trips(round_trips),
            Self::BodiesOnly | Self::Log(_) => {}
        }
    }

    /// Drops the batches of the last blocks, which are otherwise kept for peers.
    pub(super) fn purge(&mut self) {
        match self {
            Self::Direct(direct) => direct.forget_decided(),
            Self::BodiesOnly | Self::Log(_) => {}
        }
    }

    pub(super) fn examine(
        &self,
        executor: &mut Executor,
        header: &Header,
        now_ms: u64,
    ) -> Result<Verdict, StoreError> {
        match self {
            Self::Direct(_) | Self::BodiesOnly => executor.examine(header, now_ms),
            Self::Log(log) => log.examine(executor, header, now_ms),
        }
    }

    pub(super) fn commit(
        &mut self,
        executor: &mut Executor,
        header: &Header,
        certificate: Certificate,
    ) -> Result<StoredBlock, CommitError> {
        match self {
            Self::Direct(_) | Self::BodiesOnly => executor.commit(header, certificate),
            Self::Log(log) => log.commit(executor, header, certificate),
        }
    }

    pub(super) fn commit_run<'a>(
        &mut self,
        executor: &mut Executor,
        first: &Block,
        following: impl Iterator<Item = &'a Block>,
    ) -> Result<Vec<StoredBlock>, CommitError> {
        match self {
            // The transactions of the batches that are here need no second check.
            Self::Direct(direct) => executor.commit_run(first, following, direct.admitted()),
            Self::BodiesOnly => executor.commit_run(first, following, |_| None),
            Self::Log(log) => log.commit_run(executor, first, following),
        }
    }
}

impl<H: Host> Chain<H> {
    /// The position up to which the log's transactions are here or in a block. From protocol 3 on, the log has no
    /// transactions, and the result is the tip's `order`, which is a count of batches and no position in the log.
    pub fn log_end(&self) -> Position {
        match &self.path {
            Path::Direct(_) | Path::BodiesOnly => self.executor.tip().order,
            Path::Log(log) => log.end(&self.executor),
        }
    }

    /// Builds a block of the transactions that are due. `None` if there are none.
    pub(super) fn build_block(&mut self, me: ValidatorIndex) -> Result<Option<Header>, StoreError> {
        match &self.path {
            Path::Direct(_) => self.build_from_batches(me),
            Path::BodiesOnly => Ok(None),
            Path::Log(log) => log.build_block(&mut self.executor, me, self.reports.block_time()),
        }
    }

    /// Gives the transactions of a proposed block time to arrive. Afterwards the block is examined again.
    pub(super) fn wait_for_body(&mut self, header: Header) {
        let now = self.timers.now();
        match &mut self.path {
            Path::Direct(direct) => direct.wait_for(header, now),
            // No batches will come, so the wait is over at once, and the body is requested.
            Path::BodiesOnly => self.proposals.await_body(header, now),
            Path::Log(_) => self.proposals.await_body(header, now + log_path::BODY_WAIT),
        }
    }

    /// Whether the log keeps the transactions of blocks on this validator's disk.
    pub(super) fn has_durable_bodies_in_log(&self) -> bool {
        match &self.path {
            Path::Direct(_) | Path::BodiesOnly => false,
            Path::Log(_) => self.host.is_log_durable(),
        }
    }

    /// Releases the batches or the log entries of a stored block. Call it after [`Host::announce_block`]: when an own
    /// batch is released, the mempool queues the batch's transactions again unless it knows that they are decided.
    pub(super) fn release_transactions(&mut self, stored: &StoredBlock) {
        match &self.path {
            Path::Direct(_) => self.remove_decided_batches(&stored.block),
            Path::BodiesOnly => {}
            Path::Log(_) => self.host.release_log(stored.tip.order),
        }
    }

    pub(super) fn handle_log_entries(&mut self, entries: Vec<CheckedEntry>) -> Result<(), Fatal> {
        let Path::Log(log) = &mut self.path else { return Ok(()) };
        log.extend(&self.executor, entries);
        // Proposals that wait for the log come first, because they are older.
        let end = log.end(&self.executor);
        for header in self.proposals.take_awaited(|awaited| awaited.header.order_to <= end) {
            self.examine(header, IfBodyMissing::Report)?;
        }
        self.announce_work();
        // A decided block may have waited for these entries too.
        self.commit()
    }
}
