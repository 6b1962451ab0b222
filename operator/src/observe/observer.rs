//! Observes one cluster, from the cache or from the API server.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::{
    Api, Client, Resource,
    api::{DynamicObject, ListParams},
};
use serde_json::Value;

use super::{
    Observed, ObserverPods, PodDefaults, ProbeResult,
    cache::{Cache, WatchedKind},
    probe::Prober,
    refused,
    trim::trim,
    watch::{api_resource, as_value},
};
use crate::{
    clock,
    crd::{BlockchainCluster, OrderKind, StoreKind, StoreState, TikvSpec},
    manifest::{Kind, Mutations},
    names::{ClusterName, FIELD_MANAGER, LABEL_CLUSTER, LABEL_VALIDATOR},
};

/// Objects of one cluster.
type Objects = Vec<(WatchedKind, String, Value)>;

/// What an observation needs.
pub(crate) struct Observer<'a> {
    pub(crate) client: &'a Client,
    pub(crate) cache: &'a Cache,
    pub(crate) prober: &'a Prober,
    pub(crate) installed: std::collections::BTreeSet<Kind>,
    pub(crate) default_image: &'a str,
    pub(crate) pod_defaults: &'a PodDefaults,
    pub(crate) mutations: Mutations,
}

impl Observer<'_> {
    /// Observes a cluster from the cache.
    pub(crate) async fn cached(self, cluster: &BlockchainCluster) -> Result<Observed, kube::Error> {
        let objects = self.cache.objects(&cluster.cluster_name());
        self.assemble(cluster, objects).await
    }

    /// A hash of everything that [`Observer::cached`] reads, except for the validators' reports. `None`
    /// if it would read from the API server, or ask observers.
    pub(crate) fn fingerprint(&self, cluster: &BlockchainCluster) -> Option<u64> {
        if cluster.spec.bootstrap.genesis_ref.is_some() || cluster.spec.observers.is_some() {
            return None;
        }
        let mut hasher = DefaultHasher::new();
        self.cache.fingerprint(&cluster.cluster_name()).hash(&mut hasher);
        // Only clusters on TiKV can have rivals.
        let rivals = cluster.spec.tikv.as_ref().map(|_| rivals(cluster, &self.cache.clusters()));
        (rivals, &self.installed).hash(&mut hasher);
        Some(hasher.finish())
    }

    /// The current reports of a cluster's validators. Their addresses come from the cache.
    pub(crate) async fn reports(
        &self,
        cluster: &BlockchainCluster,
    ) -> BTreeMap<String, ProbeResult> {
        let pods =
            self.cache.pods(&cluster.cluster_name()).into_iter().filter_map(validator).collect();
        self.probe(cluster, &pods).await
    }

    /// Observes a cluster from the API server: the cluster itself, and every object with its label.
    pub(crate) async fn fresh(
        self,
        name: &ClusterName,
    ) -> Result<Option<(Arc<BlockchainCluster>, Observed)>, kube::Error> {
        let clusters: Api<BlockchainCluster> =
            Api::namespaced(self.client.clone(), &name.namespace);
        let Some(cluster) = clusters.get_opt(&name.name).await? else { return Ok(None) };
        let mut objects = vec![];
        let kinds =
            Kind::ALL.into_iter().filter(|k| !k.is_optional() || self.installed.contains(k));
        for watched in kinds.map(WatchedKind::Owned).chain([WatchedKind::Pod]) {
            objects.extend(self.list(name, watched).await?);
        }
        let observed = self.assemble(&cluster, objects).await?;
        Ok(Some((Arc::new(cluster), observed)))
    }

    async fn list(&self, name: &ClusterName, watched: WatchedKind) -> Result<Objects, kube::Error> {
        let resource = api_resource(watched);
        let api: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &name.namespace, &resource);
        let selector =
            format!("app.kubernetes.io/managed-by={FIELD_MANAGER},{LABEL_CLUSTER}={}", name.name);
        let list = api.list(&ListParams::default().labels(&selector)).await?;
        let keep = |object: DynamicObject| {
            let name = object.metadata.name.clone().unwrap_or_default();
            let mut value = as_value(watched, object);
            trim(watched, &mut value);
            (watched, name, value)
        };
        Ok(list.items.into_iter().map(keep).collect())
    }

    async fn assemble(
        &self,
        cluster: &BlockchainCluster,
        found: Objects,
    ) -> Result<Observed, kube::Error> {
        let mut objects = BTreeMap::new();
        let mut pods: BTreeMap<String, Pod> = BTreeMap::new();
        let mut of_observers: BTreeMap<u32, Pod> = BTreeMap::new();
        for (watched, name, value) in found {
            match watched {
                WatchedKind::Owned(kind) => {
                    objects.insert((kind, name), value);
                }
                WatchedKind::Pod if value["metadata"]["labels"][LABEL_VALIDATOR].is_null() => {
                    let ordinal = cluster.cluster_name().observer_ordinal(&name);
                    of_observers.extend(ordinal.zip(serde_json::from_value(value).ok()));
                }
                WatchedKind::Pod => {
                    if let Some((validator, pod)) = validator(value) {
                        pods.insert(validator, pod);
                    }
                }
                WatchedKind::Cluster => {}
            }
        }
        self.add_restored(cluster, &mut objects).await?;
        let name = cluster.cluster_name();
        let queries = refused::queries(&name, cluster, &objects, &pods);
        let refused_pods = refused::reasons(self.client, &name.namespace, queries).await;
        let set = objects.get(&(Kind::StatefulSet, name.observers()));
        // Before the validators are asked, so that a slow observer does not make their reports old.
        let observers = self.observer_pods(cluster, of_observers, set).await;
        Ok(Observed {
            observers,
            now: clock::now(),
            objects,
            nodes: self.probe(cluster, &pods).await,
            pods,
            genesis_reference: self.genesis_reference(cluster).await?,
            prefix_rivals: rivals(cluster, &self.cache.clusters()),
            installed: self.installed.clone(),
            default_image: self.default_image.to_owned(),
            pod_defaults: self.pod_defaults.clone(),
            refused_pods,
            mutations: self.mutations.clone(),
        })
    }

    async fn observer_pods(
        &self,
        cluster: &BlockchainCluster,
        pods: BTreeMap<u32, Pod>,
        set: Option<&Value>,
    ) -> ObserverPods {
        let query = |at| Some((at, refused::query(pods.get(&at), set)?));
        let queries = (0..cluster.spec.observer_replicas()).filter_map(query).collect();
        let refused =
            refused::reasons(self.client, &cluster.cluster_name().namespace, queries).await;
        let probes = pods.iter().map(async |(at, pod)| (*at, self.prober.probe(pod, false).await));
        let nodes = join_all(probes).await.into_iter().collect();
        ObserverPods { pods, nodes, refused }
    }

    /// Adds volumes and a genesis that a person restored: they have no label of the operator yet.
    /// Only missing ones are requested.
    async fn add_restored(
        &self,
        cluster: &BlockchainCluster,
        objects: &mut BTreeMap<(Kind, String), Value>,
    ) -> Result<(), kube::Error> {
        if cluster.status.as_ref().is_none_or(|status| status.chain_id.is_none()) {
            return Ok(());
        }
        let name = cluster.cluster_name();
        let claims = cluster.spec.validators.iter().map(|validator| name.claim(&validator.name));
        let kept = claims.map(|claim| (Kind::PersistentVolumeClaim, claim));
        for (kind, object) in kept.chain([(Kind::ConfigMap, name.genesis())]) {
            if objects.contains_key(&(kind, object.clone())) {
                continue;
            }
            let watched = WatchedKind::Owned(kind);
            let resource = api_resource(watched);
            let api: Api<DynamicObject> =
                Api::namespaced_with(self.client.clone(), &name.namespace, &resource);
            if let Some(found) = api.get_opt(&object).await? {
                let mut value = as_value(watched, found);
                trim(watched, &mut value);
                objects.insert((kind, object), value);
            }
        }
        Ok(())
    }

    async fn probe(
        &self,
        cluster: &BlockchainCluster,
        pods: &BTreeMap<String, Pod>,
    ) -> BTreeMap<String, ProbeResult> {
        let is_restored = cluster.status.as_ref().is_some_and(|status| status.restored);
        let with_genesis = cluster.spec.bootstrap.restore.is_some() && !is_restored;
        let probes = pods
            .iter()
            .map(async |(name, pod)| (name.clone(), self.prober.probe(pod, with_genesis).await));
        join_all(probes).await.into_iter().collect()
    }

    /// The agreed genesis document. It is not watched, because it has no label of the operator.
    async fn genesis_reference(
        &self,
        cluster: &BlockchainCluster,
    ) -> Result<Option<String>, kube::Error> {
        let Some(reference) = &cluster.spec.bootstrap.genesis_ref else { return Ok(None) };
        let namespace = cluster.cluster_name().namespace;
        let maps: Api<ConfigMap> = Api::namespaced(self.client.clone(), &namespace);
        let map = maps.get_opt(&reference.name).await?;
        Ok(map.and_then(|map| map.data).and_then(|mut data| data.remove(&reference.key)))
    }
}

/// A pod, and the name of its validator.
fn validator(value: Value) -> Option<(String, Pod)> {
    let pod: Pod = serde_json::from_value(value).ok()?;
    let validator = pod.metadata.labels.as_ref()?.get(LABEL_VALIDATOR)?.clone();
    Some((validator, pod))
}

/// Clusters that had the same prefix in the same TiKV first: older ones, except that a cluster whose order
/// or store is only moving to TiKV comes after all others.
fn rivals(cluster: &BlockchainCluster, all: &[Arc<BlockchainCluster>]) -> Vec<String> {
    let Some(tikv) = &cluster.spec.tikv else { return vec![] };
    let rank = |cluster: &BlockchainCluster| {
        let meta = cluster.meta();
        let order = cluster.status.as_ref().and_then(|status| status.order);
        let store = cluster.status.as_ref().and_then(|status| status.store);
        let is_moving = (cluster.spec.store.kind != StoreKind::TiKV
            || store == Some(StoreState::Embedded))
            && order.is_some_and(|order| order != OrderKind::TiKV);
        (is_moving, meta.creation_timestamp.as_ref().map(|t| t.0), meta.uid.clone())
    };
    let claims = |other: &&Arc<BlockchainCluster>| {
        let other_tikv = other.spec.tikv.as_ref();
        other_tikv.is_some_and(|other_tikv| {
            // Prefixes end with a slash, so one that starts with another is no conflict.
            other_tikv.key_range() == tikv.key_range()
                && is_same_tikv(&other.cluster_name(), other_tikv, &cluster.cluster_name(), tikv)
        })
    };
    let first = all.iter().filter(|other| rank(other) < rank(cluster) && claims(other));
    let mut names: Vec<_> = first.map(|other| other.cluster_name().to_string()).collect();
    names.sort();
    names
}

/// Whether two specs describe the same TiKV cluster: they share an endpoint.
fn is_same_tikv(
    in_one: &ClusterName,
    one: &TikvSpec,
    in_other: &ClusterName,
    other: &TikvSpec,
) -> bool {
    let one: Vec<_> = one.pd_endpoints.iter().map(|e| normalized(e, &in_one.namespace)).collect();
    other.pd_endpoints.iter().any(|e| one.contains(&normalized(e, &in_other.namespace)))
}

/// An endpoint in a unique notation: a Service has several names, and shorter ones within its
/// namespace.
fn normalized(endpoint: &str, namespace: &str) -> String {
    let endpoint = endpoint.trim().to_ascii_lowercase();
    let bare = endpoint.split_once("://").map_or(endpoint.as_str(), |(_, rest)| rest);
    let (host, port) = bare.rsplit_once(':').unwrap_or((bare, "2379"));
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
            let found = all.each_ref().map(|cluster| rivals(cluster, &all).len());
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
        assert_eq!(all.each_ref().map(|cluster| rivals(cluster, &all).len()), [0, 0, 1]);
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
            assert_eq!(normalized(endpoint, "here"), expected, "{why}");
        }
    }
}
