//! The changes that one block makes to the tables of a store, in the order of the chain.
//!
//! They are computed from the [`Changes`] of a new block, or from a stored block alone when it is
//! replayed. All tables of all stores are written from them, so that both ways lead to the same
//! rows.

use std::{ops::Range, sync::Arc};

use cairn_ledger::{
    block::{Block, Place},
    encoding::{DecodeError, Reader, Writer},
    erasure,
    execution::{self, Outcome},
    ids::{Height, OutputReference, TransactionId},
    rules::OutputRow,
    state::{Changes, RowSum},
    transaction,
};

/// A committed transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Committed {
    pub(super) id: TransactionId,
    /// Its index in the block.
    pub(super) index: u32,
    pub(super) asset: TransactionId,
}

/// An output that the block created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Created {
    pub(super) at: OutputReference,
    /// The index of the transaction in the block.
    pub(super) index: u32,
    pub(super) row: OutputRow,
}

/// The rows of one block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rows {
    pub(super) height: Height,
    /// The end of each transaction in the body of the block, including length prefixes. It is used
    /// to read single transactions.
    pub(super) ends: Vec<u32>,
    /// In the order of the block.
    pub(super) committed: Vec<Committed>,
    /// Refused transactions with a readable id, and their index.
    pub(super) refused: Vec<(TransactionId, u32)>,
    /// In the order of the block, including outputs that the same block spends.
    pub(super) created: Vec<Created>,
    /// All spent outputs with the spending transaction, including outputs of the same block.
    pub(super) spent: Vec<(OutputReference, TransactionId)>,
    /// The entries of the registry.
    pub(super) entries: Vec<(OutputReference, TransactionId)>,
}

impl Rows {
    /// The rows of a block that was just executed.
    ///
    /// # Panics
    /// When the changes do not belong to the block.
    pub(super) fn of(block: &Block, changes: &Changes) -> Self {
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
            ends: ends(block),
            committed,
            refused: refused(block),
            created,
            spent: changes.spent.clone(),
            entries: changes.entries.clone(),
        }
    }

    /// The rows of a stored block, with its stored outcomes.
    pub(super) fn replayed(block: &Block) -> Result<Self, &'static str> {
        let mut rows = Self {
            height: block.header.height,
            ends: ends(block),
            committed: Vec::new(),
            refused: refused(block),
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
            let (id, asset) = (parsed.id(), parsed.asset());
            rows.committed.push(Committed { id, index, asset });
            let spends = parsed.inputs().iter().filter_map(|input| input.spends);
            rows.spent.extend(spends.chain(parsed.withdrawn()).map(|at| (at, id)));
            rows.entries.extend(parsed.entries());
            rows.created.extend((0..).zip(parsed.outputs()).map(|(output, made)| Created {
                at: OutputReference { transaction: id, index: output },
                index,
                row: execution::row_of(asset, made),
            }));
        }
        Ok(rows)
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
        self.spenders().for_each(|it| sum.add_spender(it));
        sum
    }

    /// The range of a transaction in the body of the block.
    pub(super) fn body(&self, index: u32) -> Option<Range<usize>> {
        let index = index as usize;
        let end = *self.ends.get(index)? as usize;
        let before = index.checked_sub(1).map_or(0, |before| self.ends[before]) as usize;
        // The length prefix comes first.
        Some(before + 4..end)
    }

    /// The place of a transaction of this block.
    pub(super) fn place(&self, index: u32) -> Place {
        Place { height: self.height, index }
    }
}

/// Writes a place so that the bytes sort in the order of the chain.
pub(super) fn put_place(writer: &mut Writer, place: Place) {
    writer.u64(place.height.0).u32(place.index);
}

/// Reads a place.
pub(super) fn take_place(reader: &mut Reader<'_>) -> Result<Place, DecodeError> {
    Ok(Place { height: Height(reader.u64()?), index: reader.u32()? })
}

/// The end of each transaction in the body of the block.
pub(super) fn ends(block: &Block) -> Vec<u32> {
    let lengths = block.body.iter().map(|bytes| {
        4 + u32::try_from(bytes.len()).expect("limits keep transactions far below 4 GiB")
    });
    lengths
        .scan(0, |end, length| {
            *end += length;
            Some(*end)
        })
        .collect()
}

/// The refused transactions of a block that have a readable id.
pub(super) fn refused(block: &Block) -> Vec<(TransactionId, u32)> {
    (0..)
        .zip(block.body.iter().zip(&block.outcomes))
        .filter(|(_, (_, outcome))| matches!(outcome, Outcome::Refused(_)))
        .filter_map(|(index, (bytes, outcome))| Some((refused_id(bytes, outcome)?, index)))
        .collect()
}

fn refused_id(bytes: &[u8], outcome: &Outcome) -> Option<TransactionId> {
    match erasure::mark_of(bytes, outcome) {
        Some(_) => erasure::refused_id(bytes, outcome),
        None => claimed_id(bytes),
    }
}

/// The id in the JSON of a transaction, if it is readable.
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
