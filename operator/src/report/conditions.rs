//! The conditions of a cluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use super::{
    ReportInput, attention, availability, certificates, federation, gitops, links, membership,
    observers, ready::ready, restorable, work,
};
use crate::{
    check::Refusal, health::Health, manifest::Kind, names::ClusterName, observe::NodeReport,
};

/// The status of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConditionStatus {
    True,
    False,
    Unknown,
}

impl ConditionStatus {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

/// A condition without its transition time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Finding {
    pub(super) name: &'static str,
    pub(super) status: ConditionStatus,
    pub(super) reason: &'static str,
    pub(super) message: String,
}

impl Finding {
    pub(super) fn new(
        name: &'static str,
        status: ConditionStatus,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self { name, status, reason, message: message.into() }
    }

    /// The same reason and message for another condition.
    pub(super) fn renamed(&self, name: &'static str, status: ConditionStatus) -> Self {
        Self { name, status, ..self.clone() }
    }
}

/// All conditions, `Ready` first.
pub(super) fn conditions(input: &ReportInput<'_>) -> Vec<Condition> {
    let has_validators = !input.cluster.spec.has_only_observers();
    let of_validators =
        |finding: fn(&ReportInput<'_>) -> Finding| has_validators.then(|| finding(input));
    let valid = Finding::new("SpecValid", ConditionStatus::True, "Valid", "the spec can be run");
    let known = [
        of_validators(availability::available).or_else(|| Some(observers::available(input))),
        Some(work::progressing(input)),
        Some(work::degraded(input)),
        of_validators(federation::quorum_at_risk),
        refused(input, "SpecValid").or(Some(valid)),
        Some(initialized(input)),
        of_validators(keys_available),
        Some(certificates::valid(input)),
        of_validators(storage_healthy),
        attention::condition(input),
        Some(monitoring(input)),
        Some(paused(input)),
        Some(suspended(input)),
        of_validators(federation::trusted),
        of_validators(membership::condition),
        restorable::condition(input),
        links::condition(input),
    ];
    let known: Vec<_> = known.into_iter().flatten().chain(observers::conditions(input)).collect();
    let mut ready = ready(&known);
    if !has_validators && ready.status == ConditionStatus::True {
        ready.message = "the observers are current, as the spec describes".into();
    }
    let for_gitops = gitops::conditions(input, &ready, &known);
    [ready]
        .into_iter()
        .chain(known)
        .chain(for_gitops)
        .map(|finding| condition(input, finding))
        .collect()
}

/// Adds the transition time, which only changes with the status, not with the message.
fn condition(input: &ReportInput<'_>, finding: Finding) -> Condition {
    let Finding { name, status, reason, message } = finding;
    let status = status.as_str();
    let before = input.cluster.status.iter().flat_map(|status| &status.conditions);
    let same = before.into_iter().find(|was| was.type_ == name && was.status == status);
    let since = same.map(|was| was.last_transition_time.clone());
    Condition {
        type_: name.into(),
        status: status.into(),
        reason: reason.into(),
        message,
        last_transition_time: since.unwrap_or(Time(input.observed.now)),
        observed_generation: input.cluster.metadata.generation,
    }
}

/// The condition that refusals make false: with the reason of the first, and all messages.
pub(super) fn refused(input: &ReportInput<'_>, name: &'static str) -> Option<Finding> {
    let barred = input.checked().into_iter().flat_map(|checked| checked.barred.values());
    let skipped = input.checked().into_iter().flat_map(|checked| &checked.skipped);
    let about: Vec<&Refusal> = input
        .refusals()
        .iter()
        .chain(barred)
        .chain(skipped)
        .filter(|r| r.condition == name)
        .collect();
    let first = about.first()?;
    let messages: Vec<_> = about.iter().map(ToString::to_string).collect();
    Some(Finding::new(name, ConditionStatus::False, first.reason, messages.join("; ")))
}

/// The validators that should run, and their state.
pub(super) fn running<'a>(input: &'a ReportInput<'_>) -> Vec<(&'a str, Health<'a>)> {
    let spec = match input.checked() {
        Some(checked) => &checked.spec,
        None => &input.cluster.spec,
    };
    let fenced = |name: &String| spec.fenced_validators.contains(name);
    let names = spec.validators.iter().map(|v| &v.name).filter(|name| !fenced(name));
    names.map(|name| (name.as_str(), Health::of(input.observed, name))).collect()
}

/// The validators among them that could not be asked, as a sentence.
pub(super) fn unasked(running: &[(&str, Health<'_>)]) -> Option<String> {
    let why = |(name, health): &(&str, Health<'_>)| match health.answer {
        Some(Ok(_)) => None,
        _ => Some(format!("{name}: {}", health.why_not_ready())),
    };
    let sentences: Vec<_> = running.iter().filter_map(why).collect();
    (!sentences.is_empty()).then(|| sentences.join("; "))
}

fn initialized(input: &ReportInput<'_>) -> Finding {
    let name = "Initialized";
    if let Some(refused) = refused(input, name) {
        return refused;
    }
    if input.is_founded() {
        return Finding::new(
            name,
            ConditionStatus::True,
            "GenesisPublished",
            "the genesis is published",
        );
    }
    if let Some(first) = input.refusals().first() {
        return Finding::new(name, ConditionStatus::False, first.reason, first.to_string());
    }
    let waiting_for = input.checked().map_or("", |checked| checked.waiting_for.as_str());
    let message = match waiting_for {
        "" => "the genesis is not published yet".to_owned(),
        waiting_for => format!("waiting for {waiting_for}"),
    };
    Finding::new(name, ConditionStatus::False, "Founding", message)
}

fn keys_available(input: &ReportInput<'_>) -> Finding {
    let name = "KeysAvailable";
    if let Some(refused) = refused(input, name) {
        return refused;
    }
    let barred = input.checked().into_iter().flat_map(|checked| checked.barred.values());
    if let Some(lost) = barred.into_iter().find(|refusal| refusal.reason == "VolumeLost") {
        return Finding::new(name, ConditionStatus::False, lost.reason, lost.to_string());
    }
    if input.is_stopped() {
        return Finding::new(name, ConditionStatus::Unknown, "Suspended", "no validator runs");
    }
    let running = running(input);
    for (validator, health) in &running {
        if let Some(fault) = health.fault().filter(|fault| fault.reason == "KeyMismatch") {
            let message = format!("{validator}: {}", fault.message);
            return Finding::new(name, ConditionStatus::False, "KeyMismatch", message);
        }
    }
    if let Some(message) = membership::unelected_keys(input) {
        return Finding::new(name, ConditionStatus::False, "KeyNotElected", message);
    }
    let keyless = |report: &NodeReport| report.consensus_key.is_empty();
    for (validator, health) in &running {
        let Some(report) = health.report() else { continue };
        if keyless(report) {
            let message = format!("{validator} has not reported its keys yet");
            return Finding::new(name, ConditionStatus::False, "Founding", message);
        }
        // Where validators can change, each registers its new key itself.
        let genesis = input.genesis.filter(|_| !input.members_can_change());
        let founder = genesis.and_then(|g| g.validators().iter().find(|v| v.name == *validator));
        if let Some(founder) = founder
            && founder.consensus_key.to_string() != report.consensus_key
        {
            let expected = founder.consensus_key;
            let got = &report.consensus_key;
            let message = format!(
                "the genesis expects the key {expected} of {validator}, got {got}: it follows the chain without voting; to restore the volume with the expected key, fence {validator}, replace its claim by one for that volume (spec.volumeName), never for an older copy, and unfence it"
            );
            return Finding::new(name, ConditionStatus::False, "KeyMismatch", message);
        }
    }
    match unasked(&running) {
        Some(why) if input.is_founded() => {
            Finding::new(name, ConditionStatus::Unknown, "NotAsked", why)
        }
        Some(why) => Finding::new(name, ConditionStatus::False, "Founding", why),
        None => Finding::new(
            name,
            ConditionStatus::True,
            "KeysShown",
            "every validator has reported its keys",
        ),
    }
}

/// Reasons of faults that concern the volume.
const OF_STORAGE: &[&str] =
    &["DiskFull", "StoreCorrupt", "StorageFailed", "VolumeForeignChain", "FormatTooNew"];

fn storage_healthy(input: &ReportInput<'_>) -> Finding {
    let name = "StorageHealthy";
    if let Some(refused) = refused(input, name) {
        return refused;
    }
    for (validator, health) in running(input) {
        if let Some(why) = health.report().and_then(|report| report.reads_only_because.as_ref()) {
            let message = format!("{validator} takes no transactions: {why}");
            return Finding::new(name, ConditionStatus::False, "DiskFull", message);
        }
        if let Some(fault) = health.fault().filter(|fault| OF_STORAGE.contains(&fault.reason)) {
            return Finding::new(
                name,
                ConditionStatus::False,
                fault.reason,
                format!("{validator}: {}", fault.message),
            );
        }
    }
    let name_of = ClusterName {
        namespace: input.cluster.metadata.namespace.clone().unwrap_or_default(),
        name: input.cluster.metadata.name.clone().unwrap_or_default(),
    };
    let spec = input.checked().map_or(&input.cluster.spec, |checked| &checked.spec);
    let mut resizing = Vec::new();
    let mut pending = Vec::new();
    for claim in spec.validators.iter().map(|validator| name_of.claim(&validator.name)) {
        let live = input.observed.objects.get(&(Kind::PersistentVolumeClaim, claim.clone()));
        let phase = live.and_then(|live| live.pointer("/status/phase")?.as_str());
        let Some(live) = live.filter(|_| phase == Some("Bound")) else {
            if phase == Some("Lost") {
                let message = format!("the volume of {claim} is lost");
                return Finding::new(name, ConditionStatus::False, "VolumeLost", message);
            }
            pending.push(claim);
            continue;
        };
        let conditions = live.pointer("/status/conditions").and_then(|c| c.as_array());
        let resizes = |c: &serde_json::Value| {
            let kind = c["type"].as_str().unwrap_or_default();
            ["Resizing", "FileSystemResizePending"].contains(&kind) && c["status"] == "True"
        };
        if conditions.into_iter().flatten().any(resizes) {
            resizing.push(claim);
        }
    }
    if !resizing.is_empty() {
        return Finding::new(
            name,
            ConditionStatus::True,
            "Resizing",
            format!("growing: {}", resizing.join(", ")),
        );
    }
    if !pending.is_empty() {
        let message = format!("these claims have no volume yet: {}", pending.join(", "));
        return Finding::new(name, ConditionStatus::Unknown, "Provisioning", message);
    }
    Finding::new(name, ConditionStatus::True, "VolumesBound", "every claim has its volume")
}

fn monitoring(input: &ReportInput<'_>) -> Finding {
    let name = "MonitoringConfigured";
    let spec = &input.cluster.spec.monitoring;
    let wanted = [(spec.pod_monitor, Kind::PodMonitor), (spec.rules, Kind::PrometheusRule)];
    let wanted = || wanted.iter().filter(|(wanted, _)| *wanted).map(|(_, kind)| *kind);
    if wanted().next().is_none() {
        return Finding::new(
            name,
            ConditionStatus::False,
            "NotRequested",
            "spec.monitoring is not set",
        );
    }
    let missing = wanted().filter(|kind| !input.observed.installed.contains(kind));
    let missing: Vec<_> = missing.map(|kind| kind.names().kind).collect();
    if missing.is_empty() {
        return Finding::new(
            name,
            ConditionStatus::True,
            "Configured",
            "the objects of spec.monitoring exist",
        );
    }
    let message = format!(
        "the API server has no {}: install the Prometheus operator",
        missing.join(" and no ")
    );
    Finding::new(name, ConditionStatus::False, "CRDMissing", message)
}

fn paused(input: &ReportInput<'_>) -> Finding {
    let name = "ReconciliationPaused";
    if input.cluster.spec.paused {
        return Finding::new(
            name,
            ConditionStatus::True,
            "Paused",
            "spec.paused: nothing is changed",
        );
    }
    Finding::new(name, ConditionStatus::False, "Active", "changes are carried out")
}

fn suspended(input: &ReportInput<'_>) -> Finding {
    let name = "Suspended";
    let node = input.kind_of_node();
    if !input.cluster.spec.suspend {
        return Finding::new(name, ConditionStatus::False, "Active", format!("{node}s run"));
    }
    match input.observed.pods.len() + input.observed.observers.pods.len() {
        1.. if input.cluster.spec.paused => Finding::new(
            name,
            ConditionStatus::False,
            "Paused",
            "spec.paused is set, so spec.suspend has no effect yet",
        ),
        0 => Finding::new(
            name,
            ConditionStatus::True,
            "Suspended",
            format!("spec.suspend: every {node} is stopped, the volumes are kept"),
        ),
        _ => Finding::new(
            name,
            ConditionStatus::True,
            "Suspending",
            format!("spec.suspend: {node}s are being stopped"),
        ),
    }
}
