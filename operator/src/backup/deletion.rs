//! Deletes the files of a backup that has the policy `Delete`. A finalizer keeps the `LedgerBackup` until then.
//!
//! Backups at one place share their files, and each adds blocks to those of the earlier ones. So a deletion removes
//! only the blocks that nothing else needs.
//! Patches are built with `json!`, because they are not whole objects.

use kube::{ResourceExt, core::ObjectMeta};
use serde_json::json;

use super::{
    BackupKind, BackupWrite, Change, NamespaceBackups, final_status, jobs, progress::JobProgress,
    retention,
};
use crate::crd::{BackupPhase, LedgerBackup, Retention};

/// Keeps a backup with the policy `Delete` until its files are deleted.
const FINALIZER: &str = "cairndb.io/backup-files";

pub(crate) fn has_finalizer(object: &ObjectMeta) -> bool {
    object.finalizers.iter().flatten().any(|name| name == FINALIZER)
}

/// Adds or removes the finalizer. Returns `None` if it is as wanted.
pub(crate) fn set_finalizer(
    kind: BackupKind,
    object: &ObjectMeta,
    is_wanted: bool,
) -> Option<BackupWrite> {
    if has_finalizer(object) == is_wanted {
        return None;
    }
    let mut finalizers = object.finalizers.clone().unwrap_or_default();
    if is_wanted {
        finalizers.push(FINALIZER.to_owned());
    } else {
        finalizers.retain(|name| name != FINALIZER);
    }
    // The patch replaces the whole list, so it must fail if the object has changed since it was read.
    let metadata = json!({ "finalizers": finalizers, "resourceVersion": object.resource_version });
    let change = Change::Patch(json!({ "metadata": metadata }));
    Some(BackupWrite { kind, name: object.name.clone()?, change })
}

/// Lets Kubernetes finish the deletion of a `LedgerBackup`.
pub(crate) fn remove_finalizer(backup: &LedgerBackup) -> Option<BackupWrite> {
    set_finalizer(BackupKind::Backup, &backup.metadata, false)
}

/// Plans the next step for a backup that is being deleted, and has the finalizer. Returns `None` while it waits.
pub(super) fn delete_files(state: &NamespaceBackups, backup: &LedgerBackup) -> Option<BackupWrite> {
    let job_name = jobs::deletion_name(backup);
    if let Some(job) = state.job(&job_name) {
        let is_done = JobProgress::read(state, job, &[]).phase == BackupPhase::Completed;
        return if is_done { remove_finalizer(backup) } else { None };
    }
    if is_place_in_use(state, backup) {
        return None;
    }
    let staying = others_at_place(state, backup).filter(|other| keeps_its_files(other));
    let needed_height = staying.filter_map(highest_needed_block).max();
    if is_place_relied_on(state, backup) || height(backup) <= needed_height {
        return remove_finalizer(backup);
    }
    // Of several backups that are deleted together, only the highest starts a Job.
    let rank = |backup: &LedgerBackup| (height(backup), backup.name_any());
    let has_higher_deletion = others_at_place(state, backup)
        .any(|other| !keeps_its_files(other) && rank(other) > rank(backup));
    if has_higher_deletion {
        return remove_finalizer(backup);
    }
    let change = Change::Create(jobs::deletion_job(state, backup, needed_height));
    Some(BackupWrite { kind: BackupKind::Job, name: job_name, change })
}

/// Whether a Job of another backup deletes files at the place of this backup now.
pub(super) fn is_another_deleting(state: &NamespaceBackups, backup: &LedgerBackup) -> bool {
    others_at_place(state, backup)
        .filter_map(|other| state.job(&jobs::deletion_name(other)))
        .any(|job| !JobProgress::read(state, job, &[]).has_ended())
}

/// Whether a Job or a restore uses the place of this backup now.
fn is_place_in_use(state: &NamespaceBackups, backup: &LedgerBackup) -> bool {
    let is_writing =
        |backup: &LedgerBackup| final_status(backup).is_none() && state.job_of(backup).is_some();
    let is_restoring = state.clusters.iter().any(|cluster| {
        let is_restored = cluster.status.as_ref().is_some_and(|status| status.restored);
        let restore = cluster.spec.bootstrap.restore.as_ref();
        !is_restored && restore.is_some_and(|restore| restore.from.is_same(&backup.spec.to))
    });
    is_restoring
        || is_writing(backup)
        || others_at_place(state, backup).any(is_writing)
        || is_another_deleting(state, backup)
}

/// Whether the files have to stay: a schedule goes on writing to them, or they may be the last copy of pruned
/// blocks.
fn is_place_relied_on(state: &NamespaceBackups, backup: &LedgerBackup) -> bool {
    let place = &backup.spec.to;
    let own_cluster = state.cluster(&backup.spec.cluster);
    state.schedules.iter().any(|schedule| schedule.spec.backup.to.is_same(place))
        || own_cluster.is_some_and(|cluster| retention::may_have_pruned(state, cluster))
        || state.clusters.iter().any(|cluster| cluster.spec.reads_history_from(place))
}

/// The other backups that share files with this one.
fn others_at_place<'a>(
    state: &'a NamespaceBackups,
    backup: &'a LedgerBackup,
) -> impl Iterator<Item = &'a LedgerBackup> {
    let others = state.backups.iter().filter(|other| other.metadata.name != backup.metadata.name);
    others.filter(|other| other.spec.to.is_same(&backup.spec.to))
}

fn keeps_its_files(backup: &LedgerBackup) -> bool {
    backup.metadata.deletion_timestamp.is_none() || backup.spec.deletion_policy == Retention::Retain
}

/// The height of a backup that has ended, if it has reported one.
fn height(backup: &LedgerBackup) -> Option<u64> {
    final_status(backup)?.height
}

/// A backup that has not failed and has no height may need every block.
fn highest_needed_block(backup: &LedgerBackup) -> Option<u64> {
    let has_failed = final_status(backup).is_some_and(|status| status.phase == BackupPhase::Failed);
    if has_failed { height(backup) } else { Some(height(backup).unwrap_or(u64::MAX)) }
}
