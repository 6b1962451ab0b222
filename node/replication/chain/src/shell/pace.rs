//! Decides when this validator proposes: immediately, or a little later with more transactions.
//!
//! Each block costs the same votes and syncs, whatever its size. On busy machines, where blocks
//! take long, the proposer uses two thirds of the time to collect transactions for the next block.
//! It stops waiting when most clients of the previous block have sent another transaction.

use std::time::Duration;

use cairn_ledger::ids::Height;

/// The maximum interval between proposals.
const APART_MAX: Duration = Duration::from_millis(60);

/// The interval between proposals as a multiple of the time that a block took.
const APART: u32 = 3;

#[derive(Default)]
pub(super) struct ProposalPace {
    last: Option<Last>,
    /// A delayed proposal, and the latest time for it.
    pub(super) turn: Option<(Duration, Height, u32)>,
}

/// The consequences of the last block for the next one.
struct Last {
    proposed: Duration,
    /// The interval between its proposal and the next one.
    apart: Duration,
    /// With this number of transactions, there is no reason to wait.
    enough: usize,
}

impl ProposalPace {
    /// How long to wait with this number of transactions; `None` to propose immediately.
    pub(super) fn wait(&self, at_hand: usize, now: Duration) -> Option<Duration> {
        let last = self.last.as_ref().filter(|last| at_hand < last.enough)?;
        last.apart.checked_sub(now.saturating_sub(last.proposed))
    }

    /// Records a stored block with `count` transactions, while `at_hand` others are pending.
    /// `proposed` is when its proposal was seen, if it was.
    pub(super) fn stored(
        &mut self,
        proposed: Option<Duration>,
        now: Duration,
        count: usize,
        at_hand: usize,
    ) {
        let last = proposed.map(|proposed| Last {
            apart: apart(now.saturating_sub(proposed)),
            enough: enough(count, at_hand),
            proposed,
        });
        *self = Self { last, turn: None };
    }
}

fn apart(took: Duration) -> Duration {
    (took * APART).min(APART_MAX)
}

/// Three quarters of the previous transactions. So one or two clients that each wait for their
/// commit before they send again are never delayed.
fn enough(count: usize, at_hand: usize) -> usize {
    ((count + at_hand) * 3).div_ceil(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_further_apart_where_they_take_long() {
        for (took, expected) in [(1, 3), (4, 12), (15, 45), (20, 60), (400, 60)] {
            let apart = apart(Duration::from_millis(took));
            assert_eq!(apart, Duration::from_millis(expected), "took {took} ms");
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
        for (count, left, at_hand, time, why) in table {
            let now = Duration::from_millis(10);
            let mut pace = ProposalPace::default();
            assert_eq!(pace.wait(at_hand, now), None, "nothing is known yet: {why}");
            pace.stored(Some(Duration::ZERO), now, count, left);
            assert_eq!(pace.wait(at_hand, now).is_none(), time, "{why}");
        }
    }
}
