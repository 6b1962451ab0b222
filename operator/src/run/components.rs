//! The controller of components. A pass reads one ledger's components from the API server, and carries out what
//! [`crate::components`] plans. A ledger without components costs no request.
//! Patches are built with `json!`, because they are not whole objects.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, Preconditions},
    core::ApiResource,
};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::{
    Settings,
    namespaces::{NamespaceChanges, api},
};
use crate::{
    clock,
    components::{
        ObservedComponents, Target, Write, gateway, has_components, kinds, secrets, tikv,
    },
    condition::Reason,
    crd::{BlockchainCluster, COMPONENT_FIELDS, ComponentState},
    manifest::{KindNames, annotated},
    metrics::Metrics,
    names::{ClusterName, LABEL_CLUSTER, LABEL_COMPONENT_OF, selector_text},
    observe::cache::Cache,
};

/// The field manager of the components' objects, and of their fields in the status.
const MANAGER: &str = "cairn-operator-components";
/// The pause between passes while a component is not ready. PD's answers change without an event.
const BUSY_INTERVAL: Duration = Duration::from_secs(3);

pub(super) struct ComponentController {
    pub(super) client: Client,
    pub(super) cache: Arc<Cache>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) settings: Settings,
}

impl ComponentController {
    /// Reconciles the components of all ledgers until it is dropped.
    pub(super) async fn run(self) {
        let labelled = |kind: KindNames| (kind.api_resource(), Some(LABEL_COMPONENT_OF.to_owned()));
        let kinds = [
            (ApiResource::erase::<BlockchainCluster>(&()), None),
            labelled(kinds::POD),
            labelled(kinds::CLAIM),
        ];
        let mut changes = NamespaceChanges::watch(&self.client, &self.settings, &kinds).await;
        let mut busy = BTreeSet::new();
        let mut next_busy_pass = tokio::time::Instant::now();
        loop {
            let in_use = self.ledgers().map(|ledger| ledger.namespace).collect();
            let due: Vec<_> = tokio::select! {
                namespaces = changes.due(in_use) => {
                    self.ledgers().filter(|ledger| namespaces.contains(&ledger.namespace)).collect()
                }
                () = tokio::time::sleep_until(next_busy_pass), if !busy.is_empty() => {
                    next_busy_pass = tokio::time::Instant::now() + BUSY_INTERVAL;
                    std::mem::take(&mut busy).into_iter().collect()
                }
            };
            let passes = stream::iter(due).map(|ledger| self.run_pass(ledger));
            let passes = passes.buffer_unordered(self.settings.concurrency.max(1));
            busy.extend(passes.collect::<Vec<_>>().await.into_iter().flatten());
        }
    }

    /// The ledgers that need a pass.
    fn ledgers(&self) -> impl Iterator<Item = ClusterName> {
        let clusters = self.cache.clusters().into_iter();
        clusters.filter(|cluster| has_components(cluster)).map(|cluster| cluster.cluster_name())
    }

    /// Returns the ledger if it is due again soon.
    async fn run_pass(&self, ledger: ClusterName) -> Option<ClusterName> {
        let pass =
            ComponentPass { client: &self.client, settings: &self.settings, ledger: &ledger };
        let is_settled = pass.run().await.unwrap_or_else(|error| {
            warn!(cluster = %ledger, %error, "the pass over components failed");
            self.metrics.errors.with_label_values(&["trouble"]).inc();
            false
        });
        (!is_settled).then_some(ledger)
    }
}

struct ComponentPass<'a> {
    client: &'a Client,
    settings: &'a Settings,
    ledger: &'a ClusterName,
}

impl ComponentPass<'_> {
    /// Returns whether nothing is left to do.
    async fn run(&self) -> Result<bool, kube::Error> {
        let cluster = self.clusters().get_opt(&self.ledger.name).await?;
        let Some(cluster) = cluster.filter(|cluster| cluster.metadata.deletion_timestamp.is_none())
        else {
            return Ok(true);
        };
        let observed = self.observe(&cluster).await?;
        let secrets = secrets::plan(&observed);
        let tikv = tikv::plan(&observed);
        let gateway = gateway::plan(&observed);
        let plans = [
            (secrets.writes, json!(secrets.status)),
            (tikv.writes, json!(tikv.status)),
            (gateway.writes, json!(gateway.status)),
        ];
        let mut is_settled = true;
        let mut statuses = json!({});
        for (field, (writes, mut status)) in COMPONENT_FIELDS.into_iter().zip(plans) {
            if !cluster.spec.paused
                && let Some(refused) = self.carry_out(&observed, &writes).await?
            {
                status["state"] = json!(refused);
            }
            if !status.is_null() {
                is_settled &= status["state"]["ready"] == true;
                status["state"]["observedGeneration"] = cluster.metadata.generation.into();
                statuses[field] = status;
            }
        }
        self.publish(&cluster, statuses).await?;
        Ok(is_settled || cluster.spec.paused || cluster.spec.suspend)
    }

    async fn observe<'a>(
        &'a self,
        cluster: &'a BlockchainCluster,
    ) -> Result<ObservedComponents<'a>, kube::Error> {
        let mut observed = ObservedComponents {
            now: clock::now(),
            cluster,
            objects: vec![],
            node_objects: vec![],
            has_pod_monitors: true,
            own_image: &self.settings.own_image,
            default_image: &self.settings.default_image,
            pod_defaults: &self.settings.pod_defaults,
        };
        let labelled =
            |label| ListParams::default().labels(&format!("{label}={}", self.ledger.name));
        for kind in kinds::ALL {
            match self.list(kind, &labelled(LABEL_COMPONENT_OF)).await {
                Ok(objects) => observed.objects.extend(objects),
                Err(kube::Error::Api(answer))
                    if answer.code == 404 && kind.kind == kinds::POD_MONITOR.kind =>
                {
                    observed.has_pod_monitors = false;
                }
                // An earlier chart of the operator lacks a permission. A write of that kind then says so.
                Err(kube::Error::Api(answer)) if answer.code == 403 && !is_released_kind(kind) => {}
                Err(error) => return Err(error),
            }
        }
        if gateway::is_wanted(cluster) {
            let shared = selector_text(&gateway::shared_labels(self.ledger));
            let of_chart = ListParams::default().labels(&format!("{shared},!{LABEL_COMPONENT_OF}"));
            for kind in [kinds::SERVICE, kinds::DEPLOYMENT] {
                observed.objects.extend(self.list(kind, &of_chart).await?);
            }
        }
        for kind in [kinds::CONFIG_MAP, kinds::CLAIM, kinds::POD] {
            observed.node_objects.extend(self.list(kind, &labelled(LABEL_CLUSTER)).await?);
        }
        Ok(observed)
    }

    /// Returns the first refusal of the API server. The other writes are sent nevertheless.
    async fn carry_out(
        &self,
        observed: &ObservedComponents<'_>,
        writes: &[Write],
    ) -> Result<Option<ComponentState>, kube::Error> {
        let mut refused = None;
        for write in writes {
            let Target { kind, name, .. } = match write {
                Write::Apply(object) => Target::of(object),
                Write::Patch { target, .. } | Write::Delete(target) => target.clone(),
            };
            let names = kinds::ALL.into_iter().find(|names| names.kind == kind);
            let names = names.expect("planners write only kinds that are observed");
            let is_new =
                matches!(write, Write::Apply(_)) && observed.object(names, &name).is_none();
            let sent = async {
                if is_new && self.is_taken(names, &name).await? {
                    return Ok(false);
                }
                self.send(names, write).await.map(|()| true)
            };
            match sent.await {
                Ok(true) => {
                    info!(cluster = %self.ledger, kind, name, "wrote an object of a component")
                }
                Ok(false) => {
                    let message = format!(
                        "the {kind} {name} exists, and is not this ledger's: remove it, or what has made it"
                    );
                    // Later objects may depend on it.
                    return Ok(Some(ComponentState::not_ready(Reason::NameConflict, message)));
                }
                Err(kube::Error::Api(answer)) if [400, 403, 422].contains(&answer.code) => {
                    let message = format!("the {kind} {name} is refused: {:.1000}", answer.message);
                    refused.get_or_insert(ComponentState::not_ready(Reason::ApplyRefused, message));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(refused)
    }

    /// Whether an object exists that is not one of this ledger's components.
    async fn is_taken(&self, kind: KindNames, name: &str) -> Result<bool, kube::Error> {
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        let objects = self.list(kind, &named).await?;
        Ok(objects
            .iter()
            .any(|object| object["metadata"]["labels"][LABEL_COMPONENT_OF] != *self.ledger.name))
    }

    async fn send(&self, kind: KindNames, write: &Write) -> Result<(), kube::Error> {
        let api = self.api(kind);
        match write {
            Write::Apply(object) => {
                let parameters = PatchParams::apply(MANAGER).force();
                api.patch(&Target::of(object).name, &parameters, &Patch::Apply(annotated(object)))
                    .await?;
            }
            Write::Patch { target, fields } => {
                let mut fields = fields.clone();
                fields["metadata"]["uid"] = target.uid.as_str().into();
                let parameters =
                    PatchParams { field_manager: Some(MANAGER.into()), ..PatchParams::default() };
                api.patch(&target.name, &parameters, &Patch::Merge(fields)).await?;
            }
            Write::Delete(target) => {
                let same = Preconditions { uid: Some(target.uid.clone()), resource_version: None };
                match api
                    .delete(&target.name, &DeleteParams::background().preconditions(same))
                    .await
                {
                    Err(kube::Error::Api(answer)) if answer.code == 404 => {}
                    deleted => drop(deleted?),
                }
            }
        }
        Ok(())
    }

    /// Writes the components' fields of the status, if they have changed.
    async fn publish(
        &self,
        cluster: &BlockchainCluster,
        statuses: Value,
    ) -> Result<(), kube::Error> {
        let before = json!(cluster.status);
        if COMPONENT_FIELDS.iter().all(|field| before[field] == statuses[field]) {
            return Ok(());
        }
        let patch = Patch::Apply(json!({
            "apiVersion": BlockchainCluster::api_version(&()), "kind": BlockchainCluster::kind(&()),
            "metadata": { "uid": cluster.uid() }, "status": statuses,
        }));
        let parameters = PatchParams::apply(MANAGER).force();
        self.clusters().patch_status(&self.ledger.name, &parameters, &patch).await.map(drop)
    }

    async fn list(
        &self,
        kind: KindNames,
        parameters: &ListParams,
    ) -> Result<Vec<Value>, kube::Error> {
        let with_kind = |object| {
            let mut object = json!(object);
            object["apiVersion"] = kind.api_version.into();
            object["kind"] = kind.kind.into();
            object
        };
        Ok(self.api(kind).list(parameters).await?.into_iter().map(with_kind).collect())
    }

    fn api(&self, kind: KindNames) -> Api<DynamicObject> {
        api(self.client, &kind.api_resource(), Some(&self.ledger.namespace))
    }

    fn clusters(&self) -> Api<BlockchainCluster> {
        Api::namespaced(self.client.clone(), &self.ledger.namespace)
    }
}

/// Whether every released chart lets the operator list this kind.
fn is_released_kind(kind: KindNames) -> bool {
    ![kinds::DEPLOYMENT.kind, kinds::ROLE_BINDING.kind].contains(&kind.kind)
}
