//! Sends requests in a closed loop (the next one after each answer) or an open loop (on a schedule,
//! with latency measured from the moment that a request was due).

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::Context;
use tokio::task::JoinSet;

use crate::{clock::now, http::Connection, latency::Latencies, verdict, workload::Request};

/// When requests are sent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Schedule {
    /// Closed loop: each connection sends its next request as soon as it has an answer.
    Closed,
    /// Open loop: this many requests a second, independent of the answers.
    Open(f64),
    /// Closed loop that starts no request after this time.
    ClosedFor(Duration),
}

/// What was measured.
pub(crate) struct Measured {
    /// Transactions that were answered as committed.
    pub(crate) committed: usize,
    /// Transactions that were refused, as expected.
    pub(crate) refused: usize,
    /// Transactions with any other answer.
    pub(crate) wrong: usize,
    /// Requests that were sent again, because a validator answered that it was behind.
    pub(crate) resent: usize,
    /// The first unexpected answer.
    pub(crate) first_wrong: Option<String>,
    /// Time from the first request to the last answer.
    pub(crate) took: Duration,
    /// For each request, the time from the moment it was due to its answer.
    pub(crate) latencies: Latencies,
    /// For each request, the time from the moment it was due to the moment it was sent.
    pub(crate) delays: Latencies,
    /// The answers with a committed transaction, in the order of their arrival.
    pub(crate) commits: Vec<Commit>,
}

/// An answer with committed transactions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    /// The time since the start.
    pub(crate) at: Duration,
    pub(crate) transactions: usize,
    /// The index of the address that answered.
    pub(crate) address: usize,
}

impl Measured {
    /// Committed transactions a second.
    pub(crate) fn rate(&self) -> f64 {
        self.committed as f64 / self.took.as_secs_f64()
    }
}

/// State that all connections share.
struct Shared {
    requests: Arc<Vec<Request>>,
    answered: Vec<AtomicBool>,
    next: AtomicUsize,
    schedule: Schedule,
    start: Instant,
}

/// The results of one connection.
#[derive(Default)]
struct ConnectionResult {
    committed: usize,
    refused: usize,
    wrong: usize,
    resent: usize,
    first_wrong: Option<String>,
    latencies: Vec<Duration>,
    delays: Vec<Duration>,
    commits: Vec<Commit>,
}

/// How often a request that depends on another one checks whether that was answered.
const CHECK_INTERVAL: Duration = Duration::from_micros(500);

/// How often a request is sent again at most, and the pause before that. Latency includes all of
/// it.
const RESENT_MAX: usize = 20;
const BEFORE_RESENDING: Duration = Duration::from_millis(50);

/// How long after the end of [`Schedule::ClosedFor`] a request is still sent again.
const RESENDING_GRACE: Duration = Duration::from_secs(10);

/// Sends all requests in order, over this many connections, which are spread over the addresses.
pub(crate) async fn run(
    addresses: &[String],
    connections: usize,
    requests: Arc<Vec<Request>>,
    schedule: Schedule,
) -> anyhow::Result<Measured> {
    let mut opened = Vec::new();
    for index in 0..connections.min(requests.len()) {
        let address = index % addresses.len();
        opened.push((address, Connection::open(&addresses[address]).await?));
    }
    let answered = requests.iter().map(|_| AtomicBool::new(false)).collect();
    let next = AtomicUsize::new(0);
    let start = now();
    let shared = Arc::new(Shared { requests, answered, next, schedule, start });
    let mut tasks: JoinSet<_> = opened
        .into_iter()
        .map(|(address, connection)| work(address, connection, Arc::clone(&shared)))
        .collect();
    let mut all = ConnectionResult::default();
    // The first failure ends the run: other connections may wait for an answer that will not come.
    while let Some(seen) = tasks.join_next().await {
        all.add(seen??);
    }
    let took = start.elapsed();
    all.commits.sort_unstable_by_key(|commit| commit.at);
    let ConnectionResult { committed, refused, wrong, resent, first_wrong, commits, .. } = all;
    let latencies = Latencies::of(all.latencies);
    let delays = Latencies::of(all.delays);
    Ok(Measured {
        committed,
        refused,
        wrong,
        resent,
        first_wrong,
        took,
        latencies,
        delays,
        commits,
    })
}

async fn work(
    address: usize,
    mut connection: Connection,
    shared: Arc<Shared>,
) -> anyhow::Result<ConnectionResult> {
    let mut seen = ConnectionResult::default();
    let is_over = |grace| match shared.schedule {
        Schedule::ClosedFor(length) => shared.start.elapsed() >= length + grace,
        Schedule::Closed | Schedule::Open(_) => false,
    };
    loop {
        if is_over(Duration::ZERO) {
            return Ok(seen);
        }
        let at = shared.next.fetch_add(1, Ordering::Relaxed);
        let Some(request) = shared.requests.get(at) else { return Ok(seen) };
        let due = due(shared.schedule, shared.start, at);
        if let Some(due) = due {
            tokio::time::sleep_until(due.into()).await;
        }
        if let Some(after) = request.after {
            while !shared.answered[after].load(Ordering::Acquire) {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
        }
        let sent = now();
        let mut answer = connection.send(&request.bytes).await.context("sending a request")?;
        for _ in 0..RESENT_MAX {
            if !verdict::is_retryable(&answer) || is_over(RESENDING_GRACE) {
                break;
            }
            seen.resent += 1;
            tokio::time::sleep(BEFORE_RESENDING).await;
            answer = connection.send(&request.bytes).await.context("sending a request again")?;
        }
        shared.answered[at].store(true, Ordering::Release);
        let due = due.unwrap_or(sent);
        seen.latencies.push(due.elapsed());
        seen.delays.push(sent.saturating_duration_since(due));
        let verdict = verdict::read(&answer, &request.expected);
        if verdict.committed > 0 {
            let at = shared.start.elapsed();
            let transactions = verdict.committed;
            seen.commits.push(Commit { at, transactions, address });
        }
        seen.committed += verdict.committed;
        seen.refused += verdict.refused;
        seen.wrong += verdict.wrong;
        seen.first_wrong = seen.first_wrong.or(verdict.first_wrong);
    }
}

/// When a request is due; `None` in a closed loop.
fn due(schedule: Schedule, start: Instant, at: usize) -> Option<Instant> {
    match schedule {
        Schedule::Closed | Schedule::ClosedFor(_) => None,
        Schedule::Open(rate) => Some(start + Duration::from_secs_f64(at as f64 / rate)),
    }
}

impl ConnectionResult {
    fn add(&mut self, other: Self) {
        self.committed += other.committed;
        self.refused += other.refused;
        self.wrong += other.wrong;
        self.resent += other.resent;
        self.first_wrong = self.first_wrong.take().or(other.first_wrong);
        self.latencies.extend(other.latencies);
        self.delays.extend(other.delays);
        self.commits.extend(other.commits);
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;
    use crate::{http, workload::Expected};

    #[test]
    fn the_schedule_does_not_depend_on_answers() {
        let start = now();
        #[rustfmt::skip]
        let table = [
            (Schedule::Closed,      7, None),
            (Schedule::Open(10.0),  0, Some(0)),
            (Schedule::Open(10.0),  7, Some(700)),
            (Schedule::Open(0.5),   3, Some(6000)),
        ];
        for (schedule, at, expected) in table {
            let expected = expected.map(|ms| start + Duration::from_millis(ms));
            assert_eq!(due(schedule, start, at), expected, "{schedule:?} {at}");
        }
    }

    /// A server that answers each request after 50 ms, on one connection at a time.
    async fn slow_server() -> anyhow::Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            let mut request = vec![0; 4096];
            while stream.read(&mut request).await? > 0 {
                tokio::time::sleep(Duration::from_millis(50)).await;
                stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}").await?;
            }
            anyhow::Ok(())
        });
        Ok(address)
    }

    #[tokio::test]
    async fn latency_counts_from_the_moment_that_a_request_was_due() -> anyhow::Result<()> {
        let request = || Request {
            bytes: http::post("/", b"{}"),
            expected: vec![Expected::Committed],
            after: None,
        };
        let requests = || Arc::new((0..5).map(|_| request()).collect());
        // One connection answers 20 requests a second, and 100 are due: the fifth waits for the
        // four before it.
        for (schedule, least) in
            [(Schedule::Closed, 45.0), (Schedule::Open(100.0), 5.0 * 50.0 - 4.0 * 10.0)]
        {
            let measured = run(&[slow_server().await?], 1, requests(), schedule).await?;
            assert_eq!((measured.committed, measured.wrong), (5, 0));
            assert_eq!(measured.commits.len(), 5);
            let last = measured.latencies.at(1.0).context("five")?;
            assert!(last >= least, "{schedule:?}: {last}");
            let most = if matches!(schedule, Schedule::Closed) { 0.0 } else { least - 60.0 };
            assert!(measured.delays.at(1.0).context("five")? >= most, "{schedule:?}");
        }
        let over = Schedule::ClosedFor(Duration::ZERO);
        assert_eq!(run(&[slow_server().await?], 1, requests(), over).await?.committed, 0);
        Ok(())
    }

    #[tokio::test]
    async fn a_closed_connection_ends_the_run_even_if_others_wait_for_its_answer()
    -> anyhow::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        // Both connections are accepted. The second one is closed as soon as it receives something.
        tokio::spawn(async move {
            let (first, _) = listener.accept().await?;
            let (mut second, _) = listener.accept().await?;
            second.read_u8().await?;
            drop(second);
            std::future::pending::<()>().await;
            drop(first);
            anyhow::Ok(())
        });
        let request = |after| Request {
            bytes: http::post("/", b"{}"),
            expected: vec![Expected::Committed],
            after,
        };
        let requests = Arc::new(vec![request(Some(1)), request(None)]);
        let run = run(std::slice::from_ref(&address), 2, requests, Schedule::Closed);
        let ended = tokio::time::timeout(Duration::from_secs(30), run).await;
        assert!(ended.context("it never ends")?.is_err());
        Ok(())
    }
}
