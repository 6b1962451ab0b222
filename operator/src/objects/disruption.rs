//! The PodDisruptionBudget: how many validators have to stay during a drain.
//!
//! `minAvailable` as a number of pods holds whatever happens to the others. With `maxUnavailable`, Kubernetes
//! leaves out every StatefulSet that has no pod: while one validator is missing, a drain could take another.

use std::{cmp::Reverse, collections::BTreeSet};

use cairn_ledger::quorum::is_quorum;
use k8s_openapi::{
    api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};

use super::{
    Member, federation_members, is_stopped, owned_manifest,
    parts::{StringMap, default, selector, with_annotations},
};
use crate::{
    check::Checked,
    crd::DisruptionBudget,
    manifest::{Kind, Manifest},
    names::{ANNOTATION_BECAUSE, ANNOTATION_TURNS},
};

/// Votes that a disruption budget cannot count on. None are missing by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingVotes {
    /// Validators here whose pods run, although they do not vote or are about to be stopped.
    pub followers: BTreeSet<String>,
    /// Validators that do not vote and have no pod that runs here.
    pub absent: BTreeSet<String>,
    /// How many voting validators may be lost, by their own reports; 0 outside this cluster's turn.
    pub margin: Option<usize>,
    /// For how long evictions take turns with other clusters, if they do.
    pub turns: Option<String>,
}

/// One budget for all validators of the cluster, unless it is switched off.
pub(super) fn budget(checked: &Checked, missing: &MissingVotes) -> Option<Manifest> {
    match checked.spec.availability.pod_disruption_budget {
        DisruptionBudget::Disabled => return None,
        DisruptionBudget::Auto | DisruptionBudget::InTurns => {}
    }
    let mut pods = CoveredPods {
        followers: missing.followers.len(),
        margin: missing.margin,
        ..CoveredPods::default()
    };
    for Member { name, power, endpoint } in federation_members(checked, checked.power.as_ref()) {
        pods.total += power;
        let is_voting = !missing.followers.contains(name) && !missing.absent.contains(name);
        match endpoint {
            Some(_) if is_voting => pods.elsewhere += power,
            Some(_) => {}
            None if is_stopped(checked, name) => {}
            None if is_voting => pods.voting.push(power),
            None => pods.silent.push(power),
        }
    }
    let min_available = pods.min_available();
    let mut annotations = StringMap::new();
    if min_available >= pods.voting.len() + pods.silent.len() {
        let total = pods.total;
        let turns = if missing.turns.is_some() { ", and the members take turns" } else { "" };
        let why = format!(
            "no pod may be evicted: more than 2/3 of the voting power of {total} has to vote{turns}"
        );
        annotations.insert(ANNOTATION_BECAUSE.to_owned(), why);
    }
    if let Some(turns) = &missing.turns {
        annotations.insert(ANNOTATION_TURNS.to_owned(), turns.clone());
    }
    let spec = PodDisruptionBudgetSpec {
        min_available: Some(IntOrString::Int(min_available as i32)),
        selector: Some(selector(checked.name.selector())),
        ..default()
    };
    let metadata = with_annotations(&annotations);
    let body = PodDisruptionBudget { metadata, spec: Some(spec), ..default() };
    Some(owned_manifest(checked, Kind::PodDisruptionBudget, checked.name.name.clone(), None, body))
}

/// The pods that a budget covers, as the voting power behind them.
#[derive(Debug, Default)]
struct CoveredPods {
    /// The voting power of all validators.
    total: u64,
    /// The voting power that votes elsewhere.
    elsewhere: u64,
    /// The power of each local validator that votes.
    voting: Vec<u64>,
    /// The power of each local validator that should vote and does not.
    silent: Vec<u64>,
    /// How many pods run without a vote that counts.
    followers: usize,
    /// How many voting validators may be lost, by their own reports.
    margin: Option<usize>,
}

impl CoveredPods {
    /// How many pods have to stay. The budget counts every pod that is ready, so each follower raises the number
    /// by one: its pod must not stand in for one that votes. The number never falls below that of a cluster
    /// in which all vote: a validator that comes back is covered before the operator has noticed it.
    fn min_available(&self) -> usize {
        let everybody: Vec<u64> = self.voting.iter().chain(&self.silent).copied().collect();
        let spare = self.spare(&self.voting).min(self.margin.unwrap_or(usize::MAX));
        let least_now = self.voting.len() - spare + self.followers;
        least_now.max(everybody.len() - self.spare(&everybody))
    }

    /// How many validators with these powers may stop at once, so that more than two thirds of all power vote.
    /// A budget counts pods and cannot weigh them: so the strongest are taken to leave first.
    fn spare(&self, voting: &[u64]) -> usize {
        let mut voting = voting.to_vec();
        voting.sort_by_key(|power| Reverse(*power));
        let mut left = self.elsewhere + voting.iter().sum::<u64>();
        let mut spare = 0;
        for power in voting {
            left -= power;
            if !is_quorum(left, self.total) {
                break;
            }
            spare += 1;
        }
        spare
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Power elsewhere, voting, silent, followers among the silent, minAvailable, the case.
    type Row = (u64, &'static [u64], &'static [u64], usize, usize, &'static str);

    #[test]
    fn as_many_pods_stay_as_a_quorum_needs() {
        #[rustfmt::skip]
        let table: [Row; 15] = [
            (0, &[1],          &[],     0, 1, "one alone"),
            (0, &[1, 1, 1],    &[],     0, 3, "two of three are not more than two thirds"),
            (0, &[1; 4],       &[],     0, 3, "the smallest that tolerates a loss"),
            (0, &[1; 6],       &[],     0, 5, "four of six are exactly two thirds, which is too little"),
            (0, &[1; 7],       &[],     0, 5, "five of seven"),
            (0, &[4, 1, 1, 1], &[],     0, 4, "the strongest might be the one"),
            (2, &[1, 1],       &[],     0, 1, "two of four are elsewhere"),
            (1, &[1, 1],       &[],     0, 2, "two are elsewhere, and one of them does not vote"),
            (0, &[1; 3],       &[1],    0, 3, "one has no pod"),
            (0, &[1; 3],       &[1],    1, 4, "one is there and only follows: none may go"),
            (0, &[1; 2],       &[1; 2], 0, 3, "no quorum: those that come back are covered"),
            (0, &[1; 6],       &[1],    0, 5, "one of seven has no pod: another may go"),
            (0, &[1; 6],       &[1],    1, 6, "one of seven follows: another may go"),
            (0, &[1; 5],       &[1; 2], 2, 7, "two of seven follow: none may go"),
            (0, &[],           &[],     0, 0, "all are suspended"),
        ];
        for (elsewhere, voting, silent, followers, least, why) in table {
            // Two elsewhere where any are.
            let total =
                voting.iter().chain(silent).sum::<u64>() + if elsewhere > 0 { 2 } else { 0 };
            let voting = voting.to_vec();
            let silent = silent.to_vec();
            let pods = CoveredPods { total, elsewhere, voting, silent, followers, margin: None };
            assert_eq!(pods.min_available(), least, "{why}");
        }
    }

    #[test]
    fn the_reported_margin_limits_evictions() {
        for (margin, least) in [(None, 3), (Some(1), 3), (Some(2), 3), (Some(0), 4)] {
            let voting = vec![1; 4];
            let silent = vec![];
            let pods = CoveredPods { total: 4, elsewhere: 0, voting, silent, followers: 0, margin };
            assert_eq!(pods.min_available(), least, "{margin:?}");
        }
    }

    proptest! {
        /// What Kubernetes allows: as many evictions as there are more pods ready than `minAvailable`.
        #[test]
        fn the_pods_that_stay_have_a_quorum(
            voting in prop::collection::vec(1_u64..20, 0..6),
            silent in prop::collection::vec(1_u64..20, 0..4),
            ready in 0_usize..4,
            elsewhere in 0_u64..40,
            away in 0_u64..10,
        ) {
            let followers = ready.min(silent.len());
            let total = voting.iter().chain(&silent).sum::<u64>() + elsewhere + away;
            let pods = CoveredPods {
                total, elsewhere, voting: voting.clone(), silent: silent.clone(), followers, margin: None,
            };
            let decides = |gone: u64| (elsewhere + voting.iter().sum::<u64>() - gone) * 3 > total * 2;
            let ready = voting.len() + followers;
            let allowed = ready.saturating_sub(pods.min_available());
            for evicted in 0_u32..1 << ready {
                let is_gone = |at: &usize| evicted >> at & 1 == 1;
                let gone = (0..voting.len()).filter(is_gone).map(|at| voting[at]).sum();
                let is_allowed = evicted != 0 && evicted.count_ones() as usize <= allowed;
                prop_assert!(!is_allowed || decides(gone), "{evicted:b} of {pods:?}");
            }
            let mut strongest = voting.clone();
            strongest.sort_unstable();
            let one_more = strongest.iter().rev().take(allowed + 1).sum();
            let is_exact = silent.is_empty() && allowed < voting.len();
            prop_assert!(!is_exact || !decides(one_more), "{allowed} is too careful: {pods:?}");
        }
    }
}
