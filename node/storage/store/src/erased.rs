//! The check of a block with erased transactions before it replaces the stored one.

use cairn_ledger::block::{Block, leaf_of_parts};

use crate::StoreError;

/// The block after `edit`; `None` if that changes nothing.
///
/// # Errors
/// [`StoreError::Foreign`] when the certificate would no longer prove the block.
pub(super) fn apply_edit(
    stored: &Block,
    edit: &mut dyn FnMut(&mut Block),
) -> Result<Option<Block>, StoreError> {
    let mut block = stored.clone();
    edit(&mut block);
    if block == *stored {
        return Ok(None);
    }
    let [old, new] = [stored, &block].map(|it| it.body.iter().zip(&it.outcomes));
    let mut changed = (0..).zip(old.zip(new)).filter(|(_, (old, new))| old != new);
    // A leaf of protocol 1 is the hash of the whole transaction.
    let is_proven = stored.header.federation.is_some()
        && (&block.header, &block.certificate) == (&stored.header, &stored.certificate)
        && (block.body.len(), block.outcomes.len()) == (stored.body.len(), stored.outcomes.len())
        && changed.all(|(index, (old, new))| {
            leaf_of_parts(index, old.0, old.1) == leaf_of_parts(index, new.0, new.1)
        });
    if !is_proven {
        let height = stored.header.height;
        return Err(StoreError::Foreign(format!(
            "erasing would change the hash of block {height}"
        )));
    }
    Ok(Some(block))
}
