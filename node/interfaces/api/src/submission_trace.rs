//! Logs and traces a request that submits transactions.
//!
//! There are three outputs: the access log has the number of transactions and the block that
//! decided them; two lines at level debug record when the transactions were admitted and when the
//! last one was decided; and the trace of the first transaction, if it is sampled. All work is per
//! request, not per transaction.

use std::sync::Arc;

use axum::{extract::Request, http::HeaderValue};
use cairn_ledger::ids::{Height, TransactionId};
use tokio::sync::oneshot;

use super::{
    Api,
    access::{
        client_of,
        log::{Current, current},
    },
    error::ApiError,
};
use cairn_base::clock::Stopwatch;
use cairn_mempool::{ClientId, SubmitOutcome};
use cairn_telemetry::traces::{TraceStage, TransactionTrace};

/// The target of the two lines at level debug, so that they can be enabled separately.
const TARGET: &str = "cairn::requests";

/// A request that submits transactions.
pub(super) struct SubmissionTrace {
    /// The client that has sent it.
    pub(super) client: ClientId,
    /// Its header `Cairn-Group-Members`, which is read only if a member of a group comes alone.
    pub(super) group_members: Option<HeaderValue>,
    request: Arc<Current>,
    trace: Option<Arc<TransactionTrace>>,
}

/// The outcomes of a request's transactions.
#[derive(Default)]
struct OutcomeSummary {
    committed: usize,
    refused: usize,
    unknown: usize,
    height: Option<Height>,
}

impl SubmissionTrace {
    /// For the request that is being answered.
    pub(super) fn begin(api: &Api, http: &Request) -> Self {
        let request = current();
        let trace =
            api.traces.begin(http.headers(), request.since(), request.route(), &request.id());
        if let Some(trace) = &trace {
            request.is_followed(trace);
        }
        let group_members = http.headers().get("cairn-group-members").cloned();
        Self { client: client_of(http), group_members, request, trace }
    }

    /// The trace of the request's first transaction, if it is sampled.
    pub(super) fn transaction_trace(&self) -> Option<Arc<TransactionTrace>> {
        self.trace.clone()
    }

    /// Records that the request, or its transactions, reached a stage.
    pub(super) fn reach(&self, step: TraceStage) {
        if let Some(trace) = &self.trace {
            trace.reach(step);
        }
    }

    /// Records the failure of the request, if it failed.
    pub(super) fn finish<T>(&self, answer: Result<T, ApiError>) -> Result<T, ApiError> {
        answer.inspect_err(|failure| {
            if let Some(trace) = &self.trace {
                trace.failed(failure.description().name);
            }
        })
    }

    /// Sets the number of transactions that are about to be submitted.
    pub(super) fn set_transactions(&self, first: TransactionId, transactions: usize) {
        self.request.brings(transactions);
        if let Some(trace) = &self.trace {
            trace.set_transaction(first, transactions);
        }
    }

    /// Records that all transactions were rejected.
    pub(super) fn rejected(&self) {
        if let Some(trace) = &self.trace {
            trace.rejected();
        }
    }

    /// Records that its transaction is committed already.
    pub(super) fn joined(&self) {
        if let Some(trace) = &self.trace {
            trace.joined();
        }
    }

    /// Logs that the transactions are in the mempool.
    pub(super) fn log_admitted(&self, first: TransactionId, transactions: usize) {
        let request_id = &*self.request.id();
        tracing::debug!(target: TARGET, request_id, transactions, %first, "taken in");
    }

    /// Whether the decision is logged, which needs the outcomes even if the client does not wait
    /// for them.
    pub(super) fn logs_decision(&self) -> bool {
        tracing::enabled!(target: TARGET, tracing::Level::DEBUG)
    }

    /// Logs when the last transaction is decided. Starts a task that waits for the outcomes.
    pub(super) fn log_when_decided(&self, outcomes: Vec<oneshot::Receiver<SubmitOutcome>>) {
        let request_id = self.request.id();
        let since = self.request.since();
        tokio::spawn(async move {
            let mut sum = OutcomeSummary::default();
            for outcome in outcomes {
                sum.add(&outcome.await.unwrap_or(SubmitOutcome::Unknown));
            }
            sum.log(&request_id, since);
        });
    }

    /// Logs the decision of outcomes that the request has waited for, and adds the height to the
    /// access log.
    pub(super) fn log_decided<'a>(&self, outcomes: impl IntoIterator<Item = &'a SubmitOutcome>) {
        let mut sum = OutcomeSummary::default();
        outcomes.into_iter().for_each(|outcome| sum.add(outcome));
        if let Some(height) = sum.height {
            self.request.decided(height);
        }
        sum.log(&self.request.id(), self.request.since());
    }
}

impl OutcomeSummary {
    fn add(&mut self, outcome: &SubmitOutcome) {
        let (count, place) = match outcome {
            SubmitOutcome::Committed(place) => (&mut self.committed, Some(place)),
            SubmitOutcome::Refused(place, _) => (&mut self.refused, Some(place)),
            SubmitOutcome::Unknown => (&mut self.unknown, None),
        };
        *count += 1;
        self.height = self.height.max(place.map(|place| place.height));
    }

    fn log(&self, request_id: &str, since: Stopwatch) {
        let Self { committed, refused, unknown, height } = self;
        tracing::debug!(
            target: TARGET,
            request_id,
            committed,
            refused,
            unknown,
            height = height.map(|height| height.0),
            ms = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX),
            "decided"
        );
    }
}
