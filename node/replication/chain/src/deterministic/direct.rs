//! The chain's part of the direct path ([`cairn_consensus::direct`]): passes events to it, gives its batches to the
//! executor, and hands its actions to the host. In a process that is no validator, these functions do nothing.

use std::mem;

use cairn_consensus::{
    ValidatorIndex,
    direct::{DirectPath, Ending, VotingState},
    message::Message,
};
use cairn_ledger::{
    block::{Block, Header},
    ids::Peer,
};
use cairn_mesh::PeerEvent;
use cairn_store::StoreError;

use super::{Chain, CheckedBatch, DirectEvent, Host, Path, examination::IfBodyMissing};
use crate::{executor::BlockDraft, fatal::Fatal};

impl<H: Host> Chain<H> {
    pub(super) fn handle_direct_event(&mut self, event: DirectEvent) {
        let Path::Direct(direct) = &mut self.path else { return };
        let now = self.timers.now();
        match event {
            DirectEvent::Own(batch, candidates) => direct.add_own_batch(&batch, candidates, now),
            DirectEvent::Batch(from, batch) => direct.receive_batch(from, &batch, now),
            DirectEvent::Checked(batches) => {
                for CheckedBatch { id, candidates } in batches {
                    direct.finish_check(&id, candidates);
                }
            }
            DirectEvent::Ordered(batches) => direct.receive_references(&batches, now),
            DirectEvent::Note(from, note) => direct.receive_note(from, note),
        }
        run_actions(direct, &mut self.host);
    }

    pub(super) fn update_direct_peers(&mut self, event: PeerEvent) {
        let Path::Direct(direct) = &mut self.path else { return };
        match event {
            PeerEvent::Connected(peer) => direct.add_peer(peer),
            PeerEvent::Disconnected(peer) => direct.remove_peer(peer),
        }
        run_actions(direct, &mut self.host);
    }

    /// Passes a peer's own proposal or vote on to the validators that have asked for a relay. For the node's status, it
    /// also records which peer has brought a vote that is not older than the tip.
    pub(super) fn relay(&mut self, from: Peer, message: &Message) {
        let Path::Direct(direct) = &mut self.path else { return };
        if let Message::Vote(vote) = message
            && vote.height >= self.machine.tip().height
        {
            self.reports.record_vote_route(vote.validator, from, vote.height);
        }
        // An idle machine has no round, and begins its next height with round 0.
        let receivers = direct.relay(from, message, self.machine.round().unwrap_or(0));
        run_actions(direct, &mut self.host);
        for receiver in receivers {
            self.host.send(receiver, message);
        }
    }

    /// Does what is due on the direct path, and informs the machine when work has appeared or is gone.
    pub(super) fn advance_direct(&mut self) -> Result<(), Fatal> {
        let Path::Direct(direct) = &mut self.path else { return Ok(()) };
        let tip = self.machine.tip().height;
        let voting = VotingState {
            proposer: self.machine.round().map(|round| self.machine.proposer(round)),
            is_voting: self.signing.is_active()
                && self.block_sync.best_height(&self.reports) <= tip,
        };
        let no_longer_waiting = direct.advance(voting, self.timers.now());
        run_actions(direct, &mut self.host);
        // The batches of these proposed blocks have come, or will not come.
        for header in no_longer_waiting {
            self.examine(header, IfBodyMissing::Report)?;
        }
        if self.has_work() != self.announced_work {
            self.announce_work();
        }
        Ok(())
    }

    /// Builds a block of the batches that are due, and names them to the peers.
    pub(super) fn build_from_batches(
        &mut self,
        me: ValidatorIndex,
    ) -> Result<Option<Header>, StoreError> {
        let Path::Direct(direct) = &mut self.path else { return Ok(None) };
        let Some(mut selection) = direct.select(self.timers.now()) else {
            // The machine concludes from the missing header that there is no work. The flag follows that, so that
            // `advance_direct` announces the next work.
            self.announced_work = false;
            return Ok(None);
        };
        // The header carries the scores of the proposers, from protocol 3 on.
        let extension = self.machine.extension_for(me.peer()).unwrap_or_default();
        // The work of checking transactions is counted in steps (`cairn_ledger::work`). If the block exceeds its limit
        // of steps, the direct path selects again with fewer transactions.
        let header = loop {
            let draft = BlockDraft {
                candidates: mem::take(&mut selection.candidates),
                ordered_batches: selection.ordered,
                proposer: me,
                now_ms: self.reports.block_time(),
                extension,
            };
            match self.executor.build_block(draft)? {
                Ok(header) => break header,
                Err(overrun) => selection = direct.reduce(&selection, &overrun, self.timers.now()),
            }
        };
        direct.announce_contents(header.id(), &selection.batches);
        run_actions(direct, &mut self.host);
        Ok(Some(header))
    }

    /// Gives the executor the batches of a proposed block. Returns whether all of them are here.
    pub(super) fn offer_batches(&mut self, header: &Header) -> bool {
        let Path::Direct(direct) = &self.path else { return false };
        let Some(candidates) = direct.candidates_of(header) else { return false };
        self.executor.offer_candidates(header.id(), candidates);
        true
    }

    /// Releases the batches of a stored block. Call it after [`Host::announce_block`]: when an own batch is released,
    /// the mempool queues the batch's transactions again unless it knows that they are decided.
    pub(super) fn remove_decided_batches(&mut self, block: &Block) {
        let Path::Direct(direct) = &mut self.path else { return };
        // A block from a peer may have erased transactions, while the batches here have their originals.
        let body = direct.as_proposed(block);
        for ending in direct.apply_block(block.header.height, &body, self.timers.now()) {
            match ending {
                Ending::Ordered => self.metrics.batches.with_label_values(&["log"]).inc(),
                Ending::Direct => self.metrics.batches.with_label_values(&["direct"]).inc(),
                Ending::Alone => self.metrics.batches.with_label_values(&["alone"]).inc(),
                // The metric counts only the batches that reach a block.
                Ending::Expired => {}
            }
        }
        run_actions(direct, &mut self.host);
    }
}

fn run_actions(direct: &mut DirectPath, host: &mut impl Host) {
    for action in direct.take_actions() {
        host.run_direct_action(action);
    }
}
