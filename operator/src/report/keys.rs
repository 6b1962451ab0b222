//! The condition `KeysAvailable`: whether each local validator runs with the keys that the chain expects.

use super::{
    ReportInput,
    input::{Node, describe_unanswered, join_sentences},
};
use crate::{
    check::{NewKeys, find_founder},
    condition::{
        ConditionStatus::{False, True, Unknown},
        ConditionType, Explanation, Finding, Reason,
    },
};

const TYPE: ConditionType = ConditionType::KeysAvailable;

pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    if let Some(refused) = input.refused(TYPE) {
        return refused;
    }
    let refusals = input.refusals();
    if let Some(lost) = refusals.iter().find(|refusal| refusal.reason == Reason::VolumeLost) {
        return Finding::from_explanation(TYPE, False, lost.explanation());
    }
    if input.is_stopped() {
        return Finding::new(TYPE, Unknown, Reason::Suspended, "no validator runs");
    }
    let validators = input.active_validators();
    for Node { name, health } in &validators {
        if let Some(Explanation { reason: Reason::KeyMismatch, message }) = health.fault() {
            return Finding::new(TYPE, False, Reason::KeyMismatch, format!("{name}: {message}"));
        }
    }
    if let Some(message) = describe_unelected_keys(input) {
        return Finding::new(TYPE, False, Reason::KeyNotElected, message);
    }
    if let Some(problem) = validators.iter().find_map(|node| consensus_key_problem(input, node)) {
        return Finding::from_explanation(TYPE, False, problem);
    }
    match describe_unanswered(&validators) {
        Some(why) if input.is_founded() => Finding::new(TYPE, Unknown, Reason::NotAsked, why),
        Some(why) => Finding::new(TYPE, False, Reason::Founding, why),
        None => {
            Finding::new(TYPE, True, Reason::KeysShown, "every validator has reported its keys")
        }
    }
}

/// Checks the consensus key of a validator that answers.
fn consensus_key_problem(input: &ReportInput<'_>, validator: &Node<'_>) -> Option<Explanation> {
    let name = &validator.name;
    let reported = &validator.health.report()?.consensus_key;
    if reported.is_empty() {
        let message = format!("{name} has not reported its keys yet");
        return Some(Explanation::new(Reason::Founding, message));
    }
    // On a chain with elections, each validator registers its new key itself.
    let expected = find_founder(input.fixed_genesis()?, name)?.consensus_key;
    if expected.to_string() == *reported {
        return None;
    }
    let message = format!(
        "the genesis expects the key {expected} of {name}, got {reported}: it follows the chain without voting; to restore the volume with the expected key, fence {name}, replace its claim by one for that volume (spec.volumeName), never for an older copy, and unfence it"
    );
    Some(Explanation::new(Reason::KeyMismatch, message))
}

/// Describes the local validators that run with a member key that the chain does not know.
fn describe_unelected_keys(input: &ReportInput<'_>) -> Option<String> {
    let checked = input.checked()?;
    join_sentences(checked.spec.validators.iter().filter_map(|validator| {
        let keys = checked.membership.new_keys.get(&validator.name)?;
        Some(describe_unelected_key(input, &validator.name, keys))
    }))
}

fn describe_unelected_key(input: &ReportInput<'_>, name: &str, keys: &NewKeys) -> String {
    let NewKeys { member_key, replaces, .. } = keys;
    let mut members = input.observed.reports().flat_map(|report| &report.members);
    let other_owner = members.find(|(owner, entry)| {
        owner.as_str() != name && entry.member_key.to_string() == *member_key
    });
    match other_owner {
        Some((owner, _)) => format!(
            "{name} has the member key of {owner}, which cannot be elected: give {name} the member key {replaces} again"
        ),
        None => format!(
            "{name} votes again when a quorum of the others has elected its member key {member_key}; to cancel that, give {name} the member key {replaces} again, and delete its pod if only the content of the Secret changes"
        ),
    }
}
