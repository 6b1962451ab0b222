//! One window: a workload sent at a given rate, measured, with everything that shows whether the
//! result is reliable.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::{bail, ensure};
use rustix::process::Pid;
use serde::Serialize;

use crate::{
    check::{Sample, same_height},
    clock::now,
    faults::metric,
    federation::Federation,
    http::Connection,
    latency::Percentiles,
    load::{self, Measured, Schedule},
    payments::read_balances,
    probe::{Probe, Stolen},
    progress::say,
    usage::{Shares, ThreadUsage, Usage},
    workload::{self, Request, Script, Size, Workload},
    yardstick,
};

/// What to measure.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Task {
    /// The workload.
    pub(crate) workload: Workload,
    /// Number and size of the transactions.
    pub(crate) size: Size,
    /// Number of connections.
    pub(crate) connections: usize,
    /// The load.
    pub(crate) offered: Offered,
    /// How often a disturbed window is measured again.
    pub(crate) again: usize,
}

/// The load that is offered.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Offered {
    /// A closed loop: as fast as answers come.
    Most,
    /// A share of the maximum rate, and that rate in requests a second.
    Share(f64, f64),
}

/// The result of a window.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Window {
    /// W1 to W7.
    pub(crate) workload: String,
    /// Description of the workload.
    pub(crate) what: &'static str,
    /// Transactions in a request.
    pub(crate) per_request: usize,
    /// Number of connections.
    pub(crate) connections: usize,
    /// Share of the maximum rate; `None` for the closed loop.
    pub(crate) offered: Option<f64>,
    /// Committed transactions.
    pub(crate) committed: usize,
    /// Transactions that were refused, as expected.
    pub(crate) refused: usize,
    /// Requests that were sent again, because a validator answered that it was behind.
    pub(crate) resent: usize,
    /// Committed transactions a second.
    pub(crate) rate: f64,
    /// Time from the moment a request was due to its answer.
    pub(crate) latency: Percentiles,
    /// 99th percentile of the delay between due and sent, in milliseconds: how late the load
    /// generator was.
    pub(crate) late_p99_ms: f64,
    /// The share of the batches in blocks that the log had ordered. `None` if the validators count no batches.
    pub(crate) ordered_by_log: Option<f64>,
    /// Length of the window.
    pub(crate) seconds: f64,
    /// committed × validators × signatures ÷ the yardstick.
    pub(crate) r1: f64,
    /// The yardstick just before and just after, in signatures a second.
    pub(crate) yardstick: (f64, f64),
    /// CPU time that the host took away.
    pub(crate) stolen: Stolen,
    /// Use of the CPU time.
    pub(crate) shares: Shares,
    /// CPU time per committed transaction of all validators together, in microseconds.
    pub(crate) validators_us: f64,
    /// CPU time per committed transaction of the load generator, in microseconds.
    pub(crate) generator_us: f64,
    /// CPU time per committed transaction that the validators used after the last answer, in
    /// microseconds, for indexes and snapshots.
    pub(crate) behind_us: f64,
    /// For each name of a thread, the CPU time per committed transaction of the busiest such thread in any
    /// validator, in microseconds. It includes the work after the last answer.
    pub(crate) threads_us: BTreeMap<String, f64>,
    /// Disturbed windows that were discarded before this one.
    pub(crate) discarded: usize,
    /// Why this window is not reliable either; it was kept because no better one was measured.
    pub(crate) disturbed: Vec<&'static str>,
}

impl Window {
    /// The share of CPU time that was taken away from the window.
    fn disturbance(&self) -> f64 {
        self.stolen.share + self.shares.others
    }

    /// [`Window::threads_us`], the busiest first.
    pub(crate) fn busiest_threads(&self) -> Vec<(&str, f64)> {
        let mut threads: Vec<_> = self.threads_us.iter().map(|(name, us)| (&**name, *us)).collect();
        threads.sort_by(|a, b| b.1.total_cmp(&a.1));
        threads
    }

    /// A short description.
    pub(crate) fn name(&self) -> String {
        let load = self
            .offered
            .map_or("closed loop".to_owned(), |share| format!("{:.0} % load", share * 100.0));
        format!("{} {} a request, {load}", self.workload, self.per_request)
    }
}

/// Share of CPU time that other programs may use. It includes the kernel's work for the validators,
/// such as writing dirty pages.
const OTHERS_MAX: f64 = 0.1;

/// Relative change of the yardstick during a window that is accepted.
const YARDSTICK_DRIFT_MAX: f64 = 0.15;

/// Connections that send the preparing transactions.
pub(crate) const PREPARING: usize = 16;

/// Measures a window, again if the machine was disturbed, and adds what was sent to the sample.
pub(crate) async fn measure(
    federation: &Federation,
    task: Task,
    sample: &mut Sample,
) -> anyhow::Result<Window> {
    let mut best: Option<Window> = None;
    for discarded in 0..=task.again {
        let mut window = once(federation, task, sample).await?;
        window.discarded = discarded;
        say(&format!("  {}", line(&window)));
        if window.disturbed.is_empty() {
            return Ok(window);
        }
        if best.as_ref().is_none_or(|best| window.disturbance() < best.disturbance()) {
            best = Some(window);
        }
    }
    match best {
        Some(best) => Ok(Window { discarded: task.again, ..best }),
        None => bail!("no window was measured"),
    }
}

async fn once(federation: &Federation, task: Task, sample: &mut Sample) -> anyhow::Result<Window> {
    let Script { prepare, measured, committed, refused } =
        workload::script(task.workload, task.size);
    let addresses = federation.addresses();
    sample.answered += prepared(&addresses, prepare).await?;

    let schedule = match task.offered {
        Offered::Most => Schedule::Closed,
        Offered::Share(share, most) => Schedule::Open(share * most),
    };
    let processes = federation.processes();
    settled(&addresses, &processes).await?;
    let batches = batches_by_path(federation).await;
    let before = yardstick::signatures_per_second();
    let threads = ThreadUsage::now(&processes);
    let probe = Probe::start();
    let usage = Usage::now(&processes);
    let seen = load::run(&addresses, task.connections, Arc::new(measured), schedule).await?;
    let shares = Usage::now(&processes).since(&usage);
    let stolen = probe.end();
    let behind_s = settled(&addresses, &processes).await?;
    let threads_s = ThreadUsage::now(&processes).busiest_since(&threads);
    let after = yardstick::signatures_per_second();
    if seen.wrong > 0 {
        let first = seen.first_wrong.unwrap_or_default();
        bail!(
            "{} transactions of {} had an unexpected result, the first: {first}",
            seen.wrong,
            task.workload
        );
    }
    sample.answered += seen.committed;
    sample.committed.extend(committed);
    sample.refused.extend(refused);
    let validators = processes.len();
    let window = window(task, &seen, validators, (before, after), stolen, shares);
    let threads_us = threads_s.into_iter().map(|(name, used)| (name, each(used, &seen))).collect();
    let ordered_by_log = batches
        .zip(batches_by_path(federation).await)
        .and_then(|(before, after)| share_of_log(before, after));
    Ok(Window { behind_us: each(behind_s, &seen), threads_us, ordered_by_log, ..window })
}

/// The batches that the log has ordered and the others, summed over the validators.
async fn batches_by_path(federation: &Federation) -> Option<[usize; 2]> {
    let mut sums = [0; 2];
    for address in federation.admin_addresses() {
        for (sum, path) in sums.iter_mut().zip(["log", "direct"]) {
            *sum +=
                metric(&address, &format!("cairn_batches_total{{path=\"{path}\"}}")).await.ok()?;
        }
    }
    Some(sums)
}

fn share_of_log(before: [usize; 2], after: [usize; 2]) -> Option<f64> {
    let log = after[0].checked_sub(before[0])?;
    let direct = after[1].checked_sub(before[1])?;
    (log + direct > 0).then(|| log as f64 / (log + direct) as f64)
}

/// CPU time per committed transaction, in microseconds.
fn each(seconds: f64, seen: &Measured) -> f64 {
    seconds * 1e6 / seen.committed.max(1) as f64
}

/// Validators that use a smaller share of a core than this are idle.
const IDLE: f64 = 0.1;

/// How often that is checked, and how many times at most.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
const CHECKS_MAX: usize = 50;

/// Waits until the validators are idle, because their remaining work would distort the yardstick.
/// Returns the CPU seconds that they used until then.
pub(crate) async fn settled(addresses: &[String], validators: &[Pid]) -> anyhow::Result<f64> {
    let start = Usage::now(validators);
    for address in addresses {
        search(address).await?;
    }
    let mut before = Usage::now(validators);
    for _ in 0..CHECKS_MAX {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let after = Usage::now(validators);
        if after.since(&before).validators_s < IDLE * CHECK_INTERVAL.as_secs_f64() {
            break;
        }
        before = after;
    }
    Ok(Usage::now(validators).since(&start).validators_s)
}

/// The longest wait for indexes.
const CATCHES_UP_IN: Duration = Duration::from_secs(300);

/// Waits until the search indexes have all blocks, and if asked the indexes of accounts; then until the
/// validators are idle.
pub(crate) async fn caught_up(federation: &Federation, with_accounts: bool) -> anyhow::Result<()> {
    let addresses = federation.addresses();
    let start = now();
    same_height(&addresses).await?;
    loop {
        let mut is_behind = false;
        for (address, admin) in addresses.iter().zip(federation.admin_addresses()) {
            let height = metric(&admin, "cairn_height").await?;
            if metric(&admin, "cairn_search_off").await? == 0 {
                search(address).await?;
                is_behind |= metric(&admin, "cairn_search_height").await? < height;
            }
            if with_accounts {
                read_balances(address, 0).await?;
                // An index that no read has needed stays at 0.
                is_behind |= (1..height).contains(&metric(&admin, "cairn_accounts_height").await?);
            }
        }
        if !is_behind {
            return settled(&addresses, &federation.processes()).await.map(drop);
        }
        ensure!(start.elapsed() < CATCHES_UP_IN, "the indexes do not catch up");
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// The search index is written at the next search, or some seconds later.
async fn search(address: &str) -> anyhow::Result<()> {
    Connection::open(address).await?.get("/api/v1/assets?search=settled").await.map(drop)
}

/// Commits the requests that prepare a window, and returns the number of their transactions.
pub(crate) async fn prepared(
    addresses: &[String],
    requests: Vec<Request>,
) -> anyhow::Result<usize> {
    let made = load::run(addresses, PREPARING, Arc::new(requests), Schedule::Closed).await?;
    match made.first_wrong {
        Some(wrong) => bail!("the outputs to spend could not be created: {wrong}"),
        None => Ok(made.committed),
    }
}

fn window(
    task: Task,
    seen: &Measured,
    validators: usize,
    yardstick: (f64, f64),
    stolen: Stolen,
    shares: Shares,
) -> Window {
    let Task { workload, size, connections, offered, again: _ } = task;
    let (before, after) = yardstick;
    let checks = seen.rate() * (validators * workload.signatures()) as f64;
    Window {
        workload: workload.to_string(),
        what: workload.what(),
        per_request: size.per_request,
        connections,
        offered: match offered {
            Offered::Most => None,
            Offered::Share(share, _) => Some(share),
        },
        committed: seen.committed,
        refused: seen.refused,
        resent: seen.resent,
        rate: seen.rate(),
        latency: seen.latencies.percentiles(),
        late_p99_ms: seen.delays.at(0.99).unwrap_or(0.0),
        seconds: seen.took.as_secs_f64(),
        r1: checks / f64::midpoint(before, after),
        yardstick,
        disturbed: disturbed(&stolen, &shares, yardstick),
        stolen,
        validators_us: each(shares.validators_s, seen),
        generator_us: each(shares.generator_s, seen),
        ordered_by_log: None,
        behind_us: 0.0,
        threads_us: BTreeMap::new(),
        shares,
        discarded: 0,
    }
}

/// Why a window is not reliable; empty if it is.
pub(crate) fn disturbed(
    stolen: &Stolen,
    shares: &Shares,
    yardstick: (f64, f64),
) -> Vec<&'static str> {
    let (before, after) = yardstick;
    let drift = (before - after).abs() / before.max(after);
    let reasons = [
        (stolen.is_too_much(), "time was stolen"),
        (shares.others > OTHERS_MAX, "other programs were busy"),
        (drift > YARDSTICK_DRIFT_MAX, "the cores became faster or slower"),
    ];
    reasons.into_iter().filter(|(holds, _)| *holds).map(|(_, reason)| reason).collect()
}

fn line(window: &Window) -> String {
    let Window { rate, latency, r1, stolen, shares, .. } = window;
    format!(
        "{}: {rate:.0} /s, p50 {:.1} ms, p99 {:.1} ms, R1 {r1:.2}; stolen {:.1} %, others {:.1} %{}",
        window.name(),
        latency.p50_ms,
        latency.p99_ms,
        stolen.share * 100.0,
        shares.others * 100.0,
        window.disturbed.iter().map(|reason| format!("; {reason}")).collect::<String>(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_of_the_log_counts_only_the_batches_of_the_window() {
        assert_eq!(share_of_log([100, 0], [103, 1]), Some(0.75));
        assert_eq!(share_of_log([100, 5], [100, 5]), None);
    }

    #[test]
    fn a_window_is_reliable_if_nothing_disturbed_it() {
        let taken = "time was stolen";
        let busy = "other programs were busy";
        let faster = "the cores became faster or slower";
        #[rustfmt::skip]
        let table = [ // stolen, used by others, yardsticks
            (0.01, 0.02, (100.0, 100.0), vec![],                    "quiet"),
            (0.01, 0.02, (100.0,  86.0), vec![],                    "a little slower"),
            (0.01, 0.02, (100.0,  84.0), vec![faster],              "slower"),
            (0.01, 0.02, ( 84.0, 100.0), vec![faster],              "faster"),
            (0.04, 0.02, (100.0, 100.0), vec![taken],               "stolen"),
            (0.01, 0.11, (100.0, 100.0), vec![busy],                "other programs used the cores"),
            (0.04, 0.11, (100.0,  50.0), vec![taken, busy, faster], "everything"),
        ];
        for (share, others, yardstick, expected, why) in table {
            let longest_ms = 0.0;
            let gaps = 0;
            let work_us = 0.0;
            let said_by_host = 0.0;
            let stolen = Stolen { first: true, share, longest_ms, gaps, work_us, said_by_host };
            let shares = Shares { validators_s: 1.0, generator_s: 0.1, others, idle: 0.0 };
            assert_eq!(disturbed(&stolen, &shares, yardstick), expected, "{why}");
        }
    }
}
