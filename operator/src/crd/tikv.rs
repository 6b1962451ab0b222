//! A TiKV cluster that the operator runs for one ledger.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{ResourceRequirements, Toleration},
    apimachinery::pkg::{api::resource::Quantity, apis::meta::v1::Time},
};
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{ComponentState, rules, schemas};

/// A TiKV cluster that the operator runs for this ledger alone, with mutual TLS: three PDs, and the stores.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ManagedTikvSpec {
    /// The three placement drivers (PDs), the servers that know which store has which data. By default each PD has a
    /// volume of 2Gi, and requests 100m of CPU and 256Mi of memory.
    #[serde(default)]
    pub pd: TikvServersSpec,
    /// The stores, the servers that hold the data. Each key is on three stores. By default each store has a volume of
    /// 20Gi, requests 250m of CPU and 1Gi of memory, and may use 2Gi.
    #[serde(default)]
    pub stores: TikvStoresSpec,
    /// Labels that the Kubernetes node of a PD or a store must have. spec.nodeSelector by default.
    // Server-side apply makes null of an object whose last field it removes. The defaults keep this one from that.
    #[serde(default)]
    #[schemars(schema_with = "schemas::node_labels")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints that the PDs and the stores tolerate. spec.tolerations by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// Change this text, for example to the present time, to restart the PDs and the stores, one at a time. None by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub restarted_at: Option<String>,
}

/// What PDs and stores have in common.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TikvServersSpec {
    /// The servers' image, with its tag. Without this field, existing servers keep their image, and a new TiKV gets
    /// PingCAP's v8.5.7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 455))]
    pub image: Option<String>,
    /// The volume of each server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<TikvVolumeSpec>,
    /// CPU and memory of each server. The value replaces the default requests and limits as a whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
}

/// The stores.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TikvStoresSpec {
    /// The number of stores: 3 to 64. A lower number does not remove a store that already has a volume. 3 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 3, max = 64))]
    pub replicas: Option<u32>,
    /// Image, volume and resources.
    #[serde(flatten)]
    pub servers: TikvServersSpec,
    /// Further settings in TOML, such as "log.level = 'warn'", which are merged over the operator's tikv.toml. You
    /// cannot change the section security. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16384))]
    pub config: Option<String>,
}

/// The volume of a server.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TikvVolumeSpec {
    /// The size of the volume, such as 100Gi. An existing smaller volume grows to this size, and no volume ever
    /// shrinks.
    #[schemars(schema_with = "schemas::quantity")]
    #[x_kube(validation = rules::volume_size())]
    pub size: Quantity,
    /// The StorageClass of new volumes. That of spec.storage.data by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::class_name())]
    pub storage_class_name: Option<String>,
}

/// The TiKV cluster that the operator runs.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TikvStatus {
    /// Whether TiKV works as the spec describes.
    #[serde(default)]
    pub state: ComponentState,
    /// The id of the TiKV cluster, as its PDs report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Whether TiKV's volumes would be deleted with this object.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub owns_volumes: bool,
    /// The number of healthy PDs and the number of all PDs, such as 2/3.
    #[serde(default)]
    pub pd: String,
    /// The number of stores that are up and the number of all stores, such as 2/3.
    #[serde(default)]
    pub stores: String,
    /// The servers that the operator is starting or restarting. The field disappears when TiKV is healthy again. If any
    /// other server is down, that counts as an outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starting: Option<TikvStart>,
    /// Whether TiKV survives the loss of one Kubernetes node or zone. The condition TikvSpread says the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spread: Option<TikvSpread>,
}

/// A start or restart of servers.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TikvStart {
    /// The names of the servers' pods.
    pub servers: Vec<String>,
    /// When the start began.
    pub since: Time,
}

/// How the PDs and the replicas of the data are spread over Kubernetes nodes and zones.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TikvSpread {
    /// Spread, MajorityOnNode, MajorityInZone or LocationUnknown.
    pub reason: String,
    /// The reason, explained in one sentence.
    pub message: String,
}
