//! The postings of a stored block. Those of plain transfers follow from the store's rows; other texts are parsed.

use std::{collections::BTreeMap, iter, sync::Arc};

use cairn_api_types::Reference;
use cairn_ledger::{
    block::Block,
    condition::Fingerprint,
    ids::{OutputReference, TransactionId},
    json::{self, JSON_DEPTH_MAX},
    rules::OutputRow,
    transaction::{Parsed, parse_all_stored},
};
use cairn_store::{StoreError, StoreReader};

use crate::{
    posting::Posting,
    rows::{Owners, Shares},
};

/// The terms that change no posting. The libraries add the first to each payment.
const NEUTRAL_TERMS: [&str; 4] = ["idempotency", "salt", "chain", "until"];

/// The postings of a block, each with the index of its transaction.
pub(crate) fn postings(
    store: &dyn StoreReader,
    block: &Block,
) -> Result<Vec<(u32, Posting)>, StoreError> {
    let outlines = outlines(store, block)?;
    let others = outlines.iter().filter(|it| !it.is_plain);
    let texts: Vec<_> = others.map(|it| Arc::clone(&block.body[it.index as usize])).collect();
    let mut parsed = parse_all_stored(&texts).into_iter();
    let mut postings = Vec::with_capacity(outlines.len());
    for outline in outlines {
        let index = outline.index;
        if outline.is_plain {
            postings.push((index, outline.into_plain()));
            continue;
        }
        let Some(Ok(transaction)) = parsed.next() else {
            return Err(StoreError::Damaged { height: block.header.height });
        };
        postings.extend(outline.with_text(&transaction).map(|it| (index, it)));
    }
    Ok(postings)
}

/// What the store's rows say about a committed transaction. They have the [`Shares`] only of simple outputs.
pub(crate) struct Outline {
    index: u32,
    id: TransactionId,
    asset: TransactionId,
    inputs: Vec<(OutputReference, Option<Shares>)>,
    outputs: Vec<(u32, Option<Shares>)>,
    /// Whether it is a transfer without terms that concern accounts, all of whose inputs and outputs are simple.
    pub(crate) is_plain: bool,
}

/// The outlines of all committed transactions of a block.
pub(crate) fn outlines(store: &dyn StoreReader, block: &Block) -> Result<Vec<Outline>, StoreError> {
    let height = block.header.height;
    let rows = store.rows(height)?;
    let references: Vec<_> = rows.spent.iter().map(|(at, _)| *at).collect();
    let found: Option<Vec<OutputRow>> = store.output_rows(&references)?.into_iter().collect();
    let found = found.ok_or_else(|| {
        StoreError::Unreachable(format!("the store lacks an output that block {height} spends"))
    })?;
    let mut spent = rows.spent.iter().zip(&found).peekable();
    let mut created = rows.created.iter().peekable();
    let mut outlines = Vec::with_capacity(rows.committed.len());
    for committed in &rows.committed {
        let index = committed.index;
        let id = committed.id;
        let asset = committed.asset;
        let text = block.body.get(index as usize).ok_or(StoreError::Damaged { height })?;
        let inputs: Vec<_> = iter::from_fn(|| spent.next_if(|((_, spender), _)| *spender == id))
            .map(|((at, _), row)| (*at, simple_shares(row)))
            .collect();
        let outputs: Vec<_> = iter::from_fn(|| created.next_if(|it| it.index == index))
            .map(|it| (it.at.index, simple_shares(&it.row)))
            .collect();
        let is_plain = asset != id
            && !inputs.is_empty()
            && inputs.iter().all(|(_, shares)| shares.is_some())
            && outputs.iter().all(|(_, shares)| shares.is_some())
            && !may_have_terms(text);
        outlines.push(Outline { index, id, asset, inputs, outputs, is_plain });
    }
    Ok(outlines)
}

impl Outline {
    /// The posting of a plain transfer. Only its one key can have signed for a simple output.
    fn into_plain(self) -> Posting {
        let mut posting = Posting { id: self.id, asset: self.asset, ..Posting::default() };
        for (at, shares) in self.inputs {
            let spent = Reference { transaction_id: at.transaction, output_index: at.index };
            let signers = shares.as_ref().map(|it| it.owners.keys.clone()).unwrap_or_default();
            posting.inputs.push((spent, signers));
            posting.simple_inputs.push(shares);
        }
        let outputs = self.outputs.into_iter();
        posting.outputs = outputs.filter_map(|(index, shares)| Some((index, shares?))).collect();
        posting
    }

    fn with_text(self, transaction: &Parsed) -> Option<Posting> {
        let mut posting = Posting::of(transaction)?;
        let mut known: BTreeMap<_, _> = self.inputs.into_iter().collect();
        let inputs = posting.inputs.iter().map(|(at, _)| OutputReference::from(*at));
        posting.simple_inputs = inputs.map(|at| known.remove(&at).flatten()).collect();
        let complex = self.outputs.iter().filter(|(_, shares)| shares.is_none());
        posting.complex_outputs = complex.map(|(index, _)| *index).collect();
        Some(posting)
    }
}

/// The shares of a simple output: its condition is the signature of its one listed owner. An imported output may list
/// another key than its condition has.
pub(crate) fn simple_shares(row: &OutputRow) -> Option<Shares> {
    let [key] = *row.owners else { return None };
    (row.condition == Fingerprint::of_key(&key)).then(|| Shares {
        owners: Owners { keys: vec![key], signatures: 1, receiver: None },
        amount: row.amount,
    })
}

/// Whether a text may have terms that concern accounts: it has the reserved name with such terms, or an escape that may
/// be a part of a name.
fn may_have_terms(text: &[u8]) -> bool {
    let mut is_repeated = false;
    memchr::memchr2_iter(b'$', b'\\', text).any(|at| match text[at..].strip_prefix(b"$cairn") {
        // Only the first name is examined, so that the work does not grow with the square of a text.
        Some(rest) => {
            std::mem::replace(&mut is_repeated, true) || has_only_neutral_terms(rest) != Some(true)
        }
        None => text[at..].starts_with(b"\\u00"),
    })
}

/// Takes the text after the reserved name. `None` unless an object follows at once.
fn has_only_neutral_terms(text: &[u8]) -> Option<bool> {
    let text = std::str::from_utf8(text.strip_prefix(b"\":")?).ok()?;
    let (terms, _) = json::parse_prefix(text, JSON_DEPTH_MAX)?;
    Some(terms.as_object()?.iter().all(|(name, _)| NEUTRAL_TERMS.contains(&name.as_ref())))
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::PublicKey;

    use super::*;

    #[test]
    fn terms_are_noticed_in_any_spelling() {
        let table = [
            (r#"{"metadata":null}"#, false),
            (r#"{"metadata":{"price":"$5\n"}}"#, false),
            (r#"{"metadata":{"$cairn":{"idempotency":{"key":"5d"},"salt":"0a"}}}"#, false),
            (r#"{"metadata":{"$cairn":{"idempotency":{"key":"5d"},"retire":0}}}"#, true),
            (r#"{"metadata":{"$cairn" :{"retire":0}}}"#, true),
            (r#"{"metadata":{"a":{"$cairn":{"salt":"0a"}},"$cairn":{"retire":0}}}"#, true),
            (r#"{"metadata":{"\u0024cairn":{}}}"#, true),
            (r#"{"metadata":{"$cair\u006e":{}}}"#, true),
        ];
        for (text, expected) in table {
            assert_eq!(may_have_terms(text.as_bytes()), expected, "{text}");
        }
    }

    #[test]
    fn an_output_that_lists_another_key_than_its_condition_is_not_simple() {
        let row = |listed| OutputRow {
            asset: TransactionId::default(),
            amount: 1,
            condition: Fingerprint::of_key(&PublicKey([1; 32])),
            owners: Box::new([PublicKey([listed; 32])]),
        };
        assert!(simple_shares(&row(1)).is_some());
        assert!(simple_shares(&row(2)).is_none());
    }
}
