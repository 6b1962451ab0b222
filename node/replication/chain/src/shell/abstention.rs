//! A validator that approves a recovery casts no further vote at its height. The journal keeps that
//! across a restart. The chain still takes a certified block, and votes again after it.

use std::sync::mpsc::{SyncSender, sync_channel};

use cairn_ledger::vote::VoteKind;

use super::*;
use crate::journal::SignKind;
use cairn_consensus::message::SignedVote;

/// How long the chain's thread may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// A block that this validator has precommitted, and its transactions if they are at hand.
pub type Precommitted = (BlockId, Option<Body>);

/// Why a validator goes on voting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AbstainError {
    /// The height is not the one in progress.
    #[error("the chain has gone on meanwhile")]
    Decided,
    /// It has precommitted a block that the recovery does not name.
    #[error("it has precommitted block {0}, which the document does not name")]
    Precommitted(BlockId),
    /// The chain's thread has ended or is busy.
    #[error("the chain does not answer: try again")]
    Silent,
}

/// A question to a [`Chain`].
pub enum AbstentionRequest {
    /// See [`BlockInbox::precommitted`].
    Precommitted(SyncSender<Vec<BlockId>>),
    /// See [`BlockInbox::abstain`].
    Abstain {
        /// The height in progress.
        height: Height,
        /// The blocks that the recovery names.
        discards: Vec<BlockId>,
        /// Takes the answer, and must have room for it.
        reply: SyncSender<Result<Vec<Precommitted>, AbstainError>>,
    },
}

impl BlockInbox {
    /// The blocks that this validator has precommitted at the height in progress. Blocks the thread.
    ///
    /// # Errors
    /// When the chain does not answer.
    pub fn precommitted(&self) -> Result<Vec<BlockId>, AbstainError> {
        self.ask(AbstentionRequest::Precommitted)
    }

    /// Ends the votes of this validator at a height, durably, unless it has precommitted a block there
    /// that is not among `discards`. Returns the blocks that it has precommitted. Blocks the thread.
    ///
    /// # Errors
    /// Why it goes on voting.
    pub fn abstain(
        &self,
        height: Height,
        discards: Vec<BlockId>,
    ) -> Result<Vec<Precommitted>, AbstainError> {
        self.ask(|reply| AbstentionRequest::Abstain { height, discards, reply })?
    }

    fn ask<T>(
        &self,
        request: impl FnOnce(SyncSender<T>) -> AbstentionRequest,
    ) -> Result<T, AbstainError> {
        let (reply, answer) = sync_channel(1);
        self.inbox.put(Event::Abstention(request(reply)));
        answer.recv_timeout(ANSWER_WITHIN).map_err(|_| AbstainError::Silent)
    }
}

/// The blocks for which this validator has signed precommits at its latest height.
#[derive(Debug, Default)]
pub(super) struct OwnPrecommits(BTreeSet<(Height, BlockId)>);

impl OwnPrecommits {
    /// Those in the records of a journal.
    pub(super) fn of(records: &[Record], me: ValidatorIndex) -> Self {
        let mut own = Self::default();
        for record in records {
            match record {
                Record::Vote(vote) if vote.validator == me.peer() => own.add(vote),
                _ => {}
            }
        }
        own
    }

    pub(super) fn add(&mut self, vote: &SignedVote) {
        if let (VoteKind::Precommit, Some(block)) = (vote.kind, vote.block) {
            self.0.retain(|(height, _)| *height == vote.height);
            self.0.insert((vote.height, block));
        }
    }
}

impl<H: Host> Chain<H> {
    pub(super) fn answer_abstention(&mut self, request: AbstentionRequest) -> Result<(), Fatal> {
        // Whoever asked may have given up.
        match request {
            AbstentionRequest::Precommitted(reply) => drop(reply.send(self.precommitted())),
            AbstentionRequest::Abstain { height, discards, reply } => {
                drop(reply.send(self.abstain(height, &discards)?));
            }
        }
        Ok(())
    }

    pub(super) fn precommitted(&self) -> Vec<BlockId> {
        // A journal that lost its records still has its last signatures.
        let last =
            self.signing.journal.as_ref().and_then(|journal| journal.last(SignKind::Precommit));
        let last = last.and_then(|signature| Some((signature.height, signature.value?)));
        let all = self.signing.precommits.0.iter().copied().chain(last);
        let next = self.machine.tip().height.next();
        let open = all.filter_map(|(height, block)| (height == next).then_some(block));
        open.collect::<BTreeSet<_>>().into_iter().collect()
    }

    fn abstain(
        &mut self,
        height: Height,
        discards: &[BlockId],
    ) -> Result<Result<Vec<Precommitted>, AbstainError>, Fatal> {
        let tip = self.machine.tip().clone();
        if tip.height.next() != height || self.decided.block.is_some() {
            return Ok(Err(AbstainError::Decided));
        }
        let mut precommitted = Vec::new();
        for block in self.precommitted() {
            if !discards.contains(&block) {
                return Ok(Err(AbstainError::Precommitted(block)));
            }
            precommitted.push((block, self.executor.body_of(&block)?));
        }
        if let Some(journal) = &mut self.signing.journal {
            journal.abstain(height)?;
        }
        self.sign_only_after(tip);
        Ok(Ok(precommitted))
    }
}
