//! Reports how the validators and the protocol of the chain differ from the spec, and what the change waits
//! for.

use super::{
    ReportInput,
    conditions::{ConditionStatus, Finding},
};
use crate::{
    check::{Checked, Membership},
    health::{Health, one_line},
    observe::OpenElection,
    power::Power,
};

/// `status.membership`: `4`, `4→5`, or `4→5, vote 2 of 3`.
pub(super) fn summary(input: &ReportInput<'_>) -> Option<String> {
    let power = input.power.filter(|_| input.is_founded())?;
    let now = power.iter().count();
    let Some(change) = input.checked().map(|it| &it.membership).filter(|it| !it.is_settled())
    else {
        return Some(now.to_string());
    };
    let wanted = now + change.pending.len() - change.removing.len();
    Some(match open_election(input, change) {
        Some(open) => format!("{now}→{wanted}, vote {} of {}", open.votes, power.needed()),
        None => format!("{now}→{wanted}"),
    })
}

/// An open election for one of the differences.
fn open_election<'a>(input: &ReportInput<'a>, of: &Membership) -> Option<&'a OpenElection> {
    let leads_there = |election: &&OpenElection| {
        let OpenElection { validator, power, .. } = election;
        of.pending.contains(validator)
            || of.removing.contains(validator) && *power == 0
            || of.reweighted.iter().any(|(name, _, wanted)| (name, wanted) == (validator, power))
    };
    // A validator that joins has its own view of the chain until it is level.
    let newest = input.observed.nodes.values().flatten().max_by_key(|report| report.height)?;
    newest.elections.iter().find(leads_there)
}

/// Why the validators cannot go on with a change, if one of them says so.
fn obstacle(input: &ReportInput<'_>) -> Option<String> {
    let mut reports = input.observed.nodes.values().flatten();
    reports.find_map(|report| report.no_election_because.as_deref()).map(one_line)
}

fn awaited_upgrade(input: &ReportInput<'_>, checked: &Checked) -> String {
    let why = obstacle(input).unwrap_or_else(|| "the validators are to approve it".into());
    let (has, wanted) = (checked.protocol.unwrap_or_default(), checked.spec.protocol());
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
    let of = &checked.membership;
    let can_change = checked.members_can_change();
    let pending = |reason, message| Finding::new(name, ConditionStatus::True, reason, message);
    if checked.awaits_upgrade() {
        return pending("UpgradePending", awaited_upgrade(input, checked));
    }
    if of.is_settled() {
        let (reason, message) = match can_change {
            false => ("AsFounded", "the spec has the validators of the genesis"),
            true => ("AsElected", "the spec has the validators of the federation"),
        };
        return Finding::new(name, ConditionStatus::False, reason, message);
    }
    let mut changes = Vec::new();
    changes.extend(of.pending.iter().map(|name| format!("admit {name}")));
    changes.extend(of.removing.iter().map(|name| format!("remove {name}")));
    changes.extend(
        of.reweighted
            .iter()
            .map(|(name, is, wanted)| format!("change the power of {name} from {is} to {wanted}")),
    );
    let changes = changes.join(", to ");
    if !can_change {
        let message = format!(
            "an election is needed to {changes}, and the chain's protocol has none: nothing is created or removed"
        );
        return pending("ElectionMissing", message);
    }
    if let Some(OpenElection { validator, power, votes }) = open_election(input, of) {
        let needed = input.power.map_or(0, Power::needed);
        let what = match power {
            0 => format!("remove {validator}"),
            power => format!("give {validator} the power {power}"),
        };
        let message = format!(
            "an election is open to {what}: {votes} voting power is for it, {needed} is needed"
        );
        let why = obstacle(input).map_or_else(String::new, |why| format!("; {why}"));
        return pending("ElectionOpen", message + &why);
    }
    if let Some(why) = obstacle(input) {
        let message = format!("no election can be proposed to {changes}: {why}");
        return pending("ElectionRefused", message);
    }
    let starts = of.pending.iter().find(|name| !of.joining.contains_key(*name));
    if let Some(validator) = starts {
        let health = Health::of(input.observed, validator);
        let message = match health.report().filter(|report| !report.consensus_key.is_empty()) {
            Some(_) => {
                format!("the Service {} has no address yet", checked.name.mesh_service(validator))
            }
            None => format!(
                "{validator} has to start and show its keys first: {}",
                health.why_not_ready()
            ),
        };
        return pending("Joining", message);
    }
    pending("ElectionAwaited", format!("an election is needed to {changes}, and will be proposed"))
}
