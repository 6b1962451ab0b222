//! Submits the transactions of a list together. Each has its own report, and an invalid transaction affects only
//! the members of its group and the transactions that spend its outputs.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use cairn_api_types::{Report, TransactionStatus};
use cairn_ledger::{
    ids::{Height, TransactionId},
    refusal::Refusal,
    transaction::Admitted,
};
use cairn_mempool::{SubmitOutcome, check_group_size};
use cairn_telemetry::traces::TraceStage;

use super::{check_no_pending_spender, report_already_committed};
use crate::{
    Api,
    admission::{AdmissionResult, RejectedTransaction},
    error::ApiError,
    submission_trace::SubmissionTrace,
    submit::{Wait, submit, validator_count},
};

/// A transaction of a list after all checks.
enum CheckedItem {
    /// Admission has rejected it.
    Rejected(RejectedTransaction),
    /// Admission has accepted it, but it is not submitted: see [`check_unit`].
    Withheld {
        id: TransactionId,
        failure: ApiError,
    },
    Admitted(Arc<Admitted>),
}

/// Returns a report for each transaction, in order.
pub(super) async fn submit_list(
    api: &Arc<Api>,
    transactions: Vec<Arc<[u8]>>,
    wait: Wait,
    submission: &SubmissionTrace,
) -> Result<Vec<Report>, ApiError> {
    let height = api.query.height();
    let results = api.admission.check_list(submission.client, transactions).await?;
    let items = check_against_mempool(api, results);
    submission.reach(TraceStage::Checked);

    let mut to_submit = Vec::new();
    // The ids whose reports say `resubmitted`. It begins with the pending ids. The loop over the reports then adds each
    // id, which marks a second copy within this list.
    let mut submitted_ids = HashSet::new();
    for item in &items {
        if let CheckedItem::Admitted(admitted) = item {
            if api.mempool.is_pending(&admitted.id()) {
                submitted_ids.insert(admitted.id());
            }
            to_submit.push(Arc::clone(admitted));
        }
    }
    let mut outcomes = submit(api, to_submit, wait, submission).await?.into_iter();

    let mut reports = Vec::with_capacity(items.len());
    for item in items {
        let report = match item {
            CheckedItem::Rejected(RejectedTransaction {
                id: Some(id),
                refusal: Refusal::Duplicate(_),
                ..
            }) => report_already_committed(api, id).await?,
            CheckedItem::Rejected(rejected) => {
                let id = rejected.id;
                report_failure(id, &ApiError::from(rejected), height)
            }
            CheckedItem::Withheld { id, failure } => report_failure(Some(id), &failure, height),
            CheckedItem::Admitted(admitted) => {
                let id = admitted.id();
                let is_first_submission = submitted_ids.insert(id);
                report_outcome(api, id, outcomes.next(), height).resubmitted(!is_first_submission)
            }
        };
        reports.push(report);
    }
    Ok(reports)
}

/// Decides which admitted transactions are submitted. A *unit* is one transaction or all members of a group, and is
/// submitted or withheld as a whole.
fn check_against_mempool(api: &Api, results: Vec<AdmissionResult>) -> Vec<CheckedItem> {
    let mut items = Vec::with_capacity(results.len());
    let mut unit = Vec::new();
    let mut withheld = HashMap::new();
    for result in results {
        match result {
            Ok(admitted) => unit.push(admitted),
            Err(rejected) => items.push(CheckedItem::Rejected(rejected)),
        }
        // Admission accepts or rejects the members of a group together, and they stand next to each other. So `unit` is
        // filled without a gap. After a rejection it is empty, and the check below does nothing.
        let group = unit.first().and_then(|first| first.group());
        if group.is_some_and(|group| unit.len() < group.size) {
            continue;
        }
        match check_unit(api, &unit, &withheld) {
            Ok(()) => items.extend(unit.drain(..).map(CheckedItem::Admitted)),
            Err(failure) => {
                for admitted in unit.drain(..) {
                    let id = admitted.id();
                    withheld.insert(id, failure.clone());
                    items.push(CheckedItem::Withheld { id, failure: failure.clone() });
                }
            }
        }
    }
    items
}

/// Fails if the unit is too large a group, if it spends an output of a `withheld` transaction, or if a pending
/// transaction spends one of its inputs.
fn check_unit(
    api: &Api,
    unit: &[Arc<Admitted>],
    withheld: &HashMap<TransactionId, ApiError>,
) -> Result<(), ApiError> {
    if unit.first().is_some_and(|first| first.group().is_some()) {
        check_group_size(unit, validator_count(api)).map_err(ApiError::Group)?;
    }
    for input in unit.iter().flat_map(|member| member.inputs()) {
        // A block would refuse a unit that spends a withheld transaction, so the unit gets that transaction's failure.
        if let Some(spent) = input.spends
            && let Some(failure) = withheld.get(&spent.transaction)
        {
            return Err(failure.clone());
        }
    }
    for member in unit {
        check_no_pending_spender(api, member)?;
    }
    Ok(())
}

fn report_failure(id: Option<TransactionId>, failure: &ApiError, as_of: Height) -> Report {
    Report::new(id, TransactionStatus::Refused, as_of).because(failure.reason())
}

/// `outcome` is `None` if the client does not wait for the decision.
fn report_outcome(
    api: &Api,
    id: TransactionId,
    outcome: Option<SubmitOutcome>,
    as_of: Height,
) -> Report {
    match outcome {
        None => Report::new(Some(id), TransactionStatus::Pending, as_of),
        Some(SubmitOutcome::Committed(place)) => Report::committed(id, place, as_of),
        Some(SubmitOutcome::Refused(place, refusal)) => Report::refused(id, place, &refusal, as_of),
        Some(SubmitOutcome::Unknown) => {
            let failure = ApiError::undecided(api, id, api.settings.commit_timeout);
            Report::new(Some(id), TransactionStatus::Unknown, as_of).because(failure.reason())
        }
    }
}
