//! Whether the federation decides blocks, and whether each validator takes part.
//!
//! After a block that changes validators, keys or the protocol, all validators connect again, and see no quorum for
//! a moment. A state that may be this moment is `Unknown` with the reason `Connecting`, until it has lasted.

use jiff::SignedDuration;

use super::{
    Outcome, ReportInput,
    conditions::{ConditionStatus, Finding, running, unasked},
    federation::is_local,
};
use crate::{
    health::{Health, one_line},
    observe::NodeReport,
    plan::Progress,
    power::Power,
};

/// The reason of a condition while validators may only be connecting again.
pub(super) const CONNECTING: &str = "Connecting";

/// How long that may take. Transition times have whole seconds, so it is up to a second less.
const CONNECTED_WITHIN: SignedDuration = SignedDuration::from_secs(4);

/// The condition `Available`: a validator that is ready receives the votes of a quorum.
pub(super) fn available(input: &ReportInput<'_>) -> Finding {
    use ConditionStatus::{False, True, Unknown};
    let says = |status, reason, message: &str| Finding::new("Available", status, reason, message);
    if input.is_stopped() {
        return says(False, "Suspended", "no validator runs");
    }
    if !input.is_founded() {
        return says(False, "Founding", "there is no chain yet");
    }
    // While all local validators wait for their election, the voting power that is known may be old.
    let power = input.power.filter(|it| it.iter().any(|(name, _)| is_local(input, name)));
    let has_quorum = |report: &NodeReport| {
        report.quorum && power.is_none_or(|it| it.is_quorum(received(input, it, report)))
    };
    let serving = || reports(input).filter(|(_, report)| report.ready && has_quorum(report));
    if serving().any(|(health, _)| health.is_ready()) {
        return says(True, "QuorumAnswers", "the federation commits blocks");
    }
    if may_decide_unasked(input) {
        let why = unasked(&running(input));
        return says(Unknown, "NotAsked", why.as_deref().unwrap_or("too few validators answer"));
    }
    if input.is_starting() {
        return says(False, "Starting", "the validators are starting");
    }
    if serving().next().is_some() {
        return says(False, "ValidatorsNotReady", "blocks are decided, but no pod is ready");
    }
    let why = why_no_quorum(input);
    // A validator that only connects again still answers the operator.
    let may_return = |name: &str| {
        (may_vote(input, name) && !is_silent(input, name)) || has_registered_keys(input, name)
    };
    if !is_quorum_of(input, may_return) {
        return says(False, "NoQuorum", &(why + &remedy(input).unwrap_or_default()));
    }
    // The quorum may lack the lost keys of several organisations, of which each knows only its own.
    let has_lost_key = reports(input).any(|(_, report)| {
        let registered = report.members.get(&report.validator);
        registered.is_some_and(|it| it.consensus_key.to_string() != report.consensus_key)
    });
    let step = remedy(input).map(|step| if has_lost_key { step } else { where_to_look(input) });
    let finding = says(False, "NoQuorum", &(why + &step.unwrap_or_default()));
    let may_connect = reports(input).any(|(_, report)| !report.quorum || !report.voting);
    if may_connect { once_it_lasts(input, finding) } else { finding }
}

/// `Degraded`, if one of these validators does not vote, or is cut off from a quorum that others see.
pub(super) fn not_voting(
    input: &ReportInput<'_>,
    validators: &[(&str, Health<'_>)],
) -> Option<Finding> {
    let sentence = |(name, health): &(&str, Health<'_>)| {
        Some(format!("{name}: {}", why_no_vote(input, health.report()?)?))
    };
    let sentences: Vec<_> = validators.iter().filter_map(sentence).collect();
    let finding =
        Finding::new("Degraded", ConditionStatus::True, "NotVoting", sentences.join("; "));
    (!sentences.is_empty()).then(|| once_it_lasts(input, finding))
}

/// Why the vote of a validator that answers is missing.
pub(super) fn why_no_vote(input: &ReportInput<'_>, report: &NodeReport) -> Option<String> {
    let (what, why) = if !report.voting {
        ("it does not vote", &report.not_voting_because)
    } else if !report.quorum && reports(input).any(|(_, other)| other.quorum) {
        ("it is cut off from the quorum", &report.no_quorum_because)
    } else {
        return None;
    };
    Some(why.as_deref().map_or_else(|| what.to_owned(), |why| format!("{what}: {}", one_line(why))))
}

/// The most voting power whose votes reach one validator that sees a quorum; 0 if none does.
pub(super) fn most_received(input: &ReportInput<'_>, power: &Power) -> u64 {
    let with_quorum = reports(input).filter(|(_, report)| report.quorum);
    with_quorum.map(|(_, report)| received(input, power, report)).max().unwrap_or(0)
}

/// The voting power whose votes reach a validator that sees a quorum. It notices only after some seconds that a
/// peer has stopped, so such peers are left out.
fn received(input: &ReportInput<'_>, power: &Power, report: &NodeReport) -> u64 {
    match &report.voting_validators {
        Some(voting) => sum(power, |name| voting.contains(name) && may_vote(input, name)),
        None => sum(power, |name| may_vote(input, name)).min(power.needed()),
    }
}

/// All reports, also of validators that the spec has dropped: they vote until an election removes them.
fn reports<'a>(input: &ReportInput<'a>) -> impl Iterator<Item = (Health<'a>, &'a NodeReport)> {
    let observed = input.observed;
    let all = observed.nodes.keys().map(move |name| Health::of(observed, name));
    all.filter_map(|health| Some((health, health.report()?)))
}

/// False for a local validator that is stopped, or reports that it does not vote.
fn may_vote(input: &ReportInput<'_>, validator: &str) -> bool {
    let health = Health::of(input.observed, validator);
    let votes = health.report().map_or_else(|| health.runs(), |report| report.voting);
    !is_local(input, validator) || (votes && !health.is_terminating())
}

/// Whether a validator runs with the keys that the chain knows. In each new epoch it reports that it does not
/// vote, until a quorum has said what it signed last.
fn has_registered_keys(input: &ReportInput<'_>, validator: &str) -> bool {
    let health = Health::of(input.observed, validator);
    health.report().filter(|_| !health.is_terminating()).is_some_and(|report| {
        report.members.get(validator).is_some_and(|it| {
            it.consensus_key.to_string() == report.consensus_key
                && it.member_key.to_string() == report.member_key
        })
    })
}

/// Whether no validator answers, or those that run and do not answer are a quorum.
fn may_decide_unasked(input: &ReportInput<'_>) -> bool {
    let nodes = &input.observed.nodes;
    (!nodes.is_empty() && reports(input).next().is_none())
        || is_quorum_of(input, |name| is_silent(input, name))
}

/// Whether a validator seems to run, and does not answer the operator.
fn is_silent(input: &ReportInput<'_>, validator: &str) -> bool {
    matches!(input.observed.nodes.get(validator), Some(Err(_))) && may_vote(input, validator)
}

fn sum(power: &Power, counts: impl Fn(&str) -> bool) -> u64 {
    power.iter().filter(|(name, _)| counts(name)).map(|(_, held)| held).sum()
}

fn is_quorum_of(input: &ReportInput<'_>, counts: impl Fn(&str) -> bool) -> bool {
    input.power.is_some_and(|power| power.is_quorum(sum(power, counts)))
}

/// The reason that a member gives. A validator that joins or has left sees no votes at all.
fn why_no_quorum(input: &ReportInput<'_>) -> String {
    let reports = reports(input).map(|(_, report)| report);
    let members = reports.filter(|it| input.power.is_none() || input.has_vote(&it.validator));
    let best = members.filter(|it| !it.quorum).min_by_key(|it| !it.voting);
    let why = best.and_then(|it| it.no_quorum_because.as_deref());
    one_line(why.unwrap_or("too few validators are ready and vote"))
}

/// The way back for a quorum that lacks local votes, as the end of a message.
fn remedy(input: &ReportInput<'_>) -> Option<String> {
    let Outcome::Planned { checked, plan, .. } = input.outcome else { return None };
    let name = &checked.name.name;
    let fenced = &checked.spec.fenced_validators;
    let new_keys = &checked.membership.new_keys;
    let rotating = new_keys.iter().find(|(name, _)| is_local(input, name)).filter(|_| {
        is_quorum_of(input, |it| {
            may_vote(input, it) || has_registered_keys(input, it) || new_keys.contains_key(it)
        })
    });
    if matches!(plan.progress, Progress::Updating { pauses_writes: true, .. } | Progress::Suspended)
        || checked.restore.is_some()
    {
        None
    } else if !fenced.is_empty() {
        Some(format!("; spec.fencedValidators stops {}", fenced.join(", ")))
    } else if let Some((validator, keys)) = rotating {
        Some(format!(
            "; give {validator} the member key {} again: the others have no quorum to elect its new one",
            keys.replaces
        ))
    } else if checked.has_fixed_validators() {
        Some("; a chain of protocol 1 has no recovery, and needs their volumes".into())
    } else {
        Some(format!(
            "; if their volumes are lost, only a recovery continues the chain: kubectl cairn recover {name}"
        ))
    }
}

/// The step for a quorum that no local pod or key is missing for, as the end of a message.
fn where_to_look(input: &ReportInput<'_>) -> String {
    let name = input.cluster.metadata.name.as_deref().unwrap_or_default();
    format!("; check that all validators run and reach each other: kubectl cairn logs {name}")
}

/// The finding if its condition has that status already, or has been `Connecting` for long enough.
fn once_it_lasts(input: &ReportInput<'_>, finding: Finding) -> Finding {
    let mut conditions = input.cluster.status.iter().flat_map(|status| &status.conditions);
    let has_lasted = conditions.find(|it| it.type_ == finding.name).is_some_and(|was| {
        // Another leader's clock may have been ahead.
        let waited = input.observed.now.duration_since(was.last_transition_time.0).abs();
        was.status == finding.status.as_str()
            || (was.reason == CONNECTING && waited >= CONNECTED_WITHIN)
    });
    if has_lasted {
        return finding;
    }
    let message =
        "votes are missing, as they are for a moment after a change of validators or keys";
    Finding::new(finding.name, ConditionStatus::Unknown, CONNECTING, message)
}
