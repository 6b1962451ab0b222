//! The gateway.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::ComponentState;

/// The gateway.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayStatus {
    /// Whether it works as the spec describes.
    #[serde(default)]
    pub state: ComponentState,
}
