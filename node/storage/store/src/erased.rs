//! The check of a block with erased transactions before it replaces the stored one.

use cairn_ledger::block::{Block, leaf_of_parts};

use crate::StoreError;

/// Applies `edit` to a copy of the block; `None` if that changes nothing.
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
    if !has_same_proof(stored, &block) {
        let height = stored.header.height;
        return Err(StoreError::Foreign(format!(
            "erasing would change the hash of block {height}"
        )));
    }
    Ok(Some(block))
}

/// Whether the header and the certificate of the stored block also prove the edited one.
fn has_same_proof(stored: &Block, edited: &Block) -> bool {
    // Only a header of protocol 1 has no `federation`. A leaf of that protocol is the hash of the whole transaction, so
    // no part of it can be erased.
    let is_erasable = stored.header.federation.is_some();
    let has_same_frame = edited.header == stored.header
        && edited.certificate == stored.certificate
        && edited.body.len() == stored.body.len()
        && edited.outcomes.len() == stored.outcomes.len();
    if !is_erasable || !has_same_frame {
        return false;
    }
    let before = stored.body.iter().zip(&stored.outcomes);
    let after = edited.body.iter().zip(&edited.outcomes);
    // `leaf_of_parts` gives the certified leaf, except for a refused transaction from protocol 3 on. That leaf also
    // covers the id and the asset that the transaction claims (see `leaf_in`), so this check misses a change of those
    // two. It relies on `Block::erase`, which copies them into the erased form.
    (0..).zip(before.zip(after)).all(|(index, ((old_text, old_outcome), (text, outcome)))| {
        let is_unchanged = old_text == text && old_outcome == outcome;
        is_unchanged
            || leaf_of_parts(index, old_text, old_outcome) == leaf_of_parts(index, text, outcome)
    })
}
