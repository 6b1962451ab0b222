//! What a start, a transfer of an old output and a snapshot cost on generated ledgers of several sizes, with a cold page
//! cache.
//!
//! Reads are the requests to the block device that has the ledger, so other programs must not use that device. Each
//! window has a new process, whose cache has no outputs.

mod generator;
mod ledger;
mod node;

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context, bail};
use cairn_store::{SnapshotPart, Store, StoreReader, snapshot_parts};
use serde::Serialize;
use serde_json::json;

use self::{
    ledger::Ledger,
    node::{Node, Program},
};
use crate::{
    clock::now,
    corpus,
    flags::{Flags, Output, Plan},
    latency::median,
    load::{self, Schedule},
    progress::say,
    usage::{DeviceReads, status_kib},
    workload::{Workload, good_requests},
};

/// The transfers of a window without `--transactions`.
const TRANSFERS: usize = 4000;
/// A node that is idle for so long has done the work that follows a start or a window.
const QUIET: Duration = Duration::from_millis(200);
/// The same for its first start on a ledger, if it does not log [`PREPARED`].
const QUIET_AT_FIRST: Duration = Duration::from_secs(3);
const PREPARED: &str = "the summaries of the index are complete";
const MIB: f64 = 1024.0 * 1024.0;

/// One start of a program, and its transfers.
#[derive(Serialize)]
struct ColdWindow {
    transactions: usize,
    /// The flag that names the program.
    program: &'static str,
    start_mib: f64,
    reads_per_transfer: f64,
    kib_per_transfer: f64,
    rate: f64,
    resident_mib: f64,
    anonymous_mib: f64,
}

pub(crate) async fn measure(flags: &Flags, plan: &Plan, data: &Path) -> anyhow::Result<()> {
    let parent = flags.keep_ledgers.as_deref().unwrap_or(data);
    let open = |size: &u64| Ledger::open(parent, *size as usize);
    let open_all = || flags.large_ledger.iter().map(open).collect::<anyhow::Result<Vec<_>>>();
    let ledgers = tokio::task::block_in_place(open_all)?;
    if let Some(seconds) = flags.snapshot_seconds {
        let read = |ledger| read_snapshot(ledger, Duration::from_secs(seconds));
        return tokio::task::block_in_place(|| ledgers.iter().try_for_each(read));
    }
    let mut programs = vec![("cairn", Program { path: &flags.cairn, settings: &flags.setting })];
    for ledger in &ledgers {
        prepare(&programs[0].1, ledger, flags.base_port).await?;
    }
    programs.extend(flags.against.iter().map(|path| ("against", Program { path, settings: &[] })));
    let mut windows = Vec::new();
    for _ in 0..flags.rounds {
        for ledger in &ledgers {
            for (name, program) in &programs {
                let window = measure_window(flags, plan, ledger, name, program).await?;
                say(&serde_json::to_string(&window)?);
                windows.push(window);
            }
        }
        programs.reverse();
    }
    match flags.output {
        Output::Json => println!("{}", json!({ "windows": windows })),
        Output::Table => print_medians(windows),
    }
    Ok(())
}

/// Lets a program do the work that it does only once on a ledger.
async fn prepare(program: &Program<'_>, ledger: &Ledger, base_port: u16) -> anyhow::Result<()> {
    let mut node = Node::start(program, ledger, base_port).await?;
    node.settle(QUIET).await?;
    if !node.has_logged(PREPARED) {
        node.settle(QUIET_AT_FIRST).await?;
    }
    let verb = if node.has_logged(PREPARED) { "has" } else { "has not" };
    say(&format!("{}: the idle node {verb} logged {PREPARED:?}", ledger.directory.display()));
    node.stop().await
}

async fn measure_window(
    flags: &Flags,
    plan: &Plan,
    ledger: &Ledger,
    name: &'static str,
    program: &Program<'_>,
) -> anyhow::Result<ColdWindow> {
    let count = flags.transactions.map_or(TRANSFERS, |count| count as usize);
    let per_request = plan.per_request.iter().copied().max().context("--per-request is empty")?;
    let holdings = ledger.take_outputs(count)?;
    let sign = |index: usize| holdings[index].spend_only("", 0);
    let transfers = corpus::on_all_cores("signing TRANSFERs", count, sign);
    let requests = Arc::new(good_requests(transfers, per_request));

    ledger.evict();
    let before = DeviceReads::now(&ledger.directory)?;
    let mut node = Node::start(program, ledger, flags.base_port).await?;
    let start = DeviceReads::now(&ledger.directory)?.since(&before);
    node.settle(QUIET).await?;

    ledger.evict();
    let before = DeviceReads::now(&ledger.directory)?;
    let connections = plan.connections(Workload::Transfers, per_request);
    let sent =
        load::run(std::slice::from_ref(&node.api), connections, requests, Schedule::Closed).await?;
    if let Some(wrong) = &sent.first_wrong {
        bail!("a transfer of an old output was not committed: {wrong}");
    }
    node.settle(QUIET).await?;
    let reads = DeviceReads::now(&ledger.directory)?.since(&before);
    let memory_mib = |field| status_kib(node.process, field).map(|kib| kib as f64 / 1024.0);
    let window = ColdWindow {
        transactions: ledger.transactions,
        program: name,
        start_mib: start.bytes as f64 / MIB,
        reads_per_transfer: reads.requests as f64 / count as f64,
        kib_per_transfer: reads.bytes as f64 / 1024.0 / count as f64,
        rate: sent.rate(),
        resident_mib: memory_mib("VmRSS:").context("the validator has ended")?,
        anonymous_mib: memory_mib("RssAnon:").context("the validator has ended")?,
    };
    node.stop().await?;
    Ok(window)
}

fn print_medians(mut windows: Vec<ColdWindow>) {
    let row_of = |window: &ColdWindow| (window.program, window.transactions);
    windows.sort_by_key(row_of);
    println!(
        "program  transactions  reads    KiB  a second  ÷ smallest  start MiB  resident  anonymous"
    );
    for program in windows.chunk_by(|one, other| one.program == other.program) {
        let mut smallest_rate = None;
        for row in program.chunk_by(|one, other| row_of(one) == row_of(other)) {
            let of = |figure: fn(&ColdWindow) -> f64| {
                median(&Vec::from_iter(row.iter().map(figure))).unwrap_or(f64::NAN)
            };
            let rate = of(|window| window.rate);
            println!(
                "{:8}{:13}{:7.2}{:7.1}{rate:10.0}{:12.2}{:11.1}{:10.0}{:11.0}",
                row[0].program,
                row[0].transactions,
                of(|window| window.reads_per_transfer),
                of(|window| window.kib_per_transfer),
                rate / *smallest_rate.get_or_insert(rate),
                of(|window| window.start_mib),
                of(|window| window.resident_mib),
                of(|window| window.anonymous_mib),
            );
        }
    }
}

/// Reads the chunks of a snapshot in order, each with a cold page cache, until the time is over. It uses the store that
/// this program is built with, because only a second member could ask a node for them.
fn read_snapshot(ledger: &Ledger, time: Duration) -> anyhow::Result<()> {
    let store = generator::open_store(&ledger.data())?;
    ledger.evict();
    let before = DeviceReads::now(&ledger.directory)?;
    let start = now();
    let mut bytes = 0;
    let mut partitions = 0;
    for part in snapshot_parts(&store, store.tip().height) {
        match part? {
            SnapshotPart::Chunk(chunk) => {
                bytes += chunk.len();
                ledger.evict();
            }
            SnapshotPart::Kept => unreachable!("only a joining node has kept parts"),
            SnapshotPart::EndOfPartition => {
                partitions += 1;
                if start.elapsed() > time {
                    break;
                }
            }
        }
    }
    let reads = DeviceReads::now(&ledger.directory)?.since(&before);
    let row = json!({
        "transactions": ledger.transactions,
        "partitions_of_256": partitions,
        "seconds": start.elapsed().as_secs_f64(),
        "snapshot_bytes": bytes,
        "reads": reads.requests,
        "read_bytes": reads.bytes,
        "reads_per_256_kib": reads.requests as f64 / (bytes as f64 / MIB * 4.0),
    });
    println!("{row}");
    store.stop();
    Ok(())
}
