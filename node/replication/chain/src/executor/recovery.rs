//! Recoveries: blocks that members approve with their member keys, because too few validators can
//! vote.
//!
//! The only transactions of a recovery are *registrations* of new consensus keys. [`cairn_ledger::recovery`] has the
//! rules; this module builds and checks such a block on the tip of the store.

use std::sync::Arc;

use cairn_ledger::{
    block::{self, Block, BlockReference, Body, FederationLink, HeaderDraft, HeaderFault},
    chain::{ChainFault, check_decided, check_parent},
    cores::OneCore,
    execution::{Outcome, candidates, committed},
    federation::FederationTip,
    ids::Height,
    planted,
    recovery::{MARK, RecoveryError, is_recovery},
    vote::Certificate,
    work::Meter,
};
use cairn_store::StoreError;

use super::{ExecutedBlock, Executor, NO_OVERRUN};

/// A block's time is never before the earliest one that the tip allows. So this clock gives exactly that time, which a
/// recovery must have.
const EARLIEST_CLOCK_MS: u64 = 0;

/// Why a recovery cannot be made, or is not the next block.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoveryFault {
    /// The store cannot be read. This says nothing about the block or its sender.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The block is an ordinary one.
    #[error("it is no recovery")]
    NoRecovery,
    /// The recovery is the last stored block.
    #[error("it was applied already, as block {0}")]
    Applied(Height),
    /// The recovery continues another block than the last stored one.
    #[error("it follows block {} {}, and the last one here is {} {}", parent.height, parent.block_id, tip.height, tip.block_id)]
    OtherParent {
        /// The block that the recovery names.
        parent: BlockReference,
        /// The last stored block.
        tip: BlockReference,
    },
    /// The rules refuse one of the registrations, with this text.
    #[error("a registration is refused: {0}")]
    Refused(String),
    /// The rules for recoveries do not allow these new keys.
    #[error(transparent)]
    Rules(#[from] RecoveryError),
    /// The header differs from the result of executing the block.
    #[error(transparent)]
    Header(#[from] HeaderFault),
    /// The members have not certified the block.
    #[error(transparent)]
    Undecided(#[from] ChainFault),
}

impl Executor {
    /// Builds a recovery that registers these consensus keys, as the next block. Its certificate has no signatures
    /// yet. Returns the federation after the block, too.
    pub fn build_recovery(
        &self,
        registrations: &Body,
    ) -> Result<(Block, FederationTip), RecoveryFault> {
        let ExecutedBlock { candidates, decisions, federation, link } =
            self.execute_recovery(registrations)?;
        for outcome in &decisions.outcomes {
            if let Outcome::Refused(refusal) = outcome {
                return Err(RecoveryFault::Refused(refusal.text.to_string()));
            }
        }
        let tip = self.store.tip();
        // Nobody proposes a recovery, so its proposer and the round of its certificate are 0.
        let draft = HeaderDraft {
            tip: &tip,
            order_to: tip.order,
            federation: link,
            proposer: 0,
            now_ms: EARLIEST_CLOCK_MS,
        };
        let header = block::build_header(&OneCore, draft, &candidates, &decisions.outcomes);
        let certificate = Certificate {
            height: header.height,
            round: 0,
            block: header.id(),
            signatures: Vec::new(),
        };
        let body = registrations.clone();
        let outcomes = decisions.outcomes;
        Ok((Block { header, body, outcomes, certificate }, federation))
    }

    /// Checks whether a signed recovery is the next block. Stores nothing.
    pub fn check_recovery(&self, block: &Block) -> Result<(), RecoveryFault> {
        check_decided(&block.header, &block.certificate, self.federation.set())?;
        self.examine_recovery(block)?;
        Ok(())
    }

    /// Checks that a recovery is the next block, whoever has signed it. Returns the federation after it.
    pub fn examine_recovery(&self, block: &Block) -> Result<FederationTip, RecoveryFault> {
        let header = &block.header;
        if !is_recovery(header) {
            return Err(RecoveryFault::NoRecovery);
        }
        let tip = self.store.tip();
        if tip.block == header.id() {
            return Err(RecoveryFault::Applied(tip.height));
        }
        if check_parent(tip.reference(), header).is_err() {
            let parent = BlockReference {
                height: Height(header.height.0.saturating_sub(1)),
                block_id: header.parent,
            };
            return Err(RecoveryFault::OtherParent { parent, tip: tip.reference() });
        }
        block::follows(&tip, header, header.time_ms)?;
        let executed = self.execute_recovery(&block.body)?;
        executed.check_against(header)?;
        Ok(executed.federation)
    }

    /// Executes registrations on the last stored block. A recovery is always the first block of its run, so no unstored
    /// block lies before it.
    pub(super) fn execute_recovery(&self, body: &Body) -> Result<ExecutedBlock, RecoveryFault> {
        let candidates: Arc<[_]> = candidates(body, |_| None).into();
        let decisions =
            self.decide(&candidates, EARLIEST_CLOCK_MS, Meter::unlimited())?.expect(NO_OVERRUN);
        let height = self.store.tip().height.next();
        let committed = committed(&candidates, &decisions.outcomes);
        if planted!(RecoveryWithQuorum) {
            let (federation, link) = self.federation.after(height, committed);
            let link = link.map(|link| FederationLink { extension: MARK, ..link });
            return Ok(ExecutedBlock { candidates, decisions, federation, link });
        }
        let (federation, link) = self.federation.recovered(height, committed)?;
        Ok(ExecutedBlock { candidates, decisions, federation, link: Some(link) })
    }
}
