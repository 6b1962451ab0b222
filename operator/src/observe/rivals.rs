//! Finds the clusters that use the same keys in the same TiKV cluster. Their ledgers would overwrite each other.
//!
//! A ledger keeps its data in TiKV under a key prefix. PD, the placement driver, is the server through which
//! clients reach a TiKV cluster.

use std::sync::Arc;

use jiff::Timestamp;

use crate::crd::{BlockchainCluster, OrderKind, StoreKind, StoreState};

/// The port of an endpoint of PD that names none.
const PD_DEFAULT_PORT: &str = "2379";

/// The rank of a cluster among those that want one prefix. The least keeps the prefix.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Precedence<'a> {
    /// Whether neither its order nor its store uses TiKV yet. Such a cluster comes after all that use TiKV already.
    is_moving_to_tikv: bool,
    created: Option<Timestamp>,
    /// Decides between clusters that were created in the same second.
    uid: Option<&'a str>,
}

/// Finds the clusters that had this cluster's prefix first. Returns them sorted, as namespace/name.
pub(super) fn find_rivals(
    cluster: &BlockchainCluster,
    clusters: &[Arc<BlockchainCluster>],
) -> Vec<String> {
    let mut rivals: Vec<_> = clusters
        .iter()
        .filter(|other| has_same_keys(cluster, other) && precedence(other) < precedence(cluster))
        .map(|other| other.cluster_name().to_string())
        .collect();
    rivals.sort();
    rivals
}

fn precedence(cluster: &BlockchainCluster) -> Precedence<'_> {
    let order = cluster.status.as_ref().and_then(|status| status.order);
    let store = cluster.status.as_ref().and_then(|status| status.store);
    // The status says what runs, and the spec what is wanted. A new cluster has no order in its status yet, so it
    // does not count as moving, and its age decides.
    let has_log_elsewhere = order.is_some_and(|order| order != OrderKind::TiKV);
    let has_store_elsewhere =
        cluster.spec.store.kind != StoreKind::TiKV || store == Some(StoreState::Embedded);
    Precedence {
        is_moving_to_tikv: has_log_elsewhere && has_store_elsewhere,
        created: cluster.metadata.creation_timestamp.as_ref().map(|time| time.0),
        uid: cluster.metadata.uid.as_deref(),
    }
}

/// Whether two clusters use the same prefix in the same TiKV cluster. Two specs name the same TiKV cluster if they
/// share an endpoint of PD.
fn has_same_keys(cluster: &BlockchainCluster, other: &BlockchainCluster) -> bool {
    let Some(tikv) = connection(cluster) else { return false };
    let Some(other_tikv) = connection(other) else { return false };
    // A prefix has no slash, and the validators append one. So a prefix that starts with another one is no conflict.
    if tikv.key_range() != other_tikv.key_range() {
        return false;
    }
    let endpoints = pd_endpoints(cluster);
    pd_endpoints(other).iter().any(|endpoint| endpoints.contains(endpoint))
}

fn connection(cluster: &BlockchainCluster) -> Option<crate::crd::TikvSpec> {
    Some(cluster.spec.tikv.as_ref()?.connection(&cluster.cluster_name()))
}

fn pd_endpoints(cluster: &BlockchainCluster) -> Vec<String> {
    let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
    let endpoints = connection(cluster).into_iter().flat_map(|tikv| tikv.pd_endpoints);
    endpoints.map(|endpoint| normalize(&endpoint, namespace)).collect()
}

/// Writes an endpoint in a unique notation: a Service has several names, and shorter ones within its
/// namespace.
fn normalize(endpoint: &str, namespace: &str) -> String {
    let endpoint = endpoint.trim().to_ascii_lowercase();
    let bare = endpoint.split_once("://").map_or(endpoint.as_str(), |(_, rest)| rest);
    let (host, port) = bare.rsplit_once(':').unwrap_or((bare, PD_DEFAULT_PORT));
    let host = host.trim_end_matches('.').trim_end_matches(".cluster.local");
    match host.strip_suffix(".svc") {
        Some(host) => format!("{host}:{port}"),
        None if host.contains('.') => format!("{host}:{port}"),
        None => format!("{host}.{namespace}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_older_cluster_that_moves_to_tikv_takes_no_prefix_that_is_in_use() {
        let cluster = |name: &str, year: u16, order: &str| -> Arc<BlockchainCluster> {
            let created = format!("{year}-01-01T00:00:00Z");
            let tikv = json!({ "pdEndpoints": ["pd:2379"], "keyPrefix": "a" });
            let object = json!({
                "metadata": { "name": name, "namespace": "here", "creationTimestamp": created },
                "spec": { "validators": [], "order": { "type": "TiKV" }, "tikv": tikv },
                "status": { "order": order },
            });
            Arc::new(serde_json::from_value(object).unwrap())
        };
        for (order_of_older, expected) in [("TiKV", [0, 1]), ("Raft", [1, 0])] {
            let all = [cluster("older", 2030, order_of_older), cluster("newer", 2031, "TiKV")];
            let found = all.each_ref().map(|cluster| find_rivals(cluster, &all).len());
            assert_eq!(found, expected, "the older cluster runs {order_of_older}");
        }
    }

    #[test]
    fn a_prefix_is_taken_only_within_its_keyspace() {
        let all = [("1", "a"), ("2", "b"), ("3", "a")].map(|(uid, keyspace)| {
            let tikv =
                json!({ "pdEndpoints": ["pd:2379"], "keyPrefix": "p", "keyspace": keyspace });
            let object =
                json!({ "metadata": { "name": uid, "uid": uid }, "spec": { "tikv": tikv } });
            Arc::new(serde_json::from_value::<BlockchainCluster>(object).unwrap())
        });
        assert_eq!(all.each_ref().map(|cluster| find_rivals(cluster, &all).len()), [0, 0, 1]);
    }

    #[test]
    fn all_notations_of_an_endpoint_are_equal() {
        #[rustfmt::skip]
        let table = [
            ("pd:2379",                        "pd.here:2379",  "short names are in the namespace"),
            ("pd.there:2379",                  "pd.there:2379", "already unique"),
            ("pd.there.svc:2379",              "pd.there:2379", "a longer name of the Service"),
            ("PD.there.svc.cluster.local.:2379", "pd.there:2379", "its longest name"),
            ("http://pd.there.svc:2379",       "pd.there:2379", "the scheme is ignored"),
            ("pd.example.org",                 "pd.example.org:2379", "the default port of PD"),
        ];
        for (endpoint, expected, why) in table {
            assert_eq!(normalize(endpoint, "here"), expected, "{why}");
        }
    }
}
