//! The NetworkPolicies of Jobs, with which they work in a namespace that denies all by default. A cluster
//! gets each policy when a backup or a rehearsal names the cluster.

use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyPeer, NetworkPolicyPort,
};
use kube::ResourceExt;

use super::{
    BackupKind, BackupWrite, Change, NamespaceBackups, find_named, jobs, plan::create_or_patch,
};
use crate::{
    crd::{BackupPlace, BlockchainCluster},
    names::{PORT_ADMIN, PORT_API, PORT_MESH},
    objects::{
        network::{
            BOTH, any_tcp_port, dns_rule, namespace, pods, policy, tcp_port, to_anywhere, to_peers,
        },
        parts::{StringMap, default},
    },
};

pub(super) fn write_policies(
    state: &NamespaceBackups,
    cluster: &BlockchainCluster,
) -> Vec<BackupWrite> {
    let name = cluster.cluster_name();
    let scheduled = state.schedules.iter().map(|schedule| &schedule.spec.backup);
    let backups = state.backups.iter().map(|backup| &backup.spec).chain(scheduled);
    let rehearsals = state.rehearsals.iter().map(|rehearsal| &rehearsal.spec);
    let of_backups = JobPolicy {
        name: format!("{}-backup-jobs", name.name),
        pods: name.backup_selector(),
        places: backups.filter(|spec| spec.cluster == name.name).map(|spec| &spec.to).collect(),
        to_validators: Some(to_peers(vec![pods(name.selector())], PORT_ADMIN)),
        bucket_ports: vec![any_tcp_port()],
    };
    let range = |from, to: u16| NetworkPolicyPort { end_port: Some(to.into()), ..tcp_port(from) };
    let of_rehearsals = JobPolicy {
        name: rehearsal_policy_name(cluster),
        pods: name.rehearsal_selector(),
        places: rehearsals
            .filter(|spec| spec.cluster == name.name)
            .map(|spec| &spec.from)
            .collect(),
        to_validators: None,
        // All ports except the validators'. A network plugin without ranges still allows HTTPS.
        bucket_ports: vec![tcp_port(443), range(1, PORT_API - 1), range(PORT_MESH + 1, u16::MAX)],
    };
    [of_backups, of_rehearsals]
        .into_iter()
        .filter_map(|policy| policy.write(state, cluster))
        .collect()
}

/// The name of the policy that keeps rehearsals from the validators.
pub(super) fn rehearsal_policy_name(cluster: &BlockchainCluster) -> String {
    format!("{}-rehearsal-jobs", cluster.name_any())
}

/// The proxy of a service mesh holds its pod back until it has reached its control plane.
fn mesh_rule() -> NetworkPolicyEgressRule {
    let peer = |name| NetworkPolicyPeer { namespace_selector: Some(namespace(name)), ..default() };
    NetworkPolicyEgressRule {
        to: Some(["istio-system", "linkerd"].map(peer).into()),
        ports: Some([15012, 8080, 8086, 8090].map(tcp_port).into()),
    }
}

/// What the pods of one kind of Job may connect to.
struct JobPolicy<'a> {
    name: String,
    pods: StringMap,
    places: Vec<&'a BackupPlace>,
    to_validators: Option<NetworkPolicyEgressRule>,
    /// Only a Secret has the port of the server with the bucket.
    bucket_ports: Vec<NetworkPolicyPort>,
}

impl JobPolicy<'_> {
    fn write(self, state: &NamespaceBackups, cluster: &BlockchainCluster) -> Option<BackupWrite> {
        let kind = BackupKind::NetworkPolicy;
        let name = self.name;
        if self.places.is_empty() || !cluster.spec.network_policy.enabled {
            let exists = find_named(&state.policies, &name).is_some();
            return exists.then_some(BackupWrite { kind, name, change: Change::Delete });
        }
        let has_bucket = self.places.iter().any(|place| place.url.is_some());
        let to_outside = if has_bucket { to_anywhere(self.bucket_ports) } else { mesh_rule() };
        let mut egress = vec![dns_rule()];
        egress.extend(self.to_validators);
        egress.push(to_outside);
        let metadata = jobs::owned_by(cluster, name, self.pods.clone());
        let policy = NetworkPolicy { metadata, ..policy(self.pods, BOTH, vec![], egress) };
        create_or_patch(kind, &state.policies, jobs::with_hash(cluster, policy))
    }
}
