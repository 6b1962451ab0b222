//! The input of a plan, and functions that all parts of the plan use.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::turns::Turns;
use crate::{
    check::Checked,
    crd::{BlockchainCluster, OperationStatus, ValidatorSpec},
    health::Health,
    manifest::{Kind, Manifest},
    objects::{self, MissingVotes},
    observe::Observed,
    votes::{Vote, Votes},
};

/// The cluster, its checked spec, the observation, and the manifests.
pub(super) struct PlanInput<'a> {
    pub(super) cluster: &'a BlockchainCluster,
    pub(super) checked: &'a Checked,
    pub(super) observed: &'a Observed,
    /// The objects around the validators, without optional kinds that are not installed. Made once,
    /// because making manifests takes most of the time of a plan.
    pub(super) surroundings: Vec<Manifest>,
    /// The StatefulSets by validator, for the same reason.
    stateful_sets: BTreeMap<&'a str, Manifest>,
}

impl<'a> PlanInput<'a> {
    pub(super) fn new(
        cluster: &'a BlockchainCluster,
        checked: &'a Checked,
        observed: &'a Observed,
    ) -> Self {
        let is_known = |kind: Kind| !kind.is_optional() || observed.installed.contains(&kind);
        let mut surroundings = objects::surroundings(checked, &missing_votes(checked, observed));
        surroundings.retain(|manifest| is_known(manifest.kind));
        let stateful_sets = (checked.spec.validators.iter())
            .map(|v| (v.name.as_str(), objects::stateful_set(checked, v)))
            .collect();
        Self { cluster, checked, observed, surroundings, stateful_sets }
    }

    /// The change that is recorded in the status.
    pub(super) fn operation(&self) -> Option<&'a OperationStatus> {
        self.cluster.status.as_ref()?.operation.as_ref()
    }

    /// An existing object.
    pub(super) fn live(&self, kind: Kind, name: &str) -> Option<&'a Value> {
        self.observed.objects.get(&(kind, name.to_owned()))
    }

    /// The state of a validator.
    pub(super) fn health(&self, validator: &str) -> Health<'a> {
        Health::of(self.observed, validator)
    }

    /// Whether this Kubernetes cluster runs a validator.
    pub(super) fn runs_here(&self, validator: &str) -> bool {
        runs_here(self.checked, self.observed, validator)
    }

    /// Whether the spec stops a validator.
    pub(super) fn is_fenced(&self, validator: &str) -> bool {
        self.checked.spec.fenced_validators.iter().any(|fenced| fenced == validator)
    }

    /// Whether a validator cannot vote until a person acts, because its volume is lost: it has none,
    /// or another key than a chain without elections knows.
    pub(super) fn has_lost_its_key(&self, validator: &str) -> bool {
        let checked = self.checked;
        let health = self.health(validator);
        let has_no_volume =
            checked.barred.get(validator).is_some_and(|it| it.reason == "VolumeLost");
        let genesis = checked.genesis.as_ref().filter(|_| checked.has_fixed_validators());
        let founder = genesis.and_then(|it| it.validators().iter().find(|it| it.name == validator));
        let has_another_key = founder.zip(health.report()).is_some_and(|(founder, report)| {
            founder.consensus_key.to_string() != report.consensus_key
        });
        health.certainly_does_not_vote() && (has_no_volume || has_another_key)
    }

    /// Whether a validator is ready, and has the member key that the chain knows.
    pub(super) fn is_working(&self, validator: &str) -> bool {
        self.health(validator).is_ready()
            && !self.checked.membership.new_keys.contains_key(validator)
    }

    /// The validators whose volume and pod may be changed.
    pub(super) fn changeable(&self) -> impl Iterator<Item = &'a ValidatorSpec> {
        let checked = self.checked;
        let validators = checked.spec.validators.iter();
        validators.filter(|validator| !checked.barred.contains_key(&validator.name))
    }

    /// A validator's StatefulSet: the manifest, and the existing object.
    pub(super) fn stateful_set(&self, validator: &ValidatorSpec) -> (&Manifest, Option<&'a Value>) {
        let desired = &self.stateful_sets[validator.name.as_str()];
        let live = self.live(Kind::StatefulSet, &desired.name);
        (desired, live)
    }
}

/// Whether this Kubernetes cluster runs a validator: it is in the spec, or was removed from it and
/// still has its StatefulSet.
pub(super) fn runs_here(checked: &Checked, observed: &Observed, validator: &str) -> bool {
    let stateful_set = (Kind::StatefulSet, checked.name.validator(validator));
    checked.spec.validators.iter().any(|spec| spec.name == validator)
        || observed.objects.contains_key(&stateful_set)
}

/// The votes that a disruption budget cannot count on. While no validator votes, because there is no genesis yet or
/// the cluster is suspended, the budget is that of a cluster in which all vote.
fn missing_votes(checked: &Checked, observed: &Observed) -> MissingVotes {
    let Some(power) = checked.power.as_ref().filter(|_| checked.founded && !checked.spec.suspend)
    else {
        return MissingVotes::default();
    };
    let votes = Votes::of(observed);
    let mut followers = BTreeSet::new();
    let mut absent = BTreeSet::new();
    // A validator that joins has a pod before it has a vote.
    let joining = checked.membership.pending.iter().map(String::as_str);
    // The pod of a removed validator runs until the operator deletes it.
    let leaving = observed.pods.keys().map(String::as_str).filter(|name| power.held_by(name) == 0);
    for name in power.iter().map(|(name, _)| name).chain(joining).chain(leaving) {
        let runs_here = runs_here(checked, observed, name);
        let health = Health::of(observed, name);
        let is_fenced = checked.spec.fenced_validators.iter().any(|fenced| fenced == name);
        match votes.vote(name, runs_here) {
            Vote::Cast if !is_fenced && power.held_by(name) > 0 => {}
            // It cannot be asked: its readiness is all that is known.
            Vote::Unknown if !is_fenced && (!runs_here || health.is_unknown()) => {}
            _ if runs_here && health.runs() && !health.is_terminating() => {
                followers.insert(name.to_owned());
            }
            _ => {
                absent.insert(name.to_owned());
            }
        }
    }
    let schedule = Turns::of(checked, observed);
    let turns = schedule.and_then(|it| it.of_evictions(checked, observed));
    let awaits_turn = turns.is_some() && schedule.is_some_and(|it| !it.is_open);
    let margin = if awaits_turn { Some(0) } else { votes.margin() };
    MissingVotes { followers, absent, margin, turns }
}

/// Whether an object is being deleted. It is created again afterwards.
pub(super) fn is_going(live: &Value) -> bool {
    live.pointer("/metadata/deletionTimestamp").is_some()
}
