//! Takes the plan of a write to the ledger, and its outcome to the answer.

pub(crate) mod atomic;
pub(crate) mod each;
pub(crate) mod element;

use cairn_client::{
    Error, NamedRequest, Sent,
    writes::{Step, WriteRequest},
};

use crate::{
    call::Call,
    handlers::Answer,
    rejection::{LEDGER_UNAVAILABLE, Rejection},
    routes::{Answerer, Planner},
};

/// Makes a write that is a request of its own.
pub(crate) fn commit(call: &Call<'_>, plan: Planner, answer: Answerer) -> Answer {
    let steps = match plan(call) {
        Ok(steps) => steps,
        Err(rejection) => return unplanned(call, rejection, answer),
    };
    call.request.charge(steps.len().saturating_sub(1))?;
    call.keep_names(&Vec::from_iter(call.names()))?;
    answer(call, call.write(steps))
}

/// The answer to a request whose plan has failed. It may repeat one that was made.
fn unplanned(call: &Call<'_>, rejection: Rejection, answer: Answerer) -> Answer {
    call.first_result().map_or(Err(rejection), |first| answer(call, first))
}

impl<'a> Call<'a> {
    /// A request that ends with this call.
    pub(crate) fn write_request(
        &self,
        steps: Vec<Step>,
        name: Option<NamedRequest>,
    ) -> WriteRequest {
        let mut request = WriteRequest::new(steps, name);
        request.end = Some(self.end.clone());
        request
    }

    /// The accounts that it names.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.mentions.iter().filter_map(|mention| mention.name)
    }

    /// Commits those names that the directory lacks. A write waits for that, so no shares go to a name that is lost.
    pub(crate) fn keep_names(&self, names: &[&str]) -> Result<(), Rejection> {
        let mut entries = self.service.directory.new_entries(self, names)?;
        if entries.is_empty() {
            return Ok(());
        }
        entries.iter_mut().for_each(|entry| entry.end = Some(self.end.clone()));
        let Some(error) = self.ledger.write_each(entries).into_iter().find_map(Result::err) else {
            return Ok(());
        };
        let why =
            format!("nothing was sent, because the name of a new account was not kept: {error}");
        // The outcome of an entry says nothing about that of the write.
        if matches!(error, Error::OutcomeUnknown { .. }) {
            return Err(Rejection::own(LEDGER_UNAVAILABLE, why));
        }
        let mut rejection = Rejection::from(error);
        rejection.0.detail = why;
        rejection.0.field = None;
        Err(rejection)
    }

    /// Commits steps under its idempotency key.
    fn write(&self, steps: Vec<Step>) -> cairn_client::Result<Vec<Sent>> {
        let request = self.write_request(steps, self.named_request());
        self.ledger.write_each(vec![request]).pop().expect("each request has an outcome")
    }
}
