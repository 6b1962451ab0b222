//! Chooses the pods behind the client Service: of those that are ready, the ones that serve clients best.
//!
//! The Service selects a label of the pod template, and the operator changes it on the other pods. So a new pod is
//! reachable without the operator. While no validator can commit a transaction, all of them serve reads.

use super::{PlanStep, input::PlanInput};
use crate::{
    names::{COMPONENT_READER, COMPONENT_VALIDATOR, LABEL_COMPONENT},
    power::Power,
    votes::{Vote, Votes},
};

/// How well a validator serves clients, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fitness {
    /// It or its member key is not elected yet, or it was voted out.
    NoMember,
    /// It sees no quorum, or its disk is full.
    ReadsOnly,
    /// It commits transactions until an election removes it.
    Leaving,
    /// It commits transactions.
    Writes,
}

/// The labels that take pods out of the Service, and put them back. The latter come first, so that the Service is
/// never empty.
pub(super) fn labels(input: &PlanInput<'_>) -> Vec<PlanStep> {
    let Some(power) = input.checked.power.as_ref().filter(|_| input.checked.founded) else {
        return vec![];
    };
    let pods = input.observed.pods.keys().filter(|name| !input.health(name).is_terminating());
    let pods: Vec<_> = pods.map(|name| (name, fitness(input, power, name))).collect();
    let ready = pods.iter().filter(|(name, _)| input.health(name).pod_is_ready());
    let best = ready.map(|(_, fitness)| *fitness).max().unwrap_or(Fitness::NoMember);
    let (included, excluded): (Vec<_>, Vec<_>) = pods.into_iter().partition(|(name, fitness)| {
        // A member that restarts comes back by its readiness alone.
        *fitness >= best || (*fitness != Fitness::NoMember && !input.health(name).pod_is_ready())
    });
    let included = included.into_iter().map(|(name, _)| (name, COMPONENT_VALIDATOR));
    let excluded = excluded.into_iter().map(|(name, _)| (name, COMPONENT_READER));
    included
        .chain(excluded)
        .filter(|(name, value)| component(input, name) != Some(value))
        .map(|(name, value)| PlanStep::LabelPod {
            pod: input.checked.name.pod(name),
            label: LABEL_COMPONENT,
            value,
        })
        .collect()
}

fn fitness(input: &PlanInput<'_>, power: &Power, validator: &str) -> Fitness {
    let is_included = component(input, validator) == Some(COMPONENT_VALIDATOR);
    let votes = Votes::of(input.observed);
    let writes = match input.health(validator).report() {
        // Being a few blocks behind excludes no validator, but one that was cut off catches up first.
        Some(it) => it.quorum && it.reads_only_because.is_none() && (it.ready || is_included),
        // Only the operator may have lost its connection.
        None => is_included && votes.see_quorum() && votes.vote(validator, true) != Vote::Missing,
    };
    let leaves = input.checked.members_can_change()
        && input.checked.membership.removing.iter().any(|name| name == validator);
    match (writes, leaves) {
        _ if power.held_by(validator) == 0 => Fitness::NoMember,
        _ if input.checked.membership.new_keys.contains_key(validator) => Fitness::NoMember,
        (false, _) => Fitness::ReadsOnly,
        (true, true) => Fitness::Leaving,
        (true, false) => Fitness::Writes,
    }
}

fn component<'a>(input: &PlanInput<'a>, validator: &str) -> Option<&'a str> {
    let labels = input.health(validator).pod?.metadata.labels.as_ref()?;
    labels.get(LABEL_COMPONENT).map(String::as_str)
}
