//! Removes the chain's copies of decided transactions after an erasure: the bodies in the journal, and the
//! batches that are still served to peers.

use std::sync::mpsc::{SyncSender, sync_channel};

use super::*;

/// How long the chain's thread may take to purge.
const PURGE_WITHIN: Duration = Duration::from_secs(2);

/// See [`BlockInbox::purge`].
pub struct PurgeRequest {
    journal: PathBuf,
    reply: SyncSender<Result<(), JournalError>>,
}

impl BlockInbox {
    /// Removes the copies of all stored blocks. `journal` is the file of the journal, which a chain that cannot
    /// sign has not opened. Blocks the thread. `None` if the chain has ended or is busy.
    pub fn purge(&self, journal: PathBuf) -> Option<Result<(), JournalError>> {
        let (reply, answer) = sync_channel(1);
        self.inbox.put(Event::Purge(PurgeRequest { journal, reply }));
        answer.recv_timeout(PURGE_WITHIN).ok()
    }
}

impl<H: Host> Chain<H> {
    pub(super) fn purge(&mut self, request: &PurgeRequest) -> Result<(), Fatal> {
        self.direct.iter_mut().for_each(DirectPath::forget_decided);
        let tip = self.machine.tip();
        let purged = match &mut self.signing.journal {
            Some(journal) => {
                journal.purge()?;
                Ok(())
            }
            // Only while this thread runs is it certain that no epoch begins, which would lock the file.
            None => Journal::purge_file(&request.journal, tip.chain, tip.height),
        };
        // The caller may have timed out.
        let _ = request.reply.send(purged);
        Ok(())
    }
}
