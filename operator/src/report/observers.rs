//! `status.observers`, and the conditions about observers and their sinks.

use cairn_api_types::{ObserverState, SinkState, SinkStatus, attention::Cause};

use super::{
    Outcome, ReportInput,
    conditions::{
        ConditionStatus::{False, True, Unknown},
        Finding,
    },
    count,
};
use crate::{
    check::observer_key,
    crd::{ObserversStatus, SinksSpec, UpdateStrategy},
    health::{Health, one_line},
    manifest::Kind,
    names::{ClusterName, selector_text},
    plan::{PlanStep, is_outdated},
};

/// A sink is behind when the oldest block that it lacks has this age.
const SINK_BEHIND_SECONDS: u64 = 60;

/// Reasons that end without a person's help, or that a person has chosen.
pub(super) const UNDER_WAY: &[&str] = &[
    "AdmissionPending",
    "AwaitingApproval",
    "AwaitingDeletion",
    "ObserverBehind",
    "ObserversStarting",
    "ObserversUpdating",
    "SinkStarting",
    "Suspended",
];

/// A reason, and what it means for one pod or sink.
type Problem = (&'static str, String);

pub(super) fn status(input: &ReportInput<'_>) -> Option<ObserversStatus> {
    input.cluster.spec.observers.as_ref()?;
    Some(ObserversStatus {
        replicas: count(input.observed.observers.pods.len()),
        ready_replicas: count(serving(input)),
        selector: selector_text(&name(input).observer_selector()),
        public_key: observer_key(input.cluster, input.observed),
    })
}

/// The version of the first observer that answers.
pub(super) fn version(input: &ReportInput<'_>) -> Option<String> {
    input.observed.observers.nodes.values().flatten().next().map(|report| report.version.clone())
}

/// The conditions for what the spec has.
pub(super) fn conditions(input: &ReportInput<'_>) -> Vec<Finding> {
    let spec = &input.cluster.spec;
    let sinks = spec.observers.as_ref().map(|it| it.sinks.names()).filter(|it| !it.is_empty());
    let all = [
        spec.observers.as_ref().map(|_| observers_ready(input)),
        sinks.map(|names| sinks_healthy(input, &names)),
    ];
    all.into_iter().flatten().collect()
}

/// `Available` of a cluster without validators.
pub(super) fn available(input: &ReportInput<'_>) -> Finding {
    match serving(input) {
        0 => observers_ready(input).renamed("Available", False),
        _ => Finding::new("Available", True, "ObserverAnswers", "a current observer serves reads"),
    }
}

/// `Degraded` of a cluster without validators, if an observer or a sink needs a person.
pub(super) fn degraded(input: &ReportInput<'_>) -> Option<Finding> {
    let needs_a_person = |it: &Finding| it.status == False && !UNDER_WAY.contains(&it.reason);
    Some(conditions(input).into_iter().find(needs_a_person)?.renamed("Degraded", True))
}

/// The pods that should run, and their state.
pub(super) fn replicas<'a>(input: &ReportInput<'a>) -> Vec<(String, Health<'a>)> {
    let replica = |at| (name(input).observer_pod(at), Health::of_observer(input.observed, at));
    (0..input.cluster.spec.observer_replicas()).map(replica).collect()
}

fn observers_ready(input: &ReportInput<'_>) -> Finding {
    let condition = "ObserversReady";
    if input.cluster.spec.suspend {
        return Finding::new(condition, False, "Suspended", "spec.suspend: no observer runs");
    }
    let replicas = replicas(input);
    if replicas.is_empty() {
        return Finding::new(condition, True, "NoReplicas", "spec.observers.replicas is 0");
    }
    let problems = replicas.into_iter().filter_map(|(pod, health)| {
        Some((pod, pending_update(input, &health).or_else(|| problem(input, &health))?))
    });
    worst(condition, problems.collect())
        .unwrap_or_else(|| Finding::new(condition, True, "Current", "every observer is current"))
}

fn problem(input: &ReportInput<'_>, health: &Health<'_>) -> Option<Problem> {
    if health.is_ready() {
        return None;
    }
    if let Some(fault) = health.fault() {
        return Some((fault.reason, fault.message));
    }
    let mut attention = health.report().into_iter().flat_map(|report| &report.attention);
    if let Some(found) = attention.find(|it| it.cause == Cause::HistoryAtRisk) {
        return Some((found.cause.name(), one_line(&found.message)));
    }
    let reason =
        match health.report().and_then(|report| Some((report.observer?, &report.member_key))) {
            Some((ObserverState::NotAdmitted, key)) => return Some(not_admitted(input, key)),
            Some((ObserverState::Behind, _)) => {
                return Some((
                    "ObserverBehind",
                    "it fetches blocks, and is out of the Service until it has all".into(),
                ));
            }
            Some((ObserverState::Unreachable, key)) => return Some(unreachable(input, key)),
            None if health.is_unknown() => "NotAsked",
            Some((ObserverState::Current | ObserverState::Other, _)) | None => "ObserversStarting",
        };
    Some((reason, health.why_not_ready()))
}

fn unreachable(input: &ReportInput<'_>, key: &str) -> Problem {
    let remedy = if input.cluster.spec.has_only_observers() {
        format!(
            "check spec.observers.peers; a member's mesh port may be closed until it lists the key {key} in spec.admittedObservers"
        )
    } else {
        "bring back the validators that are missing, or the network to them".into()
    };
    ("ValidatorsUnreachable", format!("no quorum of validators answers: {remedy}"))
}

fn not_admitted(input: &ReportInput<'_>, key: &str) -> Problem {
    let remedy = if input.cluster.spec.has_only_observers() {
        format!(
            "a member has to list it in spec.admittedObservers, or run: cairn observer admit {} {key}",
            name(input).name
        )
    } else if observer_key(input.cluster, input.observed).as_deref() != Some(key) {
        "the last replica has another; delete the pods that started before the Secret changed"
            .into()
    } else if let Some(why) = admission_problem(input) {
        why
    } else {
        return ("AdmissionPending", format!("the validators are to admit the key {key}"));
    };
    ("NotAdmitted", format!("the key {key} is not admitted: {remedy}"))
}

fn admission_problem(input: &ReportInput<'_>) -> Option<String> {
    let mut reports = input.observed.nodes.values().flatten();
    reports.find_map(|report| report.observers_problem.as_deref()).map(one_line)
}

fn pending_update(input: &ReportInput<'_>, health: &Health<'_>) -> Option<Problem> {
    let set = input.observed.objects.get(&(Kind::StatefulSet, name(input).observers()))?;
    let is_outdated = is_outdated(health.pod?, set).filter(|_| !is_set_written(input));
    let is_approved = input.checked().is_some_and(|checked| checked.approved);
    let (reason, message) = match (is_outdated, input.cluster.spec.update.strategy) {
        (Some(false), _) => return None,
        (Some(true), UpdateStrategy::OnDelete) => {
            ("AwaitingDeletion", "it is updated when you delete it")
        }
        (Some(true), UpdateStrategy::Supervised) if !is_approved => {
            ("AwaitingApproval", "it is updated when you approve this generation")
        }
        _ => ("ObserversUpdating", "its StatefulSet is carrying out a change"),
    };
    Some((reason, message.into()))
}

/// Whether this pass changes the StatefulSet, so that the observed one is out of date.
fn is_set_written(input: &ReportInput<'_>) -> bool {
    let Outcome::Planned { plan, .. } = input.outcome else { return false };
    let set = name(input).observers();
    let mut steps = plan.steps.iter();
    steps.any(|step| matches!(step, PlanStep::Apply(it) if it.kind == Kind::StatefulSet && it.name == set))
}

fn sinks_healthy(input: &ReportInput<'_>, names: &[String]) -> Finding {
    let condition = "SinksHealthy";
    if input.cluster.spec.suspend {
        return Finding::new(condition, False, "Suspended", "spec.suspend: no sink runs");
    }
    let Some((pod, health)) = replicas(input).into_iter().next() else {
        return Finding::new(
            condition,
            False,
            "NoReplicas",
            "no sink runs, because spec.observers.replicas is 0",
        );
    };
    // A sink that has all blocks of an observer that is not current lacks blocks all the same.
    let of_observer = problem(input, &health).map(|problem| (pod, problem));
    let of_sinks = health.report().into_iter().flat_map(|report| {
        let status = |name: &String| report.sinks.iter().find(|sink| sink.name == *name);
        names.iter().filter_map(move |name| Some((name.clone(), sink_problem(status(name))?)))
    });
    worst(condition, of_observer.into_iter().chain(of_sinks).collect())
        .unwrap_or_else(|| Finding::new(condition, True, "Delivering", "every sink is current"))
}

fn sink_problem(sink: Option<&SinkStatus>) -> Option<Problem> {
    let Some(sink) = sink else {
        return Some(("SinkStarting", "the pod does not run it yet".into()));
    };
    // A node names settings as its `cairn.toml` has them.
    let error = || {
        let error = one_line(sink.error.as_deref().unwrap_or("it reports no reason"));
        let field = SinksSpec::field_of(&sink.name);
        format!(
            "{error} (its settings are in spec.observers.sinks.{field}, and further ones in spec.observers.config.sinks)"
        )
    };
    match sink.state {
        SinkState::Stopped => Some(("SinkStopped", error())),
        SinkState::Failing | SinkState::Other => Some(("SinkFailing", error())),
        SinkState::Starting => Some(("SinkStarting", "it has not reached its target yet".into())),
        SinkState::Running => (sink.behind_seconds > SINK_BEHIND_SECONDS)
            .then(|| ("SinkBehind", format!("it is more than {SINK_BEHIND_SECONDS} s behind"))),
    }
}

/// The condition for these problems by subject, those that need a person first. Subjects with the same
/// problem share a sentence.
fn worst(condition: &'static str, mut problems: Vec<(String, Problem)>) -> Option<Finding> {
    problems.sort_by_key(|(_, (reason, _))| (*reason == "NotAsked", UNDER_WAY.contains(reason)));
    let (_, (reason, _)) = problems.first()?;
    let sentences = problems.chunk_by(|a, b| a.1 == b.1).map(|same| {
        let subjects: Vec<_> = same.iter().map(|(subject, _)| subject.as_str()).collect();
        let (_, (_, message)) = &same[0];
        format!("{}: {message}", subjects.join(", "))
    });
    let status = if *reason == "NotAsked" { Unknown } else { False };
    Some(Finding::new(condition, status, reason, sentences.collect::<Vec<_>>().join("; ")))
}

/// The number of pods in the Service.
fn serving(input: &ReportInput<'_>) -> usize {
    let ordinals = input.observed.observers.pods.keys();
    ordinals.filter(|at| Health::of_observer(input.observed, **at).pod_is_ready()).count()
}

fn name(input: &ReportInput<'_>) -> ClusterName {
    input.cluster.cluster_name()
}
