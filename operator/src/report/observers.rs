//! `status.observers`, and the conditions `ObserversReady` and `SinksHealthy`.
//!
//! An *observer* is a node that follows the chain without a vote, and a *sink* delivers its blocks to another
//! system. Either is *current* if it has caught up with the chain.

use cairn_api_types::{ObserverState, SinkState, SinkStatus, attention::Cause};

use super::{Outcome, ReportInput, saturating_u32};
use crate::{
    check::observer_key,
    condition::{
        ConditionStatus::{False, True, Unknown},
        ConditionType, Explanation, Finding, Reason,
    },
    crd::{ObserversStatus, SinksSpec, UpdateStrategy},
    health::{Health, one_line},
    manifest::Kind,
    names::selector_text,
    plan::{PlanStep, PodRevision, pod_revision},
};

/// A sink is behind when the oldest block that it lacks has this age.
const SINK_BEHIND_SECONDS: u64 = 60;

/// Reasons that end without a person's help, or that a person has chosen.
pub(super) const UNDER_WAY: &[Reason] = &[
    Reason::AdmissionPending,
    Reason::AwaitingApproval,
    Reason::AwaitingDeletion,
    Reason::ObserverBehind,
    Reason::ObserversStarting,
    Reason::ObserversUpdating,
    Reason::SinkStarting,
    Reason::Suspended,
];

/// Why one observer or sink is not current.
struct Problem {
    /// The name of the pod or the sink.
    subject: String,
    explanation: Explanation,
}

/// Returns `None` if the spec has no observers.
pub(super) fn status(input: &ReportInput<'_>) -> Option<ObserversStatus> {
    input.cluster.spec.observers.as_ref()?;
    Some(ObserversStatus {
        replicas: saturating_u32(input.observed.observers.pods.len()),
        ready_replicas: saturating_u32(count_serving(input)),
        selector: selector_text(&input.cluster.cluster_name().observer_selector()),
        public_key: observer_key(input.cluster, input.observed),
    })
}

/// The version of the first observer that answers.
pub(super) fn version(input: &ReportInput<'_>) -> Option<String> {
    input.observed.observers.nodes.values().flatten().next().map(|report| report.version.clone())
}

/// `ObserversReady` if the spec has observers, and `SinksHealthy` if they have sinks.
pub(super) fn findings(input: &ReportInput<'_>) -> Vec<Finding> {
    let Some(observers) = &input.cluster.spec.observers else { return vec![] };
    let mut findings = vec![observers_ready(input)];
    let sinks = observers.sinks.names();
    if !sinks.is_empty() {
        findings.push(sinks_healthy(input, &sinks));
    }
    findings
}

/// `Available` of a cluster without validators.
pub(super) fn available(input: &ReportInput<'_>) -> Finding {
    let type_ = ConditionType::Available;
    if count_serving(input) == 0 {
        return observers_ready(input).copy_as(type_, False);
    }
    Finding::new(type_, True, Reason::ObserverAnswers, "a current observer serves reads")
}

/// `Degraded` of a cluster without validators.
pub(super) fn degraded(input: &ReportInput<'_>) -> Finding {
    let type_ = ConditionType::Degraded;
    let needs_a_person =
        |finding: &Finding| finding.status == False && !UNDER_WAY.contains(&finding.reason);
    match findings(input).into_iter().find(needs_a_person) {
        Some(problem) => problem.copy_as(type_, True),
        None => Finding::new(type_, False, Reason::AsExpected, "no observer reports a problem"),
    }
}

fn observers_ready(input: &ReportInput<'_>) -> Finding {
    let type_ = ConditionType::ObserversReady;
    if input.cluster.spec.suspend {
        return Finding::new(type_, False, Reason::Suspended, "spec.suspend: no observer runs");
    }
    let observers = input.active_observers();
    if observers.is_empty() {
        return Finding::new(type_, True, Reason::NoReplicas, "spec.observers.replicas is 0");
    }
    let mut problems = Vec::new();
    for observer in observers {
        let health = observer.health;
        let explanation =
            explain_pending_update(input, health).or_else(|| explain_not_ready(input, health));
        if let Some(explanation) = explanation {
            problems.push(Problem { subject: observer.name, explanation });
        }
    }
    summarize(type_, problems)
        .unwrap_or_else(|| Finding::new(type_, True, Reason::Current, "every observer is current"))
}

/// Returns `None` for an observer that is ready.
fn explain_not_ready(input: &ReportInput<'_>, health: Health<'_>) -> Option<Explanation> {
    if health.is_ready() {
        return None;
    }
    if let Some(fault) = health.fault() {
        return Some(fault);
    }
    let Some(report) = health.report() else {
        let is_unreachable = health.is_ready_but_unreachable();
        let reason = if is_unreachable { Reason::NotAsked } else { Reason::ObserversStarting };
        return Some(Explanation::new(reason, health.why_not_ready()));
    };
    if let Some(risk) = report.attention.iter().find(|state| state.cause == Cause::HistoryAtRisk) {
        return Some(Explanation::new(Reason::HistoryAtRisk, one_line(&risk.message)));
    }
    Some(match report.observer {
        Some(ObserverState::NotAdmitted) => explain_not_admitted(input, &report.member_key),
        Some(ObserverState::Unreachable) => explain_unreachable(input, &report.member_key),
        Some(ObserverState::Behind) => Explanation::new(
            Reason::ObserverBehind,
            "it fetches blocks, and is out of the Service until it has all",
        ),
        Some(ObserverState::Current | ObserverState::Other) | None => {
            Explanation::new(Reason::ObserversStarting, health.why_not_ready())
        }
    })
}

fn explain_unreachable(input: &ReportInput<'_>, key: &str) -> Explanation {
    let remedy = if input.cluster.spec.has_only_observers() {
        format!(
            "check spec.observers.peers; a member's mesh port may be closed until it lists the key {key} in spec.admittedObservers"
        )
    } else {
        "bring back the validators that are missing, or the network to them".into()
    };
    let message = format!("no quorum of validators answers: {remedy}");
    Explanation::new(Reason::ValidatorsUnreachable, message)
}

fn explain_not_admitted(input: &ReportInput<'_>, key: &str) -> Explanation {
    let problem = input.observed.reports().find_map(|report| report.observers_problem.as_deref());
    let remedy = if input.cluster.spec.has_only_observers() {
        format!(
            "a member has to list it in spec.admittedObservers, or run: cairn observer admit {} {key}",
            input.cluster.cluster_name().name
        )
    } else if observer_key(input.cluster, input.observed).as_deref() != Some(key) {
        "the last replica has another; delete the pods that started before the Secret changed"
            .into()
    } else if let Some(problem) = problem {
        one_line(problem)
    } else {
        let message = format!("the validators are to admit the key {key}");
        return Explanation::new(Reason::AdmissionPending, message);
    };
    Explanation::new(Reason::NotAdmitted, format!("the key {key} is not admitted: {remedy}"))
}

/// Returns `None` for an observer that has no pod, or whose pod has the current template.
fn explain_pending_update(input: &ReportInput<'_>, health: Health<'_>) -> Option<Explanation> {
    let name = input.cluster.cluster_name().observers();
    let stateful_set = input.observed.object(Kind::StatefulSet, &name)?;
    let pod = health.pod?;
    // The observed StatefulSet is out of date if this pass writes it.
    let revision = if is_stateful_set_written(input, &name) {
        PodRevision::Unknown
    } else {
        pod_revision(pod, stateful_set)
    };
    let is_approved = input.checked().is_some_and(|checked| checked.approved);
    Some(match (revision, input.cluster.spec.update.strategy) {
        (PodRevision::Current, _) => return None,
        (PodRevision::Outdated, UpdateStrategy::OnDelete) => {
            Explanation::new(Reason::AwaitingDeletion, "it is updated when you delete it")
        }
        (PodRevision::Outdated, UpdateStrategy::Supervised) if !is_approved => {
            let message = "it is updated when you approve this generation";
            Explanation::new(Reason::AwaitingApproval, message)
        }
        _ => {
            Explanation::new(Reason::ObserversUpdating, "its StatefulSet is carrying out a change")
        }
    })
}

fn is_stateful_set_written(input: &ReportInput<'_>, name: &str) -> bool {
    let Outcome::Planned { plan, .. } = input.outcome else { return false };
    plan.steps.iter().any(|step| match step {
        PlanStep::Apply(manifest) => manifest.kind == Kind::StatefulSet && manifest.name == name,
        _ => false,
    })
}

fn sinks_healthy(input: &ReportInput<'_>, sinks: &[String]) -> Finding {
    let type_ = ConditionType::SinksHealthy;
    if input.cluster.spec.suspend {
        return Finding::new(type_, False, Reason::Suspended, "spec.suspend: no sink runs");
    }
    // Only the first replica runs sinks.
    let Some(observer) = input.active_observers().into_iter().next() else {
        let message = "no sink runs, because spec.observers.replicas is 0";
        return Finding::new(type_, False, Reason::NoReplicas, message);
    };
    let mut problems = Vec::new();
    // A sink lacks blocks if its observer lacks them, even if the sink reports no lag.
    if let Some(explanation) = explain_not_ready(input, observer.health) {
        problems.push(Problem { subject: observer.name, explanation });
    }
    if let Some(report) = observer.health.report() {
        for name in sinks {
            let sink = report.sinks.iter().find(|sink| sink.name == *name);
            if let Some(explanation) = explain_sink(sink) {
                problems.push(Problem { subject: name.clone(), explanation });
            }
        }
    }
    summarize(type_, problems)
        .unwrap_or_else(|| Finding::new(type_, True, Reason::Delivering, "every sink is current"))
}

/// Returns `None` for a sink that is current.
fn explain_sink(sink: Option<&SinkStatus>) -> Option<Explanation> {
    let Some(sink) = sink else {
        return Some(Explanation::new(Reason::SinkStarting, "the pod does not run it yet"));
    };
    Some(match sink.state {
        SinkState::Stopped => Explanation::new(Reason::SinkStopped, describe_sink_error(sink)),
        SinkState::Failing | SinkState::Other => {
            Explanation::new(Reason::SinkFailing, describe_sink_error(sink))
        }
        SinkState::Starting => {
            Explanation::new(Reason::SinkStarting, "it has not reached its target yet")
        }
        SinkState::Running if sink.behind_seconds > SINK_BEHIND_SECONDS => {
            let message = format!("it is more than {SINK_BEHIND_SECONDS} s behind");
            Explanation::new(Reason::SinkBehind, message)
        }
        SinkState::Running => return None,
    })
}

/// A node's error names settings as its `cairn.toml` has them, so the message adds their place in the spec.
fn describe_sink_error(sink: &SinkStatus) -> String {
    let error = one_line(sink.error.as_deref().unwrap_or("it reports no reason"));
    let field = SinksSpec::field_of(&sink.name);
    format!(
        "{error} (its settings are in spec.observers.sinks.{field}, and further ones in spec.observers.config.sinks)"
    )
}

/// Makes one finding of several problems, or `None` of none. The problems that need a person come first, and those
/// of observers that could not be asked come last. The first problem gives the reason.
fn summarize(type_: ConditionType, mut problems: Vec<Problem>) -> Option<Finding> {
    problems.sort_by_key(|problem| {
        let reason = &problem.explanation.reason;
        (*reason == Reason::NotAsked, UNDER_WAY.contains(reason))
    });
    let reason = problems.first()?.explanation.reason.clone();
    // Subjects with the same problem share a sentence.
    let mut sentences = Vec::new();
    for group in problems.chunk_by(|a, b| a.explanation == b.explanation) {
        let subjects: Vec<_> = group.iter().map(|problem| problem.subject.as_str()).collect();
        sentences.push(format!("{}: {}", subjects.join(", "), group[0].explanation.message));
    }
    let status = if reason == Reason::NotAsked { Unknown } else { False };
    Some(Finding::new(type_, status, reason, sentences.join("; ")))
}

/// Counts the pods in the Service.
fn count_serving(input: &ReportInput<'_>) -> usize {
    let ordinals = input.observed.observers.pods.keys();
    ordinals.filter(|ordinal| Health::of_observer(input.observed, **ordinal).is_pod_ready()).count()
}
