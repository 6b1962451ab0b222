//! The changes that one block makes to the tables of a store, in the order of the chain.
//!
//! They are computed from the [`Changes`] of a new block, or from a stored block alone when it is
//! replayed. All tables of all stores are written from them, so that both ways lead to the same
//! rows.

use std::{collections::BTreeSet, sync::Arc};

use cairn_ledger::{
    block::{Block, Header, Place},
    erasure,
    execution::{self, Outcome},
    ids::{Height, OutputReference, TransactionId},
    rules::OutputRow,
    state::{Changes, RowSum},
    transaction,
};

use crate::{StoreError, StoreReader};

/// A committed transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Committed {
    /// Its id.
    pub id: TransactionId,
    /// Its index in the block.
    pub index: u32,
    /// The asset of its outputs.
    pub asset: TransactionId,
}

/// A refused transaction whose id is readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The id that its JSON claims.
    pub id: TransactionId,
    /// Its index in the block.
    pub index: u32,
}

/// An output that the block created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Created {
    /// Its transaction and number.
    pub at: OutputReference,
    /// The index of the transaction in the block.
    pub index: u32,
    /// Its asset, amount and owners.
    pub row: OutputRow,
}

/// The rows of one block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rows {
    /// Its height.
    pub height: Height,
    /// In the order of the block.
    pub committed: Vec<Committed>,
    /// In the order of the block.
    pub refused: Vec<Refused>,
    /// In the order of the block, including outputs that the same block spends.
    pub created: Vec<Created>,
    /// All spent outputs with the spending transaction, in the order of the block, including outputs of the same block.
    pub spent: Vec<(OutputReference, TransactionId)>,
    /// The entries that the block adds to the registry. The store keeps them with the spent outputs: a key has the form
    /// of an output, and its value that of a spender.
    pub entries: Vec<(OutputReference, TransactionId)>,
}

/// What an index needs of a stored block.
#[derive(Debug)]
pub(crate) struct ParsedBlock {
    pub(crate) header: Header,
    pub(crate) rows: Rows,
}

impl Rows {
    /// The rows of a block that was just executed.
    ///
    /// # Panics
    /// When the changes do not belong to the block.
    pub(super) fn from_changes(block: &Block, changes: &Changes) -> Self {
        let mut committed = Vec::with_capacity(changes.committed.len());
        let mut created = Vec::with_capacity(changes.created.len());
        // Both lists are in the order of the block.
        let mut outputs = changes.created.iter().peekable();
        for &(id, index) in &changes.committed {
            // Every committed transaction has outputs, and all of them have the same asset.
            let mut asset = id;
            while let Some((at, row)) = outputs.next_if(|(at, _)| at.transaction == id) {
                asset = row.asset;
                created.push(Created { at: *at, index, row: row.clone() });
            }
            committed.push(Committed { id, index, asset });
        }
        assert!(outputs.next().is_none(), "only committed transactions make outputs");
        Self {
            height: block.header.height,
            committed,
            refused: refused_in(block),
            created,
            spent: changes.spent.clone(),
            entries: changes.entries.clone(),
        }
    }

    /// The rows of a stored block, with its stored outcomes.
    pub(super) fn from_block(block: &Block) -> Result<Self, &'static str> {
        let mut rows = Self {
            height: block.header.height,
            committed: Vec::new(),
            refused: refused_in(block),
            created: Vec::new(),
            spent: Vec::new(),
            entries: Vec::new(),
        };
        for (index, (bytes, outcome)) in (0..).zip(block.body.iter().zip(&block.outcomes)) {
            if *outcome != Outcome::Committed {
                continue;
            }
            let parsed = transaction::parse_stored(Arc::clone(bytes))
                .map_err(|_| "has a committed transaction that cannot be read")?;
            let id = parsed.id();
            let asset = parsed.asset();
            rows.committed.push(Committed { id, index, asset });
            let spends = parsed.inputs().iter().filter_map(|input| input.spends);
            // An output that the transaction retires, or locks for a move to another ledger, counts as spent by it.
            rows.spent.extend(spends.chain(parsed.withdrawn()).map(|at| (at, id)));
            rows.entries.extend(parsed.entries());
            rows.created.extend((0..).zip(parsed.outputs()).map(|(output_index, output)| {
                Created {
                    at: OutputReference { transaction: id, index: output_index },
                    index,
                    row: execution::row_of(asset, output),
                }
            }));
        }
        Ok(rows)
    }

    /// The rows of a block that a store has.
    pub(super) fn read_from(
        store: &(impl StoreReader + ?Sized),
        height: Height,
    ) -> Result<Self, StoreError> {
        Self::from_block(&*store.block_to_follow(height)?)
            .map_err(|_| StoreError::Damaged { height })
    }

    /// Whether both have the same rows. The order of the spenders does not count.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let spenders = |rows: &Self| rows.spenders().copied().collect::<BTreeSet<_>>();
        self.committed == other.committed
            && self.refused == other.refused
            && self.created == other.created
            && spenders(self) == spenders(other)
    }

    /// The number of rows.
    pub(super) fn len(&self) -> usize {
        self.committed.len() + self.refused.len() + self.created.len() + self.spenders().count()
    }

    /// The rows of the table of spenders: spent outputs and entries of the registry.
    pub(super) fn spenders(&self) -> impl Iterator<Item = &(OutputReference, TransactionId)> {
        self.spent.iter().chain(&self.entries)
    }

    /// The sum over the rows that never change.
    pub(super) fn sum(&self) -> RowSum {
        let mut sum = RowSum::default();
        for Committed { id, index, asset } in &self.committed {
            sum.add_committed(id, self.place(*index), asset == id);
        }
        self.spenders().for_each(|(output, spender)| sum.add_spent(output, spender));
        sum
    }

    /// The place of a transaction of this block.
    pub(super) fn place(&self, index: u32) -> Place {
        Place { height: self.height, index }
    }
}

/// The refused transactions of a block that have a readable id.
fn refused_in(block: &Block) -> Vec<Refused> {
    let mut refused = Vec::new();
    for (index, (bytes, outcome)) in (0..).zip(block.body.iter().zip(&block.outcomes)) {
        if matches!(outcome, Outcome::Refused(_))
            && let Some(id) = refused_id(bytes, outcome)
        {
            refused.push(Refused { id, index });
        }
    }
    refused
}

/// The id that a refused transaction claims. An erased one no longer has its JSON, so the id comes from what the
/// erasure has kept.
fn refused_id(bytes: &[u8], outcome: &Outcome) -> Option<TransactionId> {
    match erasure::mark_of(bytes, outcome) {
        Some(_) => erasure::refused_id(bytes, outcome),
        None => claimed_id(bytes),
    }
}

/// The id in the JSON of a transaction, if it is readable. Unlike [`transaction::claimed_id`], it skips the other
/// members without building their values. So it also finds an id in some texts that the ledger's parser rejects, such
/// as one with another member that is nested too deeply.
fn claimed_id(bytes: &[u8]) -> Option<TransactionId> {
    #[derive(serde::Deserialize)]
    struct Claims<'a> {
        #[serde(borrow)]
        id: Option<std::borrow::Cow<'a, str>>,
    }
    serde_json::from_slice::<Claims<'_>>(bytes).ok()?.id?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claimed_id_is_read_or_there_is_none() {
        let id = "ab".repeat(32);
        let cases = [
            (format!(r#"{{"id":"{id}","asset":{{"deep":[1,{{}}]}}}}"#), true),
            (format!(r#"{{"asset":1,"id":"\u0061b{}"}}"#, "ab".repeat(31)), true),
            (format!(r#"{{"id":"{id}","id":"{id}"}}"#), false),
            (r#"{"id":null}"#.to_owned(), false),
            (r#"{"id":"short"}"#.to_owned(), false),
            (r#"{"no":"id"}"#.to_owned(), false),
            ("[".repeat(100_000), false),
            ("not json".to_owned(), false),
        ];
        for (text, readable) in cases {
            assert_eq!(
                claimed_id(text.as_bytes()).map(|found| found.to_string()),
                readable.then(|| id.clone()),
                "{}",
                &text[..text.len().min(80)]
            );
        }
    }
}
