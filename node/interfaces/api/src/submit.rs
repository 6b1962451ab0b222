//! Submits admitted transactions to the mempool, and waits for their decision if the client does.
//! API v1 and v2 both use it, for one transaction and for many.
//!
//! A *group* is a set of transactions that are committed together or not at all. Its members may come from different
//! parties, each in a request of its own. A *member of the federation* is something else: an organisation.

use std::{sync::Arc, time::Duration};

use axum::http::HeaderValue;
use cairn_base::clock;
use cairn_ledger::{ids::Hash, transaction::Admitted};
use cairn_mempool::{AdmissionMode, SubmitOutcome};
use tokio::sync::oneshot;

use crate::{Api, NodeStatus, error::ApiError, submission_trace::SubmissionTrace};

mod waiting;

pub(crate) use waiting::wait_for_outcomes;

/// When the client gets its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// As soon as the transactions are in the mempool.
    Accepted,
    /// When all transactions are decided, but at the latest after this time. The wait ends earlier if the validator has
    /// no quorum.
    Committed(Duration),
}

/// Submits transactions together: the mempool takes all or none. A member of a group that comes alone is held
/// for the other members, unless its deadline has passed.
///
/// With [`Wait::Committed`] it returns the outcome of each transaction, in order, and otherwise no outcomes.
/// [`SubmitOutcome::Unknown`] means that there was no decision in time.
///
/// # Errors
/// [`ApiError::Busy`] when the mempool is full, the errors of [`check_accepts_transactions`], and for a member that
/// comes alone those of [`hold_for_group`].
pub(super) async fn submit(
    api: &Api,
    admitted: Vec<Arc<Admitted>>,
    wait: Wait,
    submission: &SubmissionTrace,
) -> Result<Vec<SubmitOutcome>, ApiError> {
    let Some(first_id) = admitted.first().map(|first| first.id()) else {
        submission.record_all_rejected();
        return Ok(Vec::new());
    };
    check_accepts_transactions(api)?;
    let count = admitted.len();
    submission.set_transactions(first_id, count);
    let client = submission.client;
    let trace = submission.transaction_trace();

    let receivers = if count == 1 && can_wait_for_group(&admitted[0]) {
        vec![hold_for_group(api, submission, Arc::clone(&admitted[0])).await?]
    } else if wait == Wait::Accepted && !submission.logs_decision() {
        // Neither the client nor the log needs the outcomes, so the mempool creates no channels for them. The line of
        // `log_admitted` is off too.
        api.mempool.submit_all(client, admitted, trace).map_err(ApiError::Busy)?;
        return Ok(Vec::new());
    } else {
        api.mempool.submit_each(client, admitted, trace).map_err(ApiError::Busy)?
    };
    submission.log_admitted(first_id, count);

    match wait {
        Wait::Accepted => {
            if submission.logs_decision() {
                submission.log_when_decided(receivers);
            }
            Ok(Vec::new())
        }
        Wait::Committed(commit_timeout) => {
            let outcomes = wait_for_outcomes(api, receivers, commit_timeout).await;
            submission.log_decided(&outcomes);
            Ok(outcomes)
        }
    }
}

/// Fails at an observer that only serves reads, at a node that [`is_excluded`], and when the disk is almost full.
pub(super) fn check_accepts_transactions(api: &Api) -> Result<(), ApiError> {
    if let NodeStatus { observer: Some(_), reads_only_because: Some(reason), .. } =
        &*api.status.borrow()
    {
        return Err(ApiError::ObserverReadsOnly(reason.clone()));
    }
    if is_excluded(&api.status.borrow()) {
        return Err(ApiError::NotAValidator);
    }
    // Only a lack of disk space restricts the mode, and the mempool leaves this check to its callers.
    if api.mempool.admission_mode() != AdmissionMode::Open {
        return Err(ApiError::StorageFull);
    }
    Ok(())
}

/// The number of validators in the current epoch, which limits the size of a group.
pub(super) fn validator_count(api: &Api) -> usize {
    api.query.history().epoch().set.validators().len()
}

/// Whether this node belongs to a member of the federation that is no validator, as after it was voted out. The other
/// validators take no transactions from it. An observer is never a validator, and does not count as excluded.
fn is_excluded(status: &NodeStatus) -> bool {
    let NodeStatus { voting_power, validator, .. } = status;
    // `validator` is this node's configured name. An empty map says nothing about who is a validator.
    let is_unlisted = !voting_power.is_empty() && !voting_power.contains_key(validator);
    // A member that was voted out meets both conditions. Only the first holds while a new member key awaits its
    // election, because the name stays listed. Only the second holds if the chain lists the key under another name.
    status.observer.is_none() && (status.member_key_unelected || is_unlisted)
}

/// Whether the transaction is a member of a group, and its deadline has not passed by this validator's clock. After the
/// deadline a member is not held but goes into a block, because only a block can refuse it as expired.
fn can_wait_for_group(transaction: &Admitted) -> bool {
    let Some(terms) = transaction.terms() else { return false };
    // The parser requires a deadline of every member.
    terms.group.is_some() && terms.until.is_some_and(|deadline_ms| clock::steady_ms() < deadline_ms)
}

/// Lets the mempool hold a member of a group until it has the other members.
async fn hold_for_group(
    api: &Api,
    submission: &SubmissionTrace,
    member: Arc<Admitted>,
) -> Result<oneshot::Receiver<SubmitOutcome>, ApiError> {
    let mempool = Arc::clone(&api.mempool);
    let validators = validator_count(api);
    let client = submission.client;
    let hashes = submission.group_members.as_ref().map(parse_member_hashes).transpose()?;
    // `hold` searches the held members for the whole group, which may take milliseconds.
    let holding =
        tokio::task::spawn_blocking(move || mempool.hold(client, &member, hashes, validators));
    holding.await.map_err(|_| ApiError::Stopping)?.map_err(ApiError::Group)
}

fn parse_member_hashes(header: &HeaderValue) -> Result<Vec<Hash>, ApiError> {
    // A header that is not ASCII becomes the empty text, which is no hash and gets the error below.
    let list = header.to_str().unwrap_or_default();
    let hashes: Result<Vec<Hash>, _> = list.split(',').map(|hash| hash.trim().parse()).collect();
    hashes.map_err(|_| ApiError::Parameter {
        name: "Cairn-Group-Members",
        text: "needs the hashes of all members, each as 64 hexadecimal digits, separated by commas",
    })
}
