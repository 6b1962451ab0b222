//! The public facts of the ledger's Secrets.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::ComponentState;

/// The public facts of the ledger's Secrets.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecretsStatus {
    /// Whether it works as the spec describes.
    #[serde(default)]
    pub state: ComponentState,
    /// The fingerprint of the secret in the Secret NAME-gateway-secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway_fingerprint: Option<String>,
}
