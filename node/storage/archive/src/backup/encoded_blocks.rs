//! Gives a store that has lost its index the blocks that it has pruned. The store verifies them.

use std::path::{Path, PathBuf};

use cairn_ledger::ids::Height;
use cairn_store::{BackupBlocks, EncodedBlocks};

use super::{Backup, Place};
use crate::Error;

/// The blocks of the backup in a directory or at a URL. Nothing is read until a store needs them.
pub fn blocks_at(place: PathBuf) -> BackupBlocks {
    BackupBlocks::new(move || open(&place).map_err(|error| error.to_string()))
}

fn open(place: &Path) -> Result<EncodedBlocks, Error> {
    let backup = Backup::open(Place::open(place, |_, _| {})?)?;
    let mut reader = backup.reader(backup.manifest().height);
    let read = move |height| reader.next(Height(height)).map_err(|it| it.to_string()).transpose();
    Ok(Box::new((1..).map_while(read)))
}
