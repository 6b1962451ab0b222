//! Sends a chain, and decides what becomes of the links after one that is not committed.

use std::{collections::VecDeque, mem};

use cairn_api_types::TransactionStatus;

use super::Round;
use crate::{
    BATCH_MAX, Error, ErrorCode, Notice, Parsed, PaymentError, Result, Sent, Transient, Unspent,
    Wait,
    sending::Submission,
    transfer::{
        attempt::{Attempt, attempt},
        order::Order,
        payer::CHOICES_MAX,
    },
};

/// So often a payment takes one validator's word that an input is gone, which is usual for remembered change. After
/// that it asks for second opinions, so that a liar cannot keep it from paying.
const LOSSES_BELIEVED: usize = 3;

/// After a refusal, the next chain may be so many times as long as the committed part of this one. After a chain
/// without one, the limit grows by the square of this.
const GROWTH: usize = 4;

/// A signed payment of a chain.
pub(super) struct Link {
    pub(super) order: Order,
    pub(super) transaction: Parsed,
    /// Whether it spends the change of the link before it, which may have none.
    pub(super) is_child: bool,
    pub(super) change: Option<Unspent>,
    /// What the last list has said about it.
    pub(super) refusal: Option<ErrorCode>,
}

/// A chain that is being sent.
#[derive(Default)]
struct Chain {
    /// The links without an outcome.
    links: VecDeque<Link>,
    committed: usize,
    /// Whether a validator may hold some of the links.
    may_be_taken: bool,
    /// The most links in one request. A list may be too large for a proxy, or for a rate limit.
    list_max: usize,
    /// They are signed again in the next round.
    again: Vec<Order>,
    failures: Vec<(Order, Error)>,
}

impl Round<'_> {
    pub(super) fn send_chain(&mut self, mut links: VecDeque<Link>) {
        for Link { order, transaction, .. } in &mut links {
            order.payment.note_sent();
            order.sent.push(transaction.id());
            order.is_looked_up = false;
            self.memory.note_key(order);
        }
        let mut chain = Chain { list_max: links.len(), links, ..Chain::default() };
        while let Some(first) = chain.links.front() {
            let count = chain.links.len().min(chain.list_max);
            if count > 1 && first.refusal.is_none() && self.send_list(&mut chain, count) {
                continue;
            }
            self.deliver();
            self.settle_first(&mut chain);
        }
        self.memory.links_max = if chain.again.is_empty() {
            (self.memory.links_max * GROWTH * GROWTH).min(BATCH_MAX)
        } else {
            (chain.committed * GROWTH).clamp(1, BATCH_MAX)
        };
        chain.again.into_iter().rev().for_each(|order| self.orders.push_front(order));
        self.fail(chain.failures);
    }

    /// Sends the first links, and ends those that are committed. Returns whether all are.
    fn send_list(&mut self, chain: &mut Chain, count: usize) -> bool {
        let client = self.wallet.client;
        let list = Vec::from_iter(chain.links.iter().take(count).map(|it| &it.transaction));
        list.iter().for_each(|it| client.notify(&Notice::Sending(it.id())));
        let answer = client.send_list(&Vec::from_iter(list.iter().map(|it| &it.bytes()[..])));
        list.iter().for_each(|it| client.notify(&Notice::SendingEnded(it.id())));
        let decided = [TransactionStatus::Committed, TransactionStatus::Refused];
        chain.may_be_taken |=
            answer.is_lost || answer.reports.iter().any(|it| !decided.contains(&it.status));
        if answer.reports.is_empty() {
            chain.list_max = count / 2;
        }
        let committed = chain.committed;
        let mut reports = answer.reports.into_iter();
        let mut is_parent_committed = true;
        for mut link in mem::take(&mut chain.links) {
            let report = reports.next();
            let is_committed =
                report.as_ref().is_some_and(|it| it.status == TransactionStatus::Committed);
            // No ledger commits a child without its parent.
            is_parent_committed = is_committed && (is_parent_committed || !link.is_child);
            match report {
                Some(report) if is_parent_committed => {
                    let sent = Sent::committed(link.transaction.id(), self.wallet.asset, &report);
                    self.commit(chain, link, sent);
                }
                report => {
                    let refused = report.filter(|it| it.status == TransactionStatus::Refused);
                    link.refusal = refused.and_then(|it| it.reason).map(|it| it.code);
                    chain.links.push_back(link);
                }
            }
        }
        chain.committed - committed == count
    }

    /// Finds the outcome of the first link, which has no undecided parent.
    fn settle_first(&mut self, chain: &mut Chain) {
        let Some(link) = chain.links.pop_front() else { return };
        match self.outcome_of(&link, chain.may_be_taken) {
            Ok(Attempt::Sent(sent)) => {
                self.commit(chain, link, sent);
                // The list may have refused its descendants only for the lack of it.
                chain
                    .links
                    .iter_mut()
                    .take_while(|it| it.is_child)
                    .for_each(|it| it.refusal = None);
            }
            Ok(Attempt::Lost(height)) => {
                self.wallet.client.advance_to(height);
                self.memory.change = None;
                chain.lose(link);
            }
            Err(error) => {
                self.memory.change = None;
                chain.fail(link, error);
            }
        }
    }

    fn outcome_of(&self, link: &Link, may_be_taken: bool) -> Result<Attempt> {
        let client = self.wallet.client;
        let believes_conflict = link.order.losses < LOSSES_BELIEVED;
        // A ledger that was restored lacks the remembered change.
        let is_lost = |code: Option<&ErrorCode>| {
            use ErrorCode::{DoubleSpend, IdempotencyKeyUsed, InputNotFound};
            believes_conflict
                && matches!(code, Some(DoubleSpend | IdempotencyKeyUsed | InputNotFound))
        };
        if !may_be_taken && is_lost(link.refusal.as_ref()) {
            return Ok(Attempt::Lost(client.seen_height()));
        }
        let submission = Submission { wait: Wait::Committed, may_be_taken, believes_conflict };
        match attempt(client, &link.transaction, submission, &[]) {
            Err(error) if is_lost(error.code()) => Ok(Attempt::Lost(client.seen_height())),
            outcome => outcome,
        }
    }

    fn commit(&mut self, chain: &mut Chain, link: Link, sent: Sent) {
        chain.committed += 1;
        self.memory.change = link.change;
        self.answer(link.order, Ok(sent));
    }
}

impl Chain {
    /// Another transaction has an input or the idempotency key of the link that was first.
    fn lose(&mut self, Link { mut order, .. }: Link) {
        order.losses += 1;
        if order.losses < CHOICES_MAX {
            self.again.push(order)
        } else {
            self.failures.push((order, PaymentError::Contended(CHOICES_MAX).into()))
        }
        self.drop_descendants();
    }

    /// Ends the link that was first. If no validator decides it, none would decide the others.
    fn fail(&mut self, first: Link, error: Error) {
        let is_unknown = matches!(error, Error::OutcomeUnknown { .. });
        while let Some(link) = self.links.pop_front() {
            let shared = if self.may_be_taken {
                let cause = Error::from(Transient::EarlierUndecided(first.transaction.id()));
                is_unknown.then(|| cause.leaves_unknown(link.transaction.id()))
            } else {
                error.for_other_calls()
            };
            let Some(shared) = shared else {
                self.links.push_front(link);
                break;
            };
            self.failures.push((link.order, shared));
        }
        self.failures.push((first.order, error));
        self.drop_descendants();
    }

    fn drop_descendants(&mut self) {
        let count = self.links.iter().take_while(|it| it.is_child).count();
        self.again.extend(self.links.drain(..count).map(|it| it.order));
    }
}
