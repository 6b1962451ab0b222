//! `cairn backup delete`. The manifest changes first, so that no half of a backup looks like a whole one.
//! After a stop the same command removes the files that are left.

use std::{collections::BTreeSet, path::PathBuf};

use clap::Args;
use serde_json::json;

use super::{
    damage::mark_visible,
    manifest::{BLOCKS, BlocksFile, DELETED, GENESIS, MANIFEST, Manifest},
    manifest_file::ManifestFile,
    place::Place,
};
use crate::{number, print::Printed};
use cairn_base::exit::Failure;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The backup
    #[arg(value_name = "PLACE")]
    from: PathBuf,
    /// Keep the files with the blocks up to this one [default: remove everything]
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX))]
    above: Option<u64>,
    /// Remove nothing unless the backup is of this chain, and do not fail if it is gone already
    #[arg(long, value_name = "ID")]
    chain: Option<String>,
    /// Confirm it
    #[arg(long, required = true)]
    yes: bool,
}

/// A deletion that the manifest has.
struct Deletion {
    before: Manifest,
    after: Manifest,
    /// The files to remove.
    unlisted: Vec<String>,
}

pub(super) fn run(arguments: &Arguments) -> Result<Printed, Failure> {
    let place = Place::open(&arguments.from)?;
    let deletion = ManifestFile::update(&place, |file| truncate(file, arguments))?;
    let Some(Deletion { mut before, mut after, unlisted }) = deletion else {
        return Ok(Printed::fields(&[("deleted", format!("{place} has no backup"))], json!({})));
    };
    unlisted.iter().try_for_each(|name| place.remove(name))?;
    if arguments.above.is_some() {
        let seen = mark_visible(&place, &mut after)?;
        return Ok(after.printed("kept", &place, &seen));
    }
    let now = ManifestFile::read(&place)?;
    if now.manifest().is_some_and(|now| now.height > 0 || now.chain_id != after.chain_id) {
        let why = format!("{place} was deleted, and another command has begun a new backup there");
        return Err(Failure::general(why).advise("stop that, and delete again"));
    }
    [DELETED, GENESIS, MANIFEST].into_iter().try_for_each(|name| place.remove(name))?;
    let fields = [
        ("deleted", format!("{} blocks in {} files", before.height, before.files.len())),
        ("place", place.to_string()),
        ("chain", before.chain_id.clone()),
    ];
    // A deleted backup proves nothing, and needs no repair.
    (before.certified, before.verified) = (0, 0);
    before.damaged.clear();
    Ok(Printed::fields(&fields, before.json(&place)))
}

/// The files that deletions have given up. A stopped deletion or a copy of the place may have left them there.
pub(super) fn deleted_names(place: &Place) -> Result<BTreeSet<String>, Failure> {
    let text = place.get(DELETED)?.map(|it| it.content).unwrap_or_default();
    Ok(String::from_utf8_lossy(&text).lines().map(str::to_owned).collect())
}

/// Takes the files out of the manifest. `None` without a backup.
fn truncate(
    file: &mut ManifestFile<'_>,
    arguments: &Arguments,
) -> Result<Option<Deletion>, Failure> {
    if arguments.chain.is_some() && file.manifest().is_none() && !file.is_lost() {
        return Ok(None);
    }
    let before = file.existing()?;
    if let Some(wanted) = arguments.chain.as_ref().filter(|wanted| before.chain_id != **wanted) {
        let why = format!("is of chain {}, not of {wanted}: nothing was removed", before.chain_id);
        return Err(file.place.fail(MANIFEST, &why));
    }
    let mut after = before.clone();
    after.truncate(arguments.above.unwrap_or(0));
    // The listing comes first, so it has no file of a backup that continues the new manifest.
    let mut found = file.place.list(BLOCKS)?;
    for kept in &after.files {
        found.remove(&kept.name);
    }
    let mut names = deleted_names(file.place)?;
    // A rebuild or an old copy of the manifest may have left out files with blocks that are to stay.
    for BlocksFile { name, first, last, .. } in BlocksFile::found_in(file.place)? {
        let is_wanted = first <= arguments.above.unwrap_or(0) && last > after.height;
        if is_wanted && !names.contains(&name) && found.remove(&name).is_some() {
            note!("{name} stays, although the manifest lacks it: cairn backup rebuild lists it");
        }
    }
    if !found.is_empty() {
        names.extend(found.keys().cloned());
        let lines: Vec<_> = names.iter().flat_map(|name| [name.as_str(), "\n"]).collect();
        // A deletion must work on a full disk.
        if let Err(failure) = file.place.put(DELETED, lines.concat().as_bytes()) {
            note!("warning: {failure}");
        }
    }
    file.replace(&after)?;
    Ok(Some(Deletion { before, after, unlisted: found.into_keys().collect() }))
}
