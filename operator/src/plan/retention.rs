//! Puts `storage.retention.whenDeleted: Retain` in force. These writes depend on nothing else in the spec, so they
//! are also made while it is refused or paused, and for volumes that no plan would touch.

use super::PlanStep;
use crate::{
    crd::{BlockchainCluster, Retention},
    manifest::{Kind, controller_uid},
    observe::Observed,
};

/// Takes the cluster out of the owners of each object that is to outlive it.
#[must_use]
pub fn retention_steps(cluster: &BlockchainCluster, observed: &Observed) -> Vec<PlanStep> {
    let Some(owner) = &cluster.metadata.uid else { return vec![] };
    let step = |(kind, name): &(Kind, String)| PlanStep::Retain {
        kind: *kind,
        name: name.clone(),
        owner: owner.clone(),
    };
    wrongly_owned(cluster, observed).into_iter().map(step).collect()
}

/// The claims and the genesis that would be deleted with the cluster, although its spec says `Retain`.
pub(crate) fn wrongly_owned<'a>(
    cluster: &BlockchainCluster,
    observed: &'a Observed,
) -> Vec<&'a (Kind, String)> {
    let Some(uid) = &cluster.metadata.uid else { return vec![] };
    if cluster.spec.storage.retention.when_deleted == Retention::Delete {
        return vec![];
    }
    let genesis = (Kind::ConfigMap, cluster.cluster_name().genesis());
    let owned = observed.objects.iter().filter(|(_, live)| controller_uid(live) == Some(uid));
    let keys = owned.map(|(key, _)| key);
    keys.filter(|key| key.0 == Kind::PersistentVolumeClaim || **key == genesis).collect()
}
