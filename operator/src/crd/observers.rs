//! Observers, which follow the chain without a vote: those that an object runs, and those that it admits.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ResourceRequirements, Toleration};
use kube::{KubeSchema, core::Rule};
use serde::{Deserialize, Serialize};

use super::{
    BackupPlace, SecretKeyRef, ServiceSpec, SinksSpec, VolumeSpec, rules, schemas, spec::one,
};

/// The observers that this object runs.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::observers_have_a_key(), validation = rules::resolver_may_write())]
#[x_kube(validation = super::retention::observers_keep_the_history())]
pub struct ObserversSpec {
    /// The number of observers: 0 to 32. kubectl scale and a HorizontalPodAutoscaler set this field. 1 by default.
    #[serde(default = "one")]
    #[schemars(range(min = 0, max = 32))]
    pub replicas: u32,
    /// A Secret with the private key that all replicas share, as "cairn key new" writes it. This field is required. The
    /// validators of this object admit the key without an entry in admittedObservers.
    #[schemars(with = "Option<SecretKeyRef>")]
    pub key_secret: SecretKeyRef,
    /// Further validators from which the observers fetch blocks, besides those of spec.validators and
    /// spec.federation.members. If this object runs no validators, the list needs at least one entry. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 128))]
    pub peers: Vec<PeerSpec>,
    /// Whether the observers pass transactions on to the validators. The validators have to allow that, so a change
    /// restarts the validators of this object, one at a time. False by default.
    #[serde(default)]
    pub forward_writes: bool,
    /// The databases, webhooks and streams to which the first replica copies the ledger. None by default.
    #[serde(default)]
    pub sinks: SinksSpec,
    /// The observers' Service. It leads only to replicas that are up to date with the chain.
    #[serde(default)]
    pub service: ServiceSpec,
    /// The volume of each replica. After a change, existing volumes grow to the new size, but keep their class and
    /// access mode. spec.storage.data by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<VolumeSpec>,
    /// A backup from which each replica fills its empty volume. If the validators prune, set this field or
    /// observers.retention. Otherwise a new replica cannot get the old blocks, and does not become ready. None by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<ObserverRestore>,
    /// Lets the observers drop old blocks, and read those blocks from the backup. observers.retention.history must be
    /// Backup. They keep all blocks by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<super::BlockRetention>,
    /// CPU and memory of each replica. By default spec.resources applies. If that is missing too, a replica requests
    /// 100m of CPU and 384Mi of memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
    /// Labels that the Kubernetes node of an observer must have. spec.nodeSelector by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::node_labels")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints that the observers tolerate. spec.tolerations by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// Further TCP ports to which the NetworkPolicy lets the observers connect. The policy always allows port 9987, and
    /// the ports of the addresses in this spec. With a sink for PostgreSQL, it also allows 5432 and 6432. None by
    /// default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(range(min = 1, max = 65_535)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub egress_ports: Vec<u16>,
    /// Further settings for the observers' `cairn.toml`, such as `{"observer": {"max_staleness_ms": 5000}}`. Observers
    /// also take the sections accounts, api, log and traces from spec.config, and this field is merged over those.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::config")]
    pub config: Option<serde_json::Value>,
    /// A PodTemplateSpec that is merged over the operator's template for the observers' pods. spec.podOverrides by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::pod_overrides")]
    pub pod_overrides: Option<serde_json::Value>,
}

/// The backup that observers begin with.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = restores_from_a_bucket())]
pub struct ObserverRestore {
    /// The bucket with the backup. If the bucket has a port other than 443, add that port to observers.egressPorts.
    pub from: BackupPlace,
    /// The ServiceAccount of the observers' pods, for the workload identity of a cloud. The observers' own account by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub service_account_name: Option<String>,
}

/// A pod keeps its claims while it runs, so the backups could no longer be written on another node.
fn restores_from_a_bucket() -> Rule {
    Rule::new("has(self.from.url)").message("observers restore only from a bucket: set from.url")
}

/// A validator that observers connect to.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PeerSpec {
    /// The validator's name in the federation.
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::member_name())]
    pub name: String,
    /// The host:port of the validator's mesh port, such as bob.example:9987.
    #[schemars(length(max = 261))]
    #[x_kube(validation = rules::host_port())]
    pub endpoint: String,
}

/// An observer that runs elsewhere.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AdmittedObserver {
    /// The observer's name on the ledger: a DNS label of at most 63 characters.
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::label("auditor"))]
    pub name: String,
    /// The observer's public key, in base58 or as an address. The BlockchainCluster that runs the observer
    /// shows it in status.observers.publicKey.
    #[serde(deserialize_with = "crate::crd::keys::bare")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::public_key())]
    pub public_key: String,
    /// Whether the validators accept the transactions that this observer forwards, without an API key. A change
    /// restarts the validators, one at a time. False by default.
    #[serde(default)]
    pub allow_writes: bool,
}

/// The state of the observers.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObserversStatus {
    /// The number of the observers' pods.
    #[serde(default)]
    pub replicas: u32,
    /// The number of pods that are up to date with the chain. The Service leads only to these pods.
    #[serde(default)]
    pub ready_replicas: u32,
    /// The label selector of the pods, for autoscalers.
    #[serde(default)]
    pub selector: String,
    /// The observers' public key in base58, which a member has to admit. It is absent until a pod has reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
}
