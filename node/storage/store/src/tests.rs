//! The tests that all stores share.

pub(crate) mod contract;
mod retrying;

/// A backup with these blocks.
pub(crate) fn backup_of(
    federation: &crate::testing::Federation,
    blocks: &[std::sync::Arc<cairn_ledger::block::Block>],
) -> crate::BackupBlocks {
    let validators = federation.genesis.validators().len();
    let encoded = Vec::from_iter(blocks.iter().map(|block| block.encode(validators)));
    crate::BackupBlocks::new(&federation.genesis, move |first| {
        Ok(Box::new(encoded.clone().into_iter().skip(first.0 as usize - 1).map(Ok)))
    })
}
