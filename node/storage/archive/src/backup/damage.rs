//! Finds damaged files without reading their blocks.

use cairn_ledger::genesis::Genesis;

use super::{
    manifest::{BLOCKS, BlocksFile, GENESIS, Manifest},
    place::Place,
};
use crate::{
    Error,
    error::{Damage, Defect},
};

/// The error for a damaged file of blocks.
pub(super) fn damaged(place: &Place, file: &BlocksFile, defect: Defect) -> Error {
    Error::Damaged { place: place.to_string(), damage: Box::new(file.damage(defect)) }
}

/// The genesis in a backup, which is that of the manifest's chain.
pub(super) fn stored_genesis(place: &Place, manifest: &Manifest) -> Result<Genesis, Error> {
    let parse = |text: &[u8]| Genesis::from_json(&String::from_utf8_lossy(text));
    let defect = match place.get(GENESIS)?.map(|file| parse(&file.content)) {
        Some(Ok(genesis)) if genesis.chain().to_string() == manifest.chain_id => {
            return Ok(genesis);
        }
        Some(Ok(genesis)) => {
            Defect::OtherChain { found: genesis.chain(), listed: manifest.chain_id.clone() }
        }
        Some(Err(error)) => Defect::Genesis(error),
        None => Defect::Missing,
    };
    let damage = Box::new(Damage { file: GENESIS.to_owned(), blocks: None, defect });
    Err(Error::Damaged { place: place.to_string(), damage })
}

/// Marks and returns the damage that is visible without reading blocks: a wrong genesis, and files that are missing or
/// have another size.
pub fn mark_visible(place: &Place, manifest: &mut Manifest) -> Result<Vec<Damage>, Error> {
    let mut found = Vec::new();
    if let Err(error) = stored_genesis(place, manifest) {
        found.push(error.into_damage()?);
    }
    // The listing only saves requests, so credentials that may not list suffice.
    let listed = place.list(BLOCKS).unwrap_or_default();
    for file in &manifest.files {
        let size = listed.get(&file.name).copied();
        let defect = match size.map_or_else(|| place.size(&file.name), |size| Ok(Some(size)))? {
            Some(size) if size == file.bytes => continue,
            Some(found) => Defect::Size { found, listed: file.bytes },
            None => Defect::Missing,
        };
        found.push(file.damage(defect));
    }
    for damage in &found {
        manifest.mark_damaged(&damage.file);
    }
    Ok(found)
}
