//! Any write as a request: steps that are committed all or none, once for an idempotency key.

pub mod closing;
pub mod offers;
pub mod refunds;
mod repetition;
mod step;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
};

pub(crate) use self::repetition::Term;
pub use self::{
    repetition::NamedRequest,
    step::{Change, Step},
};
use crate::{
    Client, Error, PaymentError, Result, Sent, Wait,
    idempotency::{key_of, random_name},
    moves::PAUSE,
    sending::{is_overtaken, until_decided},
};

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
}

impl WriteRequest {
    /// A request without an end.
    pub fn new(steps: Vec<Step>, name: Option<NamedRequest>) -> Self {
        Self { steps, name, end: None }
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
    /// the others.
    pub fn write_each(&self, requests: Vec<WriteRequest>) -> Vec<Result<Vec<Sent>>> {
        requests.into_iter().map(|request| self.write_alone(request)).collect()
    }

    fn write_alone(&self, mut request: WriteRequest) -> Result<Vec<Sent>> {
        let first = request.steps.first().ok_or(PaymentError::NoKey)?.payer().public();
        request.name.get_or_insert_with(|| NamedRequest::new(random_name(), ""));
        key_of(self, first, request.name.as_ref().map(NamedRequest::key))?;
        let earlier = || self.repetitions(&[&request], self.current_height()?)?.remove(0);
        if let Some(earlier) = earlier()? {
            return Ok(earlier);
        }
        self.transactions_in_bulk(&[]);
        for _ in 0..20 {
            let error = match self.attempt_steps(&request) {
                Ok(sent) => return Ok(sent),
                Err(error) => error,
            };
            match earlier() {
                Ok(Some(earlier)) => return Ok(earlier),
                Ok(None)
                    if is_overtaken(&error) && request.steps.iter().any(Step::may_choose_again) =>
                {
                    thread::sleep(PAUSE)
                }
                Ok(None) => return Err(error),
                Err(_) if matches!(error, Error::OutcomeUnknown { .. }) => return Err(error),
                Err(other) => return Err(other),
            }
        }
        Err(PaymentError::Contended(20).into())
    }

    fn attempt_steps(&self, request: &WriteRequest) -> Result<Vec<Sent>> {
        if request.end.as_ref().is_some_and(RequestEnd::has_come) {
            return Err(PaymentError::RequestEnded.into());
        }
        let signers =
            Vec::from_iter(request.steps.iter().flat_map(|step| &step.signers).map(|key| &**key));
        let mut members = Vec::new();
        for (step, term) in request.steps.iter().zip(request.terms()) {
            members.extend(step.prepare(self, term.as_ref())?);
        }
        if members.len() < 2 {
            return members.into_iter().map(|it| self.send_until_decided(it, &signers)).collect();
        }
        let mut group = self.bind(&members, self.ledger_time_ms()?.saturating_add(120_000))?;
        group.try_sign(&signers)?;
        let signed = group.signed()?;
        until_decided(self, &signed[0], || self.send_group(&signed, Wait::Committed))
    }
}
