//! Checks whether a spec can be run, given what was observed. Pure. The result is a [`Checked`],
//! which `plan` and the manifests build on without further checks.
//!
//! A [`Refusal`] of the whole cluster stops all changes to it: what runs keeps running. A refusal
//! of one validator ([`Checked::barred`]) stops changes to that validator only, and one of a
//! field ([`Checked::skipped`]) stops nothing else.
//!
//! A *local* validator is one that this cluster runs. A *remote* validator belongs to the same chain,
//! and runs in another organisation or another Kubernetes cluster.
//!
//! The chain is *founded* once its genesis is published. A validator is *fenced* if `spec.fencedValidators` stops
//! it. The *generation* is `metadata.generation`, which grows with each edit of the spec, so an approval holds for
//! one version of the spec.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::{genesis::Genesis, protocol::Protocol};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, ResourceExt};

use crate::{
    access::{Access, own_keys_secret},
    condition::{ConditionType, Explanation, Reason},
    crd::{BlockchainCluster, BlockchainClusterSpec, RestoreSpec, ValidatorSpec},
    names::{ClusterName, LABEL_SHARDED_LEDGER},
    observe::Observed,
    power::Power,
};

mod access;
mod addresses;
mod conflicts;
mod edits;
mod federation;
mod genesis;
mod held_images;
pub mod image;
mod key_secrets;
mod kinds;
mod member_keys;
mod membership;
mod observers;
mod order;
mod readmission;
mod release;
mod requests;
mod spec;
mod store;
mod unlisted;
mod volumes;
mod written;

pub use crate::observe::PodDefaults;
pub(crate) use access::{STEP as ACCESS_STEP, wanted_access};
pub use addresses::Addresses;
pub(crate) use addresses::{elected_address, public_endpoint};
pub(crate) use edits::current_report;
pub use edits::{Listed, Outdated};
pub(crate) use federation::{
    find_founder, members_can_change, newest_report, protocol, voting_power,
};
pub(crate) use held_images::{ROLLING_PROTOCOL, WITHOUT_VOTE};
pub use key_secrets::KeySecrets;
pub(crate) use member_keys::member_key_secret;
pub use membership::{Joining, Membership, NewKeys, PowerChange};
pub use observers::ExistingObservers;
pub(crate) use observers::observer_key;
pub use order::{Backend, OrderChange};
pub use store::StoreChange;
pub(crate) use volumes::size_to_request;

use genesis::GenesisState;

/// A spec that passed the checks.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The cluster's namespace and name.
    pub name: ClusterName,
    /// The reference that owned objects carry.
    pub owner: OwnerReference,
    /// The cluster's uid, by which the operator recognises the objects that it owns.
    pub uid: String,
    /// The generation that was checked.
    pub generation: i64,
    /// The spec as it is run. It lacks the validators and members that can never vote, which are listed in
    /// `membership`. Fields that cannot be carried out have their present value, such as the class of a volume.
    pub spec: BlockchainClusterSpec,
    /// The genesis, once it is published or can be.
    pub genesis: Option<Genesis>,
    /// The protocol of the next block. `None` without a genesis.
    pub protocol: Option<u16>,
    /// The backup that validators with an empty volume begin with, until the chain has had a quorum.
    pub restore: Option<RestoreSpec>,
    /// The voting power of each validator of the next block. `None` without a genesis, or without validators.
    pub power: Option<Power>,
    /// Validators whose vote may still be needed. Their objects stay, whether the spec has them or not.
    pub needed: BTreeSet<String>,
    /// Whether the genesis was published: only then do validators vote, and change one at a time.
    pub founded: bool,
    /// What the genesis waits for, while there is none.
    pub waiting_for: String,
    /// The image of validators that have none of their own, with tag or digest.
    pub image: String,
    /// The image that the operator was installed with when the cluster was created.
    pub default_image: String,
    /// The images of a held ledger's validators that have one of their own.
    pub held_images: BTreeMap<String, String>,
    /// Whether the images of the spec wait for an upgrade of the protocol, which the spec approves.
    pub image_awaits_upgrade: bool,
    /// The access that nodes get now: their present one while `access_awaits` is set.
    pub access: Access,
    /// What the access of the spec waits for, as words that follow "waiting for".
    pub access_awaits: Option<String>,
    /// The name of the Secret with the own API keys, whether the nodes have it or not.
    pub own_keys_secret: String,
    /// Whether the cluster is a shard of a ShardedLedger.
    pub is_shard: bool,
    /// The operator's settings for all pods.
    pub pod_defaults: PodDefaults,
    /// Whether validators without `resources` get the default requests.
    pub has_default_requests: bool,
    /// Whether a person has set `cairndb.io/approve-update` to this generation. That starts a supervised update, retries
    /// a halted one, releases a held change of a member key, and accepts that a restart pauses writes because other
    /// local validators have lost their keys and cannot vote.
    pub approved: bool,
    /// Remote validators whose votes this generation's update does not wait for. A person names them in
    /// `cairndb.io/update-without`, independently of `approved`.
    pub approved_without: Vec<String>,
    /// How the spec's validators and those that vote differ.
    pub membership: Membership,
    /// The Secrets of member keys that the spec does not name. `spec` has them filled in.
    pub key_secrets: KeySecrets,
    /// The observers' key and volumes, as they exist.
    pub observers: ExistingObservers,
    /// How far the validators are on their way to `spec.order`.
    pub order_change: OrderChange,
    /// How far the validators are on their way to `spec.store`.
    pub store_change: StoreChange,
    /// Validators whose volume and pod the operator neither creates nor changes, and why: the volume is lost, being
    /// deleted or of another chain, or a change of the member key is held for a validator with a signer. The spec
    /// can still stop them.
    pub barred: BTreeMap<String, Refusal>,
    /// Fields that cannot be carried out, and why.
    pub skipped: Vec<Refusal>,
}

impl Checked {
    /// The backend that a validator gets now: an interim one while its order or store changes, and else that of the
    /// spec. The store's interim backend comes first, because it was derived from that of the order.
    #[must_use]
    pub fn backend_of(&self, validator: &ValidatorSpec) -> Backend {
        let name = &validator.name;
        let interim =
            self.store_change.interim.get(name).or_else(|| self.order_change.interim.get(name));
        interim.cloned().unwrap_or_else(|| Backend::from_spec(&self.spec))
    }

    /// The image of a validator, with tag or digest.
    #[must_use]
    pub fn image_of(&self, validator: &ValidatorSpec) -> String {
        match (self.held_images.get(&validator.name), &validator.image) {
            (Some(held), _) => held.clone(),
            (None, Some(own)) => image::resolve(own, &self.image),
            (None, None) => self.image.clone(),
        }
    }

    /// The name of the Secret with the own API keys, if the nodes accept them.
    pub(crate) fn own_keys(&self) -> Option<&str> {
        self.access.has_own_keys(&self.spec).then_some(&self.own_keys_secret)
    }

    /// The voting power, but `None` until the genesis is published, because no validator votes before.
    pub(crate) fn power_once_founded(&self) -> Option<&Power> {
        if self.founded { self.power.as_ref() } else { None }
    }

    /// Whether the validators can change by elections, now or after the upgrade that the spec approves.
    /// Before there is a genesis, the protocol of the spec counts.
    #[must_use]
    pub fn members_can_change(&self) -> bool {
        self.expected_rules().changes_validators() || self.awaits_upgrade()
    }

    /// Whether validators of other organisations may take part.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.spec.federation.is_some()
            || self.spec.bootstrap.genesis_ref.is_some()
            || self.membership.listed.is_some()
    }

    /// Whether the chain's protocol has observers. Before there is a genesis, the protocol of the spec counts.
    #[must_use]
    pub fn can_admit_observers(&self) -> bool {
        self.expected_rules().has_observers()
    }

    /// Whether the user's spec has only observers. Asking `self.spec` would not do: validators that can never vote
    /// were taken out of it, and are only in `membership.pending`.
    #[must_use]
    pub fn is_without_validators(&self) -> bool {
        self.spec.has_only_observers() && self.membership.pending.is_empty()
    }

    /// The rules of the next block. `None` without a genesis.
    #[must_use]
    pub fn rules(&self) -> Option<Protocol> {
        self.protocol.map(Protocol::of)
    }

    /// The rules of the next block, or before there is a genesis those that the spec asks for.
    fn expected_rules(&self) -> Protocol {
        self.rules().or(self.spec.approved_protocol()).unwrap_or(Protocol::DEFAULT)
    }

    /// Whether there is a chain, and its protocol keeps the validators and keys of the genesis.
    #[must_use]
    pub fn has_fixed_validators(&self) -> bool {
        self.rules().is_some_and(|rules| !rules.changes_validators())
    }

    /// Whether validators may get another image one at a time. Before the founding none of them votes.
    pub(crate) fn can_roll_images(&self) -> bool {
        !self.founded || self.rules().is_none_or(|rules| rules.includes(ROLLING_PROTOCOL))
    }

    /// Whether the spec approves a later protocol than the chain has.
    #[must_use]
    pub fn awaits_upgrade(&self) -> bool {
        match (self.rules(), self.spec.approved_protocol()) {
            (Some(rules), Some(approved)) => !rules.includes(approved),
            _ => false,
        }
    }
}

/// Why a spec cannot be run. Nothing is created or changed because of it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {message}")]
pub struct Refusal {
    /// The reason that the condition gets.
    pub reason: Reason,
    /// The condition that becomes false.
    pub condition: ConditionType,
    /// The field that would have to change.
    pub field: String,
    /// One sentence: what is wrong, and what would be right.
    pub message: String,
}

impl Refusal {
    /// A refusal that makes `SpecValid` false.
    fn of_spec(reason: Reason, field: &str, message: String) -> Self {
        Self { reason, condition: ConditionType::SpecValid, field: field.to_owned(), message }
    }

    /// A refusal of a value that is wrong whatever the state of the cluster.
    fn invalid(field: &str, message: String) -> Self {
        Self::of_spec(Reason::SpecInvalid, field, message)
    }

    /// The reason, and the message with its field.
    pub(crate) fn explanation(&self) -> Explanation {
        Explanation::new(self.reason.clone(), self.to_string())
    }
}

/// Checks a spec. Pure.
///
/// # Errors
/// The refusals of the whole cluster. All problems of the fields are returned together; the genesis is checked only
/// if there are none.
pub fn check(cluster: &BlockchainCluster, observed: &Observed) -> Result<Checked, Vec<Refusal>> {
    let key_secrets = KeySecrets::find(cluster, observed);
    let cluster = &key_secrets.fill(cluster);
    let name = cluster.cluster_name();
    let uid = cluster.uid().unwrap_or_default();
    let access = wanted_access(cluster, observed);
    let mut refusals = spec::check_fields(&cluster.spec);
    refusals.extend(access::check_plaintext(cluster, access));
    refusals.extend(access::check_public_classes(&cluster.spec, access));
    refusals.extend(conflicts::check_tikv_prefix(&cluster.spec, observed));
    refusals.extend(conflicts::check_owners(&uid, observed));
    refusals.extend(volumes::check_sizes(&cluster.spec));
    if !refusals.is_empty() {
        return Err(refusals);
    }
    let GenesisState { genesis, founded, waiting_for } =
        genesis::resolve(cluster, &name, observed)?;

    let mut spec = cluster.spec.clone();
    spec.tikv = cluster.spec.tikv.as_ref().map(|tikv| tikv.connection(&name));
    spec.bootstrap.restore = cluster.origin().cloned();
    let mut membership = Membership::before_genesis(&cluster.spec);
    let mut needed = BTreeSet::new();
    let mut power = None;
    // A cluster that has only observers keeps these defaults, because only validators report who votes now.
    if let Some(genesis) = &genesis
        && !cluster.spec.has_only_observers()
    {
        let present_power = voting_power(genesis, cluster, observed);
        membership = membership::compare(&mut spec, cluster, genesis, &present_power, observed);
        needed = federation::needed_validators(&present_power, cluster, observed);
        power = Some(present_power);
    }
    let mut skipped = volumes::adopt_existing(&name, &mut spec, observed);
    skipped.extend(kinds::check_installed(&spec, observed));

    let status = cluster.status.as_ref();
    let pinned_image = status.and_then(|status| status.default_image.as_deref());
    let default_image = pinned_image.unwrap_or(&observed.default_image).to_owned();
    let is_restored = status.is_some_and(|status| status.restored);
    let generation = cluster.metadata.generation.unwrap_or(0);
    let approval = cluster.approval().unwrap_or_default();
    let mut checked = Checked {
        owner: cluster.controller_owner_ref(&()).unwrap_or_default(),
        uid,
        generation,
        restore: if is_restored { None } else { spec.bootstrap.restore.clone() },
        image: image::resolve(&spec.image, &default_image),
        default_image,
        held_images: BTreeMap::new(),
        image_awaits_upgrade: false,
        access,
        access_awaits: None,
        own_keys_secret: own_keys_secret(cluster),
        is_shard: cluster.labels().contains_key(LABEL_SHARDED_LEDGER),
        spec,
        protocol: genesis.as_ref().map(|genesis| protocol(genesis, cluster, observed)),
        genesis,
        founded,
        waiting_for,
        power,
        needed,
        pod_defaults: observed.pod_defaults.clone(),
        has_default_requests: requests::has_default_requests(observed),
        approved: approval.update,
        approved_without: approval.without,
        membership,
        key_secrets,
        observers: observers::find_existing(cluster, &name, observed),
        order_change: OrderChange::default(),
        store_change: StoreChange::default(),
        barred: BTreeMap::new(),
        skipped,
        name,
    };
    access::hold(&mut checked, cluster, observed);
    release::check_nodes(&checked, observed).map_err(|refusal| vec![refusal])?;
    if !cluster.spec.has_only_observers() {
        held_images::hold_until_upgrade(&mut checked, cluster, observed);
        check_validators(&mut checked, cluster, observed);
    }
    Ok(checked)
}

/// The field in which a person names the protocol. That of a shard is in its ShardedLedger.
fn protocol_field(cluster: &BlockchainCluster) -> &'static str {
    let is_shard = cluster.labels().contains_key(LABEL_SHARDED_LEDGER);
    if is_shard { "spec.template.chain.protocol" } else { "spec.chain.protocol" }
}

/// Decides which parts of the spec can reach the validators now. Each check builds on the earlier ones.
fn check_validators(checked: &mut Checked, cluster: &BlockchainCluster, observed: &Observed) {
    readmission::hold_validators(checked, cluster);
    observers::skip_inadmissible(checked);
    checked.membership.unlisted_endpoints = unlisted::find_endpoints(checked, cluster, observed);
    checked.membership.addresses = addresses::find(checked, observed);
    key_secrets::allow_new_keys(checked, cluster);
    member_keys::hold_changes(checked, cluster, observed);
    readmission::hold_elections_of_keys(checked, cluster);
    volumes::bar_validators(checked, observed);
    let status = cluster.status.as_ref();
    // The store is chosen after the order, because `choose_stores` reads `checked.order_change`.
    order::choose_orders(checked, status.and_then(|status| status.order), observed);
    store::choose_stores(checked, status.and_then(|status| status.store), observed);
}
