//! Takes the plan of a write to the ledger, and its outcome to the answer.

pub(crate) mod atomic;
pub(crate) mod each;
pub(crate) mod element;

use std::sync::atomic::Ordering::Relaxed;

use cairn_client::{
    Error, ErrorCode, NamedRequest, PaymentError, Sent, TransactionId,
    writes::{Step, WriteRequest},
};

use crate::{
    call::Call,
    handlers::Answer,
    rejection::Rejection,
    routes::{Answerer, Planner},
    signers::has_wrong_signer,
    threads::block_on,
};

/// A write is planned at most so often.
const PLANS_MAX: usize = 20;

type Outcome = cairn_client::Result<Vec<Sent>>;

/// The transactions that have taken what a plan had chosen, such as the number of a refund. A refusal names none.
#[derive(Default)]
struct Rivals(Vec<Option<TransactionId>>);

/// Makes a write that is a request of its own.
pub(crate) async fn commit(call: &Call<'_>, plan: Planner, answer: Answerer) -> Answer {
    let threads = &call.service.threads;
    let is_brief = call.route.is_brief && !call.ledger.has_shards();
    let mut rivals = Rivals::default();
    loop {
        let planned = if is_brief {
            plan_briefly(call, plan).await
        } else {
            threads.run(|| plan(call)).await
        };
        let steps = match planned {
            Ok(steps) => steps,
            Err(rejection) => return threads.run(|| unplanned(call, rejection, answer)).await,
        };
        call.request.add_debt(steps.len().saturating_sub(1));
        let erased = call.keep_own_names().await?;
        let has_chosen_key = steps.iter().any(Step::can_be_overtaken);
        let outcome = call.write(steps, &erased).await;
        if is_brief && outcome.is_ok() {
            return answer(call, outcome);
        }
        if !(has_chosen_key && rivals.have_grown(&outcome)?) {
            return threads.run(|| answer(call, outcome)).await;
        }
    }
}

async fn plan_briefly(call: &Call<'_>, plan: Planner) -> Result<Vec<Step>, Rejection> {
    call.remember_asset().await?;
    call.service.threads.run_briefly(|| plan(call)).await
}

/// The answer to a request whose plan has failed. It may repeat one that was made.
pub(crate) fn unplanned(call: &Call<'_>, rejection: Rejection, answer: Answerer) -> Answer {
    call.first_result().map_or(Err(rejection), |first| answer(call, first))
}

impl Rivals {
    /// Whether the write has lost to a new rival, so that another plan can succeed.
    fn have_grown(&mut self, outcome: &Outcome) -> Result<bool, Rejection> {
        let rival = rival_in(outcome);
        if !is_overtaken(outcome) || rival.is_some() && self.0.contains(&rival) {
            return Ok(false);
        }
        self.0.push(rival);
        if self.0.len() == PLANS_MAX {
            return Err(Error::from(PaymentError::Contended(PLANS_MAX)).into());
        }
        Ok(true)
    }
}

/// Whether the write is committed, and no repetition.
fn is_new(outcome: &Outcome) -> bool {
    outcome.as_ref().is_ok_and(|sent| sent.iter().any(|it| !it.resubmitted))
}

fn is_overtaken(outcome: &Outcome) -> bool {
    use ErrorCode::{DoubleSpend, IdempotencyKeyUsed, NumberTaken, RefundStale, ReversalDone};
    let code = outcome.as_ref().err().and_then(Error::code);
    rival_in(outcome).is_some()
        || matches!(
            code,
            Some(IdempotencyKeyUsed | RefundStale | ReversalDone | NumberTaken | DoubleSpend)
        )
}

fn rival_in(outcome: &Outcome) -> Option<TransactionId> {
    let Err(Error::Payment(error)) = outcome else { return None };
    let PaymentError::IdempotencyKeyUsed { id, .. } = **error else { return None };
    Some(id)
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
        request.recoveries_noticed = Some(self.recoveries.load(Relaxed));
        request
    }

    /// The accounts that it names.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.mentions.iter().filter_map(|mention| mention.name)
    }

    /// Commits those names that the directory lacks, except erased ones, for a handler that has a thread.
    pub(crate) fn keep_names(&self, names: &[&str]) -> Result<(), Rejection> {
        block_on(self.service.directory.keep(self, names)).map(drop)
    }

    /// Makes requests in their order: see [`cairn_client::Client::write_each`]. Those that a move of their account has
    /// overtaken are signed again.
    pub(crate) async fn submit_each(&self, requests: Vec<WriteRequest>) -> Vec<Outcome> {
        let threads = &self.service.threads;
        let can_move = !self.service.accounts.later().is_empty();
        let copies = if can_move { requests.clone() } else { Vec::new() };
        let mut outcomes = self.ledger.submit_each(threads, requests).await;
        let is_overtaken = |outcome: &Outcome| outcome.as_ref().is_err_and(has_wrong_signer);
        let Some(first) = outcomes.iter().position(is_overtaken).filter(|_| can_move) else {
            return outcomes;
        };
        // A later request may have lacked what an overtaken one pays.
        let has_failed = |at: &usize| {
            outcomes[*at].as_ref().is_err_and(|it| !matches!(it, Error::OutcomeUnknown { .. }))
        };
        let places = Vec::from_iter((first..outcomes.len()).filter(has_failed));
        let mut again = Vec::from_iter(places.iter().map(|at| copies[*at].clone()));
        self.renew_signers(&mut again).await;
        for (at, outcome) in places.into_iter().zip(self.ledger.submit_each(threads, again).await) {
            outcomes[at] = outcome;
        }
        outcomes
    }

    /// Returns those that stay erased.
    async fn keep_own_names(&self) -> Result<Vec<&'a str>, Rejection> {
        let names = Vec::from_iter(self.names());
        self.service.directory.keep(self, &names).await
    }

    /// Commits steps under its idempotency key. If they are new, it keeps the `erased` names again.
    async fn write(&self, steps: Vec<Step>, erased: &[&str]) -> Outcome {
        if steps.is_empty() {
            return Ok(Vec::new());
        }
        let request = self.write_request(steps, self.named_request());
        let planned_at = request.recoveries_noticed;
        let outcome = self.submit_each(vec![request]).await.pop();
        // The write itself may be the first request after a recovery that has undone the entries of its names.
        if planned_at != Some(self.client.recoveries_noticed()) {
            let _ = self.keep_own_names().await;
        }
        let outcome = outcome.expect("each request has an outcome");
        if is_new(&outcome) {
            self.service.directory.keep_again(self, erased).await;
        }
        outcome
    }
}
