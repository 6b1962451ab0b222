//! The revisions of records. Each has a document of its own, so a selection at any height finds the one of that height.

use std::sync::Arc;

use cairn_ledger::{block::Place, ids::TransactionId, register::Series};
use cairn_query::registers::{entry_of, last_of};
use cairn_store::{StoreError, StoreReader};

/// The place of a revision.
pub(super) fn place_of(
    store: &dyn StoreReader,
    record: TransactionId,
    number: u32,
) -> Result<Option<Place>, StoreError> {
    Ok(entry_of(store, Series::Revisions(record), number)?.map(|it| it.place))
}

/// The revision whose data a record has at a place, where its owner changes.
pub(super) fn revision_at(
    store: &dyn StoreReader,
    record: TransactionId,
    place: Place,
) -> Result<Option<Arc<[u8]>>, StoreError> {
    last_of(store, Series::Revisions(record), place)?
        .map_or(Ok(None), |it| store.transaction(it.place))
}
