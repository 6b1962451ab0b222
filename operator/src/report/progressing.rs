//! The condition `Progressing`: what the operator is doing, or why it does nothing.

use super::{Outcome, ReportInput, input::join_sentences};
use crate::{
    check::Checked,
    condition::{
        ConditionStatus::{False, True},
        ConditionType, Finding, Reason,
    },
    crd::StoreState,
    health::one_line,
    observe::Observed,
    plan::Progress,
};

const TYPE: ConditionType = ConditionType::Progressing;

/// How many mutated objects a message names. The log has all.
const MUTATIONS_MAX: usize = 8;

pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    if input.cluster.spec.paused {
        return paused();
    }
    let Outcome::Planned { checked, plan, applied } = input.outcome else { return refused(input) };
    if let Some(error) = &applied.failed {
        let status = if error.is_transient() { True } else { False };
        return Finding::from_explanation(TYPE, status, error.explanation());
    }
    match &plan.progress {
        Progress::Settled => without_planned_work(checked, input.observed),
        Progress::Paused => paused(),
        Progress::Suspended => {
            Finding::new(TYPE, False, Reason::Suspended, "spec.suspend: no validator runs")
        }
        Progress::Founding { waiting_for } => {
            Finding::new(TYPE, True, Reason::Founding, format!("waiting for {waiting_for}"))
        }
        Progress::Starting { waiting_for } => {
            let message = format!("waiting for {}", waiting_for.join(", "));
            Finding::new(TYPE, True, Reason::Starting, message)
        }
        Progress::Updating { target, remaining, pauses_writes } => {
            let cost = if *pauses_writes { "; writes pause while it restarts" } else { "" };
            let position = match remaining {
                0 => "the last one".to_owned(),
                more => format!("{more} more after it"),
            };
            Finding::new(
                TYPE,
                True,
                Reason::Updating,
                format!("changing {target}, {position}{cost}"),
            )
        }
        Progress::Waiting { reason, message } => Finding::new(TYPE, False, reason.clone(), message),
        Progress::Halted { message, .. } => {
            let message = format!(
                "{message}; no other validator is changed until it is back or the spec changes"
            );
            Finding::new(TYPE, False, Reason::UpdateHalted, message)
        }
    }
}

fn paused() -> Finding {
    Finding::new(TYPE, False, Reason::Paused, "spec.paused: nothing is changed")
}

fn refused(input: &ReportInput<'_>) -> Finding {
    if let Some(refused) = input.refused(TYPE) {
        return refused;
    }
    let reason = input.refusals().first().map_or(Reason::Refused, |refusal| refusal.reason.clone());
    Finding::new(TYPE, False, reason, "nothing is changed until the spec is corrected")
}

/// The operator has nothing left to write, but the validators may still restore the chain or copy their blocks.
fn without_planned_work(checked: &Checked, observed: &Observed) -> Finding {
    if checked.restore.is_some() {
        let message = "the validators continue the restored chain with new consensus keys";
        return Finding::new(TYPE, True, Reason::Restoring, message);
    }
    if checked.store_change.state == Some(StoreState::Mixed) {
        return Finding::new(TYPE, True, Reason::ChangingStore, describe_store_change(observed));
    }
    let mut message = "everything is as the spec describes".to_owned();
    if let Some(mutations) = describe_mutations(observed) {
        message += &format!(", except for what admission control changed: {mutations}");
    }
    Finding::new(TYPE, False, Reason::Settled, message)
}

fn describe_store_change(observed: &Observed) -> String {
    for report in observed.reports() {
        if let Some(progress) = &report.store_change {
            return format!("{}: {progress}", report.validator);
        }
    }
    "every validator has to run and copy its blocks, fenced ones too".into()
}

/// Lists the objects that admission control changed, and their fields.
fn describe_mutations(observed: &Observed) -> Option<String> {
    let mut sentences = Vec::new();
    for ((kind, name), mutation) in &observed.mutations {
        if observed.object(*kind, name).is_some_and(|live| mutation.applies_to(live)) {
            let fields: Vec<_> = mutation.fields.keys().map(String::as_str).collect();
            sentences.push(one_line(&format!(
                "{} {name}: {}",
                kind.names().kind,
                fields.join(", ")
            )));
        }
    }
    sentences.truncate(MUTATIONS_MAX);
    join_sentences(sentences)
}
