//! Finds the payments of a round that the ledger has already, by their idempotency keys.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    mem,
};

use cairn_api_types::{
    Report,
    lookup::{Lookup, LookupKey},
};
use cairn_ledger::{json::Strictness, transaction};

use super::{Memory, Round};
use crate::{
    Error, Height, Parsed, Result, Sent, TransactionId, idempotency::Earlier,
    transfer::order::Order,
};

/// The number of sent keys that a queue remembers.
const RECENT_KEYS_MAX: usize = 1000;

/// A block is read whole if it has so many of the wanted transactions, as when a list of payments is repeated.
const WANTED_OF_BLOCK_MIN: usize = 16;

/// What is known of an idempotency key.
enum KeyUse {
    Unused,
    /// By a transaction that this order has sent.
    Own(Sent),
    /// By this transaction, which has to be compared with the payment.
    Shown(Box<Earlier>),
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
        let uses = self.key_uses(&orders);
        let outage = uses.as_ref().err().and_then(Error::for_other_calls);
        let mut uses = uses.unwrap_or_default().into_iter();
        for (order, error) in failures {
            let earlier = match uses.next() {
                Some(key_use) => self.earlier(&order, key_use),
                None => outage.as_ref().and_then(Error::for_other_calls).map_or(Ok(None), Err),
            };
            // A refusal would say that a repeated payment was never made.
            let may_be_repeated = order.payment.transfer.has_idempotency_key()
                && !order.is_looked_up
                && !matches!(error, Error::OutcomeUnknown { .. });
            let outcome = match earlier {
                Ok(Some(sent)) => Ok(sent),
                Err(lookup_error) if may_be_repeated => Err(lookup_error),
                Ok(None) | Err(_) => Err(error),
            };
            self.answer(order, outcome);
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
        let mut shown = self.read_blocks(&reports);
        let mut reports = reports.into_iter();
        let key_use = |order: &&Order| {
            let Some(key) = order.payment.key_that_may_be_used() else { return KeyUse::Unused };
            let Some(found) = reports.next() else { return KeyUse::Possible };
            let Some(report) = found else { return KeyUse::Unused };
            let Some(id) = report.id else { return KeyUse::Possible };
            let sent =
                Sent { resubmitted: true, ..Sent::committed(id, order.payment.asset, &report) };
            if order.sent.contains(&id) {
                return KeyUse::Own(sent);
            }
            match shown.remove(&id).filter(|it| it.idempotency_key() == Some(key)) {
                Some(transaction) => KeyUse::Shown(Box::new(Earlier { transaction, sent })),
                None => KeyUse::Possible,
            }
        };
        Ok(orders.iter().map(key_use).collect())
    }

    /// The validly signed transactions of reports, from the blocks that have many of them. A block is no certified read.
    fn read_blocks(&self, reports: &[Option<Report>]) -> HashMap<TransactionId, Parsed> {
        let client = self.wallet.client;
        let mut wanted = BTreeMap::<Height, HashSet<TransactionId>>::new();
        for (height, id) in reports.iter().flatten().filter_map(|it| it.height.zip(it.id)) {
            wanted.entry(height).or_default().insert(id);
        }
        wanted.retain(|_, ids| ids.len() >= WANTED_OF_BLOCK_MIN && !client.is_certified());
        let mut parsed = Vec::new();
        for (height, ids) in wanted {
            // After an error the reads of single transactions say more.
            let Ok(Some(block)) = client.block(height) else { break };
            let listed = block.transactions.into_iter();
            let listed = listed.filter(|it| it.id.is_some_and(|id| ids.contains(&id)));
            parsed.extend(listed.filter_map(|it| {
                transaction::parse(it.transaction?.get().as_bytes().into(), Strictness::Strict).ok()
            }));
        }
        let signed = transaction::admit(parsed).into_iter().flatten();
        signed.map(|it| (it.id(), Parsed::clone(&it))).collect()
    }

    fn earlier(&self, order: &Order, key_use: KeyUse) -> Result<Option<Sent>> {
        match key_use {
            KeyUse::Unused => Ok(None),
            KeyUse::Own(sent) => Ok(Some(sent)),
            KeyUse::Shown(earlier) => order.compare(*earlier, self.wallet.client).map(Some),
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
