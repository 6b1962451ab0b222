//! Keeps the tree over the ids of all blocks whole. Ids of blocks that the node lacks come from the validators.
//!
//! Each page of ids is checked against a root: that of the node's own state, or before protocol 4 and for a snapshot
//! one that validators with more than a third of the voting power report.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cairn_chain::{
    fetch::{BlockSource, Fetch},
    shell::SnapshotRequest,
};
use cairn_ledger::{
    ids::{Hash, Height},
    validator_set::ValidatorSet,
};
use cairn_store::{Store, StoreError};
use futures_util::future::join_all;
use tokio::{task::block_in_place, time::sleep};

use crate::{
    LOG_TARGET,
    epoch::{Node, join::has_a_correct_one},
};

const ROUND_EVERY: Duration = Duration::from_secs(1);

/// Peers that start together with this node have connected by then.
const WARN_AFTER_ROUNDS: u32 = 30;

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<Node>, source: Arc<dyn BlockSource>) {
    let (mut tips, mut failures) = (node.store.tips(), 0_u32);
    loop {
        sleep(ROUND_EVERY).await;
        tips.mark_unchanged();
        let (history, height) = (node.query.history(), node.query.height());
        let Err(why) = complete(&*node.store, &*source, &history.epoch().set, height).await else {
            failures = 0;
            if tips.changed().await.is_err() {
                return;
            }
            continue;
        };
        failures = failures.saturating_add(1);
        if failures == WARN_AFTER_ROUNDS && history.rules().commits_to_past() {
            tracing::warn!(target: LOG_TARGET, %why, "lacks the ids of old blocks, and gives no digest");
        }
    }
}

/// Whether the tree has all stored blocks. It blocks.
pub(crate) fn is_whole(store: &dyn Store) -> bool {
    let (tree, height) = (store.block_tree(), store.tip().0.height);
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
    let own = store.tip().1.blocks().map(|it| (it.size(), it.root()));
    let (size, root) = match own.filter(|(size, _)| *size >= height.0) {
        Some(own) => own,
        None => (height.0, agreed_root(source, set, height).await?),
    };
    for peer in source.reachable() {
        while let Some(known) = Some(tree.size()?).filter(|known| *known < size) {
            let request = SnapshotRequest::BlockIds(Height(known), Height(size));
            let page = source.fetch(peer, Fetch::Snapshot(request)).await;
            if !page.is_ok_and(|it| block_in_place(|| tree.add_page(&it, size, root)).is_ok()) {
                break;
            }
        }
    }
    block_in_place(|| tree.sync().and_then(|()| tree.frontier(height))).map(drop)
}

async fn agreed_root(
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
    let agreed = reporters.into_iter().find(|(_, peers)| has_a_correct_one(set, peers.clone()));
    agreed.map(|(root, _)| Hash(root)).ok_or_else(|| {
        StoreError::Unreachable(format!(
            "validators with more than a third of the voting power must have the ids of the blocks up to {height}"
        ))
    })
}
