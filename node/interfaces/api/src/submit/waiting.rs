//! Waits for the outcomes of submitted transactions.
//!
//! The wait ends before its timeout when no decision can be expected: the validator has had no quorum for some time,
//! or it was voted out.

use std::{pin::pin, time::Duration};

use cairn_mempool::SubmitOutcome;
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::is_excluded;
use crate::{Api, NodeStatus};

/// A request at a healthy validator watches the status only after this time. The status changes with each
/// block, and every change wakes all requests that watch it.
const WATCH_STATUS_AFTER: Duration = Duration::from_millis(250);

/// How long a request still waits after its validator was voted out. The last block may have its transactions.
const EXCLUDED_TIMEOUT: Duration = Duration::from_millis(500);

/// Returns an outcome for each receiver, in order. A transaction without a decision in time has
/// [`SubmitOutcome::Unknown`].
pub(crate) async fn wait_for_outcomes(
    api: &Api,
    receivers: Vec<oneshot::Receiver<SubmitOutcome>>,
    commit_timeout: Duration,
) -> Vec<SubmitOutcome> {
    // All transactions have one deadline, because they were submitted together.
    let mut deadline = pin!(wait_for_deadline(api, commit_timeout));
    let mut has_deadline_passed = false;
    let mut outcomes = Vec::with_capacity(receivers.len());
    for mut receiver in receivers {
        if !has_deadline_passed {
            tokio::select! {
                biased;
                outcome = &mut receiver => {
                    // If the mempool drops the sender, this validator will not learn the decision.
                    outcomes.push(outcome.unwrap_or(SubmitOutcome::Unknown));
                    continue;
                }
                () = &mut deadline => has_deadline_passed = true,
            }
        }
        outcomes.push(receiver.try_recv().unwrap_or(SubmitOutcome::Unknown));
    }
    outcomes
}

/// Returns when a request must stop waiting for its decision.
async fn wait_for_deadline(api: &Api, commit_timeout: Duration) {
    let deadline = Instant::now() + commit_timeout;
    if is_healthy(&api.status.borrow()) {
        sleep(WATCH_STATUS_AFTER.min(commit_timeout)).await;
    }
    // The future is boxed, so that the many requests that end before this point do not carry its size.
    Box::pin(async {
        let outage_timeout = api.settings.outage_timeout;
        tokio::select! {
            () = sleep_until(deadline) => {}
            () = wait_until_held_for(api.status.clone(), lacks_quorum, outage_timeout) => {}
            () = wait_until_held_for(api.status.clone(), is_excluded, EXCLUDED_TIMEOUT) => {}
        }
    })
    .await;
}

/// Returns once a condition has held without interruption for `duration`.
async fn wait_until_held_for(
    mut status: watch::Receiver<NodeStatus>,
    condition: fn(&NodeStatus) -> bool,
    duration: Duration,
) {
    while status.wait_for(condition).await.is_ok() {
        let interruption = async { status.wait_for(|status| !condition(status)).await.is_ok() };
        let Ok(is_interrupted) = timeout(duration, interruption).await else { return };
        if !is_interrupted {
            break;
        }
    }
    // The sender of the status is dropped, so the validator stops. The condition has not held for long enough, so
    // this function never returns: the request ends with the validator, or at its own deadline.
    std::future::pending().await
}

fn is_healthy(status: &NodeStatus) -> bool {
    !lacks_quorum(status) && !is_excluded(status)
}

fn lacks_quorum(status: &NodeStatus) -> bool {
    status.no_quorum_because.is_some()
}
