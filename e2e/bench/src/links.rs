//! Measures federations whose links pass through a [`Relay`]. Each case is compared with a window
//! without it just before. Failed requests are counted, because a case may stop the ledger.
//!
//! Each comparison has a federation of its own, because validators remember a proposer or leader that
//! has failed.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context, bail, ensure};
use cairn_faults::{
    liar::Liar,
    network::{self, Network},
    relay::Relay,
};
use serde::Serialize;

pub(crate) use self::case::Case;
use self::{
    case::{Harm, Layout},
    rates::Rates,
};
use crate::{
    check::{self, Sample},
    clock::now,
    faults,
    federation::Federation,
    load::{self, Measured, Schedule},
    machine,
    probe::Probe,
    progress::say,
    suite::{Row, Suite},
    usage::Usage,
    window::{self, Offered, Task},
    workload::{self, Request, Workload},
    yardstick,
};

mod case;
mod rates;

/// The relay needs a port for each direction of each pair.
pub(crate) const VALIDATORS_MAX: u16 = 16;

/// The measurements of all cases.
#[derive(Debug, Serialize)]
pub(crate) struct LinksRun {
    /// The program's version, as it prints it.
    pub(crate) program: String,
    pub(crate) validators: u16,
    pub(crate) order: String,
    pub(crate) cases: Vec<CaseResult>,
}

/// The measurements of one case.
#[derive(Debug, Serialize)]
pub(crate) struct CaseResult {
    /// The case, as `--links` names it.
    pub(crate) name: String,
    pub(crate) rows: Vec<RowResult>,
    /// `None` if the case has no delays.
    pub(crate) lone: Option<LoneClients>,
}

/// One workload with and without the case. Ratios are with ÷ without.
#[derive(Debug, Serialize)]
pub(crate) struct RowResult {
    pub(crate) workload: String,
    pub(crate) per_request: usize,
    pub(crate) connections: usize,
    pub(crate) with: Throughput,
    pub(crate) without: Throughput,
    pub(crate) rate_ratio: Option<f64>,
    pub(crate) sustained_ratio: Option<f64>,
    pub(crate) slowest_ratio: Option<f64>,
}

/// The result of a closed loop.
#[derive(Debug, Serialize)]
pub(crate) struct Throughput {
    pub(crate) rates: Rates,
    /// The median time to an answer of any kind.
    pub(crate) p50_ms: f64,
    /// The share of the cores' time that nothing used.
    pub(crate) idle: f64,
    pub(crate) committed: usize,
    /// Transactions with an unexpected answer.
    pub(crate) failed: usize,
    /// The validator that got no load.
    pub(crate) impaired: Option<u16>,
    /// The leader of the log before the window.
    pub(crate) leader_before: Option<u16>,
    /// The leader after it; `None` also while a liar leads.
    pub(crate) leader_after: Option<u16>,
    /// Why the window is not reliable.
    pub(crate) disturbed: Vec<&'static str>,
}

/// A lone client at each validator in turn.
#[derive(Debug, Serialize)]
pub(crate) struct LoneClients {
    /// The leader of the log before they began.
    pub(crate) leader: Option<u16>,
    pub(crate) clients: Vec<LoneClient>,
    pub(crate) round_trips: Vec<RoundTrip>,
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
    /// p50 ÷ three steps; `None` if a request failed.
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
const RESERVE: f64 = 1.7;

/// With delays, further connections keep the transactions of so many times three steps in flight.
const STEPS_IN_FLIGHT: f64 = 6.0;
const FURTHER_CONNECTIONS_MAX: usize = 600;

/// How long the validators may take to commit after a start, and the pause between attempts.
const RECOVERY_MAX: Duration = Duration::from_secs(120);
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Measures all cases of the plan.
pub(crate) async fn measure(suite: &mut Suite, cairn: &Path) -> anyhow::Result<LinksRun> {
    let mut cases = Vec::new();
    for case in suite.plan.links.clone() {
        let result = measure_case(suite, cairn, case).await;
        cases.push(result.with_context(|| format!("links {case}"))?);
    }
    let program = machine::said(&cairn.to_string_lossy(), &["--version"]);
    let kinds = &suite.plan.kinds;
    Ok(LinksRun { program, validators: kinds.validators, order: kinds.order.clone(), cases })
}

async fn measure_case(suite: &mut Suite, cairn: &Path, case: Case) -> anyhow::Result<CaseResult> {
    let mut result = CaseResult { name: case.to_string(), rows: Vec::new(), lone: None };
    for row in suite.plan.rows() {
        let what = format!("links {case}: {} with {} a request", row.0, row.1);
        if suite.has_time(&what) {
            say(&format!("{what} ..."));
            let mut linked = Linked::start(suite, cairn, case).await?;
            result.rows.push(linked.row(row).await?);
            linked.check().await?;
        }
    }
    let what = format!("links {case}: lone clients");
    if case.has_delays() && suite.has_time(&what) {
        say(&format!("{what} ..."));
        let mut linked = Linked::start(suite, cairn, case).await?;
        result.lone = Some(linked.lone_clients().await?);
        linked.check().await?;
    }
    Ok(result)
}

/// A federation behind a relay, for one case.
struct Linked<'s> {
    suite: &'s Suite,
    case: Case,
    federation: Federation,
    relay: Relay,
    liar: Option<Liar>,
    /// The validator that gets no requests.
    impaired: Option<u16>,
    sample: Sample,
}

impl<'s> Linked<'s> {
    async fn start(suite: &'s mut Suite, cairn: &Path, case: Case) -> anyhow::Result<Self> {
        let kinds = suite.plan.kinds.clone();
        let mut relay = Relay::default();
        let mut federation = suite.start(cairn, &kinds).await?;
        federation.reroute(&mut relay).await?;
        let sample = Sample::default();
        let mut linked =
            Self { suite, case, federation, relay, liar: None, impaired: None, sample };
        linked.commit_everywhere().await?;
        Ok(linked)
    }

    async fn row(&mut self, row: Row) -> anyhow::Result<RowResult> {
        let estimate = self.suite.first_look(&self.federation, row, &mut self.sample).await?.rate;
        let connections = self.connections(row, estimate);
        let in_flight = (connections * row.1) as f64 / self.suite.plan.seconds;
        let suite = self.suite;
        let task = |rate: f64| Task {
            connections,
            ..suite.task(row, rate * RESERVE + in_flight, Offered::Most)
        };
        let without = self.window(task(estimate), false).await?;
        ensure!(without.failed == 0, "{} transactions failed without the case", without.failed);
        let with = self.window(task(without.rates.whole), true).await?;
        Ok(RowResult {
            workload: row.0.to_string(),
            per_request: row.1,
            connections,
            rate_ratio: ratio(with.rates.whole, without.rates.whole),
            sustained_ratio: ratio(with.rates.sustained, without.rates.sustained),
            slowest_ratio: ratio(with.rates.slowest, without.rates.slowest),
            with,
            without,
        })
    }

    /// The connections of both windows: enough that the case's delays do not limit the clients.
    fn connections(&self, (workload, per_request): Row, rate: f64) -> usize {
        let planned = self.suite.plan.connections(workload, per_request);
        if workload.is_sequential() {
            return planned;
        }
        let network = self.case.layout(self.validators(), 0).network;
        let steps = case::three_steps(&network, self.validators(), 0).as_secs_f64();
        let further = rate * steps * STEPS_IN_FLIGHT / per_request as f64;
        planned + (further as usize).min(FURTHER_CONNECTIONS_MAX)
    }

    /// Measures a closed loop. The case begins together with it, if at all.
    async fn window(&mut self, task: Task, with_case: bool) -> anyhow::Result<Throughput> {
        let script = workload::script(task.workload, task.size);
        let all = self.federation.addresses();
        let processes = self.federation.processes();
        self.sample.answered += window::prepared(&all, script.prepare).await?;
        window::settled(&all, &processes).await?;
        let before = yardstick::signatures_per_second();
        let (leader_before, layout) = self.layout().await?;
        self.impaired = layout.impaired.map(|(validator, _)| validator);
        if with_case {
            self.impose(layout).await?;
        }
        let addresses = self.unimpaired(all);
        let processes = self.federation.processes();
        let probe = Probe::start();
        let usage = Usage::now(&processes);
        let seen = self.send(&addresses, task.connections, script.measured).await?;
        let shares = Usage::now(&processes).since(&usage);
        let stolen = probe.end();
        let leader_after = faults::leader_now(&self.federation).await;
        window::settled(&addresses, &processes).await?;
        let yardsticks = (before, yardstick::signatures_per_second());
        let loaded = addresses.len().min(task.connections);
        Ok(Throughput {
            rates: Rates::of(&seen.commits, loaded, seen.took.min(self.length())),
            p50_ms: seen.latencies.percentiles().p50_ms,
            idle: shares.idle,
            committed: seen.committed,
            failed: seen.wrong,
            impaired: self.impaired,
            leader_before,
            leader_after,
            disturbed: window::disturbed(&stolen, &shares, yardsticks),
        })
    }

    async fn impose(&mut self, layout: Layout) -> anyhow::Result<()> {
        match layout.impaired {
            Some((validator, Harm::Killed)) => self.federation.end_one(validator).await?,
            Some((validator, Harm::ReplacedByLiar(lie))) => {
                self.relay.set(Network::star(self.validators(), validator));
                self.liar = Some(self.federation.replace(validator, lie).await?);
            }
            Some((_, Harm::Slowed)) | None => {}
        }
        self.relay.set(layout.network);
        Ok(())
    }

    async fn lone_clients(&mut self) -> anyhow::Result<LoneClients> {
        let (leader, Layout { network, .. }) = self.layout().await?;
        self.relay.set(network.clone());
        let mut round_trips = Vec::new();
        for (from, to) in network::pairs(self.validators()) {
            let asked_ms = ms(network.line(from, to).delay + network.line(to, from).delay);
            let measured_ms = ms(self.relay.round_trip(from, to).await?);
            round_trips.push(RoundTrip { from, to, asked_ms, measured_ms });
        }
        let mut clients = Vec::new();
        for (validator, address) in (0..).zip(self.federation.addresses()) {
            let seen = self.send(&[address], 1, self.creates(LONE_REQUESTS_MAX)).await?;
            let three_steps = case::three_steps(&network, self.validators(), validator);
            let p50_ms = seen.latencies.percentiles().p50_ms;
            let three_steps_ms = ms(three_steps);
            clients.push(LoneClient {
                site: self.case.site(validator),
                committed: seen.committed,
                failed: seen.wrong,
                p50_ms,
                three_steps_ms,
                ratio: ratio(p50_ms, three_steps_ms).filter(|_| seen.wrong == 0),
            });
        }
        Ok(LoneClients { leader, clients, round_trips })
    }

    /// Checks that the unimpaired validators have as many transactions as were answered, and removes
    /// the federation.
    async fn check(mut self) -> anyhow::Result<()> {
        if let Some(liar) = self.liar.take() {
            ensure!(liar.affected() > 0, "no batch was forwarded to the liar");
            liar.stop().await;
        }
        if self.impaired.is_none() {
            self.relay.set(Network::default());
        }
        let addresses = self.unimpaired(self.federation.addresses());
        check::read_back(&addresses, &self.sample.committed, true).await?;
        for admin in self.unimpaired(self.federation.admin_addresses()) {
            let committed = faults::metric(&admin, "cairn_committed_transactions_total").await?;
            check::counted(&self.sample, committed)?;
        }
        self.federation.remove().await
    }

    /// The leader of the log, and the layout that the case has with it.
    async fn layout(&self) -> anyhow::Result<(Option<u16>, Layout)> {
        let leader = if self.suite.plan.kinds.has_log() {
            Some(faults::leader(&self.federation).await?)
        } else {
            None
        };
        Ok((leader, self.case.layout(self.validators(), leader.unwrap_or(0))))
    }

    /// Removes the impaired validator's address from those of all.
    fn unimpaired(&self, mut addresses: Vec<String>) -> Vec<String> {
        if let Some(impaired) = self.impaired {
            addresses.remove(usize::from(impaired));
        }
        addresses
    }

    /// Waits until every validator commits.
    async fn commit_everywhere(&mut self) -> anyhow::Result<()> {
        let start = now();
        for address in self.federation.addresses().chunks(1) {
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
        Ok(())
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

fn ratio(value: f64, base: f64) -> Option<f64> {
    (base > 0.0).then(|| value / base)
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}
