//! Takes the decided blocks that peers send, offers them to the machine one by one, and stores those that it accepts.
//!
//! A validator that is behind catches up this way. The machine verifies the certificate of the *offered* block. That
//! block is then stored in one write with the decided blocks that follow it in the response; together they are a *run*.
//!
//! The machine also asks for the block at the height of its own tip, if a peer claims another block there. That block
//! is offered too, but never stored: the machine only checks whether it proves a fork.
//!
//! [`Block::decode`] has checked that each certificate is for the header of its block, so only its signatures are left
//! to verify here.

use std::collections::VecDeque;

use cairn_consensus::machine::Input;
use cairn_ledger::{
    block::Block,
    ids::{BlockId, Height, Peer},
    recovery::is_recovery,
    validator_set::ValidatorSet,
};

use super::{Chain, Host, LOG_TARGET, PeerReports, commit::DecidedBy};
use crate::{
    executor::{CommitError, StoredBlock},
    fatal::Fatal,
};

/// Certified blocks on their way from a peer to the store.
#[derive(Default)]
pub(super) struct BlockSync {
    /// The blocks that the machine has not received yet, with their sender, in the order of heights.
    received: VecDeque<(Peer, Block)>,
    /// The block whose certificate the machine verifies.
    offered: Option<(BlockId, Block)>,
    /// The highest height for which `receive` has verified a certificate. It checks only the last block of a response
    /// with more than two blocks, so this may be below the tip.
    highest_certified: Height,
}

impl BlockSync {
    /// The height that the chain is known to have: by a certificate, or by the reports of enough peers.
    pub(super) fn best_height(&self, reports: &PeerReports) -> Height {
        reports.height().max(self.highest_certified)
    }

    /// Replaces the waiting blocks by the response of a peer.
    fn receive(&mut self, from: Peer, blocks: Vec<Block>, set: &ValidatorSet) {
        // The certificate of the last block shows how far the chain is, before the blocks ahead of it are stored. That
        // costs an extra verification, which is left out if the last block is the next one or the one after it.
        if blocks.len() > 2
            && let Some(last) = blocks.last()
            && last.certificate.verify_by(set).is_ok()
        {
            self.highest_certified = self.highest_certified.max(last.header.height);
        }
        self.received = blocks.into_iter().map(|block| (from, block)).collect();
    }

    /// Removes the blocks up to a height, and returns the block of that height with its sender. After `None` the
    /// remaining blocks are of no use.
    fn take(&mut self, height: Height) -> Option<(Peer, Block)> {
        while let Some((from, block)) = self.received.pop_front() {
            if block.header.height == height {
                return Some((from, block));
            }
            if block.header.height > height {
                break;
            }
        }
        None
    }

    /// Removes the offered block, and returns it if it has this id.
    fn take_offered(&mut self, id: BlockId) -> Option<Block> {
        let (offered_id, block) = self.offered.take()?;
        (offered_id == id).then_some(block)
    }
}

impl<H: Host> Chain<H> {
    pub(super) fn fetch_blocks(&mut self, from: Peer, height: Height) {
        // The last response may contain further blocks.
        if !self.offer_received(height) {
            self.host.fetch_blocks(from, height);
        }
    }

    /// Handles the response to a request for the blocks from a height on.
    pub(super) fn handle_blocks(
        &mut self,
        from: Peer,
        height: Height,
        blocks: Vec<Block>,
    ) -> Result<(), Fatal> {
        // The machine takes no block while a decided one is not stored, so the response can only supply that one.
        if let Some((header, _)) = &self.pending_commit.block {
            return self.complete_commit(from, header.id(), &blocks);
        }
        self.block_sync.receive(from, blocks, &self.set);
        if !self.offer_received(height) {
            self.queue_input(Input::Unanswered { from });
        }
        Ok(())
    }

    /// Stores the offered block, whose certificate the machine has accepted.
    pub(super) fn commit_synced(&mut self, from: Peer, id: BlockId) -> Result<(), Fatal> {
        let Some(block) = self.block_sync.take_offered(id) else {
            return Err(Fatal::Bug(
                "a decided block was never received, which is a bug".to_owned(),
            ));
        };
        let Some(run) = self.store_synced(from, &block)? else {
            // The sender has falsely erased data of the block. Its certificate is valid, so the decision stands, and
            // one peer after another is asked for the body.
            self.block_sync.received.clear();
            return self.begin_commit(block.header, block.certificate);
        };
        self.metrics.sync_blocks.inc_by(run.len() as u64);
        self.finish_run(&run, DecidedBy::Certificate)
    }

    /// Stores the block that the machine has decided without its body, if a response contains it.
    fn complete_commit(&mut self, from: Peer, id: BlockId, blocks: &[Block]) -> Result<(), Fatal> {
        // An unusable response is no error: the commit stays pending, and its next attempt asks another peer.
        let Some(block) = blocks.iter().find(|block| block.header.id() == id) else {
            return Ok(());
        };
        // Consensus keys suffice, because a recovery, which member keys sign, is never pending: it comes with its body,
        // and `passes_recovery_rules` has executed that body before the machine decides it.
        if block.certificate.verify_by(&self.set).is_err() {
            return Ok(());
        }
        // The header was compared with the trust file when the machine decided it.
        match self.store_synced(from, block)? {
            Some(run) => self.finish_run(&run, DecidedBy::Votes),
            None => Ok(()),
        }
    }

    /// Passes the block of a height to the machine. If the last response has no usable one, drops that response and
    /// returns false.
    fn offer_received(&mut self, height: Height) -> bool {
        if let Some((from, block)) = self.block_sync.take(height)
            && self.passes_recovery_rules(from, &block)
        {
            let header = block.header.clone();
            let certificate = block.certificate.clone();
            self.block_sync.offered = Some((header.id(), block));
            self.queue_input(Input::Certified { from, header, certificate });
            return true;
        }
        self.block_sync.received.clear();
        false
    }

    /// Applies the rules for recoveries, which the machine does not know.
    fn passes_recovery_rules(&self, from: Peer, block: &Block) -> bool {
        let height = block.header.height;
        if height != self.machine.tip().height.next() {
            // The machine checks a stored height for a fork (`Machine::compare_tips`). A stored recovery overrules an
            // ordinary block of its height, so such a block is no fork, and the machine must not see it.
            return !self.history.recoveries().contains(&height);
        }
        // Signatures alone do not make a recovery valid, and an invalid certified block would end the process. If
        // the check fails only because the store cannot be read, the block is dropped too, and requested again.
        if is_recovery(&block.header)
            && let Err(why) = self.executor.check_recovery(block)
        {
            let from = self.name_of(from);
            tracing::warn!(
                target: LOG_TARGET, height = height.0, from, %why, "a recovery was refused"
            );
            return false;
        }
        true
    }

    /// Stores a certified block, with the decided blocks that a peer has sent after it. `None` if the peer has erased
    /// data that the rules need. The following blocks stay in the response: [`BlockSync::take`] later skips those that
    /// were stored, and a block that has failed a check here is offered to the machine.
    fn store_synced(
        &mut self,
        from: Peer,
        block: &Block,
    ) -> Result<Option<Vec<StoredBlock>>, Fatal> {
        // For `complete_commit` these blocks are left from an earlier response, and need not follow `block`. The
        // executor ends the run at the first one that does not.
        let received = self.block_sync.received.iter().map(|(_, block)| block);
        let following = received.take_while(|next| {
            self.machine.is_decided(&next.header, &next.certificate)
                && self.history.check_trusted(&next.header).is_ok()
        });
        match self.path.commit_run(&mut self.executor, block, following) {
            Ok(run) => Ok(Some(run)),
            Err(error @ CommitError::FalseErasure { .. }) => {
                let from = self.name_of(from);
                tracing::warn!(target: LOG_TARGET, from, %error, "a peer sent a falsely erased block");
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}
