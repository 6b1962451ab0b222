//! The checks of a block from a peer or a backup, before it is stored in place of one that the store lacks.

use cairn_ledger::{block::Block, genesis::Genesis};

use crate::StoreError;

/// Checks that the block has the id of this chain, that its certificate is for it, and that its header contains the
/// hash of its transactions and outcomes. It does not compare the block with the stored ones, so a certified block of
/// another branch passes.
///
/// # Errors
/// [`StoreError::Foreign`], with the reason.
pub(super) fn check(block: &Block, genesis: &Genesis) -> Result<(), StoreError> {
    let Block { header, certificate, .. } = block;
    let foreign = |why: String| StoreError::Foreign(format!("block {}: {why}", header.height));
    if header.chain != genesis.chain() {
        return Err(foreign("is of another chain".to_owned()));
    }
    if !certificate.is_for(header) {
        return Err(foreign("has the certificate of another block".to_owned()));
    }
    // Only a header of protocol 1 has no `federation`, and its validators are those of the genesis. The store does not
    // know the validators of later blocks, so its user has to verify their certificates: before a repair, or in the
    // check that it sets with `BackupBlocks::with_certificate_check`.
    if header.federation.is_none() {
        certificate.verify_by(genesis.set()).map_err(|error| foreign(error.to_string()))?;
    }
    let validators = genesis.validators().len();
    // Decoding compares the transactions and the outcomes with the hashes in the header.
    Block::decode(&block.encode(validators), validators)
        .map_err(|error| foreign(error.to_string()))?;
    Ok(())
}
