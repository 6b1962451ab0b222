//! The revisions of records. The index keeps each of them, so a selection finds the revision of any height.
//!
//! A *record* is an asset whose data can change. Its CREATE is revision 1, and each later revision replaces the data or
//! deletes the record. The registry of the state lists the revisions as a [`Series`].

use std::sync::Arc;

use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    register::Series,
};
use cairn_query::registers::{read_entry, read_last_entry};
use cairn_store::{StoreError, StoreReader};

use crate::{Collection, transaction::Transaction};

/// Whether a revision is the last of its record at a height, and does not delete it.
pub(super) fn is_present(
    store: &dyn StoreReader,
    revision: &Transaction<'_>,
    as_of: Height,
) -> Result<bool, StoreError> {
    let (Some(record), Some(number)) = (revision.asset(), revision.revision()) else {
        return Ok(false);
    };
    let next = revision_place(store, record, number + 1)?;
    let is_replaced = next.is_some_and(|next| next.height <= as_of);
    let is_deletion = revision.terms().retire.is_some();
    Ok(!is_replaced && !is_deletion)
}

/// Whether a text search leaves a transaction out, because its record has other data at that height.
pub(super) fn is_outdated(
    store: &dyn StoreReader,
    transaction: &Transaction<'_>,
    collection: Collection,
    as_of: Height,
) -> Result<bool, StoreError> {
    if collection != Collection::Assets || !transaction.is_revision() {
        return Ok(false);
    }
    Ok(!is_present(store, transaction, as_of)?)
}

/// The place of a record's last revision at a height.
pub(super) fn last_revision_place(
    store: &dyn StoreReader,
    record: TransactionId,
    as_of: Height,
) -> Result<Option<Place>, StoreError> {
    let end = Place { height: as_of, index: u32::MAX };
    Ok(read_last_entry(store, Series::Revisions(record), end)?.map(|entry| entry.place))
}

/// The place of a revision.
pub(super) fn revision_place(
    store: &dyn StoreReader,
    record: TransactionId,
    number: u32,
) -> Result<Option<Place>, StoreError> {
    Ok(read_entry(store, Series::Revisions(record), number)?.map(|entry| entry.place))
}

/// The bytes of a record's last revision at a place. A transfer of the record has the data of that revision.
pub(super) fn revision_at(
    store: &dyn StoreReader,
    record: TransactionId,
    place: Place,
) -> Result<Option<Arc<[u8]>>, StoreError> {
    match read_last_entry(store, Series::Revisions(record), place)? {
        Some(entry) => store.transaction(entry.place),
        None => Ok(None),
    }
}
