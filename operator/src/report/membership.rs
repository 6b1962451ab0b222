//! Reports how the validators and the protocol of the chain differ from the spec, and what the change waits
//! for.

use super::{
    ReportInput,
    conditions::{ConditionStatus, Finding},
    elections,
};
use crate::{
    check::{Checked, Membership, NewKeys, Outdated, newest_report},
    health::{Health, one_line},
    manifest::Kind,
    observe::OpenElection,
    power::Power,
    votes::Votes,
};

/// How many outdated parts of the spec a message describes.
const OUTDATED_MAX: usize = 5;

/// `status.membership`: `4`, `4→5`, or `4→5, vote 2 of 3`.
pub(super) fn summary(input: &ReportInput<'_>) -> Option<String> {
    let power = input.power.filter(|_| input.is_founded())?;
    let now = power.iter().count();
    let Some(change) = input.checked().map(|it| &it.membership).filter(|it| !it.is_settled())
    else {
        return Some(now.to_string());
    };
    let wanted = now + change.pending.len() - change.removing.len();
    Some(match elections::supported(input.checked()?, input.observed) {
        Some(open) => format!("{now}→{wanted}, vote {} of {}", open.votes, power.needed()),
        None => format!("{now}→{wanted}"),
    })
}

/// Why the validators cannot go on with a change, if one of them says so.
fn obstacle(input: &ReportInput<'_>) -> Option<String> {
    let mut reports = input.observed.nodes.values().flatten();
    reports.find_map(|report| report.no_election_because.as_deref()).map(one_line)
}

fn awaited_upgrade(input: &ReportInput<'_>, checked: &Checked) -> String {
    let why = obstacle(input).unwrap_or_else(|| "the validators are to approve it".into());
    let has = checked.protocol.unwrap_or_default();
    let wanted = checked.spec.protocol();
    format!("the chain has protocol {has}, and the spec wants {wanted}: {why}")
}

/// The condition `MembershipChangePending`.
pub(super) fn condition(input: &ReportInput<'_>) -> Finding {
    let name = "MembershipChangePending";
    let Some(checked) = input.checked() else {
        return Finding::new(
            name,
            ConditionStatus::Unknown,
            "NotChecked",
            "the spec could not be checked",
        );
    };
    let pending = |reason, message| Finding::new(name, ConditionStatus::True, reason, message);
    if checked.awaits_upgrade() {
        return pending("UpgradePending", awaited_upgrade(input, checked));
    }
    let opposed = elections::opposed(checked, input.observed);
    let outdated = outdated(checked, input);
    if checked.membership.is_settled() {
        if let Some(outdated) = outdated {
            let parts: Vec<_> = [outdated].into_iter().chain(opposed).collect();
            return Finding::new(name, ConditionStatus::False, "SpecOutdated", parts.join("; "));
        }
        // The wish of another organisation does not make this one unready.
        let (reason, message) = match (&opposed, checked.members_can_change()) {
            (Some(elections), _) => ("ElectionProposed", elections.as_str()),
            (None, false) => ("AsFounded", "the spec has the validators of the genesis"),
            (None, true) => ("AsElected", "the spec has the validators of the federation"),
        };
        return Finding::new(name, ConditionStatus::False, reason, message);
    }
    let (reason, next) = next_step(input, checked);
    let parts = [
        Some(next),
        held_removals(&checked.membership),
        needed_leavers(input, checked),
        outdated,
        opposed,
    ];
    pending(reason, parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
}

/// Describes the elections that the spec has not followed.
fn outdated(checked: &Checked, input: &ReportInput<'_>) -> Option<String> {
    let describe = |name: &String, part: &Outdated| match part {
        Outdated::Unlisted => {
            format!(
                "the spec lacks the validator {name}: add its entry; only deleting an entry is a vote to remove"
            )
        }
        Outdated::Removed => {
            format!(
                "the spec lists the former or unelected validator {name}: delete its entry; adding it again with its present keys is a vote to admit"
            )
        }
        Outdated::MemberKey => {
            let elected = newest_report(input.observed).and_then(|it| it.members.get(name));
            let key = elected.map(|it| it.member_key.to_string()).unwrap_or_default();
            format!("an election has given {name} the memberKey {key}: write it into the entry")
        }
        Outdated::Power => {
            let power = input.power.map_or(0, |it| it.held_by(name));
            format!("an election has given {name} the power {power}: write it into the entry")
        }
    };
    let outdated = checked.membership.outdated.iter();
    let parts = outdated.flat_map(|(name, parts)| parts.iter().map(move |part| (name, part)));
    let sentences = parts.take(OUTDATED_MAX).map(|(name, part)| describe(name, part));
    Some(sentences.collect::<Vec<_>>().join("; ")).filter(|it| !it.is_empty())
}

/// Describes the validators here that run with a member key that the chain does not know.
pub(super) fn unelected_keys(input: &ReportInput<'_>) -> Option<String> {
    let checked = input.checked()?;
    let sentences = checked.spec.validators.iter().map(|it| &it.name).filter_map(|name| {
        let NewKeys { member_key, replaces, .. } = checked.membership.new_keys.get(name)?;
        let mut members = input.observed.nodes.values().flatten().flat_map(|it| &it.members);
        if let Some((owner, _)) = members.find(|(other, it)| *other != name && it.member_key.to_string() == *member_key) {
            return Some(format!("{name} has the member key of {owner}, which cannot be elected: give {name} the member key {replaces} again"));
        }
        Some(format!(
            "{name} votes again when a quorum of the others has elected its member key {member_key}; to cancel that, give {name} the member key {replaces} again, and delete its pod if only the content of the Secret changes"
        ))
    });
    Some(sentences.collect::<Vec<_>>().join("; ")).filter(|it| !it.is_empty())
}

/// The reason and the message for what a change waits for.
fn next_step(input: &ReportInput<'_>, checked: &Checked) -> (&'static str, String) {
    let of = &checked.membership;
    let changes = changes(&checked.membership);
    if !checked.members_can_change() {
        let message = format!(
            "an election is needed to {changes}, and the chain's protocol has none: nothing is created or removed"
        );
        return ("ElectionMissing", message);
    }
    if let Some(name) = of.pending.iter().find(|name| has_missed_its_removal(input, name)) {
        let claim = checked.name.claim(name);
        let pod = checked.name.pod(name);
        let message = format!(
            "{name} was voted out while it was away, and its consensus key cannot be used again: if this stays, delete the claim {claim} and the pod {pod}"
        );
        return ("KeyRetired", message);
    }
    if let Some(OpenElection { validator, power, votes, .. }) =
        elections::supported(checked, input.observed)
    {
        let needed = input.power.map_or(0, Power::needed);
        let what = match (power, of.new_keys.get(validator)) {
            (0, _) => format!("remove {validator}"),
            (_, Some(new)) => format!("change the member key of {validator} to {}", new.member_key),
            (power, None) => format!("give {validator} the power {power}"),
        };
        let message = format!(
            "an election is open to {what}: {votes} voting power is for it, {needed} is needed"
        );
        let why = obstacle(input).map_or_else(String::new, |why| format!("; {why}"));
        return ("ElectionOpen", message + &why);
    }
    if let Some(why) = obstacle(input) {
        return ("ElectionRefused", format!("no election can be proposed to {changes}: {why}"));
    }
    match joining(input, checked) {
        Some(message) => ("Joining", message),
        None => {
            ("ElectionAwaited", format!("an election is needed to {changes}, and will be proposed"))
        }
    }
}

fn changes(of: &Membership) -> String {
    let mut changes = Vec::new();
    changes.extend(of.pending.iter().map(|name| format!("admit {name}")));
    changes.extend(of.removing.iter().map(|name| format!("remove {name}")));
    changes.extend(of.new_keys.keys().map(|name| format!("change the member key of {name}")));
    changes.extend(
        of.reweighted
            .iter()
            .map(|(name, is, wanted)| format!("change the power of {name} from {is} to {wanted}")),
    );
    changes.join(", to ")
}

/// What a new validator has to do before the next election.
fn joining(input: &ReportInput<'_>, checked: &Checked) -> Option<String> {
    let of = &checked.membership;
    let Some(validator) = of.pending.iter().find(|name| !of.joining.contains_key(*name)) else {
        let elected = of.awaited.first().filter(|_| of.pending.is_empty())?;
        return Some(format!("{elected} is elected, and does not vote yet"));
    };
    let health = Health::of(input.observed, validator);
    Some(match health.report().filter(|report| !report.consensus_key.is_empty()) {
        Some(_) => {
            format!("the Service {} has no address yet", checked.name.mesh_service(validator))
        }
        None => {
            format!("{validator} has to start and show its keys first: {}", health.why_not_ready())
        }
    })
}

/// Whether a validator without a vote finds its consensus key among the validators of its own blocks, and gets
/// no later ones.
fn has_missed_its_removal(input: &ReportInput<'_>, name: &str) -> bool {
    let Some(report) = Health::of(input.observed, name).report() else { return false };
    let is_own = report
        .members
        .get(name)
        .is_some_and(|it| it.consensus_key.to_string() == report.consensus_key);
    is_own && !report.quorum && newest_report(input.observed).is_some_and(|it| it.quorum)
}

fn held_removals(of: &Membership) -> Option<String> {
    let leaving = of.removing.join(", ");
    let new = of.awaited.join(", ");
    (!new.is_empty()).then(|| {
        format!("the removal of {leaving} waits for the vote of {new}: to remove first, take {new} out of the spec until then")
    })
}

/// Names validators that were taken out of the spec and do not vote, while no election is possible. The operator
/// changes only the pods of validators in the spec.
fn needed_leavers(input: &ReportInput<'_>, checked: &Checked) -> Option<String> {
    let is_here = |name: &&String| {
        input.observed.objects.contains_key(&(Kind::StatefulSet, checked.name.validator(name)))
    };
    let mut leaving = checked.membership.removing.iter().filter(is_here);
    let name = leaving.find(|name| Health::of(input.observed, name).certainly_does_not_vote())?;
    (!Votes::of(input.observed).see_quorum() && !checked.spec.suspend).then(|| {
        format!("a removal needs a quorum: put {name} back into spec.validators until it votes")
    })
}
