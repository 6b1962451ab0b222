//! A validator that approves a recovery casts no further vote at its height. The journal keeps that
//! across a restart. The chain still takes a certified block, and votes again after it.
//!
//! A [recovery](cairn_ledger::recovery) is a block that members sign when too few validators can vote. It takes the
//! place of any ordinary block of its height, so it must name each block that this validator has precommitted there:
//! others may have decided that block.

use std::{collections::BTreeSet, sync::mpsc::SyncSender};

use cairn_consensus::{ValidatorIndex, machine::Record, message::SignedVote};
use cairn_ledger::{
    block::Body,
    ids::{BlockId, Height},
    vote::VoteKind,
};

use super::{Chain, Host};
use crate::{fatal::Fatal, journal::SignKind};

/// A block that this validator has precommitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrecommittedBlock {
    /// Other validators may have decided this block.
    pub id: BlockId,
    /// `None` if the block is not among the executor's valid blocks, as after a restart until it is examined again.
    pub body: Option<Body>,
}

/// Why a validator goes on voting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AbstainError {
    /// The height is not the one in progress, or its block is decided and only waits to be stored.
    #[error("the chain has gone on meanwhile")]
    Decided,
    /// The validator has precommitted a block that the recovery does not name.
    #[error("it has precommitted block {0}, which the document does not name")]
    Precommitted(BlockId),
    /// The chain's thread has ended or is busy.
    #[error("the chain does not answer: try again")]
    Silent,
}

/// A request of a recovery to a [`Chain`]. Each `SyncSender` takes the answer, and must have room for it.
pub enum AbstentionRequest {
    /// Asks for the blocks that this validator has precommitted at the height in progress.
    Precommitted(SyncSender<Vec<BlockId>>),
    /// Ends the votes of this validator at a height, durably, unless it has precommitted a block there that is not
    /// among `discards`.
    Abstain {
        /// The height in progress.
        height: Height,
        /// The blocks that the recovery names.
        discards: Vec<BlockId>,
        /// Gets the blocks that this validator has precommitted, or the reason why it goes on voting.
        reply: SyncSender<Result<Vec<PrecommittedBlock>, AbstainError>>,
    },
}

/// The blocks for which this validator has signed precommits at its latest height.
#[derive(Debug, Default)]
pub(super) struct OwnPrecommits(BTreeSet<(Height, BlockId)>);

impl OwnPrecommits {
    pub(super) fn from_journal(records: &[Record], me: ValidatorIndex) -> Self {
        let mut precommits = Self::default();
        for record in records {
            if let Record::Vote(vote) = record
                && vote.validator == me.peer()
            {
                precommits.add(vote);
            }
        }
        precommits
    }

    /// Adds a precommit for a block, and drops those of other heights. Ignores any other vote.
    pub(super) fn add(&mut self, vote: &SignedVote) {
        if vote.kind == VoteKind::Precommit
            && let Some(block) = vote.block
        {
            self.0.retain(|(height, _)| *height == vote.height);
            self.0.insert((vote.height, block));
        }
    }
}

impl<H: Host> Chain<H> {
    pub(super) fn handle_abstention(&mut self, request: AbstentionRequest) -> Result<(), Fatal> {
        // The caller may have timed out, so errors of `send` are ignored.
        match request {
            AbstentionRequest::Precommitted(reply) => drop(reply.send(self.precommitted())),
            AbstentionRequest::Abstain { height, discards, reply } => {
                drop(reply.send(self.abstain(height, &discards)?));
            }
        }
        Ok(())
    }

    /// The blocks that this validator has precommitted at the height in progress.
    pub(super) fn precommitted(&self) -> Vec<BlockId> {
        let in_progress = self.machine.tip().height.next();
        let mut blocks = BTreeSet::new();
        for (height, block) in &self.signing.precommits.0 {
            if *height == in_progress {
                blocks.insert(*block);
            }
        }
        // `signing.precommits` lacks a precommit from before the start if the journal has dropped its record, or the
        // record was damaged. The journal keeps the last signature of each kind apart from the records.
        if let Some(journal) = &self.signing.journal
            && let Some(last) = journal.last(SignKind::Precommit)
            && last.height == in_progress
            && let Some(block) = last.value
        {
            blocks.insert(block);
        }
        blocks.into_iter().collect()
    }

    /// The inner error is the answer to the caller. The outer one ends the chain.
    fn abstain(
        &mut self,
        height: Height,
        discards: &[BlockId],
    ) -> Result<Result<Vec<PrecommittedBlock>, AbstainError>, Fatal> {
        let tip = self.machine.tip().clone();
        if tip.height.next() != height || self.pending_commit.block.is_some() {
            return Ok(Err(AbstainError::Decided));
        }
        let mut precommitted = Vec::new();
        for block in self.precommitted() {
            if !discards.contains(&block) {
                return Ok(Err(AbstainError::Precommitted(block)));
            }
            precommitted
                .push(PrecommittedBlock { id: block, body: self.executor.body_of(&block)? });
        }
        // A chain without a journal cannot sign. The server also keeps the abstention in a file of its own, for a later
        // chain that has a journal.
        if let Some(journal) = &mut self.signing.journal {
            journal.abstain(height)?;
        }
        self.skip_next_height(tip);
        Ok(Ok(precommitted))
    }
}
