//! The condition `Degraded`: the first problem that needs a person's attention. It is `Unknown` if there is none,
//! but a validator could not be asked.

use super::{
    Outcome, ReportInput,
    availability::degraded_by_missing_votes,
    input::{Node, describe_not_ready},
    observers,
    storage::explain_retention,
};
use crate::{
    check::Checked,
    condition::{
        ConditionStatus::{False, True, Unknown},
        ConditionType, Explanation, Finding, Reason,
    },
    health::one_line,
    observe::NodeReport,
    plan::Progress,
};

const TYPE: ConditionType = ConditionType::Degraded;

pub(super) fn finding(input: &ReportInput<'_>, available: &Finding) -> Finding {
    if let Some(problem) = explain_retention(input) {
        return degraded(problem);
    }
    let finding = finding_for_spec_and_nodes(input);
    let has_no_quorum = available.status == False && available.reason == Reason::NoQuorum;
    if finding.status != True && has_no_quorum && should_have_quorum(input) {
        return available.copy_as(TYPE, True);
    }
    match super::components::find_fault(input) {
        Some(fault) if finding.status != True => degraded(fault),
        _ => finding,
    }
}

/// A quorum is missing on purpose while the ledger is suspended or restored, or restarts a validator that it cannot
/// spare. A newcomer sees none until it is elected.
fn should_have_quorum(input: &ReportInput<'_>) -> bool {
    let Outcome::Planned { checked, plan, .. } = input.outcome else { return true };
    let is_newcomer = (checked.spec.validators.iter())
        .all(|validator| checked.membership.is_pending(&validator.name));
    let is_paused_on_purpose = matches!(
        plan.progress,
        Progress::Suspended | Progress::Updating { pauses_writes: true, .. }
    );
    !is_paused_on_purpose && !is_newcomer && checked.restore.is_none()
}

fn finding_for_spec_and_nodes(input: &ReportInput<'_>) -> Finding {
    let Outcome::Planned { checked, plan, applied } = input.outcome else {
        return match input.refusals().first() {
            Some(refusal) => degraded(refusal.explanation()),
            None => Finding::new(TYPE, Unknown, Reason::NotPlanned, "nothing was planned"),
        };
    };
    if let Progress::Halted { message, .. } = &plan.progress {
        return Finding::new(TYPE, True, Reason::UpdateHalted, message);
    }
    if let Some(refusal) = checked.barred.values().next() {
        return degraded(refusal.explanation());
    }
    if let Some(error) = &applied.failed
        && !error.is_transient()
    {
        return degraded(error.explanation());
    }
    if checked.spec.suspend && !checked.spec.paused {
        return Finding::new(TYPE, False, Reason::Suspended, "no validator should run");
    }
    if checked.is_without_validators() {
        return observers::degraded(input);
    }
    finding_for_validators(input, checked, &plan.progress)
}

fn degraded(explanation: Explanation) -> Finding {
    Finding::from_explanation(TYPE, True, explanation)
}

/// Derives the condition from the pods and the reports of the validators.
fn finding_for_validators(
    input: &ReportInput<'_>,
    checked: &Checked,
    progress: &Progress,
) -> Finding {
    let mut validators = input.active_validators();
    if let Some(problem) = explain_faults(&validators).or_else(|| explain_key_problem(&validators))
    {
        return degraded(problem);
    }
    validators.retain(|validator| should_be_ready(checked, progress, &validator.name));
    let not_ready = validators.iter().filter(|validator| !validator.health.is_ready());
    let known_not_ready = not_ready.clone().filter(|validator| !runs_without_answer(validator));
    if let Some(message) = describe_not_ready(known_not_ready) {
        return Finding::new(TYPE, True, Reason::ValidatorsNotReady, message);
    }
    // The operator cannot make a StatefulSet without the validator's entry in the spec.
    let left_out = &checked.membership.left_out;
    if let Some(name) = left_out.iter().find(|name| !input.has_stateful_set(name)) {
        let message = format!(
            "{name} has a vote and no StatefulSet: to start it, put it back into spec.validators"
        );
        return Finding::new(TYPE, True, Reason::ValidatorsNotReady, message);
    }
    if let Some(refusal) = checked.skipped.first() {
        return degraded(refusal.explanation());
    }
    // Restored validators vote once all of them have registered their new keys.
    if checked.restore.is_none()
        && let Some(finding) = degraded_by_missing_votes(input, &validators)
    {
        return finding;
    }
    match describe_not_ready(not_ready.filter(|validator| runs_without_answer(validator))) {
        Some(message) => Finding::new(TYPE, Unknown, Reason::NotAsked, message),
        None => Finding::new(TYPE, False, Reason::AsExpected, "no validator reports a problem"),
    }
}

/// A validator that is starting, is being changed, or waits for its election is not expected to be ready. Nor is any
/// during a planned pause of writes.
fn should_be_ready(checked: &Checked, progress: &Progress, validator: &str) -> bool {
    match progress {
        Progress::Founding { .. }
        | Progress::Starting { .. }
        | Progress::Updating { pauses_writes: true, .. } => false,
        Progress::Updating { target, .. } if target == validator => false,
        _ => !checked.membership.is_pending(validator),
    }
}

fn runs_without_answer(validator: &Node<'_>) -> bool {
    matches!(validator.health.answer, Some(Err(_))) && validator.health.is_running()
}

/// Describes the faults of all pods. The first fault gives the reason.
fn explain_faults(validators: &[Node<'_>]) -> Option<Explanation> {
    let mut first_reason = None;
    let mut sentences = Vec::new();
    for Node { name, health } in validators {
        if let Some(Explanation { reason, message }) = health.fault() {
            sentences.push(format!("{name}: {reason}: {message}"));
            first_reason.get_or_insert(reason);
        }
    }
    Some(Explanation::new(first_reason?, sentences.join("; ")))
}

/// Finds a problem with keys or certificates that a validator reports while it goes on running.
fn explain_key_problem(validators: &[Node<'_>]) -> Option<Explanation> {
    if let Some(sentence) = first_reported(validators, |report| report.rejected_files.first()) {
        let message = format!("{sentence}; its next start would fail");
        return Some(Explanation::new(Reason::SecretRejected, message));
    }
    if let Some(sentence) = first_reported(validators, |report| report.signer_problem.as_ref()) {
        return Some(Explanation::new(Reason::SignerFailing, sentence));
    }
    let sentence = first_reported(validators, |report| report.observers_problem.as_ref())?;
    Some(Explanation::new(Reason::AdmissionRefused, sentence))
}

/// The first validator whose report has this problem, and the problem, as a sentence.
fn first_reported(
    validators: &[Node<'_>],
    problem: fn(&NodeReport) -> Option<&String>,
) -> Option<String> {
    validators.iter().find_map(|Node { name, health }| {
        Some(format!("{name}: {}", one_line(problem(health.report()?)?)))
    })
}
