//! Plans the Job that makes a ledger's Secrets, and derives `status.secrets` from its reports.
//!
//! A Job runs whenever the status lacks a Secret that the ledger needs. Kubernetes deletes it a minute after its
//! end, so one that has failed, or has not found a Secret, is then made again. A CronJob renews certificates, also
//! while the operator is down. Each pass also learns whether the [`irreplaceable`] Secrets still exist.

mod objects;
mod request;
mod resume_keys;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;
use kube::ResourceExt;
use serde_json::Value;

pub use objects::SECRETS_MOUNT;
pub use request::{SecretsReport, SecretsRequest};

use super::{Component, ComponentPlan, ObservedComponents, Write, kinds, tikv};
use crate::{
    access::{Access, own_keys_secret},
    backup::{job_condition, pod_problem},
    condition::Reason,
    crd::{BlockchainCluster, ComponentState, SecretNeed, SecretsStatus},
    manifest::{controller_uid, short_hash},
    names::{ANNOTATION_RENEW, ANNOTATION_RETURNS},
};

/// Certificates with less life left than this are overdue for their renewal.
const OVERDUE: SignedDuration = SignedDuration::from_hours(50 * 24);

/// Whether the spec asks for this component.
#[must_use]
pub fn is_wanted(cluster: &BlockchainCluster) -> bool {
    let access = Access::find(cluster, &[]);
    access.needs_own_keys(&cluster.spec)
        || resume_keys::are_wanted(cluster, access)
        || cluster.has_keys_in_secrets()
        || cluster.spec.validators.iter().any(|validator| validator.member_key_secret.is_some())
        || cluster.spec.gateway.is_some()
        || tikv::is_wanted(cluster)
}

/// The Secrets with member keys, the gateway's secret and the resume keys, whoever has made them.
#[must_use]
pub fn irreplaceable(observed: &ObservedComponents<'_>) -> BTreeSet<String> {
    let cluster = observed.cluster;
    let ledger = observed.name();
    let mut names = BTreeSet::new();
    for validator in &cluster.spec.validators {
        names.extend(cluster.with_key_secret(validator).member_key_secret.map(|key| key.name));
    }
    if let Some(gateway) = &cluster.spec.gateway {
        names.insert(gateway.secret_name.clone().unwrap_or_else(|| ledger.gateway_secret()));
        names.extend(gateway.later_secret_names.iter().cloned());
    }
    if resume_keys::are_kept(observed) {
        names.insert(ledger.resume_keys());
    }
    names
}

/// What the operator has found out about the [`irreplaceable`] Secrets.
#[derive(Clone, Debug, Default)]
pub struct Probe {
    /// Whether each one exists, if that is known.
    pub existence: BTreeMap<String, bool>,
    /// For each other one, why the API server has refused the question.
    pub refusals: BTreeMap<String, String>,
}

/// Plans the next writes, and the status. `probe` is newer than `observed`.
#[must_use]
pub fn plan(observed: &ObservedComponents<'_>, probe: &Probe) -> ComponentPlan<SecretsStatus> {
    let mut plan = plan_with(observed, &probe.existence);
    // A full quota is no fault of the ledger, so it stays ready.
    if let Some(status) = plan.status.as_mut().filter(|status| status.state.ready)
        && let Some(why) = probe.refusals.values().next()
    {
        let names = Vec::from_iter(probe.refusals.keys().map(String::as_str)).join(", ");
        status.state.message = format!(
            "the operator would not notice the loss of {names}, until the API server allows the dry run of a creation: {why}"
        );
    }
    plan
}

fn plan_with(
    observed: &ObservedComponents<'_>,
    existence: &BTreeMap<String, bool>,
) -> ComponentPlan<SecretsStatus> {
    let mut status =
        observed.status().and_then(|status| status.secrets.clone()).unwrap_or_default();
    for report in reports(observed) {
        record(&mut status, report);
    }
    let request = request(observed, &status);
    let secrets = request.secrets();
    for (name, exists) in existence {
        record_existence(&mut status, name, *exists, secrets.get(name).copied());
    }
    let irreplaceable = irreplaceable(observed);
    let is_used = |name: &String| secrets.contains_key(name) || irreplaceable.contains(name);
    status.present.retain(is_used);
    status.absent.retain(is_used);
    status.tikv_certificates_expire.take_if(|_| !request.certificates);

    let mut writes = observed.converge(Component::Secrets, objects::lasting(observed, &request));
    writes
        .retain(|write| !matches!(write, Write::Delete(target) if target.kind == kinds::JOB.kind));
    if secrets.is_empty() {
        let is_kept = is_wanted(observed.cluster)
            || !writes.is_empty()
            || status.gateway_fingerprint.is_some();
        status.state = loss(&request, &status)
            .unwrap_or_else(|| ComponentState::ready("the ledger needs no Secret from a Job"));
        return ComponentPlan { writes, status: is_kept.then_some(status) };
    }
    let job = objects::job(observed, &request);
    let job_name = job["metadata"]["name"].as_str().unwrap_or_default();
    status.state = state(observed, &request, &status, job_name);
    if !status.state.ready
        && observed.object(kinds::JOB, job_name).is_none()
        && are_needs_known(observed.cluster)
    {
        writes.push(Write::Apply(job));
    }
    ComponentPlan { writes, status: Some(status) }
}

/// Whether `status.members` says which member keys the present spec needs.
fn are_needs_known(cluster: &BlockchainCluster) -> bool {
    let reported = cluster.status.as_ref().and_then(|status| status.observed_generation);
    !cluster.has_keys_in_secrets() || reported == cluster.metadata.generation
}

fn request(observed: &ObservedComponents<'_>, status: &SecretsStatus) -> SecretsRequest {
    let cluster = observed.cluster;
    let gateway = cluster.spec.gateway.as_ref();
    let name = observed.name();
    let mut request = SecretsRequest {
        namespace: name.namespace,
        ledger: name.name,
        gateway_secret: gateway.filter(|gateway| gateway.secret_name.is_none()).map(|_| {
            if may_have_had_gateway(observed, status) {
                SecretNeed::Required
            } else {
                SecretNeed::New
            }
        }),
        gateway_keys: gateway.is_some_and(|gateway| gateway.keys_secret_name.is_none()),
        api_keys: observed.access().needs_own_keys(&cluster.spec).then(|| own_keys_secret(cluster)),
        resume_keys: resume_keys::are_kept(observed),
        certificates: tikv::is_running(observed),
        renewal: cluster
            .annotations()
            .get(ANNOTATION_RENEW)
            .map(|text| short_hash(text.as_bytes())),
        labels: cluster.spec.common_labels.clone(),
        annotations: cluster.spec.common_annotations.clone(),
        ..SecretsRequest::default()
    };
    if !cluster.has_keys_in_secrets() {
        return request;
    }
    for member in cluster.recorded_members() {
        let Some(secret) = &member.key_secret else { continue };
        if secret.need != SecretNeed::New
            && !status.present.contains(&secret.name)
            && let Some(shared) = cluster.key_secret_of_all_shards(&member.name)
        {
            request.member_keys.insert(shared, SecretNeed::Possible);
        }
        request.member_keys.insert(secret.name.clone(), secret.need);
    }
    request
}

/// Whether accounts may exist that follow from an earlier secret: the status has seen one, or the chain is older
/// than this object.
fn may_have_had_gateway(observed: &ObservedComponents<'_>, status: &SecretsStatus) -> bool {
    let cluster = observed.cluster;
    let gateway = observed.status().and_then(|status| status.gateway.as_ref());
    let has_served = gateway.is_some_and(|gateway| gateway.fingerprint.is_some());
    let has_chain = observed.status().is_some_and(|status| status.chain_id.is_some());
    let created = cluster.creation_timestamp().map(|time| time.0);
    let has_earlier_volume = observed.node_objects.iter().any(|object| {
        let made =
            object["metadata"]["creationTimestamp"].as_str().and_then(|time| time.parse().ok());
        object["kind"] == kinds::CLAIM.kind && made.is_some() && made < created
    });
    status.gateway_fingerprint.is_some()
        || status.absent.contains(&observed.name().gateway_secret())
        || has_served
        || has_earlier_volume
        || cluster.origin().is_some()
        || cluster.annotations().contains_key(ANNOTATION_RETURNS)
        || (cluster.spec.chain.chain_id.is_some() && !has_chain)
}

fn objects_of_kind<'a>(
    observed: &'a ObservedComponents<'_>,
    kind: &'static str,
) -> impl Iterator<Item = &'a Value> {
    observed.objects_of(Component::Secrets).filter(move |object| object["kind"] == kind)
}

/// How the container of a pod has ended, if it has succeeded.
fn success(pod: &Value) -> Option<&Value> {
    let mut containers = pod["status"]["containerStatuses"].as_array()?.iter();
    let own = containers.find(|container| container["name"] == objects::CONTAINER)?;
    own["state"].get("terminated").filter(|exit| exit["exitCode"] == 0)
}

/// The reports of the pods that still exist, the oldest first. Those of an earlier ledger of this name do not count.
fn reports(observed: &ObservedComponents<'_>) -> Vec<SecretsReport> {
    let uid = observed.cluster.uid().unwrap_or_default();
    let mut exits: Vec<_> = objects_of_kind(observed, kinds::POD.kind)
        .filter(|pod| pod["metadata"]["annotations"][objects::ANNOTATION_LEDGER_UID] == *uid)
        .filter_map(success)
        .collect();
    exits.sort_by_key(|exit| exit["finishedAt"].as_str());
    let parse = |exit: &Value| serde_json::from_str(exit["message"].as_str()?).ok();
    exits.into_iter().filter_map(parse).collect()
}

/// Adds a report, which may be about only some of the Secrets.
fn record(status: &mut SecretsStatus, report: SecretsReport) {
    status.present.retain(|name| !report.absent.contains(name));
    status.absent.retain(|name| !report.present.contains(name));
    status.present.extend(report.present);
    status.absent.extend(report.absent);
    status.gateway_fingerprint = report.gateway_fingerprint.or(status.gateway_fingerprint.take());
    status.tikv_certificates_expire =
        report.certificates_expire.or(status.tikv_certificates_expire.take());
    status.renewal = report.renewal.or(status.renewal.take());
}

/// Adds the result of a probe. `need` is `None` for a Secret that the Job does not look for.
fn record_existence(
    status: &mut SecretsStatus,
    name: &str,
    exists: bool,
    need: Option<SecretNeed>,
) {
    if !exists {
        let was_present = status.present.remove(name);
        // A person's Secret that has never been seen may be yet to come, and its pod reports that it waits.
        if need.map_or(was_present, |need| need == SecretNeed::Required) {
            status.absent.insert(name.to_owned());
        }
    } else if need.is_none() {
        // For the other Secrets the Job's report counts, because it also checks their entries.
        status.absent.remove(name);
        status.present.insert(name.to_owned());
    }
}

fn state(
    observed: &ObservedComponents<'_>,
    request: &SecretsRequest,
    status: &SecretsStatus,
    job: &str,
) -> ComponentState {
    if let Some(message) = failure(observed, &status.state) {
        return ComponentState::not_ready(Reason::SecretsJobFailed, message);
    }
    if let Some(loss) = loss(request, status) {
        return loss;
    }
    let mut awaited = Vec::new();
    for (name, need) in request.secrets() {
        let is_dispensable = need == SecretNeed::Possible && status.absent.contains(&name);
        if !is_dispensable && !status.present.contains(&name) {
            awaited.push(name);
        }
    }
    if !awaited.is_empty() {
        let message = format!("waiting for the Job {job} to make or find {}", awaited.join(", "));
        return ComponentState::not_ready(Reason::Pending, message);
    }
    let is_ordered = request.renewal.is_some() && request.renewal != status.renewal;
    // The CronJob has not renewed them, or its report was not seen.
    let is_overdue = status
        .tikv_certificates_expire
        .as_ref()
        .is_some_and(|expiry| expiry.0.duration_since(observed.now) < OVERDUE);
    if is_ordered || is_overdue {
        return ComponentState::not_ready(Reason::Pending, format!("waiting for the Job {job}"));
    }
    ComponentState::ready("the ledger has its Secrets: keep a copy outside this Kubernetes cluster")
}

/// The state of a ledger that lacks Secrets which only a person can bring back.
fn loss(request: &SecretsRequest, status: &SecretsStatus) -> Option<ComponentState> {
    let secrets = request.secrets();
    let mut lost = Vec::from_iter(status.absent.iter().map(String::as_str));
    lost.retain(|name| secrets.get(*name).is_none_or(|need| *need == SecretNeed::Required));
    if lost.is_empty() {
        return None;
    }
    let gateway = request.cluster().gateway_secret();
    let without_copy = if lost == [gateway.as_str()] && status.gateway_fingerprint.is_none() {
        format!(
            "if this ledger never had a gateway, run cairn gateway init, and then kubectl create secret generic {gateway} --from-file=gateway.secret"
        )
    } else {
        format!(
            "without one, restart no pod, and run kubectl cairn members save-keys {}, which copies them from running pods; \"Lost Secrets\" in the backup guide has the rest",
            request.ledger
        )
    };
    let message = format!(
        "the chain may depend on Secrets that are missing, so none is made in their place: apply {} from your copy; {without_copy}",
        lost.join(", ")
    );
    Some(ComponentState::not_ready(Reason::SecretMissing, message))
}

/// Why the newest Job fails. A failure stays until a Job has succeeded.
fn failure(observed: &ObservedComponents<'_>, previous: &ComponentState) -> Option<String> {
    let created = |object: &&Value| object["metadata"]["creationTimestamp"].to_string();
    let has_failed = Reason::parse(&previous.reason) == Reason::SecretsJobFailed;
    let earlier = has_failed.then(|| previous.message.clone());
    let Some(job) = objects_of_kind(observed, kinds::JOB.kind).max_by_key(created) else {
        return earlier;
    };
    let pods: Vec<_> = objects_of_kind(observed, kinds::POD.kind)
        .filter(|pod| controller_uid(pod) == job["metadata"]["uid"].as_str())
        .collect();
    if pods.iter().copied().any(|pod| success(pod).is_some()) {
        return None;
    }
    let name = job["metadata"]["name"].as_str().unwrap_or_default();
    if let Some(problem) = pods.into_iter().max_by_key(created).and_then(pod_problem) {
        return Some(format!("the Job {name} fails, and is repeated: {}", problem.message));
    }
    // A Job that passes its deadline deletes its pod, which knew the cause.
    earlier.or_else(|| {
        let why = job_condition(job, "Failed")?["message"].as_str()?;
        Some(format!(
            "the Job {name} fails, and is repeated: {why}; kubectl describe job {name} may say why"
        ))
    })
}
