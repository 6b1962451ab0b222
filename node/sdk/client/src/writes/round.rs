//! One round of some accounts: their waiting requests are signed as a chain, in which each payment spends the change of
//! the one before it in its account. The chains of all rounds are sent as one list.
//!
//! Each request that may be signed again has an idempotency key, so the ledger commits it once. A list only reports
//! commits. The first request that it has not committed is sent again by itself, so the rules for one transaction or
//! group decide every failure.

mod draft;
mod funding;
mod lookup;
mod reading;
mod sending;
mod signing;
#[cfg(test)]
pub(super) mod tests;

use std::{
    collections::{HashMap, HashSet, VecDeque},
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

use cairn_base::{backoff::jitter, clock::Stopwatch};

use self::{
    draft::{ChainDraft, Signing},
    funding::SPARE_AFTER,
    reading::Listing,
    sending::Chain,
};
use super::{
    Account, Outcome,
    ahead::ReadAhead,
    memory::{LastRound, Memory},
    queue::CallId,
    queued::{Answer, QueuedRequest},
};
use crate::{
    Client, Error, Result, Unspent,
    terms::unread_if_denied,
    transfer::{payer::Payer, payment::Payment},
};

/// The mean pause after repeated conflicts, which keeps two processes from choosing in step.
const CONFLICT_PAUSE: Duration = Duration::from_millis(25);

/// After the rounds of an account have followed each other for `BUSY_MAX` without a gap of `IDLE_GAP`, it waits for
/// `REST`. That lets in another process that needs the output which this one spends.
const BUSY_MAX: Duration = Duration::from_secs(10);
const IDLE_GAP: Duration = Duration::from_millis(25);
const REST: Duration = Duration::from_millis(250);

/// The state of one round. It ends a request, or counts a loss for one.
pub(super) struct Round {
    client: Client,
    first_call: CallId,
    began: Stopwatch,
    progress: Progress,
    /// One for each account of its requests.
    memories: HashMap<Account, Memory>,
    /// What the shared read has found for some of the accounts.
    listings: HashMap<Account, Listing>,
    ahead: ReadAhead,
    /// They are not signed, or have to be signed again.
    requests: VecDeque<QueuedRequest>,
    chain: Chain,
    /// Why no validator serves the client. It ends the requests that are not signed.
    outage: Option<Error>,
    answers: Vec<Answer>,
}

/// How far a round has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// It waits for the reads in bulk that it shares with some other rounds.
    Reading,
    Unsigned,
    /// Its chain waits for a list.
    Signed,
    /// A list has left some of its requests without an outcome.
    Listed,
    Ended,
}

/// The result of a round.
pub(super) struct EndedRound {
    pub(super) client: Client,
    pub(super) first_call: CallId,
    pub(super) duration: Duration,
    pub(super) memories: HashMap<Account, Memory>,
    pub(super) answers: Vec<Answer>,
    /// They are first in the next round.
    pub(super) unfinished: VecDeque<QueuedRequest>,
    /// The time before the next round of its accounts.
    pub(super) pause: Option<Duration>,
}

impl Round {
    pub(super) fn new(
        client: Client,
        first_call: CallId,
        memories: HashMap<Account, Memory>,
        requests: VecDeque<QueuedRequest>,
    ) -> Self {
        Self {
            client,
            first_call,
            began: Stopwatch::start(),
            progress: Progress::Unsigned,
            memories,
            listings: HashMap::new(),
            ahead: ReadAhead::default(),
            requests,
            chain: Chain::default(),
            outage: None,
            answers: Vec::new(),
        }
    }

    pub(super) fn progress(&self) -> Progress {
        self.progress
    }

    /// Signs its chain, or finds the outcomes of a signed one. It may wait for a signer, a validator or a rival.
    pub(super) fn advance(&mut self) {
        if self.progress == Progress::Unsigned {
            if self.outage.is_none()
                && let Err(error) = self.sign_or_pay()
            {
                self.fail_or_pay_alone(error);
            }
            if self.unsettled().next().is_some() {
                self.progress = Progress::Signed;
                return;
            }
        }
        self.settle();
        if let Some(outage) = self.outage.take() {
            self.fail_or_pay_alone(outage);
        }
        self.progress = Progress::Ended;
    }

    /// Ends it after a panic. Its requests fail, and its accounts read their outputs again.
    pub(super) fn abandon(&mut self) {
        self.requests.clear();
        self.chain = Chain::default();
        self.memories.values_mut().for_each(Memory::forget_outputs);
        self.progress = Progress::Ended;
    }

    pub(super) fn end(mut self) -> EndedRound {
        let ended = Stopwatch::start();
        let mut needs_rest = false;
        for memory in self.memories.values_mut() {
            let last = memory.last_round.filter(|last| last.ended.until(&self.began) < IDLE_GAP);
            let busy = last.map_or(self.began, |last| last.busy);
            needs_rest |= busy.until(&ended) >= BUSY_MAX;
            memory.last_round = Some(LastRound { ended, busy });
        }
        let is_contended = self.requests.iter().any(QueuedRequest::is_contended);
        let conflict_pause = is_contended.then(|| jitter(CONFLICT_PAUSE, 0.0..2.0));
        EndedRound {
            client: self.client,
            first_call: self.first_call,
            duration: self.began.until(&ended),
            memories: self.memories,
            answers: self.answers,
            unfinished: self.requests,
            pause: needs_rest.then_some(REST).or(conflict_pause),
        }
    }

    /// An error concerns the requests that are left.
    fn sign_or_pay(&mut self) -> Result<()> {
        let Some(first) = self.requests.front() else { return Ok(()) };
        let is_only = self.requests.len() == 1 && first.sent.is_empty();
        let account = first.lone_payment().filter(|_| is_only).map(Payment::account);
        if account.is_some_and(|account| self.memories[&account].outputs().next().is_none()) {
            return self.pay_only_transfer();
        }
        if let Some(request) = self.requests.iter().find(|request| !request.is_lone_transfer) {
            let explain = |error| if request.is_named { error } else { unread_if_denied(error) };
            self.client.check_writable().map_err(explain)?;
        }
        self.sign_chain()
    }

    /// A lone transfer that spends no remembered output needs no idempotency key, and so no chain.
    fn pay_only_transfer(&mut self) -> Result<()> {
        if self.listings.is_empty() || self.requests[0].has_unknown_key() {
            self.pay_first_alone(None);
            return Ok(());
        }
        let mut draft = ChainDraft::new(self.fund(1)?);
        let payment = self.requests[0].lone_payment();
        let spent = payment.and_then(|payment| draft.outputs_for(payment, 0));
        draft.spend_outside(spent.as_deref());
        self.pay_first_alone(spent);
        self.keep_unused(&mut draft);
        Ok(())
    }

    fn sign_chain(&mut self) -> Result<()> {
        self.look_up()?;
        let count = self.chained_count();
        for request in self.requests.iter_mut().take(count) {
            // Signing meets any error again, and looks for a repetition before it answers.
            if request.complete(&self.client).is_err_and(|error| error.is_transient()) {
                break;
            }
        }
        let mut draft = ChainDraft::new(self.fund(count)?);
        let waiting = self.requests.len();
        let mut failures = Vec::new();
        for _ in 0..count {
            let Some(mut request) = self.requests.pop_front() else { break };
            match catch_unwind(AssertUnwindSafe(|| self.sign(&mut request, &mut draft))) {
                Ok(Ok(Signing::Signed(signed))) if draft.has_room_for(&signed) => {
                    draft.add(request, signed)
                }
                Ok(Ok(Signing::Signed(_) | Signing::Later)) => {
                    self.requests.push_front(request);
                    break;
                }
                Ok(Ok(Signing::Done(sent))) => self.answer(request, Ok(sent)),
                Ok(Err(error)) => {
                    self.outage = error.for_other_calls();
                    failures.push((request, error));
                }
                Err(panic) => request.pass_panic(panic),
            }
            if self.outage.is_some() {
                break;
            }
        }
        self.fail(failures);
        let taken = waiting - self.requests.len();
        if taken == 0 {
            self.pay_first_alone(None);
        } else {
            self.keep_unused(&mut draft);
            self.begin_chain(draft.signed, (taken < count).then_some(taken));
        }
        Ok(())
    }

    /// If no validator serves the client, the requests fail together. One after the other they would each wait for
    /// the timeouts.
    fn fail_or_pay_alone(&mut self, error: Error) {
        if error.for_other_calls().is_some() {
            let requests = std::mem::take(&mut self.requests);
            for (request, error) in
                requests.into_iter().zip(std::iter::from_fn(|| error.for_other_calls()))
            {
                self.give_up(request, error);
            }
        } else if let Some(request) =
            self.requests.pop_front_if(|request| !request.is_lone_transfer)
        {
            self.give_up(request, error);
        } else {
            self.pay_first_alone(None);
        }
    }

    fn give_up(&mut self, request: QueuedRequest, error: Error) {
        let error = request.left_open(error);
        self.answer(request, Err(error));
    }

    /// See [`Payer::first_choice`].
    fn pay_first_alone(&mut self, first_choice: Option<Vec<Unspent>>) {
        let Some(mut request) = self.requests.pop_front() else { return };
        self.deliver();
        self.doubt_keys(request.idempotency_keys());
        let (true, [Some(payment)]) = (request.is_lone_transfer, &mut request.payments[..]) else {
            unreachable!("only a lone transfer waits although it is first in its chain")
        };
        let keys = request.write.steps[0].keys();
        let mut payer = Payer::new(&self.client, &keys, payment);
        payer.first_choice = first_choice;
        let outcome = catch_unwind(AssertUnwindSafe(|| payer.pay_once()));
        let change = payer.change;
        let memory = self.memory(payment.account());
        memory.forget_outputs();
        memory.change = change;
        memory.spare_after = Some(SPARE_AFTER);
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(panic) => return request.pass_panic(panic),
        };
        match outcome {
            // The payer has not seen what became of a transaction that a chain has sent for this request.
            Err(error @ (Error::Transient(_) | Error::InvalidAnswer(_))) => {
                self.give_up(request, error)
            }
            outcome => self.answer(request, outcome.map(|sent| vec![sent])),
        }
    }

    /// How many of the first requests can form a chain. Two with one idempotency key cannot.
    fn chained_count(&self) -> usize {
        let Some(first) = self.requests.front() else { return 0 };
        let chain_max = self.memories[&first.write.steps[0].account()].chain_max;
        let mut keys = HashSet::new();
        let requests = self.requests.iter().take(chain_max);
        let is_chained = |request: &&QueuedRequest| {
            let own = HashSet::<_>::from_iter(request.idempotency_keys());
            own.into_iter().all(|key| keys.insert(key))
                && request.lone_payment().is_none_or(|payment| payment.chained_amount().is_some())
        };
        requests.take_while(is_chained).count()
    }

    fn memory(&mut self, account: Account) -> &mut Memory {
        self.memories.get_mut(&account).expect("a round has all accounts of its requests")
    }

    fn answer(&mut self, request: QueuedRequest, outcome: Outcome) {
        self.answers.push(request.answer(outcome));
    }

    /// Answers are kept for the end of the round, so that their callers return together, unless a wait comes first.
    fn deliver(&mut self) {
        self.answers.clear();
    }
}
