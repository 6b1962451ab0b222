//! Passes the result of the last backup to validators that prune. They need no credentials for its place then.

use kube::ResourceExt;
use serde_json::json;

use super::{
    BackupKind, BackupWrite, NamespaceBackups, finished, jobs, named, plan::create_or_patch,
};
use crate::{
    crd::{BlockchainCluster, LedgerBackup},
    names::BACKUP_RESULT_KEY,
    observe::cache::cluster_name,
};

/// Whether validators of a cluster may have pruned blocks. The ConfigMap stays when the field is removed.
pub(super) fn was_set(state: &NamespaceBackups, cluster: &BlockchainCluster) -> bool {
    cluster.spec.retention.is_some()
        || named(&state.results, &cluster_name(cluster).backup_result()).is_some()
}

/// Only the newest backup at a place counts, because a failure may mean that its files are damaged.
pub(super) fn write(state: &NamespaceBackups, cluster: &BlockchainCluster) -> Option<BackupWrite> {
    let name = was_set(state, cluster).then(|| cluster_name(cluster))?;
    let own = || {
        state.backups.iter().filter(|it| it.spec.cluster == name.name && !it.is_outdated(cluster))
    };
    let order = |it: &LedgerBackup| Some((finished(it)?.finished_at.clone(), it.name_any()));
    let is_newest = |it: &&LedgerBackup| {
        !own().any(|other| other.spec.to.is_same(&it.spec.to) && order(other) > order(it))
    };
    let completed = own()
        .filter(is_newest)
        .filter_map(finished)
        .filter(|it| it.phase == crate::crd::BackupPhase::Completed);
    let result = completed.max_by_key(|it| it.verified_height).map(|it| {
        json!({ "chain_id": it.chain_id, "verified": it.verified_height, "certified": it.height, "block": it.block_id })
    });
    // The controller of clusters deletes the objects that it controls and does not know.
    let mut owner = jobs::owner(cluster);
    owner["controller"] = false.into();
    let wanted = json!({
        "metadata": { "name": name.backup_result(), "labels": name.backup_selector(), "ownerReferences": [owner] },
        "data": { BACKUP_RESULT_KEY: json!(result).to_string() },
    });
    create_or_patch(BackupKind::ConfigMap, &state.results, jobs::with_hash(cluster, wanted))
}
