//! Gives a node that has lost its index the blocks that it has pruned. The node verifies them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::{genesis::Genesis, ids::Height};
use cairn_store::{BackupBlocks, EncodedBlocks};

use super::{Backup, Place, Until};
use crate::{Error, Trusted};

/// The blocks of the backup in a directory or at a URL. Nothing is read until they are needed.
pub fn blocks_at(place: PathBuf, genesis: &Arc<Genesis>) -> BackupBlocks {
    let trusted = Arc::clone(genesis);
    BackupBlocks::new(genesis, move || open(&place, &trusted).map_err(|error| error.to_string()))
}

fn open(place: &Path, genesis: &Arc<Genesis>) -> Result<EncodedBlocks, Error> {
    let backup = Backup::open(Place::open(place, |_, _| {})?)?;
    let trusted = Trusted::of(Arc::clone(genesis));
    backup.check_chain(&trusted)?;
    let mut reader = backup.blocks(trusted, Until::End)?.reader;
    let read = move |height| reader.next(Height(height)).map_err(|it| it.to_string()).transpose();
    Ok(Box::new((1..).map_while(read)))
}
