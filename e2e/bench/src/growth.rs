//! Growth curves: how the rate changes when one quantity grows and everything else stays the same.

use std::{path::Path, sync::Arc};

use anyhow::bail;
use serde::Serialize;

use crate::{
    check::Sample,
    corpus::{self, Label, Signed},
    federation::{Federation, Kinds},
    flags::Grow,
    load::{self, Schedule},
    progress::say,
    suite::{Row, Suite},
    window::{self, Offered, Task, Window},
    workload::{self, Workload},
};

/// One curve.
#[derive(Debug, Serialize)]
pub(crate) struct Curve {
    /// The quantity that grows.
    pub(crate) what: &'static str,
    /// What is measured at each point.
    pub(crate) measured: String,
    /// The points.
    pub(crate) points: Vec<Point>,
}

/// One point of a curve.
#[derive(Debug, Serialize)]
pub(crate) struct Point {
    /// The value of the quantity.
    pub(crate) at: usize,
    /// Committed transactions a second.
    pub(crate) rate: f64,
    /// The rate times the number of validators: about constant if all share the same cores.
    pub(crate) rate_times_validators: f64,
    /// 99th percentile of the latency, in milliseconds.
    pub(crate) p99_ms: f64,
    /// committed × validators × signatures ÷ the yardstick.
    pub(crate) r1: f64,
    /// CPU time per transaction of all validators together, in microseconds.
    pub(crate) validators_us: f64,
    /// Resident memory of a validator, in MiB.
    pub(crate) resident_mib: f64,
    /// Why the measurement is not reliable, if it is not.
    pub(crate) disturbed: Vec<&'static str>,
}

/// Numbers of validators.
const VALIDATORS: [u16; 4] = [1, 2, 4, 7];

/// Payload sizes in bytes; the last is close to the largest transaction.
const PAYLOADS: [usize; 5] = [256, 1024, 4096, 16 * 1024, 60 * 1024];

/// Numbers of connections.
const CONNECTIONS: [usize; 6] = [1, 4, 16, 64, 256, 1024];

/// Transactions of the smallest ledger; each further one is ten times as large.
const LEDGER: usize = 10_000;

/// Live outputs of the small ledger.
const OUTPUTS: usize = 100_000;

/// Most bytes in a request; the API accepts four times as many.
const REQUEST_BYTES: usize = 1024 * 1024;

/// Transactions in a request, unless they are what grows.
const BATCH: usize = 100;

/// How many transactions are signed and held in memory at a time to fill the ledger.
const FILLED_AT_ONCE: usize = 50_000;

/// Connections that are used to fill the ledger.
const FILLING: usize = 16;

/// Measures one curve.
pub(crate) async fn measure(suite: &mut Suite, cairn: &Path, grow: Grow) -> anyhow::Result<Curve> {
    say(&format!("growth: {}", grow.name()));
    let (row, points) = match grow {
        Grow::Ledger => ledger(suite, cairn).await?,
        Grow::Validators => validators(suite, cairn).await?,
        Grow::Payload => payloads(suite, cairn).await?,
        Grow::Connections => connections(suite, cairn).await?,
        Grow::Outputs => outputs(suite, cairn).await?,
    };
    let measured = format!("{} with {} a request", row.0, row.1);
    Ok(Curve { what: grow.name(), measured, points })
}

async fn validators(suite: &mut Suite, cairn: &Path) -> anyhow::Result<(Row, Vec<Point>)> {
    let row = (Workload::Creates, BATCH);
    let mut points = Vec::new();
    for validators in VALIDATORS {
        if !suite.has_time(&format!("{validators} validators")) {
            break;
        }
        let kinds = Kinds { validators, ..suite.plan.kinds.clone() };
        let federation = suite.start(cairn, &kinds).await?;
        let task = sized(suite, &federation, row).await?;
        points.push(point(&federation, usize::from(validators), task).await?);
        ended(federation).await?;
    }
    Ok((row, points))
}

async fn payloads(suite: &mut Suite, cairn: &Path) -> anyhow::Result<(Row, Vec<Point>)> {
    let row = (Workload::Creates, BATCH);
    let kinds = suite.plan.kinds.clone();
    let federation = suite.start(cairn, &kinds).await?;
    let base = sized(suite, &federation, row).await?;
    let usual = base.size.payload;
    let mut points = Vec::new();
    for payload in PAYLOADS {
        if !suite.has_time(&format!("payload of {payload} bytes")) {
            break;
        }
        let mut task = base;
        task.size.payload = payload;
        task.size.per_request = BATCH.min(REQUEST_BYTES / payload).max(1);
        // About the same number of bytes each time, so that each point takes about as long.
        let bytes = base.size.transactions * (usual + 700);
        let requests = (bytes / (payload + 700) / task.size.per_request).max(20);
        task.size.transactions = requests * task.size.per_request;
        points.push(point(&federation, payload, task).await?);
    }
    ended(federation).await?;
    Ok((row, points))
}

async fn connections(suite: &mut Suite, cairn: &Path) -> anyhow::Result<(Row, Vec<Point>)> {
    let row = (Workload::Transfers, 1);
    let kinds = suite.plan.kinds.clone();
    let federation = suite.start(cairn, &kinds).await?;
    let base = sized(suite, &federation, row).await?;
    let mut points = Vec::new();
    for connections in CONNECTIONS {
        if !suite.has_time(&format!("{connections} connections")) {
            break;
        }
        let mut task = Task { connections, ..base };
        // With few connections, few transactions are committed at a time: a full window would take
        // minutes.
        let usual = base.connections.max(connections);
        task.size.transactions = (base.size.transactions * connections / usual).max(100);
        points.push(point(&federation, connections, task).await?);
    }
    ended(federation).await?;
    Ok((row, points))
}

/// One validator, whose ledger grows tenfold from one point to the next.
async fn ledger(suite: &mut Suite, cairn: &Path) -> anyhow::Result<(Row, Vec<Point>)> {
    let row = (Workload::Transfers, BATCH);
    let kinds = Kinds { validators: 1, ..suite.plan.kinds.clone() };
    let federation = suite.start(cairn, &kinds).await?;
    let task = sized(suite, &federation, row).await?;
    let mut points = Vec::new();
    let mut filled = 0;
    let mut size = LEDGER;
    'growing: while size <= suite.plan.grow_ledger {
        while filled < size {
            if !suite.has_time(&format!("a ledger of {size} transactions")) {
                break 'growing;
            }
            let more = (size - filled).min(FILLED_AT_ONCE);
            fill(&federation.addresses(), corpus::creates(&Label::next(), more, 64), BATCH).await?;
            filled += more;
            say(&format!("  {filled} transactions"));
        }
        points.push(point(&federation, size, task).await?);
        size *= 10;
    }
    ended(federation).await?;
    Ok((row, points))
}

/// A small ledger before and after the large one, which takes minutes to fill.
async fn outputs(suite: &mut Suite, cairn: &Path) -> anyhow::Result<(Row, Vec<Point>)> {
    let row = (Workload::Transfers, BATCH);
    let kinds = suite.plan.kinds.clone();
    // As many TRANSFERs as the small ledger has outputs. A repeated window would add outputs.
    let size = suite.plan.size(OUTPUTS, BATCH);
    if size.live_outputs <= OUTPUTS {
        bail!("--grow outputs needs more than {OUTPUTS} --live-outputs");
    }
    let mut task = Task { size, again: 0, ..suite.task(row, 0.0, Offered::Most) };
    let mut points = Vec::new();
    for outputs in [OUTPUTS, size.live_outputs, OUTPUTS] {
        let federation = suite.start(cairn, &kinds).await?;
        task.size.live_outputs = outputs;
        points.push(point(&federation, outputs, task).await?);
        ended(federation).await?;
    }
    Ok((row, points))
}

/// Commits transactions, so many in a request.
pub(crate) async fn fill(
    addresses: &[String],
    made: Vec<Signed>,
    per_request: usize,
) -> anyhow::Result<()> {
    let requests = Arc::new(workload::good_requests(made, per_request));
    let seen = load::run(addresses, FILLING, requests, Schedule::Closed).await?;
    match seen.first_wrong {
        Some(wrong) => bail!("the ledger could not be filled: {wrong}"),
        None => Ok(()),
    }
}

async fn point(federation: &Federation, at: usize, task: Task) -> anyhow::Result<Point> {
    let window = window::measure(federation, task, &mut Sample::default()).await?;
    let resident = federation.resident_mib();
    let validators = resident.len().max(1) as f64;
    let Window { rate, latency, r1, validators_us, disturbed, .. } = window;
    Ok(Point {
        at,
        rate,
        rate_times_validators: rate * validators,
        p99_ms: latency.p99_ms,
        r1,
        validators_us,
        resident_mib: resident.iter().sum::<f64>() / validators,
        disturbed,
    })
}

/// Stops a federation and removes its data.
async fn ended(mut federation: Federation) -> anyhow::Result<()> {
    federation.stop().await?;
    let (home, _) = federation.home();
    Ok(std::fs::remove_dir_all(home)?)
}

/// Determines the size of a row's windows by a first, short one.
async fn sized(suite: &Suite, federation: &Federation, row: Row) -> anyhow::Result<Task> {
    let first = suite.first_look(federation, row, &mut Sample::default()).await?;
    Ok(suite.task(row, first.rate, Offered::Most))
}
