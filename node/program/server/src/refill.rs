//! Replaces damaged blocks of a running node from its backup, if no peer does.

use std::{collections::BTreeSet, sync::Arc, thread, time::Duration};

use cairn_archive::backup::blocks_at;
use cairn_base::{backoff::Backoff, clock::Stopwatch};
use cairn_chain::repair::repairable;
use cairn_history::History;
use cairn_ledger::{block::Block, ids::Height};
use cairn_store::{BackupBlocks, Store, StoreError};
use tokio::{
    sync::{mpsc, watch},
    task::block_in_place,
    time::sleep,
};

use crate::{LOG_TARGET, config::Config, epoch::Node, start::OpenedNode};

/// The interval at which the store is asked for damaged blocks. Peers have so long to send them first.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// The longest pause after a failure. Each attempt downloads a file.
const RETRY_MAX: Duration = Duration::from_secs(300);

/// Works until `stop` changes.
pub(crate) async fn keep_refilling(node: Arc<Node>, mut stop: watch::Receiver<bool>) {
    let Some(place) = node.config.pruning_backup() else { return };
    let backup = blocks_at(place, &node.genesis);
    tokio::select! {
        biased;
        _ = stop.changed() => {}
        () = watch_damage(&node, &backup) => {}
    }
}

async fn watch_damage(node: &Node, backup: &BackupBlocks) {
    let mut backoff = Backoff::new(POLL_INTERVAL, RETRY_MAX);
    let mut failed: Option<FailedAttempt> = None;
    loop {
        let before = BTreeSet::from_iter(repairable(&*node.store));
        sleep(POLL_INTERVAL).await;
        let damaged = &before & &BTreeSet::from_iter(repairable(&*node.store));
        if damaged.is_empty() {
            backoff.reset();
            failed = None;
            continue;
        }
        if failed.as_ref().is_some_and(|attempt| attempt.defers(&damaged)) {
            continue;
        }
        let Refilled { blocks, failure } = refill(node, backup.clone(), &damaged).await;
        if blocks > 0 {
            tracing::info!(target: LOG_TARGET, blocks, "damaged blocks were replaced from the backup");
        }
        failed = failure.map(|why| {
            tracing::warn!(target: LOG_TARGET, why, "the backup does not replace a damaged block");
            FailedAttempt { damaged, ended: Stopwatch::start(), pause: backoff.next_pause() }
        });
    }
}

struct FailedAttempt {
    damaged: BTreeSet<Height>,
    ended: Stopwatch,
    pause: Duration,
}

impl FailedAttempt {
    /// Damage that was found since the attempt does not wait for its pause.
    fn defers(&self, damaged: &BTreeSet<Height>) -> bool {
        self.ended.elapsed() < self.pause && damaged.is_subset(&self.damaged)
    }
}

#[derive(Default)]
struct Refilled {
    blocks: usize,
    /// Why the first block that is still damaged was not replaced.
    failure: Option<String>,
}

/// Replaces each block that the backup has.
async fn refill(node: &Node, backup: BackupBlocks, heights: &BTreeSet<Height>) -> Refilled {
    let (sender, mut blocks) = mpsc::channel(1);
    let heights = Vec::from_iter(heights.iter().copied());
    // A bucket may take minutes to answer, and the end of the process must not wait for it.
    let download = move || {
        if let Err(why) = backup.read_each(&heights, |_, block| sender.blocking_send(block).is_ok())
        {
            // Ignore errors: the receiver is gone only when the node stops.
            let _ = sender.blocking_send(Err(why));
        }
    };
    let mut refilled = Refilled::default();
    if let Err(error) = thread::Builder::new().name("backup-read".to_owned()).spawn(download) {
        refilled.failure = Some(format!("no thread for a download: {error}"));
    }
    let replace = |block: Block| {
        check_copy(&*node.store, &node.query.history(), &block)
            .and_then(|()| node.eraser.repair(&block))
            .map_err(|error| error.to_string())
    };
    while let Some(block) = blocks.recv().await {
        match block.and_then(|block| block_in_place(|| replace(block))) {
            Ok(()) => refilled.blocks += 1,
            Err(why) => refilled.failure = refilled.failure.or(Some(why)),
        }
    }
    refilled
}

/// The damaged blocks that a running node could not take from its backup.
pub(crate) fn not_in_backup(
    config: &Config,
    node: &OpenedNode,
    damaged: &[Height],
) -> BTreeSet<Height> {
    let mut lacking = BTreeSet::from_iter(damaged.iter().copied());
    let Some(place) = config.pruning_backup() else { return lacking };
    let heights = Vec::from_iter(lacking.iter().copied());
    // Ignore errors: a backup that cannot be opened has none of the remaining blocks.
    let _ = blocks_at(place, &node.genesis).read_each(&heights, |height, block| {
        if block.is_ok_and(|block| check_copy(&*node.store, &node.history, &block).is_ok()) {
            lacking.remove(&height);
        }
        true
    });
    lacking
}

/// Checks a block of the backup like that of a peer. The backup may also be of an abandoned branch.
fn check_copy(store: &dyn Store, history: &History, block: &Block) -> Result<(), StoreError> {
    let height = block.header.height;
    let foreign = |why: String| StoreError::Foreign(format!("block {height}: {why}"));
    history.verify(block).map_err(|fault| foreign(fault.to_string()))?;
    if store.block_tree().id(height)?.is_some_and(|own| own != block.header.id()) {
        return Err(foreign("this chain has another block at that height".to_owned()));
    }
    Ok(())
}
