//! The custom resources `LedgerBackup` and `LedgerBackupSchedule`, and the fields of a cluster that concern them.

use k8s_openapi::{
    api::core::v1::ResourceRequirements,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{BlockchainCluster, ComponentState, Retention, rules, schemas};

/// What is backed up, and where to.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "cairndb.io",
    version = "v1alpha1",
    kind = "LedgerBackup",
    category = "cairn",
    namespaced,
    doc = "One backup of a ledger. It adds the blocks that the place lacks, and verifies them.",
    status = "LedgerBackupStatus",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster", description = "The BlockchainCluster"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Complete\")].reason", description = "Reason of the condition Complete"),
    printcolumn(name = "Height", type_ = "integer", json_path = ".status.height", description = "The last block of the backup"),
    printcolumn(name = "Verified", type_ = "integer", json_path = ".status.verifiedHeight", description = "The last block to which a restore is proven"),
    printcolumn(name = "Size", type_ = "string", json_path = ".status.size", description = "Size of all blocks at the place"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type==\"Complete\")].message", description = "Message of the condition Complete", priority = "1"),
    validation = name_within(56),
    validation = backup_stays()
)]
#[serde(rename_all = "camelCase")]
pub struct LedgerBackupSpec {
    /// The name of the BlockchainCluster to back up, which must be in this namespace.
    #[schemars(length(min = 1, max = 30))]
    #[x_kube(validation = rules::object_name())]
    pub cluster: String,
    /// Where the backup is written. All backups at one place share their files.
    pub to: BackupPlace,
    /// With true, the Job reads the whole backup after writing it, and executes every transaction again. A schedule
    /// does that only as often as its fullVerificationEvery says. With false, the Job checks only the hashes and
    /// certificates of the new blocks. True by default.
    #[serde(default = "yes")]
    pub verify: bool,
    /// What happens to the backup's files when this object is deleted. Retain keeps them. Delete removes the blocks
    /// that no other LedgerBackup or LedgerBackupSchedule of this namespace needs, so use Delete only for a place to
    /// which nothing else writes. Retain by default.
    #[serde(default)]
    pub deletion_policy: Retention,
    /// The highest rate at which the backup reads from the validator, in megabytes a second. No limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000))]
    pub rate_limit: Option<u32>,
    /// The ServiceAccount of the backup's pod, for the workload identity of a cloud. The namespace's default account by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub service_account_name: Option<String>,
    /// CPU and memory of the backup's pod. None requested by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
    /// A PodTemplateSpec that is merged over the template of the backup's pod, for labels, annotations, nodeSelector,
    /// tolerations and so on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::pod_overrides")]
    pub pod_overrides: Option<serde_json::Value>,
}

impl LedgerBackup {
    /// Whether it is of a history that the cluster is not known to continue: another chain, or blocks that a
    /// later restore may have left out.
    #[must_use]
    pub fn is_outdated(&self, cluster: &BlockchainCluster) -> bool {
        let Some(status) = &self.status else { return false };
        let is_earlier = status.finished_at < cluster.metadata.creation_timestamp;
        let leaves_out = |restore: &RestoreSpec| {
            !restore.from.is_same(&self.spec.to)
                || restore.to_height.is_some() && restore.to_height < status.height
                || restore.to_time.is_some() && restore.to_time < status.finished_at
        };
        cluster.has_other_chain(status.chain_id.as_deref())
            || is_earlier && cluster.origin().is_some_and(leaves_out)
    }
}

impl BlockchainCluster {
    /// The restore with which this object has begun, also after the spec has dropped it.
    pub(crate) fn origin(&self) -> Option<&RestoreSpec> {
        let finished = self.status.as_ref().and_then(|status| status.finished_restore.as_ref());
        self.spec.bootstrap.restore.as_ref().or(finished)
    }

    /// Whether both chain ids are known, and differ.
    pub(crate) fn has_other_chain(&self, chain: Option<&str>) -> bool {
        let own = self.status.as_ref().and_then(|status| status.chain_id.as_deref());
        own.zip(chain).is_some_and(|(own, other)| own != other)
    }
}

/// A bucket or a volume with the backup of one ledger.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = one_place())]
pub struct BackupPlace {
    /// A bucket and a prefix: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = bucket_url())]
    pub url: Option<String>,
    /// A Secret whose keys become environment variables: AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,
    /// AWS_REGION, AWS_ENDPOINT_URL, GOOGLE_SERVICE_ACCOUNT_KEY, AZURE_STORAGE_ACCOUNT_KEY and so on. The
    /// credentials of the pod or node by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub credentials_secret: Option<String>,
    /// The name of a PersistentVolumeClaim that has the backup in its root directory. Set either this field or url.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub claim_name: Option<String>,
    /// A ConfigMap with the certificate authority of the bucket's server or of the proxy. That authority is trusted in
    /// addition to the public authorities. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_config_map: Option<CaConfigMap>,
}

/// Certificates in PEM, in a ConfigMap of the same namespace.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CaConfigMap {
    /// The name of the ConfigMap.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub name: String,
    /// The key in the ConfigMap that holds the certificates, in PEM. ca.crt by default.
    #[serde(default = "ca_key")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::data_key())]
    pub key: String,
}

impl BackupPlace {
    /// Whether both name the same files, whatever their credentials.
    #[must_use]
    pub fn is_same(&self, other: &Self) -> bool {
        let url = |place: &Self| place.url.as_deref().map(|it| it.trim_end_matches('/').to_owned());
        url(self) == url(other) && self.claim_name == other.claim_name
    }
}

/// The result of a backup.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LedgerBackupStatus {
    /// How far the backup is.
    #[serde(default)]
    pub phase: BackupPhase,
    /// The id of the chain that is backed up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_id: Option<String>,
    /// The height of the backup's last block. Hashes and certificates are checked up to that block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<u64>,
    /// The id of the last block of the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block_id: Option<String>,
    /// The height up to which every transaction was executed again, which proves that the backup can be restored up to
    /// that block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified_height: Option<u64>,
    /// The height up to which a full or an incremental verification has read the files. Validators may prune blocks up
    /// to this height.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checked_height: Option<u64>,
    /// The size of all compressed blocks up to the field height, such as 12Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// The image that made the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// When the backup completed or failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// The condition Complete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::conditions")]
    pub conditions: Vec<Condition>,
}

/// The phase of a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BackupPhase {
    /// It has not begun.
    #[default]
    Pending,
    /// Its Job runs.
    Running,
    /// It is written and checked.
    Completed,
    /// All attempts have failed.
    Failed,
}

/// When a ledger is backed up, and how long the LedgerBackups are kept.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "cairndb.io",
    version = "v1alpha1",
    kind = "LedgerBackupSchedule",
    category = "cairn",
    namespaced,
    doc = "Makes a LedgerBackup at regular times, and deletes old ones.",
    status = "LedgerBackupScheduleStatus",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.backup.cluster", description = "The BlockchainCluster"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule", description = "When backups are made"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason", description = "Reason of the condition Ready"),
    printcolumn(name = "Verified", type_ = "integer", json_path = ".status.verifiedHeight", description = "The last block to which a restore is proven"),
    printcolumn(name = "Last", type_ = "date", json_path = ".status.lastCompletedAt", description = "Time since the last backup completed"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = name_within(40)
)]
#[serde(rename_all = "camelCase")]
pub struct LedgerBackupScheduleSpec {
    /// When backups are made, in the format of a CronJob: minute, hour, day of the month, month and day of the week,
    /// such as "17 * * * *". You can also write @hourly, @daily or @weekly.
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(validation = cron())]
    pub schedule: String,
    /// The time zone of the field schedule, such as Europe/Berlin. UTC by default.
    #[serde(default = "utc")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
    /// While this field is true, the schedule makes no further backups. False by default.
    #[serde(default)]
    pub suspend: bool,
    /// The spec of each LedgerBackup that the schedule makes.
    pub backup: LedgerBackupSpec,
    /// If backup.verify is true, how often a backup executes every transaction again, in m, h or d. The backups in
    /// between read only the new files and a share of the old files. 7d by default.
    #[serde(default = "a_week")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = period())]
    pub full_verification_every: String,
    /// Which of the schedule's LedgerBackup objects are kept. The newest completed backup is always kept. Deleting old
    /// objects frees no space, because a newer backup has all blocks of an older backup.
    #[serde(default)]
    pub keep: KeepSpec,
    /// If no backup completes for this long, the condition Ready gets the reason Stale. Give the time in m, h or d. 26h
    /// by default.
    #[serde(default = "a_day_and_more")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = period())]
    pub stale_after: String,
}

/// Which LedgerBackups of a schedule are kept. A newer backup has all blocks of an older one, so deleting
/// old objects frees no space.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct KeepSpec {
    /// How many LedgerBackups are kept at most: 1 to 1000. 24 by default.
    #[serde(default = "kept")]
    #[schemars(range(min = 1, max = 1000))]
    pub count: u32,
    /// How long a LedgerBackup is kept, in m, h or d, such as 30d. No limit by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = period())]
    pub age: Option<String>,
}

impl Default for KeepSpec {
    fn default() -> Self {
        Self { count: kept(), age: None }
    }
}

/// The state of a schedule.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LedgerBackupScheduleStatus {
    /// The name of the newest LedgerBackup that completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_completed: Option<String>,
    /// When the newest LedgerBackup completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_completed_at: Option<Time>,
    /// The last block of the newest LedgerBackup that completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<u64>,
    /// The height up to which a full verification has proven that the backup can be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified_height: Option<u64>,
    /// The condition Ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::conditions")]
    pub conditions: Vec<Condition>,
}

/// The state of the schedule that a ledger has in its spec.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct OwnScheduleStatus {
    /// Whether the LedgerBackupSchedule matches spec.backupSchedule. The results of the backups are in the status of
    /// the LedgerBackupSchedule.
    #[serde(default)]
    pub state: ComponentState,
}

/// A completed backup of a ledger.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastBackup {
    /// The name of the LedgerBackup.
    pub name: String,
    /// When the backup completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
}

/// A backup that validators begin with.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = one_target())]
pub struct RestoreSpec {
    /// Where the backup is. If it is on a claim, only the first validator mounts that claim, and the other validators
    /// copy the blocks from the first.
    pub from: BackupPlace,
    /// The height of the last block to restore. All blocks by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub to_height: Option<u64>,
    /// Restores only the blocks up to this time, such as 2026-12-20T18:00:00Z. All blocks by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_time: Option<Time>,
    /// The ServiceAccount that the validators' pods use until the chain is restored, for the workload identity of a
    /// cloud. The validators' own accounts by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub service_account_name: Option<String>,
}

/// The schema of a schedule that is part of a ledger's spec, and so names no cluster.
pub(super) fn schedule_of_own_cluster(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = LedgerBackupScheduleSpec::json_schema(generator);
    let backup = schema.pointer_mut("/properties/backup").expect("a schedule has the field");
    backup["properties"].as_object_mut().expect("a backup has fields").remove("cluster");
    backup["required"] = json!(["to"]);
    schema
}

fn ca_key() -> String {
    "ca.crt".into()
}

fn yes() -> bool {
    true
}

pub(super) fn utc() -> String {
    "UTC".into()
}

fn kept() -> u32 {
    24
}

fn a_day_and_more() -> String {
    "26h".into()
}

fn a_week() -> String {
    "7d".into()
}

/// Names of Jobs begin with the name, and have at most 63 characters.
pub(super) fn name_within(most: u8) -> Rule {
    Rule::new(format!("self.metadata.name.size() <= {most}")).message(&*format!(
        "metadata.name has at most {most} characters, because names of Jobs begin with it"
    ))
}

fn backup_stays() -> Rule {
    Rule::new("self.spec.cluster == oldSelf.spec.cluster && self.spec.to == oldSelf.spec.to")
        .message("spec.cluster and spec.to are immutable: create another LedgerBackup")
}

fn one_place() -> Rule {
    Rule::new("has(self.url) != has(self.claimName)").message("set either url or claimName")
}

fn one_target() -> Rule {
    Rule::new("!(has(self.toHeight) && has(self.toTime))")
        .message("set toHeight or toTime, not both")
}

/// Without `$`, which Kubernetes expands in the arguments of a container.
fn bucket_url() -> Rule {
    Rule::new("self.matches('^(s3|gs|az)://[^/ $]+(/[^ $]*)?$')").message(
        "a url is s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX; the address of another S3 server is AWS_ENDPOINT_URL in credentialsSecret",
    )
}

fn cron() -> Rule {
    Rule::new("self.matches('^ *(@[a-z]+( .*)?|[^ ]+( +[^ ]+){4}) *$')").message(
        "a schedule has five fields, without seconds: minute, hour, day of the month, month, day of the week; for example \"17 * * * *\"",
    )
}

pub(super) fn period() -> Rule {
    Rule::new("self.matches('^[1-9][0-9]{0,5}[mhd]$')")
        .message("a period is a number with m, h or d, for example \"36h\" or \"30d\"")
}
