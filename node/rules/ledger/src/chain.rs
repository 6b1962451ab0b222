//! Checks that blocks from a peer, a file or another ledger are decided, and form a chain.
//!
//! These checks need no state: the certificate proves that a quorum has executed the block. A caller that has the
//! state also checks the state root and the time, with [`crate::block::follows`]. `cairn-verifier` has checks of
//! its own, so that an auditor need not read this crate.

use std::sync::Arc;

use crate::{
    block::{Block, BlockReference, Header},
    execution::Outcome,
    refusal::Refusal,
    transaction::{Parsed, parse_all_stored},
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
    if header.parent == parent.block_id { Ok(()) } else { Err(ChainFault::OtherParent) }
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
    let committed =
        block.body.iter().zip(&block.outcomes).filter(|(_, it)| **it == Outcome::Committed);
    parse_all_stored(&Vec::from_iter(committed.map(|(bytes, _)| Arc::clone(bytes))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{audit::tests::ledger, ids::Height};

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
