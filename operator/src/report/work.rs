//! The conditions `Progressing` and `Degraded`.

use super::{
    Outcome, ReportInput,
    availability::not_voting,
    conditions::{ConditionStatus, Finding, refused, running},
    observers,
};
use crate::{
    apply::ApplyError,
    check::Checked,
    crd::StoreState,
    health::{Health, one_line},
    manifest::Kind,
    plan::Progress,
};

/// How many mutated objects a message names. The log has all.
const MUTATIONS_MAX: usize = 8;

pub(super) fn progressing(input: &ReportInput<'_>) -> Finding {
    let name = "Progressing";
    if input.cluster.spec.paused {
        return Finding::new(
            name,
            ConditionStatus::False,
            "Paused",
            "spec.paused: nothing is changed",
        );
    }
    let (plan, applied) = match input.outcome {
        Outcome::Refused(refusals) => {
            return refused(input, name).unwrap_or_else(|| {
                let reason = refusals.first().map_or("Refused", |refusal| refusal.reason);
                Finding::new(
                    name,
                    ConditionStatus::False,
                    reason,
                    "nothing is changed until the spec is corrected",
                )
            });
        }
        Outcome::Planned { plan, applied, .. } => (plan, applied),
    };
    if let Some((_, error)) = &applied.failed {
        return match error {
            ApplyError::NameConflict { .. } => {
                Finding::new(name, ConditionStatus::False, "NameConflict", error.to_string())
            }
            ApplyError::Refused { .. } => {
                Finding::new(name, ConditionStatus::False, "ApplyRefused", error.to_string())
            }
            ApplyError::Transient { .. } | ApplyError::Unanswered { .. } => {
                Finding::new(name, ConditionStatus::True, "Retrying", error.to_string())
            }
        };
    }
    if plan.progress == Progress::Settled && input.checked().is_some_and(|it| it.restore.is_some())
    {
        let message = "the validators continue the restored chain with new consensus keys";
        return Finding::new(name, ConditionStatus::True, "Restoring", message);
    }
    if let Some(message) = store_change(input).filter(|_| plan.progress == Progress::Settled) {
        return Finding::new(name, ConditionStatus::True, "ChangingStore", message);
    }
    let mut finding = of_progress(name, &plan.progress);
    if plan.progress == Progress::Settled
        && let Some(mutations) = mutations(input)
    {
        finding.message += &format!(", except for what admission control changed: {mutations}");
    }
    finding
}

/// What a change of the store waits for, while one is under way.
fn store_change(input: &ReportInput<'_>) -> Option<String> {
    input.checked()?.store_change.state.filter(|it| *it == StoreState::Mixed)?;
    let mut reports = input.observed.nodes.values().flatten();
    let copying =
        reports.find_map(|it| Some(format!("{}: {}", it.validator, it.store_change.as_ref()?)));
    Some(copying.unwrap_or_else(|| {
        "every validator has to run and copy its blocks, fenced ones too".into()
    }))
}

/// The objects that admission control changed, and their fields.
fn mutations(input: &ReportInput<'_>) -> Option<String> {
    let mut changed = Vec::new();
    for (key @ (kind, name), mutation) in &input.observed.mutations {
        if input.observed.objects.get(key).is_some_and(|live| mutation.applies_to(live)) {
            let fields: Vec<_> = mutation.fields.keys().map(String::as_str).collect();
            changed.push(one_line(&format!("{} {name}: {}", kind.names().kind, fields.join(", "))));
        }
    }
    changed.truncate(MUTATIONS_MAX);
    (!changed.is_empty()).then(|| changed.join("; "))
}

/// What the plan is doing, or why it does nothing.
fn of_progress(name: &'static str, progress: &Progress) -> Finding {
    match progress {
        Progress::Settled => Finding::new(
            name,
            ConditionStatus::False,
            "Settled",
            "everything is as the spec describes",
        ),
        Progress::Paused => {
            Finding::new(name, ConditionStatus::False, "Paused", "spec.paused: nothing is changed")
        }
        Progress::Suspended => Finding::new(
            name,
            ConditionStatus::False,
            "Suspended",
            "spec.suspend: no validator runs",
        ),
        Progress::Founding { waiting_for } => Finding::new(
            name,
            ConditionStatus::True,
            "Founding",
            format!("waiting for {waiting_for}"),
        ),
        Progress::Starting { waiting_for } => Finding::new(
            name,
            ConditionStatus::True,
            "Starting",
            format!("waiting for {}", waiting_for.join(", ")),
        ),
        Progress::Updating { target, remaining, pauses_writes } => {
            let cost = if *pauses_writes { "; writes pause while it restarts" } else { "" };
            let after = match remaining {
                0 => "the last one".to_owned(),
                more => format!("{more} more after it"),
            };
            Finding::new(
                name,
                ConditionStatus::True,
                "Updating",
                format!("changing {target}, {after}{cost}"),
            )
        }
        Progress::Waiting { reason, message } => {
            Finding::new(name, ConditionStatus::False, reason, message)
        }
        Progress::Halted { message, .. } => Finding::new(
            name,
            ConditionStatus::False,
            "UpdateHalted",
            format!(
                "{message}; no other validator is changed until it is back or the spec changes"
            ),
        ),
    }
}

/// Problems that need a person's attention. If a validator could not be asked, the status is
/// Unknown.
pub(super) fn degraded(input: &ReportInput<'_>) -> Finding {
    let name = "Degraded";
    let says = |reason, message: String| Finding::new(name, ConditionStatus::True, reason, message);
    if let Some(refusal) = input.refusals().first() {
        return says(refusal.reason, refusal.to_string());
    }
    let Outcome::Planned { checked, plan, applied } = input.outcome else {
        return Finding::new(name, ConditionStatus::Unknown, "NotPlanned", "nothing was planned");
    };
    if let Progress::Halted { message, .. } = &plan.progress {
        return says("UpdateHalted", message.clone());
    }
    if let Some(refusal) = checked.barred.values().next() {
        return says(refusal.reason, refusal.to_string());
    }
    if let Some((_, error)) = &applied.failed {
        match error {
            ApplyError::NameConflict { .. } => return says("NameConflict", error.to_string()),
            ApplyError::Refused { .. } => return says("ApplyRefused", error.to_string()),
            ApplyError::Transient { .. } | ApplyError::Unanswered { .. } => {}
        }
    }
    if checked.spec.suspend && !checked.spec.paused {
        return Finding::new(name, ConditionStatus::False, "Suspended", "no validator should run");
    }
    if checked.is_without_validators() {
        return observers::degraded(input).unwrap_or_else(|| {
            Finding::new(
                name,
                ConditionStatus::False,
                "AsExpected",
                "no observer reports a problem",
            )
        });
    }
    degraded_validators(input, checked, &plan.progress)
}

/// `Degraded`, from the pods and the reports of the validators.
fn degraded_validators(input: &ReportInput<'_>, checked: &Checked, progress: &Progress) -> Finding {
    let name = "Degraded";
    let says = |reason, message: String| Finding::new(name, ConditionStatus::True, reason, message);
    let mut running = running(input);
    let faults: Vec<_> = running
        .iter()
        .filter_map(|(validator, health)| health.fault().map(|fault| (validator, fault)))
        .collect();
    if let Some((_, first)) = faults.first() {
        let sentences: Vec<_> = faults
            .iter()
            .map(|(validator, fault)| format!("{validator}: {}: {}", fault.reason, fault.message))
            .collect();
        return says(first.reason, sentences.join("; "));
    }
    if let Some((reason, message)) = problem_with_keys(&running) {
        return says(reason, message);
    }
    // Validators that are starting or being changed are not expected to be ready yet.
    match progress {
        Progress::Founding { .. } | Progress::Starting { .. } => running.clear(),
        Progress::Updating { target, .. } => running.retain(|(validator, _)| validator != target),
        _ => {}
    }
    // So are those that wait for an election.
    running.retain(|(validator, _)| !checked.membership.pending.iter().any(|it| it == validator));
    let (unasked, unready): (Vec<_>, Vec<_>) = running
        .iter()
        .filter(|(_, health)| !health.is_ready())
        .partition(|(_, health)| matches!(health.answer, Some(Err(_))) && health.runs());
    let sentences = |validators: &[&(&str, Health<'_>)]| {
        let why =
            validators.iter().map(|(name, health)| format!("{name}: {}", health.why_not_ready()));
        why.collect::<Vec<_>>().join("; ")
    };
    if !unready.is_empty() {
        return says("ValidatorsNotReady", sentences(&unready));
    }
    if let Some(message) = left_out(input, checked) {
        return says("ValidatorsNotReady", message);
    }
    if let Some(refusal) = checked.skipped.first() {
        return says(refusal.reason, refusal.to_string());
    }
    // Restored validators vote once all of them have registered their new keys.
    if let Some(finding) = not_voting(input, &running).filter(|_| checked.restore.is_none()) {
        return finding;
    }
    if !unasked.is_empty() {
        return Finding::new(name, ConditionStatus::Unknown, "NotAsked", sentences(&unasked));
    }
    Finding::new(name, ConditionStatus::False, "AsExpected", "no validator reports a problem")
}

/// A validator with a vote whose StatefulSet is missing, and cannot be made without its entry in the spec.
fn left_out(input: &ReportInput<'_>, checked: &Checked) -> Option<String> {
    let set = |validator: &str| (Kind::StatefulSet, checked.name.validator(validator));
    let mut validators = checked.membership.left_out.iter();
    let validator = validators.find(|it| !input.observed.objects.contains_key(&set(it)))?;
    Some(format!(
        "{validator} has a vote and no StatefulSet: to start it, put it back into spec.validators"
    ))
}

/// The reason and the message of a problem that a validator reports while it goes on.
fn problem_with_keys(running: &[(&str, Health<'_>)]) -> Option<(&'static str, String)> {
    let secret = running.iter().find_map(rejected_secret).map(|why| ("SecretRejected", why));
    secret
        .or_else(|| Some(("SignerFailing", running.iter().find_map(failing_signer)?)))
        .or_else(|| Some(("AdmissionRefused", running.iter().find_map(refused_admission)?)))
}

fn refused_admission((validator, health): &(&str, Health<'_>)) -> Option<String> {
    Some(format!("{validator}: {}", one_line(health.report()?.observers_problem.as_ref()?)))
}

fn failing_signer((validator, health): &(&str, Health<'_>)) -> Option<String> {
    Some(format!("{validator}: {}", one_line(health.report()?.signer_problem.as_ref()?)))
}

/// Why a changed Secret is not in force on a validator.
fn rejected_secret((validator, health): &(&str, Health<'_>)) -> Option<String> {
    let why = one_line(health.report()?.rejected_files.first()?);
    Some(format!("{validator}: {why}; its next start would fail"))
}
