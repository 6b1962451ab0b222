//! The Jobs of `LedgerRestoreRehearsal`s.
//!
//! The pod of a rehearsal cannot act as the ledger: it has no key, listens on no port, and has none of the
//! labels by which Services and policies select validators and backups.

mod status;

use k8s_openapi::api::core::v1::{EphemeralVolumeSource, PersistentVolumeClaimTemplate, Volume};
use kube::ResourceExt;
use serde_json::{Value, json};

pub use self::status::rehearsal_status;
use super::{
    BackupKind, BackupWrite, Change, NamespaceBackups, find_named,
    jobs::{self, Timetable},
    network::rehearsal_policy_name,
    plan::create_or_patch,
    pod::{JobPod, RESULT_FLAG},
    progress::JobProgress,
};
use crate::{
    crd::{BackupPhase, BlockchainCluster, LedgerRestoreRehearsal, RehearsalRun, VolumeSpec},
    names::LABEL_REHEARSAL,
    objects::{
        backup_container, claim_spec,
        parts::{default, mount, to_json},
    },
};

const SCRATCH_MOUNT: &str = "/scratch";
/// How long a failed Job stays for its logs. The volume stays as long as the pod.
const FAILED_KEPT_SECONDS: u32 = 3600;

pub(super) fn plan(
    state: &NamespaceBackups,
    rehearsal: &LedgerRestoreRehearsal,
) -> Vec<BackupWrite> {
    let mut writes: Vec<_> =
        jobs_of(state, rehearsal).filter_map(|job| clean_up(state, rehearsal, job)).collect();
    // No Job starts before the policy exists that keeps its pod from the validators.
    let is_isolated = |cluster: &&BlockchainCluster| {
        !cluster.spec.network_policy.enabled
            || find_named(&state.policies, &rehearsal_policy_name(cluster)).is_some()
    };
    if let Some(cluster) = state.cluster(&rehearsal.spec.cluster).filter(is_isolated) {
        writes.extend(start_single_job(state, rehearsal, cluster));
        writes.extend(write_cron_job(state, rehearsal, cluster));
    }
    writes
}

pub(super) fn last_run(rehearsal: &LedgerRestoreRehearsal) -> Option<&RehearsalRun> {
    rehearsal.status.as_ref()?.last.as_ref()
}

fn cron_job_name(rehearsal: &LedgerRestoreRehearsal) -> String {
    format!("{}-rehearsal", rehearsal.name_any())
}

/// The Job for the present spec of a rehearsal without a schedule.
fn single_job_name(rehearsal: &LedgerRestoreRehearsal) -> Option<String> {
    let generation = rehearsal.metadata.generation.unwrap_or(1);
    rehearsal.spec.schedule.is_none().then(|| format!("{}-{generation}", cron_job_name(rehearsal)))
}

fn is_own(rehearsal: &LedgerRestoreRehearsal, object: &Value) -> bool {
    object["metadata"]["labels"][LABEL_REHEARSAL] == rehearsal.uid().unwrap_or_default()
}

fn jobs_of<'a>(
    state: &'a NamespaceBackups,
    rehearsal: &'a LedgerRestoreRehearsal,
) -> impl Iterator<Item = &'a Value> {
    state.jobs.iter().filter(|job| is_own(rehearsal, job))
}

fn start_single_job(
    state: &NamespaceBackups,
    rehearsal: &LedgerRestoreRehearsal,
    cluster: &BlockchainCluster,
) -> Option<BackupWrite> {
    let name = single_job_name(rehearsal)?;
    let has_run = last_run(rehearsal).is_some_and(|run| run.job == name);
    if has_run || rehearsal.spec.suspend || state.job(&name).is_some() {
        return None;
    }
    let mut job = job_template(state, rehearsal, cluster);
    job["metadata"]["name"] = name.as_str().into();
    job["metadata"]["ownerReferences"] = to_json(jobs::owners(rehearsal));
    Some(BackupWrite { kind: BackupKind::Job, name, change: Change::Create(job) })
}

fn write_cron_job(
    state: &NamespaceBackups,
    rehearsal: &LedgerRestoreRehearsal,
    cluster: &BlockchainCluster,
) -> Option<BackupWrite> {
    let name = cron_job_name(rehearsal);
    let spec = &rehearsal.spec;
    // The CronJob of a schedule that was removed stays, suspended.
    let live = find_named(&state.cron_jobs, &name).filter(|live| is_own(rehearsal, live));
    let schedule = match &spec.schedule {
        Some(schedule) => schedule.as_str(),
        None => live?["spec"]["schedule"].as_str()?,
    };
    let timetable = Timetable {
        schedule,
        time_zone: &spec.time_zone,
        suspend: spec.suspend || spec.schedule.is_none(),
    };
    let cron_job = timetable.cron_job(&name, rehearsal, &job_template(state, rehearsal, cluster));
    create_or_patch(BackupKind::CronJob, &state.cron_jobs, jobs::with_hash(cluster, cron_job))
}

/// The Job without a name. Its volume and resources default to those of the first validator.
fn job_template(
    state: &NamespaceBackups,
    rehearsal: &LedgerRestoreRehearsal,
    cluster: &BlockchainCluster,
) -> Value {
    let spec = &rehearsal.spec;
    let status = cluster.status.clone().unwrap_or_default();
    let first_validator = cluster.spec.validators.first().cloned().unwrap_or_default();
    let storage = first_validator.storage.as_ref().unwrap_or(&cluster.spec.storage.data);
    let own = spec.storage.clone().unwrap_or_default();
    let claim = claim_spec(&VolumeSpec {
        size: own.size.unwrap_or_else(|| storage.size.clone()),
        storage_class_name: own.storage_class_name.or_else(|| storage.storage_class_name.clone()),
        access_mode: storage.access_mode,
    });
    let claim = PersistentVolumeClaimTemplate { spec: claim, ..default() };
    let ephemeral = Some(EphemeralVolumeSource { volume_claim_template: Some(claim) });
    let mut labels = cluster.cluster_name().rehearsal_selector();
    labels.insert(LABEL_REHEARSAL.into(), rehearsal.uid().unwrap_or_default());
    let pod = JobPod {
        cluster: &spec.cluster,
        labels,
        place: &spec.from,
        image: spec.image.as_deref().or(status.image.as_deref()),
        account: spec.service_account_name.as_deref(),
        resources: spec
            .resources
            .as_ref()
            .or(first_validator.resources.as_ref())
            .or(cluster.spec.resources.as_ref()),
        overrides: spec.pod_overrides.as_ref(),
        volume: Some(Volume { name: "scratch".into(), ephemeral, ..default() }),
    };
    let place = backup_container::argument(&spec.from);
    let chain = status.chain_id.as_deref().unwrap_or_default();
    let arguments = ["rehearse", place, "--chain", chain, "--scratch", SCRATCH_MOUNT, RESULT_FLAG];
    let arguments = arguments.map(str::to_owned);
    let mounts = [mount("scratch", SCRATCH_MOUNT)];
    pod.into_job(state, vec![backup_container::container(&spec.from, &arguments, &mounts)])
}

/// Lets Kubernetes delete a Job with its volume, once the status does not need it any more.
fn clean_up(
    state: &NamespaceBackups,
    rehearsal: &LedgerRestoreRehearsal,
    job: &Value,
) -> Option<BackupWrite> {
    let last = last_run(rehearsal)?;
    let progress = JobProgress::read(state, job, &[]);
    let is_obsolete = match single_job_name(rehearsal) {
        Some(current) => progress.name != current,
        None => progress.finished_at < last.finished_at,
    };
    let is_unneeded = progress.has_ended() && (is_obsolete || last.job == progress.name);
    if !is_unneeded || !job["spec"]["ttlSecondsAfterFinished"].is_null() {
        return None;
    }
    let seconds = if progress.phase == BackupPhase::Failed { FAILED_KEPT_SECONDS } else { 0 };
    // A patch is no whole Job, so it is built with `json!`.
    let change = Change::Patch(json!({ "spec": { "ttlSecondsAfterFinished": seconds } }));
    Some(BackupWrite { kind: BackupKind::Job, name: progress.name, change })
}
