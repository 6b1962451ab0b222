//! Latency during faults: with one validator killed, and while the leader of the log changes.
//! Clients send half of the maximum rate on a schedule, to the validators that keep running.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, bail};
use serde::Serialize;

use crate::{
    check::Sample,
    federation::Federation,
    http::Connection,
    latency::Percentiles,
    load::{self, Measured, Schedule},
    progress::say,
    suite::{Row, Suite},
    window::Offered,
    workload::{self, Workload},
};

/// What was measured during one fault.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Faulted {
    /// The fault.
    pub(crate) what: &'static str,
    /// Requests a second that were sent.
    pub(crate) offered: f64,
    /// Committed transactions.
    pub(crate) committed: usize,
    /// Requests without a decision in time, or answered with an unknown outcome.
    pub(crate) undecided: usize,
    /// Time from the moment a request was due to its answer.
    pub(crate) latency: Percentiles,
}

/// Independent transactions: one without an answer does not make later ones invalid.
const ROW: Row = (Workload::Creates, 1);

/// Share of the maximum rate that is sent.
const LOAD: f64 = 0.5;

/// How long requests are sent before the leader is killed.
const BEFORE: Duration = Duration::from_millis(500);

/// Measures both faults; afterwards all validators run again.
pub(crate) async fn measure(
    suite: &mut Suite,
    federation: Federation,
    sample: &mut Sample,
) -> anyhow::Result<(Federation, Vec<Faulted>)> {
    let validators = suite.plan.kinds.validators;
    // With fewer validators, the remaining ones have no quorum.
    if validators < 4 {
        return Ok((federation, Vec::new()));
    }
    let rate = suite.about(&federation, ROW, sample).await? * LOAD;
    let has_log = suite.plan.kinds.has_log();
    let leader = if has_log { leader(&federation).await? } else { 0 };
    let bystander = (leader + 1) % validators;

    say("latency with one validator killed ...");
    federation.kill_one(bystander)?;
    let one = offer(suite, &federation, bystander, rate, sample, None).await?;
    let mut federation = federation.restarted(&suite.plan.kinds).await?;
    let faulted = |what, seen: &Measured| Faulted {
        what,
        offered: rate,
        committed: seen.committed,
        undecided: seen.wrong,
        latency: seen.latencies.percentiles(),
    };
    let mut results = vec![faulted("one validator killed", &one)];
    if has_log {
        say("latency while the leader of the log changes ...");
        let leader = self::leader(&federation).await?;
        let change = offer(suite, &federation, leader, rate, sample, Some(leader)).await?;
        federation = federation.restarted(&suite.plan.kinds).await?;
        results.push(faulted("leader of the log killed", &change));
    }
    for Faulted { what, committed, undecided, latency, .. } in &results {
        say(&format!(
            "  {what}: {committed} committed, {undecided} undecided, p50 {:.1} ms, p99 {:.1} ms, at most {:.0} ms",
            latency.p50_ms, latency.p99_ms, latency.most_ms
        ));
    }
    Ok((federation, results))
}

/// Sends to all validators but one, and kills the validator `kill` meanwhile.
async fn offer(
    suite: &Suite,
    federation: &Federation,
    without: u16,
    rate: f64,
    sample: &mut Sample,
    kill: Option<u16>,
) -> anyhow::Result<Measured> {
    let task = suite.task(ROW, rate, Offered::Most);
    let script = workload::script(task.workload, task.size);
    let mut addresses = federation.addresses();
    addresses.remove(usize::from(without));
    let requests = Arc::new(script.measured);
    let sending = load::run(&addresses, task.connections, requests, Schedule::Open(rate));
    let killing = async {
        if let Some(validator) = kill {
            tokio::time::sleep(BEFORE).await;
            federation.kill_one(validator)?;
        }
        anyhow::Ok(())
    };
    let (seen, killed) = tokio::join!(sending, killing);
    killed?;
    let seen = seen?;
    sample.answered += seen.committed;
    sample.undecided += seen.wrong;
    if seen.wrong == 0 {
        sample.committed.extend(script.committed);
    }
    Ok(seen)
}

/// How often the validators are asked for the leader, and the pause in between: right after a
/// restart there is none.
const ATTEMPTS_MAX: usize = 100;
const PAUSE: Duration = Duration::from_millis(100);

/// The number of the validator that leads the log.
pub(crate) async fn leader(federation: &Federation) -> anyhow::Result<u16> {
    for _ in 0..ATTEMPTS_MAX {
        if let Some(leader) = leader_now(federation).await {
            return Ok(leader);
        }
        tokio::time::sleep(PAUSE).await;
    }
    bail!("no validator leads the log")
}

/// The running validator that leads the log at this moment.
pub(crate) async fn leader_now(federation: &Federation) -> Option<u16> {
    for (number, address) in (0..).zip(federation.admin_addresses()) {
        if metric(&address, "cairn_order_leader").await.is_ok_and(|leads| leads == 1) {
            return Some(number);
        }
    }
    None
}

/// The value of a validator's counter or gauge without labels.
pub(crate) async fn metric(admin_address: &str, name: &str) -> anyhow::Result<usize> {
    let answer = Connection::open(admin_address).await?.get("/metrics").await?;
    let value = value_of(&String::from_utf8_lossy(&answer.body), name);
    value.with_context(|| format!("{admin_address} has no metric {name}"))
}

fn value_of(metrics: &str, name: &str) -> Option<usize> {
    metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_is_found_by_its_whole_name() {
        #[rustfmt::skip]
        let table = [
            ("# TYPE cairn_order_leader gauge\ncairn_order_leader 1\n", Some(1)),
            ("cairn_order_leader_changes_total 1\ncairn_order_leader 0\n", Some(0)),
            ("", None),
        ];
        for (metrics, expected) in table {
            assert_eq!(value_of(metrics, "cairn_order_leader"), expected, "{metrics}");
        }
    }
}
