//! The input of a plan, and the questions about validators that all parts of the plan ask.
//!
//! A validator is *fenced* if the spec stops it, and *barred* if [`Checked::barred`] forbids changes to it, for
//! example because its volume is lost.
//!
//! *Desired* objects are made from the spec, and *live* ones are those that the API server has.

use std::collections::BTreeMap;

use serde_json::Value;

use super::budget::missing_votes;
use crate::{
    check::{Checked, find_founder},
    condition::Reason,
    crd::{BlockchainCluster, OperationStatus, ValidatorSpec},
    health::Health,
    manifest::{Kind, Manifest},
    objects,
    observe::Observed,
    votes::Location,
};

/// The cluster, its checked spec, the observation, and the manifests. Each manifest is made once,
/// because that takes most of the time of a plan.
pub(super) struct PlanInput<'a> {
    pub(super) cluster: &'a BlockchainCluster,
    pub(super) checked: &'a Checked,
    pub(super) observed: &'a Observed,
    /// Services, policies and the like, without the optional kinds that are not installed.
    pub(super) supporting_objects: Vec<Manifest>,
    /// The desired StatefulSets, by the name of their validator.
    stateful_sets: BTreeMap<&'a str, Manifest>,
}

impl<'a> PlanInput<'a> {
    pub(super) fn new(
        cluster: &'a BlockchainCluster,
        checked: &'a Checked,
        observed: &'a Observed,
    ) -> Self {
        let is_served = |kind: Kind| !kind.is_optional() || observed.installed.contains(&kind);
        let missing_votes = missing_votes(checked, observed);
        let mut supporting_objects = objects::supporting_objects(checked, &missing_votes);
        supporting_objects.retain(|manifest| is_served(manifest.kind));
        let mut stateful_sets = BTreeMap::new();
        for validator in &checked.spec.validators {
            let manifest = objects::stateful_set(checked, validator);
            stateful_sets.insert(validator.name.as_str(), manifest);
        }
        Self { cluster, checked, observed, supporting_objects, stateful_sets }
    }

    /// The change that an earlier pass recorded in the status.
    pub(super) fn recorded_operation(&self) -> Option<&'a OperationStatus> {
        self.cluster.status.as_ref()?.operation.as_ref()
    }

    pub(super) fn health(&self, validator: &str) -> Health<'a> {
        Health::of_validator(self.observed, validator)
    }

    /// Whether this Kubernetes cluster runs a validator.
    pub(super) fn is_local(&self, validator: &str) -> bool {
        locate(self.checked, self.observed, validator) == Location::Local
    }

    pub(super) fn is_fenced(&self, validator: &str) -> bool {
        self.checked.spec.is_fenced(validator)
    }

    /// Whether a validator cannot vote until a person acts, because its volume is lost. It then has no
    /// volume, or a new key that a chain without elections cannot accept.
    pub(super) fn has_lost_its_key(&self, validator: &str) -> bool {
        let refusal = self.checked.barred.get(validator);
        let has_no_volume = refusal.is_some_and(|refusal| refusal.reason == Reason::VolumeLost);
        self.health(validator).is_certainly_not_voting()
            && (has_no_volume || self.has_key_outside_genesis(validator))
    }

    fn has_key_outside_genesis(&self, validator: &str) -> bool {
        if self.checked.has_fixed_validators()
            && let Some(genesis) = &self.checked.genesis
            && let Some(founder) = find_founder(genesis, validator)
            && let Some(report) = self.observed.report(validator)
        {
            return founder.consensus_key.to_string() != report.consensus_key;
        }
        false
    }

    /// Whether a validator is ready, and has the member key that the chain knows.
    pub(super) fn is_working(&self, validator: &str) -> bool {
        self.health(validator).is_ready()
            && !self.checked.membership.new_keys.contains_key(validator)
    }

    /// The validators whose volume and pod may be changed.
    pub(super) fn changeable_validators(&self) -> impl Iterator<Item = &'a ValidatorSpec> {
        let checked = self.checked;
        let validators = checked.spec.validators.iter();
        validators.filter(|ValidatorSpec { name, .. }| {
            !checked.barred.contains_key(name) && !checked.key_secrets.awaited.contains(name)
        })
    }

    pub(super) fn desired_stateful_set(&self, validator: &ValidatorSpec) -> &Manifest {
        &self.stateful_sets[validator.name.as_str()]
    }

    pub(super) fn live_stateful_set(&self, validator: &ValidatorSpec) -> Option<&'a Value> {
        self.observed.object(Kind::StatefulSet, &self.desired_stateful_set(validator).name)
    }
}

/// A validator is local if the spec lists it, or if it was removed from the spec and still has its
/// StatefulSet.
pub(super) fn locate(checked: &Checked, observed: &Observed, validator: &str) -> Location {
    if checked.spec.has_validator(validator)
        || observed.has_object(Kind::StatefulSet, checked.name.validator(validator))
    {
        Location::Local
    } else {
        Location::Remote
    }
}
