//! `cairn backup restore`: makes a data directory from a backup.

use std::path::Path;

use cairn_archive::{backup::GENESIS, ledger::Destination};
use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
};
use serde_json::json;

use super::source::Source;
use crate::{
    archive::{Terminal, failure, read_trusted},
    console::{interrupt::Interrupt, print::Printed},
};

pub(super) fn run(source: &Source, to: &dyn Destination) -> Result<Printed, Failure> {
    let watch = Stopwatch::start();
    let backup = source.open()?;
    let mut blocks = source.blocks(&backup)?;
    let terminal = Terminal::reading("restoring", Interrupt::listen()?);
    let audit = blocks.restore(to, &terminal).map_err(failure)?;
    Ok(source.summary("restored", &blocks, &audit, watch.seconds()))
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
    let fields = [("kept", format!("{shown} was restored before"))];
    Ok(Printed::fields(&fields, json!({ "kept": data })))
}
