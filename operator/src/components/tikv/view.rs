//! What PD knows of its cluster, as the sidecar of a PD serves it at `/pd`. A sidecar keeps its image until its pod
//! restarts, so a later operator must read the answer of an earlier one.

use serde::{Deserialize, Serialize};

/// What PD knows of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PdView {
    /// Differs between any two clusters.
    pub cluster_id: String,
    /// The PDs.
    pub members: Vec<PdMember>,
    /// The stores, without those that have been removed for good.
    pub stores: Vec<Store>,
    /// The regions that lack a replica, plus those with a replica that is down.
    pub incomplete_regions: u64,
    /// The regions with a replica that is behind, which is common under load.
    pub lagging_regions: u64,
}

impl PdView {
    /// Whether some data has fewer replicas than it should, although every store may be up.
    pub(super) fn restores_replicas(&self) -> bool {
        self.incomplete_regions > 0
            || self.stores.iter().any(|store| store.state == StoreState::Leaving)
    }
}

/// A PD.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PdMember {
    /// The name of its pod.
    pub name: String,
    /// Whether it answers the leader.
    pub is_healthy: bool,
    /// Whether it leads.
    pub leads: bool,
}

/// A store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    /// PD's id. A store with a new volume gets another.
    pub id: u64,
    /// The name of its pod.
    pub name: String,
    /// Its state.
    pub state: StoreState,
    /// The space that it may fill, in bytes; 0 before its first heartbeat.
    pub capacity: u64,
    /// The part of it that is free.
    pub available: u64,
}

/// The state of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreState {
    /// It has sent a heartbeat within 20 s.
    Up,
    /// It has not.
    Silent,
    /// PD moves its replicas to other stores, and then forgets it.
    Leaving,
}
