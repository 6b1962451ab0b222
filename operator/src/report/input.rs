//! The input of a report, and the questions that several conditions ask.

use cairn_ledger::genesis::Genesis;

use super::Outcome;
use crate::{
    check::{Checked, Refusal, members_can_change},
    condition::{ConditionStatus, ConditionType, Finding, Reason},
    crd::{BlockchainCluster, BlockchainClusterSpec},
    health::Health,
    manifest::Kind,
    observe::Observed,
    plan::{PlanStep, Progress},
    power::Power,
};

/// The cluster, what was observed of it, and what the pass has done.
#[derive(Clone, Copy)]
pub(super) struct ReportInput<'a> {
    pub(super) cluster: &'a BlockchainCluster,
    pub(super) observed: &'a Observed,
    pub(super) outcome: &'a Outcome<'a>,
    /// The chain's genesis, also while the spec is refused. `None` in a cluster that has only observers.
    pub(super) genesis: Option<&'a Genesis>,
    /// The voting power of each validator of the next block.
    pub(super) power: Option<&'a Power>,
}

/// A local validator or an observer.
pub(super) struct Node<'a> {
    /// The name in messages: that of the validator, or of the observer's pod.
    pub(super) name: String,
    pub(super) health: Health<'a>,
}

impl<'a> ReportInput<'a> {
    /// The checked spec, unless it was refused.
    pub(super) fn checked(&self) -> Option<&'a Checked> {
        match self.outcome {
            Outcome::Planned { checked, .. } => Some(checked),
            Outcome::Refused(_) => None,
        }
    }

    /// The spec as it is run, or as it is written if it was refused.
    pub(super) fn effective_spec(&self) -> &'a BlockchainClusterSpec {
        match self.checked() {
            Some(checked) => &checked.spec,
            None => &self.cluster.spec,
        }
    }

    /// The refusals of the whole spec, or else those of single validators and then those of single fields.
    pub(super) fn refusals(&self) -> Vec<&'a Refusal> {
        match *self.outcome {
            Outcome::Refused(refusals) => refusals.iter().collect(),
            Outcome::Planned { checked, .. } => {
                checked.barred.values().chain(&checked.skipped).collect()
            }
        }
    }

    /// The finding for a condition that refusals make false. It has the reason of the first refusal, and the
    /// messages of all.
    pub(super) fn refused(&self, type_: ConditionType) -> Option<Finding> {
        let mut refusals = self.refusals();
        refusals.retain(|refusal| refusal.condition == type_);
        // A volume that can still be saved comes first. `kubectl cairn fence` warns by this reason.
        refusals.sort_by_key(|refusal| refusal.reason != Reason::VolumeTerminating);
        let reason = refusals.first()?.reason.clone();
        let messages: Vec<_> = refusals.iter().map(ToString::to_string).collect();
        Some(Finding::new(type_, ConditionStatus::False, reason, messages.join("; ")))
    }

    /// The local validators that should run: those of the spec that are not fenced.
    pub(super) fn active_validators(&self) -> Vec<Node<'a>> {
        let spec = self.effective_spec();
        let names = spec.validators.iter().map(|validator| &validator.name);
        names
            .filter(|name| !spec.is_fenced(name))
            .map(|name| Node { name: name.clone(), health: self.health(name) })
            .collect()
    }

    /// The observers that should run, by ordinal.
    pub(super) fn active_observers(&self) -> Vec<Node<'a>> {
        let cluster = self.cluster.cluster_name();
        (0..self.cluster.spec.observer_replicas())
            .map(|ordinal| Node {
                name: cluster.observer_pod(ordinal),
                health: Health::of_observer(self.observed, ordinal),
            })
            .collect()
    }

    pub(super) fn health(&self, validator: &str) -> Health<'a> {
        Health::of_validator(self.observed, validator)
    }

    /// Whether this Kubernetes cluster runs a validator.
    pub(super) fn is_local(&self, validator: &str) -> bool {
        let spec = &self.cluster.spec;
        spec.remote_member(validator).is_none()
            && (spec.has_validator(validator) || self.has_stateful_set(validator))
    }

    pub(super) fn has_stateful_set(&self, validator: &str) -> bool {
        self.observed
            .has_object(Kind::StatefulSet, self.cluster.cluster_name().validator(validator))
    }

    /// Whether the validators can change by elections.
    pub(super) fn members_can_change(&self) -> bool {
        self.genesis.is_some_and(|genesis| members_can_change(genesis, self.cluster, self.observed))
    }

    /// The genesis, if its validators and their keys can never change.
    pub(super) fn fixed_genesis(&self) -> Option<&'a Genesis> {
        if self.members_can_change() { None } else { self.genesis }
    }

    /// The voting power, but `None` until the genesis is published.
    pub(super) fn power_once_founded(&self) -> Option<&'a Power> {
        if self.is_founded() { self.power } else { None }
    }

    /// The word by which messages call the cluster's nodes.
    pub(super) fn node_noun(&self) -> &'static str {
        if self.cluster.spec.has_only_observers() { "observer" } else { "validator" }
    }

    pub(super) fn has_vote(&self, validator: &str) -> bool {
        self.power.is_some_and(|power| power.has_vote(validator))
    }

    /// Whether all pods are gone, as `spec.suspend` demands.
    pub(super) fn is_stopped(&self) -> bool {
        self.cluster.spec.suspend
            && self.observed.pods.is_empty()
            && self.observed.observers.pods.is_empty()
    }

    /// Whether the validators start for the first time.
    pub(super) fn is_starting(&self) -> bool {
        let Outcome::Planned { plan, .. } = self.outcome else { return false };
        matches!(plan.progress, Progress::Founding { .. } | Progress::Starting { .. })
    }

    /// Whether the genesis is published, including by this pass.
    pub(super) fn is_founded(&self) -> bool {
        match self.outcome {
            Outcome::Planned { checked, applied, .. } => {
                checked.founded
                    || applied.done.iter().any(|step| matches!(step, PlanStep::CreateGenesis(_)))
            }
            Outcome::Refused(_) => {
                self.cluster.status.as_ref().is_some_and(|status| status.chain_id.is_some())
            }
        }
    }
}

/// Says why each of these nodes has no report. Returns `None` if all have one.
pub(super) fn describe_unanswered(nodes: &[Node<'_>]) -> Option<String> {
    describe_not_ready(nodes.iter().filter(|node| node.health.report().is_none()))
}

/// Says why each of these nodes is not ready. Returns `None` if there are no nodes.
pub(super) fn describe_not_ready<'a, 'b: 'a>(
    nodes: impl Iterator<Item = &'a Node<'b>>,
) -> Option<String> {
    join_sentences(nodes.map(|node| format!("{}: {}", node.name, node.health.why_not_ready())))
}

/// Joins sentences into the message of a condition. Returns `None` if there are none.
pub(super) fn join_sentences(sentences: impl IntoIterator<Item = String>) -> Option<String> {
    let sentences: Vec<_> = sentences.into_iter().collect();
    if sentences.is_empty() { None } else { Some(sentences.join("; ")) }
}
