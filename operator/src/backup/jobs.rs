//! The manifests of Jobs and CronJobs.

use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

use super::{
    NamespaceBackups,
    pod::{JobPod, RESULT},
};
use crate::{
    crd::{BlockchainCluster, LedgerBackup, LedgerBackupSchedule, LedgerBackupSpec, ValidatorSpec},
    manifest::hash,
    names::{ANNOTATION_APPLIED, ClusterName, GENESIS_KEY, LABEL_SCHEDULE, PORT_ADMIN},
    objects::{add_common_metadata, backup_container, pruned},
};

/// Finished Jobs that a CronJob keeps, so that an operator that was down still finds their results.
const HISTORY: u32 = 3;
const GENESIS_MOUNT: &str = "/etc/cairn-genesis";

/// The Job of a backup.
pub(super) fn job(
    state: &NamespaceBackups,
    backup: &LedgerBackup,
    cluster: &BlockchainCluster,
) -> Value {
    let mut job = creation(state, &backup.spec, cluster);
    job["metadata"]["name"] = backup.name_any().into();
    job["metadata"]["ownerReferences"] = json!([owner(backup)]);
    job
}

/// The CronJob of a schedule, with its hash as an annotation.
pub(super) fn cron_job(
    state: &NamespaceBackups,
    schedule: &LedgerBackupSchedule,
    cluster: &BlockchainCluster,
) -> Value {
    let (name, spec) = (schedule.name_any(), &schedule.spec);
    let mut template = creation(state, &spec.backup, cluster);
    template["metadata"]["labels"][LABEL_SCHEDULE] = name.as_str().into();
    let suspend = spec.suspend || cluster.spec.suspend;
    let timetable = Timetable { schedule: &spec.schedule, time_zone: &spec.time_zone, suspend };
    with_hash(cluster, timetable.cron_job(&name, schedule, &template))
}

/// When a CronJob starts its Jobs.
pub(super) struct Timetable<'a> {
    pub(super) schedule: &'a str,
    pub(super) time_zone: &'a str,
    pub(super) suspend: bool,
}

impl Timetable<'_> {
    pub(super) fn cron_job(
        &self,
        name: &str,
        parent: &impl Resource<DynamicType = ()>,
        job: &Value,
    ) -> Value {
        json!({
            "metadata": {
                "name": name,
                "labels": job["metadata"]["labels"],
                "ownerReferences": [owner(parent)],
            },
            "spec": {
                "schedule": self.schedule.trim(),
                "timeZone": self.time_zone,
                "suspend": self.suspend,
                "concurrencyPolicy": "Forbid",
                "successfulJobsHistoryLimit": HISTORY,
                "failedJobsHistoryLimit": HISTORY,
                "jobTemplate": job,
            },
        })
    }
}

/// Adds the cluster's common metadata to an object, and then its hash as an annotation.
pub(super) fn with_hash(cluster: &BlockchainCluster, mut object: Value) -> Value {
    add_common_metadata(&cluster.spec, &mut object["metadata"]);
    object["metadata"]["annotations"][ANNOTATION_APPLIED] = hash(&object).into();
    object
}

/// The name of the Job that deletes the files of a backup.
pub(super) fn deletion_name(backup: &LedgerBackup) -> String {
    format!("{}-delete", backup.name_any())
}

/// The Job that deletes the blocks above a height, or the whole backup.
pub(super) fn deletion(
    state: &NamespaceBackups,
    backup: &LedgerBackup,
    above: Option<u64>,
) -> Value {
    let (spec, status) = (&backup.spec, backup.status.clone().unwrap_or_default());
    let place = backup_container::argument(&spec.to);
    let mut arguments = Vec::from(["delete", place, "--yes"].map(str::to_owned));
    arguments.extend(above.map(|height| format!("--above={height}")));
    // Another ledger may use the place by now.
    arguments.extend(status.chain_id.map(|chain| format!("--chain={chain}")));
    let containers = vec![backup_container::container(&spec.to, &arguments, None)];
    let mut job = pod(spec, status.image.as_deref(), None).job(state, containers);
    // Overrides for `create` and `verify` have become containers without an image.
    for list in ["initContainers", "containers"] {
        if let Some(Value::Array(all)) = job["spec"]["template"]["spec"].get_mut(list) {
            all.retain(|container| container["name"] != "create" && container["name"] != "verify");
        }
    }
    job["metadata"]["name"] = deletion_name(backup).into();
    job["metadata"]["ownerReferences"] = json!([owner(backup)]);
    job
}

/// Without `blockOwnerDeletion`, which needs a further permission.
pub(super) fn owner(object: &impl Resource<DynamicType = ()>) -> Value {
    let mut owner = json!(object.controller_owner_ref(&()));
    owner["blockOwnerDeletion"] = Value::Null;
    pruned(&mut owner);
    owner
}

/// A Job, without a name, that adds the new blocks and then verifies the backup.
fn creation(
    state: &NamespaceBackups,
    spec: &LedgerBackupSpec,
    cluster: &BlockchainCluster,
) -> Value {
    let namespace = cluster.namespace().unwrap_or_default();
    let name = ClusterName { namespace, name: cluster.name_any() };
    let admin = |it: &ValidatorSpec| format!("{}:{PORT_ADMIN}", name.validator(&it.name));
    let admins: Vec<_> = cluster.spec.validators.iter().map(admin).collect();
    let place = backup_container::argument(&spec.to);
    let create = ["create", "--to", place, "--admin", &admins.join(","), RESULT];
    let mut create = Vec::from(create.map(str::to_owned));
    create.extend(spec.rate_limit.map(|rate| format!("--rate={rate}")));
    let mut containers = vec![backup_container::container(&spec.to, &create, None)];
    if spec.verify {
        let genesis = format!("--genesis={GENESIS_MOUNT}/{GENESIS_KEY}");
        let verify = ["verify", place, &genesis, RESULT].map(str::to_owned);
        let mount = json!({ "name": "genesis", "mountPath": GENESIS_MOUNT, "readOnly": true });
        containers.push(backup_container::container(&spec.to, &verify, Some(mount)));
    }
    let image = cluster.status.as_ref().and_then(|status| status.image.as_deref());
    let genesis = json!({ "name": "genesis", "configMap": { "name": name.genesis() } });
    pod(spec, image, Some(genesis)).job(state, containers)
}

fn pod<'a>(
    spec: &'a LedgerBackupSpec,
    image: Option<&'a str>,
    volume: Option<Value>,
) -> JobPod<'a> {
    JobPod {
        cluster: &spec.cluster,
        labels: ClusterName { namespace: String::new(), name: spec.cluster.clone() }
            .backup_selector(),
        place: &spec.to,
        image,
        account: spec.service_account_name.as_deref(),
        resources: spec.resources.as_ref(),
        overrides: spec.pod_overrides.as_ref(),
        volume,
    }
}
