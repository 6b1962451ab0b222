//! The objects that the operator writes: their kinds, their manifests, and the comparison with
//! objects that exist ([`compare`]).

mod compare;

pub(crate) use compare::name_of_elements;

use std::collections::BTreeMap;

use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::names::ANNOTATION_APPLIED;

/// The kinds that the operator writes. The chart's RBAC rules must allow each of them, which a test
/// checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Configuration of a validator, or the genesis document.
    ConfigMap,
    /// The peer Service of a validator, or the client API.
    Service,
    /// One for each validator, without permissions.
    ServiceAccount,
    /// A validator's volume.
    PersistentVolumeClaim,
    /// Runs a validator.
    StatefulSet,
    /// Limits how many validators may be evicted at once.
    PodDisruptionBudget,
    /// Limits the network connections of the validators.
    NetworkPolicy,
    /// Access to the client API from outside.
    Ingress,
    /// Access to the client API from outside, by the Gateway API.
    HttpRoute,
    /// How a Gateway verifies the API's certificate.
    BackendTlsPolicy,
    /// The API's certificate, made by cert-manager.
    Certificate,
    /// Scrape configuration for the Prometheus operator.
    PodMonitor,
    /// Alerts for the Prometheus operator.
    PrometheusRule,
}

/// The names under which the API server serves a kind.
#[derive(Clone, Copy, Debug)]
pub struct KindNames {
    /// The group and the version, such as `apps/v1`.
    pub api_version: &'static str,
    /// The kind, such as `StatefulSet`.
    pub kind: &'static str,
    /// The resource in URLs and RBAC rules, such as `statefulsets`.
    pub plural: &'static str,
}

impl KindNames {
    pub(crate) const fn new(
        api_version: &'static str,
        kind: &'static str,
        plural: &'static str,
    ) -> Self {
        Self { api_version, kind, plural }
    }

    /// The description by which a client addresses objects of this kind.
    pub(crate) fn api_resource(self) -> ApiResource {
        let (group, version) = self.api_version.split_once('/').unwrap_or(("", self.api_version));
        ApiResource::from_gvk_with_plural(
            &GroupVersionKind::gvk(group, version, self.kind),
            self.plural,
        )
    }
}

impl Kind {
    /// All kinds, in the order in which they are applied: a pod's dependencies come before the pod.
    pub const ALL: [Self; 13] = [
        Self::ServiceAccount,
        Self::ConfigMap,
        Self::Service,
        Self::PersistentVolumeClaim,
        Self::NetworkPolicy,
        Self::PodDisruptionBudget,
        Self::Certificate,
        Self::StatefulSet,
        Self::Ingress,
        Self::BackendTlsPolicy,
        Self::HttpRoute,
        Self::PodMonitor,
        Self::PrometheusRule,
    ];

    /// The names under which the API server serves this kind.
    #[must_use]
    pub const fn names(self) -> KindNames {
        match self {
            Self::ConfigMap => KindNames::new("v1", "ConfigMap", "configmaps"),
            Self::Service => KindNames::new("v1", "Service", "services"),
            Self::ServiceAccount => KindNames::new("v1", "ServiceAccount", "serviceaccounts"),
            Self::PersistentVolumeClaim => {
                KindNames::new("v1", "PersistentVolumeClaim", "persistentvolumeclaims")
            }
            Self::StatefulSet => KindNames::new("apps/v1", "StatefulSet", "statefulsets"),
            Self::PodDisruptionBudget => {
                KindNames::new("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets")
            }
            Self::NetworkPolicy => {
                KindNames::new("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies")
            }
            Self::Ingress => KindNames::new("networking.k8s.io/v1", "Ingress", "ingresses"),
            Self::HttpRoute => {
                KindNames::new("gateway.networking.k8s.io/v1", "HTTPRoute", "httproutes")
            }
            Self::BackendTlsPolicy => KindNames::new(
                "gateway.networking.k8s.io/v1",
                "BackendTLSPolicy",
                "backendtlspolicies",
            ),
            Self::Certificate => {
                KindNames::new("cert-manager.io/v1", "Certificate", "certificates")
            }
            Self::PodMonitor => {
                KindNames::new("monitoring.coreos.com/v1", "PodMonitor", "podmonitors")
            }
            Self::PrometheusRule => {
                KindNames::new("monitoring.coreos.com/v1", "PrometheusRule", "prometheusrules")
            }
        }
    }

    /// The position in [`Kind::ALL`].
    #[must_use]
    pub fn rank(self) -> usize {
        Self::ALL.iter().take_while(|kind| **kind != self).count()
    }

    /// Whether the CRD of this kind belongs to another product, and may be missing.
    #[must_use]
    pub const fn is_optional(self) -> bool {
        matches!(
            self,
            Self::HttpRoute
                | Self::BackendTlsPolicy
                | Self::Certificate
                | Self::PodMonitor
                | Self::PrometheusRule
        )
    }
}

/// An object as it should be. `metadata` has namespace, labels and owner.
#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    /// The kind, which `value` also has as text.
    pub kind: Kind,
    /// Its name in the cluster's namespace.
    pub name: String,
    /// The whole object, without the annotation that stores its hash.
    pub value: Value,
}

impl Manifest {
    /// The hash of the manifest. It does not depend on the order of keys.
    #[must_use]
    pub fn hash(&self) -> String {
        hash(&self.value)
    }

    /// The manifest as it is sent, with its hash as an annotation.
    #[must_use]
    pub fn annotated(&self) -> Value {
        annotated(&self.value)
    }

    /// Whether the existing object differs: another manifest was applied last, or a field of this
    /// one was changed. Fields that others added do not count.
    #[must_use]
    pub fn differs(&self, live: &Value) -> bool {
        differs(&self.value, live)
    }

    /// The fields in which an object differs although this manifest was applied last, if any.
    #[must_use]
    pub fn mutation(&self, live: &Value) -> Option<Mutation> {
        let applied = self.hash();
        let fields = compare::differences(&self.value, live);
        let mutation = Mutation { applied, fields };
        (mutation.applies_to(live) && !mutation.fields.is_empty()).then_some(mutation)
    }
}

/// What admission control changed in a manifest while it was applied. Applying it again would have
/// the same result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mutation {
    /// The hash of the manifest.
    applied: String,
    /// The values that the API server stored instead, by the path of their field.
    pub fields: BTreeMap<String, Value>,
}

impl Mutation {
    /// Whether the mutated manifest is the one that was last applied to an object.
    #[must_use]
    pub fn applies_to(&self, live: &Value) -> bool {
        live["metadata"]["annotations"][ANNOTATION_APPLIED] == self.applied.as_str()
    }
}

/// Mutations by kind and name of their objects.
pub type Mutations = BTreeMap<(Kind, String), Mutation>;

/// Copies an object of any kind, and adds its hash as an annotation.
pub(crate) fn annotated(object: &Value) -> Value {
    let mut value = object.clone();
    // `IndexMut` creates missing objects.
    value["metadata"]["annotations"][ANNOTATION_APPLIED] = hash(object).into();
    value
}

/// Compares an object of any kind with the existing one, by the rules of [`Manifest::differs`].
pub(crate) fn differs(object: &Value, live: &Value) -> bool {
    live["metadata"]["annotations"][ANNOTATION_APPLIED] != hash(object).as_str()
        || !compare::is_within(object, live)
}

/// Whether an existing object has been deleted, and only waits for its finalizers.
pub(crate) fn is_being_deleted(live: &Value) -> bool {
    live.pointer("/metadata/deletionTimestamp").is_some()
}

/// The reference to the owner that controls an object.
pub(crate) fn controller(object: &Value) -> Option<&Value> {
    let owners = object["metadata"]["ownerReferences"].as_array()?;
    owners.iter().find(|owner| owner["controller"] == true)
}

pub(crate) fn controller_uid(object: &Value) -> Option<&str> {
    controller(object)?["uid"].as_str()
}

/// Whether a ConfigMap is exactly the manifest that was applied last, whichever that was.
pub(crate) fn is_unedited_config_map(live: &Value) -> bool {
    let mut annotations = live["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    let applied = annotations.remove(ANNOTATION_APPLIED);
    // The manifest is rebuilt from the fields that the operator writes. If none was edited, it has the recorded hash.
    let mut object = json!({ "apiVersion": "v1", "kind": "ConfigMap", "data": live["data"] });
    for field in ["name", "namespace", "labels", "ownerReferences"] {
        object["metadata"][field] = live["metadata"][field].clone();
    }
    if !annotations.is_empty() {
        object["metadata"]["annotations"] = annotations.into();
    }
    applied == Some(Value::String(hash(&object)))
}

/// The first 16 hexadecimal digits of the SHA-256 of a value with its keys sorted.
pub(crate) fn hash(value: &Value) -> String {
    let mut text = Vec::new();
    write_sorted(value, &mut text);
    short_hash(&text)
}

/// The first 16 hexadecimal digits of the SHA-256: enough to distinguish manifests, and short
/// enough for people to compare.
pub(crate) fn short_hash(bytes: &[u8]) -> String {
    Sha256::digest(bytes)[..8].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Sorts keys itself, because serde_json does not if any crate of the build enables
/// `preserve_order`. The format must not change: other hashes would restart every validator.
fn write_sorted(value: &Value, text: &mut Vec<u8>) {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.iter().collect();
            fields.sort_by_key(|(key, _)| *key);
            text.push(b'{');
            for (key, value) in fields {
                write_json(key, text);
                text.push(b':');
                write_sorted(value, text);
                text.push(b',');
            }
            text.push(b'}');
        }
        Value::Array(items) => {
            text.push(b'[');
            for item in items {
                write_sorted(item, text);
                text.push(b',');
            }
            text.push(b']');
        }
        other => write_json(other, text),
    }
}

fn write_json<T: serde::Serialize + ?Sized>(value: &T, text: &mut Vec<u8>) {
    serde_json::to_writer(text, value).expect("texts and numbers can be written");
}
