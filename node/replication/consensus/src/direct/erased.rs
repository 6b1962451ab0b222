//! Recognises batches in a block that a peer has sent after an erasure. A validator would otherwise keep them,
//! wait alone for their block, and propose the erased data again.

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
    let Some((_, mark)) = block.marks().next() else { return body };
    let held = held.collect::<Vec<_>>();
    let mut by_refusal = HashMap::new();
    for index in block.marks().map(|(index, _)| index as usize) {
        let outcome = &block.outcomes[index];
        let refusal = match outcome {
            Outcome::Committed => None,
            Outcome::Refused(refusal) => Some(refusal.number),
        };
        let form = |bytes: &[u8]| erased_form(bytes, outcome, mark).ok();
        let originals: &HashMap<_, _> = by_refusal
            .entry(refusal)
            .or_insert_with(|| held.iter().filter_map(|it| Some((form(it)?, *it))).collect());
        if let Some(original) = form(&block.body[index]).and_then(|it| originals.get(&it)) {
            body.to_mut()[index] = Arc::clone(original);
        }
    }
    body
}
