//! The status of backups, from their Jobs and pods, and that of schedules, from their backups.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use kube::ResourceExt;
use serde_json::Value;

use super::{
    Cause, NamespaceBackups, finished, job_condition, jobs,
    progress::{JobProgress, problem},
};
use crate::{
    crd::{
        BackupPhase, LedgerBackup, LedgerBackupSchedule, LedgerBackupScheduleStatus,
        LedgerBackupStatus,
    },
    health::one_line,
};

/// The status of a backup. `refusal`: why the API server has just refused its Job.
#[must_use]
pub fn backup_status(
    state: &NamespaceBackups,
    backup: &LedgerBackup,
    refusal: Option<&str>,
) -> LedgerBackupStatus {
    let before = backup.status.clone().unwrap_or_default();
    let (mut status, cause) = match (finished(backup), state.job_of(backup)) {
        (Some(_), _) => match failed_deletion(state, backup) {
            Some(cause) => (before.clone(), cause),
            None => return before,
        },
        (None, Some(job)) => of_job(state, job, &before),
        (None, None) => (LedgerBackupStatus::default(), not_begun(state, backup, refusal)),
    };
    let is_complete = status.phase == BackupPhase::Completed;
    let subject = (&backup.metadata, &*before.conditions);
    status.conditions = vec![condition(state, subject, ("Complete", is_complete), cause)];
    status
}

fn not_begun(state: &NamespaceBackups, backup: &LedgerBackup, refusal: Option<&str>) -> Cause {
    match (state.cluster(&backup.spec.cluster), refusal) {
        (None, _) => cluster_missing(&backup.spec.cluster),
        (_, Some(why)) => ("ApplyRefused", format!("its Job cannot be created: {}", one_line(why))),
        (_, None) => ("Pending", format!("it waits for its Job {}", backup.name_any())),
    }
}

pub(super) fn cluster_missing(name: &str) -> Cause {
    (
        "ClusterMissing",
        format!("this namespace has no BlockchainCluster {name} with a chain and validators"),
    )
}

fn failed_deletion(state: &NamespaceBackups, backup: &LedgerBackup) -> Option<Cause> {
    let job = state.job(&jobs::deletion_name(backup))?;
    let of_job = || Some(one_line(job_condition(job, "Failed")?["message"].as_str()?));
    let why = state.last_pod(job).and_then(problem).map(|(_, why)| why).or_else(of_job)?;
    let remedy = "delete that Job to try again, or set deletionPolicy to Retain";
    let name = jobs::deletion_name(backup);
    Some(("DeletionFailed", format!("the Job {name} cannot delete the files: {why}; {remedy}")))
}

fn of_job(
    state: &NamespaceBackups,
    job: &Value,
    before: &LedgerBackupStatus,
) -> (LedgerBackupStatus, Cause) {
    let JobProgress { phase, finished_at, result, mut cause, .. } =
        JobProgress::of(state, job, &before.conditions);
    let image = &job["spec"]["template"]["spec"]["containers"][0]["image"];
    let status = LedgerBackupStatus {
        phase,
        finished_at,
        chain_id: result["chain_id"].as_str().map(str::to_owned),
        height: result["height"].as_u64(),
        block_id: result["block"].as_str().map(str::to_owned),
        verified_height: result["verified"].as_u64(),
        checked_height: result["checked"].as_u64(),
        size: result["bytes"].as_u64().map(size),
        image: image.as_str().map(str::to_owned),
        ..LedgerBackupStatus::default()
    };
    if let (BackupPhase::Completed, Some(height), Some(verified)) =
        (phase, status.height, status.verified_height)
    {
        cause.1 =
            format!("it has the blocks up to {height}, and a restore is proven up to {verified}");
    }
    (status, cause)
}

/// Bytes as a quantity of at most five digits, rounded up.
fn size(bytes: u64) -> String {
    let units = [("Ki", 10), ("Mi", 20), ("Gi", 30)];
    let fits = |(_, shift): &(&str, u32)| bytes >> shift < 10_000;
    let (unit, shift) = units.into_iter().find(fits).unwrap_or(("Ti", 40));
    format!("{}{unit}", bytes.div_ceil(1 << shift))
}

/// The status of a schedule. `refusal`: why the API server has just refused its CronJob.
#[must_use]
pub fn schedule_status(
    state: &NamespaceBackups,
    schedule: &LedgerBackupSchedule,
    refusal: Option<&str>,
) -> LedgerBackupScheduleStatus {
    let before = schedule.status.clone().unwrap_or_default();
    let finished = state.finished_of(schedule);
    let mut status = before.clone();
    let completed = finished.iter().find(|(_, it)| it.phase == BackupPhase::Completed);
    let cluster = state.cluster(&schedule.spec.backup.cluster);
    let is_outdated =
        completed.zip(cluster).is_some_and(|((it, _), cluster)| it.is_outdated(cluster));
    if is_outdated {
        status = LedgerBackupScheduleStatus::default();
    } else if let Some((backup, last)) = completed {
        status.last_completed = Some(backup.name_any());
        status.last_completed_at.clone_from(&last.finished_at);
        (status.height, status.verified_height) = (last.height, last.verified_height);
    }
    let failed = finished.first().filter(|(_, it)| it.phase == BackupPhase::Failed);
    let failed = failed.and_then(|(backup, it)| Some((backup.name_any(), it.conditions.first()?)));
    let spec = &schedule.spec;
    let since = status.last_completed_at.as_ref().or(schedule.metadata.creation_timestamp.as_ref());
    let cause = match (cluster, refusal, failed) {
        (None, _, _) => cluster_missing(&spec.backup.cluster),
        (_, Some(why), _) => ("ApplyRefused", format!("its CronJob is refused: {}", one_line(why))),
        (Some(cluster), _, _) if spec.suspend || cluster.spec.suspend => {
            ("Suspended", "the schedule or its cluster is suspended".to_owned())
        }
        (_, _, Some((name, Condition { reason, message, .. }))) => {
            let reason = if reason == "VerificationFailed" { "Unverified" } else { "BackupFailed" };
            (reason, format!("{name}: {message}"))
        }
        _ if is_outdated => (
            "BackupOutdated",
            "the last backup is of a history that this cluster does not continue".to_owned(),
        ),
        _ if since.is_some_and(|since| state.has_passed(&spec.stale_after, since.0)) => {
            ("Stale", format!("no backup has completed within staleAfter, {}", spec.stale_after))
        }
        _ if status.verified_height == Some(0) && status.height > Some(0) => {
            ("Unverified", "no backup at this place was made with verify: true".to_owned())
        }
        _ if status.last_completed.is_none() => {
            ("Scheduled", "the first backup has not completed yet".to_owned())
        }
        _ => ("Current", "the last backup completed".to_owned()),
    };
    let is_ready = ["Scheduled", "Current"].contains(&cause.0);
    let subject = (&schedule.metadata, &*before.conditions);
    status.conditions = vec![condition(state, subject, ("Ready", is_ready), cause)];
    status
}

/// The transition time only changes with the status.
pub(super) fn condition(
    state: &NamespaceBackups,
    (metadata, before): (&ObjectMeta, &[Condition]),
    (name, holds): (&str, bool),
    (reason, message): Cause,
) -> Condition {
    let status = if holds { "True" } else { "False" };
    let since =
        before.iter().find(|it| it.status == status).map(|it| it.last_transition_time.clone());
    Condition {
        type_: name.into(),
        status: status.into(),
        reason: reason.into(),
        message,
        last_transition_time: since.unwrap_or(Time(state.now)),
        observed_generation: metadata.generation,
    }
}
