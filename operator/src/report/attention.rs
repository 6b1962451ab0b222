//! The condition `NodesHealthy`: whether a validator or an observer needs a person, by the list of `cairn status`.
//! `Ready` does not depend on it, because the ledger serves in most of these states.

use cairn_api_types::attention::Attention;

use super::ReportInput;
use crate::{
    condition::{
        ConditionStatus::{False, True},
        ConditionType, Finding, Reason,
    },
    health::one_line,
};

const TYPE: ConditionType = ConditionType::NodesHealthy;

/// A state that needs a person, and the node that reports it.
struct Alarm<'a> {
    node: &'a str,
    attention: &'a Attention,
}

/// Returns `None` while no node answers. The reason is the most severe cause, and the message has all causes.
pub(super) fn finding(input: &ReportInput<'_>) -> Option<Finding> {
    let mut nodes = input.active_validators();
    nodes.extend(input.active_observers());
    if nodes.iter().all(|node| node.health.report().is_none()) {
        return None;
    }
    let mut alarms = Vec::new();
    for node in &nodes {
        let Some(report) = node.health.report() else { continue };
        for attention in &report.attention {
            alarms.push(Alarm { node: &node.name, attention });
        }
    }
    alarms.sort_by_key(|alarm| (alarm.attention.cause, alarm.attention.message.as_str()));
    let Some(worst) = alarms.first() else {
        let message = "no node reports that it needs a person";
        return Some(Finding::new(TYPE, True, Reason::NothingReported, message));
    };
    // Nodes in the same state share a sentence.
    let mut sentences = Vec::new();
    for group in alarms.chunk_by(|a, b| a.attention == b.attention) {
        let names: Vec<_> = group.iter().map(|alarm| alarm.node).collect();
        sentences.push(format!("{}: {}", names.join(", "), one_line(&group[0].attention.message)));
    }
    Some(Finding::new(TYPE, False, Reason::from(worst.attention.cause), sentences.join("; ")))
}
