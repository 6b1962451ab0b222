//! Plans the component `Gateway`.

use super::{Component, ComponentPlan, ObservedComponents};
use crate::crd::{BlockchainCluster, GatewayStatus};

/// Whether the spec asks for this component.
#[must_use]
pub fn is_wanted(_cluster: &BlockchainCluster) -> bool {
    false
}

/// Plans the next writes, and the status.
#[must_use]
pub fn plan(observed: &ObservedComponents<'_>) -> ComponentPlan<GatewayStatus> {
    ComponentPlan { writes: observed.converge(Component::Gateway, vec![]), status: None }
}
