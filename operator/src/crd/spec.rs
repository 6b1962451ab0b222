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
    /// The validators that this object runs: 1 to 31, each with a unique name. A federation needs at least four
    /// validators to tolerate a faulty validator. Leave the list out if this object runs only observers.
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

    /// Lets a removed validator or a replaced member key return. Each entry maps a validator's name to the time of the
    /// removal or replacement, which the condition with the reason ReadmissionHeld names. An entry covers only that one
    /// return. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::times")]
    pub readmit: BTreeMap<String, Time>,

    /// Observers are nodes that follow and verify the chain without a vote. They serve reads, and feed sinks. See
    /// docs/guides/observers.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observers: Option<ObserversSpec>,

    /// A gateway, which takes plain JSON from your applications and signs the transactions for them. {replicas: 2} is
    /// enough to run one. To remove a gateway that has served, first apply replicas: 0, and then remove this field. See
    /// docs/guides/kubernetes.md#run-a-gateway. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<super::LedgerGatewaySpec>,

    /// Regular backups of this ledger. The value is the spec of a LedgerBackupSchedule without backup.cluster, from
    /// which the operator makes the LedgerBackupSchedule NAME-backup. Removing this field deletes no backup. None by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "super::backup::schedule_of_own_cluster")]
    pub backup_schedule: Option<serde_json::Value>,

    /// At most 15 observers that run elsewhere, and that the validators of this object admit. Each of these observers
    /// can read the whole ledger. Removing an entry revokes that observer's access. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 15))]
    #[x_kube(validation = rules::observer_keys_differ())]
    pub admitted_observers: Vec<AdmittedObserver>,

    /// Links to other ledgers, over which assets can move. See docs/guides/links.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub links: Option<super::LinksSpec>,

    /// How the chain begins. By default the operator collects the public keys of the validators, and publishes the
    /// genesis document. This field cannot be changed, except that you can remove a restore that has finished.
    #[serde(default)]
    #[x_kube(validation = rules::bootstrap_stays())]
    pub bootstrap: BootstrapSpec,

    /// The name, the id and the protocol of the chain.
    #[serde(default)]
    pub chain: ChainSpec,

    /// The validators' image. Fields that you leave out come from status.defaultImage.
    #[serde(default)]
    pub image: ImageSpec,

    /// How the validators order transactions. The operator applies a change to one validator at a time.
    #[serde(default)]
    pub order: OrderSpec,

    /// How long a proposer waits for the log to order a batch of transactions: 1ms to 500ms. A change restarts the
    /// validators, one at a time. See docs/guides/tikv.md#when-tikv-orders. 50ms by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = rules::log_wait())]
    pub log_wait: Option<String>,

    /// Where the validators store blocks and state. After a change, each validator copies its blocks to the new store,
    /// and goes on voting meanwhile.
    #[serde(default)]
    pub store: StoreSpec,

    /// The TiKV cluster. Set this field if order.type or store.type is TiKV, and only then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tikv: Option<TikvSpec>,

    /// The validators' volumes.
    #[serde(default)]
    pub storage: StorageSpec,

    /// Lets the validators drop old blocks. A validator drops a block only when a verified LedgerBackup has that block,
    /// or when enough other validators keep all blocks. Unless retention.history is Backup, a validator that drops
    /// blocks keeps no search index and no index of accounts. This field does not apply to observers. See
    /// docs/guides/pruning.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<super::BlockRetention>,

    /// The API that clients call: who may use it, its Service, its routes from outside, and its certificate.
    #[serde(default)]
    pub api: ApiSpec,

    /// How the operator applies changes that need a restart, such as a new image or configuration. It restarts one
    /// validator at a time.
    #[serde(default)]
    pub update: UpdateSpec,

    /// How the federation keeps its quorum while Kubernetes nodes are drained or fail.
    #[serde(default)]
    pub availability: AvailabilitySpec,

    /// CPU and memory of each validator; see docs/guides/sizing.md. If you create a ledger without this field, each
    /// validator requests 100m of CPU and 384Mi of memory. The value {} requests nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,

    /// Labels that the Kubernetes node of a validator must have. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::node_labels")]
    pub node_selector: BTreeMap<String, String>,

    /// Taints that the validators tolerate. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,

    /// The PriorityClass of the validators' pods. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub priority_class_name: Option<String>,

    /// Labels for all objects that the operator makes for this ledger, except for backups. The pods get the labels too,
    /// so a change restarts the validators, one at a time. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::labels")]
    pub common_labels: BTreeMap<String, String>,

    /// Annotations for all objects that the operator makes for this ledger. The pods get the annotations too, so a
    /// change restarts the validators, one at a time. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::annotations")]
    pub common_annotations: BTreeMap<String, String>,

    /// Change this text, for example to the present time, to restart the validators. They restart as in an update. None
    /// by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub restarted_at: Option<String>,

    /// An HTTP proxy for requests to an OpenID provider, to a trace collector, and to buckets with backups. Connections
    /// between nodes, to TiKV and to the metadata services of clouds never use the proxy. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<ProxySpec>,

    /// A PodTemplateSpec that is merged over the operator's template for the validators' pods. Use it for settings that
    /// have no field in this spec.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::pod_overrides")]
    pub pod_overrides: Option<serde_json::Value>,

    /// Further settings for the validators' `cairn.toml`, such as `{"mempool": {"transactions": 20000}}`. You cannot
    /// set what the operator writes itself. See docs/reference/configuration.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::config")]
    pub config: Option<serde_json::Value>,

    /// Who may connect to the validators over the network.
    #[serde(default)]
    pub network_policy: NetworkPolicySpec,

    /// Objects for Prometheus and Grafana. The PodMonitor and the PrometheusRule need the Prometheus operator.
    #[serde(default)]
    pub monitoring: MonitoringSpec,

    /// The names of validators to stop. The operator stops their pods at once, even if the ledger loses its quorum.
    /// Their volumes stay, unless their claims are being deleted. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Set)]
    #[schemars(length(max = 31), inner(length(max = 20)))]
    pub fenced_validators: Vec<String>,

    /// True stops all pods, and keeps all volumes. A pod whose claim is being deleted keeps running. While paused is
    /// true, this field has no effect. False by default.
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
    /// The validator's name in the federation: a DNS label of at most 20 characters. It cannot be changed.
    #[schemars(length(max = 20))]
    #[x_kube(validation = rules::validator_name())]
    #[x_kube(validation = rules::validator_name_is_free())]
    pub name: String,
    /// The validator's voting power, at least 1. 1 by default.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = u32::MAX))]
    pub power: u32,
    /// A Secret with the validator's private member key. Without this field, spec.memberKeys decides where the key is.
    /// If you name another key, the validator restarts, and votes again when the other validators have elected that
    /// key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_key_secret: Option<SecretKeyRef>,
    /// A container that signs for the validator with a member key in a KMS or HSM. memberKeySecret must then hold a
    /// signer file, which names the public key and the signer's socket. See docs/guides/access.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_key_signer: Option<SignerSpec>,
    /// The host:port at which the validators of other organisations reach this validator's mesh port. The validator
    /// announces this address to them, also after a change. By default it is the address of the load balancer of
    /// meshService, or else of the validator's Service inside the Kubernetes cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 261))]
    #[x_kube(validation = rules::host_port())]
    pub endpoint: Option<String>,
    /// A Service through which other organisations reach the validator's mesh port, the port for connections between
    /// nodes. If the Service has a load balancer, status.members shows its address. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mesh_service: Option<ServiceSpec>,
    /// An image for only this validator. spec.image by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageSpec>,
    /// CPU and memory of this validator. The value replaces spec.resources as a whole, including the limits.
    /// spec.resources by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
    /// The volume of this validator. spec.storage.data by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<VolumeSpec>,
    /// Labels that the Kubernetes node of this validator must have. spec.nodeSelector by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::node_labels")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints that this validator tolerates. spec.tolerations by default.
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
    /// The name of the organisation that runs this Kubernetes cluster. status.trust adds up the voting power by these
    /// names. self by default.
    #[serde(default = "this_domain")]
    #[schemars(length(min = 1, max = 253))]
    pub admin_domain: String,
    /// The validators of other organisations: at most 127, each with a unique name. Deleting an entry is a vote to
    /// remove that validator, so an empty list is a vote to remove them all. If the whole field is missing, nobody is
    /// removed. None by default.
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
    /// The validator's name in the federation: a DNS label of at most 63 characters.
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::member_name())]
    pub name: String,
    /// The validator's public consensus key, in base58 or as an address.
    #[serde(deserialize_with = "crate::crd::keys::bare")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::public_key())]
    pub consensus_key: String,
    /// The validator's public member key, in base58 or as an address.
    #[serde(deserialize_with = "crate::crd::keys::bare")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::public_key())]
    pub member_key: String,
    /// The validator's voting power, at least 1. 1 by default.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = u32::MAX))]
    pub power: u32,
    /// The host:port of the validator's mesh port, such as bob.example:9987. A change needs no election.
    #[schemars(length(max = 261))]
    #[x_kube(validation = rules::host_port())]
    pub endpoint: String,
    /// The name of the organisation that runs the validator.
    #[schemars(length(min = 1, max = 253))]
    pub admin_domain: String,
}

/// How the genesis is created.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_bootstrap())]
pub struct BootstrapSpec {
    /// A ConfigMap with the genesis document that the federation has agreed on. While that ConfigMap does not exist,
    /// status.members shows the validators' public keys, which the document needs. Without this field, the operator
    /// creates the document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub genesis_ref: Option<ConfigMapKeyRef>,
    /// A backup from which the validators restore the ledger, after all its volumes were lost. Each validator needs its
    /// earlier member key, either in the same Secret as before or in memberKeySecret. You can remove this field once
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
    /// The chain's name in the genesis document. It cannot be changed. The name of this object by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub name: Option<String>,
    /// The chain id that the genesis document must have: 64 hexadecimal digits. This field cannot be changed once it is
    /// set, or once the ledger has a genesis. Any by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::chain_id())]
    pub chain_id: Option<String>,
    /// Approves an upgrade of the chain to this protocol, which is the version of the ledger's rules. Without this
    /// field, the chain keeps its protocol. A chain never returns to an earlier protocol. A new chain has protocol 7,
    /// and the operator refuses a lower number for it. See docs/guides/upgrade.md#upgrade-the-protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 7))]
    pub protocol: Option<u8>,
}

/// An image. The default is the one that the operator was installed with when this object was
/// created.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ImageSpec {
    /// The image's registry and name, such as registry.example/cairn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 255))]
    #[x_kube(validation = rules::repository())]
    pub repository: Option<String>,
    /// The image's tag. If digest is set too, container runtimes ignore the tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128))]
    #[x_kube(validation = rules::tag())]
    pub tag: Option<String>,
    /// The image's digest: the prefix sha256: and 64 hexadecimal digits.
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
