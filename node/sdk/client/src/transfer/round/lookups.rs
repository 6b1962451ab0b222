//! Finds the payments of a round that the ledger has already, by their idempotency keys.

use std::mem;

use cairn_api_types::{
    Report,
    lookup::{Lookup, LookupKey},
};

use super::{Memory, Round};
use crate::{Error, Result, Sent, transfer::order::Order};

/// The number of sent keys that a queue remembers.
const RECENT_KEYS_MAX: usize = 1000;

/// What is known of an idempotency key.
#[derive(Clone, Copy)]
enum KeyUse {
    Unused,
    /// By a transaction that this order has sent.
    Own(Sent),
    /// Its transaction has to be read, and compared with the payment.
    Possible,
}

impl Round<'_> {
    /// Answers the orders whose keys are used.
    pub(super) fn answer_repetitions(&mut self) -> Result<()> {
        if !self.needs_lookup() {
            return Ok(());
        }
        let mut uses = self.key_uses(&Vec::from_iter(&self.orders))?.into_iter();
        let mut orders = mem::take(&mut self.orders);
        let answered = self.answers.len();
        while let Some(mut order) = orders.pop_front() {
            match self.earlier(&order, uses.next().unwrap_or(KeyUse::Possible)) {
                Ok(Some(sent)) => self.answer(order, Ok(sent)),
                Ok(None) => {
                    order.is_looked_up = true;
                    self.orders.push_back(order);
                }
                Err(error) if error.for_other_calls().is_some() => {
                    self.orders.push_back(order);
                    self.orders.append(&mut orders);
                    return Err(error);
                }
                Err(error) => self.answer(order, Err(error)),
            }
        }
        self.memory.are_keys_new = self.answers.len() == answered;
        Ok(())
    }

    /// Ends orders with their errors, unless the ledger has their payments after all.
    pub(super) fn fail(&mut self, failures: Vec<(Order, Error)>) {
        let orders = Vec::from_iter(failures.iter().map(|(order, _)| order));
        let mut uses = self.key_uses(&orders).unwrap_or_default().into_iter();
        for (order, error) in failures {
            let earlier = uses.next().and_then(|it| self.earlier(&order, it).ok().flatten());
            self.answer(order, earlier.ok_or(error));
        }
    }

    /// The ledger refuses a used key anyway, so a queue that has change and meets only new keys saves the request.
    /// It never does for a payment with data: a repetition must not give a validator data that it has erased.
    fn needs_lookup(&self) -> bool {
        let memory = &self.memory;
        let total: u128 =
            self.orders.iter().filter_map(Order::chained_amount).map(u128::from).sum();
        let has_change = memory.change.as_ref().is_some_and(|it| u128::from(it.amount) >= total);
        let may_skip = has_change && memory.are_keys_new;
        self.orders.iter().any(|order| {
            let Some(key) = order.payment.key_that_may_be_used() else { return false };
            // The ledger checks the deadline before the key.
            let is_plain = !order.payment.has_data && order.payment.transfer.terms.until.is_none();
            let is_safe = may_skip && order.sent.is_empty() && is_plain;
            !(order.is_looked_up || is_safe) || memory.recent_keys.contains(key)
        })
    }

    /// One request for several keys. A single key is read with its transaction.
    fn key_uses(&self, orders: &[&Order]) -> Result<Vec<KeyUse>> {
        let keys = orders.iter().filter_map(|it| it.payment.key_that_may_be_used());
        let keys: Vec<_> = keys.map(|it| LookupKey { payer: it.payer, key: it.hash }).collect();
        let mut reports = Vec::new();
        if keys.len() > 1 {
            match self.wallet.client.look_up(&Lookup { ids: Vec::new(), idempotency_keys: keys }) {
                Ok(found) => reports = found.idempotency_keys,
                Err(error) if error.is_transient() => return Err(error),
                // An older validator lacks the route.
                Err(_) => {}
            }
        }
        let mut reports = reports.into_iter();
        let key_use = |order: &&Order| {
            if order.payment.key_that_may_be_used().is_none() {
                return KeyUse::Unused;
            }
            match reports.next() {
                Some(None) => KeyUse::Unused,
                Some(Some(report)) => own_use(order, &report).map_or(KeyUse::Possible, KeyUse::Own),
                None => KeyUse::Possible,
            }
        };
        Ok(orders.iter().map(key_use).collect())
    }

    fn earlier(&self, order: &Order, key_use: KeyUse) -> Result<Option<Sent>> {
        match key_use {
            KeyUse::Unused => Ok(None),
            KeyUse::Own(sent) => Ok(Some(sent)),
            KeyUse::Possible => order.earlier(self.wallet.client),
        }
    }
}

impl Memory {
    pub(super) fn note_key(&mut self, order: &Order) {
        let named = order.payment.key.filter(|_| order.payment.transfer.has_idempotency_key());
        self.recent_keys.extend(named);
        if self.recent_keys.len() > RECENT_KEYS_MAX {
            self.recent_keys.pop_front();
        }
    }
}

fn own_use(order: &Order, report: &Report) -> Option<Sent> {
    let id = report.id.filter(|id| order.sent.contains(id))?;
    Some(Sent { resubmitted: true, ..Sent::committed(id, order.payment.asset, report) })
}
