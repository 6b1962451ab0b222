//! Windows of a given number of transactions, with all the work that they cause: the raw data of `aims.sh`.
//!
//! Each window has a new federation, so all windows of a row send the same transactions. A window ends with a
//! clean stop, because only that makes a validator write the last rows of its query index.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::ensure;
use cairn_ledger::ids::TransactionId;
use serde::Serialize;
use serde_json::json;

use crate::{
    check::{self, Checked, Sample},
    clock::now,
    disk,
    faults::metric,
    federation::Federation,
    flags::{Flags, Plan},
    http::Connection,
    latency::Percentiles,
    load::{self, Measured, Schedule},
    machine::Machine,
    payments,
    probe::Probe,
    progress::say,
    suite::Row,
    usage::{Meter, Usage},
    window::{self, PREPARING, caught_up},
    workload::{self, Request, Script, Workload},
    yardstick,
};

/// How often the counters of validators are read while they stop.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// One window. Times and bytes are those of one transaction at one validator.
#[derive(Serialize)]
struct WholeWindow {
    /// Committed transactions a second, until the last answer.
    answered_rate: f64,
    /// The same with the work after the last answer, as if that had used all cores.
    rate: f64,
    r1: f64,
    latency: Percentiles,
    processor_us: f64,
    /// The part of `processor_us` after the last answer.
    behind_us: f64,
    /// For each name, its busiest thread.
    threads_us: BTreeMap<String, f64>,
    /// The growth of each entry in the data directory of the first validator.
    kept_bytes: BTreeMap<String, f64>,
    sent_bytes: f64,
    written_bytes: f64,
    disturbed: Vec<&'static str>,
}

/// What is measured after the window, at validators that have started again.
#[derive(Default, Serialize)]
struct Afterwards {
    /// The mean time of a read by id and of a receipt, in microseconds: at the first request, then at the second.
    reads_us: Vec<[f64; 2]>,
    checked: Option<Checked>,
}

/// The windows of one workload and size of requests.
struct Series<'a> {
    flags: &'a Flags,
    plan: &'a Plan,
    home: PathBuf,
    row: Row,
    prepare: Arc<Vec<Request>>,
    measured: Arc<Vec<Request>>,
    sample: Sample,
}

/// Measures each row for both programs in turn. Prints one line of JSON for the machine, and one for each window.
pub(crate) async fn measure(
    flags: &Flags,
    plan: &Plan,
    data: &Path,
    transactions: usize,
) -> anyhow::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    println!("{}", json!({ "machine": Machine::here(data)?, "arguments": arguments }));
    for row in plan.rows() {
        let Script { prepare, measured, committed, refused } =
            workload::script(row.0, plan.size(transactions, row.1));
        let expected = prepare.iter().chain(&measured).flat_map(|request| &request.expected);
        let answered = expected.filter(|it| **it == workload::Expected::Committed).count();
        let series = Series {
            flags,
            plan,
            home: data.join("federation"),
            row,
            prepare: Arc::new(prepare),
            measured: Arc::new(measured),
            sample: Sample { committed, refused, answered, undecided: 0 },
        };
        series.rounds().await?;
    }
    Ok(())
}

impl Series<'_> {
    async fn rounds(&self) -> anyhow::Result<()> {
        let Flags { cairn, against, rounds, .. } = self.flags;
        let (workload, per_request) = self.row;
        let loads = self.plan.loads.iter().filter(|_| self.plan.has_loads(self.row));
        let loads: Vec<Option<f64>> = [None].into_iter().chain(loads.copied().map(Some)).collect();
        // Requests a second of the first closed loop, so that both programs get the same loads.
        let mut most = 0.0;
        for round in 1..=*rounds {
            let mut programs = vec![("program", cairn)];
            programs.extend(against.iter().map(|other| ("against", other)));
            if round % 2 == 1 {
                programs.reverse();
            }
            for (role, program) in programs {
                for offered in &loads {
                    say(&format!("{workload}, {per_request} a request, round {round}: {role}"));
                    let schedule = offered.map_or(Schedule::Closed, |it| Schedule::Open(it * most));
                    let window = self.undisturbed(program, schedule).await?;
                    if most == 0.0 {
                        most = window.answered_rate / per_request as f64;
                    }
                    let afterwards = if role == "program" && offered.is_none() {
                        self.afterwards(round == 1).await?
                    } else {
                        Afterwards::default()
                    };
                    let line = json!({
                        "workload": workload.to_string(), "per_request": per_request, "offered": offered,
                        "round": round, "role": role, "window": window, "afterwards": afterwards,
                    });
                    println!("{line}");
                }
            }
        }
        Ok(())
    }

    /// Measures again while the window is disturbed, as often as `--again` allows.
    async fn undisturbed(&self, program: &Path, schedule: Schedule) -> anyhow::Result<WholeWindow> {
        let mut left = self.plan.again;
        loop {
            let window = self.window(program, schedule).await?;
            let WholeWindow { rate, processor_us, disturbed, .. } = &window;
            say(&format!("  {rate:.0} /s, {processor_us:.1} µs. {}", disturbed.join("; ")));
            if window.disturbed.is_empty() || left == 0 {
                return Ok(window);
            }
            left -= 1;
        }
    }

    async fn window(&self, program: &Path, schedule: Schedule) -> anyhow::Result<WholeWindow> {
        if self.home.exists() {
            std::fs::remove_dir_all(&self.home)?;
        }
        let mut federation = self.start(program).await?;
        let processes = federation.processes();
        let data = federation.directory(0).join("data");
        let with_accounts = self.row.0 == Workload::Payments;
        send(&federation, PREPARING, &self.prepare, Schedule::Closed).await?;
        caught_up(&federation, with_accounts).await?;
        let kept_before = disk::parts(&data, disk::kept);
        let before = yardstick::signatures_per_second();

        let sent_before = sent_bytes(&federation).await?;
        let mut meter = Meter::start(&processes);
        let probe = Probe::start();
        let usage = Usage::now(&processes);
        let addresses = federation.addresses();
        let connections = self.plan.connections(self.row.0, self.row.1);
        let seen = tokio::select! {
            seen = send(&federation, connections, &self.measured, schedule) => seen?,
            error = payments::keep_reading(&addresses), if with_accounts => return Err(error),
        };
        let shares = Usage::now(&processes).since(&usage);
        let stolen = probe.end();
        caught_up(&federation, with_accounts).await?;
        let sent = sent_bytes(&federation).await?.saturating_sub(sent_before);
        stop(&mut federation, &mut meter).await?;
        let after = yardstick::signatures_per_second();

        let committed = seen.committed as f64;
        let validators = processes.len() as f64;
        let each = |of_all: f64| of_all / validators / committed;
        let behind_s = (meter.seconds() - shares.validators_s).max(0.0);
        let cores = std::thread::available_parallelism()?.get() as f64;
        let rate = committed / (seen.took.as_secs_f64() + behind_s / cores);
        let growth = |(name, bytes): (String, u64)| {
            let earlier = kept_before.get(&name).copied().unwrap_or(0);
            (name, (bytes as f64 - earlier as f64) / committed)
        };
        let threads = meter.busiest_threads().into_iter();
        Ok(WholeWindow {
            answered_rate: seen.rate(),
            rate,
            r1: rate * validators * self.row.0.signatures() as f64 / f64::midpoint(before, after),
            latency: seen.latencies.percentiles(),
            processor_us: each(meter.seconds() * 1e6),
            behind_us: each(behind_s * 1e6),
            threads_us: threads.map(|(name, used)| (name, used * 1e6 / committed)).collect(),
            kept_bytes: disk::parts(&data, disk::kept).into_iter().map(growth).collect(),
            sent_bytes: each(sent as f64),
            written_bytes: each(meter.written_bytes() as f64),
            disturbed: window::disturbed(&stolen, &shares, (before, after)),
        })
    }

    /// Times reads in a ledger of batched TRANSFERs, and checks the ledger if that is asked for.
    async fn afterwards(&self, with_check: bool) -> anyhow::Result<Afterwards> {
        let with_reads = self.row.0 == Workload::Transfers && self.row.1 > 1;
        let mut afterwards = Afterwards::default();
        // A TiKV that `cairn dev` has started ends with it, and an export needs the store.
        let is_store_gone = self.plan.kinds.store == "tikv" && self.plan.kinds.pd.is_none();
        if is_store_gone || !(with_reads || with_check) {
            return Ok(afterwards);
        }
        let mut federation = self.start(&self.flags.cairn).await?;
        if with_reads {
            caught_up(&federation, false).await?;
            let mut connection = Connection::open(&federation.addresses()[0]).await?;
            for _ in 0..2 {
                let by_id = read_us(&mut connection, &self.sample.committed, "").await?;
                let receipt = read_us(&mut connection, &self.sample.committed, "/receipt").await?;
                afterwards.reads_us.push([by_id, receipt]);
            }
        }
        if with_check {
            let checked = check::check(federation, &self.plan.kinds, &self.sample).await?;
            afterwards.checked = Some(checked);
        } else {
            federation.stop().await?;
        }
        Ok(afterwards)
    }

    async fn start(&self, program: &Path) -> anyhow::Result<Federation> {
        Federation::start(program, &self.home, self.flags.base_port, &self.plan.kinds).await
    }
}

async fn send(
    federation: &Federation,
    connections: usize,
    requests: &Arc<Vec<Request>>,
    schedule: Schedule,
) -> anyhow::Result<Measured> {
    let seen =
        load::run(&federation.addresses(), connections, Arc::clone(requests), schedule).await?;
    ensure!(seen.wrong == 0, "an unexpected result: {}", seen.first_wrong.unwrap_or_default());
    Ok(seen)
}

/// The bytes that all validators have sent to each other.
async fn sent_bytes(federation: &Federation) -> anyhow::Result<usize> {
    let mut sum = 0;
    for admin in federation.admin_addresses() {
        sum += metric(&admin, "cairn_mesh_sent_bytes_total").await?;
    }
    Ok(sum)
}

/// Stops the validators, and reads their counters until they have ended.
async fn stop(federation: &mut Federation, meter: &mut Meter) -> anyhow::Result<()> {
    let mut stopped = std::pin::pin!(federation.stop());
    loop {
        meter.update();
        if let Ok(result) = tokio::time::timeout(LOOK_EVERY, &mut stopped).await {
            return result;
        }
    }
}

/// The mean time of a read below the path of each transaction, in microseconds.
async fn read_us(
    connection: &mut Connection,
    ids: &[TransactionId],
    suffix: &str,
) -> anyhow::Result<f64> {
    let start = now();
    for id in ids {
        let path = format!("/api/v2/transactions/{id}{suffix}");
        let answer = connection.get(&path).await?;
        ensure!(answer.status == 200, "{path}: {}", String::from_utf8_lossy(&answer.body));
    }
    Ok(start.elapsed().as_secs_f64() * 1e6 / ids.len() as f64)
}
