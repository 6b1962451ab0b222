//! `cairn verify ledger`.

use std::path::Path;

use super::{Trusted, printed, records::LedgerReader, walk};
use crate::{interrupt::Interrupt, print::Printed, progress::Progress};
use cairn_base::clock::Stopwatch;
use cairn_base::exit::Failure;

/// Verifies an exported ledger against a trust file or a genesis: every certificate, signature and rule.
pub(crate) fn verify(path: &Path, trust: &Path) -> Result<Printed, Failure> {
    let trusted = Trusted::read(trust)?.strict();
    let mut source = LedgerReader::open(path, trusted.genesis())?;
    let watch = Stopwatch::start();
    let progress = Progress::bytes("verifying", source.size()).alone();
    // Nothing has to be cleaned up, so signals may end the process at once.
    let audit = walk(&mut source, &trusted, &Interrupt::default(), &progress, |_, _| Ok(()))?;
    progress.done();
    Ok(printed("verified", &audit, &trusted, watch.seconds()))
}
