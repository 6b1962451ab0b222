//! Plans the component `Tikv`.

use super::{Component, ComponentPlan, ObservedComponents};
use crate::crd::{BlockchainCluster, TikvStatus};

/// Whether the spec asks for this component.
#[must_use]
pub fn is_wanted(cluster: &BlockchainCluster) -> bool {
    cluster.spec.tikv.as_ref().is_some_and(|tikv| tikv.managed.is_some())
}

/// Whether the ledger has a TiKV of its own, which needs certificates. It outlasts its field in the spec.
#[must_use]
pub fn is_running(observed: &ObservedComponents<'_>) -> bool {
    is_wanted(observed.cluster)
        || observed.objects_of(Component::Tikv).any(|object| object["kind"] == "StatefulSet")
}

/// Plans the next writes, and the status.
#[must_use]
pub fn plan(observed: &ObservedComponents<'_>) -> ComponentPlan<TikvStatus> {
    ComponentPlan { writes: observed.converge(Component::Tikv, vec![]), status: None }
}
