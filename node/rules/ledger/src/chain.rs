//! Checks that blocks from a peer, a file or another ledger are decided, and form a chain. [`Ancestry`] decides for
//! validators, observers, sinks and restores whether that is the chain of their trust file.
//!
//! These checks need no state: the certificate proves that a quorum has executed the block. A caller that has the
//! state also checks the state root and the time, with [`crate::block::follows`]. `cairn-verifier` has checks of
//! its own, so that an auditor need not read this crate.

use std::sync::Arc;

use crate::{
    block::{Block, BlockReference, Header, Lineage},
    execution::Outcome,
    federation::FederationTip,
    ids::Height,
    recovery::is_recovery,
    refusal::Refusal,
    transaction::{Parsed, parse_all_stored},
    trust::{Trust, TrustError},
    validator_set::ValidatorSet,
    vote::{Certificate, CertificateError},
};

/// Why a block does not continue a chain.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ChainFault {
    /// Blocks were left out or repeated.
    #[error("it does not have the next height")]
    OtherHeight,
    /// The block has the next height, on another branch.
    #[error("it does not follow the block before it")]
    OtherParent,
    /// The certificate names another height or block.
    #[error("its certificate is for another block")]
    OtherCertificate,
    /// The certificate lacks the signatures of a quorum.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The header commits to other voters or other recoveries than the reader knows.
    #[error("it names other validators or recoveries")]
    OtherLineage,
    /// The trust file excludes the block.
    #[error(transparent)]
    Untrusted(#[from] TrustFault),
}

/// Why a block is not of the chain that a trust file names.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TrustFault {
    /// The file names another block at this height, or other validators.
    #[error(transparent)]
    Contradicted(#[from] TrustError),
    /// The block is of a branch that the members have abandoned with this recovery.
    #[error("its chain lacks the recovery {0} of the trust file")]
    MissedRecovery(BlockReference),
    /// This recovery begins a branch that does not lead to the checkpoint.
    #[error(
        "its chain has the recovery {0} before the checkpoint, and the trust file does not name it"
    )]
    EarlyRecovery(BlockReference),
}

/// A reader's knowledge of the chain before a block: its trust file, the validators and the recoveries.
#[derive(Clone, Copy, Debug)]
pub struct Ancestry<'a> {
    trust: &'a Trust,
    voters: &'a ValidatorSet,
    since: Height,
    recoveries: &'a [BlockReference],
}

impl<'a> Ancestry<'a> {
    /// The ancestry of a block on which `voters` vote. They have voted on each block after the height `since`.
    /// `recoveries` are those of the chain, oldest first, and may include some after the block.
    pub fn with_voters(
        trust: &'a Trust,
        voters: &'a ValidatorSet,
        since: Height,
        recoveries: &'a [BlockReference],
    ) -> Self {
        Self { trust, voters, since, recoveries }
    }

    /// The ancestry of a block on which this federation votes.
    pub fn of(trust: &'a Trust, federation: &'a FederationTip) -> Self {
        Self::with_voters(trust, federation.set(), federation.changed(), federation.recoveries())
    }

    /// Checks that the voters have decided a header, that it names them and the recoveries, and that the trust
    /// file allows it. A reader that has the block before it also calls [`check_parent`].
    pub fn check(&self, header: &Header, certificate: &Certificate) -> Result<(), ChainFault> {
        check_decided(header, certificate, self.voters)?;
        // A header names its voters and the recoveries only from protocol 3 on.
        if let Some(lineage) = header.federation.as_ref().and_then(|link| link.lineage) {
            let earlier =
                self.recoveries.partition_point(|recovery| recovery.height < header.height);
            if lineage != Lineage::of(self.voters, &self.recoveries[..earlier]) {
                return Err(ChainFault::OtherLineage);
            }
        }
        Ok(self.check_trusted(header)?)
    }

    /// Checks only that the trust file allows a header. It is for a reader that verifies the certificate earlier,
    /// and executes the block.
    pub fn check_trusted(&self, header: &Header) -> Result<(), TrustFault> {
        self.trust.check(header)?;
        self.check_before(header.height)
    }

    /// Checks that the chain before a height has the recoveries of the trust file, and the validators of its
    /// checkpoint. It needs no header.
    pub fn check_before(&self, height: Height) -> Result<(), TrustFault> {
        for recovery in self.trust.recoveries() {
            if recovery.height < height && !self.recoveries.contains(recovery) {
                return Err(TrustFault::MissedRecovery(*recovery));
            }
        }
        // If the validators have not changed since the checkpoint, they must be those that the checkpoint names.
        if let Some(checkpoint) = self.trust.checkpoint()
            && (self.since..height).contains(&checkpoint.block.height)
            && *checkpoint.validators != *self.voters
        {
            return Err(TrustError::OtherValidators(checkpoint.block.height).into());
        }
        Ok(())
    }

    /// Checks that the trust file names each recovery at or below the height of its checkpoint, including `header` if
    /// that is one.
    ///
    /// A recovery that the file does not name begins a branch that cannot lead to the checkpoint. A reader would notice
    /// that only on reaching the checkpoint's height, which is too late if it passes each block on at once.
    pub fn check_early_recoveries(&self, header: &Header) -> Result<(), TrustFault> {
        let Some(checkpoint) = self.trust.checkpoint() else { return Ok(()) };
        let new_recovery = is_recovery(header).then(|| header.reference());
        for recovery in self.recoveries.iter().copied().chain(new_recovery) {
            let is_early = recovery.height <= checkpoint.block.height;
            if is_early && !self.trust.blocks().any(|trusted| trusted == recovery) {
                return Err(TrustFault::EarlyRecovery(recovery));
            }
        }
        Ok(())
    }
}

/// Checks that a block directly follows `parent`, and that a quorum of `voters` has decided it.
pub fn check_next(
    parent: BlockReference,
    block: &Block,
    voters: &ValidatorSet,
) -> Result<(), ChainFault> {
    check_parent(parent, &block.header)?;
    check_decided(&block.header, &block.certificate, voters)
}

/// Checks that a header directly follows `parent`. It verifies no signature.
pub fn check_parent(parent: BlockReference, header: &Header) -> Result<(), ChainFault> {
    if parent.height.0.checked_add(1) != Some(header.height.0) {
        return Err(ChainFault::OtherHeight);
    }
    if header.parent != parent.block_id {
        return Err(ChainFault::OtherParent);
    }
    Ok(())
}

/// Checks that a certificate is for this header, and that a quorum of `voters` has signed it.
pub fn check_decided(
    header: &Header,
    certificate: &Certificate,
    voters: &ValidatorSet,
) -> Result<(), ChainFault> {
    if !certificate.is_for(header) {
        return Err(ChainFault::OtherCertificate);
    }
    Ok(certificate.verify_header(header, voters)?)
}

/// Parses the transactions that a block has committed, from which [`crate::federation::FederationTip::follow`]
/// computes the voters of the next block. In a decided block, only a transaction of a later protocol is an error.
pub fn parse_committed(block: &Block) -> Vec<Result<Parsed, Refusal>> {
    let mut committed = Vec::new();
    for (bytes, outcome) in block.body.iter().zip(&block.outcomes) {
        if *outcome == Outcome::Committed {
            committed.push(Arc::clone(bytes));
        }
    }
    parse_all_stored(&committed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::tests::ledger;

    #[test]
    fn a_block_continues_a_chain_only_after_its_parent_and_with_its_own_certificate() {
        let (genesis, blocks) = ledger();
        let [first, second, third] = [0, 1, 2].map(|at| Block::decode(&blocks[at], 4).unwrap());
        let parent = first.header.reference();
        let check = |parent, block: &Block| check_next(parent, block, genesis.set());
        assert_eq!(check(parent, &second), Ok(()));
        assert_eq!(check(parent, &third), Err(ChainFault::OtherHeight));
        let last = BlockReference { height: Height(u64::MAX), ..parent };
        assert_eq!(check(last, &second), Err(ChainFault::OtherHeight));
        let other = BlockReference { block_id: third.header.id(), ..parent };
        assert_eq!(check(other, &second), Err(ChainFault::OtherParent));

        let borrowed = Block { certificate: first.certificate, ..second.clone() };
        assert_eq!(check(parent, &borrowed), Err(ChainFault::OtherCertificate));
        let mut weak = second;
        weak.certificate.signatures.pop();
        assert_eq!(
            check(parent, &weak),
            Err(CertificateError::Quorum { have: 2, total: 4 }.into())
        );
    }
}
