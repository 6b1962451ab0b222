//! The condition `LinksOpen`. `Ready` does not depend on it: a ledger serves while another one is down.

use cairn_ledger::link::LinkState;

use super::{
    ReportInput,
    conditions::{ConditionStatus, Finding},
};
use crate::{check::newest_report, crd::LinkSpec, health::one_line, observe::NodeReport};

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

/// The chain's recoveries, which a new link to it has to name.
pub(super) fn recoveries(input: &ReportInput<'_>) -> Option<Vec<u64>> {
    input.cluster.spec.links.as_ref()?;
    newest_report(input.observed).filter(|it| it.ready).map(|it| it.recoveries.clone())
}

/// A link counts once every voting validator that is ready can use it.
fn obstacle(input: &ReportInput<'_>, link: &LinkSpec) -> Option<Finding> {
    let mut reports =
        input.observed.nodes.values().flatten().filter(|it| it.ready && it.voting).peekable();
    if reports.peek().is_none() {
        return Some(Finding::new(
            NAME,
            ConditionStatus::Unknown,
            "Linking",
            "no validator is ready",
        ));
    }
    let (reason, why) = reports.find_map(|report| obstacle_at(report, link))?;
    let message = format!("the link {} {}", link.name, one_line(&why));
    Some(Finding::new(NAME, ConditionStatus::False, reason, message))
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
