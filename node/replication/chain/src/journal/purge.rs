//! Removes the bodies of earlier heights. A new height overwrites only as many bytes as its records have.
//!
//! So old transactions may remain further back in the file, and an erasure must remove these copies too.

use std::{fs::OpenOptions, io, path::Path};

use cairn_base::files::in_file;
use cairn_ledger::ids::{ChainId, Height, PublicKey};

use super::{Journal, JournalError, layout::RECORDS_START, scan::read_all};

impl Journal {
    /// Writes zeros over everything behind the records of the height in progress, durably. After an error the
    /// process must end, as after a failed [`Journal::sync`].
    pub fn purge(&mut self) -> Result<(), JournalError> {
        self.sync()?;
        let image = read_all(self.disk.as_ref())?.bytes;
        let end = RECORDS_START + self.synced_bytes;
        let stale = usize::try_from(end).ok().and_then(|end| image.get(end..)).unwrap_or_default();
        let Some(last_nonzero) = stale.iter().rposition(|byte| *byte != 0) else { return Ok(()) };
        // `sync` leaves the newest slot unsynced. It must be durable before the zeros: the older slot may attest the
        // stale records, and after a crash they would then count as damaged.
        self.sync_disk()?;
        self.write_zeros(end, last_nonzero as u64 + 1)?;
        self.sync_disk()
    }

    /// Purges a journal that no chain has open, whichever key owns it. The journal keeps its signatures. A missing file
    /// is no error. `tip` is the height of a stored block: [`Journal::open`] drops the records up to that height, so
    /// their bodies are purged too.
    pub fn purge_file(path: &Path, chain: ChainId, tip: Height) -> Result<(), JournalError> {
        // The owner's key is not known here. So the file is opened with a dummy key, and the error names the right one.
        let opened = match Self::open(path, chain, PublicKey([0; 32]), tip) {
            Err(JournalError::ForeignKey { found, .. }) => Self::open(path, chain, found, tip),
            opened => opened,
        };
        match opened {
            Ok((mut journal, _)) => journal.purge(),
            // The journal of another chain holds no transaction of this one.
            Err(JournalError::Missing { .. } | JournalError::ForeignChain { .. }) => Ok(()),
            Err(JournalError::Corrupt { .. }) => {
                truncate(path).map_err(in_file(path)).map_err(JournalError::io("truncating"))
            }
            Err(error) => Err(error),
        }
    }
}

/// Removes the bodies from a journal that cannot be opened. An empty file is a corrupt journal too, so its key still
/// never signs.
fn truncate(path: &Path) -> io::Result<()> {
    OpenOptions::new().write(true).truncate(true).open(path)?.sync_all()
}
