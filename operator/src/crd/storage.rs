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
    /// The size of the volume, such as 20Gi. An existing smaller volume grows to this size, and a larger volume keeps
    /// its size. 20Gi by default.
    #[serde(default = "data_size")]
    #[schemars(schema_with = "schemas::quantity")]
    #[x_kube(validation = rules::volume_size())]
    pub size: Quantity,
    /// The StorageClass of the volume. It cannot be changed. The default class of the Kubernetes cluster by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::class_name())]
    pub storage_class_name: Option<String>,
    /// The access mode of the volume, which cannot be changed. ReadWriteOncePod prevents a second pod from mounting the
    /// volume, if the StorageClass supports that mode. ReadWriteOnce by default.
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
    /// What happens to the volumes and the genesis when this object is deleted. Retain keeps them, so that a new object
    /// of the same name continues the ledger. Delete deletes them. Retain by default.
    #[serde(default)]
    pub when_deleted: Retention,
    /// What happens to a validator's volume after you have removed the validator from spec.validators, and the
    /// federation has voted it out. Delete works only with the value rbac.deleteVolumeClaims in the operator's chart.
    /// Retain by default.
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
