//! Sends the chains of rounds, and decides what becomes of the requests after one that is not committed.

use std::{
    collections::{HashSet, VecDeque},
    mem,
};

use cairn_api_types::{Report, TransactionStatus};

use super::{Progress, Round, draft::inputs_of};
use crate::{
    BATCH_MAX, Error, ErrorCode, Height, Parsed, PaymentError, Result, Sent, TransactionId,
    Transient, Unspent, Wait,
    groups::cause_of,
    sending::{Submission, until_decided},
    transfer::{
        attempt::{Attempt, attempt},
        payer::CHOICES_MAX,
    },
    writes::{Account, queued::QueuedRequest},
};

/// So often a payment takes one validator's word that an input is gone, which is usual for remembered change. After
/// that it asks for second opinions, so that a liar cannot keep it from paying.
const LOSSES_BELIEVED: usize = 3;

/// After a refusal, the next chain may be so many times as long as the committed part of this one. After a chain
/// without one, the limit grows by the square of this.
const GROWTH: usize = 4;

/// A request in a chain.
pub(super) struct SignedRequest {
    pub(super) request: QueuedRequest,
    /// One, or a group.
    pub(super) transactions: Vec<Parsed>,
    /// What each of its payments leaves for the next one.
    pub(super) changes: Vec<(Account, Option<Unspent>)>,
    /// What the last list has said about it.
    pub(super) refusal: Option<ErrorCode>,
}

/// A chain that is being sent.
#[derive(Default)]
pub(super) struct Chain {
    /// The requests without an outcome.
    open: VecDeque<SignedRequest>,
    committed: usize,
    /// Whether a validator may hold some of the requests.
    may_be_taken: bool,
    /// The most requests in one list. A list may be too large for a proxy, or for a rate limit.
    list_max: usize,
    /// The number of requests before one that could not join the chain.
    cut_at: Option<usize>,
    /// The transactions that will never be committed. `open` may still have descendants of them.
    dropped: HashSet<TransactionId>,
    /// Whether a request is signed again only because of an ancestor.
    has_wasted: bool,
    /// They are signed again in the next round.
    again: Vec<QueuedRequest>,
    failures: Vec<(QueuedRequest, Error)>,
}

/// How a request has ended, unless it has failed.
enum Settled {
    Committed(Vec<Sent>),
    /// It will never be committed, because of a block up to this height, and can be signed again.
    Lost(Height),
}

impl Round {
    /// `cut_at` is the number of requests before one that could not join the chain.
    pub(super) fn begin_chain(&mut self, mut open: VecDeque<SignedRequest>, cut_at: Option<usize>) {
        for SignedRequest { request, transactions, .. } in &mut open {
            request.sent.extend(transactions.iter().map(Parsed::id));
            request.is_looked_up = false;
            if let (true, [Some(payment)]) = (request.is_lone_transfer, &mut request.payments[..]) {
                payment.note_sent();
            }
        }
        self.doubt_keys(open.iter().flat_map(|signed| signed.request.idempotency_keys()));
        self.chain = Chain { list_max: open.len(), open, cut_at, ..Chain::default() };
    }

    /// The signed transactions that have no outcome.
    pub(in crate::writes) fn unsettled(&self) -> impl Iterator<Item = &Parsed> {
        self.chain.open.iter().flat_map(|signed| &signed.transactions)
    }

    /// Sends the chains of signed rounds as one list, and ends the rounds that it commits.
    pub(in crate::writes) fn send_together(rounds: &mut [Self]) {
        if let [only] = rounds {
            return only.advance();
        }
        let Some(first) = rounds.first() else { return };
        let list = Vec::from_iter(rounds.iter().flat_map(Self::unsettled));
        let answer = first.client.send_parsed_list(&list);
        let mut rest = &answer.reports[..];
        for round in rounds {
            let reports = rest.split_off(..round.unsettled().count()).unwrap_or_default();
            let mut chain = mem::take(&mut round.chain);
            round.note_reports(&mut chain, reports, answer.is_lost);
            round.chain = chain;
            round.progress = Progress::Listed;
            if round.chain.open.is_empty() {
                round.advance();
            }
        }
    }

    /// Finds the outcome of each request of the chain, or returns it to those that have to be signed.
    pub(super) fn settle(&mut self) {
        let mut chain = mem::take(&mut self.chain);
        while let Some(first) = chain.first() {
            if first.refusal.is_none() && self.send_list(&mut chain) {
                continue;
            }
            self.deliver();
            self.settle_first(&mut chain);
        }
        // The outputs that were read for the requests after a cut are wasted, if they are of many accounts.
        let cut_at = chain.cut_at.filter(|_| self.memories.len() > GROWTH * GROWTH);
        let useful = if chain.has_wasted { Some(chain.committed) } else { cut_at };
        for memory in self.memories.values_mut() {
            let limit = useful.map_or(memory.chain_max * GROWTH * GROWTH, |count| count * GROWTH);
            memory.chain_max = limit.clamp(1, BATCH_MAX);
        }
        chain.again.into_iter().rev().for_each(|request| self.requests.push_front(request));
        self.fail(chain.failures);
    }

    /// Sends the first requests, if they are several, and ends those that are committed. Returns whether all are.
    fn send_list(&mut self, chain: &mut Chain) -> bool {
        chain.drop_descendants();
        let count = chain.open.len().min(chain.list_max);
        if count < 2 {
            return false;
        }
        let list =
            Vec::from_iter(chain.open.iter().take(count).flat_map(|signed| &signed.transactions));
        let answer = self.client.send_parsed_list(&list);
        if answer.reports.is_empty() {
            chain.list_max = count / 2;
        }
        let before = chain.committed;
        self.note_reports(chain, &answer.reports, answer.is_lost);
        chain.committed - before == count
    }

    /// Ends the first requests if a list has committed them. `is_lost` is that of [`crate::sender::ListAnswer`].
    fn note_reports(&mut self, chain: &mut Chain, mut rest: &[Report], is_lost: bool) {
        let decided = [TransactionStatus::Committed, TransactionStatus::Refused];
        chain.may_be_taken |= is_lost || rest.iter().any(|it| !decided.contains(&it.status));
        let mut uncommitted = HashSet::new();
        for mut signed in mem::take(&mut chain.open) {
            let reports = rest.split_off(..signed.transactions.len()).unwrap_or_default();
            let are_all = |status| {
                !reports.is_empty() && reports.iter().all(|report| report.status == status)
            };
            // No ledger commits a child without its parent.
            if are_all(TransactionStatus::Committed) && !signed.spends_from(&uncommitted) {
                let sent = |(transaction, report): (&Parsed, &Report)| {
                    Sent::committed(transaction.id(), transaction.asset(), report)
                };
                let sent = signed.transactions.iter().zip(reports).map(sent).collect();
                self.commit(chain, signed, sent);
            } else {
                let cause = cause_of(reports).filter(|_| are_all(TransactionStatus::Refused));
                signed.refusal = cause.map(|reason| reason.code.clone());
                uncommitted.extend(signed.ids());
                chain.open.push_back(signed);
            }
        }
    }

    /// Finds the outcome of the first request, which has no undecided parent.
    fn settle_first(&mut self, chain: &mut Chain) {
        let Some(mut signed) = chain.open.pop_front() else { return };
        let outcome = self.outcome_of(&mut signed, chain.may_be_taken);
        if !matches!(outcome, Ok(Settled::Committed(_))) {
            signed.changes.iter().for_each(|(account, _)| self.memory(*account).forget_outputs());
        }
        match outcome {
            Ok(Settled::Committed(sent)) => {
                // The list may have refused its descendants only for the lack of it.
                let mut ancestors = signed.ids().collect();
                for later in chain.open.iter_mut() {
                    if later.descends_from(&mut ancestors) {
                        later.refusal = None;
                    }
                }
                self.commit(chain, signed, sent);
            }
            Ok(Settled::Lost(height)) => {
                self.client.advance_to(height);
                chain.lose(signed);
            }
            Err(error) => chain.fail(signed, error),
        }
    }

    fn outcome_of(&self, signed: &mut SignedRequest, may_be_taken: bool) -> Result<Settled> {
        use ErrorCode::{
            BodyDuplicate, DoubleSpend, Expired, IdempotencyKeyUsed, InputNotFound, NumberTaken,
        };
        let client = &self.client;
        let request = &signed.request;
        let believes_conflict = request.losses < LOSSES_BELIEVED;
        let may_choose_again = request.may_choose_again();
        // A ledger that was restored lacks the remembered change.
        let is_lost = |code: Option<&ErrorCode>| {
            believes_conflict
                && may_choose_again
                && matches!(code, Some(DoubleSpend | IdempotencyKeyUsed | InputNotFound))
        };
        if !may_be_taken && is_lost(signed.refusal.as_ref()) {
            return Ok(Settled::Lost(client.seen_height()));
        }
        let outcome = match &signed.transactions[..] {
            [transfer] if may_choose_again && request.payments().next().is_some() => {
                let submission =
                    Submission { wait: Wait::Committed, may_be_taken, believes_conflict };
                attempt(client, transfer, submission, &[]).map(|attempt| match attempt {
                    Attempt::Sent(sent) => Settled::Committed(vec![sent]),
                    Attempt::Lost(height) => Settled::Lost(height),
                })
            }
            _ => self.send_alone(signed, may_be_taken).map(Settled::Committed),
        };
        let Err(error) = outcome else { return outcome };
        let is_believed = is_lost(error.code());
        match error.code() {
            // The ledger's time is ahead of what this client knew, or the transaction has waited for long.
            Some(Expired) if believes_conflict && request.until.is_some() => {
                signed.request.renew();
                client.current_height()?;
                client.status()?;
            }
            Some(DoubleSpend | NumberTaken | BodyDuplicate)
                if may_choose_again && !request.is_lone_transfer =>
            {
                client.current_height()?;
            }
            _ if is_believed => {}
            _ => return Err(error),
        }
        Ok(Settled::Lost(client.seen_height()))
    }

    /// Sends a group, or a transaction that is no payment, until it is decided.
    fn send_alone(&self, signed: &SignedRequest, may_be_taken: bool) -> Result<Vec<Sent>> {
        let client = &self.client;
        let first = &signed.transactions[0];
        let sent = until_decided(client, first.bytes(), || match &signed.transactions[..] {
            [one] => {
                Ok(vec![Sent { asset: one.asset(), ..client.send(one.bytes(), Wait::Committed)? }])
            }
            members => client.send_members(members, Wait::Committed),
        });
        sent.map_err(|error| {
            let is_refusal = matches!(&error, Error::Rejected(answer) if !matches!(answer.status, 401 | 403 | 408 | 429));
            if may_be_taken && !is_refusal { error.leaves_unknown(first.id()) } else { error }
        })
    }

    fn commit(&mut self, chain: &mut Chain, signed: SignedRequest, sent: Vec<Sent>) {
        chain.committed += 1;
        for (account, change) in signed.changes {
            self.memory(account).change = change;
        }
        self.answer(signed.request, Ok(sent));
    }
}

impl SignedRequest {
    fn ids(&self) -> impl Iterator<Item = TransactionId> {
        self.transactions.iter().map(Parsed::id)
    }

    fn spends_from(&self, makers: &HashSet<TransactionId>) -> bool {
        inputs_of(&self.transactions).any(|output| makers.contains(&output.transaction))
    }

    /// The same, and it then joins the ancestors.
    fn descends_from(&self, ancestors: &mut HashSet<TransactionId>) -> bool {
        let is_descendant = self.spends_from(ancestors);
        if is_descendant {
            ancestors.extend(self.ids());
        }
        is_descendant
    }
}

impl Chain {
    /// The first request that can still be committed.
    fn first(&mut self) -> Option<&SignedRequest> {
        while let Some(signed) =
            self.open.pop_front_if(|signed| signed.descends_from(&mut self.dropped))
        {
            self.waste(signed);
        }
        self.open.front()
    }

    /// Another transaction has an input or the idempotency key of the request that was first.
    fn lose(&mut self, signed: SignedRequest) {
        self.dropped.extend(signed.ids());
        let mut request = signed.request;
        request.losses += 1;
        if request.losses < CHOICES_MAX {
            self.again.push(request)
        } else {
            self.failures.push((request, PaymentError::Contended(CHOICES_MAX).into()))
        }
    }

    /// Ends the request that was first. If no validator decides it, none would decide the others.
    fn fail(&mut self, first: SignedRequest, error: Error) {
        self.drop_descendants();
        let is_unknown = matches!(error, Error::OutcomeUnknown { .. });
        while let Some(signed) = self.open.pop_front() {
            let shared = if self.may_be_taken {
                let cause = Error::from(Transient::EarlierUndecided(first.transactions[0].id()));
                is_unknown.then(|| cause.leaves_unknown(signed.transactions[0].id()))
            } else {
                error.for_other_calls()
            };
            let Some(shared) = shared else {
                self.open.push_front(signed);
                break;
            };
            self.failures.push((signed.request, shared));
        }
        self.dropped.extend(first.ids());
        self.failures.push((first.request, error));
    }

    fn drop_descendants(&mut self) {
        if self.dropped.is_empty() {
            return;
        }
        let mut dropped = mem::take(&mut self.dropped);
        for signed in mem::take(&mut self.open) {
            if signed.descends_from(&mut dropped) {
                self.waste(signed);
            } else {
                self.open.push_back(signed);
            }
        }
    }

    fn waste(&mut self, signed: SignedRequest) {
        self.has_wasted = true;
        self.again.push(signed.request);
    }
}
