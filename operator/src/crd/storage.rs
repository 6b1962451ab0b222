//! The validators' volumes.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{rules, schemas};

/// The validators' volumes.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StorageSpec {
    /// The volume of each validator, with its keys, signing state, blocks and log.
    #[serde(default)]
    pub data: VolumeSpec,
    /// Whether the volumes outlive this object.
    #[serde(default)]
    pub retention: RetentionSpec,
}

/// A volume.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VolumeSpec {
    /// Size, such as 20Gi. Smaller volumes grow to it, and larger ones keep their size. 20Gi by default.
    #[serde(default = "data_size")]
    #[schemars(schema_with = "schemas::quantity")]
    #[x_kube(validation = rules::volume_size())]
    pub size: Quantity,
    /// StorageClass. The default class of the Kubernetes cluster by default. Cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::class_name())]
    pub storage_class_name: Option<String>,
    /// ReadWriteOnce, or ReadWriteOncePod, which prevents a second pod from mounting the volume if
    /// the class supports it. ReadWriteOnce by default. Cannot be changed.
    #[serde(default)]
    pub access_mode: AccessMode,
}

fn data_size() -> Quantity {
    Quantity("20Gi".into())
}

impl Default for VolumeSpec {
    fn default() -> Self {
        Self { size: data_size(), storage_class_name: None, access_mode: AccessMode::default() }
    }
}

/// How often a volume may be mounted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AccessMode {
    /// By one node.
    #[default]
    ReadWriteOnce,
    /// By one pod.
    ReadWriteOncePod,
}

/// Whether the volumes outlive the object.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RetentionSpec {
    /// What happens when this object is deleted. Retain keeps the volumes and the genesis, and a
    /// new object of the same name continues with them. Delete deletes them. Retain by default.
    #[serde(default)]
    pub when_deleted: Retention,
    /// What happens to the volume of a validator that was removed from spec.validators, once the federation
    /// has voted it out. Delete needs the value rbac.deleteVolumeClaims of the operator's chart. Retain by
    /// default.
    #[serde(default)]
    pub when_removed: Retention,
}

/// Whether something is kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Retention {
    /// Keep.
    #[default]
    Retain,
    /// Remove.
    Delete,
}
