//! Gives a node the blocks that it has pruned or lost. The node verifies them.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::{genesis::Genesis, ids::Height};
use cairn_store::{BackupBlocks, EncodedBlocks};

use super::{Backup, Place};
use crate::{Error, Trusted, ledger::LedgerReader};

/// The blocks of the backup in a directory or at a URL. Nothing is read until they are needed.
pub fn blocks_at(place: PathBuf, genesis: &Arc<Genesis>) -> BackupBlocks {
    let trusted = Arc::new(Trusted::of(Arc::clone(genesis)));
    BackupBlocks::new(genesis, move |first| {
        open(&place, &trusted, first).map_err(|error| error.to_string())
    })
}

fn open(place: &Path, trusted: &Arc<Trusted>, first: Height) -> Result<EncodedBlocks, Error> {
    let backup = Backup::open(Place::open(place, |_, _| {})?)?;
    backup.check_chain(trusted)?;
    let heights = first.0..=backup.manifest().height;
    let records = backup.records_from(trusted, first.0);
    let mut reader = Reader { backup, trusted: Arc::clone(trusted), records, failure: None };
    Ok(Box::new(heights.map_while(move |height| reader.read(height).transpose())))
}

/// Reads consecutive blocks. After a file that cannot be read, it continues with the next one.
struct Reader {
    backup: Backup,
    trusted: Arc<Trusted>,
    records: LedgerReader,
    failure: Option<FailedFile>,
}

struct FailedFile {
    /// Its last block.
    last: u64,
    why: String,
}

impl Reader {
    fn read(&mut self, height: u64) -> Result<Option<Vec<u8>>, String> {
        if let Some(failure) = self.failure.as_ref().filter(|it| height <= it.last) {
            return Err(failure.why.clone());
        }
        self.records.next(Height(height)).map_err(|fault| {
            let last = self.backup.manifest().file_with(height).map_or(height, |it| it.last);
            self.records = self.backup.records_from(&self.trusted, last + 1);
            self.failure = Some(FailedFile { last, why: fault.to_string() });
            fault.to_string()
        })
    }
}
