//! The NetworkPolicies of Jobs, with which they work in a namespace that denies all by default. A cluster
//! gets each one when a backup or a rehearsal names it.

use std::collections::BTreeMap;

use kube::ResourceExt;
use serde_json::{Value, json};

use super::{
    BackupKind, BackupWrite, Change, NamespaceBackups, jobs, named, plan::create_or_patch,
};
use crate::{
    crd::{BackupPlace, BlockchainCluster},
    names::{PORT_ADMIN, PORT_API, PORT_MESH},
    objects::dns_rule,
    observe::cache::cluster_name,
};

pub(super) fn writes(state: &NamespaceBackups, cluster: &BlockchainCluster) -> Vec<BackupWrite> {
    let name = cluster_name(cluster);
    let scheduled = state.schedules.iter().map(|it| &it.spec.backup);
    let backups = state.backups.iter().map(|it| &it.spec).chain(scheduled);
    let rehearsals = state.rehearsals.iter().map(|it| &it.spec);
    let of_backups = JobPolicy {
        name: format!("{}-backup-jobs", name.name),
        pods: name.backup_selector(),
        places: backups.filter(|it| it.cluster == name.name).map(|it| &it.to).collect(),
        to_validators: Some(json!({
            "to": [{ "podSelector": { "matchLabels": name.selector() } }],
            "ports": [{ "protocol": "TCP", "port": PORT_ADMIN }],
        })),
        bucket_ports: json!([{ "protocol": "TCP" }]),
    };
    let of_rehearsals = JobPolicy {
        name: rehearsal_policy(cluster),
        pods: name.rehearsal_selector(),
        places: rehearsals.filter(|it| it.cluster == name.name).map(|it| &it.from).collect(),
        to_validators: None,
        // All but those of validators. A network plugin without ranges still allows HTTPS.
        bucket_ports: json!([
            { "protocol": "TCP", "port": 443 },
            { "protocol": "TCP", "port": 1, "endPort": PORT_API - 1 },
            { "protocol": "TCP", "port": PORT_MESH + 1, "endPort": u16::MAX },
        ]),
    };
    [of_backups, of_rehearsals].into_iter().filter_map(|it| it.write(state, cluster)).collect()
}

/// The name of the policy that keeps rehearsals from the validators.
pub(super) fn rehearsal_policy(cluster: &BlockchainCluster) -> String {
    format!("{}-rehearsal-jobs", cluster.name_any())
}

/// The proxy of a service mesh holds its pod back until it has reached its control plane.
fn mesh_rule() -> Value {
    let namespaces = ["istio-system", "linkerd"].map(|name| {
        json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": name } } })
    });
    let ports = [15012, 8080, 8086, 8090].map(|port| json!({ "protocol": "TCP", "port": port }));
    json!({ "to": namespaces, "ports": ports })
}

struct JobPolicy<'a> {
    name: String,
    pods: BTreeMap<String, String>,
    places: Vec<&'a BackupPlace>,
    to_validators: Option<Value>,
    /// Only a Secret has the port of the server with the bucket.
    bucket_ports: Value,
}

impl JobPolicy<'_> {
    fn write(self, state: &NamespaceBackups, cluster: &BlockchainCluster) -> Option<BackupWrite> {
        let (kind, name) = (BackupKind::NetworkPolicy, self.name);
        if self.places.is_empty() || !cluster.spec.network_policy.enabled {
            return named(&state.policies, &name).map(|_| BackupWrite {
                kind,
                name,
                change: Change::Delete,
            });
        }
        let has_bucket = self.places.iter().any(|place| place.url.is_some());
        let to_outside =
            if has_bucket { json!({ "ports": self.bucket_ports }) } else { mesh_rule() };
        let egress: Vec<_> = [Some(dns_rule()), self.to_validators, Some(to_outside)]
            .into_iter()
            .flatten()
            .collect();
        // The controller of clusters deletes the objects that it controls and does not know.
        let mut owner = jobs::owner(cluster);
        owner["controller"] = false.into();
        let policy = json!({
            "metadata": { "name": name, "labels": self.pods, "ownerReferences": [owner] },
            "spec": {
                "podSelector": { "matchLabels": self.pods },
                "policyTypes": ["Ingress", "Egress"],
                "egress": egress,
            },
        });
        create_or_patch(kind, &state.policies, jobs::with_hash(cluster, policy))
    }
}
