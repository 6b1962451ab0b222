//! Passes the chunks of a snapshot to the store, and continues a download that an earlier attempt has left unfinished.
//!
//! The store checks all rows against the certified hash at the end, also those of the earlier attempt. If anything is
//! wrong with an unfinished snapshot, a new download replaces it.

use std::{future::pending, iter, sync::Arc, time::Duration};

use cairn_base::{clock::Stopwatch, exit::Failure};
use cairn_ledger::ids::Height;
use cairn_store::{IdRange, SnapshotPart, Snapshots, Store, StoreError, UnfinishedSnapshot};
use tokio::{
    sync::mpsc,
    task::{block_in_place, spawn_blocking},
    time::sleep,
};

use super::{
    JoinError, KnownValidators, OFFERS_TIMEOUT, RETRY_AFTER, SnapshotFetch, SnapshotPoint,
    fetch_snapshot_point,
    sources::{ChunkQueue, QueuedRange, Sources},
};
use crate::{LOG_TARGET, store_failure};

/// A node that has executed blocks for so long has decided against a snapshot.
const OVERTAKEN_AFTER: Duration = Duration::from_secs(60);

impl SnapshotFetch<'_> {
    /// Fetches and installs a whole snapshot.
    pub(super) async fn download(
        &self,
        validators: &KnownValidators,
        point: SnapshotPoint,
    ) -> Result<Height, JoinError> {
        tracing::info!(target: LOG_TARGET, height = point.last.header.height.0, "fetches a snapshot");
        let ranges = (0..=u8::MAX).map(IdRange::of_partition).collect();
        self.install(validators, point, None, ranges).await
    }

    /// Fetches the rest of a snapshot, and installs it.
    pub(super) async fn resume(
        &self,
        validators: &KnownValidators,
        unfinished: UnfinishedSnapshot,
    ) -> Result<Height, JoinError> {
        let point = find_point(validators, &unfinished).await.map_err(JoinError::Abandoned)?;
        let percent = unfinished.missing.first().map_or(100, |range| percent_before(*range));
        tracing::info!(target: LOG_TARGET, height = unfinished.height.0, percent, "continues an unfinished snapshot");
        self.install(validators, point, Some(SnapshotPart::Kept), unfinished.missing).await
    }

    async fn install(
        &self,
        validators: &KnownValidators,
        SnapshotPoint { last, next }: SnapshotPoint,
        kept: Option<SnapshotPart>,
        ranges: Vec<IdRange>,
    ) -> Result<Height, JoinError> {
        let height = last.header.height;
        let (sender, mut receiver) = mpsc::channel::<Vec<_>>(1);
        let store = Arc::clone(&self.node.store);
        let installed = spawn_blocking(move || {
            let store = store.snapshots().expect("no other store asks for a snapshot");
            let fetched = iter::from_fn(|| receiver.blocking_recv()).flatten();
            store.install(&last, next.state_root, &mut kept.into_iter().chain(fetched))
        });
        let sources = Sources::new(&*validators.source, &validators.history.epoch().set, height);
        let mut queue: ChunkQueue = ranges.into_iter().map(QueuedRange::unfetched).collect();
        let mut fetched = Ok(());
        // The receiver is gone if the installation has failed.
        while !sender.is_closed()
            && let Some(front) = queue.front()
        {
            (self.report)(&format!("has fetched {} % of it", percent_before(front.range)));
            match sources.advance(&mut queue).await {
                Ok(parts) => _ = sender.send(parts).await,
                Err(error) => {
                    fetched = Err(JoinError::Abandoned(error.to_string()));
                    break;
                }
            }
        }
        drop(sender);
        let installed =
            installed.await.map_err(|error| JoinError::Fatal(Failure::general(error)))?;
        fetched?;
        installed.map(|()| height).map_err(|error| match error {
            StoreError::Foreign(why) => JoinError::Abandoned(why),
            other => JoinError::Fatal(store_failure(other)),
        })
    }
}

/// Frees the space of an unfinished snapshot once the node executes blocks instead. It runs until it is aborted, which
/// must happen before a join.
pub(crate) async fn discard_when_overtaken(store: Arc<dyn Store>) -> Failure {
    let mut tips = store.tips();
    tips.mark_unchanged();
    if tips.changed().await.is_ok() {
        sleep(OVERTAKEN_AFTER).await;
        block_in_place(|| store.snapshots().map(Snapshots::discard_unfinished));
    }
    pending().await
}

fn percent_before(range: IdRange) -> u32 {
    u32::from(range.partition()) * 100 / 256
}

/// Fetches and verifies the block of an unfinished snapshot, and the header after it. The caller has just verified a
/// recent block with these validators, and with it the trust file.
async fn find_point(
    KnownValidators { history, source }: &KnownValidators,
    unfinished: &UnfinishedSnapshot,
) -> Result<SnapshotPoint, String> {
    let height = unfinished.height.next();
    if height < history.tip().changed() {
        return Err("the federation has changed since".to_owned());
    }
    if let Some(why) = history.unconfirmed_because(height) {
        return Err(why);
    }
    let stopwatch = Stopwatch::start();
    while stopwatch.elapsed() < OFFERS_TIMEOUT {
        for peer in source.reachable() {
            let Some(point) = fetch_snapshot_point(&**source, history, peer, height).await else {
                continue;
            };
            history.check_trusted(&point.next).map_err(|error| error.to_string())?;
            if point.last.header.id() != unfinished.block {
                return Err("its block is of another branch".to_owned());
            }
            return Ok(point);
        }
        sleep(RETRY_AFTER).await;
    }
    Err(format!("no validator sends block {height} and the one before it"))
}
