//! What the Jobs of backups, deletions and rehearsals have in common.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ResourceRequirements;
use serde_json::{Value, json};

use super::NamespaceBackups;
use crate::{
    crd::{BackupPlace, ProxySpec},
    objects::{
        add_common_metadata, backup_container, merge, pod_security, proxy_variables, pruned,
    },
};

/// Kubernetes copies this file of a container into the status of its pod.
pub(super) const RESULT: &str = "--result=/dev/termination-log";
/// Further pods after one that failed. A backup continues where the last one stopped.
const RETRIES: u32 = 2;

/// Where `verify` keeps the ids and outputs of a large ledger.
const SCRATCH: &str = "/scratch";

/// Where the clouds give credentials to pods, in plain HTTP. Earlier images would ask them through the proxy.
const METADATA_HOSTS: [&str; 5] = [
    "169.254.169.254",
    "169.254.170.2",
    "169.254.170.23",
    "fd00:ec2::23",
    "metadata.google.internal",
];

/// With these annotations, the proxy of a service mesh starts before the init containers, and ends with the Job.
const NATIVE_SIDECAR: [&str; 3] = [
    "sidecar.istio.io/nativeSidecar",
    "config.alpha.linkerd.io/proxy-enable-native-sidecar",
    "config.beta.linkerd.io/proxy-enable-native-sidecar",
];

/// The pod of a Job, without its containers.
pub(super) struct JobPod<'a> {
    pub(super) cluster: &'a str,
    pub(super) labels: BTreeMap<String, String>,
    pub(super) place: &'a BackupPlace,
    pub(super) image: Option<&'a str>,
    pub(super) account: Option<&'a str>,
    pub(super) resources: Option<&'a ResourceRequirements>,
    pub(super) overrides: Option<&'a Value>,
    /// In addition to the volumes of the place.
    pub(super) volume: Option<Value>,
}

impl JobPod<'_> {
    /// A Job, without a name, that runs the containers one after the other.
    pub(super) fn job(self, state: &NamespaceBackups, mut containers: Vec<Value>) -> Value {
        let ledger = state.cluster(self.cluster).map(|cluster| &cluster.spec);
        let pull = ledger.map(|it| &it.image);
        let secrets = pull.map(|it| &it.pull_secrets).filter(|names| !names.is_empty());
        let secrets = secrets.unwrap_or(&state.pod_defaults.pull_secrets);
        for container in &mut containers {
            container["image"] = self.image.into();
            container["imagePullPolicy"] =
                json!(pull.and_then(|it| it.pull_policy).unwrap_or_default());
            container["env"] = json!(ledger.and_then(|it| it.proxy.clone()).map(proxy_for_buckets));
            container["resources"] = json!(self.resources);
            backup_container::trust_ca(self.place, container);
        }
        let mut volumes = backup_container::volumes(self.place);
        volumes.extend(self.volume);
        if let Some(verify) = containers.iter_mut().find(|it| it["name"] == "verify") {
            let scratch = json!({
                "env": [{ "name": "CAIRN_SCRATCH", "value": SCRATCH }],
                "volumeMounts": [{ "name": "scratch", "mountPath": SCRATCH }],
            });
            merge(verify, &scratch);
            volumes.push(json!({ "name": "scratch", "emptyDir": {} }));
        }
        let last = containers.pop();
        let mut metadata = json!({ "labels": self.labels });
        if let Some(ledger) = ledger {
            add_common_metadata(ledger, &mut metadata);
        }
        let mut template = json!({
            "metadata": { "annotations": BTreeMap::from(NATIVE_SIDECAR.map(|key| (key, "true"))) },
            "spec": {
                "restartPolicy": "Never",
                "automountServiceAccountToken": false,
                "enableServiceLinks": false,
                "securityContext": pod_security(&state.pod_defaults),
                "imagePullSecrets": secrets.iter().map(|name| json!({ "name": name })).collect::<Vec<_>>(),
                "initContainers": containers,
                "containers": [last],
                "volumes": volumes,
            },
        });
        merge(&mut template["metadata"], &metadata);
        backup_container::set_identity(self.place, self.account, &mut template);
        if let Some(overrides) = self.overrides {
            merge(&mut template, overrides);
        }
        let mut job = json!({ "metadata": metadata, "spec": { "backoffLimit": RETRIES, "template": template } });
        pruned(&mut job);
        job
    }
}

fn proxy_for_buckets(mut proxy: ProxySpec) -> Value {
    proxy.no_proxy.extend(METADATA_HOSTS.map(str::to_owned));
    proxy_variables(&proxy)
}
