//! Fetches blocks that the store lacks from peers: damaged ones, and those before its snapshot.

use std::{sync::Arc, time::Duration};

use cairn_ledger::{block::Block, ids::Height};

use super::{StoreRepaired, peers};
use cairn_base::clock::Stopwatch;
use cairn_history::History;
use cairn_mesh::{Mesh, Peer};
use cairn_store::{Store, StoreError};

const LOG_TARGET: &str = "cairn_node::chain::shell::mend";

/// The interval at which the store is asked for damaged blocks.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The same while there are some and no peer is connected, because the chain may wait for them.
const AGAIN_AFTER: Duration = Duration::from_millis(250);
/// The number of requests without a response after which the next peer is asked.
const UNANSWERED_MAX: usize = 3;

/// Stores copies of peers in place of damaged and absent blocks. Runs until it is aborted.
pub(super) async fn run(
    mesh: Arc<Mesh>,
    store: Arc<dyn Store>,
    write: StoreRepaired,
    history: Arc<History>,
) {
    let mut repair = Repair { mesh, store, write, history, failed: false };
    loop {
        for peer in repair.mesh.connected() {
            repair.fetch_from_peer(peer).await;
        }
        let mut goes_on = false;
        for peer in repair.mesh.connected() {
            goes_on |= repair.backfill_from_peer(peer).await;
        }
        if goes_on {
            continue;
        }
        let lacks = !repair.store.damaged().is_empty() || first_absent(&*repair.store).is_some();
        let alone = repair.mesh.connected().is_empty() && lacks;
        tokio::time::sleep(if alone { AGAIN_AFTER } else { LOOK_EVERY }).await;
    }
}

struct Repair {
    mesh: Arc<Mesh>,
    store: Arc<dyn Store>,
    write: StoreRepaired,
    history: Arc<History>,
    /// Whether the last attempt to write a block failed, which was logged.
    failed: bool,
}

impl Repair {
    /// Requests all damaged blocks from one peer.
    async fn fetch_from_peer(&mut self, peer: Peer) {
        let (mut next, mut unanswered) = (Height(0), 0);
        while unanswered < UNANSWERED_MAX {
            let damaged = self.store.damaged().into_iter().find(|height| *height >= next);
            let Some(height) = damaged else { return };
            next = height.next();
            // The response contains the following blocks as well, which are often damaged, too.
            let set = Arc::clone(&self.history.epoch().set);
            let blocks = peers::ask_blocks(&self.mesh, set, height, peer).await;
            if blocks.is_empty() {
                unanswered += 1;
                continue;
            }
            let store = Arc::clone(&self.store);
            let history = Arc::clone(&self.history);
            let write = Arc::clone(&self.write);
            let replaced = tokio::task::spawn_blocking(move || {
                let mut damaged = store.damaged();
                damaged.retain(|it| (height.0..height.0 + blocks.len() as u64).contains(&it.0));
                let wanted = blocks.iter().filter(|block| damaged.contains(&block.header.height));
                replace(&write, wanted, &history)
            });
            let Ok((count, error)) = replaced.await else { return };
            if count > 0 {
                let peer = self.mesh.name(peer);
                tracing::info!(
                    target: LOG_TARGET,
                    height = height.0,
                    blocks = count,
                    peer,
                    "damaged blocks were replaced with a peer's"
                );
            }
            let failed = error.is_some();
            if let Some(error) = error.filter(|_| !self.failed) {
                tracing::warn!(
                    target: LOG_TARGET, %error, height = height.0,
                    "a damaged block could not be replaced"
                );
            }
            self.failed = failed;
        }
    }

    /// Requests blocks before the snapshot from one peer, for [`LOOK_EVERY`] at most. Returns whether
    /// it has provided some.
    async fn backfill_from_peer(&mut self, peer: Peer) -> bool {
        let (watch, first) = (Stopwatch::start(), first_absent(&*self.store));
        let mut next = first;
        while let Some(height) = next.filter(|_| watch.elapsed() < LOOK_EVERY) {
            let set = Arc::clone(&self.history.epoch().set);
            let blocks = peers::ask_blocks(&self.mesh, set, height, peer).await;
            let (store, history) = (Arc::clone(&self.store), Arc::clone(&self.history));
            let write = Arc::clone(&self.write);
            let stored = tokio::task::spawn_blocking(move || {
                let is_wanted = |it: &&Block| first_absent(&*store) == Some(it.header.height);
                replace(&write, blocks.iter().filter(is_wanted), &history)
            });
            let Ok((count, error)) = stored.await else { break };
            next = first_absent(&*self.store);
            if let Some(error) = error.as_ref().filter(|_| !self.failed) {
                tracing::warn!(
                    target: LOG_TARGET, %error, height = height.0,
                    "a block before the snapshot could not be stored"
                );
            }
            self.failed = error.is_some() || self.failed && count == 0;
            if count == 0 {
                break;
            }
        }
        next != first
    }
}

fn first_absent(store: &dyn Store) -> Option<Height> {
    store.snapshots()?.first_absent()
}

/// Stores blocks of a peer that the store lacks. Returns their number, and the error if not all were
/// stored.
fn replace<'a>(
    write: &StoreRepaired,
    blocks: impl Iterator<Item = &'a Block>,
    history: &History,
) -> (usize, Option<StoreError>) {
    let mut count = 0;
    for block in blocks {
        if let Err(error) = history.verify(block) {
            let why = format!("block {}: {error}", block.header.height);
            return (count, Some(StoreError::Foreign(why)));
        }
        match write(block) {
            Ok(()) => count += 1,
            Err(error) => return (count, Some(error)),
        }
    }
    (count, None)
}
