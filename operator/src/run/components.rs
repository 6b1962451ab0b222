//! The controller of components. A pass reads one ledger's components from the API server, and carries out what
//! [`crate::components`] plans. A ledger without components costs no request.
//! Patches are built with `json!`, because they are not whole objects.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream};
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ListParams, Patch, PatchParams, PostParams},
    core::ApiResource,
};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::{
    Settings,
    namespaces::NamespaceChanges,
    writer::{MANAGER, Writer, kind_names},
};
use crate::{
    clock,
    components::{
        ObservedComponents, Target, Write, backup_schedule, gateway, has_components, kinds,
        secrets, tikv,
    },
    condition::Reason,
    crd::{BlockchainCluster, COMPONENT_FIELDS, ComponentState},
    manifest::KindNames,
    metrics::Metrics,
    names::{ClusterName, LABEL_CLUSTER, LABEL_COMPONENT_OF, LABEL_ZONE, selector_text},
    observe::{cache::Cache, probe::fetch_page},
};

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
        let unretained = self.carry_out(&observed, &tikv::retention_writes(&observed)).await?;
        let secrets = secrets::plan(&observed, &self.probe_secrets(&observed).await?);
        let view = self.ask_pd(&observed).await;
        let zones = self.read_zones(&observed).await?;
        let mut tikv = tikv::plan(&observed, view.as_ref().map_err(String::as_str), &zones);
        if let Some((status, refused)) = tikv.status.as_mut().zip(unretained) {
            status.state = refused;
        }
        let gateway = gateway::plan(&observed);
        let schedule = backup_schedule::plan(&observed);
        let plans = [
            (secrets.writes, json!(secrets.status)),
            (tikv.writes, json!(tikv.status)),
            (gateway.writes, json!(gateway.status)),
            (schedule.writes, json!(schedule.status)),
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
        let schedules = backup_schedule::may_exist(cluster).then_some(kinds::BACKUP_SCHEDULE);
        for kind in kinds::ALL.into_iter().chain(schedules) {
            match self.writer().list(kind, &labelled(LABEL_COMPONENT_OF)).await {
                Ok(objects) => observed.objects.extend(objects),
                Err(kube::Error::Api(answer))
                    if answer.code == 404 && kind.kind == kinds::POD_MONITOR.kind =>
                {
                    observed.has_pod_monitors = false;
                }
                Err(error) => return Err(error),
            }
        }
        if gateway::is_wanted(cluster) {
            let shared = selector_text(&gateway::shared_labels(self.ledger));
            let of_chart = ListParams::default().labels(&format!("{shared},!{LABEL_COMPONENT_OF}"));
            for kind in [kinds::SERVICE, kinds::DEPLOYMENT] {
                observed.objects.extend(self.writer().list(kind, &of_chart).await?);
            }
        }
        for kind in [kinds::CONFIG_MAP, kinds::CLAIM, kinds::POD] {
            observed.node_objects.extend(self.writer().list(kind, &labelled(LABEL_CLUSTER)).await?);
        }
        Ok(observed)
    }

    /// Whether each of the ledger's irreplaceable Secrets exists. Every verb that reads would reveal the content, so
    /// this is the dry run of a creation, which conflicts with an existing Secret.
    async fn probe_secrets(
        &self,
        observed: &ObservedComponents<'_>,
    ) -> Result<secrets::Probe, kube::Error> {
        let api: Api<Secret> = Api::namespaced(self.client.clone(), &self.ledger.namespace);
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let mut probe = secrets::Probe::default();
        for name in secrets::irreplaceable(observed) {
            let mut secret = Secret::default();
            secret.metadata.name = Some(name.clone());
            // An admission policy may demand them of every object.
            secret.metadata.labels = Some(observed.cluster.spec.common_labels.clone());
            secret.metadata.annotations = Some(observed.cluster.spec.common_annotations.clone());
            let exists = match api.create(&dry_run, &secret).await {
                Ok(_) => false,
                Err(kube::Error::Api(answer)) if answer.is_already_exists() => true,
                Err(kube::Error::Api(answer)) => {
                    warn!(cluster = %self.ledger, name, error = %answer.message, "cannot find out whether a Secret exists");
                    probe.refusals.insert(name, answer.message.clone());
                    continue;
                }
                Err(error) => return Err(error),
            };
            probe.existence.insert(name, exists);
        }
        Ok(probe)
    }

    /// What PD knows, from the first sidecar that has an answer, or why the first has none.
    async fn ask_pd(&self, observed: &ObservedComponents<'_>) -> Result<tikv::PdView, String> {
        let mut first_error = None;
        for address in tikv::sidecar_addresses(observed) {
            match fetch_page(address, "/pd", self.settings.probe_timeout).await {
                Ok(view) => return Ok(view),
                Err(error) => first_error = first_error.or(Some(error.to_string())),
            }
        }
        Err(first_error.unwrap_or_else(|| "no pod has an address yet".into()))
    }

    /// Leaves out a node that is gone, or that the operator may not read.
    async fn read_zones(
        &self,
        observed: &ObservedComponents<'_>,
    ) -> Result<tikv::Zones, kube::Error> {
        let nodes = Api::<Node>::all(self.client.clone());
        let mut zones = tikv::Zones::new();
        for host in tikv::hosts(observed) {
            match nodes.get_metadata(host).await {
                Ok(node) => {
                    let zone = node.labels().get(LABEL_ZONE).cloned();
                    zones.insert(host.to_owned(), zone.unwrap_or_default());
                }
                Err(kube::Error::Api(answer)) if [403, 404].contains(&answer.code) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(zones)
    }

    /// Returns the first refusal of the API server. The other writes are sent nevertheless.
    async fn carry_out(
        &self,
        observed: &ObservedComponents<'_>,
        writes: &[Write],
    ) -> Result<Option<ComponentState>, kube::Error> {
        let mut refused = None;
        for write in writes {
            let Target { kind, name, .. } = write.target();
            let names = kind_names(&kind);
            let is_new =
                matches!(write, Write::Apply(_)) && observed.object(names, &name).is_none();
            let sent = async {
                if is_new && self.is_taken(names, &name).await? {
                    return Ok(false);
                }
                self.writer().send(write).await.map(|()| true)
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
        let objects = self.writer().list(kind, &named).await?;
        Ok(objects
            .iter()
            .any(|object| object["metadata"]["labels"][LABEL_COMPONENT_OF] != *self.ledger.name))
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

    fn writer(&self) -> Writer<'_> {
        Writer { client: self.client, namespace: &self.ledger.namespace }
    }

    fn clusters(&self) -> Api<BlockchainCluster> {
        Api::namespaced(self.client.clone(), &self.ledger.namespace)
    }
}
