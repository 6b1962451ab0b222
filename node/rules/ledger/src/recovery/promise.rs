//! What one validator has approved and signed in the recoveries of one height, and what it may still
//! approve and sign. Two recoveries of a height get no certificates while validators with less than a
//! third of the voting power break these rules, or forget their promise.

use serde::{Deserialize, Serialize};

use crate::ids::BlockId;

/// A validator approves a round at most so far ahead of its own, so that no document uses up all
/// rounds. The limit does not apply to a round that a quorum has approved already.
pub const ROUND_STEP_MAX: u32 = 1000;

/// The state of one validator. It must be durable before an approval or a signature leaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Promise {
    /// The latest round in which it took part, and its block there.
    pub latest: Option<(u32, BlockId)>,
    /// The latest round in which it signed a certificate, and that block.
    pub locked: Option<(u32, BlockId)>,
}

/// Why a validator does not take part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PromiseError {
    /// It took part in a later round, or with another block in this one.
    #[error("another recovery was signed in round {0}")]
    Superseded(u32),
    /// It signed the certificate of another block.
    #[error(
        "another recovery may be complete since round {0}, and this one does not carry it forward"
    )]
    Locked(u32),
    /// The round is more than [`ROUND_STEP_MAX`] ahead.
    #[error("its round is more than {ROUND_STEP_MAX} ahead of the last one here")]
    TooFar,
}

impl Promise {
    /// The latest round in which it took part.
    pub fn round(&self) -> Option<u32> {
        self.latest.map(|(round, _)| round)
    }

    /// Approves a block in a round. `proven` is a round, this one or an earlier one, in which more than
    /// two thirds of the voting power are known to have approved that block.
    ///
    /// # Errors
    /// When the approval could help a second block to a certificate. Nothing changes then.
    pub fn approve(
        &mut self,
        round: u32,
        block: BlockId,
        proven: Option<u32>,
    ) -> Result<(), PromiseError> {
        // If a quorum has already approved the block in this round, a further approval decides nothing, and needs no
        // check. It only shows that this validator has promised to cast no ordinary vote.
        if proven != Some(round) {
            self.check_approval(round, block, proven)?;
        }
        if self.round() < Some(round) {
            self.latest = Some((round, block));
        }
        Ok(())
    }

    fn check_approval(
        &self,
        round: u32,
        block: BlockId,
        proven: Option<u32>,
    ) -> Result<(), PromiseError> {
        if let Some((latest_round, approved)) = self.latest
            && (latest_round > round || (latest_round == round && approved != block))
        {
            return Err(PromiseError::Superseded(latest_round));
        }
        if round > self.round().unwrap_or(0).saturating_add(ROUND_STEP_MAX) {
            return Err(PromiseError::TooFar);
        }
        // Only a quorum in a round after the lock frees the validator for another block. `None` is below every round.
        match self.locked {
            Some((since, locked)) if locked != block && proven <= Some(since) => {
                Err(PromiseError::Locked(since))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Signs the certificate of a block that more than two thirds of the voting power have approved in
    /// this round.
    ///
    /// # Errors
    /// When the validator has left the round, or has signed another block in it. Nothing changes then.
    pub fn sign(&mut self, round: u32, block: BlockId) -> Result<(), PromiseError> {
        if let Some(latest_round) = self.round()
            && latest_round > round
        {
            return Err(PromiseError::Superseded(latest_round));
        }
        // A lock of an earlier round is no obstacle: a quorum in a later round frees the validator, as in an approval.
        if self.locked.is_some_and(|(since, locked)| since == round && locked != block) {
            return Err(PromiseError::Locked(round));
        }
        self.latest = Some((round, block));
        self.locked = Some((round, block));
        Ok(())
    }
}

/// The round of a new document: the one after the highest that the validators report as their latest. It is at most
/// [`ROUND_STEP_MAX`] above the lowest report, so a false high report cannot put it too far ahead for the others.
pub fn next_round(reported: impl Iterator<Item = Option<u32>> + Clone) -> u32 {
    let lowest = reported.clone().min().flatten().unwrap_or(0);
    let after_all = reported.max().flatten().map_or(0, |round| round.saturating_add(1));
    after_all.min(lowest.saturating_add(ROUND_STEP_MAX))
}
