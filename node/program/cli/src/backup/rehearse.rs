//! `cairn backup rehearse`: proves that a backup restores, and measures how long that takes.

use std::path::PathBuf;

use cairn_base::{clock::Stopwatch, exit::Failure};
use clap::Args;
use serde_json::json;

use super::{ResultFile, source::Source};
use crate::{
    archive::{Terminal, failure},
    console::{interrupt::Interrupt, print::Printed},
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    source: Source,
    /// A directory with enough space for the ledger, on the same kind of disk as the validators use
    #[arg(long, value_name = "DIR")]
    scratch: PathBuf,
    #[command(flatten)]
    report: ResultFile,
}

pub(super) fn run(Arguments { source, scratch, report }: &Arguments) -> Result<Printed, Failure> {
    let watch = Stopwatch::start();
    let backup = source.open()?;
    let mut blocks = source.blocks(&backup)?;
    let terminal = Terminal::reading("rehearsing", Interrupt::listen()?);
    let audit = blocks.rehearse(scratch, &terminal).map_err(failure)?;
    let tip = audit.tip();
    let seconds = watch.seconds();
    report.write_json(&json!({
        "chain_id": backup.manifest().chain_id, "height": tip.height.0, "seconds": seconds,
        "time_ms": (tip.height.0 > 0).then_some(tip.time_ms), "committed": audit.totals().committed,
    }))?;
    Ok(source.summary("rehearsed", &blocks, &audit, seconds))
}
