//! The condition `NodesHealthy`: whether a validator or an observer needs a person, by the list of `cairn status`.
//! `Ready` does not depend on it, because the ledger serves in most of these states.

use super::{
    ReportInput,
    conditions::{
        ConditionStatus::{False, True},
        Finding, running,
    },
    observers::replicas,
};
use crate::health::one_line;

const NAME: &str = "NodesHealthy";

/// `None` while no node answers. The reason is the most severe cause, and the message has all of them.
pub(super) fn condition(input: &ReportInput<'_>) -> Option<Finding> {
    let validators = running(input).into_iter().map(|(name, health)| (name.to_owned(), health));
    let nodes: Vec<_> = validators.chain(replicas(input)).collect();
    let reports = || nodes.iter().filter_map(|(name, health)| Some((name, health.report()?)));
    reports().next()?;
    let mut all: Vec<_> = reports()
        .flat_map(|(name, report)| report.attention.iter().map(move |it| (it, name.as_str())))
        .collect();
    all.sort_by_key(|(it, _)| (it.cause, &it.message));
    let Some((worst, _)) = all.first() else {
        return Some(Finding::new(
            NAME,
            True,
            "NothingReported",
            "no node reports that it needs a person",
        ));
    };
    let sentences = all.chunk_by(|a, b| a.0 == b.0).map(|same| {
        let names: Vec<_> = same.iter().map(|(_, name)| *name).collect();
        format!("{}: {}", names.join(", "), one_line(&same[0].0.message))
    });
    Some(Finding::new(NAME, False, worst.cause.name(), sentences.collect::<Vec<_>>().join("; ")))
}
