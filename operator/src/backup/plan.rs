//! The next writes for the backups and schedules of a namespace.
//! `k8s-openapi` has no types for patches or for a `LedgerBackup`, so they are built with `json!`.

use jiff::{SignedDuration, Timestamp};
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::{
    BackupKind, FinishedBackup, NamespaceBackups,
    deletion::{delete_files, has_finalizer, is_another_deleting, remove_finalizer, set_finalizer},
    final_status, find_named, is_given_up, job_condition, jobs, network, parse_period,
    progress::{exit_beside_sidecar, has_started},
    rehearsal, retention,
};
use crate::{
    crd::{LedgerBackup, LedgerBackupSchedule, Retention},
    names::{ANNOTATION_APPLIED, LABEL_SCHEDULE},
    objects::add_common_metadata,
};

/// Annotation of a Job of a schedule: it has had its `LedgerBackup`, which may have been deleted since.
const ANNOTATION_RECORDED: &str = "cairndb.io/recorded";
/// Time for a node to be added and an image to be pulled.
const START_WITHIN: &str = "15m";

/// One write to the API server. The writes of a plan do not depend on each other.
#[derive(Clone, Debug, PartialEq)]
pub struct BackupWrite {
    /// The kind of the object.
    pub kind: BackupKind,
    /// Its name in the namespace.
    pub name: String,
    /// The request to send.
    pub change: Change,
}

/// What is done to an object.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Creates it. Fails if the name is taken.
    Create(Value),
    /// A JSON merge patch. Lists are replaced whole.
    Patch(Value),
    /// Deletes it, and in the background the objects that it owns.
    Delete,
}

/// Plans the next writes. In a namespace that is being deleted no Job can run, so the files of backups stay.
#[must_use]
pub fn plan(state: &NamespaceBackups, is_namespace_terminating: bool) -> Vec<BackupWrite> {
    let mut writes = Vec::new();
    for cluster in &state.clusters {
        if !is_being_deleted(&**cluster) {
            writes.extend(network::write_policies(state, cluster));
            writes.extend(retention::write_result(state, cluster));
        }
    }
    for rehearsal in &state.rehearsals {
        if !is_being_deleted(rehearsal) {
            writes.extend(rehearsal::plan(state, rehearsal));
        }
    }
    for schedule in &state.schedules {
        if !is_being_deleted(schedule) {
            writes.extend(write_cron_job(state, schedule));
            writes.extend(state.jobs.iter().filter_map(|job| record_job(state, schedule, job)));
            writes.extend(delete_expired(state, schedule));
        }
    }
    writes.extend(state.jobs.iter().filter_map(|job| give_up_if_stuck(state, job)));
    for backup in &state.backups {
        let deletes_files = backup.spec.deletion_policy == Retention::Delete;
        if !is_being_deleted(backup) {
            // The Job starts only once the finalizer is in place, so that no files are left behind.
            let finalizer = set_finalizer(BackupKind::Backup, &backup.metadata, deletes_files);
            writes.extend(finalizer.or_else(|| start_job(state, backup)));
        } else if deletes_files && has_finalizer(&backup.metadata) && !is_namespace_terminating {
            writes.extend(delete_files(state, backup));
        } else {
            writes.extend(remove_finalizer(backup));
        }
    }
    writes
}

fn is_being_deleted(resource: &impl Resource) -> bool {
    resource.meta().deletion_timestamp.is_some()
}

fn write_cron_job(
    state: &NamespaceBackups,
    schedule: &LedgerBackupSchedule,
) -> Option<BackupWrite> {
    let wanted = jobs::cron_job(state, schedule, state.cluster(&schedule.spec.backup.cluster)?);
    create_or_patch(BackupKind::CronJob, &state.cron_jobs, wanted)
}

/// Writes an object, unless one of the existing objects has its name and hash.
pub(super) fn create_or_patch(
    kind: BackupKind,
    existing: &[Value],
    mut wanted: Value,
) -> Option<BackupWrite> {
    let name = wanted["metadata"]["name"].as_str()?.to_owned();
    let hash = |object: &Value| object["metadata"]["annotations"][ANNOTATION_APPLIED].clone();
    let owner_kind = |object: &Value| object["metadata"]["ownerReferences"][0]["kind"].clone();
    // A schedule and a rehearsal may want one name. The API server then refuses the second.
    let is_own =
        |live: &&Value| owner_kind(live).is_null() || owner_kind(live) == owner_kind(&wanted);
    let change = match find_named(existing, &name).filter(is_own) {
        None => Change::Create(wanted),
        Some(live) if hash(live) == hash(&wanted) => return None,
        Some(live) => {
            if let Some(spec) = wanted.get_mut("spec") {
                clear_other_fields(spec, &live["spec"]);
            }
            Change::Patch(wanted)
        }
    };
    Some(BackupWrite { kind, name, change })
}

/// A merge patch keeps what it does not name, so it names the other fields of the live object as null.
fn clear_other_fields(patch: &mut Value, live: &Value) {
    let (Value::Object(patch), Value::Object(live)) = (patch, live) else { return };
    for (key, value) in live {
        clear_other_fields(patch.entry(key).or_insert(Value::Null), value);
    }
}

/// Ends a Job whose pod does not start, or runs only a sidecar. Kubernetes would wait for ever, and its
/// schedule with it.
fn give_up_if_stuck(state: &NamespaceBackups, job: &Value) -> Option<BackupWrite> {
    let has_ended = job_condition(job, "Complete").or(job_condition(job, "Failed")).is_some();
    if has_ended || is_given_up(job) {
        return None;
    }
    let name = job["metadata"]["name"].as_str()?;
    let pod = state.last_pod(job);
    let created = pod.unwrap_or(job)["metadata"]["creationTimestamp"].as_str()?.parse().ok()?;
    let never_started = !pod.is_some_and(has_started) && state.has_passed(START_WITHIN, created);
    let runs_only_sidecar = pod.and_then(exit_beside_sidecar).is_some();
    if never_started || (runs_only_sidecar && is_result_saved(state, job, name)) {
        let change = Change::Patch(json!({ "spec": { "activeDeadlineSeconds": 1 } }));
        return Some(BackupWrite { kind: BackupKind::Job, name: name.into(), change });
    }
    None
}

/// Whether no status waits for the result of a Job, which is lost with its pod.
fn is_result_saved(state: &NamespaceBackups, job: &Value, name: &str) -> bool {
    match state.backups.iter().find(|backup| backup.name_any() == name) {
        Some(backup) => final_status(backup).is_some(),
        // The Job had a backup, which has been deleted.
        None if !job["metadata"]["annotations"][ANNOTATION_RECORDED].is_null() => true,
        None => state.rehearsals.iter().filter_map(rehearsal::last_run).any(|run| run.job == name),
    }
}

/// Gives a Job of a schedule its `LedgerBackup`, once.
fn record_job(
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
fn delete_expired(state: &NamespaceBackups, schedule: &LedgerBackupSchedule) -> Vec<BackupWrite> {
    let finished = state.finished_backups(schedule);
    let keep = &schedule.spec.keep;
    let newest_completed = finished.iter().position(FinishedBackup::has_completed);
    let age_max = keep.age.as_deref().and_then(parse_period);
    let ages = ages(&finished, state.now);
    let mut writes = Vec::new();
    for (index, (FinishedBackup { backup, .. }, age)) in finished.into_iter().zip(ages).enumerate()
    {
        // The newest completed backup always stays.
        if Some(index) == newest_completed || is_being_deleted(backup) {
            continue;
        }
        let is_too_old = age_max.is_some_and(|age_max| age > age_max);
        if is_too_old || index >= keep.count as usize {
            let name = backup.name_any();
            writes.push(BackupWrite { kind: BackupKind::Backup, name, change: Change::Delete });
        }
    }
    writes
}

/// The age of each of these backups, which are the newest first, at the time of the newest completed backup. The longest
/// interval until then does not count, because a jump of the clock may have caused it.
fn ages(finished: &[FinishedBackup<'_>], now: Timestamp) -> Vec<SignedDuration> {
    let time_of = |backup: &FinishedBackup<'_>| Some(backup.status.finished_at.as_ref()?.0);
    let newest = finished.iter().find(|backup| backup.has_completed()).and_then(time_of);
    let end = newest.map_or(now, |newest| newest.min(now));
    let mut next_completed = end;
    let mut longest_interval = SignedDuration::ZERO;
    let mut ages = Vec::new();
    for backup in finished {
        let time = time_of(backup).map_or(end, |time| time.min(end));
        longest_interval = longest_interval.max(next_completed.duration_since(time));
        ages.push(end.duration_since(time) - longest_interval);
        if backup.has_completed() {
            next_completed = time;
        }
    }
    ages
}

/// Creates the Job of a backup that is not finished. It waits while files at its place are deleted.
fn start_job(state: &NamespaceBackups, backup: &LedgerBackup) -> Option<BackupWrite> {
    let name = backup.name_any();
    if final_status(backup).is_some()
        || state.job(&name).is_some()
        || is_another_deleting(state, backup)
    {
        return None;
    }
    let job = jobs::backup_job(state, backup, state.cluster(&backup.spec.cluster)?);
    Some(BackupWrite { kind: BackupKind::Job, name, change: Change::Create(job) })
}

#[cfg(test)]
mod tests {
    use super::*;

    const YEAR: i64 = 365;

    fn day(number: i64) -> Timestamp {
        Timestamp::from_second(1_800_000_000).unwrap() + SignedDuration::from_hours(24 * number)
    }

    fn backup(number: i64) -> LedgerBackup {
        let backup = json!({
            "metadata": { "name": number.to_string(), "labels": { LABEL_SCHEDULE: "nightly" } },
            "spec": { "cluster": "demo", "to": { "url": "s3://a/b" } },
            "status": { "phase": "Completed", "finishedAt": day(number).to_string() },
        });
        serde_json::from_value(backup).unwrap()
    }

    #[test]
    fn no_jump_of_the_clock_ages_a_backup() {
        let schedule = json!({
            "metadata": { "name": "nightly" },
            "spec": {
                "schedule": "@daily",
                "keep": { "age": "3d" },
                "backup": { "cluster": "demo", "to": { "url": "s3://a/b" } },
            },
        });
        let schedule = serde_json::from_value(schedule).unwrap();
        #[rustfmt::skip]
        let table = [
            // Days: the backups, the clock; the deleted backups.
            (vec![0, 1, 2],                    YEAR,     "",    "a jump"),
            (vec![0, 1, 2, YEAR],              YEAR,     "",    "it has dated the newest backup"),
            (vec![0, 1, 2, YEAR, YEAR + 1],    YEAR + 1, "",    "it has dated two"),
            (vec![0, 1, 2, YEAR],              3,        "",    "it was corrected"),
            (vec![0, 1, 2, YEAR, YEAR + 2],    YEAR + 2, "0",   "backups age again after it"),
            (vec![0, 1, 2, 3, 4, 5, 6],        6,        "1 0", "no jump"),
        ];
        for (days, now, expected, which) in table {
            let backups = days.into_iter().map(backup).collect();
            let state = NamespaceBackups { now: day(now), backups, ..NamespaceBackups::default() };
            let writes = delete_expired(&state, &schedule).into_iter();
            assert_eq!(
                Vec::from_iter(writes.map(|write| write.name)).join(" "),
                expected,
                "{which}"
            );
        }
    }
}
