//! Gives [`cairn_pruning`] its facts, and publishes its status. A node with all blocks and without `retention`
//! sends no request, unless it is stuck, far behind the others, or has a damaged block.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use cairn_api_types::{NodeStatus, SinkState, SinkStatus};
use cairn_base::exit::Failure;
use cairn_chain::{
    fetch::{BlockSource, Fetch},
    requests::{SnapshotRequest, StoredRange},
};
use cairn_ledger::{genesis::Genesis, ids::Height};
use cairn_mesh::Peer;
use cairn_pruning::{Facts, Hold, KEPT_BLOCKS, Pruner, Round};
use cairn_store::Store;
use cairn_telemetry::metrics::Metrics;
use futures_util::future::join_all;
use tokio::{
    sync::watch,
    task::block_in_place,
    time::{sleep, timeout},
};

use crate::{config::Config, epoch::Node, store_failure};

const ROUND_EVERY: Duration = Duration::from_secs(1);

const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// A node that is left behind takes a snapshot after so many rounds without a new block, if no connected
/// validator has its next block.
const STUCK_ROUNDS_MAX: u32 = 2;

/// It waits for so many rounds if a validator claims to have that block.
const STUCK_ROUNDS_WITH_OFFER_MAX: u32 = 30;

/// A node also takes a snapshot after so many rounds in which only validators that may be faulty offer its
/// next block. They could send blocks so slowly that it never catches up.
const SCARCE_ROUNDS_MAX: u32 = 30;

pub(crate) fn open(
    config: &Config,
    genesis: &Genesis,
    store: &Arc<dyn Store>,
    metrics: &Arc<Metrics>,
) -> Result<Pruner, Failure> {
    if config.retention.is_some() {
        // From now on the store remembers what snapshots need of the blocks that it drops.
        block_in_place(|| store.prune(Height(0))).map_err(store_failure)?;
    }
    Pruner::new(Arc::clone(store), genesis.chain(), config.retention.clone(), Arc::clone(metrics))
        .map_err(|error| Failure::general(format!("no thread for pruning: {error}")))
}

/// Runs until it is aborted, or has set `wants_snapshot`.
pub(crate) async fn run(
    node: Arc<Node>,
    source: Arc<dyn BlockSource>,
    status: watch::Sender<NodeStatus>,
    wants_snapshot: Arc<AtomicBool>,
) {
    let takes_snapshots =
        node.config.snapshot_min_outputs.is_some() && node.store.snapshots().is_some();
    let mut stuck_rounds = 0;
    let mut scarce_rounds = 0;
    loop {
        let before = node.query.height();
        sleep(ROUND_EVERY).await;
        let tip = node.query.height();
        let history = node.query.history();
        let best_peer = status.borrow().best_peer;
        let is_stuck = tip == before && best_peer > tip.0;
        stuck_rounds = if is_stuck { stuck_rounds + 1 } else { 0 };
        let is_far_behind = history.rules().has_erasure() && best_peer > tip.0 + KEPT_BLOCKS;
        let is_behind = is_stuck || is_far_behind;
        if !is_behind && !node.pruner.is_concerned() && status.borrow().pruning.is_none() {
            continue;
        }
        let others = (0..)
            .zip(history.epoch().set.validators())
            .filter(|(_, validator)| validator.member_key != node.member_key.public());
        let others: Vec<Peer> = others.map(|(peer, _)| peer).collect();
        let answers = join_all(others.iter().map(|peer| ask_for_range(&*source, *peer, tip))).await;
        // The indexes of another epoch stand for other validators.
        if node.query.history().epoch().made != history.epoch().made {
            continue;
        }
        let ranges: Vec<_> = answers.into_iter().flatten().collect();
        let is_offered = ranges.iter().any(|(_, range)| range.after <= tip);
        let Round { status: pruning, is_left_behind, is_next_scarce } = block_in_place(|| {
            let all_answered = ranges.len() == others.len();
            let sinks = status.borrow().sinks.clone();
            node.pruner.round(&Facts {
                history: &history,
                expiry_ms: node.clock.expiry_ms(),
                ranges,
                all_answered,
                is_observer: node.config.observer.is_some(),
                takes_snapshots,
                unreadable_because: node
                    .tiered
                    .as_ref()
                    .and_then(|tiered| tiered.unreadable_because()),
                holds: &|to| collect_holds(&node, &sinks, to),
            })
        });
        scarce_rounds = if is_next_scarce { scarce_rounds + 1 } else { 0 };
        // The others have executed a block that no validator sends, so only their state leads past it.
        let is_next_lost = stuck_rounds >= STUCK_ROUNDS_WITH_OFFER_MAX
            && node.store.damaged().contains(&tip.next());
        if takes_snapshots && (scarce_rounds >= SCARCE_ROUNDS_MAX || is_next_lost) {
            wants_snapshot.store(true, Ordering::Relaxed);
            return;
        }
        if is_left_behind && takes_snapshots && is_stuck {
            let rounds_max =
                if is_offered { STUCK_ROUNDS_WITH_OFFER_MAX } else { STUCK_ROUNDS_MAX };
            if stuck_rounds >= rounds_max {
                wants_snapshot.store(true, Ordering::Relaxed);
                return;
            }
            continue;
        }
        // Nothing that waits for a change of the status depends on pruning.
        status.send_if_modified(|status| {
            status.pruning = pruning;
            false
        });
    }
}

async fn ask_for_range(
    source: &dyn BlockSource,
    peer: Peer,
    tip: Height,
) -> Option<(Peer, StoredRange)> {
    let answer =
        timeout(ANSWER_TIMEOUT, source.fetch(peer, Fetch::Snapshot(SnapshotRequest::Stored(tip))))
            .await;
    Some((peer, StoredRange::decode(&answer.ok()?.ok()?).ok()?))
}

/// The blocks that the eraser, the links and the node's own sinks still need.
fn collect_holds(node: &Node, sinks: &[SinkStatus], wanted: Height) -> Vec<Hold> {
    let scanned = node.eraser.scanned(wanted);
    let mut holds = vec![(scanned, format!("erasures are known only up to block {scanned}"))];
    let indexed = node.linker.prunable_to();
    holds.extend(indexed.map(|to| (to, format!("open moves are recorded only up to block {to}"))));
    let listed = node.tiered.as_ref().map(|tiered| tiered.prunable_to(wanted));
    holds.extend(
        listed.map(|to| (to, format!("erasures and times are listed only up to block {to}"))),
    );
    if node.config.sinks.runs_here() && sinks.is_empty() {
        holds.push((Height(0), "its sinks have not started".to_owned()));
    }
    let why = |name| {
        format!(
            "sink {name} needs the class or the issuers of assets of any age: run it on a node without `retention`"
        )
    };
    if node.tiered.is_none() {
        holds.extend(node.config.sinks.needing_history().map(|name| (Height(0), why(name))));
    }
    // The resolver has no position. Every other sink compares its last block with the node's.
    let reading =
        sinks.iter().filter(|sink| sink.name != "resolve" || sink.state != SinkState::Running);
    holds.extend(
        reading.map(|sink| (Height(sink.height.unwrap_or(0).saturating_sub(1)), sink.to_string())),
    );
    holds
}
