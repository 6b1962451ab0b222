//! Gives waiting requests to the queue of signature checks, and answers them after the check against the state.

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

use super::{AdmissionRequest, ApiError, examination::examine, queue::RequestQueue};

/// The waiting requests, and what they are checked against.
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
        let (suspects, others) = self.queue.lock().take(room);
        let parts = [(others, false), (suspects, true)].into_iter();
        let parts = parts.filter(|(requests, _)| !requests.is_empty());
        parts.map(|(requests, is_suspect)| self.work(requests, is_suspect)).collect()
    }
}

impl Checker {
    fn work(&self, requests: Vec<AdmissionRequest>, is_suspect: bool) -> Work {
        let texts = requests.iter().flat_map(|it| it.items.as_slice()).cloned().collect();
        let checker = self.clone();
        let finish: Finish =
            Box::new(move |verdicts, seconds| checker.answer(requests, verdicts, seconds));
        Work { texts, is_suspect, finish }
    }

    /// Checks the transactions of several requests against the state, and sends each request its results.
    fn answer(&self, requests: Vec<AdmissionRequest>, verdicts: Vec<Verdict>, seconds: f64) {
        let watch = Stopwatch::start();
        let count = verdicts.len();
        let senders = requests
            .iter()
            .flat_map(|it| std::iter::repeat_n(it.client, it.items.as_slice().len()));
        for (client, verdict) in senders.zip(&verdicts) {
            if matches!(verdict, Verdict::Unsigned(_)) {
                self.queue.lock().suspect(client);
            }
        }
        let answers =
            examine(&self.query, &self.mempool, &requests, verdicts).map_err(ApiError::from);
        for (request, results) in requests.iter().zip(answers.iter().flatten()) {
            if results.len() < request.items.as_slice().len() {
                self.queue.lock().suspect(request.client);
            }
        }
        let waiting = Vec::from_iter(requests.into_iter().map(|request| request.reply));
        self.metrics.checked("door", count, seconds + watch.seconds());
        // A task sends the results: this thread would need a system call to wake each request.
        self.runtime.spawn(async move {
            match answers {
                Ok(answers) => {
                    for (reply, answers) in waiting.into_iter().zip(answers) {
                        let _ = reply.send(Ok(answers));
                    }
                }
                Err(failure) => {
                    for reply in waiting {
                        let _ = reply.send(Err(failure.clone()));
                    }
                }
            }
        });
    }
}
