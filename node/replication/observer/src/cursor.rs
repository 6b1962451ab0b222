//! Fetches certified blocks, executes them like a validator, and stores them.
//!
//! It does not ask through `cairn_chain::fetch`, which names a source by its place among today's validators: an
//! observer that is behind must also ask addresses whose election it has not reached.

use std::{sync::Arc, time::Duration};

use cairn_chain::{
    executor::{CommitError, Executor, RecoveryFault, Stored},
    shell::{Fatal, decode_blocks},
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

/// The interval at which hedged requests are considered: while a block is known to be missing, and otherwise.
const LOOK_WHILE_BEHIND: Duration = Duration::from_millis(10);
const LOOK: Duration = Duration::from_millis(250);

/// Follows the chain.
pub struct Cursor {
    upstream: Arc<Upstream>,
    store: Arc<dyn Store>,
    executor: Executor,
    turns: Turns,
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
            let (address, blocks) = self.fetch().await;
            let mut rest = &blocks[..];
            while let [first, following @ ..] = rest {
                self.upstream.ledger.query.history().check_trusted(&first.header)?;
                match block_in_place(|| self.commit(first, following)) {
                    Ok(Committed { begins_epoch: true, .. }) => return Ok(()),
                    Ok(Committed { blocks, .. }) => rest = &rest[blocks..],
                    Err(lie @ CommitError::FalseErasure { .. }) => {
                        if let Some(source) = self.upstream.sources.lock().all.get_mut(&address) {
                            source.lied(lie.to_string(), self.upstream.now());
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

    /// A source, and its next blocks with verified certificates.
    async fn fetch(&mut self) -> (String, Vec<Block>) {
        let upstream = &*Arc::clone(&self.upstream);
        let most = Turns::blocks_per_turn(&upstream.sources.lock());
        let request = &Request::Blocks { from: upstream.ledger.query.height().next(), most };
        let mut answers = FuturesUnordered::new();
        loop {
            let look = {
                let sources = upstream.sources.lock();
                if let Some(address) = self.turns.next(&sources, upstream.now()) {
                    answers.push(async move {
                        (upstream.ask(&address, request, ANSWER_WITHIN).await, address)
                    });
                }
                if sources.best_height() > sources.height() { LOOK_WHILE_BEHIND } else { LOOK }
            };
            let (answer, address) = tokio::select! {
                biased;
                Some(answer) = answers.next() => answer,
                () = upstream.ahead.notified() => continue,
                () = sleep(look) => continue,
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
                    self.turns.delivered(sources, (&address, blocks.len() as u64), now);
                    return (address, blocks);
                }
                Err(why) => self.turns.failed(sources, (&address, why), now),
            }
        }
    }

    /// The blocks of an answer, as far as the current validators vote on them. At least one.
    fn verify(&self, answer: &[u8]) -> Result<Vec<Block>, Undelivered> {
        let query = &self.upstream.ledger.query;
        let history = query.history();
        let tip = query.tip();
        let height = tip.height.next();
        let mut parent = tip.reference();
        let mut verified = Vec::new();
        let blocks = decode_blocks(answer, history.epoch().set.founders());
        let malformed =
            format!("its blocks from {height} on are malformed, or differ from their headers");
        for block in blocks.map_err(|_| Undelivered::Lie(malformed))? {
            let header = &block.header;
            let height = parent.height.next();
            check_next(parent, &block, history.at(height))
                .map_err(|fault| Undelivered::Lie(format!("its block {height}: {fault}")))?;
            // The signatures of a recovery alone do not make it valid. It is checked on the tip.
            if is_recovery(header) && !verified.is_empty() {
                break;
            } else if is_recovery(header) {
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
        let known = |bytes: &[u8]| has_pending.then(|| mempool.find_admitted(bytes)).flatten();
        let trusted = following.iter().take_while(|it| history.check_trusted(&it.header).is_ok());
        let run = self.executor.commit_run(first, trusted, known)?;
        let mut committed = Committed { blocks: run.len(), begins_epoch: false };
        for stored in run {
            committed.begins_epoch = self.announce(stored)?;
        }
        Ok(committed)
    }

    /// Returns whether the block begins an epoch.
    fn announce(&mut self, stored: Stored) -> Result<bool, CommitError> {
        let Stored { block, tip, ids, federation, .. } = stored;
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
            let names: Vec<_> = federation.set().validators().iter().map(|it| &*it.name).collect();
            tracing::info!(target: LOG_TARGET, from = tip.height.next().0, protocol = federation.protocol(), validators = names.join(", "), "the federation has changed");
        }
        self.upstream.sources.lock().stored(tip.block, federation.set(), self.upstream.now());
        mempool.apply_block(&block, &ids, &DecisionTimes::default());
        self.count(&block);
        Ok(begins_epoch)
    }

    fn count(&self, Block { header, outcomes, .. }: &Block) {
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
