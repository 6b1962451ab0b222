//! Observes one cluster, from the cache or from the API server.
//!
//! An ordinary pass reads the [`Cache`], which may lag. A pass that would stop a validator reads the cluster and its
//! objects again from the API server; only the other clusters, which may use the same TiKV prefix, still come from the
//! cache. A pass also reads from the API server if the cache does not get the previous pass's writes in time. Each
//! observation then asks the nodes for their reports.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::{
    Api, Client,
    api::{DynamicObject, ListParams},
};
use serde_json::Value;

use super::{
    Observed, ObserverPods, PodDefaults, ProbeResult,
    cache::{Cache, WatchedKind, WatchedObject},
    probe::Prober,
    refused,
    rivals::find_rivals,
    trim::trim,
    watch::{api_resource, as_value},
};
use crate::{
    clock,
    crd::BlockchainCluster,
    manifest::{Kind, Mutations},
    names::{ClusterName, FIELD_MANAGER, LABEL_CLUSTER, LABEL_VALIDATOR},
};

/// Reads the objects of a cluster, and asks its nodes for their reports.
pub(crate) struct ClusterReader<'a> {
    pub(crate) client: &'a Client,
    pub(crate) cache: &'a Cache,
    pub(crate) prober: &'a Prober,
    pub(crate) installed: BTreeSet<Kind>,
    pub(crate) default_image: &'a str,
    pub(crate) pod_defaults: &'a PodDefaults,
    pub(crate) mutations: Mutations,
}

impl ClusterReader<'_> {
    /// Observes a cluster from the cache.
    pub(crate) async fn observe_cached(
        self,
        cluster: &BlockchainCluster,
    ) -> Result<Observed, kube::Error> {
        let objects = self.cache.objects(&cluster.cluster_name());
        self.assemble(cluster, objects).await
    }

    /// A hash of everything that [`ClusterReader::observe_cached`] reads, except for the validators' reports. A
    /// pass can be skipped while neither changes. `None` if the observation would read from the API server or ask
    /// observers, because no hash of the cache covers that. Events and restored objects are not covered either, but
    /// they are read only for a cluster that is not ready, whose passes are never skipped.
    pub(crate) fn fingerprint(&self, cluster: &BlockchainCluster) -> Option<u64> {
        if cluster.spec.bootstrap.genesis_ref.is_some() || cluster.spec.observers.is_some() {
            return None;
        }
        let mut hasher = DefaultHasher::new();
        self.cache.fingerprint(&cluster.cluster_name()).hash(&mut hasher);
        // Only clusters on TiKV can have rivals.
        let rivals =
            cluster.spec.tikv.as_ref().map(|_| find_rivals(cluster, &self.cache.clusters()));
        (rivals, &self.installed).hash(&mut hasher);
        Some(hasher.finish())
    }

    /// Asks a cluster's validators for their reports. Their addresses come from the cache.
    pub(crate) async fn probe_cached_pods(
        &self,
        cluster: &BlockchainCluster,
    ) -> BTreeMap<String, ProbeResult> {
        let pods = self
            .cache
            .pods(&cluster.cluster_name())
            .into_iter()
            .filter_map(parse_validator_pod)
            .collect();
        self.probe_validators(cluster, &pods).await
    }

    /// Observes a cluster from the API server: the cluster itself, and every object with its label.
    pub(crate) async fn observe_fresh(
        self,
        name: &ClusterName,
    ) -> Result<Option<(Arc<BlockchainCluster>, Observed)>, kube::Error> {
        let clusters: Api<BlockchainCluster> =
            Api::namespaced(self.client.clone(), &name.namespace);
        let Some(cluster) = clusters.get_opt(&name.name).await? else { return Ok(None) };
        let mut objects = vec![];
        let kinds = Kind::ALL
            .into_iter()
            .filter(|kind| !kind.is_optional() || self.installed.contains(kind));
        for watched in kinds.map(WatchedKind::Owned).chain([WatchedKind::Pod]) {
            objects.extend(self.list(name, watched).await?);
        }
        let observed = self.assemble(&cluster, objects).await?;
        Ok(Some((Arc::new(cluster), observed)))
    }

    async fn list(
        &self,
        name: &ClusterName,
        watched: WatchedKind,
    ) -> Result<Vec<WatchedObject>, kube::Error> {
        let resource = api_resource(watched);
        let api: Api<DynamicObject> =
            Api::namespaced_with(self.client.clone(), &name.namespace, &resource);
        let selector =
            format!("app.kubernetes.io/managed-by={FIELD_MANAGER},{LABEL_CLUSTER}={}", name.name);
        let list = api.list(&ListParams::default().labels(&selector)).await?;
        let convert = |object: DynamicObject| {
            let name = object.metadata.name.clone().unwrap_or_default();
            let mut value = as_value(watched, object);
            trim(watched, &mut value);
            WatchedObject { watched, name, value }
        };
        Ok(list.items.into_iter().map(convert).collect())
    }

    async fn assemble(
        &self,
        cluster: &BlockchainCluster,
        watched_objects: Vec<WatchedObject>,
    ) -> Result<Observed, kube::Error> {
        let mut objects = BTreeMap::new();
        let mut pods: BTreeMap<String, Pod> = BTreeMap::new();
        let mut observer_pods: BTreeMap<u32, Pod> = BTreeMap::new();
        for WatchedObject { watched, name, value } in watched_objects {
            match watched {
                WatchedKind::Owned(kind) => {
                    objects.insert((kind, name), value);
                }
                WatchedKind::Pod if value["metadata"]["labels"][LABEL_VALIDATOR].is_null() => {
                    if let Some(ordinal) = cluster.cluster_name().observer_ordinal(&name)
                        && let Ok(pod) = serde_json::from_value(value)
                    {
                        observer_pods.insert(ordinal, pod);
                    }
                }
                WatchedKind::Pod => {
                    if let Some((validator, pod)) = parse_validator_pod(value) {
                        pods.insert(validator, pod);
                    }
                }
                WatchedKind::Cluster => {}
            }
        }
        self.add_restored(cluster, &mut objects).await?;
        let name = cluster.cluster_name();
        let selectors = refused::event_selectors(&name, cluster, &objects, &pods);
        let refused_pods = refused::fetch_causes(self.client, &name.namespace, selectors).await;
        let set = objects.get(&(Kind::StatefulSet, name.observers()));
        // Observers are asked before validators, so that a slow observer does not make the validators' reports old.
        let observers = self.observe_observers(cluster, observer_pods, set).await;
        Ok(Observed {
            observers,
            now: clock::now(),
            objects,
            nodes: self.probe_validators(cluster, &pods).await,
            pods,
            genesis_reference: self.fetch_agreed_genesis(cluster).await?,
            prefix_rivals: find_rivals(cluster, &self.cache.clusters()),
            installed: self.installed.clone(),
            default_image: self.default_image.to_owned(),
            pod_defaults: self.pod_defaults.clone(),
            refused_pods,
            mutations: self.mutations.clone(),
        })
    }

    async fn observe_observers(
        &self,
        cluster: &BlockchainCluster,
        pods: BTreeMap<u32, Pod>,
        set: Option<&Value>,
    ) -> ObserverPods {
        let selectors = (0..cluster.spec.observer_replicas())
            .filter_map(|ordinal| {
                Some((ordinal, refused::event_selector(pods.get(&ordinal), set)?))
            })
            .collect();
        let namespace = cluster.cluster_name().namespace;
        let refused = refused::fetch_causes(self.client, &namespace, selectors).await;
        // The genesis of a restored chain is taken from the validators.
        let with_genesis = false;
        let probes = pods
            .iter()
            .map(async |(ordinal, pod)| (*ordinal, self.prober.probe(pod, with_genesis).await));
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
        // Without a chain, nothing can have been lost and restored.
        if cluster.status.as_ref().is_none_or(|status| status.chain_id.is_none()) {
            return Ok(());
        }
        let name = cluster.cluster_name();
        let claims = cluster.spec.validators.iter().map(|validator| name.claim(&validator.name));
        let claims = claims.map(|claim| (Kind::PersistentVolumeClaim, claim));
        for (kind, object) in claims.chain([(Kind::ConfigMap, name.genesis())]) {
            if objects.contains_key(&(kind, object.clone())) {
                continue;
            }
            let watched = WatchedKind::Owned(kind);
            let resource = api_resource(watched);
            let api: Api<DynamicObject> =
                Api::namespaced_with(self.client.clone(), &name.namespace, &resource);
            if let Some(restored) = api.get_opt(&object).await? {
                let mut value = as_value(watched, restored);
                trim(watched, &mut value);
                objects.insert((kind, object), value);
            }
        }
        Ok(())
    }

    async fn probe_validators(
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

    /// Reads the document of `bootstrap.genesisRef`. It is not watched, because it has no label of the operator.
    async fn fetch_agreed_genesis(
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

/// Returns the name of the pod's validator, and the pod.
fn parse_validator_pod(value: Value) -> Option<(String, Pod)> {
    let pod: Pod = serde_json::from_value(value).ok()?;
    let validator = pod.metadata.labels.as_ref()?.get(LABEL_VALIDATOR)?.clone();
    Some((validator, pod))
}
