//! Keeps a validator from signing while its backup has decided blocks that it lacks.
//!
//! An older copy of a data directory has the consensus key, and a journal that lacks the later signatures. Peers
//! normally know them (`cairn_chain::identity`). A lone validator has no peer, and the peers may be old copies too.
//! Then only `retention.backup` shows that the next heights are decided.
//!
//! | the backup | the validator |
//! |---|---|
//! | ends with one of its blocks, is empty, or is of another chain | signs |
//! | has later blocks | takes them from its peers, or else from the backup, and then signs |
//! | has later blocks, and lacks the next one | signs nothing until it has them |
//! | lists later blocks that cannot be read | the same, unless the others are a quorum without it |
//! | has another decided block at one of its heights | signs nothing in this epoch, unless a recovery chose its branch |
//! | cannot be read, or claims blocks without a valid certificate | signs after [`RESULT_WITHIN`], and compares again |
//!
//! Later blocks are [remembered](missing), so they count also if the backup is gone at the next start.
//!
//! Only a voter compares. A restored directory has no registered key, so a restore to an earlier block stays there,
//! and the recovery that follows it abandons the backup's later blocks.
//!
//! The chain verifies and executes each block of the backup like one from a peer.

mod comparison;
mod missing;

use std::{pin::pin, sync::Arc, time::Duration};

use cairn_api::NodeStatus;
use cairn_api_types::attention::BACKUP_CONFLICT;
use cairn_base::{backoff::Backoff, clock::Stopwatch};
use cairn_chain::{role::Role, runtime::ChainHandle};
use cairn_history::History;
use cairn_ledger::{ids::Height, planted};
use cairn_pruning::Pruner;
use cairn_query::Query;
use tokio::{
    sync::watch,
    task::AbortHandle,
    time::{sleep, timeout},
};

use self::{
    comparison::{BackupEnd, Comparison, Evidence, Inconclusive, LaterBlocks},
    missing::MissingBlocks,
};
use crate::{LOG_TARGET, config::Config, epoch::Node, start::OpenedNode};

/// How long the first epoch waits for the manifest, so that an ordinary start signs and serves from its first moment.
const MANIFEST_WITHIN: Duration = Duration::from_secs(1);

/// How long a validator without evidence waits for a result. An outage of the backup, or a lie in it, costs each start
/// this time.
const RESULT_WITHIN: Duration = Duration::from_secs(30);

/// The least time that a comparison gets, so that the last one before the end of [`RESULT_WITHIN`] has a result.
const ATTEMPT_MIN: Duration = Duration::from_secs(5);

/// The interval at which the pruner's last manifest is looked at, and the first pause after a failure.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The longest pause after a failure. Each attempt may download files.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// A validator with peers takes blocks from the backup after so long without a new block.
const PEERS_FIRST: Duration = Duration::from_secs(3);

/// The same while its peers are known to be ahead. They may offer a snapshot, which is quicker than the backup.
const PEERS_AHEAD_FIRST: Duration = Duration::from_secs(45);

/// The time limit for executing and storing one block.
const STORED_WITHIN: Duration = Duration::from_secs(30);

/// How a validator stands to its backup. It signs and serves only while that is [`Self::Clear`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupStanding {
    /// Nothing shows that it lacks blocks.
    Clear,
    /// It waits for the result of a comparison.
    Unchecked,
    /// It fetches the backup's later blocks.
    Behind,
    /// The backup has later blocks, and does not give the one at this height.
    Lacks(Height),
    /// The backup has another decided block at this height.
    Forked(Height),
    /// The backup has a recovery in place of the block at this height.
    Abandoned(Height),
}

impl BackupStanding {
    /// A process that starts without a vote gets one only by a block that is decided later.
    pub(crate) fn at_start(config: &Config, role: Option<Role>) -> Self {
        let is_voter = matches!(role, Some(Role::Voter(..)));
        if is_voter && config.pruning_backup().is_some() { Self::Unchecked } else { Self::Clear }
    }

    /// Whether the backup has shown decided blocks that the validator lacks.
    pub(crate) fn has_evidence(self) -> bool {
        !matches!(self, Self::Clear | Self::Unchecked)
    }

    /// Why the validator neither signs nor serves, with the remedy. Clients see the text.
    pub(crate) fn reason(self) -> Option<String> {
        Some(match self {
            Self::Clear => return None,
            Self::Unchecked => "it compares its blocks with its backup".to_owned(),
            Self::Behind => "its backup has later blocks, which it fetches first".to_owned(),
            Self::Lacks(height) => format!(
                "{BACKUP_CONFLICT}: block {height} is damaged or out of reach there; start a validator that has it, or repair the backup, and this one continues by itself"
            ),
            Self::Forked(height) => format!(
                "{BACKUP_CONFLICT}: height {height} is decided twice, as after an older copy of a data directory was put back; keep both branches, and let the members choose one"
            ),
            Self::Abandoned(height) => format!(
                "{BACKUP_CONFLICT}: a recovery has abandoned the blocks here from height {height} on; save them with `cairn export`, and restore the backup"
            ),
        })
    }
}

/// What a validator that does not run would find at its start.
pub(crate) async fn examine(config: &Config, node: &OpenedNode) -> BackupStanding {
    let Some(place) = config.pruning_backup() else { return BackupStanding::Clear };
    let store = Arc::clone(&node.store);
    let comparison = Comparison::new(place, &node.genesis, store, Arc::clone(&node.history));
    let missing = MissingBlocks::read(&config.data, &node.history);
    let tip = node.store.tip().height;
    let lacks_next = BackupStanding::Lacks(tip.next());
    match timeout(RESULT_WITHIN, comparison.compare()).await {
        Ok(Ok(Evidence::Later(later))) if later.has_next => BackupStanding::Behind,
        Ok(Ok(Evidence::Later(_)) | Err(Inconclusive::Listed { .. })) => lacks_next,
        Ok(Ok(Evidence::Nothing)) if tip < missing.proven() => lacks_next,
        Ok(Err(_)) | Err(_) if tip < missing.last() => lacks_next,
        Ok(Ok(Evidence::Forked(height))) => BackupStanding::Forked(height),
        Ok(Ok(Evidence::Abandoned(height))) => BackupStanding::Abandoned(height),
        Ok(Ok(Evidence::Nothing) | Err(_)) | Err(_) => BackupStanding::Clear,
    }
}

/// The comparisons of one epoch, before its chain has started.
pub(crate) struct BackupCheck {
    comparison: Comparison,
    missing: MissingBlocks,
    pruner: Arc<Pruner>,
    query: Arc<Query>,
    /// It outlives the epoch.
    standing: watch::Sender<BackupStanding>,
}

impl BackupCheck {
    /// Sets the standing with which the chain of an epoch starts. `None` if that epoch compares nothing.
    pub(crate) async fn begin(
        node: &Node,
        history: &Arc<History>,
        role: Role,
        standing: &watch::Sender<BackupStanding>,
    ) -> Option<Self> {
        let place = node.config.pruning_backup()?;
        if planted!(SignsBehindItsBackup) {
            standing.send_replace(BackupStanding::Clear);
            return None;
        }
        let store = Arc::clone(&node.store);
        let comparison = Comparison::new(place, &node.genesis, store, Arc::clone(history));
        let is_clear = *standing.borrow() == BackupStanding::Clear;
        let missing = MissingBlocks::read(&node.config.data, history);
        if !is_clear {
            // Evidence counts only with the validators that have verified it, so each epoch finds it anew.
            let end = timeout(MANIFEST_WITHIN, comparison.read_unknown_end()).await;
            standing.send_replace(match end {
                _ if node.store.tip().height < missing.last() => BackupStanding::Unchecked,
                Ok(Ok(None) | Err(Inconclusive::NoBackup)) => BackupStanding::Clear,
                _ => BackupStanding::Unchecked,
            });
        } else if !matches!(role, Role::Voter(..)) {
            return None;
        }
        let pruner = Arc::clone(&node.pruner);
        Some(Self {
            comparison,
            missing,
            pruner,
            query: Arc::clone(&node.query),
            standing: standing.clone(),
        })
    }

    /// Starts the task, which runs until the epoch aborts it.
    pub(crate) fn start(
        self,
        chain: ChainHandle,
        status: watch::Receiver<NodeStatus>,
    ) -> AbortHandle {
        let task = CheckTask {
            check: self,
            chain,
            status,
            unchecked_since: Stopwatch::start(),
            logged: None,
        };
        tokio::spawn(task.run()).abort_handle()
    }
}

struct CheckTask {
    check: BackupCheck,
    chain: ChainHandle,
    status: watch::Receiver<NodeStatus>,
    /// Counts while the standing is [`BackupStanding::Unchecked`].
    unchecked_since: Stopwatch,
    /// The last failure that was logged.
    logged: Option<String>,
}

impl CheckTask {
    async fn run(mut self) {
        let mut backoff = Backoff::new(POLL_INTERVAL, RETRY_MAX);
        let mut judged = None;
        if self.tip() < self.proven() {
            self.chain.withhold_key(self.proven());
        }
        loop {
            let end = self.wait_for_cause(judged).await;
            let result = match self.compare().await {
                Err(Inconclusive::NoBackup) if self.tip() >= self.check.missing.last() => {
                    Ok(Evidence::Nothing)
                }
                result => result,
            };
            let failure = match result {
                Ok(Evidence::Forked(height)) => return self.halt(BackupStanding::Forked(height)),
                Ok(Evidence::Abandoned(height)) => {
                    return self.halt(BackupStanding::Abandoned(height));
                }
                Ok(Evidence::Later(later)) => self.catch_up(later).await.err(),
                Ok(Evidence::Nothing) if self.tip() < self.proven() => {
                    Some(Inconclusive::Unreadable("it has become shorter".to_owned()))
                }
                Ok(Evidence::Nothing) => {
                    judged = end;
                    self.check.missing.set_listed(Height(0));
                    self.release();
                    None
                }
                Err(why) => Some(why),
            };
            match failure {
                Some(why) => self.pause_after(&why, backoff.next_pause()).await,
                None => backoff.reset(),
            }
        }
    }

    /// Returns at once unless the standing is clear. Otherwise it waits until the backup ends with a block that the
    /// store lacks and that is not `judged` already, and returns that end.
    async fn wait_for_cause(&self, judged: Option<BackupEnd>) -> Option<BackupEnd> {
        while self.standing() == BackupStanding::Clear {
            sleep(POLL_INTERVAL).await;
            let manifest = self.check.pruner.backup_manifest();
            let end =
                manifest.and_then(|manifest| self.check.comparison.unknown_end(&manifest.head()));
            if end.is_some() && end != judged {
                return end;
            }
        }
        None
    }

    /// Releases the key meanwhile, if the result of an unchecked validator is overdue.
    async fn compare(&self) -> Result<Evidence, Inconclusive> {
        let mut comparing = pin!(self.check.comparison.compare());
        if self.standing() == BackupStanding::Unchecked && self.tip() >= self.check.missing.last() {
            let left = RESULT_WITHIN.saturating_sub(self.unchecked_since.elapsed());
            if let Ok(result) = timeout(left.max(ATTEMPT_MIN), &mut comparing).await {
                return result;
            }
            self.release_unchecked();
        }
        comparing.await
    }

    /// Withholds the key, and returns when the store has the later blocks.
    async fn catch_up(&mut self, later: LaterBlocks) -> Result<(), Inconclusive> {
        self.check.missing.raise_proven(later.proven);
        self.chain.withhold_key(self.proven());
        if later.has_next || !matches!(self.standing(), BackupStanding::Lacks(_)) {
            self.check.standing.send_replace(BackupStanding::Behind);
        }
        self.wait_for_peers(self.proven()).await;
        let first = self.tip().next();
        if first <= later.claimed {
            self.take_blocks(first, later.claimed).await?;
        }
        self.set_unchecked();
        Ok(())
    }

    /// Waits while peers may bring the blocks up to `last`.
    async fn wait_for_peers(&self, last: Height) {
        if self.check.comparison.history.epoch().set.validators().len() == 1 {
            return;
        }
        let mut tip = self.tip();
        let mut unchanged = Stopwatch::start();
        while !self.check.query.reaches(last, POLL_INTERVAL).await {
            if self.tip() > tip {
                tip = self.tip();
                unchanged = Stopwatch::start();
            }
            let are_ahead = self.status.borrow().best_peer > tip.0;
            if unchanged.elapsed() >= if are_ahead { PEERS_AHEAD_FIRST } else { PEERS_FIRST } {
                return;
            }
        }
    }

    async fn take_blocks(&mut self, first: Height, last: Height) -> Result<(), Inconclusive> {
        let mut blocks = self.check.comparison.blocks(first, last);
        for height in (first.0..=last.0).map(Height) {
            let block = blocks.next().await?;
            self.check.comparison.verify(&block)?;
            if height == first {
                tracing::warn!(target: LOG_TARGET, height = height.0, "takes later blocks from its backup");
            }
            if height > self.proven() {
                self.check.missing.raise_proven(height);
                self.chain.withhold_key(height);
            }
            self.chain.offer_block(block);
            if !self.check.query.reaches(height, STORED_WITHIN).await {
                return Err(Inconclusive::Unproven(height));
            }
        }
        Ok(())
    }

    /// Reports a failure, and waits for the next attempt. Peers that bring the proven blocks end the wait.
    async fn pause_after(&mut self, failure: &Inconclusive, pause: Duration) {
        let why = failure.to_string();
        if self.logged.replace(why.clone()).as_ref() != Some(&why) {
            tracing::warn!(target: LOG_TARGET, why, "the backup cannot be compared with the blocks here");
        }
        let tip = self.tip();
        if let Inconclusive::Listed { last, .. } = failure {
            self.check.missing.set_listed(*last);
        }
        // A validator that signs already is no old copy. Nor does a vote make a fork that the others can do without.
        let may_fork = self.standing() != BackupStanding::Clear && !self.status.borrow().quorum;
        if tip < self.proven() || (tip < self.check.missing.listed() && may_fork) {
            self.check.standing.send_replace(BackupStanding::Lacks(tip.next()));
            self.check.query.reaches(tip.next(), pause).await;
            return;
        }
        match self.standing() {
            BackupStanding::Clear => return sleep(pause).await,
            BackupStanding::Unchecked => {}
            _ => self.set_unchecked(),
        }
        let left = RESULT_WITHIN.saturating_sub(self.unchecked_since.elapsed());
        if left.is_zero() {
            return self.release_unchecked();
        }
        sleep(pause.min(left)).await;
    }

    /// Ends the signing for the rest of the epoch.
    fn halt(&self, standing: BackupStanding) {
        self.chain.withhold_key(Height(u64::MAX));
        self.check.standing.send_replace(standing);
        let why = standing.reason().unwrap_or_default();
        tracing::error!(target: LOG_TARGET, why, "the backup is on another branch: signs nothing more");
    }

    fn set_unchecked(&mut self) {
        self.unchecked_since = Stopwatch::start();
        self.check.standing.send_replace(BackupStanding::Unchecked);
    }

    fn release_unchecked(&self) {
        tracing::warn!(target: LOG_TARGET, "signs without a comparison with its backup");
        self.release();
    }

    fn release(&self) {
        if self.check.standing.send_replace(BackupStanding::Clear) != BackupStanding::Clear {
            self.chain.release_key();
        }
    }

    fn standing(&self) -> BackupStanding {
        *self.check.standing.borrow()
    }

    fn proven(&self) -> Height {
        self.check.missing.proven()
    }

    fn tip(&self) -> Height {
        self.check.comparison.store.tip().height
    }
}
