//! Builds, checks and commits blocks: applies the ledger's rules to a slice of the log and a store.
//! Uses no clock and no network; waits only for the store and its pool.
//!
//! The path of a slice: [`prepare`] checks the transactions, many at once; [`Executor::take`] keeps
//! them in the order of the log; [`Executor::build_block`] creates the next header for them, or
//! [`Executor::examine`] checks the header of another validator; [`Executor::commit`] stores the
//! decided block. A block that was executed for a vote is not executed again when it is stored.
//! The [`pool`] computes its changes and their state hash during the votes.
//!
//! On the direct path the transactions come from batches instead: [`Executor::build_of`] and
//! [`Executor::offer_candidates`]. A node that is behind calls [`Executor::commit_run`].

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Weak},
};

use cairn_ledger::{
    block::{self, Block, Body, FederationLink, Header, HeaderDraft, HeaderFault, Tip},
    election::Electorate,
    execution::{self, Candidate, Decisions, Outcome, Overrun, candidates},
    federation::{FederationTip, is_named},
    ids::{BlockId, Height, Position, TransactionId},
    limits::{BLOCK_BYTES_MAX, BLOCK_STEPS_MAX, BLOCK_TRANSACTIONS_MAX},
    planted,
    recovery::is_recovery,
    state::Changes,
    transaction::Admitted,
    vote::Certificate,
    work::Meter,
};

pub use self::recovery::RecoveryFault;
use self::synced::Unstored;

mod recovery;
mod synced;

use cairn_consensus::{ValidatorIndex, machine::Verdict};
use cairn_order::Ordered;
use cairn_store::{
    BlockWithChanges, Store, StoreError, TipAndState,
    pool::{self, AllCores, Job},
};

/// The maximum number of executed blocks, and of fetched bodies, for one height. At most two
/// proposals per round are accepted, and few rounds fail.
const KEPT_MAX: usize = 8;

/// The number of positions by which a proposal may be ahead of this validator's log. The log may be
/// late here, but after a block whose `order_to` no log ever reaches, no other could follow.
const AHEAD_MAX: u64 = 10_000_000;

const UNLIMITED: &str = "the meter has no limit";

/// An entry of the log whose transactions were checked independently of the state. The result is
/// the same on every validator. Only [`prepare`] creates it.
#[derive(Clone, Debug)]
pub struct Prepared {
    position: Position,
    candidates: Vec<Candidate>,
    bytes: usize,
}

impl Prepared {
    /// The position in the log.
    pub fn position(&self) -> Position {
        self.position
    }

    /// An empty entry: the log has no further batches up to `position`.
    pub fn nothing(position: Position) -> Self {
        Self { position, candidates: Vec::new(), bytes: 0 }
    }

    /// The total size of its transactions.
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// Checks entries of the log: parses the transactions strictly, and verifies all signatures in a
/// batch. `known` returns a transaction that was checked before, by its exact bytes.
pub fn prepare(
    entries: &[Ordered],
    known: impl Fn(&[u8]) -> Option<Arc<Admitted>>,
) -> Vec<Prepared> {
    let bodies: Vec<_> = entries.iter().map(|entry| entry.batch.transactions.as_slice()).collect();
    let mut candidates = candidates(&bodies.concat(), known).into_iter();
    entries
        .iter()
        .map(|entry| {
            let transactions = &entry.batch.transactions;
            Prepared {
                position: entry.position,
                candidates: candidates.by_ref().take(transactions.len()).collect(),
                bytes: transactions.iter().map(|bytes| bytes.len()).sum(),
            }
        })
        .collect()
}

/// Why a decided block could not be stored.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The body is not available yet. Fetch it and try again.
    #[error("the body of block {0} is not here yet")]
    BodyMissing(BlockId),
    /// The result of executing a certified block differs from its header: the state or the program
    /// of this validator differs from that of two thirds of the validators. It must stop.
    #[error("STATE_DIVERGED: block {height} is certified, but {what}")]
    Diverged {
        /// The block.
        height: Height,
        /// The difference.
        what: String,
    },
    /// The sender of a certified block has erased data that the rules need. Fetch it from another peer.
    #[error("block {height} lacks data that no erasure can remove: {what}")]
    FalseErasure {
        /// The block.
        height: Height,
        /// The difference from its header.
        what: String,
    },
}

/// A block that was just stored.
#[derive(Clone, Debug)]
pub struct Stored {
    /// The block.
    pub block: Arc<Block>,
    /// The tip for the next block.
    pub tip: Tip,
    /// The ids of its transactions, as far as they are readable.
    pub ids: Vec<Option<TransactionId>>,
    /// Its transactions as they were executed, until the executor frees them.
    pub transactions: Weak<[Candidate]>,
    /// The federation for the next block.
    pub federation: FederationTip,
}

/// A block that was executed on the tip.
#[derive(Debug)]
struct Executed {
    candidates: Arc<[Candidate]>,
    decisions: Decisions,
    /// The federation after the block, and what the header must say about it.
    federation: FederationTip,
    link: Option<FederationLink>,
}

impl Executed {
    /// Whether the header says what executing the block gives.
    fn matches(&self, header: &Header) -> Result<(), HeaderFault> {
        block::check_outcomes(&AllCores, header, &self.candidates, &self.decisions.outcomes)?;
        if is_named(header, self.link.as_ref()) {
            Ok(())
        } else {
            Err(HeaderFault::Outcome("federation"))
        }
    }
}

/// An executed block that matches its header.
struct ValidBlock {
    candidates: Arc<[Candidate]>,
    federation: FederationTip,
    storable: Job<Storable>,
}

impl ValidBlock {
    fn decide(self, header: Header, certificate: Certificate) -> Decided {
        let federation = self.federation.decided(&header);
        let Storable { body, ids, mut changes, outcomes } = self.storable.wait();
        changes.state.end_block(header.id());
        let tip = Tip::after(&header, changes.state.root());
        let block = Arc::new(Block { header, body, outcomes, certificate });
        let transactions = Arc::downgrade(&self.candidates);
        let stored = Stored { block, tip, ids, transactions, federation };
        Decided { stored, changes, candidates: self.candidates }
    }
}

/// A decided block that is ready to be stored.
struct Decided {
    /// What the caller gets after the write.
    stored: Stored,
    changes: Changes,
    candidates: Arc<[Candidate]>,
}

/// The parts of a block that only storing it needs.
struct Storable {
    body: Body,
    ids: Vec<Option<TransactionId>>,
    changes: Changes,
    outcomes: Vec<Outcome>,
}

/// The block that is executed.
#[derive(Clone, Copy)]
enum Subject<'a> {
    /// This validator builds it.
    Own { now_ms: u64 },
    /// It has a header already.
    Given(&'a Header),
}

/// Executes blocks on the tip of a store.
pub struct Executor {
    store: Arc<dyn Store>,
    federation: FederationTip,
    electorate: Electorate,
    log: VecDeque<Prepared>,
    /// Blocks executed on the tip, oldest first.
    executed: VecDeque<(BlockId, ValidBlock)>,
    /// The transactions of the valid blocks on the direct path. None is dropped before the height is
    /// decided, because validators may be locked on it and no log has it.
    of_batches: BTreeMap<BlockId, Arc<[Candidate]>>,
    /// The bodies that the journal had at the start, for the same reason.
    journaled: BTreeMap<BlockId, Body>,
    /// Bodies from peers, oldest first.
    fetched: VecDeque<(BlockId, Body)>,
    /// The transactions of each block of the last write, until [`Executor::free_stored`].
    stored: VecDeque<Arc<[Candidate]>>,
    /// It is empty outside of [`Executor::commit_run`].
    unstored: Unstored,
}

impl std::fmt::Debug for Executor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Executor({} entries, {} executed)", self.log.len(), self.executed.len())
    }
}

impl Executor {
    /// An executor for the store of a chain. `federation` is that after the last block.
    ///
    /// From protocol 4 on, the store must have its past: see [`cairn_store::add_past`].
    pub fn new(store: Arc<dyn Store>, federation: FederationTip) -> Self {
        Self {
            store,
            electorate: federation.electorate(),
            federation,
            log: VecDeque::new(),
            executed: VecDeque::new(),
            of_batches: BTreeMap::new(),
            journaled: BTreeMap::new(),
            fetched: VecDeque::new(),
            stored: VecDeque::new(),
            unstored: Unstored::default(),
        }
    }

    /// Adds the next entries of the log. Entries that are already here or in a block are ignored.
    pub fn take(&mut self, entries: impl IntoIterator<Item = Prepared>) {
        let tip = self.store.tip().order;
        for entry in entries {
            if entry.position > self.end().max(tip) {
                self.log.push_back(entry);
            }
        }
    }

    /// The position up to which the log was taken.
    pub fn end(&self) -> Position {
        self.log.back().map_or_else(|| self.store.tip().order, Prepared::position)
    }

    /// The size of the transactions that are not in a block yet.
    pub fn bytes(&self) -> usize {
        self.log.iter().map(Prepared::bytes).sum()
    }

    /// The number of transactions that are not in a block yet.
    pub fn waiting(&self) -> usize {
        self.log.iter().map(|entry| entry.candidates.len()).sum()
    }

    /// Whether there are transactions for a block.
    pub fn has_work(&self) -> bool {
        self.log.iter().any(|entry| !entry.candidates.is_empty())
    }

    /// Creates the header for the next slice of the log: as many complete entries as fit in a block.
    /// `None` without transactions. `now_ms` is the time for the block.
    pub fn build_block(
        &mut self,
        proposer: ValidatorIndex,
        now_ms: u64,
    ) -> Result<Option<Header>, StoreError> {
        if !self.has_work() {
            return Ok(None);
        }
        let mut candidates = Vec::new();
        let mut bytes = 0;
        let mut to = None;
        for entry in &self.log {
            let count = candidates.len() + entry.candidates.len();
            bytes += entry.bytes;
            if count > BLOCK_TRANSACTIONS_MAX || bytes > BLOCK_BYTES_MAX {
                break;
            }
            candidates.extend_from_slice(&entry.candidates);
            to = Some(entry.position);
        }
        let to = to.expect("limits let at least one entry fit in a block");
        let tip = self.store.tip();
        let executed = self.execute(candidates, Subject::Own { now_ms })?;
        let link = executed.link.clone();
        let draft = HeaderDraft {
            tip: &tip,
            order_to: to,
            federation: link,
            proposer: proposer.peer(),
            now_ms,
        };
        let header = block::build_header(
            &AllCores,
            draft,
            &executed.candidates,
            &executed.decisions.outcomes,
        );
        self.keep(header.id(), executed);
        Ok(Some(header))
    }

    /// Creates the header for the transactions of some batches, of which the log has ordered `ordered`. In every
    /// protocol it does so only within the steps of a block.
    pub fn build_of(
        &mut self,
        (candidates, ordered): (Vec<Candidate>, u64),
        proposer: ValidatorIndex,
        now_ms: u64,
        extension: [u8; 16],
    ) -> Result<Result<Header, Overrun>, StoreError> {
        let tip = self.store.tip();
        let to = Position(tip.order.0.saturating_add(ordered));
        let meter = Meter::up_to(BLOCK_STEPS_MAX);
        let executed = match self.execute_within(candidates, Subject::Own { now_ms }, meter)? {
            Ok(executed) => executed,
            Err(overrun) => return Ok(Err(overrun)),
        };
        let link = executed.link.clone().map(|link| FederationLink { extension, ..link });
        let draft = HeaderDraft {
            tip: &tip,
            order_to: to,
            federation: link,
            proposer: proposer.peer(),
            now_ms,
        };
        let header = block::build_header(
            &AllCores,
            draft,
            &executed.candidates,
            &executed.decisions.outcomes,
        );
        self.of_batches.insert(header.id(), Arc::clone(&executed.candidates));
        self.keep(header.id(), executed);
        Ok(Ok(header))
    }

    /// Adds the transactions of the batches that a block is said to have. They are compared with its header
    /// when it is examined.
    pub fn offer_candidates(&mut self, id: BlockId, candidates: Vec<Candidate>) {
        self.of_batches.insert(id, candidates.into());
    }

    /// Adds the body of a block that was valid before a restart.
    pub fn restore_body(&mut self, id: BlockId, body: Body) {
        self.journaled.insert(id, body);
    }

    /// The header of the last block.
    pub fn last_header(&self) -> Result<Option<Header>, StoreError> {
        self.store.header(self.store.tip().height)
    }

    /// Checks a proposed header, first with the transactions of the log, then with a body from a
    /// peer. `now_ms` is compared with the time in the header; pass that time to skip the check.
    ///
    /// If executing the log's slice does not give what the header says, the log itself may be wrong:
    /// the verdict is [`Verdict::Missing`], so that the body is requested from the proposer.
    pub fn examine(&mut self, header: &Header, now_ms: u64) -> Result<Verdict, StoreError> {
        let id = header.id();
        let tip = self.store.tip();
        if let Err(fault) = block::follows(&tip, header, header.time_ms) {
            return Ok(Verdict::Invalid(fault.to_string()));
        }
        if is_recovery(header) {
            return Ok(Verdict::Invalid("members approve a recovery, by signing it".to_owned()));
        }
        if header.order_to.0 > self.end().0.saturating_add(AHEAD_MAX) {
            return Ok(Verdict::Invalid(
                "its order_to is far beyond the end of the log".to_owned(),
            ));
        }
        if block::follows(&tip, header, now_ms).is_err() {
            return Ok(Verdict::Untimely);
        }
        self.execute_as(id, header)
    }

    fn execute_as(&mut self, id: BlockId, header: &Header) -> Result<Verdict, StoreError> {
        if let Some(at) = self.executed.iter().position(|(block, _)| *block == id) {
            // Blocks that are examined repeatedly are kept longer than others.
            let again = self.executed.remove(at).expect("it is there");
            self.executed.push_back(again);
            return Ok(Verdict::Valid);
        }
        if let Some(candidates) = self.slice(header) {
            if let Ok(executed) = self.execute_proposed(candidates, header)? {
                self.keep(id, executed);
                return Ok(Verdict::Valid);
            }
            self.of_batches.remove(&id);
        }
        let fetched = || self.fetched.iter().find(|it| it.0 == id).map(|it| &it.1);
        let Some(body) = self.journaled.get(&id).or_else(fetched) else {
            return Ok(Verdict::Missing);
        };
        match self.execute_proposed(candidates(body, |_| None).into(), header)? {
            Ok(executed) => {
                if self.federation.rules().has_direct_path() {
                    self.of_batches.insert(id, Arc::clone(&executed.candidates));
                }
                self.keep(id, executed);
                Ok(Verdict::Valid)
            }
            Err(fault) => {
                // The body may be wrong, so it is dropped after this use.
                self.fetched.retain(|(block, _)| *block != id);
                Ok(Verdict::Mismatch(format!("{fault}, with the body that a peer has sent")))
            }
        }
    }

    /// Executes transactions that are said to be those of a proposed block. The inner error says why they get no vote.
    fn execute_proposed(
        &self,
        candidates: Arc<[Candidate]>,
        header: &Header,
    ) -> Result<Result<Executed, String>, StoreError> {
        let is_bounded = self.federation.rules().bounds_work() && !planted!(AnySteps);
        let meter = if is_bounded { Meter::up_to(BLOCK_STEPS_MAX) } else { Meter::unlimited() };
        let Ok(executed) = self.execute_within(candidates, Subject::Given(header), meter)? else {
            return Ok(Err(format!("the block takes more than {BLOCK_STEPS_MAX} steps")));
        };
        Ok(self.check(header, &executed).map(|()| executed).map_err(|fault| fault.to_string()))
    }

    fn check(&self, header: &Header, executed: &Executed) -> Result<(), HeaderFault> {
        if planted!(TrustOutcomes) {
            return Ok(());
        }
        executed.matches(header)
    }

    /// The transactions of a block's batches, or those between two positions, if the log has been taken
    /// that far.
    fn slice(&self, header: &Header) -> Option<Arc<[Candidate]>> {
        if self.federation.rules().has_direct_path() {
            return self.of_batches.get(&header.id()).cloned();
        }
        let inside = self.log.iter().take_while(|entry| entry.position <= header.order_to);
        (self.end() >= header.order_to)
            .then(|| inside.flat_map(|entry| entry.candidates.iter().cloned()).collect())
    }

    fn execute(
        &self,
        candidates: impl Into<Arc<[Candidate]>>,
        subject: Subject<'_>,
    ) -> Result<Executed, StoreError> {
        Ok(self.execute_within(candidates, subject, Meter::unlimited())?.expect(UNLIMITED))
    }

    fn execute_within(
        &self,
        candidates: impl Into<Arc<[Candidate]>>,
        subject: Subject<'_>,
        meter: Meter,
    ) -> Result<Result<Executed, Overrun>, StoreError> {
        let (Subject::Own { now_ms } | Subject::Given(&Header { time_ms: now_ms, .. })) = subject;
        let candidates = candidates.into();
        let decisions = match self.run(&candidates, now_ms, meter)? {
            Ok(decisions) => decisions,
            Err(overrun) => return Ok(Err(overrun)),
        };
        let height = self.tip().height.next();
        let (federation, link) = match subject {
            Subject::Given(header) if self.federation.is_kept_by(header) => {
                (self.federation.clone(), None)
            }
            _ => self
                .federation
                .after(height, execution::committed(&candidates, &decisions.outcomes)),
        };
        Ok(Ok(Executed { candidates, decisions, federation, link }))
    }

    fn run(
        &self,
        candidates: &[Candidate],
        now_ms: u64,
        meter: Meter,
    ) -> Result<Result<Decisions, Overrun>, StoreError> {
        let tip = self.tip();
        let read = |reads: &_| self.store.view(reads).map(|view| self.unstored.apply(view));
        execution::decide(read, &self.electorate, tip.next_time(now_ms), candidates, meter)
    }

    /// The block on which the next one is executed.
    fn tip(&self) -> Tip {
        match &self.unstored.last {
            Some(last) => last.tip.clone(),
            None => self.store.tip(),
        }
    }

    /// That block, and the hash of the state after it.
    fn tip_and_state(&self) -> TipAndState {
        self.unstored.last.clone().unwrap_or_else(|| self.store.tip_and_state())
    }

    /// Starts the rest of the work on a valid block. It reads nothing more from the store, and changes nothing.
    fn accept(&self, executed: Executed) -> ValidBlock {
        let Executed { candidates, decisions, federation, link: _ } = executed;
        let transactions = Arc::clone(&candidates);
        let state = self.tip_and_state().state;
        let storable = Job::start(candidates.len(), move || Storable {
            body: transactions.iter().map(|one| Arc::clone(one.bytes())).collect(),
            ids: transactions.iter().map(id_of).collect(),
            changes: decisions.changes(&AllCores, &transactions, state),
            outcomes: decisions.outcomes,
        });
        ValidBlock { candidates, federation, storable }
    }

    fn keep(&mut self, id: BlockId, executed: Executed) {
        if self.executed.len() == KEPT_MAX {
            self.executed.pop_front();
        }
        self.executed.push_back((id, self.accept(executed)));
    }

    fn executed(&self, id: &BlockId) -> Option<&ValidBlock> {
        self.executed.iter().find(|(block, _)| block == id).map(|(_, executed)| executed)
    }

    /// Adds a body that a peer has for a block. It is verified when the block is
    /// examined. A newer one replaces it.
    pub fn offer_body(&mut self, id: BlockId, body: Body) {
        self.fetched.retain(|(block, _)| *block != id);
        if self.fetched.len() == KEPT_MAX {
            self.fetched.pop_front();
        }
        self.fetched.push_back((id, body));
    }

    /// The body of a proposed block or of the tip, for a peer that lacks it.
    pub fn body_of(&self, id: &BlockId) -> Result<Option<Body>, StoreError> {
        if let Some(ValidBlock { candidates, .. }) = self.executed(id) {
            return Ok(Some(candidates.iter().map(|one| Arc::clone(one.bytes())).collect()));
        }
        let tip = self.store.tip();
        if tip.block != *id {
            return Ok(None);
        }
        // No voter takes an erased transaction.
        let whole = self.store.block(tip.height)?.filter(|block| block.marks().next().is_none());
        Ok(whole.map(|block| block.body.clone()))
    }

    /// Stores the decided block as it was executed for the vote. After a restart, it may have to be
    /// executed first, with the transactions of the log or a fetched body.
    pub fn commit(
        &mut self,
        header: &Header,
        certificate: Certificate,
    ) -> Result<Stored, CommitError> {
        let id = header.id();
        match self.execute_as(id, header)? {
            Verdict::Valid => {}
            // A wrong body does not mean that the block is wrong. If the state of this validator is
            // wrong, the certified block from a peer will show it.
            Verdict::Missing | Verdict::Mismatch(_) | Verdict::Invalid(_) | Verdict::Untimely => {
                return Err(CommitError::BodyMissing(id));
            }
        }
        let at = self.executed.iter().position(|(block, _)| *block == id);
        let (_, executed) =
            at.and_then(|at| self.executed.remove(at)).expect("a valid block was executed");
        Ok(self.store_all(vec![executed.decide(header.clone(), certificate)])?.remove(0))
    }

    /// Frees the transactions of one stored block on another thread, the oldest first. Call it when the mempool and
    /// the batches have dropped them.
    pub(crate) fn free_stored(&mut self) {
        if let Some(candidates) = self.stored.pop_front() {
            pool::free(candidates.len(), candidates);
        }
    }

    /// Whether a federation differs from that after the last stored block.
    fn is_changed(&self, federation: &FederationTip) -> bool {
        !Arc::ptr_eq(federation.record(), self.federation.record())
    }

    /// Stores one or more blocks.
    fn store_all(&mut self, run: Vec<Decided>) -> Result<Vec<Stored>, CommitError> {
        let mut blocks = Vec::with_capacity(run.len());
        let mut all = Vec::with_capacity(run.len());
        self.stored.clear();
        for Decided { stored, changes, candidates } in run {
            blocks.push(BlockWithChanges { block: Arc::clone(&stored.block), changes });
            all.push(stored);
            self.stored.push_back(candidates);
        }
        self.store.commit_all(&blocks)?;
        self.executed.clear();
        self.of_batches.clear();
        self.journaled.clear();
        self.fetched.clear();
        let Stored { tip, federation, .. } = all.last().expect("a run has a block");
        while self.log.front().is_some_and(|entry| entry.position <= tip.order) {
            self.log.pop_front();
        }
        pool::free(blocks.iter().map(|stored| stored.changes.created.len()).sum(), blocks);
        if self.is_changed(federation) {
            self.electorate = federation.electorate();
            self.federation = federation.clone();
        }
        Ok(all)
    }
}

fn id_of(candidate: &Candidate) -> Option<TransactionId> {
    match candidate {
        Candidate::Admitted(transaction) => Some(transaction.id()),
        Candidate::Refused { claimed_id, .. } => *claimed_id,
    }
}

#[cfg(test)]
mod tests;
