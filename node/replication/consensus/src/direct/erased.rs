//! Recognises batches in a block that a peer has sent after an erasure. A validator would otherwise keep them,
//! wait alone for their block, and propose the erased data again.
//!
//! A batch is recognised in a block by the bytes of its transactions, and an [erasure](cairn_ledger::erasure) changes
//! these bytes. A *mark* shows which transactions of a block are erased. The held transactions are erased in the same
//! way here, to find the originals.

use std::{borrow::Cow, collections::HashMap, sync::Arc};

use cairn_ledger::{
    block::{Block, Body},
    erasure::erased_form,
    execution::Outcome,
};

/// The body of a block, with those of the `held` transactions that it has in erased form put back.
pub(crate) fn as_proposed<'b, 'h>(
    block: &'b Block,
    held: impl Iterator<Item = &'h Arc<[u8]>>,
) -> Cow<'b, Body> {
    let mut body = Cow::Borrowed(&block.body);
    // An erased form contains its mark, and the marks of a block may differ. So both the held transactions and the
    // erased ones are given the same mark, which replaces an earlier one, before they are compared. Any mark will do.
    let Some((_, common_mark)) = block.marks().next() else { return body };
    let held = held.collect::<Vec<_>>();
    // The erased form depends on whether the transaction was refused, and on the refusal's number, but on no other part
    // of the outcome. So the held transactions are indexed once for each number, and once for `None`: committed.
    let mut originals_by_refusal = HashMap::new();
    for index in block.marks().map(|(index, _)| index as usize) {
        let outcome = &block.outcomes[index];
        let refusal = match outcome {
            Outcome::Committed => None,
            Outcome::Refused(refusal) => Some(refusal.number),
        };
        // An error means that no erasure can cover the transaction, so it is not the original of an erased one.
        let erase = |bytes: &[u8]| erased_form(bytes, outcome, common_mark).ok();
        let originals: &HashMap<_, _> = originals_by_refusal.entry(refusal).or_insert_with(|| {
            held.iter().filter_map(|bytes| Some((erase(bytes)?, *bytes))).collect()
        });
        if let Some(erased) = erase(&block.body[index])
            && let Some(original) = originals.get(&erased)
        {
            body.to_mut()[index] = Arc::clone(original);
        }
    }
    body
}
