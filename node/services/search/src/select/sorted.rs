//! The outputs of an owner or an asset that are to be sorted by a field. The store has them in the order of the chain,
//! so all are read for each page.

use cairn_ledger::ids::OutputReference;
use cairn_store::{Spent, UnspentRange};

use super::{
    EXAMINED_MAX, check_examined_limit,
    reader::{Candidate, RowReader},
};
use crate::{SearchError, order::PositionedRow};

impl RowReader<'_> {
    /// All matching outputs of the selected owner or asset after the page token, unsorted.
    pub(super) fn read_outputs_to_sort(&mut self) -> Result<Vec<PositionedRow>, SearchError> {
        let selection = self.selection;
        let candidates = if let Some(outputs) = self.list_outputs()? {
            self.explanation.index = if selection.owner.is_some() { "owners" } else { "assets" };
            check_examined_limit(
                outputs.len(),
                "the owner has too many outputs to sort them by a field: leave out `sort`",
            )?;
            self.explanation.steps.push(format!("{} outputs are sorted", outputs.len()));
            self.locate_outputs(outputs)?
        } else if let Some(asset) = &selection.asset {
            self.explanation.index = "assets";
            let places = self.store.transactions_of(asset, EXAMINED_MAX + 1)?;
            check_examined_limit(
                places.len(),
                "the asset has too many transactions to sort its outputs by a field: leave out `sort`",
            )?;
            self.explanation.steps.push(format!("the asset has {} transactions", places.len()));
            places.into_iter().map(Candidate::with_all_outputs).collect()
        } else {
            // A selection with neither an owner nor an asset uses the search index, and does not come here.
            Vec::new()
        };
        Ok(self.read_candidates(&candidates)?)
    }

    /// The selected unspent outputs, or else the outputs of the selected owner. `None` if the transactions of the
    /// asset are to be read instead.
    fn list_outputs(&self) -> Result<Option<Vec<OutputReference>>, SearchError> {
        let outputs: Vec<OutputReference> = if let Some(list) = self.selection.unspent_list() {
            let range = UnspentRange::first(list, self.as_of, EXAMINED_MAX + 1);
            let unspent = range.read_bounded(|range| self.store.unspent_outputs(range))?;
            // The list was not read to its end: it has too many unspent outputs, or too many others between them.
            if unspent.next.is_some() {
                let advice = "there are too many outputs to sort them by a field: leave out `sort`";
                return Err(SearchError::TooMuch(advice.to_owned()));
            }
            unspent.outputs.into_iter().map(|output| output.at).collect()
        } else if let Some(owner) = &self.selection.owner {
            self.store.outputs_of(owner, Spent::Either, EXAMINED_MAX + 1)?
        } else {
            return Ok(None);
        };
        // There are too many outputs to sort, but the selected asset may have few enough transactions to read instead.
        if outputs.len() > EXAMINED_MAX && self.selection.asset.is_some() {
            return Ok(None);
        }
        Ok(Some(outputs))
    }
}
