//! The condition `LinksOpen`. `Ready` does not depend on it: a ledger serves while another one is down.
//!
//! A *link* connects this ledger to another one, so that assets can move between them. Each local validator reports
//! the state of the links, and the reports are weighed by voting power, so that one faulty validator does not
//! decide.

use cairn_ledger::{link::LinkState, quorum};

use super::ReportInput;
use crate::{
    condition::{
        ConditionStatus::{False, True, Unknown},
        ConditionType, Explanation, Finding, Reason,
    },
    crd::LinkSpec,
    health::one_line,
    observe::NodeReport,
};

const TYPE: ConditionType = ConditionType::LinksOpen;

/// A local validator that is ready and votes.
struct Voter<'a> {
    report: &'a NodeReport,
    /// Its power in the spec, which a false report cannot raise.
    power: u64,
}

/// Returns `None` if the spec has no links.
pub(super) fn finding(input: &ReportInput<'_>) -> Option<Finding> {
    let links = input.cluster.spec.linked_ledgers();
    if links.is_empty() {
        return None;
    }
    let obstacles = links.iter().filter_map(|link| find_obstacle(input, link));
    // A link that is only being made must not hide one that needs a person.
    let worst = obstacles.min_by_key(|obstacle| obstacle.reason == Reason::Linking);
    Some(worst.unwrap_or_else(|| Finding::new(TYPE, True, Reason::Linked, "all links are open")))
}

/// The names of the spec's links that can be used.
pub(super) fn open_links(input: &ReportInput<'_>) -> Vec<String> {
    let links = input.cluster.spec.linked_ledgers().iter();
    links
        .filter(|link| find_obstacle(input, link).is_none())
        .map(|link| link.name.clone())
        .collect()
}

/// The heights of the chain's recoveries, which a new link to this chain has to name. Returns `None` unless more
/// than half of the local voting power reports the same heights.
pub(super) fn recoveries(input: &ReportInput<'_>) -> Option<Vec<u64>> {
    let spec = &input.cluster.spec;
    // Only links need the heights, so a spec without `links` gets none.
    spec.links.as_ref()?;
    let total: u64 = spec.validators.iter().map(|validator| u64::from(validator.power)).sum();
    let voters = ready_voters(input);
    for candidate in &voters {
        let heights = &candidate.report.recoveries;
        let agreeing = voters.iter().filter(|voter| voter.report.recoveries == *heights);
        if 2 * agreeing.map(|voter| voter.power).sum::<u64>() > total {
            return Some(heights.clone());
        }
    }
    None
}

/// Finds the worst obstacle to a link. Less than a third of the ready power may be faulty, so the worst reports
/// are ignored up to that power.
fn find_obstacle(input: &ReportInput<'_>, link: &LinkSpec) -> Option<Finding> {
    let voters = ready_voters(input);
    if voters.is_empty() {
        return Some(Finding::new(TYPE, Unknown, Reason::Linking, "no validator is ready"));
    }
    let tolerated = quorum::tolerated(voters.iter().map(|voter| voter.power).sum());
    let mut obstacles: Vec<(Explanation, &Voter<'_>)> = voters
        .iter()
        .filter_map(|voter| Some((reported_obstacle(voter.report, link)?, voter)))
        .collect();
    obstacles.sort_by_key(|(obstacle, _)| mildness(&obstacle.reason));
    let mut reporting_power = 0;
    for (obstacle, voter) in obstacles {
        reporting_power += voter.power;
        if reporting_power > tolerated {
            let message = format!("the link {} {}", link.name, one_line(&obstacle.message));
            return Some(Finding::new(TYPE, False, obstacle.reason, message));
        }
    }
    None
}

/// Ranks an obstacle for sorting: 0 for one that needs a person, and higher for those that may end by themselves.
fn mildness(reason: &Reason) -> u8 {
    match reason {
        Reason::Linking => 2,
        Reason::LinkFailing => 1,
        _ => 0,
    }
}

fn ready_voters<'a>(input: &ReportInput<'a>) -> Vec<Voter<'a>> {
    let mut voters = Vec::new();
    for validator in &input.cluster.spec.validators {
        if let Some(report) = input.observed.report(&validator.name)
            && report.ready
            && report.voting
        {
            voters.push(Voter { report, power: u64::from(validator.power) });
        }
    }
    voters
}

/// Why one validator cannot use a link. The message continues "the link NAME".
fn reported_obstacle(report: &NodeReport, wanted: &LinkSpec) -> Option<Explanation> {
    let Some(link) = report.links.iter().find(|link| link.name == wanted.name) else {
        let usual = "it needs protocol 3, and the votes of more than two thirds of the power";
        let why = report.links_problem.as_deref().unwrap_or(usual);
        return Some(Explanation::new(Reason::Linking, format!("is not elected yet: {why}")));
    };
    if link.chain.to_string() != wanted.chain_id {
        let message = format!("leads to the chain {}", link.chain);
        return Some(Explanation::new(Reason::LinkMismatch, message));
    }
    match (link.state, &link.problem) {
        (LinkState::Frozen, _) => {
            Some(Explanation::new(Reason::LinkFrozen, "is frozen after a recovery or a fork"))
        }
        (LinkState::Closed, _) => Some(Explanation::new(Reason::LinkClosed, "is closed")),
        (LinkState::Open, Some(problem)) => {
            let message = format!("fails at {}: {problem}", report.validator);
            Some(Explanation::new(Reason::LinkFailing, message))
        }
        (LinkState::Open, None) if link.awaits_classes => {
            Some(Explanation::new(Reason::Linking, "has not brought all classes yet"))
        }
        (LinkState::Open, None) => None,
    }
}
