//! Reads the outputs of a page from their transactions.

use std::collections::{HashMap, hash_map::Entry};

use cairn_api_types::{AssetHome, AssetOrigin, DecisionTime, Output, Reference};
use cairn_ledger::{block::Place, ids::TransactionId};
use cairn_query::{Query, StoreError, unreadable};
use cairn_search::Row;

use super::lists::{Shown, Size};
use crate::reads::stored::{StoredTransaction, decision_time};

/// Reads the outputs of one page. It keeps the last transaction, because the outputs of a transaction follow each other
/// in a page, and it reads each asset once.
pub(super) struct OutputReader {
    /// Whether the outputs get the origin of their asset.
    with_asset: bool,
    last: Option<ReadTransaction>,
    assets: HashMap<TransactionId, ReadAsset>,
}

struct ReadTransaction {
    place: Place,
    stored: StoredTransaction,
    bytes: usize,
    created: DecisionTime,
}

#[derive(Clone)]
struct ReadAsset {
    home: Option<AssetHome>,
    origin: Option<AssetOrigin>,
}

impl OutputReader {
    pub(super) fn new(with_asset: bool) -> Self {
        Self { with_asset, last: None, assets: HashMap::new() }
    }

    pub(super) fn show(&mut self, query: &Query, row: &Row) -> Shown<Output> {
        let transaction = match self.last.take().filter(|last| last.place == row.place) {
            Some(known) => known,
            None => {
                let (stored, bytes) = StoredTransaction::at(query, row.place, row.body.as_ref())?;
                let created = decision_time(query, row.place)?;
                ReadTransaction { place: row.place, stored, bytes: bytes.len(), created }
            }
        };
        let asset_id = transaction.stored.asset();
        let ReadAsset { home, origin } = self.asset(query, asset_id)?;
        let ReadTransaction { stored, bytes, created, .. } = self.last.insert(transaction);
        // Every row of a list of outputs has an index.
        let output_index = row.output.unwrap_or_default();
        let output = stored.outputs.get(output_index as usize);
        let output = output
            .ok_or_else(|| unreadable(row.place, format!("it has no output {output_index}")))?;
        let shown = Output {
            output: Reference { transaction_id: row.transaction, output_index },
            asset_id,
            home,
            amount: output.amount.clone(),
            public_keys: output.public_keys.clone(),
            condition: output.condition.clone(),
            metadata: stored.metadata.clone(),
            created: *created,
            spent_by: row.spent_by,
            retired: output.retired,
            moved_to: output.moved_to,
            escrow: output.escrow,
            asset: origin,
            pruned: false,
            erased: stored.erased.clone(),
        };
        let text_bytes = shown.metadata.as_ref().map_or(0, |metadata| metadata.get().len())
            + shown.condition.get().len();
        Ok((Some(shown), Size { read: *bytes, shown: text_bytes }))
    }

    fn asset(&mut self, query: &Query, id: TransactionId) -> Result<ReadAsset, StoreError> {
        Ok(match self.assets.entry(id) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(entry) => {
                let origin = if self.with_asset { query.origin(&id)? } else { None };
                entry.insert(ReadAsset { home: query.home_of(id)?, origin }).clone()
            }
        })
    }
}
