//! Updates, availability, network policies, the proxy and monitoring.

use std::collections::BTreeMap;

use k8s_openapi::api::{core::v1::TopologySpreadConstraint, networking::v1::NetworkPolicyPeer};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{rules, schemas};

/// How changes are applied to the validators.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpdateSpec {
    /// When the validators are updated. With RollingUpdate, the operator begins at once. With Supervised, it waits
    /// until the annotation cairndb.io/approve-update has the generation of this object, which "kubectl cairn approve"
    /// sets. With OnDelete, a validator is updated when you delete its pod. RollingUpdate by default.
    #[serde(default)]
    pub strategy: UpdateStrategy,
    /// If an updated validator is not ready after this many seconds, the update halts. The range is 30 to 86400. 600 by
    /// default.
    #[serde(default = "update_timeout")]
    #[schemars(range(min = 30, max = 86_400))]
    pub timeout_seconds: u32,
    /// How many blocks a validator may be behind the highest block, and still count as up to date: 1 to 100000. 3 by
    /// default.
    #[serde(default = "max_lag")]
    #[schemars(range(min = 1, max = 100_000))]
    pub max_lag_blocks: u32,
}

fn update_timeout() -> u32 {
    600
}

fn max_lag() -> u32 {
    3
}

impl Default for UpdateSpec {
    fn default() -> Self {
        Self {
            strategy: UpdateStrategy::default(),
            timeout_seconds: update_timeout(),
            max_lag_blocks: max_lag(),
        }
    }
}

/// Who starts the change of a validator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UpdateStrategy {
    /// The operator.
    #[default]
    RollingUpdate,
    /// The operator, after you approved this generation.
    Supervised,
    /// You, by deleting pods.
    OnDelete,
}

/// How the federation keeps its quorum while Kubernetes nodes are drained or fail.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AvailabilitySpec {
    /// When Kubernetes may evict a validator. Auto allows an eviction only if more than 2/3 of the voting power still
    /// votes afterwards. InTurns also makes every eviction wait for this organisation's turn, so that two organisations
    /// never evict at the same time. With InTurns, an eviction needs a running operator. Disabled creates no
    /// PodDisruptionBudget. Auto by default.
    #[serde(default)]
    pub pod_disruption_budget: DisruptionBudget,
    /// Whether validators are kept on different Kubernetes nodes, or in different zones if topologyKey names the label
    /// of zones. With Preferred, two validators share a place only if there is no other place. With Required, they
    /// never do. With None, they are not kept apart. Preferred by default.
    #[serde(default)]
    pub anti_affinity: AntiAffinity,
    /// The label of Kubernetes nodes by which antiAffinity tells places apart, such as topology.kubernetes.io/zone.
    /// kubernetes.io/hostname by default.
    #[serde(default = "hostname")]
    #[schemars(length(min = 1, max = 317))]
    #[x_kube(validation = rules::label_key())]
    pub topology_key: String,
    /// Further constraints for the placement of the validators. The same constraints also spread TiKV's PDs, TiKV's
    /// stores and the gateway's pods, each group by itself. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
}

fn hostname() -> String {
    "kubernetes.io/hostname".into()
}

impl Default for AvailabilitySpec {
    fn default() -> Self {
        Self {
            pod_disruption_budget: DisruptionBudget::default(),
            anti_affinity: AntiAffinity::default(),
            topology_key: hostname(),
            topology_spread_constraints: vec![],
        }
    }
}

/// Whether there is a PodDisruptionBudget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DisruptionBudget {
    /// Computed from the voting power.
    #[default]
    Auto,
    /// The same, and only in the turns of this cluster.
    InTurns,
    /// There is none.
    Disabled,
}

/// Whether validators are kept apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AntiAffinity {
    /// If possible.
    #[default]
    Preferred,
    /// Always: a validator without a free place is not started.
    Required,
    /// No.
    None,
}

/// Who may connect to the validators.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicySpec {
    /// Whether the operator makes NetworkPolicies. They deny all connections except those of peers, of the API's
    /// callers, of scrapers of metrics, and of the operator. True by default.
    #[serde(default = "yes")]
    pub enabled: bool,
    /// Who may connect to the API, as NetworkPolicyPeers. The pods of this namespace by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub api_from: Vec<NetworkPolicyPeer>,
    /// Who may read metrics on the admin port, as NetworkPolicyPeers. The operator always may. If this list is empty
    /// and monitoring.podMonitor is true, so may a Prometheus in this namespace, or in a usual namespace such as
    /// monitoring.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub metrics_from: Vec<NetworkPolicyPeer>,
}

fn yes() -> bool {
    true
}

impl Default for NetworkPolicySpec {
    fn default() -> Self {
        Self { enabled: true, api_from: vec![], metrics_from: vec![] }
    }
}

/// An HTTP proxy.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProxySpec {
    /// The proxy's URL with its port, such as http://proxy.example:3128.
    #[schemars(length(max = 269))]
    #[x_kube(validation = rules::proxy_url())]
    pub url: String,
    /// Further hosts that are reached without the proxy. Write a whole domain with a leading dot. The proxy is never
    /// used for localhost, .svc and .cluster.local. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub no_proxy: Vec<String>,
}

/// Objects for Prometheus and Grafana. Those of the Prometheus operator are only created if its CRDs are installed.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MonitoringSpec {
    /// Creates a PodMonitor, so that Prometheus scrapes the ledger's metrics. False by default.
    #[serde(default)]
    pub pod_monitor: bool,
    /// Creates a PrometheusRule with the ledger's alerts. False by default.
    #[serde(default)]
    pub rules: bool,
    /// Creates a ConfigMap with the ledger's dashboard and the label grafana_dashboard: "1", for Grafana's
    /// sidecar. False by default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dashboards: bool,
    /// Labels for the objects that the field monitoring creates. Some Prometheus installations select objects by such
    /// labels. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::labels")]
    pub labels: BTreeMap<String, String>,
}
