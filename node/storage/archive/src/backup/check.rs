//! Reads one file of a backup, to find damage that has happened since its verification.

use super::{
    damage::damaged,
    findings::Findings,
    manifest_file::ManifestFile,
    place::Place,
    reader::{summary, unpack},
};
use crate::{Error, error::Defect};

/// Compares the file that has a block with the manifest. Returns its last block, or `None` if no file has the block.
///
/// A file that cannot be unpacked is recorded as damaged, if the place can be written. For another hash the manifest
/// may be at fault, which only a verification can decide.
pub fn check_file(place: &Place, height: u64) -> Result<Option<u64>, Error> {
    let manifest = ManifestFile::read(place)?.existing()?;
    let Some(file) = manifest.file_with(height) else { return Ok(None) };
    let findings = Findings { place, read: &manifest };
    let records =
        unpack(place, file).inspect_err(|error| findings.record_if_damaged(error, file))?;
    if summary(&records).1 != file.sha256 {
        return Err(damaged(place, file, Defect::Changed));
    }
    Ok(Some(file.last))
}
