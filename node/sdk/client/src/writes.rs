//! Any write as a request: steps that are committed all or none, once for an idempotency key.
//!
//! A [`WriteRequest`] passes these stages:
//!
//! 1. With shards, `shards::writes` makes it a `PlacedRequest`: it chooses the shard, and brings the shares there.
//! 2. It is checked, and waits as a `QueuedRequest` in the `queue` of its accounts.
//! 3. A `round` takes all that wait for the same accounts. The rounds of all accounts share one `reading`. After
//!    `lookup`, `funding` and `signing`, each new request is a `SignedRequest`.
//! 4. The rounds share a list. `sending` ends it as [`Sent`], or returns it to the queue if a rival has spent an input.
//!
//! A *lone transfer*, that of [`Client::transfer`], is a request of one step. It has the bytes that the other libraries
//! write, so a repetition is recognised by its content, and not by a name. `transfer::payer` pays it where no chain can.

mod ahead;
pub mod closing;
mod memory;
pub mod offers;
mod queue;
mod queued;
pub mod refunds;
mod repetition;
mod round;
mod step;

use std::{
    panic::resume_unwind,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
        mpsc,
    },
};

use cairn_base::clock;
use cairn_ledger::limits::GROUP_MEMBERS_MAX;

use self::queued::{Checked, QueuedRequest};
pub(crate) use self::{
    queue::{Account, Queues},
    repetition::{RequestSecrets, Term, has_request},
};
pub use self::{
    repetition::{NameUse, NamedRequest},
    step::{Change, Step},
};
use crate::{
    Client, Error, PaymentError, Result, Sent, SigningKey, TermsError, Transfer,
    terms::unread_if_denied,
    transfer::{payer::Payer, payment::Payment},
};

/// The transaction of each step of a request.
pub(crate) type Outcome = Result<Vec<Sent>>;

/// Receives the outcomes of a call, in the order of its requests.
#[doc(hidden)]
pub type Done = Box<dyn FnOnce(Vec<Result<Vec<Sent>>>) + Send>;

/// For so long after its start, the transactions of a group or of a request with an end can be committed, in milliseconds.
pub const SIGNED_FOR_MS: u64 = 120_000;

/// Steps that are committed all or none.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct WriteRequest {
    /// Each is one transaction. Several are a group, so none can spend what another one gives.
    pub steps: Vec<Step>,
    /// Its idempotency key.
    pub name: Option<NamedRequest>,
    /// With it, nothing is signed after the request has ended, and each transaction expires.
    pub end: Option<RequestEnd>,
    /// Whether a payer that has too little first takes back its escrows whose deadline has passed.
    pub returns_expired_escrows: bool,
    /// [`Client::recoveries_noticed`] before its steps were planned. Nothing is signed once that has changed.
    #[doc(hidden)]
    pub recoveries_noticed: Option<u64>,
}

/// Says whether the caller still waits for a request. Clones share that state.
#[derive(Clone, Debug, Default)]
pub struct RequestEnd(Arc<AtomicBool>);

impl RequestEnd {
    /// The caller has its answer, or has left.
    pub fn end(&self) {
        self.0.store(true, Relaxed);
    }

    /// Whether [`Self::end`] was called.
    pub fn has_come(&self) -> bool {
        self.0.load(Relaxed)
    }

    /// Fails if it has come. It is called right before each signature.
    pub(crate) fn check(end: Option<&Self>) -> Result<()> {
        if end.is_some_and(Self::has_come) {
            Err(PaymentError::RequestEnded.into())
        } else {
            Ok(())
        }
    }
}

impl WriteRequest {
    /// A request without an end.
    pub fn new(steps: Vec<Step>, name: Option<NamedRequest>) -> Self {
        Self { steps, name, end: None, returns_expired_escrows: true, recoveries_noticed: None }
    }

    fn has_freeze(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.change, Change::Freeze { .. }))
    }

    /// Checks what needs no validator.
    fn checked(self) -> Checked {
        if self.steps.is_empty() || self.steps.iter().any(|step| step.signers.is_empty()) {
            Checked::Ended(Err(PaymentError::NoKey.into()))
        } else if self.steps.len() > GROUP_MEMBERS_MAX {
            Checked::Ended(Err(TermsError::GroupSize(self.steps.len()).into()))
        } else if self.name.as_ref().is_some_and(|name| name.key().trim().is_empty()) {
            Checked::Ended(Err(PaymentError::BlankIdempotencyKey.into()))
        } else {
            Checked::Queued(self, None)
        }
    }
}

impl Client {
    /// Commits a request, and returns the transaction of each step. A repetition gets those of the first call.
    ///
    /// # Errors
    /// The steps can be in the ledger only after [`crate::Error::OutcomeUnknown`].
    pub fn write(&self, request: WriteRequest) -> Result<Vec<Sent>> {
        self.write_each(vec![request]).remove(0)
    }

    /// Makes requests in their order, and returns for each what [`Client::write`] would. One that fails does not stop
    /// the others. The calls of all threads share requests and blocks.
    pub fn write_each(&self, requests: Vec<WriteRequest>) -> Vec<Result<Vec<Sent>>> {
        self.write_checked(requests.into_iter().map(WriteRequest::checked).collect())
    }

    /// The same without waiting. It returns at once, and calls `done` once with the outcomes, also after a panic. `done`
    /// may run on a thread of the client, so it must not block.
    #[doc(hidden)]
    pub fn submit_each(&self, requests: Vec<WriteRequest>, done: Done) {
        let checked = requests.into_iter().map(WriteRequest::checked).collect();
        self.enqueue(QueuedRequest::all(checked, self, Box::new(|outcomes, _| done(outcomes))));
    }

    /// Makes lone transfers of these keys. Their steps get only copies with other entropy, which would give named outputs
    /// another transaction each time.
    pub(crate) fn write_lone(&self, transfers: &[Transfer], keys: &[&SigningKey]) -> Vec<Outcome> {
        // A round signs with the caller's own keys, because an external key of another caller may have another signer.
        let signers =
            Vec::from_iter(keys.iter().map(|key| Arc::new(key.with_entropy(clock::random()))));
        let mut checked = Vec::new();
        let mut outage: Option<Error> = None;
        for transfer in transfers {
            // Each transfer would wait for the same timeouts.
            let payment = outage.map_or_else(|| self.lone_payment(transfer, keys), Err);
            outage = payment.as_ref().err().and_then(Error::for_other_calls);
            checked.push(match payment {
                Ok((payment, true)) => {
                    let change = Change::Transfer(transfer.clone());
                    let steps = vec![Step { change, signers: signers.clone() }];
                    Checked::Queued(WriteRequest::new(steps, None), Some(Box::new(payment)))
                }
                Ok((mut payment, false)) => {
                    let sent = Payer::new(self, keys, &mut payment).pay_once();
                    Checked::Ended(sent.map(|sent| vec![sent]))
                }
                Err(error) => Checked::Ended(Err(error)),
            });
        }
        self.write_checked(checked)
    }

    /// Waits for the outcomes. The panic of a signer goes on in this thread.
    fn write_checked(&self, checked: Vec<Checked>) -> Vec<Outcome> {
        let (reply, ended) = mpsc::channel();
        let done = move |outcomes, panic| drop(reply.send((outcomes, panic)));
        self.enqueue(QueuedRequest::all(checked, self, Box::new(done)));
        match ended.recv().expect("each call gets its outcomes") {
            (_, Some(panic)) => resume_unwind(panic),
            (outcomes, None) => outcomes,
        }
    }

    /// Also returns whether the payment can queue.
    fn lone_payment(&self, transfer: &Transfer, keys: &[&SigningKey]) -> Result<(Payment, bool)> {
        let payment = Payment::by(transfer, self, keys)?;
        payment.check_lookalikes(self, keys.first().copied())?;
        if !transfer.can_queue() {
            return Ok((payment, false));
        }
        match self.check_writable().map_err(unread_if_denied) {
            // A transfer that names its chain can do without the status.
            Err(error) if error.for_other_calls().is_none() => Ok((payment, false)),
            checked => checked.map(|()| (payment, true)),
        }
    }
}
