//! Replaces damaged blocks of a running node from its backup, if no peer does.

use std::{sync::Arc, thread, time::Duration};

use cairn_archive::backup::blocks_at;
use cairn_base::backoff::Backoff;
use cairn_ledger::{block::Block, ids::Height};
use cairn_store::{BackupBlocks, StoreError};
use tokio::{
    sync::{mpsc, watch},
    task::block_in_place,
    time::sleep,
};

use crate::{LOG_TARGET, epoch::Node};

/// The interval at which the store is asked for damaged blocks. Peers have so long to send them first.
const LOOK_EVERY: Duration = Duration::from_secs(3);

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
    let mut backoff = Backoff::new(LOOK_EVERY, RETRY_MAX);
    loop {
        let before = node.store.damaged();
        sleep(LOOK_EVERY).await;
        let mut damaged = node.store.damaged();
        damaged.sort_unstable();
        if damaged.first().is_none_or(|first| !before.contains(first)) {
            backoff.reset();
            continue;
        }
        let blocks = damaged.len();
        match refill(node, backup.clone(), damaged).await {
            Ok(()) => {
                tracing::info!(target: LOG_TARGET, blocks, "damaged blocks were replaced from the backup");
            }
            Err(why) => {
                tracing::warn!(target: LOG_TARGET, why, "the backup does not replace a damaged block");
                sleep(backoff.next_pause()).await;
            }
        }
    }
}

/// Ends at the first block that fails.
async fn refill(node: &Node, backup: BackupBlocks, heights: Vec<Height>) -> Result<(), String> {
    let (sender, mut blocks) = mpsc::channel(1);
    // A bucket may take minutes to answer, and the end of the process must not wait for it.
    let download = move || match backup.open_at(heights[0]) {
        Ok(mut cursor) => {
            // The receiver is gone after a failure.
            heights.iter().all(|it| sender.blocking_send(cursor.block(*it)).is_ok())
        }
        Err(why) => sender.blocking_send(Err(why)).is_ok(),
    };
    let thread = thread::Builder::new().name("backup-read".to_owned());
    thread.spawn(download).map_err(|error| format!("no thread for a download: {error}"))?;
    while let Some(block) = blocks.recv().await {
        let block = block?;
        block_in_place(|| replace(node, &block)).map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Checks the block like that of a peer. The backup may also be of an abandoned branch.
fn replace(node: &Node, block: &Block) -> Result<(), StoreError> {
    let height = block.header.height;
    let foreign = |why: String| StoreError::Foreign(format!("block {height}: {why}"));
    node.query.history().verify(block).map_err(|fault| foreign(fault.to_string()))?;
    if node.store.block_tree().id(height)?.is_some_and(|own| own != block.header.id()) {
        return Err(foreign("this chain has another block at that height".to_owned()));
    }
    node.eraser.repair(block)
}
