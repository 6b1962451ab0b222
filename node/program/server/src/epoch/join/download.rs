//! Passes the chunks of a snapshot to the store, and continues a download that an earlier attempt has left unfinished.
//!
//! The store checks all rows against the certified hash at the end, also those of the earlier attempt. If anything is
//! wrong with an unfinished snapshot, a new download replaces it. An outage of the peers only delays it.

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
    sources::{ChunkQueue, PreparingTime, QueuedRange, STEP_TIMEOUT, Sources},
};
use crate::{LOG_TARGET, store_failure};

/// A node that has executed blocks for so long has decided against a snapshot.
const OVERTAKEN_AFTER: Duration = Duration::from_secs(60);

/// How long a download waits for peers that do not answer.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(600);

/// The attempts since the last progress of a download.
#[derive(Default)]
struct Stalls {
    /// Those after which the peers answered at once.
    answered: u32,
    /// Those that ended in an outage.
    unanswered: u32,
}

impl Stalls {
    /// A single one may have met an outage that ended just in time.
    const ANSWERED_MAX: u32 = 2;
    const UNANSWERED_MAX: u32 = 10;

    /// Counts a stalled attempt. Fails if no other should follow: as `Abandoned` if the peers lack the snapshot.
    fn count(
        &mut self,
        has_progressed: bool,
        do_peers_answer: bool,
        why: &str,
    ) -> Result<(), JoinError> {
        match (has_progressed, do_peers_answer) {
            (true, _) => *self = Self::default(),
            (false, true) => self.answered += 1,
            (false, false) => self.unanswered += 1,
        }
        if self.answered == Self::ANSWERED_MAX {
            return Err(JoinError::Abandoned(why.to_owned()));
        }
        if self.unanswered == Self::UNANSWERED_MAX {
            return Err(JoinError::Transient(why.to_owned()));
        }
        Ok(())
    }
}

impl SnapshotFetch<'_> {
    /// Installs the unfinished snapshot, or else a new one.
    pub(super) async fn fetch_snapshot(
        &self,
        validators: &mut KnownValidators,
    ) -> Result<Height, JoinError> {
        let preparing = PreparingTime::default();
        if self.unfinished().is_none() {
            let point = self.wait_for_block(validators, STEP_TIMEOUT).await?;
            return self.complete(validators, point, &preparing).await;
        }
        let point = self.wait_for_block(validators, OUTAGE_TIMEOUT).await?;
        let why = match self.complete(validators, point, &preparing).await {
            Err(JoinError::Abandoned(why)) => why,
            ended => return ended,
        };
        tracing::warn!(target: LOG_TARGET, why, "cannot continue an unfinished snapshot: begins anew");
        let point = self.wait_for_block(validators, STEP_TIMEOUT).await?;
        block_in_place(|| self.node.store.snapshots().map(Snapshots::discard_unfinished));
        self.complete(validators, point, &preparing).await
    }

    fn unfinished(&self) -> Option<UnfinishedSnapshot> {
        block_in_place(|| self.node.store.snapshots()?.unfinished())
    }

    /// Continues a download each time that it stalls. It begins at `point` if the store has no unfinished snapshot.
    async fn complete(
        &self,
        validators: &mut KnownValidators,
        mut point: SnapshotPoint,
        preparing: &PreparingTime,
    ) -> Result<Height, JoinError> {
        let mut stalls = Stalls::default();
        loop {
            let before = self.unfinished();
            let attempt = match before.clone() {
                Some(unfinished) => self.resume(validators, unfinished, preparing).await,
                None => self.download(validators, point, preparing).await,
            };
            let Err(JoinError::Transient(why)) = attempt else { return attempt };
            let has_progressed = self.unfinished().is_some_and(|after| Some(after) != before);
            let chosen = match self.choose_block(validators).await {
                Err(JoinError::Transient(_)) => None,
                chosen => Some(chosen?),
            };
            stalls.count(has_progressed, chosen.is_some(), &why)?;
            tracing::warn!(target: LOG_TARGET, why, "the download of a snapshot has stalled: it is tried again");
            point = match chosen {
                Some(point) => point,
                None => self.wait_for_block(validators, OUTAGE_TIMEOUT).await?,
            };
        }
    }

    /// Fetches and installs a whole snapshot.
    async fn download(
        &self,
        validators: &KnownValidators,
        point: SnapshotPoint,
        preparing: &PreparingTime,
    ) -> Result<Height, JoinError> {
        tracing::info!(target: LOG_TARGET, height = point.last.header.height.0, "fetches a snapshot");
        let ranges = (0..=u8::MAX).map(IdRange::of_partition).collect();
        self.install(validators, point, None, ranges, preparing).await
    }

    /// Fetches the rest of a snapshot, and installs it.
    async fn resume(
        &self,
        validators: &KnownValidators,
        unfinished: UnfinishedSnapshot,
        preparing: &PreparingTime,
    ) -> Result<Height, JoinError> {
        let point = find_point(validators, &unfinished).await?;
        let percent = unfinished.missing.first().map_or(100, |range| percent_before(*range));
        tracing::info!(target: LOG_TARGET, height = unfinished.height.0, percent, "continues an unfinished snapshot");
        self.install(validators, point, Some(SnapshotPart::Kept), unfinished.missing, preparing)
            .await
    }

    async fn install(
        &self,
        validators: &KnownValidators,
        SnapshotPoint { last, next }: SnapshotPoint,
        kept: Option<SnapshotPart>,
        ranges: Vec<IdRange>,
        preparing: &PreparingTime,
    ) -> Result<Height, JoinError> {
        let height = last.header.height;
        let (sender, mut receiver) = mpsc::channel::<Vec<_>>(1);
        let store = Arc::clone(&self.node.store);
        let installed = spawn_blocking(move || {
            let store = store.snapshots().expect("no other store asks for a snapshot");
            let fetched = iter::from_fn(|| receiver.blocking_recv()).flatten();
            store.install(&last, next.state_root, &mut kept.into_iter().chain(fetched))
        });
        let sources =
            Sources::new(&*validators.source, &validators.history.epoch().set, height, preparing);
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
                    fetched = Err(error);
                    break;
                }
            }
        }
        drop(sender);
        let installed =
            installed.await.map_err(|error| JoinError::Fatal(Failure::general(error)))?;
        match (installed, fetched) {
            (Ok(()), _) => Ok(height),
            (Err(StoreError::Foreign(_)), Err(error)) => {
                Err(JoinError::Transient(error.to_string()))
            }
            (Err(StoreError::Foreign(why)), Ok(())) => Err(JoinError::Abandoned(why)),
            (Err(other), _) => Err(JoinError::Fatal(store_failure(other))),
        }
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
) -> Result<SnapshotPoint, JoinError> {
    let height = unfinished.height.next();
    if height < history.tip().changed() {
        return Err(JoinError::Abandoned("the federation has changed since".to_owned()));
    }
    if let Some(why) = history.unconfirmed_because(height) {
        return Err(JoinError::Abandoned(why));
    }
    let stopwatch = Stopwatch::start();
    while stopwatch.elapsed() < OFFERS_TIMEOUT {
        for peer in source.reachable() {
            let Some(point) = fetch_snapshot_point(&**source, history, peer, height).await else {
                continue;
            };
            history
                .check_trusted(&point.next)
                .map_err(|error| JoinError::Abandoned(error.to_string()))?;
            if point.last.header.id() != unfinished.block {
                return Err(JoinError::Abandoned("its block is of another branch".to_owned()));
            }
            return Ok(point);
        }
        sleep(RETRY_AFTER).await;
    }
    Err(JoinError::Transient(format!("no validator sends block {height} and the one before it")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_abandoned_only_without_progress_while_peers_answer() {
        // One letter for each attempt: `p` has progressed, `a` has not though the peers answer, `o` met an outage.
        let table = [
            ("ooooooooo", "continues"),
            ("apaoopa", "continues"),
            ("paa", "abandoned"),
            ("oooooooooo", "kept"),
        ];
        for (attempts, expected) in table {
            let mut stalls = Stalls::default();
            let count = |letter| stalls.count(letter == 'p', letter != 'o', "");
            let outcome = match attempts.chars().try_for_each(count) {
                Ok(()) => "continues",
                Err(JoinError::Abandoned(_)) => "abandoned",
                Err(_) => "kept",
            };
            assert_eq!(outcome, expected, "{attempts}");
        }
    }
}
