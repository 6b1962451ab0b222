//! `cairn backup verify`: reads a backup whole, and records the result in its manifest.

use std::sync::Arc;

use cairn_base::clock::Stopwatch;

use super::{
    ResultFile,
    damage::{mark_visible, stored_genesis},
    findings::Findings,
    manifest::{Manifest, manifest_damaged},
    place::Place,
    source::Source,
};
use crate::{
    interrupt::Interrupt,
    ledger::{printed, walk},
    print::Printed,
    progress::Progress,
};
use cairn_base::exit::Failure;

pub(super) fn run(source: &Source, report: &ResultFile) -> Result<Printed, Failure> {
    let (place, read) = source.locate()?;
    let (height, printed) = audit(source, &place, &read)?;
    let findings = Findings { place: &place, read: &read };
    let mut manifest = findings.record(|it| it.mark_verified(height)).unwrap_or_else(|failure| {
        note!("the backup does not say that it was verified: {failure}");
        let mut manifest = read.clone();
        manifest.mark_verified(height);
        manifest
    });
    if report.result.is_some() {
        mark_visible(&place, &mut manifest)?;
        report.write(&manifest, &place)?;
    }
    Ok(printed)
}

/// Returns the height up to which the backup holds, and the summary.
fn audit(
    source: &Source,
    place: &Arc<Place>,
    manifest: &Manifest,
) -> Result<(u64, Printed), Failure> {
    let watch = Stopwatch::start();
    let mut opened = source.open(place, manifest)?;
    let progress = Progress::bytes("verifying", opened.reader.size()).alone();
    // Nothing has to be cleaned up, so signals may end the process at once.
    let interrupt = Interrupt::default();
    let (mut last, mut changes) = (None, Vec::new());
    let audit = walk(&mut opened.reader, &opened.trusted, &interrupt, &progress, |block, _| {
        let header = &block.header;
        if header.height.0 <= manifest.certified {
            changes.extend(header.changes_federation().then_some(header.height.0));
            last = (header.height.0 == manifest.certified).then(|| header.id());
        }
        Ok(())
    });
    let audit = audit.map_err(|error| opened.report(error))?;
    progress.done();
    // A restore without --genesis needs it.
    let findings = Findings { place, read: manifest };
    stored_genesis(place, manifest).map_err(|error| findings.report(error, None))?;
    let is_wrong = last.is_some_and(|id| id != manifest.block || changes != manifest.changes);
    if is_wrong || manifest.certified > manifest.height {
        return Err(manifest_damaged(place, "it does not describe the blocks, which hold"));
    }
    let mut printed = printed("verified", &audit, &opened.trusted, watch.seconds());
    source.warn_past_end(&opened, &audit, &mut printed);
    Ok((audit.tip().height.0, printed))
}
