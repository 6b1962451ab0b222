//! Finds the votes that the disruption budget cannot count on, so that a drain keeps the quorum.
//!
//! The *disruption budget* is the PodDisruptionBudget of the validators. A *drain* of a Kubernetes node evicts its
//! pods only as far as that budget allows. Kubernetes counts ready pods and knows nothing of votes, so the operator
//! corrects the budget by the [`MissingVotes`].

use super::{input::locate, turns::Turns};
use crate::{
    check::Checked,
    health::Health,
    objects::MissingVotes,
    observe::Observed,
    votes::{Location, Vote, Votes},
};

/// Finds the validators whose votes are missing. Before the genesis and in a suspended cluster there is no quorum
/// to protect, so none counts as missing.
pub(super) fn missing_votes(checked: &Checked, observed: &Observed) -> MissingVotes {
    let mut missing = MissingVotes::default();
    let Some(power) = checked.power_once_founded() else { return missing };
    if checked.spec.suspend {
        return missing;
    }
    let votes = Votes::from_reports(observed);
    // A validator that joins has a pod before it has a vote.
    let joining = checked.membership.pending.iter().map(String::as_str);
    // The pod of a removed validator runs until the operator deletes it.
    let leaving = observed.pods.keys().map(String::as_str).filter(|name| !power.has_vote(name));
    for name in power.names().chain(joining).chain(leaving) {
        let location = locate(checked, observed, name);
        let health = Health::of_validator(observed, name);
        let is_voting = match votes.vote(name, location) {
            Vote::Cast => true,
            // No validator reports on this vote. A remote one is then assumed to be cast, and the readiness of a
            // local pod stands in for its vote.
            Vote::Unknown => location == Location::Remote || health.is_ready_but_unreachable(),
            Vote::Missing => false,
        };
        // The vote of a validator that joins or leaves adds nothing to the quorum.
        if is_voting && power.has_vote(name) && !checked.spec.is_fenced(name) {
            continue;
        }
        // A follower is a pod that runs although its vote does not count. Kubernetes may count it as ready, so the
        // budget has to keep one more pod for each follower.
        if location == Location::Local && health.is_running() && !health.is_terminating() {
            missing.followers.insert(name.to_owned());
        } else {
            missing.absent.insert(name.to_owned());
        }
    }
    missing.margin = votes.margin();
    if let Some(turns) = Turns::current(checked, observed) {
        missing.turns = turns.eviction_period(checked, observed);
        // Outside this cluster's turn, no validator may be evicted.
        if missing.turns.is_some() && !turns.is_open {
            missing.margin = Some(0);
        }
    }
    missing
}
