//! The revisions of records. Each has a document of its own, so a selection at any height finds the one of that height.

use std::sync::Arc;

use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    register::Series,
};
use cairn_query::registers::{read_entry, read_last_entry};
use cairn_store::{StoreError, StoreReader};

use crate::{Collection, document::Transaction};

/// Whether a revision is the last of its record at a height, and does not delete it.
pub(super) fn is_present(
    store: &dyn StoreReader,
    revision: &Transaction<'_>,
    as_of: Height,
) -> Result<bool, StoreError> {
    let (Some(record), Some(number)) = (revision.asset(), revision.revision()) else {
        return Ok(false);
    };
    let next = place_of(store, record, number + 1)?;
    Ok(revision.terms().retire.is_none() && next.is_none_or(|it| it.height > as_of))
}

/// Whether a text search leaves a transaction out, because its record has other data at that height.
pub(super) fn is_outdated(
    store: &dyn StoreReader,
    transaction: &Transaction<'_>,
    collection: Collection,
    as_of: Height,
) -> Result<bool, StoreError> {
    let is_revision = collection == Collection::Assets && transaction.revision().is_some();
    Ok(is_revision && !is_present(store, transaction, as_of)?)
}

/// The place of a record's last revision at a height.
pub(super) fn last_place(
    store: &dyn StoreReader,
    record: TransactionId,
    as_of: Height,
) -> Result<Option<Place>, StoreError> {
    let end = Place { height: as_of, index: u32::MAX };
    Ok(read_last_entry(store, Series::Revisions(record), end)?.map(|it| it.place))
}

/// The place of a revision.
pub(super) fn place_of(
    store: &dyn StoreReader,
    record: TransactionId,
    number: u32,
) -> Result<Option<Place>, StoreError> {
    Ok(read_entry(store, Series::Revisions(record), number)?.map(|it| it.place))
}

/// The revision whose data a record has at a place, where its owner changes.
pub(super) fn revision_at(
    store: &dyn StoreReader,
    record: TransactionId,
    place: Place,
) -> Result<Option<Arc<[u8]>>, StoreError> {
    read_last_entry(store, Series::Revisions(record), place)?
        .map_or(Ok(None), |it| store.transaction(it.place))
}
