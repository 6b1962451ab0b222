//! The condition `LinksOpen`. `Ready` does not depend on it: a ledger serves while another one is down.

use cairn_ledger::{link::LinkState, quorum};

use super::{
    ReportInput,
    conditions::{ConditionStatus, Finding},
};
use crate::{crd::LinkSpec, health::one_line, observe::NodeReport};

const NAME: &str = "LinksOpen";

/// `None` if the spec has no links.
pub(super) fn condition(input: &ReportInput<'_>) -> Option<Finding> {
    let wanted = Some(input.cluster.spec.linked_ledgers()).filter(|it| !it.is_empty())?;
    let obstacles = wanted.iter().filter_map(|link| obstacle(input, link));
    // A link that is only being made must not hide one that needs a person.
    let worst = obstacles.min_by_key(|it| it.reason == "Linking");
    Some(worst.unwrap_or_else(|| {
        Finding::new(NAME, ConditionStatus::True, "Linked", "all links are open")
    }))
}

/// The names of the spec's links that can be used.
pub(super) fn open(input: &ReportInput<'_>) -> Vec<String> {
    let wanted = input.cluster.spec.linked_ledgers().iter();
    wanted.filter(|link| obstacle(input, link).is_none()).map(|link| link.name.clone()).collect()
}

/// The chain's recoveries, which a new link to it has to name, if most of the object's power reports the same.
pub(super) fn recoveries(input: &ReportInput<'_>) -> Option<Vec<u64>> {
    let spec = &input.cluster.spec;
    spec.links.as_ref()?;
    let total: u64 = spec.validators.iter().map(|it| u64::from(it.power)).sum();
    let voters = ready_voters(input);
    let has_majority = |heights: &&Vec<u64>| {
        let same = voters.iter().filter(|(report, _)| report.recoveries == **heights);
        2 * same.map(|(_, power)| power).sum::<u64>() > total
    };
    voters.iter().map(|(report, _)| &report.recoveries).find(has_majority).cloned()
}

/// The worst obstacle that remains without the reports of less than a third of the ready power, which may be lies.
fn obstacle(input: &ReportInput<'_>, link: &LinkSpec) -> Option<Finding> {
    let voters = ready_voters(input);
    if voters.is_empty() {
        return Some(Finding::new(
            NAME,
            ConditionStatus::Unknown,
            "Linking",
            "no validator is ready",
        ));
    }
    let tolerated = quorum::tolerated(voters.iter().map(|(_, power)| power).sum());
    let mut obstacles: Vec<_> = voters
        .iter()
        .filter_map(|(report, power)| Some((obstacle_at(report, link)?, *power)))
        .collect();
    obstacles.sort_by_key(|((reason, _), _)| (*reason == "Linking", *reason == "LinkFailing"));
    let mut reporting = 0;
    let ((reason, why), _) = obstacles.into_iter().find(|(_, power)| {
        reporting += *power;
        reporting > tolerated
    })?;
    let message = format!("the link {} {}", link.name, one_line(&why));
    Some(Finding::new(NAME, ConditionStatus::False, reason, message))
}

/// The reports of the validators that are ready and vote. Each has its power in the spec, which no report changes.
fn ready_voters<'a>(input: &ReportInput<'a>) -> Vec<(&'a NodeReport, u64)> {
    let nodes = &input.observed.nodes;
    let validators = input.cluster.spec.validators.iter();
    validators
        .filter_map(|it| Some((nodes.get(&it.name)?.as_ref().ok()?, u64::from(it.power))))
        .filter(|(report, _)| report.ready && report.voting)
        .collect()
}

fn obstacle_at(report: &NodeReport, wanted: &LinkSpec) -> Option<(&'static str, String)> {
    let Some(link) = report.links.iter().find(|it| it.name == wanted.name) else {
        let usual = "it needs protocol 3, and the votes of more than two thirds of the power";
        return Some((
            "Linking",
            format!("is not elected yet: {}", report.links_problem.as_deref().unwrap_or(usual)),
        ));
    };
    if link.chain.to_string() != wanted.chain_id {
        return Some(("LinkMismatch", format!("leads to the chain {}", link.chain)));
    }
    match (link.state, &link.problem) {
        (LinkState::Frozen, _) => {
            Some(("LinkFrozen", "is frozen after a recovery or a fork".into()))
        }
        (LinkState::Closed, _) => Some(("LinkClosed", "is closed".into())),
        (LinkState::Open, Some(problem)) => {
            Some(("LinkFailing", format!("fails at {}: {problem}", report.validator)))
        }
        (LinkState::Open, None) => {
            link.awaits_classes.then(|| ("Linking", "has not brought all classes yet".into()))
        }
    }
}
