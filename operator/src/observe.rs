//! Observes a cluster: the objects with its label, its pods, and the reports of its validators.
//! A failed request gives an error, never an old value. Only a failure to list Events is just logged.
//!
//! A *report* ([`NodeReport`]) is what a node says of itself on its admin port; to *probe* a node is to ask for it.
//! `watch` fills the `cache` with objects, and `reader` combines them and the reports into an [`Observed`].

pub(crate) mod cache;
pub(crate) mod probe;
pub(crate) mod reader;
mod refused;
mod rivals;
mod trim;
pub(crate) mod watch;

use std::collections::{BTreeMap, BTreeSet};

use cairn_api_types::{
    NodeIdentity, NodeStatus, ObserverState, SinkStatus, attention::Attention, links::LinkStatus,
};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use crate::manifest::{Kind, Mutations};

pub use cairn_api_types::{MemberEntry, OpenElection};
pub use probe::ProbeError;

/// The report of a node, or the reason why it could not be asked.
pub type ProbeResult = Result<NodeReport, ProbeError>;

/// The complete input of `check`, `plan` and `report`, apart from the cluster itself.
#[derive(Clone, Debug)]
pub struct Observed {
    /// The time of the observation. It decides deadlines and turns.
    pub now: Timestamp,
    /// The objects that the operator wrote for this cluster, by kind and name, as the API server
    /// returns them.
    pub objects: BTreeMap<(Kind, String), Value>,
    /// Pods of validators, by the validator's name.
    pub pods: BTreeMap<String, Pod>,
    /// Reports of validators by name, or why one could not be asked. Validators without a pod have
    /// no entry.
    pub nodes: BTreeMap<String, ProbeResult>,
    /// The pods of observers, and their reports.
    pub observers: ObserverPods,
    /// The genesis document of the ConfigMap in `bootstrap.genesisRef`, if it exists.
    pub genesis_reference: Option<String>,
    /// Clusters that had the same TiKV prefix first, as namespace/name.
    pub prefix_rivals: Vec<String>,
    /// Optional kinds whose CRDs are installed.
    pub installed: BTreeSet<Kind>,
    /// The image that the operator was installed with, for clusters that set none.
    pub default_image: String,
    /// The operator's settings for the pods of all clusters.
    pub pod_defaults: PodDefaults,
    /// Why validators have no pod, or why its files cannot be mounted, as far as Kubernetes says it.
    pub refused_pods: BTreeMap<String, String>,
    /// What admission control, such as a webhook, changed in the last writes of this process. The plan accepts these
    /// differences, or it would write such an object in every pass.
    pub mutations: Mutations,
}

impl Observed {
    /// An existing object of this cluster.
    pub(crate) fn object(&self, kind: Kind, name: impl Into<String>) -> Option<&Value> {
        self.objects.get(&(kind, name.into()))
    }

    pub(crate) fn has_object(&self, kind: Kind, name: impl Into<String>) -> bool {
        self.object(kind, name).is_some()
    }

    /// The report of a validator, if it answered.
    pub(crate) fn report(&self, validator: &str) -> Option<&NodeReport> {
        self.nodes.get(validator)?.as_ref().ok()
    }

    /// The reports of all validators that answered, sorted by the validator's name.
    pub(crate) fn reports(&self) -> impl Iterator<Item = &NodeReport> {
        self.nodes.values().flatten()
    }
}

/// The pods and reports of a cluster's observers, by ordinal. They are kept apart from the validators, so that
/// nothing counts them towards a quorum.
#[derive(Clone, Debug, Default)]
pub struct ObserverPods {
    /// The pods that exist, also those of replicas that the spec has dropped.
    pub pods: BTreeMap<u32, Pod>,
    /// Their reports, or why one could not be asked.
    pub nodes: BTreeMap<u32, ProbeResult>,
    /// Why one has no pod, or why its files cannot be mounted.
    pub refused: BTreeMap<u32, String>,
}

/// The operator's settings for the pods of all clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodDefaults {
    /// Secrets to pull images with, if a cluster names none.
    pub pull_secrets: Vec<String>,
    /// Whether the platform chooses user and groups, as OpenShift does.
    pub platform_user: bool,
    /// The namespace from which the operator connects to admin ports; any, if it is not known.
    pub operator_namespace: Option<String>,
    /// The ClusterRole of the pods that make a ledger's Secrets.
    pub secrets_role: String,
    /// Whether validators get no Secret for their resume keys, because the operator may write no Roles.
    pub without_resume_keys: bool,
}

/// The part of a node's [`NodeStatus`] and [`NodeIdentity`] that decisions depend on. A pass is skipped only while the
/// validators' reports stay the same, so `run/unchanged.rs` has to mask each field that changes all the time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// `founding` until it has a genesis, then `running`.
    pub phase: String,
    /// Its name in the federation.
    pub validator: String,
    /// The chain id in hexadecimal; empty while it is founding.
    pub chain_id: String,
    /// Its public consensus key, base58.
    pub consensus_key: String,
    /// Its member's public key, base58.
    pub member_key: String,
    /// Height of its last block.
    pub height: u64,
    /// The height that it knows the chain to have, by a certificate or from more than a third of the voting power.
    pub best_peer: u64,
    /// Whether it considers itself ready; its pod follows with the next readiness probe.
    pub ready: bool,
    /// Why it is not ready.
    pub not_ready_because: Option<String>,
    /// The highest block that it had once, if its store now ends before that block.
    pub lost_blocks_to: Option<u64>,
    /// Why it takes no transactions: its volume is almost full.
    pub reads_only_because: Option<String>,
    /// Whether it votes: it may sign, and has signed while others decided.
    pub voting: bool,
    /// Why it does not vote.
    pub not_voting_because: Option<String>,
    /// Names of the validators whose votes it has received lately, its own included.
    pub voting_validators: BTreeSet<String>,
    /// The voting validators to which it has no connection: other validators relay their votes.
    pub relayed_validators: BTreeSet<String>,
    /// How many voters may be lost, the strongest first, before no quorum is left; -1 without a quorum.
    pub quorum_margin: i64,
    /// The voting power of each validator of the next block; `None` until it has opened its chain.
    pub voting_power: Option<BTreeMap<String, u64>>,
    /// The keys and the address of each validator of the next block.
    pub members: BTreeMap<String, MemberEntry>,
    /// Whether the chain has retired its consensus key, so that its next start makes a new one.
    pub consensus_key_retired: bool,
    /// The protocol of the next block; 0 until it has opened its chain.
    pub protocol: u16,
    /// Its genesis document. It is only requested during a restore.
    pub genesis: Option<String>,
    /// The open elections.
    pub elections: Vec<OpenElection>,
    /// Why no election leads to the validators of the spec.
    pub no_election_because: Option<String>,
    /// Why it cannot admit or revoke the observers of its list.
    pub observers_problem: Option<String>,
    /// Whether it leads the log.
    pub leads: bool,
    /// Whether it sees a quorum.
    pub quorum: bool,
    /// Why it sees no quorum.
    pub no_quorum_because: Option<String>,
    /// Unix time at which the API's certificate expires; 0 without TLS.
    pub certificate_expiry: i64,
    /// Why files of its Secrets, which were changed while it runs, are not in force.
    pub rejected_files: Vec<String>,
    /// Why the signer of its member key fails.
    pub signer_problem: Option<String>,
    /// What needs a person, the most severe first.
    pub attention: Vec<Attention>,
    /// Its state, if it is an observer. `member_key` is then the key that a member admits.
    pub observer: Option<ObserverState>,
    /// The sinks that an observer runs. Empty for a validator, because no condition reports on its sinks.
    pub sinks: Vec<SinkStatus>,
    /// The store that it uses, as in `cairn.toml`; `None` until it has opened the store.
    pub store: Option<String>,
    /// The progress of a change of its store.
    pub store_change: Option<String>,
    /// Its links to other ledgers, without the moves and the carrier, which change all the time.
    pub links: Vec<LinkStatus>,
    /// Why the links cannot become those of the spec.
    pub links_problem: Option<String>,
    /// The heights of the chain's recoveries.
    pub recoveries: Vec<u64>,
    /// By how many seconds the clocks of the federation are ahead of the operator's; 0 if they nearly agree.
    pub clock_ahead_seconds: i64,
    /// The version of its program.
    pub version: String,
}

impl NodeReport {
    /// Combines the responses of `/status` and `/identity`. The caller adds the genesis and the offset of the clocks.
    fn from_responses(status: NodeStatus, identity: &NodeIdentity) -> Self {
        // Without any connection, no peer can relay a vote.
        let has_peers = !status.peers.is_empty();
        let mut relayed_validators = BTreeSet::from_iter(status.voting_validators.iter().cloned());
        relayed_validators
            .retain(|name| has_peers && *name != status.validator && !status.peers.contains(name));
        let without_moves =
            |link| LinkStatus { carrying: false, open_moves: 0, oldest_move_seconds: 0, ..link };
        Self {
            attention: status.needs_attention(),
            relayed_validators,
            phase: status.phase.to_string(),
            consensus_key: identity.consensus_key.to_string(),
            member_key: identity.member_key.to_string(),
            voting_validators: status.voting_validators.into_iter().collect(),
            quorum_margin: status.quorum_margin,
            voting_power: Some(status.voting_power).filter(|power| !power.is_empty()),
            genesis: None,
            clock_ahead_seconds: 0,
            validator: status.validator,
            chain_id: status.chain_id,
            height: status.height,
            best_peer: status.best_peer,
            ready: status.ready,
            not_ready_because: status.not_ready_because,
            lost_blocks_to: status.lost_blocks_to,
            reads_only_because: status.reads_only_because,
            voting: status.voting,
            not_voting_because: status.not_voting_because,
            members: status.members,
            consensus_key_retired: status.consensus_key_retired,
            protocol: status.protocol,
            elections: status.elections,
            no_election_because: status.no_election_because,
            observers_problem: status.observers_problem,
            leads: status.leads,
            quorum: status.quorum,
            no_quorum_because: status.no_quorum_because,
            certificate_expiry: status.certificate_expiry,
            rejected_files: status.rejected_files,
            signer_problem: status.signer_problem,
            sinks: if status.observer.is_some() { status.sinks } else { vec![] },
            observer: status.observer.map(|observer| observer.state),
            store: status.store,
            store_change: status.store_change,
            links: status.ledger_links.into_iter().map(without_moves).collect(),
            links_problem: status.links_problem,
            recoveries: status.recoveries,
            version: status.version,
        }
    }
}
