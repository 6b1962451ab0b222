//! `cairn backup list`: shows a backup, and the damage that is visible without reading blocks.

use std::path::Path;

use super::{damage::mark_visible, findings::Findings, manifest_file::ManifestFile, place::Place};
use crate::{
    Context,
    print::{Printed, out},
};
use cairn_base::exit::Failure;

pub(super) fn run(from: &Path, context: &Context) -> Result<Printed, Failure> {
    let place = Place::open(from)?;
    let (manifest, seen) = loop {
        let read = ManifestFile::read(&place)?.existing()?;
        let (findings, mut manifest) = (Findings { place: &place, read: &read }, read.clone());
        let seen = mark_visible(&place, &mut manifest)?;
        if !seen.is_empty() {
            if findings.is_outdated() {
                continue;
            }
            // Ignore errors: the place may be read-only, and `create` sees this damage itself.
            let _ = findings.record(|it| seen.iter().for_each(|seen| it.mark_damaged(&seen.file)));
        }
        break (manifest, seen);
    };
    let printed = manifest.printed("backup", &place, &seen);
    if manifest.damaged.is_empty() {
        return Ok(printed);
    }
    out(&printed.text(context.output))?;
    let remedy = format!("cairn backup create --to {place} repairs it from a validator");
    Err(Failure::general(format!("{place} is damaged")).advise(&remedy))
}
