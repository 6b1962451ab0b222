//! The outputs with which a chain begins, and the spare output that lets other processes pay with the same keys.

use std::{thread, time::Duration};

use cairn_base::{backoff::jitter, clock};

use super::{Memory, Round};
use crate::{
    BATCH_MAX, Height, Result, Unspent,
    transfer::{selection::covering, wallet::Holdings},
    unspent::sum,
};

/// So many payments after a read, the change is split in two. A queue spends its change again before any other
/// process can, and so that process needs the other half. A key that pays seldom keeps one output.
pub(super) const SPARE_AFTER: usize = 7;

/// With so many outputs that each pay the first amount, no spare is needed.
const SPARES_ENOUGH: usize = 32;

/// The reserve of a transaction has room for two outputs with so many owners.
const SPARE_OWNERS_MAX: usize = 8;

/// The mean pause after repeated conflicts, which keeps two processes from choosing in step.
const CONFLICT_PAUSE: Duration = Duration::from_millis(25);

impl Round<'_> {
    /// Outputs that pay as many of the first amounts as possible, in the order in which they are spent.
    pub(super) fn funds(&mut self, amounts: &[u64]) -> Result<Vec<Unspent>> {
        let total = amounts.iter().fold(0_u64, |total, it| total.saturating_add(*it));
        let pays = |it: &Unspent| it.amount >= total && !self.wallet.client.is_taken(it);
        if let Some(change) = self.memory.change.take().filter(pays) {
            return Ok(vec![change]);
        }
        let losses = self.orders[0].losses;
        if losses > 1 {
            thread::sleep(jitter(CONFLICT_PAUSE, 0.0..2.0));
        }
        let covers = |held: &Holdings| sum(&held.own) >= total;
        let mut outputs = self.wallet.read_until(covers, Height(0))?.own;
        // A random idempotency key would tie a payment to the first key, while another key may have to pay it.
        outputs.retain(|it| self.wallet.keys.iter().all(|key| it.spend.owners.contains(key)));
        self.memory.note_read(&mut outputs, amounts[0], losses > 0);
        self.wallet.client.put_taken_last(&mut outputs);
        outputs.truncate(self.count_spent(&outputs, amounts));
        self.wallet.confirm(outputs)
    }

    /// How many of the first outputs a chain spends.
    fn count_spent(&self, outputs: &[Unspent], amounts: &[u64]) -> usize {
        let mut count = 0;
        let mut change = 0;
        for (order, &amount) in self.orders.iter().zip(amounts) {
            if change < amount {
                let more = covering(&outputs[count..], amount - change);
                let Some(more) = more.filter(|it| order.payment.has_room_for(it)) else { break };
                count += more.len();
                change = change.saturating_add(sum(more));
            }
            change -= amount;
        }
        count
    }
}

impl Memory {
    /// After a conflict, it puts first the outputs that the last read has listed too: no queue is spending those.
    fn note_read(&mut self, outputs: &mut [Unspent], amount: u64, follows_conflict: bool) {
        let spares = outputs.iter().filter(|it| it.amount >= amount).count();
        let spare_after = if follows_conflict { 0 } else { SPARE_AFTER };
        self.spare_after = (spares <= SPARES_ENOUGH).then_some(spare_after);
        let listed = outputs.iter().take(BATCH_MAX).map(|it| it.spend.output).collect();
        let before = std::mem::replace(&mut self.listed, listed);
        if follows_conflict {
            let rank = |it: &Unspent| (!before.contains(&it.spend.output), clock::random::<4>());
            outputs.sort_by_cached_key(rank);
        }
    }

    /// Whether a payment splits its change. A half must pay the same again, and all that is `unpaid` in this chain.
    pub(super) fn leaves_spare(&self, spent: &[Unspent], amount: u64, unpaid: u128) -> bool {
        let half = sum(spent).saturating_sub(amount) / 2;
        self.spare_after == Some(0)
            && half >= amount
            && u128::from(half) >= unpaid
            && spent.iter().all(|it| it.spend.owners.len() <= SPARE_OWNERS_MAX)
    }

    pub(super) fn count_payment(&mut self, has_left_spare: bool) {
        let left = self.spare_after.filter(|_| !has_left_spare);
        self.spare_after = left.map(|it| it.saturating_sub(1));
    }
}
