//! `cairn backup restore`: makes a data directory from a backup.

use std::path::Path;

use cairn_base::clock::Stopwatch;
use serde_json::json;

use super::{manifest::GENESIS, source::Source};
use crate::{
    interrupt::Interrupt,
    ledger::{Trusted, into_directory, printed},
    print::Printed,
    progress::Progress,
};
use cairn_base::exit::{ExitCode, Failure};

pub(super) fn run(source: &Source, data: &Path) -> Result<Printed, Failure> {
    let watch = Stopwatch::start();
    let (place, manifest) = source.locate()?;
    let mut opened = source.open(&place, &manifest)?;
    let interrupt = Interrupt::listen()?;
    let progress = Progress::bytes("restoring", opened.reader.size()).alone();
    let audit = into_directory(&mut opened.reader, &opened.trusted, data, &interrupt, &progress);
    let audit = audit.map_err(|error| opened.report(error))?;
    progress.done();
    let mut printed = printed("restored", &audit, &opened.trusted, watch.seconds());
    source.warn_past_end(&opened, &audit, &mut printed);
    Ok(printed)
}

/// Accepts a directory that was restored before, unless it is of another chain.
pub(super) fn keep(source: &Source, data: &Path) -> Result<Printed, Failure> {
    let own = Trusted::read(&data.join(GENESIS))?.genesis().chain().to_string();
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
    match source.locate() {
        Ok((_, manifest)) => compare("the backup's chain", &manifest.chain_id)?,
        // A restored validator must start without its backup.
        Err(failure) => note!("{shown} was not compared with the backup: {failure}"),
    }
    let fields = [("kept", format!("{shown} was restored before"))];
    Ok(Printed::fields(&fields, json!({ "kept": data })))
}
