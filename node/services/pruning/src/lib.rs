//! Decides which old blocks a node drops.
//!
//! [`Retention`] says which blocks the node wants to drop. It may drop a block only if copies remain: in a verified
//! backup, or on validators that do not prune and have more than a third of the voting power. The node asks these
//! validators before every step, and first announces that it prunes. So two validators never rely on each other.
//!
//! The node keeps asking afterwards, and reports when the copies of its pruned blocks have become too few.

mod backup;
mod copies;
mod progress;
mod settings;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use cairn_api_types::{HistoryHolders, PruningStatus};
use cairn_archive::backup::{describe_damage, unreadable_by};
use cairn_base::clock::Stopwatch;
use cairn_chain::requests::StoredRange;
use cairn_history::History;
use cairn_ledger::{
    ids::{BlockId, ChainId, Height, Peer},
    planted,
};
use cairn_store::{Store, StoreError};
use cairn_telemetry::metrics::{Metrics, value_of};
use parking_lot::Mutex;

pub use self::settings::{BackupSource, Retention, RetentionSection};
use self::{backup::BackupWatch, copies::OtherCopies, progress::Progress};

const LOG_TARGET: &str = "cairn_node::pruning";

/// The number of last blocks that always stay. Peers that restart look for their signatures in them.
pub const KEPT_BLOCKS: u64 = 16;

/// The least time between two steps, each of which may write a snapshot.
const STEP_EVERY: Duration = Duration::from_secs(5);

/// A start waits for its first round at most so long, because a node in trouble may have none.
const FIRST_ROUND_WITHIN: Duration = Duration::from_secs(5);

/// Peers that have a damaged block send it within seconds, also after a restart of all.
const REPAIRED_WITHIN: Duration = Duration::from_secs(30);

/// What to do about a node that lacks blocks, and can get them from no validator.
const REMEDY: &str = "move its data directory away and restore a backup, on one validator at a time, or name a backup with these blocks in `retention`";

/// A height above which no block may be dropped now, and the reason.
pub type Hold = (Height, String);

/// What a node knows at one moment.
pub struct Facts<'a> {
    /// Who votes.
    pub history: &'a History,
    /// The Unix time in milliseconds up to which the age of a block is counted.
    pub expiry_ms: u64,
    /// The answers that other validators have just given.
    pub ranges: Vec<(Peer, StoredRange)>,
    /// Whether every other validator has answered.
    pub all_answered: bool,
    /// Whether the node is an observer. Without `retention` its purpose is the history, so it gives up no block.
    pub is_observer: bool,
    /// Whether the node continues from a snapshot when the validators have pruned its next block.
    pub takes_snapshots: bool,
    /// Which dropped blocks a read from the backup has failed to get, and why.
    pub unreadable_because: Option<String>,
    /// The holds of the readers of blocks inside the node. It is called only if there is something to drop,
    /// with the last block that would be dropped without them.
    pub holds: &'a dyn Fn(Height) -> Vec<Hold>,
}

/// The result of a round.
#[derive(Debug)]
pub struct Round {
    /// `None` if pruning does not concern this node.
    pub status: Option<PruningStatus>,
    /// Whether a correct validator has dropped the block that this node needs next.
    pub is_left_behind: bool,
    /// Whether, besides, all validators that offer that block may be faulty.
    pub is_next_scarce: bool,
}

/// What a node cannot do while it lacks the ids of pruned blocks, and the remedy. No kept block has those ids.
pub fn lacks_ids_because(store: &dyn Store) -> Option<String> {
    let Height(pruned_to) = store.pruned_to();
    let lacks_ids = pruned_to > 0 && store.block_tree().size().ok()? < pruned_to;
    lacks_ids.then(|| format!(
        "this node prunes nothing, and may fail to give digests and old blocks, because its file `block-tree` lacks ids of the pruned blocks up to {pruned_to}: it takes them from running validators that have them, or from the backup that `retention.backup` names"
    ))
}

/// Prunes one store.
pub struct Pruner {
    store: Arc<dyn Store>,
    chain: ChainId,
    metrics: Arc<Metrics>,
    retention: Option<Retention>,
    backup: Option<BackupWatch>,
    /// It is locked during a round.
    progress: Mutex<Progress>,
    cut_off_because: Mutex<Option<String>>,
    ids_failure: Mutex<Option<String>>,
    /// The first damaged block, and since when it is the first.
    first_damaged: Mutex<Option<(Height, Stopwatch)>>,
    /// The start of a node that has pruned, until its first round.
    unchecked_since: Mutex<Option<Stopwatch>>,
}

impl Pruner {
    /// Without `retention` it drops nothing.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn new(
        store: Arc<dyn Store>,
        chain: ChainId,
        retention: Option<Retention>,
        metrics: Arc<Metrics>,
    ) -> std::io::Result<Self> {
        let backup = retention
            .as_ref()
            .and_then(|it| it.backup.clone())
            .map(BackupWatch::start)
            .transpose()?;
        let (progress, cut_off_because, ids_failure) = Default::default();
        let unchecked_since = Mutex::new((store.pruned_to() > Height(0)).then(Stopwatch::start));
        Ok(Self {
            store,
            chain,
            metrics,
            retention,
            backup,
            progress,
            cut_off_because,
            ids_failure,
            first_damaged: Mutex::default(),
            unchecked_since,
        })
    }

    /// Whether the node prunes, lacks old blocks, or has damaged ones.
    pub fn is_concerned(&self) -> bool {
        self.retention.is_some()
            || self.store.pruned_to() > Height(0)
            || self.first_absent().is_some()
            || !self.store.damaged().is_empty()
    }

    /// Why the store lacks earlier blocks, or the status cannot yet say whether the pruned ones are safe. That no validator
    /// has them comes before the store's progress.
    pub fn incomplete_because(&self) -> Option<String> {
        let Some(progress) = self.store.incomplete_because() else {
            let since = (*self.unchecked_since.lock())?;
            return (since.elapsed() < FIRST_ROUND_WITHIN)
                .then(|| "it has not yet looked for the copies of its pruned blocks".to_owned());
        };
        Some(self.cut_off_because.lock().clone().unwrap_or(progress))
    }

    /// The manifest of the backup, as it was read last. Nothing in it is verified.
    pub fn backup_manifest(&self) -> Option<Arc<cairn_archive::backup::Manifest>> {
        self.backup.as_ref()?.manifest()
    }

    /// Why the backup has not given the ids that the node lacks, if its last attempt has failed.
    pub fn ids_failure(&self) -> Option<String> {
        self.ids_failure.lock().clone()
    }

    /// Sets that reason. Clients see it.
    pub fn set_ids_failure(&self, why: Option<String>) {
        *self.ids_failure.lock() = why;
    }

    /// Waits for the end of a round that is under way.
    pub fn wait(&self) {
        drop(self.progress.lock());
    }

    /// Drops what it wants to and may. It blocks.
    pub fn round(&self, facts: &Facts<'_>) -> Round {
        let mut progress = self.progress.lock();
        let copies = self.other_copies(facts);
        self.follow_join(facts, &copies, &mut progress);
        let (held, held_back_because) = match self.step(facts, &copies, &mut progress) {
            Ok(held) => held.unzip(),
            Err(error) => {
                tracing::warn!(target: LOG_TARGET, %error, "old blocks cannot be dropped");
                (Some(1), Some("the store fails; the log has the reason".to_owned()))
            }
        };
        let pruned_to = self.store.pruned_to();
        let next = self.store.tip().height.next();
        let lacking = self.first_absent().unwrap_or(next);
        let is_cut_off = copies.dropped_by_all(lacking).is_some();
        let will_drop = self.retention.is_some() && lacking <= progress.droppable(&copies);
        // Only after its snapshot can the node compare the backup with the chain, and so rely on it.
        let will_join = facts.takes_snapshots
            && lacking == next
            && self.backup.as_ref().is_some_and(|it| it.may_have(self.chain, lacking));
        let cut_off_because = (is_cut_off && !will_drop && !will_join).then(|| {
            format!("this node lacks block {lacking}, which all connected validators have pruned: {REMEDY}")
        });
        let at_risk_because = cut_off_because.clone().or_else(|| {
            (pruned_to > copies.existing()).then(|| match self.retention {
                Some(_) => copies.shortfall(),
                None => format!("this node lacks the blocks up to {pruned_to}, too few validators have them, and it knows no backup: {REMEDY}"),
            })
        });
        let backup_fault = match self.unreadable_because(facts, &copies) {
            None if at_risk_because.is_some() => self.backup_damage(),
            unreadable_because => unreadable_because,
        };
        let reasons = [
            backup_fault,
            self.damaged_because(facts),
            at_risk_because,
            lacks_ids_because(&*self.store),
            self.ids_failure(),
        ];
        let at_risk_because = reasons.into_iter().flatten().reduce(|all, next| all + "; " + &next);
        self.set_cut_off(cut_off_because);
        *self.unchecked_since.lock() = None;
        self.metrics.pruned_height.set(value_of(pruned_to.0));
        self.metrics.pruning_held_blocks.set(value_of(held.unwrap_or(0)));
        self.metrics.history_at_risk.set(at_risk_because.is_some().into());
        let history = HistoryHolders {
            url: self.retention.as_ref().and_then(|it| it.history_url.clone()),
            validators: copies.holders(pruned_to),
            backup: copies.backup.is_ok_and(|to| to >= pruned_to),
        };
        let is_shown = self.retention.is_some()
            || pruned_to > Height(0)
            || is_cut_off
            || at_risk_because.is_some();
        let status =
            PruningStatus { pruned_to: pruned_to.0, held_back_because, at_risk_because, history };
        Round {
            status: is_shown.then_some(status),
            is_left_behind: copies.have_dropped(next),
            is_next_scarce: copies.is_scarce(next),
        }
    }

    /// A node that reads its history from the backup gets none of it from the validators that still have it.
    fn unreadable_because(&self, facts: &Facts<'_>, copies: &OtherCopies<'_>) -> Option<String> {
        self.retention.as_ref()?.history_backup.as_ref()?;
        let pruned_to = Some(self.store.pruned_to()).filter(|it| *it > Height(0))?;
        let manifest = self.backup.as_ref().and_then(BackupWatch::manifest);
        let listed = manifest.as_ref().and_then(|it| unreadable_by(it, self.chain, pruned_to));
        let is_usable = manifest.is_some_and(|it| {
            it.certified == 0 || !contradicts(&*self.store, Height(it.certified), it.block)
        });
        // Otherwise the lack of copies is reported, with the same cause.
        let is_unsure = !is_usable && pruned_to <= copies.existing();
        let why = copies.backup.err().filter(|_| is_unsure);
        let unsure = why
            .map(|why| format!("this node may be unable to read blocks 1 to {pruned_to}: {why}"));
        listed.or_else(|| facts.unreadable_because.clone()).or(unsure)
    }

    /// Names the damaged blocks of a chain's only validator, and those that peers have not replaced in time.
    fn damaged_because(&self, facts: &Facts<'_>) -> Option<String> {
        let is_alone = !facts.is_observer && facts.history.epoch().set.validators().len() == 1;
        let damaged = self.store.damaged();
        let mut known = self.first_damaged.lock();
        known.take_if(|(height, _)| damaged.first() != Some(height));
        let (first, since) = *known.get_or_insert((*damaged.first()?, Stopwatch::start()));
        let blocks = match damaged.len() - 1 {
            0 => format!("block {first}"),
            later => format!("block {first} and {later} more"),
        };
        let sources =
            if is_alone { "no other validator has" } else { "no connected validator has sent" };
        (is_alone || since.elapsed() >= REPAIRED_WITHIN).then(|| format!(
            "this node cannot read {blocks}, because its store is damaged and {sources} a copy: it takes blocks from the backup that `retention.backup` names; otherwise put its files back from a copy"
        ))
    }

    fn backup_damage(&self) -> Option<String> {
        let manifest = self.backup.as_ref()?.manifest()?;
        describe_damage(&manifest)
    }

    fn set_cut_off(&self, because: Option<String>) {
        let mut known = self.cut_off_because.lock();
        if let Some(why) = because.as_ref().filter(|_| known.is_none()) {
            tracing::warn!(target: LOG_TARGET, why, "needs a block that no validator has");
        }
        *known = because;
    }

    fn other_copies<'a>(&self, facts: &Facts<'a>) -> OtherCopies<'a> {
        let set = &facts.history.epoch().set;
        let store = &*self.store;
        let on_this_branch = facts
            .ranges
            .iter()
            .filter(|(_, it)| it.last <= it.after || !contradicts(store, it.last, it.block));
        let ranges = on_this_branch
            .filter_map(|(peer, it)| Some((set.validators().get(usize::from(*peer))?, *it)));
        let backup = self.backup.as_ref().ok_or("`retention` names no backup");
        let backup = backup.and_then(|it| it.claim()?.covers(store, self.chain));
        OtherCopies { ranges: ranges.collect(), total_power: set.total_power(), backup }
    }

    /// Returns the number of blocks that it wants to drop and may not, and the reason.
    fn step(
        &self,
        facts: &Facts<'_>,
        copies: &OtherCopies<'_>,
        progress: &mut Progress,
    ) -> Result<Option<(u64, String)>, StoreError> {
        let pruned_to = self.store.pruned_to();
        let joined_after = joined_after(&*self.store);
        let unavailable_to = progress.unavailable_to();
        let droppable = progress.droppable(copies);
        let Some(retention) = &self.retention else {
            if unavailable_to > Height(0)
                && (!facts.is_observer || planted!(ObserverNeedsNoHistory))
            {
                self.store.prune(unavailable_to)?;
            }
            return Ok(None);
        };
        let wanted = joined_after.map_or_else(|| self.wanted(retention, facts.expiry_ms), Ok)?;
        let is_careless = planted!(JoiningReliesOnPruners) && joined_after.is_some();
        let droppable = if is_careless { copies.existing().max(droppable) } else { droppable };
        let (backed_up, lag) = copies.in_backup();
        let readable = (backed_up.max(unavailable_to), lag);
        let mut holds = Vec::from_iter(retention.history_backup.as_ref().map(|_| readable));
        holds.push((droppable, copies.shortfall()));
        // Programs without protocol 3 cannot catch up with peers that prune.
        if !facts.history.rules().has_erasure() {
            holds = vec![(Height(0), "pruning needs protocol 3".to_owned())];
        } else if wanted > pruned_to {
            // A joining node would wait for ever for a block that a sink needs and no validator has.
            let needed = (facts.holds)(wanted.min(droppable)).into_iter();
            holds.extend(needed.map(|(to, why)| (to.max(unavailable_to), why)));
        }
        // The backup becomes this node's only source, and may be damaged since its verification.
        if let Some(backup) = self.backup.as_ref().filter(|_| retention.history_backup.is_some()) {
            let allowed = holds.iter().map(|it| it.0).fold(wanted, Ord::min);
            let lacking = joined_after.and_then(|_| self.first_absent());
            holds.extend(backup.check(pruned_to.max(unavailable_to), allowed, lacking));
        }
        // A node that joins must be able to do without the blocks that no validator has.
        if joined_after.is_none() && lacks_ids_because(&*self.store).is_some() {
            holds.insert(
                0,
                (pruned_to, "the file `block-tree` lacks ids of pruned blocks".to_owned()),
            );
        }
        // Of equal holds, the first gives the reason.
        let (limit, why) = holds.into_iter().min_by_key(|it| it.0).expect("there is one");
        let to = wanted.min(limit).max(pruned_to);
        if to > Height(0) && progress.last_step.as_ref().is_none_or(|it| it.elapsed() >= STEP_EVERY)
        {
            // A node that has joined got its copies with the snapshot.
            if joined_after.is_none() {
                facts.history.copy_changes(&*self.store, to)?;
            }
            let tree = self.store.block_tree();
            // A damaged id is repaired while its block is here.
            tree.check(pruned_to.0..to.0)?;
            tree.catch_up(&*self.store).and_then(|()| tree.sync())?;
            let Height(height) = self.store.prune(to)?;
            tracing::debug!(target: LOG_TARGET, height, "old blocks were dropped");
            progress.last_step = Some(Stopwatch::start());
        }
        Ok((wanted > to).then(|| (wanted.0 - to.0, why)))
    }

    /// Notes the blocks for which a node that joins waits in vain.
    fn follow_join(&self, facts: &Facts<'_>, copies: &OtherCopies<'_>, progress: &mut Progress) {
        let Some(joined_after) = joined_after(&*self.store) else { return progress.has_joined() };
        let Some(lacking) = self.first_absent() else { return };
        let dropped_to = copies.dropped_by_all(lacking).filter(|_| facts.all_answered);
        let has_history = || !has_only_changes_before(&*self.store, lacking);
        progress.joins(dropped_to.map(|to| to.min(joined_after)), has_history);
    }

    /// The last block that is beyond a limit.
    fn wanted(&self, retention: &Retention, now_ms: u64) -> Result<Height, StoreError> {
        let most = self.store.tip().height.0.saturating_sub(KEPT_BLOCKS);
        let by_size = retention.bytes.map_or(0, |bytes| self.store.prune_height_for(bytes).0);
        let mut low = by_size.min(most).max(self.store.pruned_to().0);
        let mut high = most;
        while let Some(age) = retention.age
            && low < high
        {
            let middle = high - (high - low) / 2;
            let time_ms = self.store.header(Height(middle))?.map_or(u64::MAX, |it| it.time_ms);
            let is_old = Duration::from_millis(now_ms.saturating_sub(time_ms)) > age;
            if is_old { low = middle } else { high = middle - 1 }
        }
        Ok(Height(low))
    }

    fn first_absent(&self) -> Option<Height> {
        self.store.snapshots()?.first_absent()
    }
}

/// The height before the snapshot with which a store began, while it lacks earlier blocks.
fn joined_after(store: &dyn Store) -> Option<Height> {
    store.snapshot_height().map(|it| Height(it.0.saturating_sub(1)))
}

/// Whether all kept blocks before a height changed the federation. Validators that prune keep and serve copies of those.
fn has_only_changes_before(store: &dyn Store, height: Height) -> bool {
    (store.pruned_to().next().0..height.0)
        .all(|it| matches!(store.header(Height(it)), Ok(Some(own)) if own.changes_federation()))
}

/// Whether a block is not the store's own, as far as the store has blocks to compare it with.
fn contradicts(store: &dyn Store, height: Height, block: BlockId) -> bool {
    height > joined_after(store).unwrap_or_else(|| store.pruned_to())
        && !matches!(store.header(height), Ok(Some(own)) if own.id() == block)
}
