//! Fetches certified blocks, executes them like a validator, and stores them.
//!
//! It does not ask through `cairn_chain::fetch`, which names a source by its place among today's validators: an
//! observer that is behind must also ask addresses whose election it has not reached.

use std::{sync::Arc, time::Duration};

use cairn_chain::{
    executor::{CommitError, Executor, RecoveryFault, StoredBlock},
    fatal::Fatal,
    requests::decode_blocks,
};
use cairn_ledger::{block::Block, chain::check_next, execution::Outcome, recovery::is_recovery};
use cairn_store::Store;
use cairn_telemetry::{metrics::value_of, traces::DecisionTimes};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::{
    task::{block_in_place, yield_now},
    time::sleep,
};

use crate::{
    LOG_TARGET, LocalLedger, Upstream,
    turns::{Turns, Undelivered},
    upstream::ANSWER_WITHIN,
    wire::Request,
};

/// The interval at which a hedged request is considered while a block is known to be missing.
const POLL_WHILE_BEHIND: Duration = Duration::from_millis(10);

/// The interval at which a further request is considered while no block is known to be missing.
const POLL_WHILE_CURRENT: Duration = Duration::from_millis(250);

/// Extends the observer's store with the blocks of its sources.
pub struct Cursor {
    upstream: Arc<Upstream>,
    store: Arc<dyn Store>,
    executor: Executor,
    turns: Turns,
}

/// The next blocks of the chain, with verified certificates.
struct FetchedBlocks {
    /// The source that has sent them.
    address: String,
    blocks: Vec<Block>,
}

/// The result of one write.
struct Committed {
    blocks: usize,
    /// Whether the last of them begins an epoch.
    begins_epoch: bool,
}

impl Cursor {
    /// `store` is that of the upstream's ledger, and waits while its backend is unreachable.
    pub fn new(upstream: Arc<Upstream>, store: Arc<dyn Store>) -> Self {
        let executor = Executor::new(Arc::clone(&store), upstream.ledger.query.history().tip());
        Self { upstream, store, executor, turns: Turns::default() }
    }

    /// Stores blocks up to one that begins an epoch, whose protocol the caller must check.
    ///
    /// # Errors
    /// When the store fails, or a certified block contradicts the state or the trust file.
    pub async fn follow_epoch(&mut self) -> Result<(), Fatal> {
        loop {
            let FetchedBlocks { address, blocks } = self.fetch().await;
            let mut rest = &blocks[..];
            while let [first, following @ ..] = rest {
                self.upstream.ledger.query.history().check_trusted(&first.header)?;
                match block_in_place(|| self.commit(first, following)) {
                    Ok(Committed { begins_epoch: true, .. }) => return Ok(()),
                    Ok(Committed { blocks, .. }) => rest = &rest[blocks..],
                    Err(lie @ CommitError::FalseErasure { .. }) => {
                        if let Some(source) =
                            self.upstream.sources.lock().by_address.get_mut(&address)
                        {
                            source.note_lie(lie.to_string(), self.upstream.now());
                        }
                        break;
                    }
                    Err(error) => return Err(error.into()),
                }
                // The task can be aborted between two writes.
                yield_now().await;
            }
        }
    }

    /// Asks the sources in turn until one sends the next block.
    async fn fetch(&mut self) -> FetchedBlocks {
        let upstream = &*Arc::clone(&self.upstream);
        let max_blocks = Turns::blocks_per_turn(&upstream.sources.lock());
        let request = &Request::Blocks { from: upstream.ledger.query.height().next(), max_blocks };
        let mut answers = FuturesUnordered::new();
        loop {
            let poll_after = {
                let sources = upstream.sources.lock();
                if let Some(address) = self.turns.choose_source(&sources, upstream.now()) {
                    answers.push(async move {
                        (upstream.ask(&address, request, ANSWER_WITHIN).await, address)
                    });
                }
                let is_behind = sources.best_height() > sources.height();
                if is_behind { POLL_WHILE_BEHIND } else { POLL_WHILE_CURRENT }
            };
            let (answer, address) = tokio::select! {
                biased;
                Some(answer) = answers.next() => answer,
                () = upstream.source_ahead.notified() => continue,
                () = sleep(poll_after) => continue,
            };
            let now = upstream.now();
            let blocks = match answer {
                Err(error) => Err(Undelivered::Failed(error.to_string())),
                Ok(bytes) if bytes.is_empty() => Err(Undelivered::NoBlock),
                Ok(bytes) => block_in_place(|| self.verify(&bytes)),
            };
            let sources = &mut upstream.sources.lock();
            match blocks {
                Ok(blocks) => {
                    self.turns.note_delivery(sources, &address, blocks.len() as u64, now);
                    return FetchedBlocks { address, blocks };
                }
                Err(failure) => self.turns.note_failure(sources, &address, failure, now),
            }
        }
    }

    /// Verifies the blocks of an answer, as far as the current validators vote on them. Returns at least one.
    fn verify(&self, answer: &[u8]) -> Result<Vec<Block>, Undelivered> {
        let query = &self.upstream.ledger.query;
        let history = query.history();
        let tip = query.tip();
        let mut parent = tip.reference();
        let mut verified = Vec::new();
        let Ok(blocks) = decode_blocks(answer, history.epoch().set.founders()) else {
            let first = tip.height.next();
            let why =
                format!("its blocks from {first} on are malformed, or differ from their headers");
            return Err(Undelivered::Lie(why));
        };
        for block in blocks {
            let header = &block.header;
            let height = parent.height.next();
            check_next(parent, &block, history.at(height))
                .map_err(|fault| Undelivered::Lie(format!("its block {height}: {fault}")))?;
            if is_recovery(header) {
                // Signatures alone do not make a recovery valid. Its further check needs its parent in the store.
                if !verified.is_empty() {
                    break;
                }
                let checked = self.executor.check_recovery(&block);
                checked.map_err(|fault| match fault {
                    RecoveryFault::Store(error) => Undelivered::Failed(error.to_string()),
                    fault => Undelivered::Lie(format!("its recovery at height {height}: {fault}")),
                })?;
            }
            let is_last = header.changes_federation() || is_recovery(header);
            parent = header.reference();
            verified.push(block);
            if is_last {
                break;
            }
        }
        Ok(verified)
    }

    /// Stores a block, and in the same write some of the following ones.
    fn commit(&mut self, first: &Block, following: &[Block]) -> Result<Committed, CommitError> {
        let LocalLedger { query, mempool, .. } = &self.upstream.ledger;
        let history = query.history();
        let has_pending = mempool.pending_count() > 0;
        // With an empty mempool, hashing each transaction would find nothing.
        let find_admitted =
            |bytes: &[u8]| if has_pending { mempool.find_admitted(bytes) } else { None };
        let trusted =
            following.iter().take_while(|block| history.check_trusted(&block.header).is_ok());
        let run = self.executor.commit_run(first, trusted, find_admitted)?;
        let mut committed = Committed { blocks: run.len(), begins_epoch: false };
        for stored in run {
            committed.begins_epoch = self.publish(stored)?;
        }
        Ok(committed)
    }

    /// Applies a stored block to the history, the sources, the mempool and the metrics. Returns whether it begins an
    /// epoch.
    fn publish(&mut self, stored: StoredBlock) -> Result<bool, CommitError> {
        let StoredBlock { block, tip, ids, federation, .. } = stored;
        let LocalLedger { query, mempool, .. } = &self.upstream.ledger;
        let history = query.history();
        let mut begins_epoch = false;
        if federation.changed() == tip.height {
            history.keep(&block, &federation);
            begins_epoch = is_recovery(&block.header)
                || !federation.record().has_members_of(history.tip().record());
            if !begins_epoch {
                history.set_tip(federation.clone());
            }
        }
        if begins_epoch {
            query.set_history(Arc::new(history.followed(&*self.store)?));
            self.executor = Executor::new(Arc::clone(&self.store), query.history().tip());
            let names: Vec<_> =
                federation.set().validators().iter().map(|validator| &*validator.name).collect();
            tracing::info!(target: LOG_TARGET, from = tip.height.next().0, protocol = federation.protocol(), validators = names.join(", "), "the federation has changed");
        }
        self.upstream.sources.lock().note_stored(tip.block, federation.set(), self.upstream.now());
        mempool.apply_block(&block, &ids, &DecisionTimes::default());
        self.update_metrics(&block);
        Ok(begins_epoch)
    }

    fn update_metrics(&self, Block { header, outcomes, .. }: &Block) {
        let metrics = &self.upstream.ledger.metrics;
        metrics.height.set(value_of(header.height.0));
        metrics.sync_blocks.inc();
        metrics.block_transactions.observe(f64::from(header.transactions));
        metrics.committed.inc_by(u64::from(header.committed));
        for outcome in outcomes {
            if let Outcome::Refused(recorded) = outcome {
                metrics.refused.with_label_values(&[recorded.code()]).inc();
            }
        }
    }
}
