//! `cairn-bench` measures how many transactions a second a federation on this machine commits, and
//! with which latency. It starts real validators with durable writes and full signature checks, and
//! signs all transactions before it starts to measure. Afterwards it reads transactions back from
//! other validators, kills and restarts all of them, exports the ledger from each, and verifies it
//! from the first block to the last.
//!
//! Read next: `suite` (all measurements of one federation), `window` (one measurement), `workload`
//! (what is sent), `probe` (whether a measurement was disturbed), `links` (bad links and members),
//! `aims` (windows with all the work that they cause), `library` (payments as an application makes them).

use std::{path::Path, process::ExitCode, time::Duration};

use anyhow::{Context, bail};
use clap::{CommandFactory as _, Parser as _, error::ErrorKind};

mod aims;
mod certifier;
mod check;
mod clock;
mod corpus;
mod disk;
mod erasing;
mod faults;
mod federation;
mod flags;
mod growth;
mod http;
mod interrupt;
mod joining;
mod large_ledger;
mod latency;
mod library;
mod links;
mod load;
mod machine;
mod memory;
mod observers;
mod pairing;
mod payments;
mod peers;
mod plot;
mod probe;
mod progress;
mod pruning;
mod report;
mod restoring;
mod sending;
mod shards;
mod suite;
mod usage;
mod verdict;
mod window;
mod workload;
mod yardstick;

use flags::{Flags, Output, Plan};
use machine::Machine;
use report::Report;
use suite::Suite;

/// The longest time that measuring other systems may take.
const PEERS_TIME: Duration = Duration::from_secs(8 * 60);

fn main() -> ExitCode {
    let flags = Flags::parse();
    let plan = match flags.plan() {
        Ok(plan) => plan,
        Err(wrong) => Flags::command().error(ErrorKind::ValueValidation, wrong).exit(),
    };
    match start(&flags, plan) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("cairn-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn start(flags: &Flags, plan: Plan) -> anyhow::Result<()> {
    for program in std::iter::once(&flags.cairn).chain(&flags.against) {
        if !program.is_file() {
            bail!("there is no program {}: `make bench` builds it", program.display());
        }
    }
    corpus::set_signers(flags.signers);
    let data = flags.data.clone().unwrap_or_else(|| {
        std::env::temp_dir().join(format!("cairn-bench-{}", std::process::id()))
    });
    if data.exists() {
        bail!("{} exists; the benchmark needs a new directory", data.display());
    }
    std::fs::create_dir_all(&data).with_context(|| format!("making {}", data.display()))?;
    // A single thread sends the load, because it shares the cores with the validators that it
    // measures.
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let result = runtime.block_on(async {
        interrupt::watch(data.clone())?;
        if !flags.send.is_empty() {
            return sending::send(&plan, &flags.send, flags.transactions).await.map(|()| None);
        }
        if let Some(count) = flags.observers {
            return observers::measure(flags, &plan, &data, count).await.map(|()| None);
        }
        if let Some(age) = flags.library {
            return library::measure(flags, &plan, &data, age).await.map(|()| None);
        }
        if let Some(ledger) = flags.erase {
            return erasing::measure(flags, &plan, &data, ledger).await.map(|()| None);
        }
        if let Some(transfers) = flags.prune {
            let measured = match flags.against.as_deref() {
                Some(other) => {
                    pruning::measure_against(flags, &plan, &data, (transfers, other)).await
                }
                None => pruning::measure(flags, &plan, &data, transfers).await,
            };
            return measured.map(|()| None);
        }
        if !flags.large_ledger.is_empty() {
            return large_ledger::measure(flags, &plan, &data).await.map(|()| None);
        }
        if let Some(transactions) = flags.transactions {
            return aims::measure(flags, &plan, &data, transactions as usize).await.map(|()| None);
        }
        if !flags.shards.is_empty() {
            return shards::measure(flags, &plan, &data).await.map(|()| None);
        }
        if let Some(transactions) = flags.restore {
            let measure = || restoring::measure(flags, &plan, &data, transactions);
            return tokio::task::block_in_place(measure).map(|()| None);
        }
        if !flags.memory.is_empty() {
            return memory::measure(flags, plan, &data).await.map(|()| None);
        }
        match flags.join {
            Some(outputs) => joining::measure(flags, plan, &data, outputs).await.map(|()| None),
            None => bench(flags, plan, &data).await.map(Some),
        }
    });
    std::fs::remove_dir_all(&data).with_context(|| format!("removing {}", data.display()))?;
    let Some(report) = result? else { return Ok(()) };
    if let Some(folder) = &flags.report {
        report.write(folder)?;
    }
    match flags.output {
        Output::Table => print!("{}", report.table()),
        Output::Json => println!("{}", report.json()?),
    }
    Ok(())
}

async fn bench(flags: &Flags, plan: Plan, data: &Path) -> anyhow::Result<Report> {
    let start = clock::now();
    let mut report = Report {
        machine: Machine::here(data)?,
        arguments: std::env::args().skip(1).collect(),
        yardstick: yardstick::signatures_per_second(),
        runs: Vec::new(),
        compared: Vec::new(),
        curves: Vec::new(),
        peers: Vec::new(),
        links: None,
        left_out: Vec::new(),
        seconds: 0.0,
    };
    let grow = plan.grow.clone();
    let with_peers = plan.peers;
    let rows = plan.rows();
    let mut suite = Suite::new(plan, data.to_owned(), flags.base_port);
    if !suite.plan.links.is_empty() {
        report.links = Some(links::measure(&mut suite, &flags.cairn).await?);
    } else if let Some(against) = &flags.against {
        (report.runs, report.compared) = pairing::measure(&mut suite, flags, against).await?;
    } else if !rows.is_empty() {
        report.runs.push(suite.run(&flags.cairn, &rows).await?);
    }
    for one in grow {
        report.curves.push(growth::measure(&mut suite, &flags.cairn, one).await?);
    }
    if with_peers && suite.has_time("peers") {
        // A failure here does not discard what was measured before.
        match peers::measure(PEERS_TIME).await {
            Ok(peers) => report.peers = peers,
            Err(error) => suite.left_out.push(format!("peers ({error:#})")),
        }
    }
    report.left_out = suite.left_out;
    report.seconds = start.elapsed().as_secs_f64();
    Ok(report)
}
