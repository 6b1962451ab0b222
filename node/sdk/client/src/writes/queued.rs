//! A request in a queue, with all that another thread needs to make it.

use std::{
    any::Any,
    collections::VecDeque,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use cairn_ledger::idempotency::IdempotencyKey;

use super::{
    Account, Change, NamedRequest, Outcome, SIGNED_FOR_MS, Step, Term, WriteRequest, queue::CallId,
};
use crate::{
    Client, Error, PaymentError, Result, TransactionId, idempotency::random_name,
    transfer::payment::Payment,
};

/// How often a group is signed again, although the rival may have spent an input for which there is no other.
const DOUBTFUL_LOSSES_MAX: usize = 12;

/// A request of a call before it is queued.
pub(super) enum Checked {
    /// A lone transfer comes with its payment.
    Queued(WriteRequest, Option<Box<Payment>>),
    Ended(Outcome),
}

type Panic = Box<dyn Any + Send>;

/// Receives the outcomes of a call, and the panic of one of its signers.
pub(super) type Receiver = Box<dyn FnOnce(Vec<Outcome>, Option<Panic>) + Send>;

/// A request that has no outcome yet.
pub(super) struct QueuedRequest {
    /// Unless it is a lone transfer, it has a name if it may be signed again. A validator can call a transaction refused
    /// and pass it on, and with an idempotency key, signing again is safe all the same.
    pub(super) write: WriteRequest,
    pub(super) is_lone_transfer: bool,
    /// Whether the name is the caller's, and not a random one.
    pub(super) is_named: bool,
    pub(super) terms: Vec<Option<Term>>,
    /// The keys of the caller's name in each form. The ledger takes them for different keys, so the round keeps them apart.
    forms: Vec<IdempotencyKey>,
    /// The deadline that its transactions get.
    pub(super) until: Option<u64>,
    /// For each step that is a transfer. Empty until [`Self::complete`] has succeeded.
    pub(super) payments: Vec<Option<Payment>>,
    /// Its transactions in chains so far.
    pub(super) sent: Vec<TransactionId>,
    /// How often another transaction has spent one of its inputs.
    pub(super) losses: usize,
    /// Whether its idempotency key was found unused since it was last sent.
    pub(super) is_looked_up: bool,
    /// The number that the queue has given its call.
    pub(super) call: CallId,
    /// Its index in that call.
    pub(super) index: usize,
    reply: Arc<Reply>,
}

/// An outcome that is held back. A caller gets its outcomes when no request and no answer of its call is left.
pub(super) struct Answer {
    _reply: Arc<Reply>,
}

/// The outcomes of a call so far. Dropping it passes them to the caller, so that also happens after a panic.
struct Reply(Mutex<ReplyState>);

struct ReplyState {
    outcomes: Vec<Option<Outcome>>,
    panic: Option<Panic>,
    receiver: Option<Receiver>,
}

impl QueuedRequest {
    /// The requests of one call that have not ended. Without any, the receiver is called at once.
    pub(super) fn all(
        checked: Vec<Checked>,
        client: &Client,
        receiver: Receiver,
    ) -> VecDeque<Self> {
        let outcomes = checked.iter().map(|_| None).collect();
        let state = ReplyState { outcomes, panic: None, receiver: Some(receiver) };
        let reply = Arc::new(Reply(Mutex::new(state)));
        let mut requests = VecDeque::with_capacity(checked.len());
        for (index, request) in checked.into_iter().enumerate() {
            let (mut write, lone) = match request {
                Checked::Queued(write, lone) => (write, lone),
                Checked::Ended(outcome) => {
                    reply.state().outcomes[index] = Some(outcome);
                    continue;
                }
            };
            let is_named = lone.is_none() && write.ensure_name();
            let forms = if is_named { write.key_forms(client) } else { Vec::new() };
            requests.push_back(Self {
                forms: forms.into_iter().flatten().map(|(_, key)| key).collect(),
                terms: write.terms(client),
                write,
                is_lone_transfer: lone.is_some(),
                is_named,
                until: None,
                payments: lone.into_iter().map(|payment| Some(*payment)).collect(),
                sent: Vec::new(),
                losses: 0,
                is_looked_up: false,
                call: 0,
                index,
                reply: Arc::clone(&reply),
            });
        }
        requests
    }

    /// The account of each step.
    pub(super) fn accounts(&self) -> impl Iterator<Item = Account> {
        self.write.steps.iter().map(Step::account)
    }

    /// Whether a rival keeps spending its inputs. One loss is usual for remembered change.
    pub(super) fn is_contended(&self) -> bool {
        self.losses > 1
    }

    /// Sets its deadline, and reads what its transfers need apart from their outputs.
    pub(super) fn complete(&mut self, client: &Client) -> Result<()> {
        if !self.payments.is_empty() {
            return Ok(());
        }
        if self.is_named {
            self.terms = self.write.terms_to_publish(client)?;
        }
        let WriteRequest { steps, end, .. } = &self.write;
        if end.is_some() || steps.len() > 1 {
            self.until = Some(client.ledger_time_ms()?.saturating_add(SIGNED_FOR_MS));
        }
        let payment = |(step, term): (&Step, &Option<Term>)| {
            let Change::Transfer(transfer) = &step.change else { return Ok(None) };
            let mut transfer = transfer.clone();
            transfer.terms.until = transfer.terms.until.into_iter().chain(self.until).min();
            let payment = Payment::of_step(transfer, client, step.public_keys(), term.as_ref())?;
            if self.is_named {
                payment.check_named_lookalikes(client, Some(step.payer()))?;
            }
            Ok(Some(Payment { end: end.clone(), ..payment }))
        };
        self.payments = steps.iter().zip(&self.terms).map(payment).collect::<Result<_>>()?;
        Ok(())
    }

    /// Lets the next [`Self::complete`] set a new deadline.
    pub(super) fn renew(&mut self) {
        self.payments.clear();
    }

    pub(super) fn payments(&self) -> impl Iterator<Item = &Payment> {
        self.payments.iter().flatten()
    }

    /// Its payment, if it is a lone transfer.
    pub(super) fn lone_payment(&self) -> Option<&Payment> {
        self.payments().next().filter(|_| self.is_lone_transfer)
    }

    pub(super) fn idempotency_keys(&self) -> impl Iterator<Item = IdempotencyKey> {
        let of_steps = self.write.steps.iter().filter_map(Step::own_key);
        let lone = self.lone_payment().into_iter();
        let forms = lone.flat_map(|payment| payment.key.iter().chain(&payment.other_keys));
        let forms = forms.chain(&self.forms).copied();
        self.terms.iter().flatten().map(|term| term.key).chain(of_steps).chain(forms)
    }

    /// Whether the ledger may have its name. A random one has to be sent first.
    pub(super) fn may_have_used_name(&self) -> bool {
        (self.is_named || !self.sent.is_empty()) && self.terms.iter().any(Option::is_some)
    }

    /// Whether other transactions may do the same after these have lost to a rival, as so many have before.
    pub(super) fn may_choose_again(&self) -> bool {
        let steps = &self.write.steps;
        let spends_nothing = |step: &Step| matches!(step.change, Change::Create(_));
        let all_choose = steps.iter().all(|step| step.may_choose_again() || spends_nothing(step));
        steps.iter().any(Step::may_choose_again)
            && (all_choose || self.losses < DOUBTFUL_LOSSES_MAX)
    }

    /// An error without a lookup. One validator's word may be all that is known of its earlier transactions.
    pub(super) fn left_open(&self, error: Error) -> Error {
        match self.sent.last() {
            Some(id) => error.leaves_unknown(*id),
            None => error,
        }
    }

    pub(super) fn answer(self, outcome: Outcome) -> Answer {
        self.reply.state().outcomes[self.index] = Some(outcome);
        Answer { _reply: Arc::clone(&self.reply) }
    }

    /// Lets the panic of a signer end its own request, and no other.
    pub(super) fn pass_panic(self, panic: Panic) {
        self.reply.state().panic = Some(panic);
    }
}

/// Only a panic drops a request that has no outcome.
impl Drop for QueuedRequest {
    fn drop(&mut self) {
        let panicked = || Err(self.left_open(PaymentError::Panicked.into()));
        self.reply.state().outcomes[self.index].get_or_insert_with(panicked);
    }
}

impl Reply {
    fn state(&self) -> MutexGuard<'_, ReplyState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        let state = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        let Some(receiver) = state.receiver.take() else { return };
        let known = |it: Option<Outcome>| it.unwrap_or_else(|| Err(PaymentError::Panicked.into()));
        let outcomes = mem::take(&mut state.outcomes).into_iter().map(known).collect();
        let panic = state.panic.take();
        // A receiver that panics must not end a thread of the queue.
        drop(catch_unwind(AssertUnwindSafe(|| receiver(outcomes, panic))));
    }
}

impl WriteRequest {
    /// Gives it a name if it may be signed again. Returns whether a repetition has the same name.
    fn ensure_name(&mut self) -> bool {
        match &self.steps[..] {
            _ if self.name.is_some() => {}
            [step] if self.end.is_none() && !step.may_choose_again() => return false,
            // A deadline would make two transactions of equal calls, which are one without it.
            [Step { change: Change::EscrowEnd(end, _), .. }] => {
                self.name = end.name().map(|name| NamedRequest::new(name, ""));
            }
            _ => {}
        }
        let is_named = self.name.is_some();
        self.name.get_or_insert_with(|| NamedRequest::new(random_name(), ""));
        is_named
    }
}

/// The requests of a call in which the key of each seed pays once, and whose outcomes nobody reads.
#[cfg(test)]
pub(super) fn payments_by(client: &Client, payers: &[u8]) -> VecDeque<QueuedRequest> {
    let payment = |seed: &u8| super::round::tests::payment(*seed, "a").checked();
    QueuedRequest::all(payers.iter().map(payment).collect(), client, Box::new(|_, _| {}))
}
