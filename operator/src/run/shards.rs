//! The controller of ShardedLedgers. A pass reads one namespace from the API server, and carries out what
//! [`crate::shards`] plans. The controller of clusters runs the shards.
//! Patches are built with `json!`, because they are not whole objects.

use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams},
    core::ApiResource,
};
use serde_json::{Value, json};
use tracing::info;

use super::{
    Settings,
    namespaces::{NamespaceChanges, api},
};
use crate::{
    clock,
    condition::{ConditionStatus, ConditionType, Reason},
    crd::{BlockchainCluster, LedgerBackupSchedule, ShardedLedger, ShardedLedgerStatus},
    events::EventPublisher,
    metrics::Metrics,
    names::{FIELD_MANAGER, LABEL_SHARDED_LEDGER, shard_list},
    report::ConditionEvent,
    shards::{ObservedShards, Obstacle, RetentionWrite, ShardPlan, plan, retention_writes, status},
};

/// The field manager of the objects that a ledger owns. Their statuses have other managers.
const SPEC_MANAGER: &str = "cairn-operator-shards";

/// Reconciles ShardedLedgers until it is dropped. It only waits while their CRD is missing.
pub(super) async fn run(client: Client, metrics: Arc<Metrics>, settings: Settings) {
    let label = || Some(LABEL_SHARDED_LEDGER.to_owned());
    let kinds = [
        (ApiResource::erase::<ShardedLedger>(&()), None),
        (ApiResource::erase::<BlockchainCluster>(&()), label()),
        (ApiResource::erase::<ConfigMap>(&()), label()),
    ];
    let changes = NamespaceChanges::watch(&client, &settings, &kinds).await;
    let events = EventPublisher::new(client.clone(), &settings.identity);
    let (client, events) = (&client, &events);
    let pass = move |namespace: String| async move {
        ShardPass { client, events, namespace: &namespace }.run().await
    };
    changes.run(&metrics, "shards", pass).await;
}

struct ShardPass<'a> {
    client: &'a Client,
    events: &'a EventPublisher,
    namespace: &'a str,
}

impl ShardPass<'_> {
    /// Returns whether the namespace has a ledger.
    async fn run(&self) -> Result<bool, kube::Error> {
        let mut ledgers = self.list::<ShardedLedger>().await?;
        ledgers.retain(|ledger| ledger["metadata"]["deletionTimestamp"].is_null());
        if ledgers.is_empty() {
            return Ok(false);
        }
        let clusters = self.list::<BlockchainCluster>().await?;
        let schedules = self.list::<LedgerBackupSchedule>().await?;
        let mut result = Ok(());
        for ledger in ledgers {
            // A ledger that fails does not hold up the others.
            result = result.and(self.reconcile(ledger, &clusters, &schedules).await);
        }
        result.map(|()| true)
    }

    async fn reconcile(
        &self,
        ledger: Value,
        clusters: &[Value],
        schedules: &[Value],
    ) -> Result<(), kube::Error> {
        let ledger: &ShardedLedger =
            &serde_json::from_value(ledger).map_err(kube::Error::SerdeError)?;
        let list = self
            .api::<ConfigMap>()
            .get_opt(&shard_list(&ledger.name_any()))
            .await?
            .map(|object| json!(object));
        let observed =
            ObservedShards { now: clock::now(), ledger, clusters, schedules, list: list.as_ref() };
        let unretained = self.retain(&observed).await?;
        let status = match plan(&observed) {
            Ok(plan) => status(&observed, Some(&plan), unretained.or(self.carry_out(&plan).await?)),
            Err(obstacle) => status(&observed, None, unretained.or(Some(obstacle))),
        };
        self.publish(ledger, status).await
    }

    /// Puts `Retain` in force. Returns the first refusal of the API server.
    async fn retain(&self, observed: &ObservedShards<'_>) -> Result<Option<Obstacle>, kube::Error> {
        let parameters =
            PatchParams { field_manager: Some(SPEC_MANAGER.into()), ..PatchParams::default() };
        let mut refused = None;
        for write in retention_writes(observed) {
            let (api, name, patch) = match write {
                RetentionWrite::Shard { name, patch } => {
                    (self.api::<BlockchainCluster>(), name, Patch::Merge(patch))
                }
                RetentionWrite::List { name, patch } => {
                    (self.api::<ConfigMap>(), name, Patch::Strategic(patch))
                }
            };
            match api.patch(&name, &parameters, &patch).await {
                Ok(_) => info!(namespace = self.namespace, name, "put Retain in force"),
                Err(kube::Error::Api(answer)) => {
                    let message =
                        format!("Retain is not in force for {name}: {:.1000}", answer.message);
                    refused.get_or_insert(Obstacle::stalled(Reason::RetentionNotInForce, message));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(refused)
    }

    /// Returns the first refusal of the API server. The other objects are written nevertheless.
    async fn carry_out(&self, plan: &ShardPlan) -> Result<Option<Obstacle>, kube::Error> {
        let mut refused = None;
        for object in &plan.applies {
            let kind = object["kind"].as_str().unwrap_or_default();
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            let api = match kind {
                "ConfigMap" => self.api::<ConfigMap>(),
                "LedgerBackupSchedule" => self.api::<LedgerBackupSchedule>(),
                _ => self.api::<BlockchainCluster>(),
            };
            match api
                .patch(name, &PatchParams::apply(SPEC_MANAGER).force(), &Patch::Apply(object))
                .await
            {
                Ok(_) => info!(
                    namespace = self.namespace,
                    kind, name, "wrote an object of a sharded ledger"
                ),
                Err(kube::Error::Api(answer)) => {
                    let message = format!("the {kind} {name} is refused: {:.1000}", answer.message);
                    let is_stalled = [400, 403, 422].contains(&answer.code);
                    refused.get_or_insert(Obstacle {
                        reason: Reason::ApplyRefused,
                        message,
                        is_stalled,
                    });
                }
                Err(error) => return Err(error),
            }
        }
        for name in &plan.dropped_schedules {
            self.api::<LedgerBackupSchedule>().delete(name, &DeleteParams::background()).await?;
        }
        Ok(refused)
    }

    /// Writes a status that has changed, with Events for published shards and for a new reason to stall.
    async fn publish(
        &self,
        ledger: &ShardedLedger,
        status: ShardedLedgerStatus,
    ) -> Result<(), kube::Error> {
        let before = ledger.status.clone().unwrap_or_default();
        if status == before {
            return Ok(());
        }
        let patch = Patch::Apply(json!({
            "apiVersion": ShardedLedger::api_version(&()), "kind": ShardedLedger::kind(&()),
            "metadata": { "uid": ledger.uid() }, "status": status,
        }));
        let parameters = PatchParams::apply(FIELD_MANAGER).force();
        self.api::<ShardedLedger>().patch_status(&ledger.name_any(), &parameters, &patch).await?;
        self.events.publish_about(&ledger.object_ref(&()), new_events(&before, &status)).await;
        Ok(())
    }

    async fn list<K: Resource<DynamicType = ()>>(&self) -> Result<Vec<Value>, kube::Error> {
        Ok(self
            .api::<K>()
            .list(&ListParams::default())
            .await?
            .iter()
            .map(|object| json!(object))
            .collect())
    }

    fn api<K: Resource<DynamicType = ()>>(&self) -> Api<DynamicObject> {
        api(self.client, &ApiResource::erase::<K>(&()), Some(self.namespace))
    }
}

fn new_events(before: &ShardedLedgerStatus, after: &ShardedLedgerStatus) -> Vec<ConditionEvent> {
    let mut events = Vec::new();
    let published = after.shards.iter().take(after.published_shards as usize);
    for shard in published.skip(before.published_shards as usize) {
        events.push(ConditionEvent {
            warning: false,
            reason: Reason::ShardPublished,
            action: "Shards".into(),
            note: format!("{} is in the list for clients", shard.name),
        });
    }
    if let Some(stalled) = ConditionType::Stalled.find_in(&after.conditions)
        && ConditionStatus::parse(&stalled.status).is_true()
    {
        let reason = Reason::parse(&stalled.reason);
        if before.conditions.iter().all(|previous| Reason::parse(&previous.reason) != reason) {
            let note = stalled.message.clone();
            events.push(ConditionEvent { warning: true, reason, action: "Shards".into(), note });
        }
    }
    events
}
