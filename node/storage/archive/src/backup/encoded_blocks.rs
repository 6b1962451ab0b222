//! Gives a node the blocks that it has pruned or lost. The node verifies them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::{genesis::Genesis, ids::Height};
use cairn_store::{BackupBlocks, EncodedBlocks};

use super::{Backup, Place};
use crate::{Error, Trusted};

/// The blocks of the backup in a directory or at a URL. Nothing is read until they are needed.
pub fn blocks_at(place: PathBuf, genesis: &Arc<Genesis>) -> BackupBlocks {
    let trusted = Trusted::of(Arc::clone(genesis));
    BackupBlocks::new(genesis, move |first| {
        open(&place, &trusted, first).map_err(|error| error.to_string())
    })
}

fn open(place: &Path, trusted: &Trusted, first: Height) -> Result<EncodedBlocks, Error> {
    let backup = Backup::open(Place::open(place, |_, _| {})?)?;
    backup.check_chain(trusted)?;
    let heights = first.0..=backup.manifest().height;
    let mut reader = backup.records_from(trusted, first.0);
    let read = move |height| reader.next(Height(height)).map_err(|it| it.to_string()).transpose();
    Ok(Box::new(heights.map_while(read)))
}
