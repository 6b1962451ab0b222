//! Submits admitted transactions to the mempool, and waits for their decision if the client does.
//! API v1 and v2 both use it, for one transaction and for many.

use std::{pin::pin, sync::Arc, time::Duration};

use axum::http::HeaderValue;
use cairn_ledger::{ids::Hash, transaction::Admitted};
use tokio::{
    sync::{oneshot, watch},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{Api, NodeStatus, error::ApiError, submission_trace::SubmissionTrace};
use cairn_base::clock;
use cairn_mempool::{AdmissionMode, SubmitOutcome};

/// When the client gets its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// As soon as the transactions are in the mempool.
    Accepted,
    /// When all transactions are decided, after this time, or earlier without a quorum.
    Committed(Duration),
}

/// Submits transactions together: all are taken or none. A member of a group that comes alone is held
/// for the others.
///
/// Returns the outcome of each, in order, when the client waits for it; otherwise nothing.
/// [`SubmitOutcome::Unknown`] means that there was no decision in time.
///
/// # Errors
/// [`ApiError::Busy`] when the mempool is full, [`ApiError::StorageFull`] when the disk almost is,
/// [`ApiError::NotAValidator`] at a guest.
pub(super) async fn submit(
    api: &Api,
    admitted: Vec<Arc<Admitted>>,
    wait: Wait,
    submission: &SubmissionTrace,
) -> Result<Vec<SubmitOutcome>, ApiError> {
    let Some(first) = admitted.first().map(|admitted| admitted.id()) else {
        submission.rejected();
        return Ok(Vec::new());
    };
    check_open(api)?;
    let count = admitted.len();
    submission.set_transactions(first, count);
    let client = submission.client;
    let trace = submission.transaction_trace();
    let waiting = match admitted.as_slice() {
        [member] if can_wait_for_group(member) => {
            vec![hold(api, submission, Arc::clone(member)).await?]
        }
        _ if wait == Wait::Accepted && !submission.logs_decision() => {
            api.mempool.submit_all(client, admitted, trace).map_err(ApiError::Busy)?;
            return Ok(Vec::new());
        }
        _ => api.mempool.submit_each(client, admitted, trace).map_err(ApiError::Busy)?,
    };
    submission.log_admitted(first, count);
    let Wait::Committed(commit_timeout) = wait else {
        if submission.logs_decision() {
            submission.log_when_decided(waiting);
        }
        return Ok(Vec::new());
    };
    let outcomes = outcomes(api, waiting, commit_timeout).await;
    submission.log_decided(&outcomes);
    Ok(outcomes)
}

/// Checks that this validator takes transactions.
pub(super) fn check_open(api: &Api) -> Result<(), ApiError> {
    if let NodeStatus { observer: Some(_), reads_only_because: Some(why), .. } =
        &*api.status.borrow()
    {
        return Err(ApiError::ObserverReadsOnly(why.clone()));
    }
    if is_excluded(&api.status.borrow()) {
        return Err(ApiError::NotAValidator);
    }
    if api.mempool.admission_mode() != AdmissionMode::Open {
        return Err(ApiError::StorageFull);
    }
    Ok(())
}

/// The number of validators, which limits the size of a group.
pub(super) fn validators(api: &Api) -> usize {
    api.query.history().epoch().set.validators().len()
}

/// A member that is past its deadline by the clock goes into a block, which alone can call it expired.
fn can_wait_for_group(transaction: &Admitted) -> bool {
    let terms = transaction.terms().filter(|terms| terms.group.is_some());
    terms.and_then(|terms| terms.until).is_some_and(|until| clock::unix_ms() < until)
}

async fn hold(
    api: &Api,
    submission: &SubmissionTrace,
    member: Arc<Admitted>,
) -> Result<oneshot::Receiver<SubmitOutcome>, ApiError> {
    let mempool = Arc::clone(&api.mempool);
    let validators = validators(api);
    let client = submission.client;
    let hashes = submission.group_members.as_ref().map(member_hashes).transpose()?;
    let held =
        tokio::task::spawn_blocking(move || mempool.hold(client, &member, hashes, validators));
    held.await.map_err(|_| ApiError::Stopping)?.map_err(ApiError::Group)
}

fn member_hashes(header: &HeaderValue) -> Result<Vec<Hash>, ApiError> {
    let list = header.to_str().unwrap_or_default();
    let hashes: Result<Vec<Hash>, _> = list.split(',').map(|hash| hash.trim().parse()).collect();
    hashes.map_err(|_| ApiError::Parameter {
        name: "Cairn-Group-Members",
        text: "needs the hashes of all members, each as 64 hexadecimal digits, separated by commas",
    })
}

/// Waits for decisions, for at most `commit_timeout`.
pub(super) async fn outcomes(
    api: &Api,
    waiting: Vec<oneshot::Receiver<SubmitOutcome>>,
    commit_timeout: Duration,
) -> Vec<SubmitOutcome> {
    // One deadline for all, because they were submitted together.
    let mut deadline = pin!(give_up(api, commit_timeout));
    let mut outcomes = Vec::with_capacity(waiting.len());
    let mut in_time = true;
    for mut outcome in waiting {
        if in_time {
            tokio::select! {
                biased;
                outcome = &mut outcome => {
                    outcomes.push(outcome.unwrap_or(SubmitOutcome::Unknown));
                    continue;
                }
                () = &mut deadline => in_time = false,
            }
        }
        outcomes.push(outcome.try_recv().unwrap_or(SubmitOutcome::Unknown));
    }
    outcomes
}

/// A write at a healthy validator watches the status only after this time. The status changes with each
/// block, and every change wakes all that watch it.
const WATCH_AFTER: Duration = Duration::from_millis(250);

/// Returns when a write waits no longer for its decision.
async fn give_up(api: &Api, commit_timeout: Duration) {
    let until = Instant::now() + commit_timeout;
    let is_healthy = |status: &NodeStatus| !lacks_quorum(status) && !is_excluded(status);
    if is_healthy(&api.status.borrow()) {
        sleep(WATCH_AFTER.min(commit_timeout)).await;
    }
    // Boxed, because few writes get here.
    Box::pin(async {
        tokio::select! {
            () = sleep_until(until) => {}
            () = lasting(api.status.clone(), lacks_quorum, api.settings.outage_timeout) => {}
            () = lasting(api.status.clone(), is_excluded, EXCLUDED_TIMEOUT) => {}
        }
    })
    .await;
}

/// How long a write still waits after its validator was voted out. The last block may have it.
const EXCLUDED_TIMEOUT: Duration = Duration::from_millis(500);

fn lacks_quorum(status: &NodeStatus) -> bool {
    status.no_quorum_because.is_some()
}

/// Whether it is no validator, as after it was voted out. The log takes nothing from it.
fn is_excluded(status: &NodeStatus) -> bool {
    let NodeStatus { voting_power, validator, .. } = status;
    let is_unlisted = !voting_power.is_empty() && !voting_power.contains_key(validator);
    status.observer.is_none() && (status.member_key_unelected || is_unlisted)
}

/// Returns once a condition has held for this time.
async fn lasting(
    mut status: watch::Receiver<NodeStatus>,
    holds: fn(&NodeStatus) -> bool,
    duration: Duration,
) {
    loop {
        // The sender is dropped when the validator stops, which ends the request.
        if status.wait_for(holds).await.is_err() {
            return std::future::pending().await;
        }
        let ends = async { status.wait_for(|status| !holds(status)).await.is_ok() };
        match timeout(duration, ends).await {
            Ok(true) => {}
            Ok(false) => return std::future::pending().await,
            Err(_) => return,
        }
    }
}
