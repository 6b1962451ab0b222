//! Keeps the tree over the ids of all blocks whole. Ids of blocks that the node lacks come from the validators, or
//! else from the backup.
//!
//! Each page of a validator's ids is checked against a root: that of the node's own state, or before protocol 4 and for a snapshot
//! one that validators with more than a third of the voting power report.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cairn_base::{backoff::Backoff, clock};
use cairn_chain::{
    fetch::{BlockSource, Fetch},
    identity::is_more_than_a_third,
    requests::SnapshotRequest,
};
use cairn_ledger::{
    ids::{Hash, Height},
    validator_set::ValidatorSet,
};
use cairn_store::{Store, StoreError};
use futures_util::future::join_all;
use tokio::{
    sync::watch,
    task::block_in_place,
    time::{sleep, timeout},
};

use crate::{LOG_TARGET, epoch::Node, tiered};

const ROUND_EVERY: Duration = Duration::from_secs(1);

/// A read or the scrub may find an id lost while no block is committed.
const IDLE_ROUND_EVERY: Duration = Duration::from_secs(30);

/// Peers that start together with this node have connected by then.
const WARN_AFTER_ROUNDS: u32 = 30;

/// The longest pause after the backup has failed to give ids.
const RETRY_MAX: Duration = Duration::from_secs(60);

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<Node>, source: Arc<dyn BlockSource>) {
    let mut tips = node.store.tips();
    let mut failures = 0_u32;
    let is_pruned = || node.store.pruned_to() > Height(0);
    loop {
        sleep(ROUND_EVERY).await;
        tips.mark_unchanged();
        let history = node.query.history();
        let height = node.query.height();
        let Err(why) = complete(&*node.store, &*source, &history.epoch().set, height).await else {
            failures = 0;
            if matches!(timeout(IDLE_ROUND_EVERY, tips.changed()).await, Ok(Err(_))) {
                return;
            }
            continue;
        };
        failures = failures.saturating_add(1);
        if failures == WARN_AFTER_ROUNDS && (history.rules().commits_to_past() || is_pruned()) {
            tracing::warn!(target: LOG_TARGET, %why, "lacks the ids of old blocks, and gives no digest");
        }
    }
}

/// Scrubs the tree, and takes lost ids from the backup, until `stop` changes. Neither needs an epoch.
pub(crate) async fn maintain(node: Arc<Node>, mut stop: watch::Receiver<bool>) {
    tokio::select! {
        biased;
        _ = stop.changed() => {}
        _ = async { tokio::join!(scrub(&node), repair_from_backup(&node)) } => {}
    }
}

/// Reads all pages once in each period. It begins with a random one, so that restarts leave out none for ever.
async fn scrub(node: &Node) {
    let tree = node.store.block_tree();
    let mut page = u64::from(u32::from_be_bytes(clock::random::<4>()));
    loop {
        let pages = block_in_place(|| tree.page_count()).unwrap_or(1);
        page = (page + 1) % pages;
        let checked = block_in_place(|| {
            if tree.scrub_page(page)? {
                return Ok(());
            }
            tracing::warn!(target: LOG_TARGET, page, "the file block-tree is damaged or missing: it is made again");
            tree.follow(&*node.store).map(drop)
        });
        if let Err(error) = checked {
            tracing::warn!(target: LOG_TARGET, %error, "the file block-tree could not be checked or repaired");
        }
        sleep(node.config.scrub_every.div_f64(pages as f64)).await;
    }
}

async fn repair_from_backup(node: &Node) {
    let tree = node.store.block_tree();
    let size = || block_in_place(|| tree.size()).ok();
    while node.config.pruning_backup().is_some() {
        let before = size();
        sleep(2 * ROUND_EVERY).await;
        // Validators that have the ids send them much faster.
        let is_stuck =
            size().is_some_and(|after| Some(after) <= before && after < node.store.pruned_to().0);
        if !is_stuck {
            continue;
        }
        let Some(mut repair) = tiered::tree_repair(node) else { continue };
        tracing::warn!(target: LOG_TARGET, "lacks the ids of pruned blocks, and reads them from the backup");
        let mut backoff = Backoff::new(ROUND_EVERY, RETRY_MAX);
        loop {
            match block_in_place(|| repair.step()) {
                Ok(false) => break,
                Ok(true) => {
                    backoff.reset();
                    node.pruner.set_ids_failure(None);
                    tokio::task::yield_now().await;
                }
                // The download logs a failure of the backup.
                Err(StoreError::Unreachable(why)) => {
                    node.pruner.set_ids_failure(Some(format!("{why}: repair that backup")));
                    sleep(backoff.next_pause()).await;
                }
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "the file block-tree could not be checked or repaired");
                    sleep(backoff.next_pause()).await;
                }
            }
        }
        node.pruner.set_ids_failure(None);
        tracing::info!(target: LOG_TARGET, "has the ids of all pruned blocks again");
    }
}

/// Whether the tree has all stored blocks. It blocks.
pub(crate) fn is_whole(store: &dyn Store) -> bool {
    let tree = store.block_tree();
    let height = store.tip().height;
    tree.follow(store).is_ok() && tree.frontier(height).is_ok()
}

/// Extends the tree to a height, by stored blocks as far as they go.
pub(crate) async fn complete(
    store: &dyn Store,
    source: &dyn BlockSource,
    set: &ValidatorSet,
    height: Height,
) -> Result<(), StoreError> {
    let tree = store.block_tree();
    while !block_in_place(|| tree.follow(store))? {
        tokio::task::yield_now().await;
    }
    if tree.size()? >= height.0 {
        return Ok(());
    }
    let in_state = store.tip_and_state().state.blocks().map(|tree| (tree.size(), tree.root()));
    let (size, root) = match in_state {
        Some((size, root)) if size >= height.0 => (size, root),
        _ => (height.0, fetch_agreed_root(source, set, height).await?),
    };
    for peer in source.reachable() {
        loop {
            let known = tree.size()?;
            if known >= size {
                break;
            }
            let request = SnapshotRequest::BlockIds { after: Height(known), up_to: Height(size) };
            let page = source.fetch(peer, Fetch::Snapshot(request)).await;
            // The ids after a damaged one need not be fetched.
            let add =
                |page: &[u8]| tree.add_page(page, size, root).and_then(|()| tree.catch_up(store));
            if !page.is_ok_and(|page| block_in_place(|| add(&page)).is_ok()) {
                break;
            }
        }
    }
    block_in_place(|| tree.sync().and_then(|()| tree.frontier(height))).map(drop)
}

/// The root that validators with more than a third of the voting power report for a height.
async fn fetch_agreed_root(
    source: &dyn BlockSource,
    set: &ValidatorSet,
    height: Height,
) -> Result<Hash, StoreError> {
    let ask = |peer| async move {
        let answer = source.fetch(peer, Fetch::Snapshot(SnapshotRequest::BlocksRoot(height))).await;
        Some((<[u8; 32]>::try_from(&*answer.ok()?).ok()?, peer))
    };
    let mut reporters = BTreeMap::<_, Vec<_>>::new();
    for (root, peer) in
        join_all(source.reachable().into_iter().map(ask)).await.into_iter().flatten()
    {
        reporters.entry(root).or_default().push(peer);
    }
    let agreed =
        reporters.into_iter().find(|(_, peers)| is_more_than_a_third(set, peers.iter().copied()));
    agreed.map(|(root, _)| Hash(root)).ok_or_else(|| {
        StoreError::Unreachable(format!(
            "validators with more than a third of the voting power must have the ids of the blocks up to {height}"
        ))
    })
}
