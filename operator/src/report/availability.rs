//! The condition `Available`: whether the federation decides blocks. Also finds the validators that take no part.
//!
//! After a block that changes validators, keys or the protocol, all validators connect again, and see no quorum for
//! a moment. A state that may be this moment is `Unknown` with the reason `Connecting`, until it has lasted.

use jiff::SignedDuration;

use super::{
    Outcome, ReportInput,
    input::{Node, describe_unanswered, join_sentences},
};
use crate::{
    condition::{
        ConditionStatus::{self, False, True, Unknown},
        ConditionType, Finding, Reason,
    },
    health::{Health, one_line},
    observe::NodeReport,
    plan::Progress,
    power::Power,
};

const TYPE: ConditionType = ConditionType::Available;

/// How long validators may take to connect again. Transition times have whole seconds, so the wait is up to a
/// second shorter.
const CONNECTED_WITHIN: SignedDuration = SignedDuration::from_secs(4);

/// The cluster is available if a validator that is ready receives the votes of a quorum. Validators that the spec
/// has dropped count too, because they vote until an election removes them.
pub(super) fn finding(input: &ReportInput<'_>) -> Finding {
    if input.is_stopped() {
        return Finding::new(TYPE, False, Reason::Suspended, "no validator runs");
    }
    if !input.is_founded() {
        return Finding::new(TYPE, False, Reason::Founding, "there is no chain yet");
    }
    let mut serving = Vec::new();
    for name in input.observed.nodes.keys() {
        let health = input.health(name);
        if health.report().is_some_and(|report| report.ready && receives_quorum(input, report)) {
            serving.push(health);
        }
    }
    if serving.iter().any(Health::is_pod_ready) {
        return Finding::new(TYPE, True, Reason::QuorumAnswers, "the federation commits blocks");
    }
    if may_decide_unobserved(input) {
        let why = describe_unanswered(&input.active_validators());
        let message = why.as_deref().unwrap_or("too few validators answer");
        return Finding::new(TYPE, Unknown, Reason::NotAsked, message);
    }
    if input.is_starting() {
        return Finding::new(TYPE, False, Reason::Starting, "the validators are starting");
    }
    if !serving.is_empty() {
        let message = "blocks are decided, but no pod is ready";
        return Finding::new(TYPE, False, Reason::ValidatorsNotReady, message);
    }
    no_quorum(input)
}

/// The condition `Degraded`, if one of these validators does not vote, or is cut off from a quorum that others see.
pub(super) fn degraded_by_missing_votes(
    input: &ReportInput<'_>,
    validators: &[Node<'_>],
) -> Option<Finding> {
    let message = join_sentences(validators.iter().filter_map(|validator| {
        let why = why_no_vote(input, validator.health.report()?)?;
        Some(format!("{}: {why}", validator.name))
    }))?;
    let finding = Finding::new(ConditionType::Degraded, True, Reason::NotVoting, message);
    Some(debounce(input, finding))
}

/// Why the vote of a validator that answers is missing. `None` if it is not missing.
pub(super) fn why_no_vote(input: &ReportInput<'_>, report: &NodeReport) -> Option<String> {
    let describe = |state: &str, cause: Option<&str>| match cause {
        Some(cause) => format!("{state}: {}", one_line(cause)),
        None => state.to_owned(),
    };
    if !report.voting {
        Some(describe("it does not vote", report.not_voting_because.as_deref()))
    } else if !report.quorum && input.observed.reports().any(|other| other.quorum) {
        Some(describe("it is cut off from the quorum", report.no_quorum_because.as_deref()))
    } else {
        None
    }
}

/// The most voting power whose votes reach one validator that sees a quorum; 0 if none does.
pub(super) fn most_received_power(input: &ReportInput<'_>, power: &Power) -> u64 {
    let with_quorum = input.observed.reports().filter(|report| report.quorum);
    with_quorum.map(|report| received_power(input, power, report)).max().unwrap_or(0)
}

fn receives_quorum(input: &ReportInput<'_>, report: &NodeReport) -> bool {
    // If the known voting power names no local validator, they all wait for their election, and it may be that of the
    // genesis or of an earlier status. The validator's own word then decides alone.
    let power = input.power.filter(|power| power.names().any(|name| input.is_local(name)));
    report.quorum && power.is_none_or(|power| power.is_quorum(received_power(input, power, report)))
}

/// The voting power whose votes reach a validator that sees a quorum. A validator notices only after some seconds
/// that a peer has stopped, so such peers are left out.
fn received_power(input: &ReportInput<'_>, power: &Power, report: &NodeReport) -> u64 {
    sum_power(power, |name| report.voting_validators.contains(name) && may_vote(input, name))
}

/// The finding for a federation that decides no blocks, with the next step for a person.
fn no_quorum(input: &ReportInput<'_>) -> Finding {
    let mut message = why_no_quorum(input);
    let remedy = advise_on_local_votes(input);
    // Remote validators count. A local one whose probe has failed does not: one that is only connecting again would
    // still answer the operator.
    let may_return = |name: &str| {
        (may_vote(input, name) && !runs_without_answer(input, name))
            || has_registered_keys(input, name)
    };
    if !would_be_quorum(input, may_return) {
        // Connecting again cannot bring this quorum back, so the finding is not debounced.
        message.extend(remedy);
        return Finding::new(TYPE, False, Reason::NoQuorum, message);
    }
    if let Some(remedy) = remedy {
        // The quorum may lack the lost keys of several organisations, of which each knows only its own.
        let is_key_lost = input.observed.reports().any(has_lost_key);
        let advice = if is_key_lost { remedy } else { advise_reading_logs(input) };
        message += &advice;
    }
    let finding = Finding::new(TYPE, False, Reason::NoQuorum, message);
    let may_be_connecting = input.observed.reports().any(|report| !report.quorum || !report.voting);
    if may_be_connecting { debounce(input, finding) } else { finding }
}

/// Whether a validator may be voting, as far as the operator knows. That is false only for a local validator that
/// is stopped, or reports that it does not vote.
fn may_vote(input: &ReportInput<'_>, validator: &str) -> bool {
    if !input.is_local(validator) {
        return true;
    }
    let health = input.health(validator);
    if health.is_terminating() {
        return false;
    }
    match health.report() {
        Some(report) => report.voting,
        None => health.is_running(),
    }
}

/// Whether a validator runs with the keys that the chain knows. In each new epoch it reports that it does not
/// vote, until a quorum has confirmed what it signed last.
fn has_registered_keys(input: &ReportInput<'_>, validator: &str) -> bool {
    let health = input.health(validator);
    let Some(report) = health.report() else { return false };
    let Some(entry) = report.members.get(validator) else { return false };
    !health.is_terminating()
        && entry.consensus_key.to_string() == report.consensus_key
        && entry.member_key.to_string() == report.member_key
}

/// Whether a validator has another consensus key than the chain knows, as after the loss of its volume.
fn has_lost_key(report: &NodeReport) -> bool {
    let entry = report.members.get(&report.validator);
    entry.is_some_and(|entry| entry.consensus_key.to_string() != report.consensus_key)
}

/// Whether all local validators have started on new volumes, and have found no block in TiKV or at a peer.
fn has_lost_all_blocks(input: &ReportInput<'_>) -> bool {
    let is_empty =
        |report: &NodeReport| has_lost_key(report) && report.height == 0 && report.best_peer == 0;
    let validators = input.active_validators();
    !validators.is_empty()
        && validators.iter().all(|validator| validator.health.report().is_some_and(is_empty))
}

/// Whether blocks may be decided without the operator seeing it: no validator answers, or those that run and do
/// not answer are a quorum.
fn may_decide_unobserved(input: &ReportInput<'_>) -> bool {
    let nodes = &input.observed.nodes;
    let none_answers = !nodes.is_empty() && nodes.values().all(Result::is_err);
    none_answers || would_be_quorum(input, |name| runs_without_answer(input, name))
}

/// Whether a validator seems to run, and does not answer the operator.
fn runs_without_answer(input: &ReportInput<'_>, validator: &str) -> bool {
    matches!(input.observed.nodes.get(validator), Some(Err(_))) && may_vote(input, validator)
}

fn sum_power(power: &Power, is_counted: impl Fn(&str) -> bool) -> u64 {
    power.iter().filter(|(name, _)| is_counted(name)).map(|(_, held)| held).sum()
}

fn would_be_quorum(input: &ReportInput<'_>, is_counted: impl Fn(&str) -> bool) -> bool {
    input.power.is_some_and(|power| power.is_quorum(sum_power(power, is_counted)))
}

/// The cause that a validator with a vote reports, preferably one that votes. A validator that joins or has left
/// sees no votes at all.
fn why_no_quorum(input: &ReportInput<'_>) -> String {
    let witness = input
        .observed
        .reports()
        .filter(|report| input.power.is_none() || input.has_vote(&report.validator))
        .filter(|report| !report.quorum)
        .min_by_key(|report| !report.voting);
    let why = witness.and_then(|report| report.no_quorum_because.as_deref());
    one_line(why.unwrap_or("too few validators are ready and vote"))
}

/// The end of a message that says how to get local votes back. `None` if the quorum is missing on purpose.
fn advise_on_local_votes(input: &ReportInput<'_>) -> Option<String> {
    let Outcome::Planned { checked, plan, .. } = input.outcome else { return None };
    let is_paused_on_purpose = matches!(
        plan.progress,
        Progress::Updating { pauses_writes: true, .. } | Progress::Suspended
    );
    if is_paused_on_purpose || checked.restore.is_some() {
        return None;
    }
    let fenced = &checked.spec.fenced_validators;
    if !fenced.is_empty() {
        return Some(format!("; spec.fencedValidators stops {}", fenced.join(", ")));
    }
    let new_keys = &checked.membership.new_keys;
    let would_vote_with_old_keys = |name: &str| {
        may_vote(input, name) || has_registered_keys(input, name) || new_keys.contains_key(name)
    };
    if let Some((validator, keys)) = new_keys.iter().find(|(name, _)| input.is_local(name))
        && would_be_quorum(input, would_vote_with_old_keys)
    {
        return Some(format!(
            "; give {validator} the member key {} again: the others have no quorum to elect its new one",
            keys.replaces
        ));
    }
    let most_blocks = input.observed.reports().map(|report| report.height).max();
    let lost_to = input.observed.reports().filter_map(|report| report.lost_blocks_to).max();
    if let Some(last) = lost_to.filter(|_| lost_to > most_blocks) {
        return Some(format!(
            "; the validators had blocks up to {last}, which a recovery or a restore would abandon: keep their volumes, and follow the runbook CairnStoreDamaged"
        ));
    }
    if checked.has_fixed_validators() {
        return Some("; a chain of protocol 1 has no recovery, and needs their volumes".into());
    }
    if has_lost_all_blocks(input) {
        let unless_remote = if checked.spec.remote_members().is_empty() {
            ""
        } else {
            "unless another organisation still has them, "
        };
        return Some(format!(
            "; the validators here have lost all blocks: {unless_remote}restore a backup with spec.bootstrap.restore, as \"Restore on Kubernetes\" in the backup guide describes"
        ));
    }
    Some(format!(
        "; if their volumes are lost, only a recovery continues the chain: kubectl cairn recover {}",
        checked.name.name
    ))
}

/// The end of a message for a quorum that is missing although no local pod or key is.
fn advise_reading_logs(input: &ReportInput<'_>) -> String {
    let name = input.cluster.metadata.name.as_deref().unwrap_or_default();
    format!("; check that all validators run and reach each other: kubectl cairn logs {name}")
}

/// Replaces a new finding by `Connecting` until it has lasted for [`CONNECTED_WITHIN`].
fn debounce(input: &ReportInput<'_>, finding: Finding) -> Finding {
    if let Some(previous) = finding.type_.find_in(input.cluster.conditions()) {
        // Another leader's clock may have been ahead.
        let waited = input.observed.now.duration_since(previous.last_transition_time.0).abs();
        let is_reported = ConditionStatus::parse(&previous.status) == finding.status;
        let has_lasted =
            Reason::parse(&previous.reason) == Reason::Connecting && waited >= CONNECTED_WITHIN;
        if is_reported || has_lasted {
            return finding;
        }
    }
    let message =
        "votes are missing, as they are for a moment after a change of validators or keys";
    Finding::new(finding.type_, Unknown, Reason::Connecting, message)
}
