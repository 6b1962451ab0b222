//! The decisions about a `ShardedLedger`. Pure.
//!
//! Each shard is a `BlockchainCluster`, whose spec `template` derives. Once a shard has a chain, the others get
//! a link to it in `spec.links`, and their validators vote for it. `list` publishes the shard to clients when its
//! links are open in both directions. No plan deletes a shard, or gives it another chain.

mod list;
mod status;
mod template;

use cairn_ledger::protocol::Protocol;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::{Resource, ResourceExt};
use serde_json::{Value, json};

pub use list::{ShardEntry, ShardList};
pub use status::status;

use crate::{
    check::controller_of,
    crd::{BlockchainCluster, BlockchainClusterStatus, LinkSpec, ShardedLedger},
    manifest,
    names::{ClusterName, FIELD_MANAGER, LABEL_SHARDED_LEDGER, shard_list},
    objects::{
        add_common_metadata,
        parts::{string_map, to_json, with_labels},
    },
};

/// The key with the API key for other shards, in the Secret of `links.keysSecretName`.
const API_KEY: &str = "shards";

/// A ledger, and the objects of its namespace as the API server returns them.
#[derive(Clone, Debug)]
pub struct ObservedShards<'a> {
    /// The time of the observation.
    pub now: Timestamp,
    /// The ledger.
    pub ledger: &'a ShardedLedger,
    /// The BlockchainClusters.
    pub clusters: &'a [Value],
    /// The LedgerBackupSchedules.
    pub schedules: &'a [Value],
    /// The ConfigMap with the name of the ledger's list.
    pub list: Option<&'a Value>,
}

/// What is written for a ledger.
#[derive(Clone, Debug, Default)]
pub struct ShardPlan {
    /// The objects that are missing or differ.
    pub applies: Vec<Value>,
    /// The names of the LedgerBackupSchedules that the spec has dropped. Their backups stay.
    pub dropped_schedules: Vec<String>,
    /// The list for clients, once it has a shard.
    pub list: Option<ShardList>,
    shards: Vec<Shard>,
}

/// Why a ledger or a shard is not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The reason in CamelCase.
    pub reason: String,
    /// One sentence.
    pub message: String,
    /// Whether only a person can end it.
    pub is_stalled: bool,
}

impl Obstacle {
    /// An obstacle that waiting does not end.
    #[must_use]
    pub fn stalled(reason: &str, message: String) -> Self {
        Self { reason: reason.into(), message, is_stalled: true }
    }
}

#[derive(Clone, Debug)]
struct Shard {
    name: String,
    cluster: ClusterName,
    /// Without the links to the other shards.
    spec: Value,
    /// The URL inside the Kubernetes cluster.
    url: String,
    external_urls: Vec<String>,
    chain: Option<String>,
    status: BlockchainClusterStatus,
    /// Whether `status` describes the wanted spec.
    is_current: bool,
}

/// Plans the next writes.
///
/// # Errors
/// Why nothing may be written.
pub fn plan(observed: &ObservedShards<'_>) -> Result<ShardPlan, Obstacle> {
    let ledger = observed.ledger;
    let published = observed.own("ConfigMap", observed.list)?.and_then(ShardList::of_config_map);
    observed.refuse_to_shrink(published.as_ref())?;
    let shards = (0..ledger.spec.shards).map(|number| observed.shard(number, published.as_ref()));
    let shards = shards.collect::<Result<Vec<_>, _>>()?;
    let mut plan =
        ShardPlan { list: list::next(ledger, &shards, published.as_ref()), ..ShardPlan::default() };
    for (number, shard) in (0..).zip(&shards) {
        let name = &shard.cluster.name;
        let cluster = custom_object(ledger, "BlockchainCluster", name, linked_spec(shard, &shards));
        let is_written = plan.apply(&cluster, named(observed.clusters, name));
        plan.shards.push(Shard { is_current: shard.is_current && !is_written, ..shard.clone() });
        let live = observed.own("LedgerBackupSchedule", named(observed.schedules, name));
        match template::backup_schedule(ledger, number, name) {
            Some(spec) => {
                _ = plan.apply(&custom_object(ledger, "LedgerBackupSchedule", name, spec), live?)
            }
            None => plan.dropped_schedules.extend(live.ok().flatten().map(|_| name.clone())),
        }
    }
    if let Some(config_map) = plan.list.as_ref().map(|it| list::config_map(ledger, it, &shards)) {
        plan.apply(&config_map, observed.list);
    }
    Ok(plan)
}

impl ShardPlan {
    /// Adds an object unless it exists as it should, and returns whether it did.
    fn apply(&mut self, wanted: &Value, live: Option<&Value>) -> bool {
        let differs = live.is_none_or(|live| manifest::differs(wanted, live));
        self.applies.extend(differs.then(|| manifest::annotated(wanted)));
        differs
    }
}

impl ObservedShards<'_> {
    fn has_label(&self, live: &Value) -> bool {
        live["metadata"]["labels"][LABEL_SHARDED_LEDGER] == self.ledger.name_any()
    }

    /// Refuses an object of somebody else. One that an earlier ledger of this name left is taken over.
    fn own<'v>(&self, kind: &str, live: Option<&'v Value>) -> Result<Option<&'v Value>, Obstacle> {
        let is_own = |live: &Value| match controller_of(live) {
            Some(owner) => Some(owner) == self.ledger.metadata.uid.as_deref(),
            None => self.has_label(live),
        };
        let Some(other) = live.filter(|live| !is_own(live)) else { return Ok(live) };
        let name = other["metadata"]["name"].as_str().unwrap_or_default();
        Err(Obstacle::stalled(
            "NameConflict",
            format!("the {kind} {name} exists, and does not belong to this ledger"),
        ))
    }

    /// The API server refuses such an edit, but not a new object with the name of a larger one.
    fn refuse_to_shrink(&self, published: Option<&ShardList>) -> Result<(), Obstacle> {
        let existing = self.clusters.iter().filter(|it| self.has_label(it)).count();
        let known = existing.max(published.map_or(0, |it| it.shards.len()));
        if known <= self.ledger.spec.shards as usize {
            return Ok(());
        }
        let list = shard_list(&self.ledger.name_any());
        let message = format!(
            "a ledger of this name has {known} shards: set spec.shards to {known}; if its data is gone for good, delete the ConfigMap {list}"
        );
        Err(Obstacle::stalled("ShardsMissing", message))
    }

    /// The protocol of the first shard, unless a new chain would have the same.
    fn earlier_protocol(&self) -> Option<Protocol> {
        let first = named(self.clusters, &format!("{}-0", self.ledger.name_any()))?;
        let number = u16::try_from(first["status"]["protocol"].as_u64()?).ok()?;
        Some(Protocol::of(number).max(Protocol::V3)).filter(|it| !it.includes(Protocol::DEFAULT))
    }

    fn shard(&self, number: u32, published: Option<&ShardList>) -> Result<Shard, Obstacle> {
        let ledger = self.ledger;
        let name = shard_name(number);
        let index = number as usize;
        let namespace = ledger.namespace().unwrap_or_default();
        let cluster = ClusterName { namespace, name: format!("{}-{number}", ledger.name_any()) };
        let invalid = |why: String| Obstacle::stalled("ShardInvalid", format!("{name}: {why}"));
        let live = self.own("BlockchainCluster", named(self.clusters, &cluster.name))?;
        let live = live.map(|it| serde_json::from_value::<BlockchainCluster>(it.clone()));
        let live = live.transpose().map_err(|error| invalid(error.to_string()))?;
        let status = live.as_ref().and_then(|it| it.status.clone()).unwrap_or_default();
        let recorded = ledger.status.as_ref().and_then(|it| it.shards.get(index)?.chain_id.clone());
        let listed = || Some(published?.shards.get(index)?.chain_id.clone());
        let chain = recorded.or_else(listed).or_else(|| status.chain_id.clone());
        let (mut spec, url) = template::cluster_spec(ledger, number, &cluster).map_err(invalid)?;
        // A shard that has lost its volumes must not begin an empty chain under its name.
        if let Some(chain) = &chain {
            spec["chain"]["chainId"] = chain.as_str().into();
        }
        // A new shard has the rules of the first one. With a chain, the field would approve upgrades.
        let is_founded_here = chain.is_none()
            && spec["bootstrap"]["genesisRef"].is_null()
            && spec["bootstrap"]["restore"].is_null();
        if is_founded_here
            && spec["chain"]["protocol"].is_null()
            && let Some(protocol) = self.earlier_protocol()
        {
            spec["chain"]["protocol"] = protocol.number().into();
        }
        // It cannot be changed, and matters only to a new object.
        if let Some(live) = &live {
            spec["bootstrap"] = to_json(&live.spec.bootstrap);
        }
        let is_current =
            live.is_some_and(|it| it.metadata.generation == status.observed_generation);
        let external_urls = ledger.spec.external_urls_of(&name);
        Ok(Shard { name, cluster, spec, url, external_urls, chain, status, is_current })
    }
}

/// The spec of a shard, with a link to each other one that has a chain.
fn linked_spec(shard: &Shard, all: &[Shard]) -> Value {
    let mut spec = shard.spec.clone();
    let mut links = spec["links"]["ledgers"].as_array().cloned().unwrap_or_default();
    for other in all.iter().filter(|other| other.name != shard.name) {
        let Some(chain_id) = other.chain.clone() else { continue };
        let inside = vec![other.url.clone()];
        let outside = other.external_urls.clone();
        let (urls, connect) = if outside.is_empty() { (inside, vec![]) } else { (outside, inside) };
        links.push(to_json(LinkSpec {
            name: other.name.clone(),
            chain_id,
            urls,
            connect,
            cluster: Some(other.cluster.name.clone()),
            api_key: spec["links"].get("keysSecretName").map(|_| API_KEY.into()),
            cap: None,
            shard: true,
            classes: other.name == all[0].name,
            recoveries: other.status.recoveries.clone(),
        }));
    }
    spec["links"]["ledgers"] = links.into();
    spec
}

/// The name of a shard for clients, and of the links to it.
fn shard_name(number: u32) -> String {
    format!("shard-{number}")
}

fn initial_shards(ledger: &ShardedLedger) -> u32 {
    ledger.status.as_ref().and_then(|it| it.initial_shards).unwrap_or(ledger.spec.shards)
}

fn named<'a>(objects: &'a [Value], name: &str) -> Option<&'a Value> {
    objects.iter().find(|it| it["metadata"]["name"] == name)
}

/// `k8s-openapi` lacks Cairn's kinds, so they are built with `json!`.
fn custom_object(ledger: &ShardedLedger, kind: &str, name: &str, spec: Value) -> Value {
    let version = ShardedLedger::api_version(&());
    json!({ "apiVersion": version, "kind": kind, "metadata": metadata(ledger, name), "spec": spec })
}

fn metadata(ledger: &ShardedLedger, name: &str) -> Value {
    let labels = string_map([
        (LABEL_SHARDED_LEDGER, &ledger.name_any()),
        ("app.kubernetes.io/managed-by", FIELD_MANAGER),
        ("app.kubernetes.io/part-of", "cairn"),
    ]);
    let owner_references = Some(Vec::from_iter(ledger.controller_owner_ref(&())));
    let mut metadata =
        to_json(ObjectMeta { name: Some(name.into()), owner_references, ..with_labels(labels) });
    add_common_metadata(&ledger.spec.template, &mut metadata);
    metadata
}
