//! Lists a backup, and the damage that is visible without reading blocks.

use super::{
    damage::mark_visible, findings::Findings, manifest::Manifest, manifest_file::ManifestFile,
    place::Place,
};
use crate::{Error, error::Damage};

/// What a backup has.
#[derive(Debug)]
pub struct Listing {
    /// It names all files that are known to be damaged.
    pub manifest: Manifest,
    /// The damage that this call has seen.
    pub seen: Vec<Damage>,
}

/// Compares the manifest with the sizes of the files. Records damage, if the place can be written.
pub fn list(place: &Place) -> Result<Listing, Error> {
    loop {
        let read = ManifestFile::read(place)?.existing()?;
        let findings = Findings { place, read: &read };
        let mut manifest = read.clone();
        let seen = mark_visible(place, &mut manifest)?;
        if !seen.is_empty() {
            if findings.is_outdated() {
                continue;
            }
            // Ignore errors: the place may be read-only, and `create` sees this damage itself.
            let _ = findings.record(|now| {
                for damage in &seen {
                    if now.lists(&damage.file) {
                        now.mark_damaged(&damage.file);
                    }
                }
            });
        }
        return Ok(Listing { manifest, seen });
    }
}
