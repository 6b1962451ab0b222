//! Plans the gateway of `spec.gateway`.
//!
//! The keys of all accounts follow from one secret, which the operator knows only by its *fingerprint*. A pod with
//! another secret does not start. The status remembers the fingerprint that has served, and another one is refused.
//!
//! A ledger may come from the gateway of the chart's former value `gateway.enabled`, whose objects are named
//! `<ledger>-gateway`. This one waits until that Deployment is gone, and keeps its fingerprint and its Service.
//! `helm rollback` fails on an object that has such a name and is not the release's, so only the Service has it here.

mod config;
mod ledger;
mod objects;
mod pod;
#[cfg(test)]
mod tests;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde::Deserialize;
use serde_json::{Value, json};

use self::ledger::LedgerConnection;
pub(crate) use self::{config::secret_folder, pod::CONTAINER};
use super::{Component, ComponentPlan, ObservedComponents, Target, Write, kinds};
use crate::{
    access::{Access, allows_plaintext_inside},
    check::{ROLLING_PROTOCOL, image},
    condition::Reason,
    crd::{
        BlockchainCluster, BlockchainClusterSpec, ComponentState, GatewayStatus, LedgerGatewaySpec,
    },
    health::pod_fault,
    manifest::{KindNames, is_being_deleted},
    names::{ClusterName, FIELD_MANAGER, LABEL_SHARDED_LEDGER, PORT_GATEWAY},
    objects::parts::{StringMap, string_map},
};

/// Annotation of the Deployment, also of the chart's: the fingerprint of all its pods.
const ANNOTATION_FINGERPRINT: &str = "cairndb.io/gateway-fingerprint";
const DEFAULT_REPLICAS: u8 = 2;

/// Whether the spec asks for this component.
#[must_use]
pub fn is_wanted(cluster: &BlockchainCluster) -> bool {
    cluster.spec.gateway.is_some()
}

/// The labels that the chart's gateway and this one have in common, on objects and pods.
#[must_use]
pub fn shared_labels(ledger: &ClusterName) -> StringMap {
    string_map([
        ("app.kubernetes.io/name", Component::Gateway.application()),
        ("app.kubernetes.io/instance", &ledger.name),
    ])
}

/// Plans the next writes, and the status.
#[must_use]
pub fn plan(observed: &ObservedComponents<'_>) -> ComponentPlan<GatewayStatus> {
    let name = observed.name();
    let deployment = observed.object(kinds::DEPLOYMENT, &name.gateway_server());
    let fingerprint = served_fingerprint(observed);
    let Some(spec) = &observed.cluster.spec.gateway else {
        let writes = converge(observed, vec![]);
        let state = ComponentState::ready("the spec has no gateway");
        let status = (fingerprint.is_some() || !writes.is_empty()).then(|| GatewayStatus {
            state,
            fingerprint,
            ..GatewayStatus::default()
        });
        return ComponentPlan { writes, status };
    };
    let (writes, state) = match Gateway::checked(observed, spec, fingerprint.as_deref()) {
        Ok(gateway) => gateway.plan(deployment),
        // What runs stays as it is.
        Err(obstacle) => {
            let is_due =
                |live: &&Value| observed.cluster.spec.suspend && live["spec"]["replicas"] != 0;
            let fields = json!({ "spec": { "replicas": 0 } });
            let stop = deployment
                .filter(is_due)
                .map(|live| Write::Patch { target: Target::of(live), fields });
            (Vec::from_iter(stop), obstacle)
        }
    };
    let scheme = if spec.tls_secret_name.is_some() { "https" } else { "http" };
    let url = Some(format!("{scheme}://{}.{}.svc:{PORT_GATEWAY}", name.gateway(), name.namespace));
    let ready_replicas = deployment.map_or(0, |live| count(live, "availableReplicas"));
    ComponentPlan {
        writes,
        status: Some(GatewayStatus { state, url, ready_replicas, fingerprint }),
    }
}

/// A gateway that can run.
struct Gateway<'a> {
    observed: &'a ObservedComponents<'a>,
    name: ClusterName,
    ledger: &'a BlockchainClusterSpec,
    spec: &'a LedgerGatewaySpec,
    fingerprint: &'a str,
    image: String,
    access: Access,
    connection: LedgerConnection,
}

impl<'a> Gateway<'a> {
    /// `served` is the fingerprint with which a gateway of this ledger has served.
    fn checked(
        observed: &'a ObservedComponents<'a>,
        spec: &'a LedgerGatewaySpec,
        served: Option<&str>,
    ) -> Result<Self, ComponentState> {
        let name = observed.name();
        let ledger = &observed.cluster.spec;
        let invalid = |message: &str| ComponentState::not_ready(Reason::GatewayInvalid, message);
        if observed.cluster.labels().contains_key(LABEL_SHARDED_LEDGER) {
            return Err(invalid(
                "a gateway cannot serve a shard: remove gateway from the overrides",
            ));
        }
        let access = observed.access();
        if access != Access::Held
            && spec.tls_secret_name.is_none()
            && !allows_plaintext_inside(ledger)
        {
            return Err(invalid(
                "without a NetworkPolicy, its callers' keys would cross the network in clear: set spec.gateway.tlsSecretName, or spec.api.plaintext: true if something else protects them",
            ));
        }
        let connection = LedgerConnection::find(observed, spec).map_err(|why| invalid(&why))?;
        let image = held_image(observed, spec).or_else(|| spec.image.clone());
        let image = image.unwrap_or_else(|| image_of_validators(observed));
        if let Some(deployment) = of_chart(observed, kinds::DEPLOYMENT) {
            let message = format!(
                "the Deployment {} runs the chart's gateway: upgrade the chart without gateway.enabled, or delete it",
                Target::of(deployment).name
            );
            return Err(ComponentState::not_ready(Reason::GatewayOfChart, message));
        }
        if spec.service.is_some() && of_chart(observed, kinds::SERVICE).is_some() {
            let message = format!(
                "the Service {} is the chart's, so spec.gateway.service has no effect: set it in the chart's values, or delete that Service",
                name.gateway()
            );
            return Err(ComponentState::not_ready(Reason::GatewayOfChart, message));
        }
        let fingerprint = wanted_fingerprint(observed, spec, served)?;
        Ok(Self { observed, name, ledger, spec, fingerprint, image, access, connection })
    }

    fn plan(&self, deployment: Option<&Value>) -> (Vec<Write>, ComponentState) {
        let starting = |message: &str| ComponentState::not_ready(Reason::GatewayStarting, message);
        // In a rolling update, pods with both secrets would serve at once.
        if let Some(live) = deployment.filter(|live| fingerprint_of(live) != Some(self.fingerprint))
        {
            let delete = (!is_being_deleted(live)).then(|| Write::Delete(Target::of(live)));
            return (Vec::from_iter(delete), starting("the pods with the earlier secret stop"));
        }
        let writes = converge(self.observed, objects::manifests(self));
        let replicas = u32::from(self.replicas());
        let state = if writes.is_empty() && deployment.is_some_and(|live| runs(live, replicas)) {
            ComponentState::ready(format!("{replicas} replicas serve"))
        } else if let Some(fault) = self.fault(deployment) {
            ComponentState::not_ready(Reason::GatewayFailing, fault)
        } else {
            starting("its pods start, which needs their Secrets and an answer of a validator")
        };
        (writes, state)
    }

    /// Why a pod cannot be created, or does not run.
    fn fault(&self, deployment: Option<&Value>) -> Option<String> {
        let conditions = deployment?["status"]["conditions"].as_array().into_iter().flatten();
        let mut refusals = conditions.filter(|condition| condition["type"] == "ReplicaFailure");
        if let Some(refusal) = refusals.find_map(|condition| condition["message"].as_str()) {
            return Some(refusal.to_owned());
        }
        let objects = self.observed.objects_of(Component::Gateway);
        let pods =
            objects.filter(|live| live["kind"] == kinds::POD.kind && !is_being_deleted(live));
        pods.filter_map(|live| Pod::deserialize(live).ok())
            .find_map(|pod| Some(format!("{}: {}", pod.name_any(), pod_fault(&pod)?.message)))
    }

    fn replicas(&self) -> u8 {
        if self.ledger.suspend { 0 } else { self.spec.replicas.unwrap_or(DEFAULT_REPLICAS) }
    }

    /// The labels that select these pods, and not the chart's.
    fn own_selector(&self) -> StringMap {
        self.observed.selector(Component::Gateway)
    }

    fn ca_bundle(&self) -> Option<&String> {
        self.ledger.api.tls.as_ref()?.ca_bundle.as_ref()
    }
}

/// Makes `wanted` the gateway's objects, and leaves the chart's Service alone. Helm may have taken over this
/// component's Service, which then still has the ledger as its owner.
fn converge(observed: &ObservedComponents<'_>, wanted: Vec<Value>) -> Vec<Write> {
    let mut writes = observed.converge(Component::Gateway, wanted);
    if of_chart(observed, kinds::SERVICE).is_some() {
        writes.retain(|write| write.target().kind != kinds::SERVICE.kind);
    }
    writes
}

/// The Deployment or the Service of the chart's gateway.
fn of_chart<'a>(observed: &'a ObservedComponents<'_>, kind: KindNames) -> Option<&'a Value> {
    let live = observed.object(kind, &observed.name().gateway())?;
    (live["metadata"]["labels"]["app.kubernetes.io/managed-by"] != FIELD_MANAGER).then_some(live)
}

/// The fingerprint with which a pod serves, or else has served last. A mistyped one never gets here.
fn served_fingerprint(observed: &ObservedComponents<'_>) -> Option<String> {
    let own = observed.object(kinds::DEPLOYMENT, &observed.name().gateway_server());
    let mut deployments = of_chart(observed, kinds::DEPLOYMENT).into_iter().chain(own);
    let serving = deployments.find(|live| count(live, "availableReplicas") > 0);
    let remembered = || observed.status()?.gateway.as_ref()?.fingerprint.as_deref();
    serving.and_then(fingerprint_of).or_else(remembered).map(str::to_owned)
}

fn wanted_fingerprint<'a>(
    observed: &'a ObservedComponents<'a>,
    spec: &'a LedgerGatewaySpec,
    served: Option<&str>,
) -> Result<&'a str, ComponentState> {
    let generated = || observed.status()?.secrets.as_ref()?.gateway_fingerprint.as_deref();
    let Some(wanted) = spec.fingerprint.as_deref().or_else(generated) else {
        let message = format!("it waits for the Secret {}", observed.name().gateway_secret());
        return Err(ComponentState::not_ready(Reason::GatewayStarting, message));
    };
    match served {
        Some(served) if served != wanted && spec.abandon_fingerprint.as_deref() != Some(served) => {
            let message = format!(
                "it has served with the fingerprint {served}, and with {wanted} every account would have another key and no \
                 shares: bring the earlier secret back, and name a new one in spec.gateway.laterSecretNames; or, to give up its accounts, set spec.gateway.abandonFingerprint to \"{served}\""
            );
            Err(ComponentState::not_ready(Reason::FingerprintChanged, message))
        }
        _ => Ok(wanted),
    }
}

fn fingerprint_of(deployment: &Value) -> Option<&str> {
    deployment["metadata"]["annotations"][ANNOTATION_FINGERPRINT].as_str()
}

/// The image that the gateway keeps while the validators keep theirs. A later one may not write to their ledger.
fn held_image(observed: &ObservedComponents<'_>, spec: &LedgerGatewaySpec) -> Option<String> {
    let of_validators = observed.status().and_then(|status| status.image.clone());
    let protocol = observed.status().and_then(|status| status.protocol);
    let awaits_upgrade = protocol.is_some_and(|number| number < ROLLING_PROTOCOL.number())
        && of_validators.as_ref().is_some_and(|image| *image != image_of_validators(observed));
    if observed.access() != Access::Held && !awaits_upgrade {
        return None;
    }
    let deployment = observed.object(kinds::DEPLOYMENT, &observed.name().gateway_server());
    let running = deployment.and_then(|live| {
        let mut containers = live["spec"]["template"]["spec"]["containers"].as_array()?.iter();
        let own = containers.find(|container| container["name"] == CONTAINER)?;
        own["image"].as_str().map(str::to_owned)
    });
    if spec.image.is_some() { running } else { of_validators.or(running) }
}

fn image_of_validators(observed: &ObservedComponents<'_>) -> String {
    let pinned = observed.status().and_then(|status| status.default_image.as_deref());
    image::resolve(&observed.cluster.spec.image, pinned.unwrap_or(observed.default_image))
}

/// Whether a Deployment has exactly this number of pods, all of which are up to date and serve.
fn runs(deployment: &Value, replicas: u32) -> bool {
    let counts = ["replicas", "updatedReplicas", "availableReplicas"];
    deployment["status"]["observedGeneration"] == deployment["metadata"]["generation"]
        && counts.iter().all(|field| count(deployment, field) == replicas)
}

fn count(deployment: &Value, field: &str) -> u32 {
    u32::deserialize(&deployment["status"][field]).unwrap_or(0)
}
