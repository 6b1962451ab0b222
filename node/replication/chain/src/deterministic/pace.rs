//! Decides when this validator proposes: immediately, or a little later with more transactions.
//!
//! Each block costs the same votes and syncs, whatever its size. So the proposer collects transactions
//! for up to twice as long as the last block took, but never beyond [`INTERVAL_MAX`] after that block's proposal.
//! It stops waiting when most clients of the previous block have sent another transaction.

use std::time::Duration;

use cairn_ledger::ids::Height;

/// No proposal is delayed beyond this time after the previous one.
const INTERVAL_MAX: Duration = Duration::from_millis(60);

/// The interval between proposals, as a multiple of the time that a block took. It includes the block's own time, so
/// the proposer waits for at most twice that time.
const INTERVAL_FACTOR: u32 = 3;

#[derive(Default)]
pub(super) struct ProposalPace {
    /// `None` if this validator has not seen the proposal of the last block.
    target: Option<Target>,
    pub(super) delayed: Option<DelayedProposal>,
}

/// A block that the machine has requested, and that waits for more transactions.
#[derive(Clone, Copy)]
pub(super) struct DelayedProposal {
    pub(super) height: Height,
    pub(super) round: u32,
    pub(super) until: Duration,
}

/// The next proposal waits until it has reached one of these two limits.
struct Target {
    /// When the last block was proposed.
    last_proposed: Duration,
    /// The first limit: the time since that proposal.
    interval: Duration,
    /// The second limit: the number of waiting transactions.
    transactions: usize,
}

impl ProposalPace {
    /// How long to wait with this number of transactions; `None` to propose immediately.
    pub(super) fn delay(&self, waiting: usize, now: Duration) -> Option<Duration> {
        let target = self.target.as_ref()?;
        if waiting >= target.transactions {
            return None;
        }
        target.interval.checked_sub(now.saturating_sub(target.last_proposed))
    }

    /// Records a stored block with `in_block` transactions, while `waiting` others are due.
    /// `proposed_at` is when its proposal arrived, if it did.
    pub(super) fn record_block(
        &mut self,
        proposed_at: Option<Duration>,
        now: Duration,
        in_block: usize,
        waiting: usize,
    ) {
        self.delayed = None;
        self.target = proposed_at.map(|last_proposed| Target {
            last_proposed,
            interval: interval_after(now.saturating_sub(last_proposed)),
            // The transactions in the block and those that wait show how many clients are active, and three quarters of
            // them suffice. A lone client that waits for each commit is never delayed. Of two such clients, the first
            // waits for the second, so that they share a block.
            transactions: ((in_block + waiting) * 3).div_ceil(4),
        });
    }
}

fn interval_after(block_time: Duration) -> Duration {
    (block_time * INTERVAL_FACTOR).min(INTERVAL_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_further_apart_where_they_take_long() {
        for (took, expected) in [(1, 3), (4, 12), (15, 45), (20, 60), (400, 60)] {
            let interval = interval_after(Duration::from_millis(took));
            assert_eq!(interval, Duration::from_millis(expected), "took {took} ms");
        }
    }

    #[test]
    fn it_waits_only_for_active_clients() {
        #[rustfmt::skip]
        let table = [
            // in the last block, pending when it was stored; pending now, propose now
            (  1,  0,   1, true,  "one client who waits for each answer"),
            (100,  0, 100, true,  "the same, a hundred at a time"),
            (  1,  1,   1, false, "two who take turns: they could share a block"),
            (  2,  0,   2, true,  "and then do"),
            ( 69, 35,  35, false, "many"),
            ( 69, 35,  78, true,  "most of them are here again"),
        ];
        for (in_block, waiting_before, waiting, proposes_now, why) in table {
            let now = Duration::from_millis(10);
            let mut pace = ProposalPace::default();
            assert_eq!(pace.delay(waiting, now), None, "nothing is known yet: {why}");
            pace.record_block(Some(Duration::ZERO), now, in_block, waiting_before);
            assert_eq!(pace.delay(waiting, now).is_none(), proposes_now, "{why}");
        }
    }
}
