//! Checks that the API server has the kinds of other products that the client API needs.

use super::Refusal;
use crate::{crd::BlockchainClusterSpec, manifest::Kind, observe::Observed};

/// Fields whose objects cannot be created.
pub(super) fn not_installed(spec: &BlockchainClusterSpec, observed: &Observed) -> Vec<Refusal> {
    let api = &spec.api;
    let has_issuer = api.tls.as_ref().is_some_and(|tls| tls.issuer_ref.is_some());
    let needs = [
        (api.gateway.is_some(), Kind::HttpRoute, "spec.api.gateway", "the Gateway API"),
        (
            api.has_backend_tls(),
            Kind::BackendTlsPolicy,
            "spec.api.tls",
            "the Gateway API 1.4 or later",
        ),
        (has_issuer, Kind::Certificate, "spec.api.tls.issuerRef", "cert-manager"),
    ];
    let missing = needs
        .into_iter()
        .filter(|(needed, kind, ..)| *needed && !observed.installed.contains(kind));
    let refusal = |(_, kind, field, product): (bool, Kind, &str, &str)| Refusal {
        reason: "CRDMissing",
        condition: "SpecValid",
        field: field.into(),
        message: format!(
            "the API server has no {}, or the operator may not list it: install {product}",
            kind.names().kind
        ),
    };
    missing.map(refusal).collect()
}
