//! The cache of objects that the watches fill, by cluster. It always lags behind the API server. It
//! therefore stores how far each watch has come, so that a pass can wait until it sees what the
//! previous pass wrote.
//!
//! A watch first *lists* all objects of its kind, and then follows their changes. How far it has come is a *resource
//! version*: a number that the API server gives to each write, and that grows.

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
    /// Pods of validators and observers.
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

/// A watch of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Watch {
    pub(super) watched: WatchedKind,
    /// `None` for all namespaces.
    pub(super) namespace: Option<String>,
}

/// An object of a cluster, without the fields that the operator does not use.
pub(super) struct WatchedObject {
    pub(super) watched: WatchedKind,
    pub(super) name: String,
    pub(super) value: Value,
}

/// What identifies an object in the whole Kubernetes cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ObjectKey {
    watched: WatchedKind,
    namespace: String,
    name: String,
}

impl ObjectKey {
    fn new(watch: &Watch, namespace: &str, name: &str) -> Self {
        Self { watched: watch.watched, namespace: namespace.to_owned(), name: name.to_owned() }
    }
}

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
    /// The objects of each cluster, by kind and name.
    objects: HashMap<ClusterName, BTreeMap<(WatchedKind, String), CachedObject>>,
    /// The cluster of each object. Its label may change.
    cluster_of: HashMap<ObjectKey, ClusterName>,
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
    returned: HashSet<ObjectKey>,
    version: u64,
}

/// The clusters and their objects, as the watches last returned them.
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
    pub(crate) fn undecodable_count(&self) -> usize {
        self.lock().undecodable.len()
    }

    /// The objects of a cluster, as JSON.
    pub(super) fn objects(&self, name: &ClusterName) -> Vec<WatchedObject> {
        // The objects are copied, so that they are parsed without the lock.
        let cached = self.lock().objects.get(name).cloned().unwrap_or_default();
        let mut objects = Vec::new();
        for ((watched, name), object) in cached {
            // `put` has made the body from a JSON value, so it can be parsed.
            if let Ok(value) = serde_json::from_str(&object.body) {
                objects.push(WatchedObject { watched, name, value });
            }
        }
        objects
    }

    /// The pods of a cluster, as JSON.
    pub(super) fn pods(&self, name: &ClusterName) -> Vec<Value> {
        let state = self.lock();
        // The map is sorted by kind and then by name, so this range has exactly the pods.
        let pod_keys =
            (WatchedKind::Pod, String::new())..=(WatchedKind::Pod, char::MAX.to_string());
        let objects = state.objects.get(name).into_iter();
        let pods = objects.flat_map(|objects| objects.range(pod_keys.clone()));
        pods.filter_map(|(_, cached)| serde_json::from_str(&cached.body).ok()).collect()
    }

    /// The number of clusters.
    pub(crate) fn cluster_count(&self) -> usize {
        self.lock().clusters.len()
    }

    /// A hash of everything in the cache that belongs to a cluster.
    pub(super) fn fingerprint(&self, name: &ClusterName) -> u64 {
        let state = self.lock();
        let mut hasher = DefaultHasher::new();
        let cluster = state.clusters.get(name);
        cluster.map(|cluster| &cluster.metadata.resource_version).hash(&mut hasher);
        for (key, cached) in state.objects.get(name).into_iter().flatten() {
            (key, &cached.uid, &cached.body).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Returns when the cache has all of these writes. Needs a timeout: if an object is deleted while
    /// its watch is broken, the new list lacks it, and the watch may never reach the write's version.
    pub(crate) fn wait_for_writes<'a>(
        &'a self,
        cluster: &'a ClusterName,
        written: &'a [WrittenObject],
    ) -> impl Future<Output = ()> + Send + 'a {
        self.wait_until(move |state| written.iter().all(|written| state.has_seen(cluster, written)))
    }

    /// Returns when the first lists of these watches are complete.
    pub(super) fn wait_for_lists<'a>(
        &'a self,
        watches: &'a [Watch],
    ) -> impl Future<Output = ()> + Send + 'a {
        self.wait_until(move |state| watches.iter().all(|watch| state.reached.contains_key(watch)))
    }

    async fn wait_until(&self, holds: impl Fn(&CacheState) -> bool + Send) {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            // The waiter is registered before the check, so that no change in between is missed.
            changed.as_mut().enable();
            if holds(&self.lock()) {
                return;
            }
            changed.await;
        }
    }

    /// Notes that a watch lists all its objects again.
    pub(super) fn begin_list(&self, watch: &Watch) {
        self.lock().listing.insert(watch.clone(), ListInProgress::default());
    }

    /// Removes the objects that a complete list did not return. Returns the affected
    /// clusters.
    pub(super) fn end_list(&self, watch: &Watch) -> BTreeSet<ClusterName> {
        let mut state = self.lock();
        let ListInProgress { returned, version } = state.listing.remove(watch).unwrap_or_default();
        let mut affected = BTreeSet::new();
        for key in state.keys_covered_by(watch) {
            if !returned.contains(&key) {
                affected.extend(state.remove(key));
            }
        }
        let reached = state.reached.entry(watch.clone()).or_default();
        *reached = (*reached).max(version);
        drop(state);
        self.changed.notify_waiters();
        affected
    }

    /// Removes the objects of a kind that was uninstalled. Returns the affected clusters.
    pub(super) fn close(&self, watch: &Watch) -> BTreeSet<ClusterName> {
        // An empty list removes every object of the watch.
        self.begin_list(watch);
        let affected = self.end_list(watch);
        self.lock().reached.remove(watch);
        affected
    }

    /// Stores a cluster that was created, changed or listed. Returns whether it has to be reconciled.
    pub(super) fn put_cluster(&self, watch: &Watch, cluster: BlockchainCluster) -> bool {
        let name = cluster.cluster_name();
        let mut state = self.lock();
        state.record_event(
            watch,
            &name.namespace,
            &name.name,
            cluster.meta().resource_version.as_ref(),
        );
        state.undecodable.remove(&name);
        let affected = state.clusters.get(&name).is_none_or(|before| needs_pass(before, &cluster));
        state.clusters.insert(name, Arc::new(cluster));
        drop(state);
        self.changed.notify_waiters();
        affected
    }

    /// Notes a cluster that cannot be decoded. It is not reconciled.
    pub(super) fn put_undecodable(&self, watch: &Watch, name: ClusterName) {
        let mut state = self.lock();
        state.record_event(watch, &name.namespace, &name.name, None);
        state.clusters.remove(&name);
        state.undecodable.insert(name);
    }

    /// Stores an object that was created, changed or listed. Returns the clusters to reconcile.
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
        trim(watch.watched, &mut object);
        let cached = CachedObject { uid, body: object.to_string().into() };
        let mut state = self.lock();
        state.record_event(watch, &namespace, &name, Some(&version));
        let affected =
            state.insert(ObjectKey { watched: watch.watched, namespace, name }, cluster, cached);
        drop(state);
        self.changed.notify_waiters();
        affected
    }

    /// Removes an object or a cluster that was deleted. Returns the cluster to reconcile.
    pub(super) fn delete(
        &self,
        watch: &Watch,
        namespace: &str,
        name: &str,
        version: Option<&String>,
    ) -> Option<ClusterName> {
        let mut state = self.lock();
        state.record_event(watch, namespace, name, version);
        let affected = state.remove(ObjectKey::new(watch, namespace, name));
        drop(state);
        self.changed.notify_waiters();
        affected
    }
}

impl CacheState {
    /// Advances a watch, or its list in progress, to the resource version of an event.
    fn record_event(
        &mut self,
        watch: &Watch,
        namespace: &str,
        name: &str,
        version: Option<&String>,
    ) {
        // A missing version counts as 0, which leaves the watch where it is.
        let version = version.and_then(|version| version.parse().ok()).unwrap_or_default();
        if let Some(listing) = self.listing.get_mut(watch) {
            listing.returned.insert(ObjectKey::new(watch, namespace, name));
            listing.version = listing.version.max(version);
        } else if let Some(reached) = self.reached.get_mut(watch) {
            *reached = (*reached).max(version);
        }
    }

    /// Stores an object under the cluster that its label names now. Returns the clusters whose objects changed.
    fn insert(
        &mut self,
        key: ObjectKey,
        cluster: Option<ClusterName>,
        object: CachedObject,
    ) -> BTreeSet<ClusterName> {
        let mut affected = BTreeSet::new();
        if let Some(previous_cluster) = self.cluster_of.get(&key).cloned()
            && Some(&previous_cluster) != cluster.as_ref()
        {
            self.remove_from_cluster(&key, &previous_cluster);
            affected.insert(previous_cluster);
        }
        let Some(cluster) = cluster else { return affected };
        let objects = self.objects.entry(cluster.clone()).or_default();
        let previous = objects.insert((key.watched, key.name.clone()), object.clone());
        self.cluster_of.insert(key, cluster.clone());
        if previous.is_none_or(|previous| previous.body != object.body) {
            affected.insert(cluster);
        }
        affected
    }

    /// Removes an object or a cluster. Returns the cluster that is affected.
    fn remove(&mut self, key: ObjectKey) -> Option<ClusterName> {
        if key.watched == WatchedKind::Cluster {
            let name = ClusterName { namespace: key.namespace, name: key.name };
            self.undecodable.remove(&name);
            self.clusters.remove(&name)?;
            return Some(name);
        }
        let cluster = self.cluster_of.get(&key).cloned()?;
        self.remove_from_cluster(&key, &cluster);
        Some(cluster)
    }

    fn remove_from_cluster(&mut self, key: &ObjectKey, cluster: &ClusterName) {
        self.cluster_of.remove(key);
        if let Some(objects) = self.objects.get_mut(cluster) {
            objects.remove(&(key.watched, key.name.clone()));
            if objects.is_empty() {
                self.objects.remove(cluster);
            }
        }
    }

    /// The cached objects that a list of this watch has to return if they still exist.
    fn keys_covered_by(&self, watch: &Watch) -> Vec<ObjectKey> {
        let is_in_scope =
            |namespace: &str| watch.namespace.as_deref().is_none_or(|scope| scope == namespace);
        if watch.watched == WatchedKind::Cluster {
            let clusters = self.clusters.keys().chain(&self.undecodable);
            return clusters
                .filter(|cluster| is_in_scope(&cluster.namespace))
                .map(|cluster| ObjectKey::new(watch, &cluster.namespace, &cluster.name))
                .collect();
        }
        let keys = self.cluster_of.keys();
        keys.filter(|key| key.watched == watch.watched && is_in_scope(&key.namespace))
            .cloned()
            .collect()
    }

    fn has_seen(&self, cluster: &ClusterName, written: &WrittenObject) -> bool {
        match &written.mark {
            SyncMark::Version(version) => {
                let watched = written.watched;
                let global = Watch { watched, namespace: None };
                let namespaced = Watch { watched, namespace: Some(cluster.namespace.clone()) };
                let reached = self.reached.get(&global).or_else(|| self.reached.get(&namespaced));
                reached.is_some_and(|reached| reached >= version)
            }
            SyncMark::Deleted(uid) => {
                let objects = self.objects.get(cluster);
                let cached = objects
                    .and_then(|objects| objects.get(&(written.watched, written.name.clone())));
                cached.is_none_or(|cached| cached.uid != *uid)
            }
        }
    }
}

/// Whether a cluster changed in a way that needs a pass. The status does not, because passes write
/// it.
fn needs_pass(before: &BlockchainCluster, after: &BlockchainCluster) -> bool {
    let before = before.meta();
    let after = after.meta();
    before.uid != after.uid
        || before.generation != after.generation
        || before.annotations != after.annotations
        || before.deletion_timestamp != after.deletion_timestamp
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
        let watch = Watch { watched: WatchedKind::Owned(Kind::Service), namespace: None };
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
        let clusters = Watch { watched: WatchedKind::Cluster, namespace: None };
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
        assert_eq!(left.iter().map(|object| object.name.as_str()).collect::<Vec<_>>(), ["b"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pass_waits_for_the_writes_of_the_previous_one() {
        let (cache, watch) = listed();
        let second = std::time::Duration::from_secs(1);
        let seen = async |version| {
            tokio::time::timeout(second, cache.wait_for_writes(&demo(), &written(version)))
                .await
                .is_ok()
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
