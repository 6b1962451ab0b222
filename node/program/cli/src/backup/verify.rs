//! `cairn backup verify`: verifies a whole backup, or its new files and a share of the old ones.

use cairn_api_types::time::period_ms;
use cairn_archive::backup::{self, Backup, Checked, Manifest};
use cairn_base::{
    clock::{Stopwatch, unix_ms},
    exit::Failure,
};
use clap::Args;
use serde_json::json;

use super::{ResultFile, source::Source};
use crate::{
    archive::{Scratch, Terminal, failure},
    console::print::Printed,
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    #[command(flatten)]
    source: Source,
    /// Read only the new files and a share of the old ones, and execute no block
    #[arg(long, conflicts_with_all = ["to_height", "to_time"])]
    incremental: bool,
    /// Like --incremental, but verify everything at least this often, such as 7d
    #[arg(long, env = "CAIRN_VERIFY_FULL_EVERY", value_name = "DURATION", value_parser = period_ms, conflicts_with_all = ["to_height", "to_time"])]
    full_every: Option<u64>,
    #[command(flatten)]
    scratch: Scratch,
    #[command(flatten)]
    report: ResultFile,
}

pub(super) fn run(arguments: &Arguments) -> Result<Printed, Failure> {
    let Arguments { source, incremental, full_every, scratch, report } = arguments;
    let is_incremental = *incremental || full_every.is_some();
    let backup = source.open()?;
    let watch = Stopwatch::start();
    let began_ms = unix_ms();
    let trusted = source.trusted(&backup)?;
    if is_incremental {
        let checked =
            backup.verify_incrementally(&trusted, began_ms, *full_every, &Terminal::checking());
        if let Some(checked) = checked.map_err(failure)? {
            record(&backup, report, || checked.record())?;
            return Ok(summary(&backup, &checked));
        }
    }
    let mut blocks = source.trusted_blocks(&backup, trusted)?;
    blocks.scratch.clone_from(&scratch.parent);
    let verified = blocks.verify(&Terminal::verifying()).map_err(failure)?;
    let printed = source.summary("verified", &blocks, verified.audit(), watch.seconds());
    record(&backup, report, || {
        if is_incremental { verified.record_as_base(began_ms) } else { verified.record() }
    })?;
    Ok(printed)
}

/// Records a verification in the backup, and in the file for its result.
fn record(
    backup: &Backup,
    file: &ResultFile,
    in_backup: impl Fn() -> Manifest,
) -> Result<(), Failure> {
    let mut manifest = in_backup();
    if file.result.is_none() {
        return Ok(());
    }
    // A missing file may have been replaced since.
    if !backup::mark_visible(backup.place(), &mut manifest).map_err(failure)?.is_empty() {
        manifest = in_backup();
        backup::mark_visible(backup.place(), &mut manifest).map_err(failure)?;
    }
    file.write(&manifest, backup.place())
}

fn summary(backup: &Backup, checked: &Checked<'_>) -> Printed {
    let Checked { new_blocks, old_blocks, .. } = *checked;
    let Manifest { federation, chain_id, verified, .. } = backup.manifest();
    let read = format!("{new_blocks} new and {old_blocks} old blocks of {federation}");
    let fields = [
        ("checked", format!("{read}, every certificate, hash and mark")),
        ("last block", checked.height().to_string()),
        ("verified", format!("every signature and rule up to block {verified}, by an earlier run")),
    ];
    let json = json!({
        "blocks": checked.height(), "new_blocks": new_blocks, "old_blocks": old_blocks,
        "verified": verified, "chain_id": chain_id, "incremental": true,
    });
    Printed::fields(&fields, json)
}
