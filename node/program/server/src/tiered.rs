//! With `history = "backup"`, gives the readers of a node a store that reads dropped blocks from the backup.

use std::{path::Path, sync::Arc, time::Duration};

use cairn_archive::backup::{
    BackupAccess, BackupEvent, TieredParts, TieredStore, TreeRepair, unreadable_in,
};
use cairn_base::{
    clock::{self, Stopwatch},
    exit::Failure,
};
use cairn_ledger::{genesis::Genesis, ids::Height};
use cairn_query::Query;
use cairn_store::{Store, StoreError, StoreReader};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::{sync::watch, task::block_in_place, time::sleep};

use crate::{LOG_TARGET, config::Config, epoch::Node, store_failure};

/// How long a request waits for a file of the backup.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a command waits for a file of the backup.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(3600);

const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Three or four of the largest files that must be read whole.
const CACHE_BYTES: usize = 128 << 20;

/// The pause between searches of new blocks for erasures. These blocks are still in the store's cache.
const FILL_PAUSE: Duration = Duration::from_millis(100);

/// What the API and the services read. The chain, the mesh and pruning use the node's own store.
pub(crate) struct Readers {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) query: Arc<Query>,
    /// `store` with its own type, if it reads from the backup.
    pub(crate) tiered: Option<Arc<TieredStore>>,
}

impl Readers {
    /// Reads nothing of the backup.
    pub(crate) fn open(
        config: &Config,
        genesis: &Arc<Genesis>,
        own: &Arc<dyn Store>,
        metrics: &Arc<Metrics>,
    ) -> Result<Self, StoreError> {
        let mut store = Arc::clone(own);
        let mut tiered = None;
        let query = Arc::<Query>::new_cyclic(|query| {
            if let Some(place) = config.history_backup() {
                let query = query.clone();
                let opened = TieredStore::new(TieredParts {
                    store: Arc::clone(own),
                    genesis: Arc::clone(genesis),
                    data: config.data.clone(),
                    history: Box::new(move || query.upgrade().map(|query| query.history())),
                    backup: backup_access(place, REQUEST_TIMEOUT, Arc::clone(metrics)),
                });
                let opened = opened.map(Arc::new);
                if let Ok(opened) = &opened {
                    store = Arc::<TieredStore>::clone(opened);
                }
                tiered = Some(opened);
            }
            Query::new(Arc::clone(&store) as _, Arc::clone(genesis))
        });
        Ok(Self { store, query, tiered: tiered.transpose()? })
    }
}

/// The store of a node that does not run, with all blocks that it can read.
pub(crate) fn open_for_command(
    config: &Config,
    genesis: &Arc<Genesis>,
    store: Arc<dyn Store>,
) -> Result<Arc<dyn Store>, Failure> {
    let Some(place) = config.history_backup() else { return Ok(store) };
    let history = Arc::new(crate::start::read_or_restore_history(config, genesis, &*store)?);
    let last_failure = Arc::new(Mutex::new(None));
    let failure = Arc::clone(&last_failure);
    let on_event = move |event: BackupEvent<'_>| {
        if let BackupEvent::Failed(why) = event {
            *failure.lock() = Some(why.to_owned());
        }
    };
    let backup = || BackupAccess {
        on_event: Box::new(on_event.clone()),
        ..backup_access(place, COMMAND_TIMEOUT, Arc::default())
    };
    let mut repair = TreeRepair::new(Arc::clone(&store), genesis.chain(), backup());
    let tiered = TieredStore::new(TieredParts {
        store,
        genesis: Arc::clone(genesis),
        data: config.data.clone(),
        history: Box::new(move || Some(Arc::clone(&history))),
        backup: backup(),
    })
    .map_err(store_failure)?;
    // A command has no log, so it reports the cause itself.
    let fail = |error: StoreError| {
        last_failure.lock().take().map_or_else(|| store_failure(error), Failure::general)
    };
    while repair.step().map_err(fail)? {}
    while tiered.fill().map_err(fail)? {}
    tiered.block(Height(1)).map_err(fail)?;
    Ok(Arc::new(tiered))
}

/// Which of its dropped blocks a node that does not run could not read, and why.
pub(crate) fn unreadable_because(config: &Config, store: &dyn Store) -> Option<String> {
    let dropped_to = store.pruned_to();
    if dropped_to == Height(0) {
        return None;
    }
    unreadable_in(config.history_backup()?, store.tip().chain, dropped_to)
}

/// The repair of a running node's tree of blocks, if the node may read a backup.
pub(crate) fn tree_repair(node: &Node) -> Option<TreeRepair> {
    let backup =
        backup_access(&node.config.pruning_backup()?, REQUEST_TIMEOUT, Arc::clone(&node.metrics));
    Some(TreeRepair::new(Arc::clone(&node.store), node.genesis.chain(), backup))
}

/// Works until `stop` changes.
pub(crate) async fn keep_filling(
    store: Arc<TieredStore>,
    scrub_every: Duration,
    mut stop: watch::Receiver<bool>,
) {
    let mut was_failing = false;
    // The first scrub has a random time, so that it costs a start nothing, and restarts do not prevent it for ever.
    let share = f64::from(u32::from_be_bytes(clock::random())) / f64::from(u32::MAX);
    let mut scrub_after = scrub_every.mul_f64(share);
    let mut scrubbed = Stopwatch::start();
    loop {
        let filled = block_in_place(|| Ok::<_, StoreError>(store.fill()? || store.fill_times()?));
        let pause = match &filled {
            Ok(true) => Duration::ZERO,
            Ok(false) => FILL_PAUSE,
            Err(error) => {
                // A node that joins has to wait for its blocks.
                if !was_failing && store.dropped_to() > Height(0) {
                    tracing::warn!(target: LOG_TARGET, %error, "the history cannot be completed now: it is tried again");
                }
                RETRY_AFTER
            }
        };
        was_failing = filled.is_err();
        // A scrub begins only when the last one has ended.
        if matches!(filled, Ok(false)) && scrubbed.elapsed() >= scrub_after {
            scrubbed = Stopwatch::start();
            scrub_after = scrub_every;
            if let Err(error) = block_in_place(|| store.scrub()) {
                tracing::warn!(target: LOG_TARGET, %error, "the file all-erasures has failed its check");
            }
        }
        tokio::select! {
            biased;
            _ = stop.changed() => return,
            () = sleep(pause) => {}
        }
    }
}

fn backup_access(place: &Path, timeout: Duration, metrics: Arc<Metrics>) -> BackupAccess {
    let logged = Mutex::new(String::new());
    let on_event = move |event: BackupEvent<'_>| match event {
        BackupEvent::Read(result) => metrics.history_reads.with_label_values(&[result]).inc(),
        BackupEvent::Downloaded(bytes) => metrics.history_read_bytes.inc_by(bytes),
        BackupEvent::Failed(why) => {
            let earlier = std::mem::replace(&mut *logged.lock(), why.to_owned());
            if earlier != why {
                tracing::warn!(target: LOG_TARGET, why, "old blocks cannot be read from the backup");
            }
        }
    };
    BackupAccess {
        place: place.to_owned(),
        timeout,
        retry_after: RETRY_AFTER,
        cache_bytes: CACHE_BYTES,
        on_event: Box::new(on_event),
    }
}
