//! Removes the chain's copies of decided transactions after an erasure: the bodies in the journal, and the
//! batches that are still served to peers.

use std::{path::PathBuf, sync::mpsc::SyncSender};

use super::{Chain, Host};
use crate::{
    fatal::Fatal,
    journal::{Journal, JournalError},
};

/// A request to remove the chain's copies of the transactions that are in stored blocks.
pub struct PurgeRequest {
    /// The file of the journal. A chain that cannot sign has not opened it.
    pub(crate) journal: PathBuf,
    /// Takes the answer, and must have room for it.
    pub(crate) reply: SyncSender<Result<(), JournalError>>,
}

impl<H: Host> Chain<H> {
    pub(super) fn handle_purge(&mut self, request: &PurgeRequest) -> Result<(), Fatal> {
        self.path.purge();
        let tip = self.machine.tip();
        let result = match &mut self.signing.journal {
            Some(journal) => {
                // A failed write to the open journal ends the process.
                journal.purge()?;
                Ok(())
            }
            // The caller could purge a closed journal itself, but the next epoch might then try to open the file and
            // find it locked. No epoch begins while this chain runs, so the chain does it.
            None => Journal::purge_file(&request.journal, tip.chain, tip.height),
        };
        // The caller may have timed out.
        let _ = request.reply.send(result);
        Ok(())
    }
}
