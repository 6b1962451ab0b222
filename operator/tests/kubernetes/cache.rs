//! Objects that a watch keeps current. Tests read them many times a second, and as many requests would take most
//! of the machine.

use std::{fmt::Debug, sync::Arc, time::Duration};

use futures_util::StreamExt;
use kube::{
    Api, Resource, ResourceExt,
    runtime::{WatchStreamExt, reflector, watcher},
};
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;

/// The pause after a watch has failed, because the API server is down.
const RETRY: Duration = Duration::from_millis(200);

pub(crate) struct Cache<K: Resource<DynamicType = ()> + 'static> {
    store: reflector::Store<K>,
    task: JoinHandle<()>,
}

impl<K> Cache<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync,
{
    pub(crate) fn start(api: Api<K>, selection: watcher::Config) -> Self {
        let (store, writer) = reflector::store();
        let watch = watcher(api, selection).reflect(writer).for_each(async |event| {
            if event.is_err() {
                tokio::time::sleep(RETRY).await;
            }
        });
        Self { store, task: tokio::spawn(watch) }
    }

    /// The objects by name; none before the first list has arrived.
    pub(crate) fn objects(&self) -> Vec<Arc<K>> {
        let mut objects = self.store.state();
        objects.sort_by_cached_key(|object| object.name_any());
        objects
    }
}

impl<K: Resource<DynamicType = ()>> Drop for Cache<K> {
    fn drop(&mut self) {
        self.task.abort();
    }
}
