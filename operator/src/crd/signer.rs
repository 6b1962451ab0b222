//! `spec.validators[].memberKeySigner`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{rules, schemas};

/// A container beside the validator that signs with a key in a KMS or HSM.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignerSpec {
    /// The signer's image, with a tag or a digest. The container runs as the validator's user. It can write only to
    /// /tmp, and to /run/cairn-signer, where it must create its socket.
    #[schemars(length(min = 1, max = 512))]
    pub image: String,
    /// The signer's program and arguments. Those of the image by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 4096)))]
    pub command: Vec<String>,
    /// A Secret whose keys become the signer's environment variables, for example for a PIN. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub env_secret: Option<String>,
    /// A Secret whose keys become files in the signer's folder /etc/cairn-signer. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub files_secret: Option<String>,
    /// Annotations of the validator's ServiceAccount, for a workload identity. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::annotations")]
    pub service_account_annotations: BTreeMap<String, String>,
    /// The TCP ports of the KMS or HSM, which the NetworkPolicies open for the validators. 443 by default.
    #[serde(default = "https")]
    #[schemars(length(max = 16), inner(range(min = 1)))]
    pub egress_ports: Vec<u16>,
    /// CPU and memory of the signer's container. None requested by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
}

fn https() -> Vec<u16> {
    vec![443]
}
