//! Changes one validator at a time: record it in the status, apply its template, replace its pod,
//! wait until it votes again. The next action is derived from the observed objects each time. The
//! status only records the validator and the time, so the operator can stop and continue at any
//! point.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    PlanStep, Progress,
    changes::{NextAction, PendingChange, pending_changes},
    founding::restart,
    guard::{is_back, may_stop, pauses_writes, why_not_settled},
    input::PlanInput,
    turns::Turns,
    writes::apply,
};
use crate::{
    check::Membership,
    crd::{OperationStatus, UpdateStrategy},
    health::leader,
};

type ChangePlan = (Vec<PlanStep>, Option<OperationStatus>, Progress);

/// The next action for the validators that change a change.
pub(super) fn next(input: &PlanInput<'_>) -> ChangePlan {
    let changes = pending_changes(input);
    if input.checked.spec.update.strategy == UpdateStrategy::OnDelete {
        return (vec![], None, await_deletion(input, &changes));
    }
    let changeable = |operation: &&OperationStatus| {
        !input.is_fenced(&operation.target)
            && input.changeable().any(|validator| validator.name == operation.target)
    };
    if let Some(operation) = input.operation().filter(changeable) {
        let target = &operation.target;
        let is_ready = input.is_working(target);
        match changes.iter().find(|change| change.validator == *target) {
            None if is_back(input, target) => {}
            None => {
                return match needed_repair(input, target, &changes) {
                    Some(change) => begin(input, change, &changes),
                    None => await_return(input, operation, changes.len()),
                };
            }
            // The recorded validator still serves, and another one that needs a change is not
            // ready. That one is changed first: otherwise each would wait for the other.
            Some(_)
                if is_ready
                    && next_target(input, &changes).is_some_and(|change| {
                        change.validator != *target && !input.is_working(&change.validator)
                    }) => {}
            Some(change) if change.to == operation.to => {
                return advance(input, operation, change, &changes);
            }
            // The spec has changed since. If the recorded validator is not ready, it stays the
            // first.
            Some(change) if !is_ready => return begin(input, change, &changes),
            Some(_) => {}
        }
    }
    match next_target(input, &changes) {
        Some(change) => begin(input, change, &changes),
        None => (vec![], None, without_changes(input)),
    }
}

/// The change of a validator that is out of order, if the recorded one cannot be back before an election or a
/// quorum. Either may need the vote of the other one, and stopping that one costs none.
fn needed_repair<'a>(
    input: &PlanInput<'_>,
    target: &str,
    changes: &'a [PendingChange],
) -> Option<&'a PendingChange> {
    let Membership { pending, new_keys, .. } = &input.checked.membership;
    let needs_others = pending.iter().any(|it| it == target)
        || new_keys.contains_key(target)
        || input.health(target).report().is_some_and(|report| !report.quorum);
    changes.iter().find(|PendingChange { validator, .. }| {
        needs_others
            && !input.is_working(validator)
            && input.health(validator).certainly_does_not_vote()
    })
}

/// The validator to change next: first those that are not ready, last the leader, because stopping
/// it causes an election.
fn next_target<'a>(
    input: &PlanInput<'_>,
    changes: &'a [PendingChange],
) -> Option<&'a PendingChange> {
    let due = changes.iter().filter(|change| !matches!(change.next, NextAction::Await));
    // During an election, the previous leader is likely to be elected again.
    let before = || input.cluster.status.as_ref()?.leader.as_deref();
    let leader = leader(input.observed).or_else(before);
    due.min_by_key(|change| {
        let health = input.health(&change.validator);
        (
            input.is_working(&change.validator) || health.is_unknown(),
            leader == Some(change.validator.as_str()),
        )
    })
}

/// Records the validator in the status. The next pass begins the change.
fn begin(input: &PlanInput<'_>, change: &PendingChange, changes: &[PendingChange]) -> ChangePlan {
    let target = &change.validator;
    let awaits = |reason, message| {
        // A change that has begun stays recorded until its validator is ready again.
        let operation = input.operation().filter(|operation| operation.target == *target).cloned();
        (vec![], operation, Progress::Waiting { reason, message })
    };
    if input.checked.spec.update.strategy == UpdateStrategy::Supervised && !input.checked.approved {
        let generation = input.checked.generation;
        let names: Vec<_> = changes.iter().map(|change| change.validator.as_str()).collect();
        let pauses = names.iter().any(|name| pauses_writes(input, name));
        let cost = if pauses { ", and pause writes while a validator restarts" } else { "" };
        let message = format!(
            "changes of {} wait for approval{cost}: set the annotation cairndb.io/approve-update=\"{generation}\"",
            names.join(", ")
        );
        return awaits("AwaitingApproval", message);
    }
    if let Err(wait) = may_stop(input, target) {
        return awaits(wait.reason, wait.message);
    }
    let operation = OperationStatus {
        kind: change.kind,
        target: target.clone(),
        to: change.to.clone(),
        started_at: Time(input.observed.now),
        replaces: input.health(target).pod_uid().map(str::to_owned),
        approved: approval(input),
    };
    (vec![], Some(operation), updating(input, target, after(target, changes)))
}

/// The next action of the recorded change.
fn advance(
    input: &PlanInput<'_>,
    operation: &OperationStatus,
    change: &PendingChange,
    changes: &[PendingChange],
) -> ChangePlan {
    let target = &operation.target;
    let mut operation = operation.clone();
    if let Err(wait) = may_stop(input, target) {
        let progress = Progress::Waiting { reason: wait.reason, message: wait.message };
        return (vec![], Some(operation), progress);
    }
    // The wait for other members does not count towards the timeout.
    if matches!(change.next, NextAction::Restart)
        && Turns::of(input.checked, input.observed).is_some()
    {
        operation.started_at = Time(input.observed.now);
    }
    let steps = match &change.next {
        NextAction::Apply { config, stateful_set } => {
            let both = [config, stateful_set].map(|manifest| apply(input, manifest));
            both.into_iter().flatten().collect()
        }
        NextAction::Await => vec![],
        NextAction::Restart => restart(input, target).into_iter().collect(),
    };
    (steps, Some(operation), updating(input, target, after(target, changes)))
}

/// The recorded validator has its new template and is not ready yet.
fn await_return(input: &PlanInput<'_>, operation: &OperationStatus, waiting: usize) -> ChangePlan {
    let target = operation.target.clone();
    let health = input.health(&target);
    let same_pod = health.pod_uid().is_some() && health.pod_uid() == operation.replaces.as_deref();
    // The pod was to be replaced, but is still the old one.
    if same_pod
        && !health.is_ready()
        && !health.is_terminating()
        && may_stop(input, &target).is_ok()
    {
        let steps = restart(input, &target).into_iter().collect();
        let progress = updating(input, &target, waiting);
        return (steps, Some(operation.clone()), progress);
    }
    if !is_overdue(input, operation) {
        let progress = updating(input, &target, waiting);
        return (vec![], Some(operation.clone()), progress);
    }
    // An approval from before the change began does not count again: otherwise a halt would have no
    // effect.
    if input.checked.approved && operation.approved != approval(input) {
        let again = OperationStatus {
            started_at: Time(input.observed.now),
            replaces: health.pod_uid().map(str::to_owned),
            approved: approval(input),
            ..operation.clone()
        };
        let progress = updating(input, &target, waiting);
        return (vec![], Some(again), progress);
    }
    let message = format!(
        "{target} did not become ready within {} s: {}",
        input.checked.spec.update.timeout_seconds,
        why_not_settled(input, &target).unwrap_or_else(|| health.why_not_ready())
    );
    (vec![], Some(operation.clone()), Progress::Halted { target, message })
}

/// Whether the timeout has passed since the change began, or since the pod was created if that is
/// later.
fn is_overdue(input: &PlanInput<'_>, operation: &OperationStatus) -> bool {
    let since: Timestamp = operation.started_at.0;
    let since = input.health(&operation.target).pod_since().map_or(since, |pod| pod.max(since));
    let limit = SignedDuration::from_secs(input.checked.spec.update.timeout_seconds.into());
    input.observed.now.duration_since(since) >= limit
}

/// The generation whose approval a change uses.
fn approval(input: &PlanInput<'_>) -> Option<i64> {
    input.checked.approved.then_some(input.checked.generation)
}

fn updating(input: &PlanInput<'_>, target: &str, remaining: usize) -> Progress {
    let pauses_writes = pauses_writes(input, target);
    Progress::Updating { target: target.to_owned(), remaining, pauses_writes }
}

/// The number of validators that are changed after this one.
fn after(target: &str, changes: &[PendingChange]) -> usize {
    changes.iter().filter(|change| change.validator != target).count()
}

/// `OnDelete`: the templates are applied, and users delete the pods.
fn await_deletion(input: &PlanInput<'_>, changes: &[PendingChange]) -> Progress {
    let old = changes.iter().filter(|change| matches!(change.next, NextAction::Restart));
    let pods: Vec<_> = old.map(|change| input.checked.name.pod(&change.validator)).collect();
    if pods.is_empty() {
        return without_changes(input);
    }
    let message = format!("these pods are updated when you delete them: {}", pods.join(", "));
    Progress::Waiting { reason: "AwaitingDeletion", message }
}

/// No validator needs a change. At the first start, some may not be ready yet.
fn without_changes(input: &PlanInput<'_>) -> Progress {
    let conditions = input.cluster.status.iter().flat_map(|status| &status.conditions);
    let before = conditions.into_iter().find(|condition| condition.type_ == "Progressing");
    let first_time = before.is_none_or(|condition| {
        ["Founding", "Starting", "Suspended"].contains(&condition.reason.as_str())
    });
    let validators = input.checked.spec.validators.iter().map(|validator| &validator.name);
    let waiting_for: Vec<_> = validators
        .filter(|name| !input.is_fenced(name) && !input.checked.barred.contains_key(*name))
        .filter(|name| !is_back(input, name))
        .cloned()
        .collect();
    if let Some(refusal) = input.checked.barred.values().next() {
        return Progress::Waiting { reason: refusal.reason, message: refusal.to_string() };
    }
    if first_time && !waiting_for.is_empty() {
        return Progress::Starting { waiting_for };
    }
    if let Some(refusal) = input.checked.skipped.first() {
        return Progress::Waiting { reason: refusal.reason, message: refusal.to_string() };
    }
    if input.checked.order_change.interim.keys().any(|name| !input.is_fenced(name)) {
        let order = input.checked.spec.order.kind;
        let message =
            format!("the order {order:?} follows when all validators are ready with Direct");
        return Progress::Waiting { reason: "NotCaughtUp", message };
    }
    Progress::Settled
}
