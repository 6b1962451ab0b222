//! Passes `Retain` on to the shards and to their list, in writes of their own: the plan, or the new spec of a shard,
//! may be refused for another field.

use kube::ResourceExt;
use serde_json::{Value, json};

use super::{ObservedShards, find_named};
use crate::{
    crd::Retention,
    manifest::controller_uid,
    names::shard_list,
    objects::{merge, retention_patch},
};

/// A patch that keeps data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RetentionWrite {
    /// A merge patch of a shard's BlockchainCluster.
    Shard {
        /// The name of the BlockchainCluster.
        name: String,
        /// Sets only the fields of `storage.retention` that become `Retain`.
        patch: Value,
    },
    /// A strategic merge patch of the ConfigMap with the list.
    List {
        /// The name of the ConfigMap.
        name: String,
        /// Removes the ledger from its owners.
        patch: Value,
    },
}

/// The writes that put every `Retain` of the template and of the overrides in force.
#[must_use]
pub fn retention_writes(observed: &ObservedShards<'_>) -> Vec<RetentionWrite> {
    let ledger = observed.ledger;
    let Some(uid) = &ledger.metadata.uid else { return vec![] };
    let is_owned = |live: &&Value| controller_uid(live) == Some(uid);
    let retention = &ledger.spec.template.storage.retention;
    let mut writes = Vec::new();
    for number in 0..ledger.spec.shards {
        let name = format!("{}-{number}", ledger.name_any());
        let Some(live) = find_named(observed.clusters, &name).filter(is_owned) else { continue };
        let mut wanted = json!({ "storage": { "retention": retention } });
        for entry in ledger.spec.overrides.iter().filter(|entry| entry.shard == number) {
            merge(&mut wanted, &entry.spec);
        }
        let mut patch = Value::Null;
        for field in ["whenDeleted", "whenRemoved"] {
            let deletes = |spec: &Value| spec["storage"]["retention"][field] == "Delete";
            if deletes(&live["spec"]) && !deletes(&wanted) {
                patch["spec"]["storage"]["retention"][field] = json!(Retention::Retain);
            }
        }
        if !patch.is_null() {
            writes.push(RetentionWrite::Shard { name, patch });
        }
    }
    if retention.when_deleted == Retention::Retain && observed.list.filter(is_owned).is_some() {
        let name = shard_list(&ledger.name_any());
        writes.push(RetentionWrite::List { name, patch: retention_patch(uid) });
    }
    writes
}
