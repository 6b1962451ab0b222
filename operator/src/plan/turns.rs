//! Turns between Kubernetes clusters that share a ledger.
//!
//! An operator sees only after some seconds that a validator elsewhere has stopped, so two operators could both
//! count on the other's vote. Therefore the validators, sorted by name, own [`TURN_SECONDS`] each of the
//! federation's time, round after round, and a cluster stops a validator only early in a turn of its own.
//!
//! Nobody asks for a turn or hands it on. So no member can keep one, and validators of any version take part.

use jiff::{SignedDuration, Timestamp};

use super::input::runs_here;
use crate::{
    check::Checked,
    crd::DisruptionBudget,
    manifest::Kind,
    names::ANNOTATION_TURNS,
    observe::Observed,
    votes::{Vote, Votes},
};

/// The length of a turn. Operators of all versions have to agree on it.
const TURN_SECONDS: i64 = 30;

/// A validator may be stopped for so long after the start of a turn: time for two passes of a busy operator. In
/// the rest of the turn it ends its requests (9 s) and its peers notice that it is gone (5 s), with time to spare
/// for the kubelet and for clocks.
const OPEN_SECONDS: i64 = 10;

/// Evictions take turns for so many rounds after the last missing vote. A drain that retries too rarely to meet
/// its turn succeeds afterwards.
const EVICTION_ROUNDS: i64 = 3;

/// Values of [`ANNOTATION_TURNS`], besides [`UNTIL`] with a time.
const ALWAYS: &str = "always";
const UNTIL_ALL_VOTE: &str = "until all vote";
const UNTIL: &str = "until ";

/// The turns of a ledger, as one cluster sees them now.
#[derive(Clone, Copy, Debug)]
pub(super) struct Turns {
    /// Whether this cluster may stop a validator.
    pub(super) is_open: bool,
    /// The time in which each validator has one turn.
    pub(super) round_seconds: i64,
}

impl Turns {
    /// `None` unless validators with a vote run both here and elsewhere.
    pub(super) fn of(checked: &Checked, observed: &Observed) -> Option<Self> {
        let names = checked.power.as_ref()?.iter().map(|(name, _)| name);
        let is_own: Vec<bool> = names.map(|name| runs_here(checked, observed, name)).collect();
        if !is_own.contains(&true) || !is_own.contains(&false) {
            return None;
        }
        let round_seconds = TURN_SECONDS * i64::try_from(is_own.len()).ok()?;
        let second = federation_second(observed).rem_euclid(round_seconds);
        let turn = usize::try_from(second / TURN_SECONDS).ok()?;
        Some(Self { is_open: is_own[turn] && second % TURN_SECONDS < OPEN_SECONDS, round_seconds })
    }

    /// For how long evictions take turns, as the value of [`ANNOTATION_TURNS`]; `None` if they do not.
    ///
    /// By default they do only around a missing vote, whose return would release all waiting drains at once.
    /// Otherwise the budget stays open, so that drains do not depend on a running operator.
    pub(super) fn of_evictions(self, checked: &Checked, observed: &Observed) -> Option<String> {
        if checked.spec.availability.pod_disruption_budget == DisruptionBudget::InTurns {
            return Some(ALWAYS.to_owned());
        }
        if is_vote_missing(checked, observed) {
            return Some(UNTIL_ALL_VOTE.to_owned());
        }
        let budget =
            observed.objects.get(&(Kind::PodDisruptionBudget, checked.name.name.clone()))?;
        let before = budget["metadata"]["annotations"][ANNOTATION_TURNS].as_str()?;
        let end = if before == UNTIL_ALL_VOTE {
            let lasts = SignedDuration::from_secs(EVICTION_ROUNDS * self.round_seconds);
            observed.now.checked_add(lasts).ok()?
        } else {
            before.strip_prefix(UNTIL)?.parse::<Timestamp>().ok()?
        };
        (observed.now < end).then(|| format!("{UNTIL}{end:.0}"))
    }
}

/// Unix time by the clocks of the federation. Without a quorum, too few of them are known to outvote a liar.
fn federation_second(observed: &Observed) -> i64 {
    let report = observed.nodes.values().flatten().find(|report| report.quorum);
    observed.now.as_second().saturating_add(report.map_or(0, |it| it.clock_ahead_seconds))
}

fn is_vote_missing(checked: &Checked, observed: &Observed) -> bool {
    let votes = Votes::of(observed);
    let mut names = checked.power.iter().flat_map(|power| power.iter().map(|(name, _)| name));
    let has_no_quorum = !votes.see_quorum() && observed.nodes.values().any(Result::is_ok);
    has_no_quorum
        || names.any(|name| votes.vote(name, runs_here(checked, observed, name)) == Vote::Missing)
}
