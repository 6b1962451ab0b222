//! What the controllers of backups, shards and components share. Each reconciles one namespace at a time, after a
//! change there and at an interval.

use std::{collections::BTreeSet, time::Duration};

use futures_util::{
    FutureExt, StreamExt,
    stream::{BoxStream, SelectAll},
};
use kube::{
    Api, Client, ResourceExt,
    api::{DynamicObject, ListParams},
    core::ApiResource,
    runtime::{WatchStreamExt, watcher},
};
use tokio::time::{Interval, MissedTickBehavior};
use tracing::warn;

use super::Settings;
use crate::metrics::Metrics;

/// How often the API server is asked whether it serves a kind.
const CRD_INTERVAL: Duration = Duration::from_secs(15);

/// Watches of some kinds in the operator's namespaces.
pub(super) struct NamespaceChanges {
    changes: SelectAll<BoxStream<'static, watcher::Result<DynamicObject>>>,
    ticks: Interval,
}

impl NamespaceChanges {
    /// Waits until the first kind can be listed, and then watches each kind with its label selector.
    pub(super) async fn watch(
        client: &Client,
        settings: &Settings,
        kinds: &[(ApiResource, Option<String>)],
    ) -> Self {
        let scopes: Vec<_> = match settings.namespaces.as_slice() {
            [] => vec![None],
            namespaces => namespaces.iter().cloned().map(Some).collect(),
        };
        wait_for_crd(client, &kinds[0].0, &scopes).await;
        let mut changes = SelectAll::new();
        for scope in &scopes {
            for (resource, selector) in kinds {
                let config =
                    watcher::Config { label_selector: selector.clone(), ..Default::default() };
                let watch = watcher(api(client, resource, scope.as_deref()), config);
                changes.push(watch.default_backoff().touched_objects().boxed());
            }
        }
        let mut ticks = tokio::time::interval(settings.interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { changes, ticks }
    }

    /// Runs `pass` over each namespace that is due, until it is dropped. A namespace is due again at each interval
    /// while its pass fails or returns true. `subject` is for the log.
    pub(super) async fn run<Pass>(
        mut self,
        metrics: &Metrics,
        subject: &str,
        pass: impl Fn(String) -> Pass,
    ) where
        Pass: Future<Output = Result<bool, kube::Error>>,
    {
        let mut in_use = BTreeSet::new();
        loop {
            for namespace in self.due(in_use.clone()).await {
                let is_due_again = pass(namespace.clone()).await.unwrap_or_else(|error| {
                    warn!(namespace, subject, %error, "the pass over a namespace failed");
                    metrics.errors.with_label_values(&["trouble"]).inc();
                    true
                });
                if is_due_again {
                    in_use.insert(namespace);
                } else {
                    in_use.remove(&namespace);
                }
            }
        }
    }

    /// Waits for the namespaces that have changed. At each interval it returns those that are `in_use`.
    pub(super) async fn due(&mut self, in_use: BTreeSet<String>) -> BTreeSet<String> {
        let mut next = tokio::select! {
            change = self.changes.next() => change,
            _ = self.ticks.tick() => return in_use,
        };
        let mut due = BTreeSet::new();
        while let Some(change) = next {
            match change {
                Ok(object) => due.extend(object.namespace()),
                Err(error) => {
                    warn!(%error, "a watch of backups, shards or components failed: it is begun again")
                }
            }
            next = self.changes.next().now_or_never().flatten();
        }
        due
    }
}

/// The objects of a kind in a namespace, or in all.
pub(super) fn api(
    client: &Client,
    resource: &ApiResource,
    namespace: Option<&str>,
) -> Api<DynamicObject> {
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
        None => Api::all_with(client.clone(), resource),
    }
}

/// One scope suffices, because the namespace of another may have been deleted.
async fn wait_for_crd(client: &Client, resource: &ApiResource, scopes: &[Option<String>]) {
    let mut is_logged = false;
    for scope in scopes.iter().cycle() {
        let api = api(client, resource, scope.as_deref());
        let Err(error) = api.list(&ListParams::default().limit(1)).await else { return };
        if !is_logged {
            is_logged = true;
            warn!(kind = resource.kind, %error, "this kind is not managed: upgrade the charts cairn-crds and cairn-operator");
        }
        tokio::time::sleep(CRD_INTERVAL).await;
    }
}
