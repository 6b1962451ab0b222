//! Decides whether a validator may be stopped: only if the others keep a quorum, or if it does not
//! vote anyway.

use super::{input::PlanInput, turns::Turns};
use crate::{
    health::{Health, blocks_behind},
    names::{ANNOTATION_APPROVE, ANNOTATION_UPDATE_WITHOUT},
    power::Power,
    votes::{Vote, Votes},
};

/// Why a validator may not be stopped now.
pub(super) struct MustWait {
    /// CamelCase.
    pub(super) reason: &'static str,
    /// One sentence.
    pub(super) message: String,
}

/// Whether a validator may be stopped.
///
/// * A validator that certainly does not vote may always be stopped.
/// * A validator that is ready may be stopped when all other local ones are ready, vote and are caught
///   up: problems are solved before another validator is stopped.
/// * The others must have strictly more than two thirds of the voting power. If even all of them
///   together have less (three validators or fewer, or one with a third of the power), it is enough
///   that all of them vote. Writes then pause until the validator is back; otherwise it could never
///   be changed.
/// * A validator that has lost its key is not waited for. If the others need its vote, a person has to
///   approve the pause. A person can also approve it for validators elsewhere that stay away.
/// * If validators run elsewhere too, it has to be this cluster's [turn](super::turns).
pub(super) fn may_stop(input: &PlanInput<'_>, target: &str) -> Result<(), MustWait> {
    let health = input.health(target);
    if !input.is_working(target) && health.certainly_does_not_vote() {
        return Ok(());
    }
    // It may vote, and afterwards it would not be known whether it is back.
    if health.is_unknown() {
        let message = format!("{target} waits: {}", health.why_not_ready());
        return Err(MustWait { reason: "NotAsked", message });
    }
    let Some(power) = &input.checked.power else { return Ok(()) };
    if health.is_ready()
        && !lacks_only_remote_votes(input, power, target)
        && let Some((other, why)) = others(input, power, target)
            .find_map(|other| why_not_settled(input, other).map(|why| (other, why)))
    {
        let message = format!("{target} waits for {other}: {why}");
        return Err(MustWait { reason: "NotCaughtUp", message });
    }
    keeps_quorum(input, power, target)?;
    match Turns::of(input.checked, input.observed) {
        Some(Turns { is_open: false, round_seconds }) if power.held_by(target) > 0 => {
            let message = format!(
                "{target} waits for its turn among the members, which comes every {round_seconds} s"
            );
            Err(MustWait { reason: "AwaitingTurn", message })
        }
        _ => Ok(()),
    }
}

/// Whether the others have a quorum without a validator, or a pause of writes is unavoidable or approved.
fn keeps_quorum(input: &PlanInput<'_>, power: &Power, target: &str) -> Result<(), MustWait> {
    let left = votes_without(input, power, target);
    if power.is_quorum(left) {
        return Ok(());
    }
    if left == most_without(input, power, target) {
        let lost: Vec<_> = lost(input, power, target).collect();
        if lost.is_empty() || input.checked.approved {
            return Ok(());
        }
        let message = format!(
            "without the vote of {}, writes pause while {target} restarts: to accept that for each validator, set the annotation {ANNOTATION_APPROVE}=\"{}\"",
            lost.join(", "),
            input.checked.generation
        );
        return Err(MustWait { reason: "AwaitingApproval", message });
    }
    let away = away_elsewhere(input, power, target);
    if !away.is_empty() && away.iter().all(|name| is_not_awaited(input, name)) {
        return Ok(());
    }
    let total = power.total;
    let needed = power.needed();
    let message = format!(
        "{target} waits: without it {left} of {total} voting power would vote, {needed} is needed"
    );
    let message = message + &by_hand(input, power, target).unwrap_or_default();
    let message = message + &how_to_approve(input, &away).unwrap_or_default();
    Err(MustWait { reason: "QuorumAtRisk", message })
}

/// The validators elsewhere whose votes a validator here does not receive directly. None while another
/// validator here is out of order: its own organisation repairs that first.
fn away_elsewhere<'a>(input: &PlanInput<'_>, power: &'a Power, target: &str) -> Vec<&'a str> {
    let names = || power.iter().map(|(name, _)| name);
    let mut here = names().filter(|name| input.runs_here(name) && !input.is_fenced(name));
    if power.held_by(target) == 0 || here.any(|name| name != target && !input.is_working(name)) {
        return vec![];
    }
    let is_away = |name: &str| {
        names().filter_map(|voter| input.health(voter).report()).any(|report| {
            report.voting_validators.as_ref().is_some_and(|voting| !voting.contains(name))
                || report.relayed_validators.contains(name)
        })
    };
    names().filter(|name| !input.runs_here(name) && is_away(name)).collect()
}

/// Whether a person has approved an update without the vote of this validator.
fn is_not_awaited(input: &PlanInput<'_>, validator: &str) -> bool {
    input.checked.approved_without.iter().any(|name| name == validator)
}

/// The way out if members stay away. It is never taken unasked: they may have failed on the same update.
fn how_to_approve(input: &PlanInput<'_>, away: &[&str]) -> Option<String> {
    (!away.is_empty()).then(|| {
        format!(
            "; to go on without {} and pause writes, set the annotation {ANNOTATION_UPDATE_WITHOUT}=\"{}:{}\"",
            away.join(" and "),
            input.checked.generation,
            away.join(",")
        )
    })
}

/// Whether there is no quorum although the other validators here are in order. Waiting for them cannot help.
fn lacks_only_remote_votes(input: &PlanInput<'_>, power: &Power, target: &str) -> bool {
    // `voting` does not tell: a validator that started without a quorum signs nothing yet.
    let has_its_key = |name: &str| {
        input.health(name).report().is_some_and(|report| {
            let registered = report.members.get(name);
            registered.is_none_or(|it| it.consensus_key.to_string() == report.consensus_key)
        })
    };
    !Votes::of(input.observed).see_quorum()
        && power.iter().any(|(name, _)| !input.runs_here(name))
        && others(input, power, target).all(|other| input.is_working(other) && has_its_key(other))
}

/// The way out if votes from elsewhere are missing: the operator cannot tell a validator that is down from one
/// whose address the update corrects.
fn by_hand(input: &PlanInput<'_>, power: &Power, target: &str) -> Option<String> {
    let votes = Votes::of(input.observed);
    let pod = input.checked.name.pod(target);
    let elsewhere = power.iter().map(|(name, _)| name).filter(|name| !input.runs_here(name));
    let missing: Vec<_> = elsewhere
        .filter(|name| votes.vote(name, false) != Vote::Cast || votes.is_relayed(name))
        .collect();
    (!missing.is_empty() && power.held_by(target) > 0).then(|| {
        format!(
            "; if this update corrects the address of {}, set update.strategy to OnDelete, and delete the pod {pod}",
            missing.join(" or ")
        )
    })
}

/// Whether the others have no quorum while a validator restarts, even if all vote that can.
pub(super) fn pauses_writes(input: &PlanInput<'_>, target: &str) -> bool {
    let Some(power) = &input.checked.power else { return false };
    let away = away_elsewhere(input, power, target);
    let not_awaited = away.iter().filter(|name| is_not_awaited(input, name));
    let missing: u64 = not_awaited.map(|name| power.held_by(name)).sum();
    !power.is_quorum(most_without(input, power, target).saturating_sub(missing))
}

/// The voting power of all other validators that can vote.
fn most_without(input: &PlanInput<'_>, power: &Power, target: &str) -> u64 {
    let lost: u64 = lost(input, power, target).map(|name| power.held_by(name)).sum();
    power.total - power.held_by(target) - lost
}

/// The other validators that have lost their keys.
fn lost<'a>(
    input: &'a PlanInput<'_>,
    power: &'a Power,
    target: &'a str,
) -> impl Iterator<Item = &'a str> {
    let names = power.iter().map(|(name, _)| name);
    names.filter(move |name| *name != target && input.has_lost_its_key(name))
}

/// Whether a validator is back: it is ready, votes if it can, is caught up, and sees a quorum if
/// any validator does.
pub(super) fn is_back(input: &PlanInput<'_>, target: &str) -> bool {
    let health = input.health(target);
    let Some(report) = health.report() else { return false };
    let sees = |other: &str| input.health(other).report().is_some_and(|report| report.quorum);
    let validators = &input.checked.spec.validators;
    let has_vote = input.checked.power.as_ref().is_none_or(|power| power.held_by(target) > 0);
    let anybody = || validators.iter().any(|other| other.name != target && sees(&other.name));
    health.is_ready()
        && (report.voting || !has_vote || input.has_lost_its_key(target))
        && is_caught_up(input, health)
        && (report.quorum || !anybody())
}

/// Why a validator is not ready, voting and caught up. `None` if it is.
pub(super) fn why_not_settled(input: &PlanInput<'_>, other: &str) -> Option<String> {
    let health = input.health(other);
    if !health.is_ready() {
        return Some(health.why_not_ready());
    }
    if !health.votes() {
        return Some("it does not vote".into());
    }
    (!is_caught_up(input, health)).then(|| "it is not caught up".into())
}

fn is_caught_up(input: &PlanInput<'_>, health: Health<'_>) -> bool {
    let most = u64::from(input.checked.spec.update.max_lag_blocks);
    health.report().is_some_and(|report| blocks_behind(input.observed, report) <= most)
}

/// The other validators with a vote that should run in this Kubernetes cluster, and can vote.
fn others<'a>(
    input: &'a PlanInput<'_>,
    power: &'a Power,
    target: &'a str,
) -> impl Iterator<Item = &'a str> {
    let local = power.iter().map(|(name, _)| name).filter(|name| input.runs_here(name));
    local.filter(move |name| {
        *name != target && !input.is_fenced(name) && !input.has_lost_its_key(name)
    })
}

/// The voting power that still votes without the target. A validator elsewhere counts if the local
/// ones report that it votes. Older versions do not report it; validators elsewhere then count if
/// every local one that should vote sees a quorum.
fn votes_without(input: &PlanInput<'_>, power: &Power, target: &str) -> u64 {
    let votes = Votes::of(input.observed).without(target);
    let mut here = 0;
    let mut reported = 0;
    let mut assumed = 0;
    let mut all_see_a_quorum = true;
    for (name, held) in power.iter().filter(|(name, _)| *name != target) {
        if !input.runs_here(name) {
            match votes.vote(name, false) {
                // The target may be the only relay.
                Vote::Cast if votes.is_relayed(name) => {}
                Vote::Cast => reported += held,
                Vote::Unknown => assumed += held,
                Vote::Missing => {}
            }
        } else if input.health(name).votes() {
            here += held;
        } else if !input.is_fenced(name) {
            all_see_a_quorum = false;
        }
    }
    if here == 0 || !all_see_a_quorum {
        assumed = 0;
    }
    here + reported + assumed
}
