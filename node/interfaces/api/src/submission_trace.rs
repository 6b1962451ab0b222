//! Logs and traces a request that submits transactions.
//!
//! There are three outputs. The access log has the number of transactions and the block that decided them. Two lines at
//! level debug record when the transactions were admitted and when the last one was decided. The first transaction has
//! a trace, if it is sampled. Each output is written for the whole request, not for each transaction.

use std::sync::Arc;

use axum::{extract::Request, http::HeaderValue};
use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::{Height, TransactionId};
use cairn_mempool::{ClientId, SubmitOutcome};
use cairn_telemetry::traces::{TraceStage, TransactionTrace};
use tokio::sync::oneshot;

use crate::{
    Api,
    access::{
        client_id,
        log::{RequestContext, current_context},
    },
    error::ApiError,
};

/// The target of the two lines at level debug, so that they can be enabled separately. It is not `cairn_node::…`,
/// because users' log filters have this name from `docs/reference/logs.md`.
const LOG_TARGET: &str = "cairn::requests";

/// The log and the trace of a request that submits transactions, with the values of its head that `submit` needs.
pub(super) struct SubmissionTrace {
    pub(super) client: ClientId,
    /// The header `Cairn-Group-Members`, with the hashes of all members. It is not traced: `submit` reads it when a
    /// member of a group comes alone.
    pub(super) group_members: Option<HeaderValue>,
    context: Arc<RequestContext>,
    trace: Option<Arc<TransactionTrace>>,
}

/// The outcomes of a request's transactions.
#[derive(Default)]
struct OutcomeSummary {
    committed: usize,
    refused: usize,
    unknown: usize,
    /// The highest block that decided one of them.
    height: Option<Height>,
}

impl SubmissionTrace {
    /// Begins the trace of the request that this task answers.
    pub(super) fn begin(api: &Api, request: &Request) -> Self {
        let context = current_context();
        let headers = request.headers();
        let trace =
            api.traces.begin(headers, context.since_arrival(), context.route(), &context.id());
        if let Some(trace) = &trace {
            context.set_trace(trace);
        }
        let group_members = headers.get("cairn-group-members").cloned();
        Self { client: client_id(request), group_members, context, trace }
    }

    /// The trace of the request's first transaction, if it is sampled.
    pub(super) fn transaction_trace(&self) -> Option<Arc<TransactionTrace>> {
        self.trace.clone()
    }

    /// Records that the request, or its transactions, reached a stage.
    pub(super) fn reach(&self, stage: TraceStage) {
        if let Some(trace) = &self.trace {
            trace.reach(stage);
        }
    }

    /// Records that the request has failed.
    pub(super) fn record_failure(&self, failure: &ApiError) {
        if let Some(trace) = &self.trace {
            trace.failed(failure.description().name);
        }
    }

    /// Sets the number of transactions that are about to be submitted.
    pub(super) fn set_transactions(&self, first: TransactionId, transactions: usize) {
        self.context.set_transaction_count(transactions);
        if let Some(trace) = &self.trace {
            trace.set_transaction(first, transactions);
        }
    }

    pub(super) fn record_all_rejected(&self) {
        if let Some(trace) = &self.trace {
            trace.rejected();
        }
    }

    pub(super) fn record_already_committed(&self) {
        if let Some(trace) = &self.trace {
            trace.joined();
        }
    }

    /// Logs that the transactions are in the mempool.
    pub(super) fn log_admitted(&self, first: TransactionId, transactions: usize) {
        let request_id = &*self.context.id();
        tracing::debug!(target: LOG_TARGET, request_id, transactions, %first, "taken in");
    }

    /// Whether the decision is logged, which needs the outcomes even if the client does not wait
    /// for them.
    pub(super) fn logs_decision(&self) -> bool {
        tracing::enabled!(target: LOG_TARGET, tracing::Level::DEBUG)
    }

    /// Logs when the last transaction is decided. Starts a task that waits for the outcomes.
    pub(super) fn log_when_decided(&self, receivers: Vec<oneshot::Receiver<SubmitOutcome>>) {
        let request_id = self.context.id();
        let since_arrival = self.context.since_arrival();
        tokio::spawn(async move {
            let mut summary = OutcomeSummary::default();
            for receiver in receivers {
                // If the mempool drops the sender, this validator will not learn the decision.
                summary.add(&receiver.await.unwrap_or(SubmitOutcome::Unknown));
            }
            summary.log(&request_id, since_arrival);
        });
    }

    /// Logs the outcomes that the request has waited for, and adds their height to the access log.
    pub(super) fn log_decided(&self, outcomes: &[SubmitOutcome]) {
        let mut summary = OutcomeSummary::default();
        for outcome in outcomes {
            summary.add(outcome);
        }
        if let Some(height) = summary.height {
            self.context.record_decision(height);
        }
        summary.log(&self.context.id(), self.context.since_arrival());
    }
}

impl OutcomeSummary {
    fn add(&mut self, outcome: &SubmitOutcome) {
        match outcome {
            SubmitOutcome::Committed(place) => {
                self.committed += 1;
                self.height = self.height.max(Some(place.height));
            }
            SubmitOutcome::Refused(place, _) => {
                self.refused += 1;
                self.height = self.height.max(Some(place.height));
            }
            SubmitOutcome::Unknown => self.unknown += 1,
        }
    }

    fn log(&self, request_id: &str, since_arrival: Stopwatch) {
        let Self { committed, refused, unknown, height } = self;
        tracing::debug!(
            target: LOG_TARGET,
            request_id,
            committed,
            refused,
            unknown,
            height = height.map(|height| height.0),
            ms = u64::try_from(since_arrival.elapsed().as_millis()).unwrap_or(u64::MAX),
            "decided"
        );
    }
}
