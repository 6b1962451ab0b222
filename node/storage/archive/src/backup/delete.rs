//! Deletes a backup, or its newest blocks. The manifest changes first, so that no half of a backup looks like a
//! whole one. After a stop the same call removes the files that are left.

use std::collections::BTreeSet;

use super::{
    Listing, Notice,
    damage::mark_visible,
    id_index,
    manifest::{BLOCKS, BlocksFile, DELETED, GENESIS, MANIFEST, Manifest},
    manifest_file::ManifestFile,
    pages,
    place::Place,
    reader::{content, keep_blocks},
    replace::write_file,
};
use crate::{
    Error,
    error::{BackupFault, FileFault},
};

/// The result of a deletion.
#[derive(Debug)]
pub enum Deleted {
    /// The place had no backup.
    Nothing,
    /// The newest blocks are gone, and this is left.
    Newest(Listing),
    /// The backup with this manifest is gone.
    All(Manifest),
}

/// A deletion that the manifest has.
struct Deletion {
    before: Manifest,
    after: Manifest,
    /// The files to remove.
    unlisted: Vec<String>,
}

/// Removes the blocks `above` a height, or everything. With `chain`, it removes nothing of
/// another chain, and a place without a backup is no error.
pub fn delete(place: &Place, above: Option<u64>, chain: Option<&str>) -> Result<Deleted, Error> {
    let deletion = ManifestFile::update(place, |file| truncate(file, above.unwrap_or(0), chain))?;
    let Some(Deletion { mut before, mut after, unlisted }) = deletion else {
        return Ok(Deleted::Nothing);
    };
    unlisted.iter().try_for_each(|name| place.remove(name))?;
    if after.index.is_none() {
        id_index::clear(place)?;
    }
    if before.erased_to.is_some() && (1..before.height).contains(&after.height) {
        place.notify(Notice::ErasuresDeleted);
    }
    if above.is_some() {
        let seen = mark_visible(place, &mut after)?;
        return Ok(Deleted::Newest(Listing { manifest: after, seen }));
    }
    let now = ManifestFile::read(place)?;
    if now.manifest().is_some_and(|now| now.height > 0 || now.chain_id != after.chain_id) {
        return Err(place.fail_whole(BackupFault::BegunAgain));
    }
    pages::unused(place, &[])?.iter().try_for_each(|name| place.remove(name))?;
    [DELETED, GENESIS, MANIFEST].into_iter().try_for_each(|name| place.remove(name))?;
    // A deleted backup proves nothing, and needs no repair.
    (before.certified, before.verified) = (0, 0);
    before.damaged.clear();
    Ok(Deleted::All(before))
}

/// The files that deletions have given up. A stopped deletion or a copy of the place may have left them there.
pub(super) fn deleted_names(place: &Place) -> Result<BTreeSet<String>, Error> {
    let text = place.get(DELETED)?.map(|it| it.content).unwrap_or_default();
    Ok(String::from_utf8_lossy(&text).lines().map(str::to_owned).collect())
}

/// Replaces a last file that has blocks above a height, as a merged one may.
fn shorten_last_file(place: &Place, manifest: &mut Manifest, height: u64) -> Result<(), Error> {
    let Some(last) = manifest.files.last().filter(|it| it.last > height) else { return Ok(()) };
    let mut records = content(place, last)?;
    keep_blocks(&mut records, height + 1 - last.first);
    let shorter = write_file(place, manifest, last.first, &records)?;
    manifest.files.pop();
    manifest.files.push(shorter);
    manifest.truncate(height);
    Ok(())
}

/// Takes the files out of the manifest. `None` without a backup.
fn truncate(
    file: &mut ManifestFile<'_>,
    above: u64,
    chain: Option<&str>,
) -> Result<Option<Deletion>, Error> {
    if chain.is_some() && file.manifest().is_none() && !file.is_lost() {
        return Ok(None);
    }
    let before = file.existing()?;
    if let Some(expected) = chain.filter(|it| before.chain_id != *it) {
        let fault = FileFault::NotDeleted { found: before.chain_id, expected: expected.to_owned() };
        return Err(file.place.fail(MANIFEST, fault));
    }
    file.check_deletable()?;
    let mut after = before.clone();
    after.truncate(above);
    // A deletion must work on a full disk, and beside damage.
    if let Err(error) = shorten_last_file(file.place, &mut after, above) {
        file.place.notify(Notice::LastFileKept(&error));
    }
    // The listing comes first, so it has no file of a backup that continues the new manifest.
    let mut found = file.place.list(BLOCKS)?;
    for kept in &after.files {
        found.remove(&kept.name);
    }
    let mut names = deleted_names(file.place)?;
    // A rebuild or an old copy of the manifest may have left out files with blocks that are to stay.
    for BlocksFile { name, first, last, .. } in BlocksFile::found_in(file.place)? {
        let is_wanted = first <= above && last.min(above) > after.height;
        if is_wanted && !names.contains(&name) && found.remove(&name).is_some() {
            file.place.notify(Notice::UnlistedFileKept(&name));
        }
    }
    if !found.is_empty() {
        names.extend(found.keys().cloned());
        let lines: Vec<_> = names.iter().flat_map(|name| [name.as_str(), "\n"]).collect();
        // A deletion must work on a full disk.
        if let Err(error) = file.place.put(DELETED, lines.concat().as_bytes()) {
            file.place.notify(Notice::DeletionUnrecorded(&error));
        }
    }
    file.replace(&after)?;
    Ok(Some(Deletion { before, after, unlisted: found.into_keys().collect() }))
}
