//! The chain's part of the direct path ([`cairn_consensus::direct`]): passes events to it, gives its batches to the
//! executor, and hands its actions to the host.
//!
//! The tasks of a validator's process: [`sender`] makes its own batches, [`lines`] sends batches to peers,
//! [`receiver`] receives theirs, [`checks`] checks them, [`references`] writes and reads the ordered log. [`tasks`] starts
//! them. [`packed`] finds the packed transactions of batches for the journal.

mod checks;
mod lines;
pub(super) mod packed;
mod receiver;
mod references;
mod sender;
pub(super) mod tasks;

use cairn_consensus::direct::{BatchId, DirectPath, Ending, Note, SignedBatch, VotingState};
use cairn_ledger::execution::Candidate;
use tokio::sync::OwnedSemaphorePermit;

use super::*;

/// Something that happened on the direct path.
#[derive(Debug)]
pub enum DirectEvent {
    /// A batch of this validator, with its checked transactions.
    Own(Arc<SignedBatch>, Vec<Candidate>),
    /// A batch from a peer, which need not be its origin.
    Batch(Peer, Arc<SignedBatch>),
    /// The checked transactions of batches from peers.
    Checked(Vec<(BatchId, Vec<Candidate>)>),
    /// The next references of the log.
    Ordered(Vec<BatchId>),
    /// The note of a peer.
    Note(Peer, Note),
}

impl Inbox {
    /// Queues an event, which holds its place in a bounded queue until the chain has taken it.
    fn put_direct(&self, event: DirectEvent, place: OwnedSemaphorePermit) {
        self.put(Event::Direct(event, Some(place)));
    }
}

impl<H: Host> Chain<H> {
    pub(super) fn take_direct(&mut self, event: DirectEvent) {
        let (Some(direct), now) = (&mut self.direct, self.timers.now()) else { return };
        match event {
            DirectEvent::Own(batch, candidates) => direct.add_own_batch(&batch, candidates, now),
            DirectEvent::Batch(from, batch) => direct.receive_batch(from, &batch, now),
            DirectEvent::Checked(batches) => {
                batches
                    .into_iter()
                    .for_each(|(id, candidates)| direct.finish_check(&id, candidates));
            }
            DirectEvent::Ordered(batches) => direct.receive_references(&batches, now),
            DirectEvent::Note(from, note) => direct.receive_note(from, note),
        }
        self.run_direct_actions();
    }

    pub(super) fn run_direct_actions(&mut self) {
        for action in self.direct.iter_mut().flat_map(DirectPath::take_actions) {
            self.host.direct(action);
        }
    }

    /// Passes a peer's own proposal or vote on to those that do not hear that peer.
    pub(super) fn relay(&mut self, from: Peer, message: &Message) {
        let Some(direct) = &mut self.direct else { return };
        if let Message::Vote(vote) = message
            && vote.height >= self.machine.tip().height
        {
            self.reports.brought(vote.validator, from, vote.height);
        }
        let peers = direct.relay(from, message, self.machine.round().unwrap_or(0));
        self.run_direct_actions();
        peers.into_iter().for_each(|peer| self.host.send(peer, message));
    }

    /// Does what is due on the direct path, and tells the machine when there is work.
    pub(super) fn advance_direct(&mut self) -> Result<(), Fatal> {
        if self.direct.is_none() {
            return Ok(());
        }
        let situation = VotingState {
            proposer: self.machine.round().map(|round| self.machine.proposer(round)),
            is_voting: self.signing.is_active() && self.best_height() <= self.machine.tip().height,
        };
        let now = self.timers.now();
        let over = self.direct.as_mut().map(|direct| direct.advance(situation, now));
        self.run_direct_actions();
        for header in over.into_iter().flatten() {
            self.examine(header, true)?;
        }
        if self.has_work() != self.announced_work {
            self.queue_work();
        }
        Ok(())
    }

    /// Builds a block of the batches that are due, and names them to the peers.
    pub(super) fn build_of_batches(&mut self, me: ValidatorIndex) -> Result<Option<Header>, Fatal> {
        let Some(direct) = &mut self.direct else { return Ok(None) };
        let Some(mut selection) = direct.select(self.timers.now()) else {
            self.announced_work = false;
            return Ok(None);
        };
        let extension = self.machine.extension_for(me.peer()).unwrap_or_default();
        let header = loop {
            let content = (std::mem::take(&mut selection.candidates), selection.ordered);
            match self.executor.build_of(content, me, self.reports.block_time(), extension)? {
                Ok(header) => break header,
                Err(overrun) => selection = direct.reduce(&selection, &overrun, self.timers.now()),
            }
        };
        direct.announce_contents(header.id(), &selection.batches);
        self.run_direct_actions();
        Ok(Some(header))
    }

    /// Gives the executor the batches of a proposed block. Returns whether they are here.
    pub(super) fn offer_batches(&mut self, header: &Header) -> bool {
        let candidates = self.direct.as_ref().and_then(|direct| direct.candidates_of(header));
        candidates.map(|it| self.executor.offer_candidates(header.id(), it)).is_some()
    }

    /// Removes the batches of a stored block. The mempool must know the block before.
    pub(super) fn batches_decided(&mut self, block: &Block) {
        let Some(direct) = &mut self.direct else { return };
        let body = direct.as_proposed(block);
        for ending in direct.apply_block(block.header.height, &body, self.timers.now()) {
            match ending {
                Ending::Ordered => self.metrics.batches.with_label_values(&["log"]).inc(),
                Ending::Direct => self.metrics.batches.with_label_values(&["direct"]).inc(),
                Ending::Expired => {}
            }
        }
        self.run_direct_actions();
    }
}
