//! Refuses a spec that would send credentials in clear, and holds a ledger's access and images until they may change.

use kube::ResourceExt;
use serde_json::Value;

use super::{Checked, Refusal, held_images::hold_images};
use crate::{
    access::{Access, host_of, names_credentials, would_expose_key},
    condition::{ConditionStatus, ConditionType, Reason},
    crd::{BlockchainCluster, BlockchainClusterSpec, LinkSpec, ServiceKind},
    manifest::{Kind, controller_uid},
    names::{ClusterName, LABEL_SHARDED_LEDGER},
    observe::Observed,
};

/// What a person has to do for a held ledger.
pub(crate) const STEP: &str = "set spec.api.access (of shards: spec.template.api.access) to Credentials, or to Open. \
    Then only this namespace reaches the API and the gateway, unless networkPolicy.apiFrom and gateway.apiFrom name \
    others, and further host names have to be in api.hosts and gateway.hosts";

/// The access that a ledger is to have.
pub(crate) fn wanted_access(cluster: &BlockchainCluster, observed: &Observed) -> Access {
    Access::find(cluster, &access_of_nodes(cluster, observed))
}

/// Finds the fields with which a credential would travel in clear beyond what the NetworkPolicies confine.
pub(super) fn check_plaintext(cluster: &BlockchainCluster, access: Access) -> Vec<Refusal> {
    let spec = &cluster.spec;
    if access == Access::Held || spec.api.plaintext {
        return vec![];
    }
    let mut problems = if access.has_own_keys(spec) { unconfined_listeners(spec) } else { vec![] };
    let has_shard_key =
        access.has_own_keys(spec) && cluster.labels().contains_key(LABEL_SHARDED_LEDGER);
    let has_secret = |link: &&LinkSpec| {
        link.api_key.is_some()
            || (has_shard_key && link.shard && link.cluster.is_some())
            || link.connect.iter().any(|url| url.contains(['@', '?']) || url.contains("/key/"))
    };
    for link in spec.linked_ledgers().iter().filter(has_secret) {
        let other = link.cluster.clone().map(|name| ClusterName { name, ..cluster.cluster_name() });
        if link.dialled_urls().iter().any(|url| would_expose_key(url, other.as_ref(), spec)) {
            let field = format!("spec.links.ledgers[{}]", link.name);
            problems.push((field, "give it URLs with https"));
        }
    }
    // A validator would refuse this too, but only when it restarts.
    let traces = &spec.config.as_ref().unwrap_or(&Value::Null)["traces"];
    let is_remote = |url: &str| !["localhost", "127.0.0.1"].contains(&host_of(url));
    let is_exposed = |url: &str| is_remote(url) && would_expose_key(url, None, spec);
    if traces["headers"].is_object() && traces["endpoint"].as_str().is_some_and(is_exposed) {
        problems.push(("spec.config.traces".into(), "give its headers an endpoint with https"));
    }
    let refusal = |(field, remedy): (String, &str)| {
        let message = format!(
            "API keys would cross the network in clear: {remedy}, or set spec.api.plaintext: true if something else protects them"
        );
        Refusal::invalid(&field, message)
    };
    problems.into_iter().map(refusal).collect()
}

/// Refuses public classes in a ledger whose other assets would be public too.
pub(super) fn check_public_classes(
    spec: &BlockchainClusterSpec,
    access: Access,
) -> Option<Refusal> {
    let message = "the other assets would not be closed: set spec.api.access to Credentials, without read in \
        spec.config.api.anonymous";
    let is_misleading = !spec.api.public_classes.is_empty() && !access.can_grant_classes(spec);
    is_misleading.then(|| Refusal::invalid("spec.api.publicClasses", message.to_owned()))
}

/// The fields that expose a port in plain HTTP, each with its remedy.
fn unconfined_listeners(spec: &BlockchainClusterSpec) -> Vec<(String, &'static str)> {
    let mut problems = Vec::new();
    // Backups read from the admin port, which never has TLS.
    if !spec.network_policy.enabled {
        problems.push(("spec.networkPolicy.enabled".into(), "set it to true"));
    }
    if spec.api.tls.is_some() {
        return problems;
    }
    if spec.api.service.kind != ServiceKind::ClusterIP {
        problems.push(("spec.api.service.type".into(), "set spec.api.tls"));
    }
    if spec.observers.iter().any(|observers| observers.service.kind != ServiceKind::ClusterIP) {
        problems.push(("spec.observers.service.type".into(), "set spec.api.tls"));
    }
    if spec.api.ingress.iter().any(|ingress| ingress.tls_secret_name.is_none()) {
        problems.push(("spec.api.ingress".into(), "set its tlsSecretName"));
    }
    problems
}

/// Keeps the nodes' present access until the callers of the ledger have their keys, and the images of a held ledger.
pub(super) fn hold(checked: &mut Checked, cluster: &BlockchainCluster, observed: &Observed) {
    let wanted = checked.access;
    let of_nodes = access_of_nodes(cluster, observed);
    let has_not_begun = !of_nodes.is_empty() && !of_nodes.contains(&wanted);
    if has_not_begun && !of_nodes.contains(&Access::Credentials) {
        checked.access_awaits = awaited_callers(checked, cluster);
    }
    if checked.access_awaits.is_some() {
        checked.access = if of_nodes.contains(&Access::Open) { Access::Open } else { Access::Held };
    }
    if checked.access != Access::Held {
        return;
    }
    let is_image_held = hold_images(checked, cluster, observed);
    if is_image_held && wanted == Access::Held {
        let message = format!("the image stays until the spec says who may connect: {STEP}");
        checked.skipped.push(Refusal::of_spec(Reason::AccessUndecided, "spec.image", message));
    }
}

/// What has to happen before the first node asks for the own keys, as words that follow "waiting for".
fn awaited_callers(checked: &Checked, cluster: &BlockchainCluster) -> Option<String> {
    let spec = &checked.spec;
    let secret = checked.access.needs_own_keys(spec).then_some(checked.own_keys_secret.as_str())?;
    let status = cluster.status.as_ref();
    let secrets = status.and_then(|status| status.secrets.as_ref());
    if !secrets.is_some_and(|secrets| secrets.present.contains(secret)) {
        return Some(format!("the Job to make the Secret {secret}"));
    }
    // A gateway becomes ready only if the validators answer it, and accept the key that they do not know yet.
    let available = ConditionType::Available.find_in(cluster.conditions());
    let is_down =
        available.is_some_and(|it| ConditionStatus::parse(&it.status) == ConditionStatus::False);
    if spec.gateway.is_none()
        || is_down
        || checked.access == Access::Open
        || names_credentials(spec)
    {
        return None;
    }
    let gateway = status.and_then(|status| status.gateway.as_ref()).map(|gateway| &gateway.state);
    let has_key =
        gateway.is_some_and(|state| state.ready && state.observed_generation == checked.generation);
    (!has_key).then(|| "all pods of the gateway to have their key".to_owned())
}

/// The access in the template of each StatefulSet, except those of an earlier ledger of this name.
fn access_of_nodes(cluster: &BlockchainCluster, observed: &Observed) -> Vec<Access> {
    let uid = cluster.uid();
    let sets = observed.objects.iter().filter(|((kind, _), _)| *kind == Kind::StatefulSet);
    sets.filter(|(_, set)| controller_uid(set).is_none_or(|owner| Some(owner) == uid.as_deref()))
        .map(|(_, set)| Access::of_node(&set["spec"]["template"]["metadata"]))
        .collect()
}
