//! Decides what to do for the backups, schedules and rehearsals of one namespace. Pure.
//!
//! A backup is a Job that runs `cairn backup`, and has the backup's name. A schedule is a CronJob, so
//! backups continue while the operator is down; each of its Jobs gets a `LedgerBackup` afterwards.
//! `jobs` has the manifests, [`plan`] the writes, and `progress` reads the results from the pods.

mod jobs;
mod network;
mod plan;
mod pod;
mod progress;
mod rehearsal;
mod retention;
mod status;

use std::{collections::BTreeMap, sync::Arc};

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use serde_json::Value;

pub use plan::{BackupWrite, Change, plan};
pub(crate) use plan::{FINALIZER, set_finalizer};
pub use rehearsal::rehearsal_status;
pub use status::{backup_status, schedule_status};

use crate::{
    crd::{
        BackupPhase, BlockchainCluster, LedgerBackup, LedgerBackupSchedule, LedgerBackupStatus,
        LedgerRestoreRehearsal,
    },
    names::LABEL_SCHEDULE,
    observe::PodDefaults,
};

/// Why the API server has refused writes, by the kind and name of their objects.
pub type RefusedWrites = BTreeMap<(BackupKind, String), WriteRefusal>;

/// Why the API server has refused a write, with its message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WriteRefusal {
    /// The namespace is being deleted, and accepts no new objects.
    #[error("{0}")]
    NamespaceTerminating(String),
    /// Any other cause, such as a quota or an admission policy.
    #[error("{0}")]
    Other(String),
}

impl WriteRefusal {
    /// The message of the API server.
    #[must_use]
    pub fn message(&self) -> &str {
        let (Self::NamespaceTerminating(message) | Self::Other(message)) = self;
        message
    }
}

/// Reason and message of a condition.
type Cause = (&'static str, String);

/// The kinds of objects that backups consist of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupKind {
    /// `LedgerBackup`.
    Backup,
    /// `LedgerBackupSchedule`.
    Schedule,
    /// The Job of a backup, or of its deletion.
    Job,
    /// The CronJob of a schedule.
    CronJob,
    /// A pod of a Job.
    Pod,
    /// `LedgerRestoreRehearsal`.
    Rehearsal,
    /// The NetworkPolicy of the pods of Jobs.
    NetworkPolicy,
    /// The ConfigMap with the result of the last backup.
    ConfigMap,
    /// The RoleBinding that lets the operator remove finalizers.
    RoleBinding,
}

impl BackupKind {
    /// Group, version and kind.
    #[must_use]
    pub fn names(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Backup => ("cairndb.io", "v1alpha1", "LedgerBackup"),
            Self::Schedule => ("cairndb.io", "v1alpha1", "LedgerBackupSchedule"),
            Self::Job => ("batch", "v1", "Job"),
            Self::CronJob => ("batch", "v1", "CronJob"),
            Self::Pod => ("", "v1", "Pod"),
            Self::ConfigMap => ("", "v1", "ConfigMap"),
            Self::Rehearsal => ("cairndb.io", "v1alpha1", "LedgerRestoreRehearsal"),
            Self::NetworkPolicy => ("networking.k8s.io", "v1", "NetworkPolicy"),
            Self::RoleBinding => ("rbac.authorization.k8s.io", "v1", "RoleBinding"),
        }
    }
}

/// The objects of one namespace that concern backups.
#[derive(Clone, Debug, Default)]
pub struct NamespaceBackups {
    /// The time of the observation.
    pub now: Timestamp,
    /// Its clusters.
    pub clusters: Vec<Arc<BlockchainCluster>>,
    /// Its backups.
    pub backups: Vec<LedgerBackup>,
    /// Its schedules.
    pub schedules: Vec<LedgerBackupSchedule>,
    /// Its rehearsals.
    pub rehearsals: Vec<LedgerRestoreRehearsal>,
    /// The NetworkPolicies of the Jobs.
    pub policies: Vec<Value>,
    /// The ConfigMaps with results, for validators that prune.
    pub results: Vec<Value>,
    /// The Jobs of backups and rehearsals.
    pub jobs: Vec<Value>,
    /// The CronJobs of schedules.
    pub cron_jobs: Vec<Value>,
    /// The pods of the Jobs.
    pub pods: Vec<Value>,
    /// The operator's settings for all pods.
    pub pod_defaults: PodDefaults,
}

impl NamespaceBackups {
    /// The cluster of this name, if it has validators and a chain.
    fn cluster(&self, name: &str) -> Option<&BlockchainCluster> {
        let cluster = self.clusters.iter().find(|cluster| cluster.name_any() == name)?;
        let has_chain = cluster.status.as_ref()?.chain_id.is_some();
        (has_chain && !cluster.spec.has_only_observers()).then_some(&**cluster)
    }

    fn job(&self, name: &str) -> Option<&Value> {
        named(&self.jobs, name)
    }

    /// The Job of a backup. A Job of the same name may be left from a backup that was deleted.
    fn job_of(&self, backup: &LedgerBackup) -> Option<&Value> {
        let schedule = backup.labels().get(LABEL_SCHEDULE).map(String::as_str);
        self.job(&backup.name_any()).filter(|job| {
            let owner = job["metadata"]["ownerReferences"][0]["uid"].as_str();
            let made_by = job["metadata"]["labels"][LABEL_SCHEDULE].as_str();
            owner == backup.metadata.uid.as_deref() || made_by.is_some() && made_by == schedule
        })
    }

    /// The pod of a Job that succeeded, or else the newest.
    fn last_pod<'a>(&'a self, job: &Value) -> Option<&'a Value> {
        let is_own =
            |pod: &&Value| pod["metadata"]["ownerReferences"][0]["uid"] == job["metadata"]["uid"];
        let order = |pod: &&'a Value| {
            (pod["status"]["phase"] == "Succeeded", pod["metadata"]["creationTimestamp"].as_str())
        };
        self.pods.iter().filter(is_own).max_by_key(order)
    }

    /// The backups of a schedule that completed or failed, the newest first.
    fn finished_of(
        &self,
        schedule: &LedgerBackupSchedule,
    ) -> Vec<(&LedgerBackup, &LedgerBackupStatus)> {
        let name = schedule.name_any();
        let own = self.backups.iter().filter(|it| it.labels().get(LABEL_SCHEDULE) == Some(&name));
        let mut finished: Vec<_> = own.filter_map(|it| Some((it, finished(it)?))).collect();
        finished.sort_by_key(|(backup, status)| (status.finished_at.clone(), backup.name_any()));
        finished.reverse();
        finished
    }

    /// Whether more than a period such as `36h` has passed.
    fn has_passed(&self, period: &str, since: Timestamp) -> bool {
        let minutes = [('m', 1), ('h', 60), ('d', 24 * 60)].into_iter().find_map(|(unit, each)| {
            Some(i64::from(period.strip_suffix(unit)?.parse::<u32>().ok()?) * each)
        });
        minutes.is_some_and(|it| self.now.duration_since(since) > SignedDuration::from_mins(it))
    }
}

/// The status of a backup that completed or failed. It never changes.
fn finished(backup: &LedgerBackup) -> Option<&LedgerBackupStatus> {
    let status = backup.status.as_ref()?;
    matches!(status.phase, BackupPhase::Completed | BackupPhase::Failed).then_some(status)
}

/// A condition of a Job, if it is true.
fn job_condition<'a>(job: &'a Value, kind: &str) -> Option<&'a Value> {
    let mut conditions = job["status"]["conditions"].as_array()?.iter();
    conditions.find(|condition| condition["type"] == kind && condition["status"] == "True")
}

fn named<'a>(objects: &'a [Value], name: &str) -> Option<&'a Value> {
    objects.iter().find(|object| object["metadata"]["name"] == name)
}
