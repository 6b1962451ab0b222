//! Any write as a request: steps that are committed all or none, once for an idempotency key.
//!
//! A [`WriteRequest`] passes these stages:
//!
//! 1. With shards, `shards::writes` makes it a `PlacedRequest`: it chooses the shard, and brings the shares there.
//! 2. It is checked, and waits as a `QueuedRequest` in the `queue` of its accounts.
//! 3. A `round` takes all that wait. After `lookup`, `funding` and `signing`, each new one is a `SignedRequest`.
//! 4. `sending` ends it as [`Sent`], or returns it to the queue if a rival has spent an input.
//!
//! A *lone transfer*, that of [`Client::transfer`], is a request of one step. It has the bytes that the other libraries
//! write, so a repetition is recognised by its content, and not by a name. `transfer::payer` pays it where no chain can.

mod ahead;
pub mod closing;
pub mod offers;
mod queue;
mod queued;
pub mod refunds;
mod repetition;
mod round;
mod step;

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::Relaxed},
};

use cairn_ledger::limits::GROUP_MEMBERS_MAX;

pub(crate) use self::{
    queue::{Account, Queues},
    repetition::{RequestSecrets, Term},
};
pub use self::{
    repetition::{NameUse, NamedRequest},
    step::{Change, Step},
};
use crate::{
    Client, Error, PaymentError, Result, Sent, SigningKey, TermsError,
    idempotency::key_of,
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
    /// the others. The calls of all threads that have an account in common share requests and blocks.
    pub fn write_each(&self, requests: Vec<WriteRequest>) -> Vec<Result<Vec<Sent>>> {
        self.write_all(requests, None)
    }

    /// The same without waiting. It returns at once, and calls `done` once with the outcomes, also after a panic. `done`
    /// may run on a thread of the client, so it must not block.
    #[doc(hidden)]
    pub fn submit_each(&self, requests: Vec<WriteRequest>, done: Done) {
        let client = self.clone();
        std::thread::spawn(move || {
            let count = requests.len();
            let write = std::panic::AssertUnwindSafe(|| client.write_each(requests));
            let panicked =
                |_| Err(Error::from(PaymentError::Panicked).leaves_unknown(<_>::default()));
            done(
                std::panic::catch_unwind(write)
                    .unwrap_or_else(|_| (0..count).map(panicked).collect()),
            );
        });
    }

    /// With `lone_keys`, the requests are lone transfers of these keys. Their steps have only copies with other entropy,
    /// which would give named outputs another transaction each time.
    pub(crate) fn write_all(
        &self,
        requests: Vec<WriteRequest>,
        lone_keys: Option<&[&SigningKey]>,
    ) -> Vec<Outcome> {
        let mut queued = Vec::new();
        let mut outcomes = Vec::new();
        let mut outage: Option<Error> = None;
        for request in requests {
            // Each request would wait for the same timeouts.
            let checked = outage.map_or_else(|| self.check_request(&request, lone_keys), Err);
            outage = checked.as_ref().err().and_then(Error::for_other_calls);
            outcomes.push(match (checked, lone_keys) {
                (Ok((Some(mut payment), false)), Some(keys)) => {
                    Some(Payer::new(self, keys, &mut payment).pay_once().map(|sent| vec![sent]))
                }
                (Ok((lone, _)), _) => {
                    queued.push((request, lone));
                    None
                }
                (Err(error), _) => Some(Err(error)),
            });
        }
        let mut queued = self.write_in_turn(queued).into_iter();
        outcomes.into_iter().filter_map(|outcome| outcome.or_else(|| queued.next())).collect()
    }

    /// Returns the payment of a lone transfer, and whether the request can queue. Any other request can.
    fn check_request(
        &self,
        request: &WriteRequest,
        lone_keys: Option<&[&SigningKey]>,
    ) -> Result<(Option<Payment>, bool)> {
        let first = request.steps.first().ok_or(PaymentError::NoKey)?;
        if request.steps.len() > GROUP_MEMBERS_MAX {
            return Err(TermsError::GroupSize(request.steps.len()).into());
        }
        let lone = if let (Change::Transfer(transfer), Some(keys)) = (&first.change, lone_keys) {
            let payment = Payment::by(transfer, self, keys)?;
            if !transfer.can_queue() {
                return Ok((Some(payment), false));
            }
            Some(payment)
        } else {
            key_of(self, first.payer().public(), request.name.as_ref().map(NamedRequest::key))?;
            None
        };
        match self.check_writable().map_err(unread_if_denied) {
            // A transfer that names its chain can do without the status.
            Err(error) if lone.is_some() && error.for_other_calls().is_none() => Ok((lone, false)),
            checked => checked.map(|()| (lone, true)),
        }
    }
}
