//! The next writes for the backups and schedules of a namespace.
//! `k8s-openapi` has no types for patches or for a `LedgerBackup`, so they are built with `json!`.

use kube::{ResourceExt, core::ObjectMeta};
use serde_json::{Value, json};

use super::{
    BackupKind, NamespaceBackups, finished, job_condition, jobs, named, network,
    progress::{JobProgress, exit_beside_sidecar, has_started},
    rehearsal,
};
use crate::{
    crd::{BackupPhase, LedgerBackup, LedgerBackupSchedule, Retention},
    names::{ANNOTATION_APPLIED, LABEL_SCHEDULE},
    objects::add_common_metadata,
};

/// Keeps a backup with the policy `Delete` until its files are deleted.
pub(crate) const FINALIZER: &str = "cairndb.io/backup-files";
/// Annotation of a Job of a schedule: it has had its `LedgerBackup`, which may have been deleted since.
const ANNOTATION_RECORDED: &str = "cairndb.io/recorded";
/// Time for a node to be added and an image to be pulled.
const START_WITHIN: &str = "15m";

/// One write to the API server. The writes of a plan do not depend on each other.
#[derive(Clone, Debug, PartialEq)]
pub struct BackupWrite {
    /// The kind of the object.
    pub kind: BackupKind,
    /// Its name.
    pub name: String,
    /// What is done.
    pub change: Change,
}

/// What is done to an object.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Creates it. Fails if the name is taken.
    Create(Value),
    /// A JSON merge patch. Lists are replaced whole.
    Patch(Value),
    /// Deletes it.
    Delete,
}

/// Plans the next writes. `is_ending`: the namespace is being deleted, so no Job can run.
#[must_use]
pub fn plan(state: &NamespaceBackups, is_ending: bool) -> Vec<BackupWrite> {
    let mut writes = Vec::new();
    for cluster in state.clusters.iter().filter(|it| it.metadata.deletion_timestamp.is_none()) {
        writes.extend(network::writes(state, cluster));
        writes.extend(super::retention::write(state, cluster));
    }
    for it in state.rehearsals.iter().filter(|it| it.metadata.deletion_timestamp.is_none()) {
        writes.extend(rehearsal::writes(state, it));
    }
    for schedule in state.schedules.iter().filter(|it| it.metadata.deletion_timestamp.is_none()) {
        writes.extend(cron_job(state, schedule));
        writes.extend(state.jobs.iter().filter_map(|job| record(state, schedule, job)));
        writes.extend(expired(state, schedule));
    }
    writes.extend(state.jobs.iter().filter_map(|job| give_up(state, job)));
    for backup in &state.backups {
        let deletes = backup.spec.deletion_policy == Retention::Delete;
        if backup.metadata.deletion_timestamp.is_none() {
            writes.extend(finalizer(backup, deletes).or_else(|| start(state, backup)));
        } else if deletes && !is_ending && backup.finalizers().iter().any(|it| it == FINALIZER) {
            writes.extend(delete_files(state, backup));
        } else {
            writes.extend(finalizer(backup, false));
        }
    }
    writes
}

fn cron_job(state: &NamespaceBackups, schedule: &LedgerBackupSchedule) -> Option<BackupWrite> {
    let wanted = jobs::cron_job(state, schedule, state.cluster(&schedule.spec.backup.cluster)?);
    create_or_patch(BackupKind::CronJob, &state.cron_jobs, wanted)
}

/// Writes an object, unless one of `live` has its name and hash.
pub(super) fn create_or_patch(
    kind: BackupKind,
    live: &[Value],
    mut wanted: Value,
) -> Option<BackupWrite> {
    let name = wanted["metadata"]["name"].as_str()?.to_owned();
    let applied = |it: &Value| it["metadata"]["annotations"][ANNOTATION_APPLIED].clone();
    let owner = |it: &Value| it["metadata"]["ownerReferences"][0]["kind"].clone();
    // A schedule and a rehearsal may want one name. The API server then refuses the second.
    let is_own = |live: &&Value| owner(live).is_null() || owner(live) == owner(&wanted);
    let change = match named(live, &name).filter(is_own) {
        None => Change::Create(wanted),
        Some(live) if applied(live) == applied(&wanted) => return None,
        Some(live) => {
            if let Some(spec) = wanted.get_mut("spec") {
                clear_others(spec, &live["spec"]);
            }
            Change::Patch(wanted)
        }
    };
    Some(BackupWrite { kind, name, change })
}

/// A merge patch keeps what it does not name, so it names the other fields of the live object as null.
fn clear_others(patch: &mut Value, live: &Value) {
    let (Value::Object(patch), Value::Object(live)) = (patch, live) else { return };
    for (key, value) in live {
        clear_others(patch.entry(key).or_insert(Value::Null), value);
    }
}

/// Ends a Job whose pod does not start, or runs only a sidecar. Kubernetes would wait for ever, and its
/// schedule with it.
fn give_up(state: &NamespaceBackups, job: &Value) -> Option<BackupWrite> {
    let pod = state.last_pod(job);
    let name = job["metadata"]["name"].as_str()?;
    let since = pod.unwrap_or(job)["metadata"]["creationTimestamp"].as_str()?.parse().ok()?;
    let is_left = has_ended(job) || !job["spec"]["activeDeadlineSeconds"].is_null();
    let is_stuck = !pod.is_some_and(has_started) && state.has_passed(START_WITHIN, since);
    let is_done = pod.and_then(exit_beside_sidecar).is_some() && is_reported(state, job, name);
    let change = Change::Patch(json!({ "spec": { "activeDeadlineSeconds": 1 } }));
    (!is_left && (is_stuck || is_done)).then(|| BackupWrite {
        kind: BackupKind::Job,
        name: name.into(),
        change,
    })
}

/// Whether no status waits for the result of a Job, which is lost with its pod.
fn is_reported(state: &NamespaceBackups, job: &Value, name: &str) -> bool {
    match state.backups.iter().find(|backup| backup.name_any() == name) {
        Some(backup) => finished(backup).is_some(),
        None if !job["metadata"]["annotations"][ANNOTATION_RECORDED].is_null() => true,
        None => state.rehearsals.iter().filter_map(rehearsal::last_run).any(|run| run.job == name),
    }
}

/// Gives a Job of a schedule its `LedgerBackup`, once.
fn record(
    state: &NamespaceBackups,
    schedule: &LedgerBackupSchedule,
    job: &Value,
) -> Option<BackupWrite> {
    let metadata = &job["metadata"];
    let schedule_name = schedule.name_any();
    let is_recorded = !metadata["annotations"][ANNOTATION_RECORDED].is_null();
    if metadata["labels"][LABEL_SCHEDULE] != *schedule_name || is_recorded {
        return None;
    }
    let name = metadata["name"].as_str()?.to_owned();
    if state.backups.iter().any(|backup| backup.name_any() == name) {
        let patch = json!({ "metadata": { "annotations": { ANNOTATION_RECORDED: "true" } } });
        return Some(BackupWrite { kind: BackupKind::Job, name, change: Change::Patch(patch) });
    }
    let mut backup = json!({
        "metadata": { "name": name, "labels": { LABEL_SCHEDULE: schedule_name } },
        "spec": schedule.spec.backup,
    });
    if let Some(cluster) = state.cluster(&schedule.spec.backup.cluster) {
        add_common_metadata(&cluster.spec, &mut backup["metadata"]);
    }
    Some(BackupWrite { kind: BackupKind::Backup, name, change: Change::Create(backup) })
}

/// Deletes the finished backups that a schedule does not keep.
fn expired(state: &NamespaceBackups, schedule: &LedgerBackupSchedule) -> Vec<BackupWrite> {
    let finished = state.finished_of(schedule);
    let keep = &schedule.spec.keep;
    let newest = finished.iter().position(|(_, status)| status.phase == BackupPhase::Completed);
    let mut writes = Vec::new();
    for (at, (backup, status)) in finished.into_iter().enumerate() {
        let limit = keep.age.as_ref().zip(status.finished_at.as_ref());
        let is_old = limit.is_some_and(|(age, since)| state.has_passed(age, since.0));
        let is_expired = (is_old || at >= keep.count as usize) && Some(at) != newest;
        if is_expired && backup.metadata.deletion_timestamp.is_none() {
            let name = backup.name_any();
            let change = Change::Delete;
            writes.push(BackupWrite { kind: BackupKind::Backup, name, change });
        }
    }
    writes
}

fn finalizer(backup: &LedgerBackup, wanted: bool) -> Option<BackupWrite> {
    set_finalizer(BackupKind::Backup, &backup.metadata, wanted)
}

/// Adds or removes the finalizer, unless it is as wanted.
pub(crate) fn set_finalizer(
    kind: BackupKind,
    object: &ObjectMeta,
    wanted: bool,
) -> Option<BackupWrite> {
    let mut list = object.finalizers.clone().unwrap_or_default();
    if list.iter().any(|name| name == FINALIZER) == wanted {
        return None;
    }
    list.retain(|name| name != FINALIZER);
    list.extend(wanted.then(|| FINALIZER.to_owned()));
    let metadata = json!({ "finalizers": list, "resourceVersion": object.resource_version });
    let change = Change::Patch(json!({ "metadata": metadata }));
    Some(BackupWrite { kind, name: object.name.clone()?, change })
}

/// Creates the Job of a backup that is not finished. It waits while files at its place are deleted.
fn start(state: &NamespaceBackups, backup: &LedgerBackup) -> Option<BackupWrite> {
    let name = backup.name_any();
    let is_blocked = others_at(state, backup).any(|other| is_deleting(state, other));
    if finished(backup).is_some() || state.job(&name).is_some() || is_blocked {
        return None;
    }
    let job = jobs::job(state, backup, state.cluster(&backup.spec.cluster)?);
    Some(BackupWrite { kind: BackupKind::Job, name, change: Change::Create(job) })
}

/// The next step for a backup with the policy `Delete` that is being deleted.
fn delete_files(state: &NamespaceBackups, backup: &LedgerBackup) -> Option<BackupWrite> {
    let name = jobs::deletion_name(backup);
    if let Some(job) = state.job(&name) {
        let is_done = JobProgress::of(state, job, &[]).phase == BackupPhase::Completed;
        return finalizer(backup, !is_done);
    }
    let is_active = |it: &LedgerBackup| finished(it).is_none() && state.job_of(it).is_some();
    if is_active(backup)
        || is_restored_from(state, backup)
        || others_at(state, backup).any(|it| is_active(it) || is_deleting(state, it))
    {
        return None;
    }
    let height = |it: &LedgerBackup| finished(it)?.height;
    let is_scheduled = state.schedules.iter().any(|it| it.spec.backup.to.is_same(&backup.spec.to));
    let stays = |it: &&LedgerBackup| {
        it.metadata.deletion_timestamp.is_none() || it.spec.deletion_policy == Retention::Retain
    };
    // One that has not failed and has no height may need every block.
    let needs = |it: &LedgerBackup| match finished(it).map(|status| status.phase) {
        Some(BackupPhase::Failed) => height(it),
        _ => height(it).or(Some(u64::MAX)),
    };
    let needed = others_at(state, backup).filter(stays).filter_map(needs).max();
    // The files may be the last copy of pruned blocks.
    let is_relied_on =
        state.cluster(&backup.spec.cluster).is_some_and(|it| super::retention::was_set(state, it))
            || state.clusters.iter().any(|it| it.spec.reads_history_from(&backup.spec.to));
    if is_scheduled || is_relied_on || height(backup) <= needed {
        return finalizer(backup, false);
    }
    // Of several that are deleted together, the highest one starts the Job.
    let is_before = |it: &LedgerBackup| {
        !stays(&it) && (height(it), it.name_any()) > (height(backup), backup.name_any())
    };
    if others_at(state, backup).any(is_before) {
        return finalizer(backup, false);
    }
    let change = Change::Create(jobs::deletion(state, backup, needed));
    Some(BackupWrite { kind: BackupKind::Job, name, change })
}

/// The other backups that share files with this one.
fn others_at<'a>(
    state: &'a NamespaceBackups,
    backup: &'a LedgerBackup,
) -> impl Iterator<Item = &'a LedgerBackup> {
    let others = state.backups.iter().filter(|other| other.metadata.name != backup.metadata.name);
    others.filter(|other| other.spec.to.is_same(&backup.spec.to))
}

/// Whether a Job deletes the files of this backup now.
fn is_deleting(state: &NamespaceBackups, backup: &LedgerBackup) -> bool {
    state
        .job(&jobs::deletion_name(backup))
        .is_some_and(|job| !JobProgress::of(state, job, &[]).has_ended())
}

fn has_ended(job: &Value) -> bool {
    job_condition(job, "Complete").or(job_condition(job, "Failed")).is_some()
}

/// Whether a cluster is being restored from the place of this backup.
fn is_restored_from(state: &NamespaceBackups, backup: &LedgerBackup) -> bool {
    let restoring = state
        .clusters
        .iter()
        .filter(|it| !it.status.as_ref().is_some_and(|status| status.restored));
    let mut restores = restoring.filter_map(|cluster| cluster.spec.bootstrap.restore.as_ref());
    restores.any(|restore| restore.from.is_same(&backup.spec.to))
}
