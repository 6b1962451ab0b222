//! `cairn backup restore`: makes a data directory from a backup.

use std::path::Path;

use cairn_archive::{
    backup::{GENESIS, blocks_at},
    ledger::Destination,
};
use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
};
use serde_json::json;

use super::{abandoned, source::Source};
use crate::{
    archive::{Terminal, failure, read_trusted},
    console::{interrupt::Interrupt, print::Printed},
};

pub(super) fn run(source: &Source, to: &dyn Destination) -> Result<Printed, Failure> {
    let watch = Stopwatch::start();
    let backup = source.open()?;
    let mut blocks = source.blocks(&backup)?;
    let terminal = Terminal::reading("restoring", Interrupt::listen()?);
    // First, so that an interruption leaves no directory without this list.
    let abandoned = blocks.abandoned(&terminal).map_err(failure)?;
    let audit = blocks.restore(to, &terminal).map_err(failure)?;
    let mut printed = source.summary("restored", &blocks, &audit, watch.seconds());
    let later = blocks_at(source.place().to_owned(), blocks.trusted().genesis());
    let upgrade = abandoned::upgrade(&abandoned, audit.federation(), &later);
    abandoned::add(&abandoned, upgrade, &mut printed);
    Ok(printed)
}

/// Accepts a directory that was restored before, unless it is of another chain.
pub(super) fn keep(source: &Source, data: &Path) -> Result<Printed, Failure> {
    let own = read_trusted(&data.join(GENESIS))?.genesis().chain().to_string();
    let shown = data.display();
    let compare = |whose: &str, chain: &str| {
        if chain.eq_ignore_ascii_case(&own) {
            return Ok(());
        }
        let why = format!("{shown} is of chain {own}, and {whose} is {chain}");
        Err(Failure::new(ExitCode::DataDirectory, why)
            .advise("use an empty directory, or a new one"))
    };
    if let Some(chain) = source.trusted_chain()? {
        compare("the trusted chain", &chain)?;
    }
    match source.open() {
        Ok(backup) => compare("the backup's chain", &backup.manifest().chain_id)?,
        // A restored validator must start without its backup.
        Err(failure) => note!("{shown} was not compared with the backup: {failure}"),
    }
    Ok(kept(data, "restored", "was restored before"))
}

/// The result for a directory that is left as it is. `reason` is for programs.
pub(super) fn kept(data: &Path, reason: &str, why: &str) -> Printed {
    Printed::fields(
        &[("kept", format!("{} {why}", data.display()))],
        json!({ "kept": data, "reason": reason }),
    )
}
