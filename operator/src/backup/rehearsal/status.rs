//! The status of a rehearsal, from its Jobs.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{cron_job_name, jobs_of, single_job_name};
use crate::{
    backup::{
        BackupKind, Cause, NamespaceBackups, RefusedWrites,
        network::rehearsal_policy,
        progress::JobProgress,
        status::{cluster_missing, condition},
    },
    crd::{
        BackupPhase, BlockchainCluster, LedgerRestoreRehearsal, LedgerRestoreRehearsalStatus,
        RehearsalRun,
    },
    health::one_line,
};

/// The status of a rehearsal, after a pass in which these writes were refused.
#[must_use]
pub fn rehearsal_status(
    state: &NamespaceBackups,
    rehearsal: &LedgerRestoreRehearsal,
    refused: &RefusedWrites,
) -> LedgerRestoreRehearsalStatus {
    let spec = &rehearsal.spec;
    let before = rehearsal.status.clone().unwrap_or_default();
    let single = single_job_name(rehearsal);
    let counts = |job: &String| single.as_ref().is_none_or(|single| single == job);
    let jobs = jobs_of(state, rehearsal).map(|job| JobProgress::of(state, job, &before.conditions));
    let (ended, active): (Vec<_>, Vec<_>) =
        jobs.filter(|it| counts(&it.name)).partition(JobProgress::has_ended);
    // A recorded result stays as it is, because its pod is deleted.
    let recorded = before.last.clone().filter(|run| counts(&run.job));
    let is_new = |job: &&JobProgress| recorded.as_ref().is_none_or(|run| run.job != job.name);
    let runs = ended.iter().filter(is_new).map(run_of).chain(recorded.clone());
    let last = runs.max_by_key(|run| (run.finished_at.clone(), run.job.clone()));

    let cause = state.cluster(&spec.cluster).map(|cluster| {
        let suspended =
            || spec.suspend.then(|| ("Suspended", "spec.suspend: no run starts".to_owned()));
        let hindrance = refusal(rehearsal, cluster, refused).or_else(suspended);
        let result = last.as_ref().map(|run| verdict(cluster, run));
        let stale = stale(state, rehearsal, last.as_ref());
        hindrance.unwrap_or_else(|| match (active.last().map(|job| job.cause.clone()), result) {
            (Some(retrying @ ("Retrying", _)), _) => retrying,
            (_, Some(result)) if result.0 != "Restored" => result,
            (active, result) => stale.or(result).or(active).unwrap_or_else(|| match &single {
                Some(job) => ("Pending", format!("it waits for its Job {job}")),
                None => ("Scheduled", "the first run has not begun yet".to_owned()),
            }),
        })
    });
    let cause = cause.unwrap_or_else(|| cluster_missing(&spec.cluster));
    let is_ready = ["Restored", "Scheduled"].contains(&cause.0);
    let ready =
        condition(state, (&rehearsal.metadata, &before.conditions), ("Ready", is_ready), cause);
    LedgerRestoreRehearsalStatus { last, conditions: vec![ready] }
}

fn run_of(job: &JobProgress) -> RehearsalRun {
    let result = &job.result;
    let took =
        result["seconds"].as_f64().and_then(|it| Duration::try_from_secs_f64(it.ceil()).ok());
    let time = result["time_ms"].as_i64().and_then(|ms| Timestamp::from_second(ms / 1000).ok());
    RehearsalRun {
        job: job.name.clone(),
        finished_at: job.finished_at.clone(),
        error: (job.phase == BackupPhase::Failed).then(|| job.cause.1.clone()),
        chain_id: result["chain_id"].as_str().map(str::to_owned),
        height: result["height"].as_u64(),
        block_time: time.map(Time),
        transactions: result["committed"].as_u64(),
        duration_seconds: took.map(|it| it.as_secs()),
    }
}

/// Whether a real restore would bring this cluster back.
fn verdict(cluster: &BlockchainCluster, run: &RehearsalRun) -> Cause {
    if let Some(error) = &run.error {
        return ("RehearsalFailed", format!("{}: {error}", run.job));
    }
    if run.height == Some(0) {
        return ("BackupOutdated", "the backup has no block, so nothing was restored".to_owned());
    }
    let restored = match run.height.zip(run.duration_seconds) {
        Some((height, seconds)) => format!("{height} blocks were restored in {seconds} s"),
        None => "the backup was restored by a pod that is gone with its figures".to_owned(),
    };
    // A restored chain continues with a block of its recovery.
    let restored_at =
        cluster.spec.bootstrap.restore.as_ref().and(cluster.metadata.creation_timestamp.as_ref());
    let is_earlier = run.block_time.as_ref().zip(restored_at).is_some_and(|(block, at)| block < at);
    if is_earlier || cluster.has_other_chain(run.chain_id.as_deref()) {
        return ("BackupOutdated", format!("{restored}, all from before this cluster was created"));
    }
    let keyless = cluster.spec.validators.iter().filter(|it| it.member_key_secret.is_none());
    let keyless = keyless.map(|it| it.name.as_str()).collect::<Vec<_>>().join(", ");
    if keyless.is_empty() {
        return ("Restored", restored);
    }
    (
        "MemberKeysOnVolumes",
        format!("{restored}, but the member keys of {keyless} would be lost with the volumes"),
    )
}

fn stale(
    state: &NamespaceBackups,
    rehearsal: &LedgerRestoreRehearsal,
    last: Option<&RehearsalRun>,
) -> Option<Cause> {
    let limit = rehearsal.spec.schedule.as_ref().map(|_| &rehearsal.spec.stale_after)?;
    let ended = last.and_then(|run| run.finished_at.as_ref());
    let since = ended.or(rehearsal.metadata.creation_timestamp.as_ref())?;
    state
        .has_passed(limit, since.0)
        .then(|| ("Overdue", format!("no run has ended within staleAfter, {limit}")))
}

fn refusal(
    rehearsal: &LedgerRestoreRehearsal,
    cluster: &BlockchainCluster,
    refused: &RefusedWrites,
) -> Option<Cause> {
    let objects = [
        (BackupKind::NetworkPolicy, rehearsal_policy(cluster)),
        (BackupKind::CronJob, cron_job_name(rehearsal)),
        (BackupKind::Job, single_job_name(rehearsal).unwrap_or_default()),
    ];
    let ((kind, _), why) = objects.iter().find_map(|object| refused.get_key_value(object))?;
    Some((
        "ApplyRefused",
        format!("its {} is refused: {}", kind.names().2, one_line(why.message())),
    ))
}
