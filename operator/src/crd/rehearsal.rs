//! The custom resource `LedgerRestoreRehearsal`.

use k8s_openapi::{
    api::core::v1::ResourceRequirements,
    apimachinery::pkg::api::resource::Quantity,
    apimachinery::pkg::apis::meta::v1::{Condition, Time},
};
use kube::{CustomResource, KubeSchema, core::Rule};
use serde::{Deserialize, Serialize};

use super::{
    BackupPlace,
    backup::{name_within, period, utc},
    rules, schemas,
};

/// Which backup is restored as a test, and when.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "cairndb.io",
    version = "v1alpha1",
    kind = "LedgerRestoreRehearsal",
    shortname = "rehearsal",
    category = "cairn",
    namespaced,
    doc = "Restores a backup to a temporary volume beside the running ledger, once or at regular times, and reports the result and its duration.",
    status = "LedgerRestoreRehearsalStatus",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster", description = "The BlockchainCluster"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule", description = "When it is repeated"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason", description = "Reason of the condition Ready"),
    printcolumn(name = "Height", type_ = "integer", json_path = ".status.last.height", description = "The last block that was restored"),
    printcolumn(name = "Seconds", type_ = "integer", json_path = ".status.last.durationSeconds", description = "How long the restore took"),
    printcolumn(name = "Last", type_ = "date", json_path = ".status.last.finishedAt", description = "Time since the last run ended"),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].message", description = "Message of the condition Ready", priority = "1"),
    validation = name_within(40),
    validation = subject_stays()
)]
#[serde(rename_all = "camelCase")]
pub struct LedgerRestoreRehearsalSpec {
    /// The name of a BlockchainCluster in this namespace. The backup must belong to that ledger's chain.
    #[schemars(length(min = 1, max = 30))]
    #[x_kube(validation = rules::object_name())]
    pub cluster: String,
    /// Where the backup is. The rehearsal needs only the rights to read and to list.
    pub from: BackupPlace,
    /// When the rehearsal runs, in the format of a CronJob, such as "40 3 * * 0". Without this field it runs once, and
    /// again after each change of this spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(validation = cron_in_range())]
    pub schedule: Option<String>,
    /// The time zone of the field schedule, such as Europe/Berlin. UTC by default.
    #[serde(default = "utc")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
    /// While this field is true, no further run starts. False by default.
    #[serde(default)]
    pub suspend: bool,
    /// If a rehearsal with a schedule has had no result for this long, the condition Ready gets the reason Overdue.
    /// Give the time in m, h or d. 8d by default.
    #[serde(default = "a_week_and_more")]
    #[schemars(length(max = 8))]
    #[x_kube(validation = period())]
    pub stale_after: String,
    /// The temporary volume to which the backup is restored. Size and class of the first validator's volume by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<RehearsalVolume>,
    /// The image that restores the backup, such as registry.example/cairn:2. The ledger's image by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// CPU and memory of the rehearsal's pod. By default the pod has those of the first validator, as in a real
    /// restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
    /// The ServiceAccount of the rehearsal's pod, for the workload identity of a cloud. The namespace's default account
    /// by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub service_account_name: Option<String>,
    /// A PodTemplateSpec that is merged over the template of the rehearsal's pod. Its container is named rehearse.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::pod_overrides")]
    pub pod_overrides: Option<serde_json::Value>,
}

/// The state of a rehearsal.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LedgerRestoreRehearsalStatus {
    /// The newest run that has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<RehearsalRun>,
    /// The condition Ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::conditions")]
    pub conditions: Vec<Condition>,
}

/// The result of one run.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RehearsalRun {
    /// The name of the run's Job.
    pub job: String,
    /// When the run ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// Why the run failed. This field is absent if the backup was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The id of the chain that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_id: Option<String>,
    /// The height of the last block that was restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<u64>,
    /// The time of the last block that was restored. A real restore would have lost all later writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block_time: Option<Time>,
    /// The number of committed transactions that were restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<u64>,
    /// How many seconds it took to read, verify, write and open the ledger, rounded up. The start of the pod is not
    /// counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration_seconds: Option<u64>,
}

fn a_week_and_more() -> String {
    "8d".into()
}

/// Five fields with the values that a CronJob takes, or one of its names for a schedule.
fn cron_in_range() -> Rule {
    let fields = [
        "0*[1-5]?[0-9]",
        "0*(1?[0-9]|2[0-3])",
        "0*([1-9]|[12][0-9]|3[01])",
        "0*([1-9]|1[0-2])|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)",
        "0*[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)",
    ]
    .map(|value| {
        let range = format!("([*?]|({value})(-({value}))?)(/0*[1-9][0-9]*)?");
        format!("{range}(,{range})*")
    });
    let named = "@(yearly|annually|monthly|weekly|daily|midnight|hourly|every .+)";
    Rule::new(format!("self.matches('^({named}| *{} *)$')", fields.join(" +"))).message(
        "a schedule has five fields, without seconds: minute (0-59), hour (0-23), day of the month (1-31), month (1-12), day of the week (0-6, from Sunday); for example \"40 3 * * 0\"",
    )
}

/// The status would describe another backup.
fn subject_stays() -> Rule {
    Rule::new(
        "self.spec.cluster == oldSelf.spec.cluster && has(self.spec.from.url) == has(oldSelf.spec.from.url) \
         && (has(self.spec.from.url) ? self.spec.from.url == oldSelf.spec.from.url \
         : self.spec.from.claimName == oldSelf.spec.from.claimName)",
    )
    .message("spec.cluster and the place in spec.from are immutable: create another LedgerRestoreRehearsal")
}

/// The temporary volume of a rehearsal.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RehearsalVolume {
    /// The size of the volume, such as 20Gi. That of the first validator's volume by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::quantity")]
    #[x_kube(validation = rules::volume_size())]
    pub size: Option<Quantity>,
    /// The StorageClass of the volume. That of the first validator's volume by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::class_name())]
    pub storage_class_name: Option<String>,
}
