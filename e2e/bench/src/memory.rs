//! The resident memory of validators while their ledger grows.

use std::{path::Path, time::Duration};

use anyhow::Context;
use serde::Serialize;

use crate::{
    corpus::{self, Label},
    federation::Federation,
    flags::{Flags, Output, Plan},
    growth::fill,
    suite::Suite,
    usage::status_kib,
    window::settled,
};

/// The idle time before a measurement, in which a validator returns free pages.
const REST: Duration = Duration::from_secs(6);

/// How many outputs are signed and held in memory at a time.
const SIGNED_AT_ONCE: usize = 100_000;

/// The greatest figures among the validators.
#[derive(Serialize)]
struct Memory {
    transactions: usize,
    resident_mib: u64,
    /// Without mapped files, which are the program and the search index.
    anonymous_mib: u64,
    /// The most that was resident since the start.
    peak_mib: u64,
}

/// Fills a ledger as fast as it commits, and prints the memory at each size of `--memory`.
pub(crate) async fn measure(flags: &Flags, plan: Plan, data: &Path) -> anyhow::Result<()> {
    let per_request = plan.per_request.iter().copied().max().context("--per-request is empty")?;
    let kinds = plan.kinds.clone();
    let payload = plan.size(0, per_request).payload;
    let mut suite = Suite::new(plan, data.to_owned(), flags.base_port);
    let federation = suite.start(&flags.cairn, &kinds).await?;
    let mut sizes = flags.memory.clone();
    let mut committed = 0;
    sizes.sort_unstable();
    let each = usize::from(flags.outputs_each);
    let mut rows = vec![Memory::of(&federation, 0)?];
    for size in sizes {
        while committed < size {
            let label = Label::next();
            let count = (SIGNED_AT_ONCE / each).min(size - committed);
            let made = match each {
                1 => corpus::creates(&label, count, payload),
                _ => corpus::outputs(&label, count * each, each),
            };
            committed += made.len();
            fill(&federation.addresses(), made, per_request).await?;
        }
        settled(&federation.addresses(), &federation.processes()).await?;
        tokio::time::sleep(REST).await;
        rows.push(Memory::of(&federation, size)?);
    }
    if flags.output == Output::Json {
        println!("{}", serde_json::json!({ "memory": rows, "outputs_each": each }));
    } else {
        println!("transactions  resident  anonymous  peak  (MiB, the largest validator)");
        for Memory { transactions, resident_mib, anonymous_mib, peak_mib } in rows {
            println!("{transactions:>12}{resident_mib:>10}{anonymous_mib:>11}{peak_mib:>6}");
        }
    }
    federation.remove().await
}

impl Memory {
    fn of(federation: &Federation, transactions: usize) -> anyhow::Result<Self> {
        let greatest = |field| {
            let mut all = federation.processes().into_iter().map(|it| status_kib(it, field));
            let kib = all.try_fold(0, |most: u64, kib| Some(most.max(kib?)));
            kib.map(|kib| kib.div_ceil(1024)).context("a validator has ended")
        };
        Ok(Self {
            transactions,
            resident_mib: greatest("VmRSS:")?,
            anonymous_mib: greatest("RssAnon:")?,
            peak_mib: greatest("VmHWM:")?,
        })
    }
}
