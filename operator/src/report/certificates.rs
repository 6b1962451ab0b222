//! The API's certificate, as the validators have loaded it. They may not have loaded what the
//! Secret contains now.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    ReportInput,
    conditions::{ConditionStatus, Finding, running, unasked},
    observers,
};
use crate::names::ClusterName;

/// Certificates that expire within this time are reported.
const SOON: SignedDuration = SignedDuration::from_hours(14 * 24);

/// The Secret with the API's certificate, if the API uses TLS.
fn secret(input: &ReportInput<'_>) -> Option<String> {
    let tls = input.cluster.spec.api.tls.as_ref()?;
    let name = input.cluster.metadata.name.clone().unwrap_or_default();
    let made = || ClusterName { namespace: String::new(), name }.api_certificate();
    Some(tls.secret_name.clone().unwrap_or_else(made))
}

/// The earliest expiry among the certificates that validators and observers have loaded.
fn earliest(input: &ReportInput<'_>) -> Option<Timestamp> {
    let running = running(input);
    let reports = running.iter().filter_map(|(_, health)| health.report());
    let reports = reports.chain(input.observed.observers.nodes.values().flatten());
    let ends = reports.map(|report| report.certificate_expiry).filter(|seconds| *seconds > 0);
    Timestamp::from_second(ends.min()?).ok()
}

/// The expiry of the certificate, by the name of its Secret.
pub(super) fn certificates(input: &ReportInput<'_>) -> BTreeMap<String, Time> {
    secret(input).into_iter().zip(earliest(input).map(Time)).collect()
}

/// The message contains a date instead of the remaining days, so that it does not change every day.
pub(super) fn valid(input: &ReportInput<'_>) -> Finding {
    let name = "CertificatesValid";
    let Some(secret) = secret(input) else {
        return Finding::new(name, ConditionStatus::True, "NoTLS", "the API uses plain HTTP");
    };
    let mut running = running(input);
    let replicas = observers::replicas(input);
    let node = input.kind_of_node();
    if input.cluster.spec.has_only_observers() {
        running.extend(replicas.iter().map(|(pod, health)| (pod.as_str(), *health)));
    }
    let without: Vec<_> = running
        .iter()
        .filter(|(_, health)| health.is_ready())
        .filter(|(_, health)| health.report().is_some_and(|report| report.certificate_expiry == 0))
        .map(|(validator, _)| *validator)
        .collect();
    if !without.is_empty() {
        let message = format!(
            "these {node}s have not loaded the certificate of the Secret {secret}: {}",
            without.join(", ")
        );
        return Finding::new(name, ConditionStatus::False, "CertificateMissing", message);
    }
    let Some(ends) = earliest(input) else {
        let why = unasked(&running).unwrap_or_else(|| format!("no {node} runs"));
        let message = format!(
            "no {node} has loaded the certificate of the Secret {secret}; pods do not start without that \
             Secret: {why}"
        );
        return Finding::new(name, ConditionStatus::Unknown, "NotAsked", message);
    };
    let message = |word: &str| format!("the certificate of the Secret {secret} {word} {ends}");
    if ends <= input.observed.now {
        return Finding::new(name, ConditionStatus::False, "Expired", message("expired at"));
    }
    if ends.duration_since(input.observed.now) < SOON {
        return Finding::new(name, ConditionStatus::True, "ExpiresSoon", message("expires at"));
    }
    Finding::new(
        name,
        ConditionStatus::True,
        "Valid",
        format!("the certificate of the Secret {secret} is valid"),
    )
}
