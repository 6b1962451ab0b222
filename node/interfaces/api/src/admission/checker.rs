//! Gives waiting requests to the queue of signature checks, and answers them after the check against the state.
//!
//! [`cairn_mempool::checks`] has the threads that verify signatures. A free thread calls [`WorkSource::take`], verifies
//! the transactions, and passes a [`Verdict`] for each to `finish_check`, which runs on that thread.

use std::sync::Arc;

use cairn_base::clock::Stopwatch;
use cairn_mempool::{
    Mempool,
    checks::{Finish, Verdict, Work, WorkSource},
};
use cairn_query::Query;
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::{
    AdmissionRequest,
    examination::examine,
    queue::{RequestQueue, TakenRequests},
};
use crate::error::ApiError;

/// The waiting requests, and the state that they are checked against.
#[derive(Clone)]
pub(super) struct Checker {
    pub(super) queue: Arc<Mutex<RequestQueue>>,
    pub(super) query: Arc<Query>,
    pub(super) mempool: Arc<Mempool>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) runtime: Handle,
}

impl WorkSource for Checker {
    fn load(&self) -> usize {
        self.queue.lock().load()
    }

    fn take(&self, room: usize) -> Vec<Work> {
        let TakenRequests { ordinary, suspect } = self.queue.lock().take(room);
        let mut works = Vec::new();
        for (requests, is_suspect) in [(ordinary, false), (suspect, true)] {
            if !requests.is_empty() {
                works.push(self.make_work(requests, is_suspect));
            }
        }
        works
    }
}

impl Checker {
    fn make_work(&self, requests: Vec<AdmissionRequest>, is_suspect: bool) -> Work {
        let texts = requests.iter().flat_map(|request| request.items.as_slice()).cloned().collect();
        let checker = self.clone();
        let finish: Finish =
            Box::new(move |verdicts, seconds| checker.finish_check(requests, verdicts, seconds));
        Work { texts, is_suspect, finish }
    }

    /// Checks the transactions of several requests against the state, and sends each request its results.
    /// `verification_s` is the time that their signatures took.
    fn finish_check(
        &self,
        requests: Vec<AdmissionRequest>,
        verdicts: Vec<Verdict>,
        verification_s: f64,
    ) {
        let stopwatch = Stopwatch::start();
        let transaction_count = verdicts.len();
        self.suspect_senders_of_invalid_signatures(&requests, &verdicts);
        let examined =
            examine(&self.query, &self.mempool, &requests, verdicts).map_err(ApiError::from);
        if let Ok(results_by_request) = &examined {
            for (request, results) in requests.iter().zip(results_by_request) {
                let has_run_out_of_steps = results.len() < request.items.as_slice().len();
                if has_run_out_of_steps {
                    self.queue.lock().mark_suspect(request.client);
                }
            }
        }
        let replies: Vec<_> = requests.into_iter().map(|request| request.reply).collect();
        // `door` is the label of checks in admission, as opposed to those of transactions from other validators.
        self.metrics.checked("door", transaction_count, verification_s + stopwatch.seconds());
        // A task sends the results, because this thread would need a system call to wake each request. A send fails
        // only if its client has gone.
        self.runtime.spawn(async move {
            match examined {
                Ok(results_by_request) => {
                    for (reply, results) in replies.into_iter().zip(results_by_request) {
                        let _ = reply.send(Ok(results));
                    }
                }
                Err(failure) => {
                    for reply in replies {
                        let _ = reply.send(Err(failure.clone()));
                    }
                }
            }
        });
    }

    /// `verdicts` has an element for each transaction of the requests, in their order.
    fn suspect_senders_of_invalid_signatures(
        &self,
        requests: &[AdmissionRequest],
        verdicts: &[Verdict],
    ) {
        let senders = requests.iter().flat_map(|request| {
            std::iter::repeat_n(request.client, request.items.as_slice().len())
        });
        for (client, verdict) in senders.zip(verdicts) {
            if matches!(verdict, Verdict::Unsigned(_)) {
                self.queue.lock().mark_suspect(client);
            }
        }
    }
}
