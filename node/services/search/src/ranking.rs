//! Scores the candidates of a text search, and orders those that match.

use cairn_ledger::{block::Place, ids::Height};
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
        if !records::is_outdated(self.store, &transaction, self.collection, self.as_of)? {
            self.matches.push(ScoredPlace { score, place });
        }
        Ok(())
    }

    pub(super) fn into_best_first(mut self) -> Vec<Place> {
        // The sort is stable: transactions with the same score stay in the order of the chain.
        self.matches.sort_by(|a, b| b.score.total_cmp(&a.score));
        self.matches.into_iter().map(|scored| scored.place).collect()
    }
}
