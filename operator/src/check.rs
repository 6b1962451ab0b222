//! Checks whether a spec can be run, given what was observed. Pure. The result is a [`Checked`],
//! which `plan` and the manifests build on without further checks.
//!
//! A [`Refusal`] of the whole cluster stops all changes to it: what runs keeps running. A refusal
//! of one validator ([`Checked::barred`]) stops changes to that validator only, and one of a
//! field ([`Checked::skipped`]) stops nothing else.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::{genesis::Genesis, protocol::Protocol};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::{Resource, ResourceExt};

use crate::{
    crd::{
        BlockchainCluster, BlockchainClusterSpec, OrderKind, RestoreSpec, StoreKind, ValidatorSpec,
    },
    names::{ANNOTATION_APPROVE, ANNOTATION_UPDATE_WITHOUT, ClusterName},
    observe::Observed,
    power::Power,
};

mod addresses;
mod edits;
mod genesis;
pub mod image;
mod kinds;
mod member_keys;
mod membership;
mod observers;
mod order;
mod requests;
mod spec;
mod store;
mod unlisted;
mod volumes;
mod written;

pub use crate::observe::PodDefaults;
pub use addresses::Addresses;
pub use edits::{Listed, Outdated};
pub use membership::{Joining, Membership, NewKeys};
pub(crate) use membership::{
    can_change, elected_address, newest_report, protocol, public_endpoint, voting_power,
};
pub use observers::ExistingObservers;
pub(crate) use observers::observer_key;
pub use order::{Backend, OrderChange};
pub use store::StoreChange;

/// A spec that passed the checks.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The cluster's namespace and name.
    pub name: ClusterName,
    /// The reference that owned objects carry.
    pub owner: OwnerReference,
    /// The object's uid.
    pub uid: String,
    /// The generation that was checked.
    pub generation: i64,
    /// The spec as it is run: without validators and members that can never vote, which are listed in
    /// `membership`.
    pub spec: BlockchainClusterSpec,
    /// The genesis, once it is published or can be.
    pub genesis: Option<Genesis>,
    /// The protocol of the next block. `None` without a genesis.
    pub protocol: Option<u16>,
    /// The backup that validators with an empty volume begin with, until the chain has had a quorum.
    pub restore: Option<RestoreSpec>,
    /// The voting power of each validator of the next block. `None` without a genesis, or without validators.
    pub power: Option<Power>,
    /// Validators whose objects stay, whether the spec has them or not.
    pub needed: BTreeSet<String>,
    /// Whether the genesis was published: only then do validators vote, and change one at a time.
    pub founded: bool,
    /// What the genesis waits for, while there is none.
    pub waiting_for: String,
    /// The image of validators that have none of their own, with tag or digest.
    pub image: String,
    /// The image that the operator was installed with when the cluster was created.
    pub default_image: String,
    /// What else the operator was installed with, for all pods.
    pub pod_defaults: PodDefaults,
    /// Whether validators without `resources` get the default requests.
    pub has_default_requests: bool,
    /// Whether a person approved this generation's update.
    pub approved: bool,
    /// Validators elsewhere whose votes this generation's update does not wait for, as a person decided.
    pub approved_without: Vec<String>,
    /// How the spec's validators and those that vote differ.
    pub membership: Membership,
    /// What exists of the observers.
    pub observers: ExistingObservers,
    /// How far the validators are on their way to `spec.order`.
    pub order_change: OrderChange,
    /// How far they are on their way to `spec.store`.
    pub store_change: StoreChange,
    /// Validators whose volume and pod are not changed, and why.
    pub barred: BTreeMap<String, Refusal>,
    /// Fields that cannot be carried out, and why.
    pub skipped: Vec<Refusal>,
}

impl Checked {
    /// The backend that a validator gets now.
    #[must_use]
    pub fn backend_of(&self, validator: &ValidatorSpec) -> Backend {
        let interim = self.store_change.interim.get(&validator.name);
        let interim = interim.or_else(|| self.order_change.interim.get(&validator.name));
        interim.cloned().unwrap_or_else(|| Backend::of(&self.spec))
    }

    /// The image of a validator, with tag or digest.
    #[must_use]
    pub fn image_of(&self, validator: &ValidatorSpec) -> String {
        let own = validator.image.as_ref();
        own.map_or_else(|| self.image.clone(), |own| image::resolve(own, &self.image))
    }

    /// Whether the validators can change by elections, now or after the upgrade that the spec approves.
    /// Before there is a genesis, as the spec says.
    #[must_use]
    pub fn members_can_change(&self) -> bool {
        let rules = self.rules().unwrap_or_else(|| Protocol::of(self.spec.protocol().into()));
        rules.changes_validators() || self.awaits_upgrade()
    }

    /// Whether validators of other organisations may take part.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        self.spec.federation.is_some() || self.spec.bootstrap.genesis_ref.is_some()
    }

    /// Whether the chain's protocol has observers. Before there is a genesis, as the spec says.
    #[must_use]
    pub fn can_admit_observers(&self) -> bool {
        self.rules().unwrap_or_else(|| Protocol::of(self.spec.protocol().into())).has_observers()
    }

    /// Whether the cluster has only observers. `spec` also lacks validators if none of them can ever vote.
    #[must_use]
    pub fn is_without_validators(&self) -> bool {
        self.spec.has_only_observers() && self.membership.pending.is_empty()
    }

    /// The rules of the next block. `None` without a genesis.
    #[must_use]
    pub fn rules(&self) -> Option<Protocol> {
        self.protocol.map(Protocol::of)
    }

    /// Whether there is a chain, and its protocol keeps the validators and keys of the genesis.
    #[must_use]
    pub fn has_fixed_validators(&self) -> bool {
        self.rules().is_some_and(|rules| !rules.changes_validators())
    }

    /// Whether the spec approves a later protocol than the chain has.
    #[must_use]
    pub fn awaits_upgrade(&self) -> bool {
        let both = self.rules().zip(self.spec.approved_protocol());
        both.is_some_and(|(rules, approved)| !rules.includes(approved))
    }
}

/// Why a spec cannot be run. Nothing is created or changed because of it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {message}")]
pub struct Refusal {
    /// The reason in CamelCase, for the condition.
    pub reason: &'static str,
    /// The condition that becomes false.
    pub condition: &'static str,
    /// The field that would have to change.
    pub field: String,
    /// One sentence: what is wrong, and what would be right.
    pub message: String,
}

/// Checks a spec. Pure.
///
/// # Errors
/// Everything that is wrong, not only the first problem.
pub fn check(cluster: &BlockchainCluster, observed: &Observed) -> Result<Checked, Vec<Refusal>> {
    let name = ClusterName {
        namespace: cluster.namespace().unwrap_or_default(),
        name: cluster.name_any(),
    };
    let uid = cluster.uid().unwrap_or_default();
    let mut refusals = spec::refusals(&cluster.spec);
    refusals.extend(rivals(cluster, observed));
    refusals.extend(foreign_objects(&uid, observed));
    refusals.extend(volumes::refusals(&cluster.spec));
    if !refusals.is_empty() {
        return Err(refusals);
    }
    let found = genesis::resolve(cluster, &name, observed)?;
    if let Some(refusal) = order::refusal_to_found(&cluster.spec, found.founded) {
        return Err(vec![refusal]);
    }
    let governed = found.genesis.as_ref().filter(|_| !cluster.spec.has_only_observers());
    let power = governed.map(|genesis| voting_power(genesis, cluster, observed));
    let (mut spec, membership) = match found.genesis.as_ref().zip(power.as_ref()) {
        Some(ledger) => membership::reconcile(cluster, &name, ledger, observed),
        None => (cluster.spec.clone(), Membership::before_genesis(&cluster.spec)),
    };
    let needed = power.as_ref().map(|it| membership::still_needed(it, cluster, observed));
    let status = cluster.status.as_ref();
    let pinned = status.and_then(|status| status.default_image.as_deref());
    let default_image = pinned.unwrap_or(&observed.default_image).to_owned();
    let image = image::resolve(&spec.image, &default_image);
    let protocol = found.genesis.as_ref().map(|genesis| protocol(genesis, cluster, observed));
    let mut skipped = volumes::adopt_existing(&name, &mut spec, observed);
    skipped.extend(kinds::not_installed(&spec, observed));
    let is_restored = status.is_some_and(|status| status.restored);
    let generation = cluster.metadata.generation.unwrap_or(0);
    let approval = cluster.annotations().get(ANNOTATION_APPROVE);
    let mut checked = Checked {
        owner: cluster.controller_owner_ref(&()).unwrap_or_default(),
        uid,
        generation,
        restore: spec.bootstrap.restore.clone().filter(|_| !is_restored),
        protocol,
        spec,
        founded: found.founded,
        genesis: found.genesis,
        power,
        needed: needed.unwrap_or_default(),
        waiting_for: found.waiting_for,
        image,
        default_image,
        pod_defaults: observed.pod_defaults.clone(),
        has_default_requests: requests::has_default_requests(observed),
        approved: approval.is_some_and(|approval| *approval == generation.to_string()),
        approved_without: approved_without(cluster, generation),
        membership,
        observers: observers::existing(cluster, &name, observed),
        order_change: OrderChange::default(),
        store_change: StoreChange::default(),
        barred: BTreeMap::new(),
        skipped,
        name,
    };
    if cluster.spec.has_only_observers() {
        return Ok(checked);
    }
    observers::skip_inadmissible(&mut checked);
    checked.membership.unlisted_endpoints = unlisted::endpoints(&checked, cluster, observed);
    checked.membership.addresses = addresses::find(&checked, observed);
    member_keys::hold_changes(&mut checked, observed);
    let barred = volumes::barred(&checked, observed);
    checked.barred.extend(barred);
    choose_backends(&mut checked, cluster, observed);
    Ok(checked)
}

/// Decides the order of each validator, and then its store, which may need TiKV for longer.
fn choose_backends(checked: &mut Checked, cluster: &BlockchainCluster, observed: &Observed) {
    let status = cluster.status.as_ref();
    let (change, order_held) = order::next_step(checked, status.and_then(|it| it.order), observed);
    checked.order_change = change;
    let (change, store_held) = store::next_step(checked, status.and_then(|it| it.store), observed);
    checked.store_change = change;
    checked.skipped.extend(order_held.into_iter().chain(store_held));
}

/// Two ledgers with one prefix would overwrite each other. The cluster that had it first keeps it.
fn rivals(cluster: &BlockchainCluster, observed: &Observed) -> Option<Refusal> {
    let spec = &cluster.spec;
    let uses_tikv = spec.order.kind == OrderKind::TiKV || spec.store.kind == StoreKind::TiKV;
    let range = spec.tikv.as_ref().filter(|_| uses_tikv)?.key_range();
    let rival = observed.prefix_rivals.first()?;
    Some(Refusal {
        reason: "PrefixConflict",
        condition: "SpecValid",
        field: "spec.tikv.keyPrefix".into(),
        message: format!(
            "the cluster {rival} uses {range} in this TiKV cluster: each ledger needs its own"
        ),
    })
}

/// Objects that a deleted cluster of the same name still owns.
fn foreign_objects(uid: &str, observed: &Observed) -> Option<Refusal> {
    let mut objects = observed.objects.iter();
    let ((kind, name), live) =
        objects.find(|(_, live)| controller_of(live).is_some_and(|owner| owner != uid))?;
    let owner = controller(live)?;
    let text = |field: &str| owner[field].as_str().unwrap_or_default();
    Some(Refusal {
        reason: "NameConflict",
        condition: "Progressing",
        field: "metadata.name".into(),
        message: format!(
            "the {} {name} belongs to the {} {} with the uid {}: the operator waits until it is deleted",
            kind.names().kind,
            text("kind"),
            text("name"),
            text("uid")
        ),
    })
}

/// The uid of the owner that controls an object.
pub(crate) fn controller_of(live: &serde_json::Value) -> Option<&str> {
    controller(live)?["uid"].as_str()
}

fn controller(live: &serde_json::Value) -> Option<&serde_json::Value> {
    let owners = live.pointer("/metadata/ownerReferences")?.as_array()?;
    owners.iter().find(|owner| owner["controller"] == true)
}

/// The names in the annotation [`ANNOTATION_UPDATE_WITHOUT`], if it is for this generation.
fn approved_without(cluster: &BlockchainCluster, generation: i64) -> Vec<String> {
    let value = cluster.annotations().get(ANNOTATION_UPDATE_WITHOUT);
    let names = value.and_then(|value| value.strip_prefix(&format!("{generation}:")));
    names.into_iter().flat_map(|names| names.split(',')).map(|it| it.trim().to_owned()).collect()
}
