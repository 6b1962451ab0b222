//! Finds the requests of a round that the ledger has already, by their names.

use std::mem;

use super::Round;
use crate::{
    Error, Height, PaymentError, Result, Sent,
    transfer::order::Order,
    writes::{Change, RequestEnd, WriteRequest},
};

impl Round<'_> {
    /// Answers the requests whose keys are used, and those that have ended.
    pub(super) fn answer_repeated_requests(&mut self) -> Result<()> {
        for order in mem::take(&mut self.orders) {
            match RequestEnd::check(order.request().and_then(|request| request.write.end.as_ref()))
            {
                Ok(()) => self.orders.push_back(order),
                Err(ended) => self.give_up(order, ended),
            }
        }
        let is_asked = |order: &Order| !order.is_looked_up && may_be_committed(order).is_some();
        let asked = Vec::from_iter(
            self.orders.iter().filter(|order| is_asked(order)).filter_map(may_be_committed),
        );
        if asked.is_empty() {
            return Ok(());
        }
        // The ledger refuses a used key anyway. But a freeze that changes nothing has no transaction to refuse.
        let mut steps = asked.iter().flat_map(|request| &request.steps);
        let has_freeze = steps.any(|step| matches!(step.change, Change::Freeze { .. }));
        let height = if has_freeze { self.client.current_height()? } else { Height(0) };
        let mut found = self.client.repetitions(&asked, height)?.into_iter();
        for mut order in mem::take(&mut self.orders) {
            let earlier =
                is_asked(&order).then(|| found.next().expect("each request has a result"));
            match earlier.map(Result::transpose) {
                Some(Some(outcome)) => self.answer_repetition(order, outcome),
                unused => {
                    order.is_looked_up |= unused.is_some();
                    self.orders.push_back(order);
                }
            }
        }
        Ok(())
    }

    /// A refusal would say that a repeated request was never made. So it stands only if a lookup has seen every block
    /// that was decided before it.
    pub(super) fn fail_requests(&mut self, failures: Vec<(Order, Error)>) {
        let is_asked = |(order, error): &(Order, Error)| {
            may_be_committed(order).is_some()
                && (error.for_other_calls().is_none() || !order.sent.is_empty())
        };
        let (asked, certain): (Vec<_>, Vec<_>) = failures.into_iter().partition(is_asked);
        certain.into_iter().for_each(|(order, error)| self.answer(order, Err(error)));
        if asked.is_empty() {
            return;
        }
        let requests =
            Vec::from_iter(asked.iter().filter_map(|(order, _)| may_be_committed(order)));
        let found = self
            .client
            .current_height()
            .and_then(|height| self.client.repetitions(&requests, height));
        let (found, outage) = match found {
            Ok(found) => (found, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        let mut found = found.into_iter();
        for (order, error) in asked {
            let unread = || {
                let cause = outage.as_ref().map_or_else(String::new, Error::to_string);
                Err(outage
                    .as_ref()
                    .and_then(Error::for_other_calls)
                    .unwrap_or_else(|| PaymentError::KeyUnread(cause).into()))
            };
            match found.next().unwrap_or_else(unread) {
                Ok(Some(sent)) => self.answer_repetition(order, Ok(sent)),
                Ok(None) => self.answer(order, Err(error)),
                Err(unread)
                    if matches!(error, Error::OutcomeUnknown { .. }) && !is_key_taken(&unread) =>
                {
                    self.answer(order, Err(error));
                }
                Err(lookup_error) => self.answer_repetition(order, Err(lookup_error)),
            }
        }
    }

    /// The order may have sent what the lookup has found, or has failed to find.
    fn answer_repetition(&mut self, order: Order, outcome: Result<Vec<Sent>>) {
        let outcome = match (outcome, order.sent.last()) {
            (Ok(mut found), _) => {
                found.iter_mut().for_each(|sent| sent.resubmitted = !order.sent.contains(&sent.id));
                Ok(found)
            }
            (Err(error), Some(id)) if !is_key_taken(&error) => Err(error.leaves_unknown(*id)),
            (Err(error), _) => Err(error),
        };
        self.answer(order, outcome);
    }
}

/// The request of an order, unless its name is random and was never sent.
fn may_be_committed(order: &Order) -> Option<&WriteRequest> {
    let request = order.request().filter(|request| request.is_named || !order.sent.is_empty())?;
    request.terms.iter().any(Option::is_some).then_some(&request.write)
}

/// Whether another transaction has the key, so that no transaction of this request can be committed.
fn is_key_taken(error: &Error) -> bool {
    let Error::Payment(cause) = error else { return false };
    matches!(
        **cause,
        PaymentError::IdempotencyKeyUsed { .. } | PaymentError::IdempotencyKeyClosed(_)
    )
}
