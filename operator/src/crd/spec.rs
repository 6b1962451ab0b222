//! `BlockchainCluster.spec`. Every description has the unit and the default, because `kubectl
//! explain` shows nothing else. Every text and list has a limit, which CEL's cost estimate needs.

use std::collections::BTreeMap;

use cairn_ledger::protocol::Protocol;
use k8s_openapi::{
    api::core::v1::{ResourceRequirements, Toleration},
    apimachinery::pkg::apis::meta::v1::Time,
};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    AdmittedObserver, ApiSpec, AvailabilitySpec, MonitoringSpec, NetworkPolicySpec, ObserversSpec,
    OrderSpec, ProxySpec, RestoreSpec, ServiceSpec, SignerSpec, StorageSpec, StoreSpec, TikvSpec,
    UpdateSpec, VolumeSpec, rules, schemas,
};

/// The spec of a ledger: the validators that this Kubernetes cluster runs of it.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "cairndb.io",
    version = "v1alpha1",
    kind = "BlockchainCluster",
    plural = "blockchainclusters",
    shortname = "bcc",
    category = "cairn",
    namespaced,
    doc = "A ledger that a federation of validators runs. This object describes the validators that this Kubernetes cluster runs: spec configures them, status shows their state.",
    status = "super::status::BlockchainClusterStatus",
    scale(spec_replicas_path = ".spec.observers.replicas", status_replicas_path = ".status.observers.replicas", label_selector_path = ".status.observers.selector"),
    derive = "PartialEq",
    selectable = ".spec.order.type",
    selectable = ".spec.store.type",
    printcolumn(name = "Validators", type_ = "integer", json_path = ".status.validators", description = "Validators that this object runs"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyValidators", description = "Validators of them that are ready"),
    printcolumn(name = "Quorum", type_ = "string", json_path = ".status.quorum", description = "Voting power that votes now, and that is needed for a quorum"),
    printcolumn(name = "Order", type_ = "string", json_path = ".spec.order.type", description = "What orders the transactions"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.currentVersion", description = "Version that the validators run"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason", description = "Reason of the condition Ready"),
    printcolumn(name = "Members", type_ = "string", json_path = ".status.membership", description = "Validators of the federation, and a change of them that is under way"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Progress", type_ = "string", json_path = ".status.conditions[?(@.type==\"Progressing\")].reason", description = "Reason of the condition Progressing", priority = "1"),
    printcolumn(name = "Image", type_ = "string", json_path = ".status.image", description = "Image of validators that have none of their own", priority = "1"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader", description = "Validator that leads the ordered log", priority = "1"),
    printcolumn(name = "Chain", type_ = "string", json_path = ".status.chainId", description = "Chain id", priority = "1"),
    printcolumn(name = "Observers", type_ = "integer", json_path = ".status.observers.readyReplicas", description = "Observers that are current", priority = "1"),
    validation = rules::cluster_name(),
    validation = rules::own_admission_is_free(),
    validation = rules::chain_id_stays(),
    validation = rules::restore_stays_until_it_is_finished(),
    validation = super::gateway::gateway_stops_before_it_is_removed(),
    validation = super::gateway::later_secrets_stay()
)]
#[x_kube(validation = rules::tikv_is_there(), validation = rules::tikv_is_used())]
#[x_kube(validation = rules::names_of_tikv_are_free())]
#[x_kube(validation = rules::cache_is_used(), validation = rules::cache_fits_volumes())]
#[x_kube(validation = rules::members_are_not_validators(), validation = rules::federation_size())]
#[x_kube(validation = rules::fenced_exist())]
#[x_kube(validation = rules::restore_has_member_keys())]
#[x_kube(validation = super::retention::exceptions_exist(), validation = super::links::links_have_validators())]
#[x_kube(validation = rules::runs_or_follows_a_chain(), validation = rules::role_stays())]
#[x_kube(validation = rules::only_members_govern(), validation = rules::names_of_observers_are_free())]
#[x_kube(validation = rules::observers_have_their_own_key())]
#[x_kube(validation = super::gateway::names_of_the_gateway_are_free(), validation = super::gateway::gateway_reaches_validators())]
#[x_kube(validation = super::gateway::exposed_gateway_has_tls())]
#[x_kube(validation = rules::volumes_keep_their_class(), validation = rules::volumes_keep_their_access_mode())]
#[serde(rename_all = "camelCase")]
pub struct BlockchainClusterSpec {
    /// The validators that this object runs, each with a unique name: 1 to 31. A federation of 4 or
    /// more tolerates a faulty one; smaller ones tolerate none. An object of observers only has none.
    #[serde(default)]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 31))]
    #[x_kube(validation = rules::member_secrets_differ())]
    #[x_kube(validation = rules::mesh_service_names_are_free())]
    pub validators: Vec<ValidatorSpec>,

    /// Where a new validator keeps its member key. The schema has the description of its type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_keys: Option<super::MemberKeyPlace>,

    /// The validators of this ledger that other organisations run. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub federation: Option<FederationSpec>,

    /// Lets a removed validator or a replaced member key return: the validator's name, and the time of that
    /// change, which the conditions name. It does not cover later changes. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::times")]
    pub readmit: BTreeMap<String, Time>,

    /// Nodes that follow and verify the chain without a vote, serve reads, and feed sinks; see
    /// docs/guides/observers.md. They need protocol 3. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observers: Option<ObserversSpec>,

    /// A gateway, which signs plain JSON for your applications, such as {replicas: 2}. Once it has served, the field can
    /// be removed only after replicas: 0. See docs/guides/kubernetes.md#run-a-gateway. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<super::LedgerGatewaySpec>,

    /// The spec of a LedgerBackupSchedule, without backup.cluster. The operator makes it as NAME-backup. Removing the
    /// field deletes no backup. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::backup::schedule_of_own_cluster")]
    pub backup_schedule: Option<serde_json::Value>,

    /// Observers that run elsewhere, and that the validators of this object admit: at most 15. Each can read
    /// the whole ledger. Removing an entry revokes that observer. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 15))]
    #[x_kube(validation = rules::observer_keys_differ())]
    pub admitted_observers: Vec<AdmittedObserver>,

    /// Links to other ledgers, over which assets move; see docs/guides/shards.md. They need
    /// protocol 3. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links: Option<super::LinksSpec>,

    /// How the genesis is created. By default the operator collects the public keys of the
    /// validators, and publishes the genesis document. Cannot be changed, but a finished restore can be removed.
    #[serde(default)]
    #[x_kube(validation = rules::bootstrap_stays())]
    pub bootstrap: BootstrapSpec,

    /// The chain. Its name is the name of this object by default.
    #[serde(default)]
    pub chain: ChainSpec,

    /// The validators' image.
    #[serde(default)]
    pub image: ImageSpec,

    /// What orders the transactions. A change reaches one validator at a time.
    #[serde(default)]
    pub order: OrderSpec,

    /// How long a proposer waits for the log to order a batch: 1ms to 500ms; see
    /// docs/guides/tikv.md#when-tikv-orders. A change restarts the validators, one at a time. 50ms by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = rules::log_wait())]
    pub log_wait: Option<String>,

    /// Where blocks and state are stored. After a change each validator copies them while it votes.
    #[serde(default)]
    pub store: StoreSpec,

    /// The TiKV cluster, if `order` or `store` uses one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tikv: Option<TikvSpec>,

    /// The validators' volumes.
    #[serde(default)]
    pub storage: StorageSpec,

    /// Lets the validators drop old blocks, once a verified LedgerBackup has them, or enough validators that
    /// keep all blocks do. Unless history is Backup, they then keep no search index and no index of accounts.
    /// It does not apply to observers. See docs/guides/pruning.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<super::BlockRetention>,

    /// The client API: Service, access from outside, certificate.
    #[serde(default)]
    pub api: ApiSpec,

    /// How a new image, configuration or volume size is applied: always to one validator at a time.
    #[serde(default)]
    pub update: UpdateSpec,

    /// How the federation keeps its quorum while Kubernetes nodes are drained or fail.
    #[serde(default)]
    pub availability: AvailabilitySpec,

    /// CPU and memory of each validator, see docs/guides/sizing.md. A ledger that is created without them
    /// requests 100m and 384Mi by default; {} requests nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,

    /// Labels that a validator's node must have. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::node_labels")]
    pub node_selector: BTreeMap<String, String>,

    /// Taints that the validators tolerate. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,

    /// PriorityClass of the validators. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub priority_class_name: Option<String>,

    /// Labels of all objects of this cluster, except for backups. Its pods have them too: a change
    /// restarts the validators, one at a time. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::labels")]
    pub common_labels: BTreeMap<String, String>,

    /// Annotations of all objects of this cluster. They are applied like commonLabels. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::annotations")]
    pub common_annotations: BTreeMap<String, String>,

    /// Any text, such as the time. A change restarts the validators as an update does. None by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub restarted_at: Option<String>,

    /// An HTTP proxy for the validators' requests to an OpenID provider and a trace collector, and for
    /// buckets with backups. The mesh, TiKV and the metadata services of clouds never use it. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<ProxySpec>,

    /// A PodTemplateSpec that is merged over the operator's, for settings without a field of their
    /// own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::pod_overrides")]
    pub pod_overrides: Option<serde_json::Value>,

    /// Further fields of the validators' `cairn.toml`, see docs/reference/configuration.md:
    /// `{"mempool": {"transactions": 20000}}`. Fields that the operator writes cannot be set here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::config")]
    pub config: Option<serde_json::Value>,

    /// Who may connect to the validators over the network.
    #[serde(default)]
    pub network_policy: NetworkPolicySpec,

    /// Objects for the Prometheus operator, if it is installed.
    #[serde(default)]
    pub monitoring: MonitoringSpec,

    /// Names of validators whose pods are stopped at once, even if the quorum is lost. Their
    /// volumes are kept, unless their claims are being deleted. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Set)]
    #[schemars(length(max = 31), inner(length(max = 20)))]
    pub fenced_validators: Vec<String>,

    /// True stops all pods and keeps all volumes; a pod whose claim is being deleted runs on. paused takes precedence. False by default.
    #[serde(default)]
    pub suspend: bool,

    /// True makes the operator report the state without changing anything. False by default.
    #[serde(default)]
    pub paused: bool,
}

impl BlockchainClusterSpec {
    /// The validators that other organisations run.
    #[must_use]
    pub fn remote_members(&self) -> &[MemberSpec] {
        self.member_list().unwrap_or_default()
    }

    /// `federation.members`, unless that list is missing.
    #[must_use]
    pub fn member_list(&self) -> Option<&[MemberSpec]> {
        self.federation.as_ref()?.members.as_deref()
    }

    /// The entry of this name among the validators that other organisations run.
    #[must_use]
    pub fn remote_member(&self, name: &str) -> Option<&MemberSpec> {
        self.remote_members().iter().find(|member| member.name == name)
    }

    /// The entry of this name among the validators that this object runs.
    #[must_use]
    pub fn validator(&self, name: &str) -> Option<&ValidatorSpec> {
        self.validators.iter().find(|validator| validator.name == name)
    }

    /// Whether `validators` has an entry of this name.
    #[must_use]
    pub fn has_validator(&self, name: &str) -> bool {
        self.validator(name).is_some()
    }

    /// Whether `fencedValidators` stops this validator.
    #[must_use]
    pub fn is_fenced(&self, name: &str) -> bool {
        self.fenced_validators.iter().any(|fenced| fenced == name)
    }

    /// Whether this object follows a chain whose validators all run elsewhere.
    #[must_use]
    pub fn has_only_observers(&self) -> bool {
        self.validators.is_empty() && self.observers.is_some()
    }

    /// The number of observers that should run now.
    #[must_use]
    pub fn observer_replicas(&self) -> u32 {
        self.observers.as_ref().filter(|_| !self.suspend).map_or(0, |it| it.replicas)
    }

    /// `logWait` in milliseconds. `None` if it is unset or invalid.
    #[must_use]
    pub fn log_wait_ms(&self) -> Option<u16> {
        self.log_wait
            .as_deref()?
            .strip_suffix("ms")?
            .parse()
            .ok()
            .filter(|ms| (1..=500).contains(ms))
    }

    /// The protocol to which the validators upgrade an existing chain. Without one the chain stays as it is.
    #[must_use]
    pub fn approved_protocol(&self) -> Option<Protocol> {
        self.chain.protocol.map(|number| Protocol::of(number.into()))
    }

    /// Whether validators of a chain of protocol 1 approve its upgrade.
    #[must_use]
    pub fn approves_upgrade(&self) -> bool {
        self.approved_protocol().is_some_and(Protocol::changes_validators)
    }
}

/// A validator that this object runs.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::signer_has_its_file())]
pub struct ValidatorSpec {
    /// Its name in the federation: a DNS label of at most 20 characters. Cannot be changed.
    #[schemars(length(max = 20))]
    #[x_kube(validation = rules::validator_name())]
    #[x_kube(validation = rules::validator_name_is_free())]
    pub name: String,
    /// Its voting power, at least 1. 1 by default.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = u32::MAX))]
    pub power: u32,
    /// A Secret with the member's private key. By default spec.memberKeys decides where it
    /// is. Another key restarts the validator, which votes again when the others have elected that key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_key_secret: Option<SecretKeyRef>,
    /// A container that signs with a member key in a KMS or HSM. memberKeySecret then holds a signer file
    /// with the public key and the socket, see docs/guides/access.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_key_signer: Option<SignerSpec>,
    /// Address of its mesh port for the validators of other organisations, as host:port. The validator announces it
    /// to them, also after a change. By default the load balancer of meshService, or else its Service
    /// inside the Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 261))]
    #[x_kube(validation = rules::host_port())]
    pub endpoint: Option<String>,
    /// A Service for its mesh port, at which other organisations reach it. status.members shows the
    /// address of a load balancer. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mesh_service: Option<ServiceSpec>,
    /// Its own image, if it should differ. spec.image by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageSpec>,
    /// CPU and memory. They replace spec.resources as a whole, limits included. spec.resources by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
    /// Its volume. spec.storage.data by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<VolumeSpec>,
    /// Labels that its node must have. spec.nodeSelector by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::node_labels")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints that it tolerates. spec.tolerations by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
}

pub(super) fn one() -> u32 {
    1
}

/// One key of a Secret in the same namespace.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SecretKeyRef {
    /// The name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub name: String,
    /// The key in the Secret.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::data_key())]
    pub key: String,
}

/// The validators of other organisations.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FederationSpec {
    /// The organisation that runs this Kubernetes cluster, for status.trust. "self" by default.
    #[serde(default = "this_domain")]
    #[schemars(length(min = 1, max = 253))]
    pub admin_domain: String,
    /// The validators of other organisations, each with a unique name: at most 127. Deleting an entry
    /// is a vote to remove it, but a missing list removes nobody. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 127))]
    #[x_kube(validation = rules::consensus_keys_differ())]
    #[x_kube(validation = rules::member_keys_differ())]
    #[x_kube(validation = rules::roles_have_keys_of_their_own())]
    #[x_kube(validation = rules::endpoints_differ())]
    pub members: Option<Vec<MemberSpec>>,
}

fn this_domain() -> String {
    "self".into()
}

/// A validator that another organisation runs.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSpec {
    /// Its name in the federation: a DNS label of at most 63 characters.
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::member_name())]
    pub name: String,
    /// Its public consensus key, in base58 or as an address.
    #[serde(deserialize_with = "crate::crd::keys::bare")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::public_key())]
    pub consensus_key: String,
    /// Its member's public key, in base58 or as an address.
    #[serde(deserialize_with = "crate::crd::keys::bare")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::public_key())]
    pub member_key: String,
    /// Its voting power, at least 1. 1 by default.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = u32::MAX))]
    pub power: u32,
    /// Address of its mesh port as host:port, such as bob.example:9987. A change needs no election.
    #[schemars(length(max = 261))]
    #[x_kube(validation = rules::host_port())]
    pub endpoint: String,
    /// The organisation that runs it.
    #[schemars(length(min = 1, max = 253))]
    pub admin_domain: String,
}

/// How the genesis is created.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_bootstrap())]
pub struct BootstrapSpec {
    /// A ConfigMap with the genesis document that the federation agreed on. Until it exists,
    /// status.members shows the public keys of the validators. Without this field, the operator
    /// creates the document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub genesis_ref: Option<ConfigMapKeyRef>,
    /// A backup that the validators begin with, after all volumes of the ledger were lost. Each
    /// validator needs its earlier member key, in the Secret that it had or in memberKeySecret. It can be removed once
    /// status.restored is true. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreSpec>,
}

/// One key of a ConfigMap in the same namespace.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ConfigMapKeyRef {
    /// The name of the ConfigMap.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub name: String,
    /// The key in the ConfigMap. genesis.json by default.
    #[serde(default = "genesis_key")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::data_key())]
    pub key: String,
}

fn genesis_key() -> String {
    "genesis.json".into()
}

/// The chain.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::chain_name_stays())]
pub struct ChainSpec {
    /// Its name in the genesis document. The name of this object by default. Cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub name: Option<String>,
    /// The chain id that the genesis document must have: 64 hexadecimal digits. Any by default.
    /// Cannot be changed once it is set or there is a genesis.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::chain_id())]
    pub chain_id: Option<String>,
    /// Approves an upgrade of the chain's rules to this version. Without a value the protocol stays as it is, and a
    /// chain never returns to an earlier one. A new chain has 7, and a lower number is refused for it. Before 6, the
    /// operator holds a change of the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 7))]
    pub protocol: Option<u8>,
}

/// An image. The default is the one that the operator was installed with when this object was
/// created.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImageSpec {
    /// Registry and name, such as registry.example/cairn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 255))]
    #[x_kube(validation = rules::repository())]
    pub repository: Option<String>,
    /// Tag. If there is a digest, container runtimes ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    #[x_kube(validation = rules::tag())]
    pub tag: Option<String>,
    /// Digest: sha256: and 64 hexadecimal digits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 71))]
    #[x_kube(validation = rules::digest())]
    pub digest: Option<String>,
    /// When the image is pulled. IfNotPresent by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_policy: Option<PullPolicy>,
    /// Names of Secrets with the registry's credentials. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::object_names())]
    pub pull_secrets: Vec<String>,
}

/// When the image is pulled: IfNotPresent, Always or Never. IfNotPresent by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum PullPolicy {
    /// If the node does not have it.
    #[default]
    IfNotPresent,
    /// Before each start.
    Always,
    /// Never: the node must have it.
    Never,
}
