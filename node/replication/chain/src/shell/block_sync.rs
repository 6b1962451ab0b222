//! Decided blocks that are not stored yet: those that peers have sent, and one whose body is missing.

use std::{
    collections::{BTreeSet, VecDeque},
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Header},
    ids::{BlockId, Height},
    validator_set::ValidatorSet,
    vote::Certificate,
};
use cairn_mesh::Peer;

/// The interval between attempts to get the body of a decided block.
const RETRY_AFTER: Duration = Duration::from_millis(300);

/// Certified blocks on their way from a peer to the store.
#[derive(Default)]
pub(super) struct BlockSync {
    /// The blocks that the machine has not received yet, in the order of heights.
    received: VecDeque<(Peer, Block)>,
    /// The block that the machine has received.
    offered: Option<(BlockId, Block)>,
    /// The highest block whose certificate a peer has shown.
    certified: Height,
}

impl BlockSync {
    /// Replaces the waiting blocks by the response of a peer.
    pub(super) fn receive(&mut self, from: Peer, blocks: Vec<Block>, set: &ValidatorSet) {
        // The machine verifies one block after the other. The last one shows how far the chain is.
        if let [_, _, .., Block { header, certificate, .. }] = blocks.as_slice()
            && certificate.verify_by(set).is_ok()
        {
            self.certified = self.certified.max(header.height);
        }
        self.received = blocks.into_iter().map(|block| (from, block)).collect();
    }

    /// Removes the blocks up to a height, and returns the block of that height with its sender.
    pub(super) fn take(&mut self, height: Height) -> Option<(Peer, Block)> {
        let mut blocks = std::iter::from_fn(|| self.received.pop_front());
        let first = blocks.find(|(_, block)| block.header.height >= height);
        first.filter(|(_, block)| block.header.height == height)
    }

    /// The rest of the response.
    pub(super) fn following(&self) -> impl Iterator<Item = &Block> {
        self.received.iter().map(|(_, block)| block)
    }

    /// Drops the rest of the response.
    pub(super) fn discard(&mut self) {
        self.received.clear();
    }

    /// Keeps a block while the machine verifies its certificate.
    pub(super) fn offer(&mut self, block: Block) {
        self.offered = Some((block.header.id(), block));
    }

    /// The block that the machine has accepted.
    pub(super) fn take_offered(&mut self, id: BlockId) -> Option<Block> {
        self.offered.take().filter(|(offered, _)| *offered == id).map(|(_, block)| block)
    }

    pub(super) fn certified(&self) -> Height {
        self.certified
    }
}

/// The block that was decided by votes and is not stored yet, because its body is missing.
#[derive(Default)]
pub(super) struct PendingCommit {
    pub(super) block: Option<(Header, Certificate)>,
    /// When to look for the body again.
    pub(super) retry_at: Option<Duration>,
    retries: usize,
}

impl PendingCommit {
    /// Plans the next attempt. Returns the peer to ask meanwhile, another one each time.
    pub(super) fn retry(&mut self, now: Duration, connected: &BTreeSet<Peer>) -> Option<Peer> {
        self.retry_at = Some(now + RETRY_AFTER);
        self.retries += 1;
        connected.iter().nth(self.retries % connected.len().max(1)).copied()
    }
}
