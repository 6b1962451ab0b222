//! The condition `CertificatesValid`, about the API's certificate as the nodes have loaded it. They may not have
//! loaded what the Secret contains now.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{ReportInput, input::describe_unanswered};
use crate::condition::{
    ConditionStatus::{False, True, Unknown},
    ConditionType, Finding, Reason,
};

const TYPE: ConditionType = ConditionType::CertificatesValid;

/// Certificates that expire within this time are reported.
const WARNING_PERIOD: SignedDuration = SignedDuration::from_hours(14 * 24);

/// `status.certificates`: the expiry of the certificate, by the name of its Secret.
pub(super) fn expiries(input: &ReportInput<'_>) -> BTreeMap<String, Time> {
    match (secret_name(input), earliest_expiry(input)) {
        (Some(secret), Some(expiry)) => BTreeMap::from([(secret, Time(expiry))]),
        _ => BTreeMap::new(),
    }
}

/// The message contains a date instead of the remaining days, so that it does not change every day.
pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    let Some(secret) = secret_name(input) else {
        return Finding::new(TYPE, True, Reason::NoTLS, "the API uses plain HTTP");
    };
    let noun = input.node_noun();
    let nodes = if input.cluster.spec.has_only_observers() {
        input.active_observers()
    } else {
        input.active_validators()
    };
    let without_certificate: Vec<_> = nodes
        .iter()
        .filter(|node| node.health.is_ready())
        .filter(|node| node.health.report().is_some_and(|report| report.certificate_expiry == 0))
        .map(|node| node.name.as_str())
        .collect();
    if !without_certificate.is_empty() {
        let message = format!(
            "these {noun}s have not loaded the certificate of the Secret {secret}: {}",
            without_certificate.join(", ")
        );
        return Finding::new(TYPE, False, Reason::CertificateMissing, message);
    }
    let Some(expiry) = earliest_expiry(input) else {
        let why = describe_unanswered(&nodes).unwrap_or_else(|| format!("no {noun} runs"));
        let message = format!(
            "no {noun} has loaded the certificate of the Secret {secret}; pods do not start without that \
             Secret: {why}"
        );
        return Finding::new(TYPE, Unknown, Reason::NotAsked, message);
    };
    let certificate = format!("the certificate of the Secret {secret}");
    if expiry <= input.observed.now {
        Finding::new(TYPE, False, Reason::Expired, format!("{certificate} expired at {expiry}"))
    } else if expiry.duration_since(input.observed.now) < WARNING_PERIOD {
        Finding::new(TYPE, True, Reason::ExpiresSoon, format!("{certificate} expires at {expiry}"))
    } else {
        Finding::new(TYPE, True, Reason::Valid, format!("{certificate} is valid"))
    }
}

/// The Secret with the API's certificate, if the API uses TLS.
fn secret_name(input: &ReportInput<'_>) -> Option<String> {
    let tls = input.cluster.spec.api.tls.as_ref()?;
    Some(tls.secret_name.clone().unwrap_or_else(|| input.cluster.cluster_name().api_certificate()))
}

/// The earliest expiry among the certificates that validators and observers have loaded.
fn earliest_expiry(input: &ReportInput<'_>) -> Option<Timestamp> {
    let of_validators =
        input.active_validators().into_iter().filter_map(|node| node.health.report());
    let of_observers = input.observed.observers.nodes.values().flatten();
    let expiries = of_validators.chain(of_observers).map(|report| report.certificate_expiry);
    // A node without a certificate reports 0.
    Timestamp::from_second(expiries.filter(|seconds| *seconds > 0).min()?).ok()
}
