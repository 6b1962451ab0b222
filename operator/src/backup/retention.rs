//! Passes the result of the last backup to validators that prune. They need no credentials for its place then.
//! Validators with `history: Backup` read the place themselves, and ignore the result.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use serde_json::json;

use super::{
    BackupKind, BackupWrite, NamespaceBackups, finished, jobs, named, plan::create_or_patch,
};
use crate::{
    crd::{BlockchainCluster, LedgerBackup, LedgerBackupStatus},
    names::BACKUP_RESULT_KEY,
    objects::parts::{config_map, to_json},
};

/// Whether validators of a cluster may have pruned blocks. The ConfigMap stays when the field is removed.
pub(super) fn was_set(state: &NamespaceBackups, cluster: &BlockchainCluster) -> bool {
    cluster.spec.retention.is_some()
        || named(&state.results, &cluster.cluster_name().backup_result()).is_some()
}

/// Only the newest backup at a place counts, because a failure may mean that its files are damaged.
pub(super) fn write(state: &NamespaceBackups, cluster: &BlockchainCluster) -> Option<BackupWrite> {
    let name = was_set(state, cluster).then(|| cluster.cluster_name())?;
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
    // Earlier images report no checked height.
    let checked = |it: &LedgerBackupStatus| it.checked_height.max(it.verified_height).unwrap_or(0);
    // This `json!` is the content of a file, not a Kubernetes object.
    let result = completed.max_by_key(|it| checked(it)).map(|it| {
        json!({ "chain_id": it.chain_id, "verified": it.verified_height, "checked": checked(it), "certified": it.height, "block": it.block_id })
    });
    let wanted = ConfigMap {
        metadata: jobs::owned_by(cluster, name.backup_result(), name.backup_selector()),
        ..config_map([(BACKUP_RESULT_KEY, Some(to_json(result).to_string()))])
    };
    create_or_patch(BackupKind::ConfigMap, &state.results, jobs::with_hash(cluster, wanted))
}
