//! Logs the changes of the status.

use cairn_api::NodeStatus;
use cairn_consensus::reports::ClockOffset;

/// Users' filters and collectors know this target from the first release.
const LOG_TARGET: &str = "cairn_node::node::telling";

/// A greater offset of the clock causes a warning.
const CLOCK_OFF_MS: u64 = 1000;
/// A smaller offset ends the warning.
const CLOCK_RIGHT_MS: u64 = 500;

/// The values that were logged last.
#[derive(Default)]
pub(super) struct TransitionLog {
    leads: bool,
    /// `None` until it was logged once.
    quorum: Option<bool>,
    voting: Option<bool>,
    is_clock_off: bool,
    reads_only: bool,
}

impl TransitionLog {
    /// A missing quorum is logged only after the peers have had time to answer.
    pub(super) fn log_changes(
        &mut self,
        status: &NodeStatus,
        clock: Option<ClockOffset>,
        have_peers_had_time: bool,
    ) {
        if status.leads != self.leads {
            self.leads = status.leads;
            let order = &status.order;
            if status.leads {
                tracing::info!(target: LOG_TARGET, order, "leads the log")
            } else {
                tracing::info!(target: LOG_TARGET, order, "leads the log no more")
            }
        }
        if self.quorum != Some(status.quorum) && (have_peers_had_time || status.quorum) {
            self.quorum = Some(status.quorum);
            match &status.no_quorum_because {
                None => tracing::info!(target: LOG_TARGET, "sees a quorum"),
                Some(why) => {
                    tracing::warn!(target: LOG_TARGET, why, "sees no quorum: nothing can be decided")
                }
            }
        }
        // The first value is not logged, because opening the signing state has logged it.
        let has_voting_changed = self.voting.is_some_and(|before| before != status.voting);
        self.voting = Some(status.voting);
        if has_voting_changed {
            match &status.not_voting_because {
                None => tracing::info!(target: LOG_TARGET, "votes again"),
                Some(why) => tracing::warn!(target: LOG_TARGET, why, "does not vote"),
            }
        }
        if status.reads_only_because.is_some() != self.reads_only {
            self.reads_only = status.reads_only_because.is_some();
            match &status.reads_only_because {
                None => tracing::info!(target: LOG_TARGET, "takes transactions again"),
                Some(why) => tracing::warn!(target: LOG_TARGET, why, "takes no transactions"),
            }
        }
        self.log_clock(clock);
    }

    fn log_clock(&mut self, clock: Option<ClockOffset>) {
        let Some(clock) = clock else { return };
        let offset_ms = clock.ms;
        if !self.is_clock_off && clock.exceeds(CLOCK_OFF_MS) {
            self.is_clock_off = true;
            tracing::warn!(target: LOG_TARGET, offset_ms, "this machine's clock differs from its peers' clocks");
        } else if self.is_clock_off && offset_ms.unsigned_abs() < CLOCK_RIGHT_MS {
            self.is_clock_off = false;
            tracing::info!(target: LOG_TARGET, offset_ms, "this machine's clock agrees with its peers' clocks again");
        }
    }
}
