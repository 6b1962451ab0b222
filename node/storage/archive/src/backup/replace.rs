//! Replaces a file of blocks by one with the same leaves and other bytes.
//!
//! The new file gets a new name. One write of the manifest lists it and records the old one as superseded, which is
//! removed only then. So the backup is whole at every moment, and a stop forgets no file.

use super::{
    create::Writer,
    damage::damaged,
    manifest::{BlocksFile, Manifest},
    place::Place,
    reader::{compress, content},
};
use crate::{Error, error::Defect};

impl Writer<'_, '_> {
    /// Puts these records in the place of the file at an index.
    pub(super) fn replace(&mut self, at: usize, records: &[u8]) -> Result<(), Error> {
        let place = self.place;
        let old = self.manifest.files[at].clone();
        let mut manifest = self.manifest.clone();
        manifest.mark_erasures();
        manifest.supersede(&old.name, place.version(&old.name)?);
        manifest.files[at] = write_file(place, &manifest, old.first, records)?;
        self.file.replace(&manifest)?;
        self.manifest = manifest;
        // This only frees the space early: `remove_given_up` reports errors.
        let _ = place.remove(&old.name);
        Ok(())
    }
}

/// Writes a file for a manifest, and reads it back. The manifest must have a new generation, so that no other command
/// writes the same name.
pub(super) fn write_file(
    place: &Place,
    manifest: &Manifest,
    first: u64,
    records: &[u8],
) -> Result<BlocksFile, Error> {
    let packed = compress(records);
    let file = manifest.new_file(first, records, packed.len() as u64);
    place.put(&file.name, &packed)?;
    let compared = content(place, &file).and_then(|stored| {
        if stored == records { Ok(()) } else { Err(damaged(place, &file, Defect::Changed)) }
    });
    if let Err(Error::Damaged { .. }) = compared {
        // Ignore errors: the damage is the cause to report.
        let _ = place.remove(&file.name);
    }
    compared?;
    Ok(file)
}
