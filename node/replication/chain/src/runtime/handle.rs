//! Lets other parts of the process call a chain that runs on its thread.

use std::{path::PathBuf, sync::mpsc::sync_channel, time::Duration};

use cairn_ledger::{
    block::Block,
    ids::{BlockId, Height, Peer},
};

use super::inbox::Inbox;
use crate::{
    deterministic::{AbstainError, AbstentionRequest, Event, PrecommittedBlock, PurgeRequest},
    journal::JournalError,
};

/// How long the chain's thread may take to answer a request of a recovery.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// How long the chain's thread may take to purge.
const PURGE_WITHIN: Duration = Duration::from_secs(2);

/// Sends requests to the chain of one epoch. A call that returns an answer blocks its thread.
#[derive(Clone)]
pub struct ChainHandle {
    inbox: Inbox,
    me: Peer,
}

impl ChainHandle {
    pub(super) fn new(inbox: Inbox, me: Peer) -> Self {
        Self { inbox, me }
    }

    /// Offers a block that was decided elsewhere. The chain verifies it like that of a peer, and stores it if it is the
    /// next one.
    pub fn offer_block(&self, block: Block) {
        let height = block.header.height;
        self.inbox.send(Event::Blocks { from: self.me, height, blocks: vec![block] });
    }

    /// Stops the signing until [`Self::release_key`], because the height `decided` is decided. It has no effect on a
    /// chain that signs and has reached that height.
    pub fn withhold_key(&self, decided: Height) {
        self.inbox.send(Event::WithholdKey(decided));
    }

    /// Lets the chain sign again. It never returns to a height at which it has stopped signing.
    pub fn release_key(&self) {
        self.inbox.send(Event::ReleaseKey);
    }

    /// The blocks that this validator has precommitted at the height in progress.
    ///
    /// # Errors
    /// When the chain does not answer.
    pub fn precommitted(&self) -> Result<Vec<BlockId>, AbstainError> {
        let (reply, answer) = sync_channel(1);
        self.inbox.send(Event::Abstention(AbstentionRequest::Precommitted(reply)));
        answer.recv_timeout(ANSWER_WITHIN).map_err(|_| AbstainError::Silent)
    }

    /// Ends the votes of this validator at a height, durably, unless it has precommitted a block there
    /// that is not among `discards`. Returns the blocks that it has precommitted.
    ///
    /// # Errors
    /// Why the validator goes on voting. After [`AbstainError::Silent`] that is not certain: the request may still be
    /// in the chain's queue.
    pub fn abstain(
        &self,
        height: Height,
        discards: Vec<BlockId>,
    ) -> Result<Vec<PrecommittedBlock>, AbstainError> {
        let (reply, answer) = sync_channel(1);
        self.inbox.send(Event::Abstention(AbstentionRequest::Abstain { height, discards, reply }));
        answer.recv_timeout(ANSWER_WITHIN).unwrap_or(Err(AbstainError::Silent))
    }

    /// Removes the chain's copies of all stored blocks, which may hold data that has been erased since. `journal` is
    /// the file of the journal, which a chain that cannot sign has not opened. `None` if the chain has ended or is
    /// busy.
    pub fn purge(&self, journal: PathBuf) -> Option<Result<(), JournalError>> {
        let (reply, answer) = sync_channel(1);
        self.inbox.send(Event::Purge(PurgeRequest { journal, reply }));
        answer.recv_timeout(PURGE_WITHIN).ok()
    }
}
