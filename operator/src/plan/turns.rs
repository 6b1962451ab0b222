//! Turns between Kubernetes clusters that share a ledger.
//!
//! An operator sees only after some seconds that a validator elsewhere has stopped, so two operators could both
//! count on the other's vote. Therefore the validators, sorted by name, own [`TURN_SECONDS`] each of the
//! federation's time, round after round, and a cluster stops a validator only early in a turn of its own.
//!
//! The clock alone decides whose turn it is. So no member can keep a turn, and validators of any version take part.

use jiff::{SignedDuration, Timestamp};

use super::input::locate;
use crate::{
    check::Checked,
    crd::DisruptionBudget,
    manifest::Kind,
    names::ANNOTATION_TURNS,
    observe::Observed,
    votes::{Location, Vote, Votes},
};

/// The length of a turn. Operators of all versions have to agree on it.
const TURN_SECONDS: i64 = 30;

/// A validator may be stopped during the first seconds of a turn, which suffice for two passes of a busy operator.
/// In the other 20 s the validator serves on (3 s, the node's `ENDPOINTS_PAUSE`) and ends its requests (6 s for each
/// task, `TASK_STOP_TIMEOUT`), and its peers notice that it is gone (5 s, `PEER_SILENCE_MAX`). The rest is to spare
/// for the kubelet and for clocks.
const OPEN_SECONDS: i64 = 10;

/// Evictions take turns for this many rounds after the last missing vote. A drain that retries too rarely to meet
/// its turn succeeds afterwards.
const EVICTION_ROUNDS: i64 = 3;

// The values of `ANNOTATION_TURNS`. A time follows `UNTIL`.
const ALWAYS: &str = "always";
const UNTIL_ALL_VOTE: &str = "until all vote";
const UNTIL: &str = "until ";

/// The turns of a ledger, as one cluster sees them now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turns {
    /// Whether this cluster may stop a validator now.
    pub(super) is_open: bool,
    /// The time in which each validator has one turn.
    pub(super) round_seconds: i64,
}

impl Turns {
    /// Returns `None` unless both local and remote validators have a vote.
    pub(super) fn current(checked: &Checked, observed: &Observed) -> Option<Self> {
        let voters = checked.power.as_ref()?.names();
        let owners: Vec<Location> = voters.map(|name| locate(checked, observed, name)).collect();
        if !owners.contains(&Location::Local) || !owners.contains(&Location::Remote) {
            return None;
        }
        let round_seconds = TURN_SECONDS * i64::try_from(owners.len()).ok()?;
        let second_of_round = federation_second(observed).rem_euclid(round_seconds);
        let turn = usize::try_from(second_of_round / TURN_SECONDS).ok()?;
        let is_early_in_turn = second_of_round % TURN_SECONDS < OPEN_SECONDS;
        Some(Self { is_open: owners[turn] == Location::Local && is_early_in_turn, round_seconds })
    }

    /// For how long evictions take turns, as the value of [`ANNOTATION_TURNS`]; `None` if they do not.
    ///
    /// By default they do only around a missing vote, whose return would release all waiting drains at once.
    /// Otherwise the budget stays open, so that drains do not depend on a running operator.
    ///
    /// The annotation on the live budget is the memory between passes. The first pass that finds all votes back
    /// replaces "until all vote" by a time, and later passes keep that time.
    pub(super) fn eviction_period(self, checked: &Checked, observed: &Observed) -> Option<String> {
        if checked.spec.availability.pod_disruption_budget == DisruptionBudget::InTurns {
            return Some(ALWAYS.to_owned());
        }
        if is_vote_missing(checked, observed) {
            return Some(UNTIL_ALL_VOTE.to_owned());
        }
        let budget = observed.object(Kind::PodDisruptionBudget, &checked.name.name)?;
        let recorded = budget["metadata"]["annotations"][ANNOTATION_TURNS].as_str()?;
        let end = if recorded == UNTIL_ALL_VOTE {
            let duration = SignedDuration::from_secs(EVICTION_ROUNDS * self.round_seconds);
            observed.now.checked_add(duration).ok()?
        } else {
            recorded.strip_prefix(UNTIL)?.parse::<Timestamp>().ok()?
        };
        (observed.now < end).then(|| format!("{UNTIL}{end:.0}"))
    }
}

/// Unix time by the clocks of the federation. Only a validator with a quorum knows enough clocks to outvote a
/// faulty one; without such a validator, the operator's own clock counts.
fn federation_second(observed: &Observed) -> i64 {
    let report = observed.reports().find(|report| report.quorum);
    let ahead_seconds = report.map_or(0, |report| report.clock_ahead_seconds);
    observed.now.as_second().saturating_add(ahead_seconds)
}

fn is_vote_missing(checked: &Checked, observed: &Observed) -> bool {
    let votes = Votes::from_reports(observed);
    // Without any report, it is unknown whether there is a quorum.
    let has_any_report = observed.reports().next().is_some();
    if has_any_report && !votes.has_quorum() {
        return true;
    }
    let Some(power) = &checked.power else { return false };
    power.names().any(|name| votes.vote(name, locate(checked, observed, name)) == Vote::Missing)
}
