//! `cairn backup verify`: reads a backup whole, and records the result in its manifest.

use std::sync::Arc;

use cairn_base::clock::Stopwatch;

use super::{
    ResultFile,
    damage::{Damage, ReadError, mark_visible, stored_genesis},
    manifest::Manifest,
    manifest_file::ManifestFile,
    place::Place,
    source::Source,
};
use crate::{
    cli::{
        interrupt::Interrupt,
        ledger::{WalkError, printed, walk},
        print::Printed,
        progress::Progress,
    },
    exit::Failure,
};

pub(super) fn run(source: &Source, report: &ResultFile) -> Result<Printed, Failure> {
    let (place, read) = source.locate()?;
    let (height, printed) = match audit(source, &place, &read) {
        Ok(done) => done,
        Err(ReadError { failure, damage: None }) => return Err(failure),
        Err(ReadError { failure, damage: Some(Damage { file, .. }) }) => {
            let advice = match record(&place, &read, |it| it.mark_damaged(&file)) {
                Ok(_) => format!("cairn backup create --to {place} writes the file again"),
                Err(failure) => format!("the backup does not say so: {failure}"),
            };
            return Err(failure.advise(&advice));
        }
    };
    let mut manifest =
        record(&place, &read, |it| it.mark_verified(height)).unwrap_or_else(|failure| {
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
) -> Result<(u64, Printed), ReadError> {
    let watch = Stopwatch::start();
    let mut opened = source.open(place, manifest)?;
    let progress = Progress::bytes("verifying", opened.reader.size()).alone();
    // Nothing has to be cleaned up, so signals may end the process at once.
    let interrupt = Interrupt::default();
    let audit = walk(&mut opened.reader, &opened.trusted, &interrupt, &progress, |_, _| Ok(()));
    let audit = audit.map_err(|WalkError { failure, block }| {
        let invalid = || {
            let why = format!("is damaged at block {}", block?);
            Some(Damage { file: manifest.file_with(block?.0)?.name.clone(), why })
        };
        ReadError { failure, damage: opened.error.take().map_or_else(invalid, |it| it.damage) }
    })?;
    progress.done();
    // A restore without --genesis needs it.
    stored_genesis(place, manifest)?;
    let mut printed = printed("verified", &audit, &opened.trusted, watch.seconds());
    source.warn_past_end(&opened, &audit, &mut printed);
    Ok((audit.tip().height.0, printed))
}

/// Changes the manifest, if its files still are those that were `read`. It may have grown.
fn record(
    place: &Place,
    read: &Manifest,
    change: impl Fn(&mut Manifest),
) -> Result<Manifest, Failure> {
    ManifestFile::update(place, |file| {
        let mut manifest = file.existing()?;
        if !manifest.continues(read) {
            return Err(Failure::general(
                "another command has changed it meanwhile; verify it again",
            ));
        }
        change(&mut manifest);
        file.replace(&manifest)?;
        Ok(manifest)
    })
}
