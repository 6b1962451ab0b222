//! What the statuses of a ledger's components have in common.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::BlockchainClusterStatus;

/// The fields of the status that the controller of components writes.
pub const COMPONENT_FIELDS: [&str; 4] = ["secrets", "tikv", "gateway", "schedule"];

/// Whether a component works as the spec describes.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ComponentState {
    /// Whether the component works, and the operator has nothing left to change.
    #[serde(default)]
    pub ready: bool,
    /// Why the component is ready or not, as one word like the reason of a condition.
    #[serde(default)]
    pub reason: String,
    /// Why the component is ready or not, in one sentence.
    #[serde(default)]
    pub message: String,
    /// The generation of the spec that this state describes.
    #[serde(default)]
    pub observed_generation: i64,
}

impl ComponentState {
    /// A state in which nothing is left to change. The controller sets the generation.
    #[must_use]
    pub fn ready(message: impl Into<String>) -> Self {
        Self {
            ready: true,
            reason: "Ready".into(),
            message: message.into(),
            observed_generation: 0,
        }
    }

    /// A state that makes the ledger not ready. The controller sets the generation.
    #[must_use]
    pub fn not_ready(reason: impl ToString, message: impl Into<String>) -> Self {
        Self {
            ready: false,
            reason: reason.to_string(),
            message: message.into(),
            observed_generation: 0,
        }
    }
}

impl BlockchainClusterStatus {
    /// The state of each component that has one, by its field. Each depends only on earlier ones.
    pub fn component_states(&self) -> impl Iterator<Item = (&'static str, &ComponentState)> {
        let states = [
            self.secrets.as_ref().map(|secrets| &secrets.state),
            self.tikv.as_ref().map(|tikv| &tikv.state),
            self.gateway.as_ref().map(|gateway| &gateway.state),
            self.schedule.as_ref().map(|schedule| &schedule.state),
        ];
        COMPONENT_FIELDS.into_iter().zip(states).filter_map(|(field, state)| Some((field, state?)))
    }
}
