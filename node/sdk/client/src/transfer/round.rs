//! One round of a queue: the waiting payments are signed as a chain, in which each spends the change of the one before
//! it, and are sent as one list.
//!
//! Every link has an idempotency key, so the ledger commits it once, however often it is signed. A list only reports
//! commits. The first link that it has not committed is sent again by itself, and a payment that no chain can make goes
//! to [`Payer`]. So the rules for one transaction decide every failure.

mod funds;
mod lookups;
mod sending;

use std::{
    collections::{HashSet, VecDeque},
    panic::{AssertUnwindSafe, catch_unwind},
};

use cairn_ledger::idempotency::IdempotencyKey;

use self::{funds::SPARE_AFTER, sending::Link};
use super::{
    order::{Answer, Order},
    payer::Payer,
    selection::covering,
    wallet::Wallet,
};
use crate::{BATCH_BYTES_MAX, BATCH_MAX, Error, OutputReference, Result, Sent, Unspent};

/// What a queue keeps between its rounds.
pub(super) struct Memory {
    /// The change of the last payment, which is committed.
    pub(super) change: Option<Unspent>,
    /// The number of payments before the one that leaves a spare output. `None` if there is one.
    spare_after: Option<usize>,
    /// The first outputs of the last read.
    listed: HashSet<OutputReference>,
    /// The most links of the next chain. A refusal wastes the links after it, so it shortens the chains.
    links_max: usize,
    /// The last idempotency keys of callers that were sent.
    recent_keys: VecDeque<IdempotencyKey>,
    /// Whether the last keys of callers were unused.
    are_keys_new: bool,
}

impl Default for Memory {
    fn default() -> Self {
        Self {
            change: None,
            spare_after: None,
            listed: HashSet::new(),
            links_max: BATCH_MAX,
            recent_keys: VecDeque::new(),
            are_keys_new: false,
        }
    }
}

/// The state of one round.
pub(super) struct Round<'a> {
    wallet: &'a Wallet<'a>,
    memory: &'a mut Memory,
    /// They are not signed, or have to be signed again.
    orders: VecDeque<Order>,
    answers: Vec<Answer>,
}

/// The result of a round.
pub(super) struct EndedRound {
    pub(super) answers: Vec<Answer>,
    /// They are first in the next round.
    pub(super) unfinished: VecDeque<Order>,
}

impl<'a> Round<'a> {
    pub(super) fn new(
        wallet: &'a Wallet<'a>,
        memory: &'a mut Memory,
        orders: VecDeque<Order>,
    ) -> Self {
        Self { wallet, memory, orders, answers: Vec::new() }
    }

    /// Each round ends a payment, or counts a loss for one.
    pub(super) fn run(mut self) -> EndedRound {
        let is_lone = self.orders.len() == 1 && self.orders[0].sent.is_empty();
        if is_lone && self.memory.change.is_none() {
            self.pay_first_alone();
        } else if let Err(error) = self.pay_as_chain() {
            self.fail_or_pay_alone(&error);
        }
        EndedRound { answers: self.answers, unfinished: self.orders }
    }

    /// After an error no payment was signed.
    fn pay_as_chain(&mut self) -> Result<()> {
        self.answer_repetitions()?;
        let amounts = self.chained_amounts();
        let outputs = if amounts.is_empty() { Vec::new() } else { self.funds(&amounts)? };
        let waiting = self.orders.len();
        let chain = self.sign_chain(&amounts, outputs);
        if self.orders.len() == waiting {
            self.pay_first_alone()
        } else {
            self.send_chain(chain)
        }
        Ok(())
    }

    /// If no validator serves the client, the payments fail together. One after the other they would each wait for
    /// the timeouts.
    fn fail_or_pay_alone(&mut self, error: &Error) {
        if error.for_other_calls().is_none() {
            return self.pay_first_alone();
        }
        let orders = std::mem::take(&mut self.orders);
        for (order, error) in orders.into_iter().zip(std::iter::from_fn(|| error.for_other_calls()))
        {
            self.answer(order, Err(error));
        }
    }

    fn pay_first_alone(&mut self) {
        let Some(mut order) = self.orders.pop_front() else { return };
        self.deliver();
        self.memory.change = None;
        self.memory.spare_after = Some(SPARE_AFTER);
        let keys = order.keys();
        let keys = Vec::from_iter(keys.iter());
        let mut payer = Payer::new(self.wallet, &keys, &mut order.payment);
        let outcome = catch_unwind(AssertUnwindSafe(|| payer.pay_once()));
        self.memory.change = payer.change;
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(panic) => return order.pass_panic(panic),
        };
        if order.payment.transfer.has_idempotency_key() {
            self.memory.are_keys_new = outcome.as_ref().is_ok_and(|it| !it.resubmitted);
            self.memory.note_key(&order);
        }
        self.answer(order, outcome);
    }

    /// The amounts of the first orders that can form a chain. Two with one idempotency key cannot.
    fn chained_amounts(&self) -> Vec<u64> {
        let mut keys = HashSet::new();
        let orders = self.orders.iter().take(self.memory.links_max);
        let distinct = orders.take_while(|it| it.payment.key.is_none_or(|key| keys.insert(key)));
        distinct.map_while(Order::chained_amount).collect()
    }

    /// Takes orders as long as the outputs pay for them.
    fn sign_chain(&mut self, amounts: &[u64], outputs: Vec<Unspent>) -> VecDeque<Link> {
        let mut outputs = VecDeque::from(outputs);
        let mut chain = VecDeque::<Link>::new();
        let mut bytes = 0;
        let mut unpaid: u128 = amounts.iter().copied().map(u128::from).sum();
        for &amount in amounts {
            let fits = |spent: &&[Unspent]| self.orders[0].payment.has_room_for(spent);
            let Some(spent) = covering(outputs.make_contiguous(), amount).filter(fits) else {
                break;
            };
            let Some(mut order) = self.orders.pop_front() else { break };
            unpaid -= u128::from(amount);
            order.payment.draw_key(self.wallet.keys[0]);
            let leaves_spare = self.memory.leaves_spare(spent, amount, unpaid);
            let keys = order.keys();
            let keys = Vec::from_iter(keys.iter());
            let sign = AssertUnwindSafe(|| order.payment.sign(spent, leaves_spare, &keys));
            let transaction = match catch_unwind(sign) {
                Ok(Ok(transaction)) => transaction,
                Ok(Err(error)) => {
                    self.fail(vec![(order, error)]);
                    continue;
                }
                Err(panic) => {
                    order.pass_panic(panic);
                    continue;
                }
            };
            bytes += transaction.bytes().len();
            if bytes > BATCH_BYTES_MAX {
                self.orders.push_front(order);
                break;
            }
            let inputs = spent.len();
            outputs.drain(..inputs);
            let change = order.payment.change_in(&transaction, self.wallet.keys);
            change.iter().for_each(|it| outputs.push_front(it.clone()));
            self.memory.count_payment(leaves_spare);
            let is_child = chain.back().is_some_and(|parent| parent.change.is_some());
            chain.push_back(Link { order, transaction, is_child, change, refusal: None });
        }
        chain
    }

    fn answer(&mut self, order: Order, outcome: Result<Sent>) {
        self.answers.push(order.answer(outcome));
    }

    /// Answers are kept for the end of the round, so that their callers return together, unless a wait comes first.
    fn deliver(&mut self) {
        self.answers.drain(..).for_each(Answer::deliver);
    }
}
