//! The custom resource `ShardedLedger`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{BlockchainClusterSpec, gateway, schemas};

/// How many shards there are, and what each is made of.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "cairndb.io",
    version = "v1alpha1",
    kind = "ShardedLedger",
    category = "cairn",
    namespaced,
    doc = "Several linked ledgers of the same members, which clients use as one. Each shard is a BlockchainCluster.",
    status = "ShardedLedgerStatus",
    printcolumn(name = "Shards", type_ = "integer", json_path = ".spec.shards", description = "Shards that the spec wants"),
    printcolumn(name = "Published", type_ = "integer", json_path = ".status.publishedShards", description = "Shards in the list for clients"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason", description = "Reason of the condition Ready"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].message", description = "Message of the condition Ready", priority = "1"),
    validation = ledger_name(),
    validation = restore_stays_until_shards_exist()
)]
#[x_kube(validation = keyed_shards_exist(), validation = restore_has_keyed_shards())]
#[x_kube(validation = overridden_shards_exist())]
#[serde(rename_all = "camelCase")]
pub struct ShardedLedgerSpec {
    /// The number of shards: 1 to 64. You can raise the number, but not lower it.
    #[schemars(range(min = 1, max = 64))]
    #[x_kube(validation = only_grows("shards cannot be removed, because assets stay where they were created"))]
    pub shards: u32,
    /// The number of shards, from the first on, over which clients spread new assets that have an idempotency key.
    /// Raise the number only while no such creation is under way, because a retry could reach another shard and create
    /// a second asset. The first value of shards by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 64))]
    #[x_kube(validation = only_grows("keyedShards can only grow"))]
    pub keyed_shards: Option<u32>,
    /// The spec of each shard's BlockchainCluster. The operator adds the shard's number to host names, prefixes and
    /// similar values. See docs/guides/shards.md#what-differs-between-shards.
    #[schemars(schema_with = "template")]
    pub template: BlockchainClusterSpec,
    /// What differs from the template for single shards. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["shard".into()]))]
    pub overrides: Vec<ShardOverride>,
    /// The URLs at which the shards are reached from outside. {shard} stands for a shard's name, as in
    /// https://{shard}.ledger.example. All organisations must give the same URLs, because the votes for the links
    /// between the shards contain them. The URLs inside the Kubernetes cluster by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 250)))]
    #[x_kube(validation = url_patterns())]
    pub external_urls: Vec<String>,
    /// Regular backups of each shard. The value is the spec of a LedgerBackupSchedule without backup.cluster. For shard
    /// N, the operator appends /shard-N to the url of the backup, or -N to its claimName. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::backup::schedule_of_own_cluster")]
    pub backup_schedule: Option<Value>,
}

impl ShardedLedgerSpec {
    /// The URLs of a shard from outside.
    #[must_use]
    pub fn external_urls_of(&self, shard: &str) -> Vec<String> {
        self.external_urls.iter().map(|it| it.replace("{shard}", shard)).collect()
    }
}

/// The differences of one shard.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ShardOverride {
    /// The number of the shard, from 0.
    pub shard: u32,
    /// Fields of a BlockchainCluster's spec that are merged over the template for this shard. The operator adds no
    /// number of the shard to these values. A list replaces the template's whole list.
    #[schemars(schema_with = "schemas::any_object")]
    pub spec: Value,
}

/// The state of the shards.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShardedLedgerStatus {
    /// Whether the shards' volumes would be deleted with this object. After you change the template's
    /// storage.retention.whenDeleted to Retain, this field stays true until the change has reached all shards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub owns_volumes: bool,
    /// The generation of the spec that this status describes; -1 until the operator has seen the object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The number of shards that this object began with. Only those shards are restored from
    /// template.bootstrap.restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial_shards: Option<u32>,
    /// Number of shards in the list of shards that clients read.
    #[serde(default)]
    pub published_shards: u32,
    /// The value of keyed_shards in the list of shards that clients read; see spec.keyedShards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keyed_shards: Option<u32>,
    /// The shards, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardStatus>,
    /// The conditions Ready, Reconciling, Stalled and Restorable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "schemas::conditions")]
    pub conditions: Vec<Condition>,
}

/// A shard.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShardStatus {
    /// The shard's name for clients, such as shard-0.
    pub name: String,
    /// The name of the shard's BlockchainCluster.
    pub cluster: String,
    /// The shard's chain id, which never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_id: Option<String>,
    /// Ready, or the reason why the shard is not ready.
    pub reason: String,
}

/// What a template needs besides the rules of a BlockchainCluster.
const TEMPLATE_RULES: [(&str, &str); 8] = [
    (
        "!has(self.backupSchedule)",
        "each shard needs a place of its own: set spec.backupSchedule instead of spec.template.backupSchedule",
    ),
    ("!has(self.gateway)", "a gateway serves one ledger, and no shards: remove gateway"),
    ("self.validators.size() > 0", "shards need validators"),
    (
        "!has(self.chain.protocol) || self.chain.protocol >= 3",
        "shards need protocol 3: remove chain.protocol",
    ),
    (
        "!has(self.chain.chainId) && self.validators.all(v, !has(v.endpoint)) \
         && (!has(self.federation) || !has(self.federation.members) || self.federation.members.size() == 0) \
         && (!has(self.links) || !has(self.links.ledgers))",
        "chain.chainId, validators[].endpoint, federation.members and links.ledgers differ between shards: set them in overrides",
    ),
    (
        "!has(self.api.keysSecret) || (has(self.links) && has(self.links.keysSecretName))",
        "with api.keysSecret the shards need a key to read each other: name a Secret with the key shards in links.keysSecretName",
    ),
    (
        "!has(self.api.tls) || has(self.api.tls.caBundle) || has(self.api.tls.dnsNames)",
        "the shards verify each other's certificates: set api.tls.caBundle, or api.tls.dnsNames for a public certificate",
    ),
    (
        "!has(self.api.gateway) || (has(self.api.gateway.hostnames) && self.api.gateway.hostnames.size() > 0)",
        "each shard needs a host name of its own: set api.gateway.hostnames",
    ),
];

fn template(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = BlockchainClusterSpec::json_schema(generator);
    let rules = schema.get_mut("x-kubernetes-validations").and_then(Value::as_array_mut);
    let rules = rules.expect("the spec has rules");
    // A field that shards cannot have keeps only as much of a schema as the rule needs that refuses it.
    let about_their_fields =
        [json!(gateway::gateway_reaches_validators()), json!(gateway::exposed_gateway_has_tls())];
    rules.retain(|rule| !about_their_fields.contains(rule));
    rules.extend(TEMPLATE_RULES.map(|(rule, message)| json!(Rule::new(rule).message(message))));
    for (field, description) in [
        ("/properties/gateway", "Shards cannot have a gateway. None by default."),
        ("/properties/backupSchedule", "Shards have spec.backupSchedule instead. None by default."),
    ] {
        *schema.pointer_mut(field).expect("the spec has the field") = json!({
            "description": description, "type": "object", "x-kubernetes-preserve-unknown-fields": true,
        });
    }
    schema
}

fn ledger_name() -> Rule {
    Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]{0,25}[a-z0-9])?$')").message(
        "metadata.name: 1 to 27 of a-z, 0-9 and -, beginning with a letter and not ending with -, because names of Services begin with it",
    )
}

fn only_grows(message: &str) -> Rule {
    Rule::new("self >= oldSelf").message(message)
}

fn keyed_shards_exist() -> Rule {
    Rule::new("!has(self.keyedShards) || self.keyedShards <= self.shards")
        .message("keyedShards is at most shards")
}

fn restore_has_keyed_shards() -> Rule {
    Rule::new("!has(self.template.bootstrap.restore) || has(self.keyedShards)").message(
        "a backup lacks the list of shards: set keyedShards to keyed_shards of the clients' list",
    )
}

/// A shard that exists keeps its own `bootstrap`.
fn restore_stays_until_shards_exist() -> Rule {
    Rule::new(
        "has(self.spec.template.bootstrap.restore) || !has(oldSelf.spec.template.bootstrap.restore) \
         || (has(oldSelf.status) && has(oldSelf.status.initialShards) \
         && oldSelf.status.publishedShards >= oldSelf.status.initialShards)",
    )
    .message("spec.template.bootstrap.restore has to stay until the restored shards are published: wait for the condition Ready")
}

fn overridden_shards_exist() -> Rule {
    Rule::new("!has(self.overrides) || self.overrides.all(o, o.shard < self.shards)")
        .message("overrides name a shard that does not exist: the first has the number 0")
}

fn url_patterns() -> Rule {
    Rule::new("self.all(u, u.matches('^https?://[^ @?#]+$') && u.contains('{shard}'))")
        .message("a URL needs {shard}, for example \"https://{shard}.ledger.example\"")
}
