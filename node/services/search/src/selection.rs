//! A query for rows, and the page that answers it.

use std::{ops::RangeInclusive, sync::Arc};

use cairn_api_types::Unseen;
use cairn_ledger::{
    block::Place,
    class::Class,
    ids::{Height, OutputReference, PublicKey, TransactionId},
};
use cairn_store::{OutputPlace, UnspentList};

use crate::{
    Filter, Label, Path, SearchError,
    order::{Order, Position},
};

/// The kind of rows that a selection returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rows {
    /// Assets: `asset.…` is the asset's data, `metadata.…` the metadata of the transaction that
    /// created it. The row of a record is its last revision, and a deleted one has none.
    Assets,
    /// Only the records among the assets.
    Records,
    /// All revisions of records, the deletions too.
    Revisions,
    /// Outputs: `asset.…` is the data of the asset of which they hold a share, `metadata.…` the
    /// metadata of the transaction that created the output.
    Outputs,
    /// Classes. The caller adds [`Label::NewClass`] to the labels, so that the index proposes only transactions that
    /// have classes. A delivery can have several, which [`Row::output`] numbers.
    Classes,
    /// Committed transactions: `asset.…` is the data of their asset, `metadata.…` their own metadata.
    Transactions,
}

/// The order of the rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SortBy {
    /// The order of the chain.
    #[default]
    Chain,
    /// By a field: numbers and times first, then other strings by their first 256 bytes. In both directions, rows
    /// without a number or a string there come last. Of several values at one path, the first
    /// counts.
    Field(Path),
}

/// A query for rows: conditions, order and start.
#[derive(Clone, Debug, PartialEq)]
pub struct Selection {
    /// What each row is: an asset, an output, and so on.
    pub rows: Rows,
    /// Only rows that match this filter.
    pub filter: Option<Filter>,
    /// Only rows whose transaction has all of these labels.
    pub labels: Vec<Label>,
    /// Only rows whose transaction is in one of these blocks.
    pub heights: RangeInclusive<Height>,
    /// Only outputs that have this key among their owners.
    pub owner: Option<PublicKey>,
    /// Only outputs of this asset.
    pub asset: Option<TransactionId>,
    /// Only outputs that were spent (`true`) or unspent (`false`) at the height `as_of`.
    pub spent: Option<bool>,
    /// The order of the rows, which is ascending unless `descending` is set.
    pub sort: SortBy,
    /// Reverses the order. Rows with the same value in a field stay in the order of the chain.
    pub descending: bool,
    /// Starts after this row.
    pub after: Option<PageToken>,
    /// The state at this height. The index must have reached it, unless [`crate::Search::can_select_at`]
    /// holds.
    pub as_of: Height,
    /// Maximum number of rows.
    pub most: usize,
}

impl Selection {
    /// The first 100 rows of a kind, in the order of the chain.
    pub fn all(rows: Rows, as_of: Height) -> Self {
        Self {
            rows,
            filter: None,
            labels: Vec::new(),
            heights: Height(0)..=Height(u64::MAX),
            owner: None,
            asset: None,
            spent: None,
            sort: SortBy::Chain,
            descending: false,
            after: None,
            as_of,
            most: 100,
        }
    }

    /// Makes filter and order compare the strings of a field as numbers or as times, if the schema of `class` has the
    /// `format` `decimal` or `date-time` for that field. A range up to a time with a zone needs no class.
    pub fn apply_types(&mut self, class: Option<&Class>) {
        if let Some(filter) = &mut self.filter {
            filter.condition.apply_types(&|path| path.type_in(class));
        }
        if let SortBy::Field(path) = &mut self.sort {
            path.strings = path.type_in(class);
        }
    }

    /// The list of the store that has all rows, if they are the unspent outputs of an owner or an asset.
    pub fn unspent_list(&self) -> Option<UnspentList> {
        if self.rows != Rows::Outputs || self.spent != Some(false) {
            return None;
        }
        UnspentList::new(self.owner, self.asset)
    }

    /// Whether the rows are found with the search index, and not by their owner or asset.
    pub fn needs_index(&self) -> bool {
        self.rows != Rows::Outputs || (self.owner.is_none() && self.asset.is_none())
    }

    /// Whether the row of a record is its last revision. Among [`Rows::Assets`] the row is the record's CREATE instead
    /// if a label, such as an id or a parent, describes a single transaction and not its asset.
    pub(crate) fn follows_records(&self) -> bool {
        self.rows == Rows::Records
            || (self.rows == Rows::Assets && self.labels.iter().all(Label::is_inherited))
    }

    /// Whether it filters or sorts by fields.
    pub(crate) fn uses_fields(&self) -> bool {
        self.filter.is_some() || self.sort != SortBy::Chain
    }

    pub(crate) fn order(&self) -> Order<'_> {
        Order { sort: &self.sort, descending: self.descending }
    }

    /// The position of the row after which the page starts; `None` for the first page.
    pub(crate) fn start_after(&self) -> Result<Option<Position>, SearchError> {
        match &self.after {
            Some(page_token) => Position::from_token(page_token, &self.order()).map(Some),
            None => Ok(None),
        }
    }
}

/// The end of a page, as opaque bytes. They have the same meaning on every validator of the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PageToken(pub Vec<u8>);

impl PageToken {
    /// The end of a page of outputs in the order of the chain.
    pub fn after_output(place: OutputPlace) -> Self {
        Position::from_output(place).page_token()
    }

    /// The output with which a page of outputs has ended.
    ///
    /// # Errors
    /// When it is the token of another order.
    pub fn output_place(&self) -> Result<OutputPlace, SearchError> {
        let order = Order { sort: &SortBy::Chain, descending: false };
        Ok(Position::from_token(self, &order)?.output_place())
    }
}

/// An asset, an output, a class or a transaction that a selection has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The position of the row's transaction: the one that created the asset, the output or the class, or the selected
    /// revision or transaction itself.
    pub place: Place,
    /// The id of that transaction.
    pub transaction: TransactionId,
    /// The index of the output, or for [`Rows::Classes`] that of the class among the new classes of the transaction.
    /// `None` for all other rows.
    pub output: Option<u32>,
    /// The transaction that had spent the output at the height `as_of`.
    pub spent_by: Option<TransactionId>,
    /// The bytes of the transaction, if the search has read them and kept them, so that they need
    /// not be read again.
    pub body: Option<Arc<[u8]>>,
}

impl Row {
    /// The output that the row describes; `None` for an asset or a transaction. It means nothing for a class.
    pub(crate) fn output_reference(&self) -> Option<OutputReference> {
        self.output.map(|index| OutputReference { transaction: self.transaction, index })
    }
}

/// A page of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// At most [`Selection::most`] rows. A page may be short although `next` is set.
    pub rows: Vec<Row>,
    /// The start of the next page, if there may be one.
    pub next: Option<PageToken>,
    /// The causes for which the filter could not judge rows that were read. [`crate::Search::unseen`] adds the others.
    pub(crate) unseen: Unseen,
    /// The index that was used, and the work that the page took.
    pub explanation: Explanation,
}

/// How a page was found.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Explanation {
    /// The index that was used: `fields`, `owners`, `assets` (the transactions of one asset), or
    /// `chain`.
    pub index: &'static str,
    /// One line for each part of the selection, with its cost.
    pub steps: Vec<String>,
    /// Number of transactions that were read.
    pub examined: u64,
}
