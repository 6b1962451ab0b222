//! The cache of objects that the watches fill, by cluster. It always lags behind the API server. It
//! therefore stores how far each watch has come, so that a pass can wait until it sees what the
//! previous pass wrote.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    future::Future,
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use kube::Resource;
use serde_json::Value;
use tokio::sync::Notify;

use super::trim::trim;
use crate::{
    crd::BlockchainCluster,
    manifest::{Kind, KindNames},
    names::{ClusterName, LABEL_CLUSTER},
};

/// A kind of object that is watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum WatchedKind {
    /// The custom resource.
    Cluster,
    /// Pods of validators.
    Pod,
    /// An object that the operator writes.
    Owned(Kind),
}

impl WatchedKind {
    pub(crate) const fn names(self) -> KindNames {
        match self {
            Self::Cluster => {
                KindNames::new("cairndb.io/v1alpha1", "BlockchainCluster", "blockchainclusters")
            }
            Self::Pod => KindNames::new("v1", "Pod", "pods"),
            Self::Owned(kind) => kind.names(),
        }
    }
}

/// A watch of one kind, in one namespace or in all.
pub(super) type Watch = (WatchedKind, Option<String>);

/// An object that a pass wrote, and that the next pass has to see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrittenObject {
    pub(crate) watched: WatchedKind,
    pub(crate) name: String,
    pub(crate) mark: SyncMark,
}

/// How the next pass recognises that the cache has the write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SyncMark {
    /// The watch has reached this resource version.
    Version(u64),
    /// The object with this uid is deleted.
    Deleted(String),
}

/// An object as JSON text, with only the fields that are needed.
#[derive(Clone, Debug)]
struct CachedObject {
    uid: String,
    body: Box<str>,
}

#[derive(Default)]
struct CacheState {
    clusters: HashMap<ClusterName, Arc<BlockchainCluster>>,
    objects: HashMap<ClusterName, BTreeMap<(WatchedKind, String), CachedObject>>,
    /// The cluster of each object. Its label may change.
    cluster_of: HashMap<(WatchedKind, String, String), ClusterName>,
    /// The resource version that each watch has reached. Missing until its first list is complete.
    reached: HashMap<Watch, u64>,
    /// Lists that are in progress.
    listing: HashMap<Watch, ListInProgress>,
    /// Clusters that could not be decoded.
    undecodable: BTreeSet<ClusterName>,
}

/// What a list has returned so far. Objects are only removed from the cache when it is complete.
#[derive(Default)]
struct ListInProgress {
    returned: HashSet<(String, String)>,
    version: u64,
}

/// The cache.
#[derive(Default)]
pub(crate) struct Cache {
    state: Mutex<CacheState>,
    changed: Notify,
}

impl Cache {
    fn lock(&self) -> MutexGuard<'_, CacheState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A cluster, as the watch returned it.
    #[must_use]
    pub(crate) fn cluster(&self, name: &ClusterName) -> Option<Arc<BlockchainCluster>> {
        self.lock().clusters.get(name).cloned()
    }

    /// All clusters.
    #[must_use]
    pub(crate) fn clusters(&self) -> Vec<Arc<BlockchainCluster>> {
        self.lock().clusters.values().cloned().collect()
    }

    /// The number of clusters that could not be decoded.
    #[must_use]
    pub(crate) fn undecodable(&self) -> usize {
        self.lock().undecodable.len()
    }

    /// The objects of a cluster, as JSON.
    pub(super) fn objects(&self, name: &ClusterName) -> Vec<(WatchedKind, String, Value)> {
        let kept = self.lock().objects.get(name).cloned().unwrap_or_default();
        let parse = |((watched, name), kept): ((WatchedKind, String), CachedObject)| {
            Some((watched, name, serde_json::from_str(&kept.body).ok()?))
        };
        kept.into_iter().filter_map(parse).collect()
    }

    /// The pods of a cluster, as JSON.
    pub(super) fn pods(&self, name: &ClusterName) -> Vec<Value> {
        let state = self.lock();
        let of_pods = (WatchedKind::Pod, String::new())..=(WatchedKind::Pod, char::MAX.to_string());
        let objects = state.objects.get(name).into_iter();
        let pods = objects.flat_map(|objects| objects.range(of_pods.clone()));
        pods.filter_map(|(_, kept)| serde_json::from_str(&kept.body).ok()).collect()
    }

    /// The number of clusters.
    pub(crate) fn count(&self) -> usize {
        self.lock().clusters.len()
    }

    /// A hash of everything in the cache that belongs to a cluster.
    pub(super) fn fingerprint(&self, name: &ClusterName) -> u64 {
        let state = self.lock();
        let mut hasher = DefaultHasher::new();
        let cluster = state.clusters.get(name);
        cluster.map(|cluster| &cluster.metadata.resource_version).hash(&mut hasher);
        for (place, kept) in state.objects.get(name).into_iter().flatten() {
            (place, &kept.uid, &kept.body).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Returns when the cache has all of these writes. Needs a timeout: an object that was deleted
    /// before it was listed never appears.
    pub(crate) fn has_seen<'a>(
        &'a self,
        cluster: &'a ClusterName,
        written: &'a [WrittenObject],
    ) -> impl Future<Output = ()> + Send + 'a {
        self.wait_until(move |state| written.iter().all(|written| state.has_seen(cluster, written)))
    }

    /// Returns when the first lists of these watches are complete.
    pub(super) fn has_listed<'a>(
        &'a self,
        watches: &'a [Watch],
    ) -> impl Future<Output = ()> + Send + 'a {
        self.wait_until(move |state| watches.iter().all(|watch| state.reached.contains_key(watch)))
    }

    async fn wait_until(&self, holds: impl Fn(&CacheState) -> bool + Send) {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            // Registered before the check, so that no change in between is missed.
            changed.as_mut().enable();
            if holds(&self.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// A list begins.
    pub(super) fn begin_list(&self, watch: &Watch) {
        self.lock().listing.insert(watch.clone(), ListInProgress::default());
    }

    /// A list is complete: objects that it did not return are deleted. Returns the affected
    /// clusters.
    pub(super) fn end_list(&self, watch: &Watch) -> BTreeSet<ClusterName> {
        let mut state = self.lock();
        let ListInProgress { returned, version } = state.listing.remove(watch).unwrap_or_default();
        let gone = state.of(watch).into_iter().filter(|at| !returned.contains(at));
        let gone: Vec<_> = gone.collect();
        let affected = gone.iter().filter_map(|at| state.remove(watch.0, at)).collect();
        let reached = state.reached.entry(watch.clone()).or_default();
        *reached = (*reached).max(version);
        drop(state);
        self.changed.notify_waiters();
        affected
    }

    /// The kind was uninstalled: its objects are removed. Returns the affected clusters.
    pub(super) fn close(&self, watch: &Watch) -> BTreeSet<ClusterName> {
        self.begin_list(watch);
        let affected = self.end_list(watch);
        self.lock().reached.remove(watch);
        affected
    }

    /// A cluster was created, changed or listed. Returns whether it has to be reconciled.
    pub(super) fn put_cluster(&self, watch: &Watch, cluster: BlockchainCluster) -> bool {
        let name = cluster.cluster_name();
        let mut state = self.lock();
        state.record(watch, &name.namespace, &name.name, cluster.meta().resource_version.as_ref());
        state.undecodable.remove(&name);
        let affected = state.clusters.get(&name).is_none_or(|before| needs_pass(before, &cluster));
        state.clusters.insert(name, Arc::new(cluster));
        drop(state);
        self.changed.notify_waiters();
        affected
    }

    /// A cluster that cannot be decoded is not reconciled.
    pub(super) fn put_undecodable(&self, watch: &Watch, name: ClusterName) {
        let mut state = self.lock();
        state.record(watch, &name.namespace, &name.name, None);
        state.clusters.remove(&name);
        state.undecodable.insert(name);
    }

    /// An object was created, changed or listed. Returns the clusters to reconcile.
    pub(super) fn put(&self, watch: &Watch, mut object: Value) -> BTreeSet<ClusterName> {
        let metadata = &object["metadata"];
        let text = |field: &str| metadata[field].as_str().unwrap_or_default().to_owned();
        let namespace = text("namespace");
        let name = text("name");
        let uid = text("uid");
        let version = text("resourceVersion");
        let cluster = metadata["labels"][LABEL_CLUSTER]
            .as_str()
            .map(|cluster| ClusterName { namespace: namespace.clone(), name: cluster.to_owned() });
        trim(watch.0, &mut object);
        let kept = CachedObject { uid, body: object.to_string().into() };
        let mut state = self.lock();
        state.record(watch, &namespace, &name, Some(&version));
        let affected = state.insert(watch.0, (namespace, name), cluster, kept);
        drop(state);
        self.changed.notify_waiters();
        affected
    }

    /// An object or a cluster was deleted. Returns the cluster to reconcile.
    pub(super) fn delete(
        &self,
        watch: &Watch,
        namespace: &str,
        name: &str,
        version: Option<&String>,
    ) -> Option<ClusterName> {
        let mut state = self.lock();
        state.record(watch, namespace, name, version);
        let affected = state.remove(watch.0, &(namespace.into(), name.into()));
        drop(state);
        self.changed.notify_waiters();
        affected
    }
}

impl CacheState {
    fn record(&mut self, watch: &Watch, namespace: &str, name: &str, version: Option<&String>) {
        let version = version.and_then(|version| version.parse().ok()).unwrap_or_default();
        if let Some(listing) = self.listing.get_mut(watch) {
            listing.returned.insert((namespace.into(), name.into()));
            listing.version = listing.version.max(version);
        } else if let Some(reached) = self.reached.get_mut(watch) {
            *reached = (*reached).max(version);
        }
    }

    fn insert(
        &mut self,
        watched: WatchedKind,
        (namespace, name): (String, String),
        cluster: Option<ClusterName>,
        kept: CachedObject,
    ) -> BTreeSet<ClusterName> {
        let mut affected = BTreeSet::new();
        let at = (watched, namespace, name.clone());
        if let Some(before) = self.cluster_of.get(&at).cloned()
            && Some(&before) != cluster.as_ref()
        {
            self.remove_from(&at, &before);
            affected.insert(before);
        }
        let Some(cluster) = cluster else { return affected };
        self.cluster_of.insert(at, cluster.clone());
        let objects = self.objects.entry(cluster.clone()).or_default();
        let before = objects.insert((watched, name), kept.clone());
        if before.is_none_or(|before| before.body != kept.body) {
            affected.insert(cluster);
        }
        affected
    }

    fn remove(&mut self, watched: WatchedKind, at: &(String, String)) -> Option<ClusterName> {
        let (namespace, name) = at.clone();
        if watched == WatchedKind::Cluster {
            let name = ClusterName { namespace, name };
            self.undecodable.remove(&name);
            return self.clusters.remove(&name).map(|_| name);
        }
        let at = (watched, namespace, name);
        let cluster = self.cluster_of.get(&at).cloned()?;
        self.remove_from(&at, &cluster);
        Some(cluster)
    }

    fn remove_from(&mut self, at: &(WatchedKind, String, String), cluster: &ClusterName) {
        self.cluster_of.remove(at);
        if let Some(objects) = self.objects.get_mut(cluster) {
            objects.remove(&(at.0, at.2.clone()));
            if objects.is_empty() {
                self.objects.remove(cluster);
            }
        }
    }

    /// The objects in the cache that a watch covers.
    fn of(&self, (watched, namespace): &Watch) -> Vec<(String, String)> {
        let within = |n: &String| namespace.as_ref().is_none_or(|namespace| namespace == n);
        if *watched == WatchedKind::Cluster {
            let names = self.clusters.keys().chain(&self.undecodable);
            let names = names.filter(|name| within(&name.namespace));
            return names.map(|name| (name.namespace.clone(), name.name.clone())).collect();
        }
        let cluster_of = self.cluster_of.keys().filter(|(w, n, _)| w == watched && within(n));
        cluster_of.map(|(_, namespace, name)| (namespace.clone(), name.clone())).collect()
    }

    fn has_seen(&self, cluster: &ClusterName, written: &WrittenObject) -> bool {
        match &written.mark {
            SyncMark::Version(version) => {
                let all = (written.watched, None);
                let one = (written.watched, Some(cluster.namespace.clone()));
                let reached = self.reached.get(&all).or_else(|| self.reached.get(&one));
                reached.is_some_and(|reached| reached >= version)
            }
            SyncMark::Deleted(uid) => {
                let objects = self.objects.get(cluster);
                let kept = objects.and_then(|o| o.get(&(written.watched, written.name.clone())));
                kept.is_none_or(|kept| kept.uid != *uid)
            }
        }
    }
}

/// Whether a cluster changed in a way that needs a pass. The status does not, because passes write
/// it.
fn needs_pass(before: &BlockchainCluster, after: &BlockchainCluster) -> bool {
    let what = |cluster: &BlockchainCluster| {
        let meta = cluster.meta();
        (
            meta.uid.clone(),
            meta.generation,
            meta.annotations.clone(),
            meta.deletion_timestamp.clone(),
        )
    };
    what(before) != what(after)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn service(name: &str, version: u64, port: u16) -> Value {
        json!({
            "metadata": {
                "namespace": "test", "name": name, "uid": name, "resourceVersion": version.to_string(),
                "labels": {LABEL_CLUSTER: "demo"},
            },
            "spec": {"ports": [{"port": port}]},
            "status": {"conditions": [version]},
        })
    }

    fn demo() -> ClusterName {
        ClusterName { namespace: "test".into(), name: "demo".into() }
    }

    fn written(version: u64) -> [WrittenObject; 1] {
        let watched = WatchedKind::Owned(Kind::Service);
        [WrittenObject { watched, name: "a".into(), mark: SyncMark::Version(version) }]
    }

    /// A cache with the complete list of `a` and `b`.
    fn listed() -> (Cache, Watch) {
        let cache = Cache::default();
        let watch = (WatchedKind::Owned(Kind::Service), None);
        cache.begin_list(&watch);
        cache.put(&watch, service("a", 5, 1));
        cache.put(&watch, service("b", 7, 1));
        cache.end_list(&watch);
        (cache, watch)
    }

    #[test]
    fn only_changes_of_used_fields_cause_a_pass() {
        let (cache, watch) = listed();
        let look = || cache.fingerprint(&demo());
        let listed = look();
        assert!(
            cache.put(&watch, service("a", 8, 1)).is_empty(),
            "only its version and status changed"
        );
        assert_eq!(look(), listed);
        assert_eq!(cache.put(&watch, service("a", 9, 2)), BTreeSet::from([demo()]));
        let changed = look();
        assert_eq!(cache.delete(&watch, "test", "a", None), Some(demo()));
        let gone = look();
        assert_eq!(cache.delete(&watch, "test", "a", None), None);
        assert_eq!(look(), gone);
        let clusters = (WatchedKind::Cluster, None);
        let cluster = json!({"apiVersion": "cairndb.io/v1alpha1", "kind": "BlockchainCluster",
            "metadata": {"namespace": "test", "name": "demo", "resourceVersion": "10"},
            "spec": {"validators": []}});
        cache.put_cluster(&clusters, serde_json::from_value(cluster).unwrap());
        assert_eq!(BTreeSet::from([listed, changed, gone, look()]).len(), 4);
    }

    #[test]
    fn objects_missing_in_a_list_are_removed_when_it_ends() {
        let (cache, watch) = listed();
        cache.begin_list(&watch);
        cache.put(&watch, service("b", 7, 1));
        assert_eq!(cache.objects(&demo()).len(), 2);
        assert_eq!(cache.end_list(&watch), BTreeSet::from([demo()]));
        let left = cache.objects(&demo());
        assert_eq!(left.iter().map(|(_, name, _)| name.as_str()).collect::<Vec<_>>(), ["b"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pass_waits_for_the_writes_of_the_previous_one() {
        let (cache, watch) = listed();
        let second = std::time::Duration::from_secs(1);
        let seen = async |version| {
            tokio::time::timeout(second, cache.has_seen(&demo(), &written(version))).await.is_ok()
        };
        assert!(seen(7).await, "the list has reached this version");
        assert!(!seen(8).await);
        cache.begin_list(&watch);
        cache.put(&watch, service("a", 9, 1));
        assert!(!seen(8).await, "a list in progress may still return older objects");
        cache.end_list(&watch);
        assert!(seen(9).await);
    }

    #[test]
    fn an_object_that_moves_to_another_cluster_causes_passes_over_both() {
        let (cache, watch) = listed();
        let mut moved = service("a", 8, 1);
        moved["metadata"]["labels"][LABEL_CLUSTER] = json!("other");
        let other = ClusterName { name: "other".into(), ..demo() };
        assert_eq!(cache.put(&watch, moved), BTreeSet::from([demo(), other.clone()]));
        assert_eq!(cache.objects(&other).len(), 1);
        assert_eq!(cache.objects(&demo()).len(), 1);
    }
}
