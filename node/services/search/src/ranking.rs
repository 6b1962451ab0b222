//! Scores the candidates of a text search, and orders those that match.

use cairn_ledger::{block::Place, ids::Height};
use cairn_query::origin::first_transaction;
use cairn_store::{StoreError, StoreReader};

use crate::{Collection, records, text::TextQuery, transaction::Transaction};

/// The transactions that have matched a text search so far.
pub(super) struct Ranking<'s> {
    store: &'s dyn StoreReader,
    collection: Collection,
    query: &'s TextQuery,
    as_of: Height,
    matches: Vec<ScoredPlace>,
}

struct ScoredPlace {
    score: f64,
    place: Place,
}

impl<'s> Ranking<'s> {
    pub(super) fn new(
        store: &'s dyn StoreReader,
        collection: Collection,
        query: &'s TextQuery,
        as_of: Height,
    ) -> Self {
        Self { store, collection, query, as_of, matches: Vec::new() }
    }

    /// Keeps a transaction if it matches. The caller adds transactions in the order of the chain.
    pub(super) fn add(&mut self, place: Place, bytes: &[u8]) -> Result<(), StoreError> {
        let Some(transaction) = Transaction::parse(bytes) else { return Ok(()) };
        let Some(score) = transaction.score(self.collection, self.query) else { return Ok(()) };
        if self.has_label(&transaction)?
            && !records::is_outdated(self.store, &transaction, self.collection, self.as_of)?
        {
            self.matches.push(ScoredPlace { score, place });
        }
        Ok(())
    }

    fn has_label(&self, transaction: &Transaction<'_>) -> Result<bool, StoreError> {
        let wanted = self.query.label.as_slice();
        let mut bytes = None;
        if !transaction.creates_asset()
            && transaction.needs_origin(wanted)
            && let Some(asset) = transaction.asset()
            && let Some(place) = first_transaction(self.store, &asset)?
        {
            bytes = self.store.transaction(place)?;
        }
        let creation = bytes.as_deref().and_then(Transaction::parse);
        Ok(transaction.has_labels(wanted, creation.as_ref()))
    }

    pub(super) fn into_best_first(mut self) -> Vec<Place> {
        // The sort is stable: transactions with the same score stay in the order of the chain.
        self.matches.sort_by(|a, b| b.score.total_cmp(&a.score));
        self.matches.into_iter().map(|scored| scored.place).collect()
    }
}
