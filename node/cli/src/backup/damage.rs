//! Finds damaged files, and tells them apart from failures that prove nothing about a backup.

use cairn_ledger::genesis::Genesis;

use super::{
    manifest::{BLOCKS, BlocksFile, GENESIS, Manifest},
    place::Place,
};
use cairn_base::exit::Failure;

/// A file that is missing, or is not what the manifest lists.
pub(super) struct Damage {
    pub(super) file: String,
    /// A predicate, such as "is missing".
    pub(super) why: String,
}

/// Why a backup could not be read.
pub(super) struct ReadError {
    pub(super) failure: Failure,
    /// `None` if the backup may be whole, as after a network error.
    pub(super) damage: Option<Damage>,
}

impl ReadError {
    pub(super) fn damaged(place: &Place, file: &BlocksFile, why: &str) -> Self {
        let BlocksFile { name, first, last, .. } = file;
        let message = format!("{place}/{name}, with blocks {first} to {last}, {why}");
        let damage = Damage { file: name.clone(), why: why.to_owned() };
        Self { failure: Failure::general(message), damage: Some(damage) }
    }

    /// The damage; any other error is passed on.
    pub(super) fn into_damage(self) -> Result<Damage, Failure> {
        self.damage.ok_or(self.failure)
    }
}

impl From<Failure> for ReadError {
    fn from(failure: Failure) -> Self {
        Self { failure, damage: None }
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        error.failure
    }
}

/// The genesis in a backup, which is that of the manifest's chain.
pub(super) fn stored_genesis(place: &Place, manifest: &Manifest) -> Result<Genesis, ReadError> {
    let parse = |text: &[u8]| Genesis::from_json(&String::from_utf8_lossy(text));
    let why = match place.get(GENESIS)?.map(|file| parse(&file.content)) {
        Some(Ok(genesis)) if genesis.chain().to_string() == manifest.chain_id => {
            return Ok(genesis);
        }
        Some(Ok(genesis)) => {
            format!("is of chain {}, not of {}", genesis.chain(), manifest.chain_id)
        }
        Some(Err(error)) => format!("is damaged: {error}"),
        None => "is missing".to_owned(),
    };
    let failure = place.fail(GENESIS, &why);
    Err(ReadError { failure, damage: Some(Damage { file: GENESIS.to_owned(), why }) })
}

/// Marks and returns the damage that is visible without reading blocks: a wrong genesis, and files that are missing or
/// have another size.
pub(super) fn mark_visible(place: &Place, manifest: &mut Manifest) -> Result<Vec<Damage>, Failure> {
    let mut found = Vec::new();
    if let Err(error) = stored_genesis(place, manifest) {
        found.push(error.into_damage()?);
    }
    // The listing only saves requests, so credentials that may not list suffice.
    let listed = place.list(BLOCKS).unwrap_or_default();
    for file in &manifest.files {
        let size = listed.get(&file.name).copied();
        let why = match size.map_or_else(|| place.size(&file.name), |size| Ok(Some(size)))? {
            Some(size) if size == file.bytes => continue,
            Some(size) => format!("has {size} bytes instead of {}", file.bytes),
            None => "is missing".to_owned(),
        };
        found.push(Damage { file: file.name.clone(), why });
    }
    for damage in &found {
        manifest.mark_damaged(&damage.file);
    }
    Ok(found)
}
