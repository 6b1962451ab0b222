//! Chooses the pods behind the client Service: the ready pods that serve clients best.
//!
//! The Service selects a label that the pod template has, so a new pod is reachable without the operator. To take a pod
//! out, the operator changes that label. While no validator can commit a transaction, all members serve reads.

use super::{PlanStep, input::PlanInput};
use crate::{
    names::{COMPONENT_READER, COMPONENT_VALIDATOR, LABEL_COMPONENT},
    power::Power,
    votes::{Location, Vote, Votes},
};

/// How well a validator serves clients, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    /// The validator or its member key is not elected yet, or the validator was voted out.
    NoMember,
    /// It sees no quorum, or its disk is full.
    ReadsOnly,
    /// It commits transactions until an election removes it, which may happen at any moment.
    Leaving,
    /// It commits transactions.
    Writes,
}

/// A pod that the Service could select.
struct Candidate<'a> {
    validator: &'a str,
    fitness: Fitness,
    is_ready: bool,
}

/// Puts pods into the Service and takes others out, in this order, so that the Service is never empty.
pub(super) fn label_pods(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let Some(power) = input.checked.power_once_founded() else { return vec![] };
    let mut candidates = Vec::new();
    for validator in input.observed.pods.keys() {
        let health = input.health(validator);
        if !health.is_terminating() {
            let fitness = fitness(input, power, validator);
            candidates.push(Candidate { validator, fitness, is_ready: health.is_pod_ready() });
        }
    }
    let ready = candidates.iter().filter(|candidate| candidate.is_ready);
    // Without a ready pod, the lowest fitness is enough, so every pod gets the label.
    let best = ready.map(|candidate| candidate.fitness).max().unwrap_or(Fitness::NoMember);
    let mut additions = Vec::new();
    let mut removals = Vec::new();
    for Candidate { validator, fitness, is_ready } in candidates {
        // A member that is not ready keeps or gets the label, like a new pod, so that it returns without the
        // operator. The label sends it no clients too early, because the Service skips a pod that is not ready.
        let is_restarting_member = fitness != Fitness::NoMember && !is_ready;
        if fitness >= best || is_restarting_member {
            additions.extend(set_component(input, validator, COMPONENT_VALIDATOR));
        } else {
            removals.extend(set_component(input, validator, COMPONENT_READER));
        }
    }
    additions.into_iter().chain(removals).collect()
}

fn fitness(input: &PlanInput<'_>, power: &Power, validator: &str) -> Fitness {
    let membership = &input.checked.membership;
    if !power.has_vote(validator) || membership.new_keys.contains_key(validator) {
        return Fitness::NoMember;
    }
    if !can_commit(input, validator) {
        return Fitness::ReadsOnly;
    }
    // On a chain without elections, a validator that the spec has dropped is never removed.
    let is_leaving = input.checked.members_can_change()
        && membership.removing.iter().any(|name| name == validator);
    if is_leaving { Fitness::Leaving } else { Fitness::Writes }
}

fn can_commit(input: &PlanInput<'_>, validator: &str) -> bool {
    let is_in_service = component(input, validator) == Some(COMPONENT_VALIDATOR);
    if let Some(report) = input.observed.report(validator) {
        // A validator that is out of the Service must report that it is ready. One that is in the Service is left to
        // its readiness probe, so that a short lag changes no label.
        let may_serve = report.ready || is_in_service;
        return report.quorum && report.reads_only_because.is_none() && may_serve;
    }
    // The validator does not answer, but perhaps only the operator has lost its connection to it. So it stays in the
    // Service while the others have a quorum and do not miss its vote.
    let votes = Votes::from_reports(input.observed);
    is_in_service && votes.has_quorum() && votes.vote(validator, Location::Local) != Vote::Missing
}

/// The value of the label that the Service selects.
fn component<'a>(input: &PlanInput<'a>, validator: &str) -> Option<&'a str> {
    let labels = input.health(validator).pod?.metadata.labels.as_ref()?;
    labels.get(LABEL_COMPONENT).map(String::as_str)
}

/// Returns `None` if the pod has this label already.
fn set_component(input: &PlanInput<'_>, validator: &str, value: &'static str) -> Option<PlanStep> {
    if component(input, validator) == Some(value) {
        return None;
    }
    Some(PlanStep::LabelPod {
        pod: input.checked.name.pod(validator),
        label: LABEL_COMPONENT,
        value,
    })
}
