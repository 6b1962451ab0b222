//! Measures one federation whose links pass through a [`Relay`]. Each case is compared with a window
//! without delays just before it. Failed requests are counted, because a case may stop the ledger.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context, bail, ensure};
use serde::Serialize;

pub(crate) use self::case::Case;
use self::case::Layout;
use crate::{
    check::{self, Checked, Sample},
    clock::now,
    faults,
    federation::Federation,
    load::{self, Measured, Schedule},
    machine,
    probe::Probe,
    progress::say,
    relay::{Network, Relay},
    suite::{Row, Suite},
    usage::Usage,
    window::{self, Offered, Task},
    workload::{self, Request, Workload},
    yardstick,
};

mod case;

/// The relay needs a port for each direction of each pair.
pub(crate) const VALIDATORS_MAX: u16 = 16;

/// The measurements of all cases.
#[derive(Debug, Serialize)]
pub(crate) struct LinksRun {
    /// The program's version, as it prints it.
    pub(crate) program: String,
    pub(crate) validators: u16,
    pub(crate) cases: Vec<CaseResult>,
    /// Result of the check of the ledger.
    pub(crate) checked: Checked,
}

/// The measurements of one case.
#[derive(Debug, Serialize)]
pub(crate) struct CaseResult {
    /// The case, as `--links` names it.
    pub(crate) name: String,
    pub(crate) rows: Vec<RowResult>,
    /// The leader of the log before the lone clients began.
    pub(crate) leader: Option<u16>,
    pub(crate) lone_clients: Vec<LoneClient>,
    /// All links that are not cut.
    pub(crate) round_trips: Vec<RoundTrip>,
}

/// One workload with and without the case.
#[derive(Debug, Serialize)]
pub(crate) struct RowResult {
    pub(crate) workload: String,
    pub(crate) per_request: usize,
    pub(crate) connections: usize,
    /// The leader of the log before both windows.
    pub(crate) leader: Option<u16>,
    /// The validator that got no load in either window.
    pub(crate) impaired: Option<u16>,
    pub(crate) with: Throughput,
    pub(crate) without: Throughput,
    /// The rate with ÷ without the case.
    pub(crate) rate_ratio: Option<f64>,
    /// The longest pause with ÷ without the case.
    pub(crate) pause_ratio: Option<f64>,
}

/// The result of a closed loop.
#[derive(Debug, Serialize)]
pub(crate) struct Throughput {
    /// Committed transactions a second.
    pub(crate) rate: f64,
    /// The longest time in which no client got a commit.
    pub(crate) longest_pause_ms: f64,
    pub(crate) committed: usize,
    /// Transactions with an unexpected answer.
    pub(crate) failed: usize,
    /// Why the window is not reliable.
    pub(crate) disturbed: Vec<&'static str>,
}

/// The only client of the federation, which waits for each answer.
#[derive(Debug, Serialize)]
pub(crate) struct LoneClient {
    pub(crate) site: String,
    pub(crate) committed: usize,
    pub(crate) failed: usize,
    /// The median time to an answer of any kind.
    pub(crate) p50_ms: f64,
    /// Three one-way steps to a quorum, from this site.
    pub(crate) three_steps_ms: f64,
    /// p50 ÷ three steps; `None` without delays, or if a request failed.
    pub(crate) ratio: Option<f64>,
}

/// The round trip between two validators' ends of the relay.
#[derive(Debug, Serialize)]
pub(crate) struct RoundTrip {
    pub(crate) from: u16,
    pub(crate) to: u16,
    pub(crate) asked_ms: f64,
    pub(crate) measured_ms: f64,
}

/// The most requests of a lone client.
const LONE_REQUESTS_MAX: usize = 200;

/// A window has so many times the transactions of its estimate, so that its time ends it.
const RESERVE: f64 = 1.5;

/// How long the validators may take to commit after a start or a case, and the pause between attempts.
const RECOVERY_MAX: Duration = Duration::from_secs(120);
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// Measures all cases of the plan, then checks the ledger.
pub(crate) async fn measure(suite: &mut Suite, cairn: &Path) -> anyhow::Result<LinksRun> {
    let (kinds, mut relay) = (suite.plan.kinds.clone(), Relay::default());
    let mut federation = suite.start(cairn, &kinds).await?;
    federation.reroute(&mut relay).await?;
    let mut linked = Linked { suite, federation, relay, sample: Sample::default() };
    linked.restore().await?;
    let mut cases = Vec::new();
    for case in linked.suite.plan.links.clone() {
        if linked.suite.has_time(&format!("links {case}")) {
            cases.push(linked.case(case).await.with_context(|| format!("links {case}"))?);
        }
    }
    let checked = check::check(linked.federation, &kinds, &linked.sample).await?;
    let program = machine::said(&cairn.to_string_lossy(), &["--version"]);
    Ok(LinksRun { program, validators: kinds.validators, cases, checked })
}

/// A federation behind a relay. Its links have no delays between two measurements.
struct Linked<'s> {
    suite: &'s mut Suite,
    federation: Federation,
    relay: Relay,
    sample: Sample,
}

impl Linked<'_> {
    async fn case(&mut self, case: Case) -> anyhow::Result<CaseResult> {
        let mut rows = Vec::new();
        for row in self.suite.plan.rows() {
            let what = format!("links {case}: {} with {} a request", row.0, row.1);
            if self.suite.has_time(&what) {
                say(&format!("{what} ..."));
                rows.push(self.row(case, row).await?);
            }
        }
        say(&format!("links {case}: lone clients ..."));
        let (leader, Layout { network, .. }) = self.layout(case).await?;
        self.relay.set(network.clone());
        let round_trips = self.round_trips(&network).await?;
        let mut lone_clients = Vec::new();
        for (validator, address) in (0..).zip(self.federation.addresses()) {
            let seen = self.send(&[address], 1, self.creates(LONE_REQUESTS_MAX)).await?;
            let three_steps = case::three_steps(&network, self.validators(), validator);
            let (p50_ms, three_steps_ms) = (seen.latencies.percentiles().p50_ms, ms(three_steps));
            lone_clients.push(LoneClient {
                site: case.site(validator),
                committed: seen.committed,
                failed: seen.wrong,
                p50_ms,
                three_steps_ms,
                ratio: ratio(p50_ms, three_steps_ms).filter(|_| seen.wrong == 0),
            });
        }
        self.restore().await?;
        Ok(CaseResult { name: case.to_string(), rows, leader, lone_clients, round_trips })
    }

    async fn row(&mut self, case: Case, row: Row) -> anyhow::Result<RowResult> {
        let rate = self.suite.about(&self.federation, row, &mut self.sample).await?;
        let task = self.suite.task(row, rate * RESERVE, Offered::Most);
        let (leader, layout) = self.layout(case).await?;
        let impaired = layout.impaired;
        let without = self.window(task, Layout { network: Network::default(), impaired }).await?;
        ensure!(without.failed == 0, "{} transactions failed without delays", without.failed);
        let with = self.window(task, layout).await?;
        Ok(RowResult {
            workload: row.0.to_string(),
            per_request: row.1,
            connections: task.connections,
            leader,
            impaired,
            rate_ratio: ratio(with.rate, without.rate),
            pause_ratio: ratio(with.longest_pause_ms, without.longest_pause_ms),
            with,
            without,
        })
    }

    /// Measures a closed loop that begins together with the layout.
    async fn window(&mut self, task: Task, layout: Layout) -> anyhow::Result<Throughput> {
        let script = workload::script(task.workload, task.size);
        let (mut addresses, processes) = (self.federation.addresses(), self.federation.processes());
        self.sample.answered += window::prepared(&addresses, script.prepare).await?;
        window::settled(&addresses, &processes).await?;
        if let Some(impaired) = layout.impaired {
            addresses.remove(usize::from(impaired));
        }
        let before = yardstick::signatures_per_second();
        let (probe, usage) = (Probe::start(), Usage::now(&processes));
        self.relay.set(layout.network);
        let seen = self.send(&addresses, task.connections, script.measured).await?;
        let (shares, stolen) = (Usage::now(&processes).since(&usage), probe.end());
        self.restore().await?;
        let yardsticks = (before, yardstick::signatures_per_second());
        let (length, pause) = length_and_pause(&seen.commits, seen.took.min(self.length()));
        Ok(Throughput {
            rate: seen.committed as f64 / length.as_secs_f64(),
            longest_pause_ms: ms(pause),
            committed: seen.committed,
            failed: seen.wrong,
            disturbed: window::disturbed(&stolen, &shares, yardsticks),
        })
    }

    async fn round_trips(&self, network: &Network) -> anyhow::Result<Vec<RoundTrip>> {
        let mut trips = Vec::new();
        for (from, to) in case::pairs(self.validators()) {
            let (there, back) = (network.line(from, to), network.line(to, from));
            if !there.is_cut {
                let measured_ms = ms(self.relay.round_trip(from, to).await?);
                trips.push(RoundTrip {
                    from,
                    to,
                    asked_ms: ms(there.delay + back.delay),
                    measured_ms,
                });
            }
        }
        Ok(trips)
    }

    /// The leader of the log, and the layout that the case has with it.
    async fn layout(&self, case: Case) -> anyhow::Result<(Option<u16>, Layout)> {
        let leader = faults::leader(&self.federation).await.ok();
        let layout = case.layout(self.validators(), leader);
        Ok((leader, layout.context("no validator leads the log; name validators by number")?))
    }

    /// Removes all delays, and waits until every validator commits and is idle.
    async fn restore(&mut self) -> anyhow::Result<()> {
        self.relay.set(Network::default());
        let (addresses, start) = (self.federation.addresses(), now());
        for address in addresses.chunks(1) {
            loop {
                let why = match self.send(address, 1, self.creates(1)).await {
                    Ok(Measured { committed: 1, .. }) => break,
                    Ok(seen) => seen.first_wrong.unwrap_or_default(),
                    Err(error) => format!("{error:#}"),
                };
                if start.elapsed() > RECOVERY_MAX {
                    bail!("{} commits nothing although no link is delayed: {why}", address[0]);
                }
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
        check::same_height(&addresses).await?;
        window::settled(&addresses, &self.federation.processes()).await.map(drop)
    }

    /// Sends requests in a closed loop, for the length of a window at most.
    async fn send(
        &mut self,
        addresses: &[String],
        connections: usize,
        requests: Vec<Request>,
    ) -> anyhow::Result<Measured> {
        let schedule = Schedule::ClosedFor(self.length());
        let seen = load::run(addresses, connections, Arc::new(requests), schedule).await?;
        self.sample.answered += seen.committed;
        self.sample.undecided += seen.wrong;
        Ok(seen)
    }

    /// Requests of one CREATE each.
    fn creates(&self, count: usize) -> Vec<Request> {
        workload::script(Workload::Creates, self.suite.plan.size(count, 1)).measured
    }

    fn length(&self) -> Duration {
        Duration::from_secs_f64(self.suite.plan.seconds)
    }

    fn validators(&self) -> u16 {
        self.suite.plan.kinds.validators
    }
}

/// The length of a window and its longest time without a commit. The window ends with the sending or
/// with the last commit, whichever is later: the wait for requests that fail is no part of it.
fn length_and_pause(commits: &[Duration], sending: Duration) -> (Duration, Duration) {
    let length = commits.last().map_or(sending, |last| sending.max(*last));
    let moments = [&[Duration::ZERO], commits, &[length]].concat();
    (length, moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(length))
}

fn ratio(value: f64, base: f64) -> Option<f64> {
    (base > 0.0).then(|| value / base)
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_the_longest_time_without_a_commit() {
        #[rustfmt::skip]
        let table: [(&[u64], u64, u64, &str); 5] = [ // commits in 10 s of sending; length, pause
            (&[],         10, 10, "nothing is committed"),
            (&[6, 8, 10], 10,  6, "at the start"),
            (&[1, 8, 9],  10,  7, "in the middle"),
            (&[1, 2],     10,  8, "to the end"),
            (&[1, 25],    25, 24, "beyond the end"),
        ];
        let seconds = Duration::from_secs;
        for (commits, length, pause, why) in table {
            let commits: Vec<_> = commits.iter().copied().map(seconds).collect();
            let expected = (seconds(length), seconds(pause));
            assert_eq!(length_and_pause(&commits, seconds(10)), expected, "{why}");
        }
    }
}
