//! Reads the revisions of records.

use std::{collections::BTreeMap, sync::Arc};

use cairn_api_types::{Asset, AssetClass, Raw, registers::Record};
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    register::{DOCUMENT, Series},
};
use cairn_query::{Query, StoreError, unreadable};

use super::{
    assets::{asset_of, creation_place},
    stored::{StoredTransaction, decision_time},
};

/// The revision at `place`, and the size of its transaction in bytes.
pub fn revision_at(
    query: &Query,
    place: Place,
    body: Option<&Arc<[u8]>>,
) -> Result<(Record, usize), StoreError> {
    let (mut stored, bytes) = StoredTransaction::at(query, place, body)?;
    let number =
        stored.register.revision_number().ok_or_else(|| unreadable(place, "it is no revision"))?;
    let mut record = Record::new(stored.asset(), (number, stored.id), decision_time(query, place)?);
    let class = stored.register.revision.take().map(|it| it.class).or(stored.terms.class.take());
    record.class_version = class.as_ref().map_or(0, |it| it.version);
    record.class = match class {
        Some(named) if number > 1 && named.version > 1 => {
            class_at_creation(query, record.id, place)?
        }
        named => named.map(|it| AssetClass { name: it.name, version: it.version }),
    };
    (record.deleted, record.signers, record.erased) =
        (stored.terms.retire.is_some(), stored.signers(), stored.erased.take());
    record.withdrawn = record.deleted && stored.register.authority.is_some();
    record.data = match &stored.metadata {
        Some(metadata) if number > 1 => {
            let members = serde_json::from_str::<BTreeMap<String, Raw>>(metadata.get());
            members.map_err(|error| unreadable(place, error))?.remove(DOCUMENT).flatten()
        }
        Some(_) | None => stored.data(),
    };
    Ok((record, bytes.len()))
}

/// From protocol 5 on, a revision can name a later version. The state has the first one too, but only with the whole class.
fn class_at_creation(
    query: &Query,
    record: TransactionId,
    revision: Place,
) -> Result<Option<AssetClass>, StoreError> {
    match query.committed_at(&record, revision.height)?.filter(|it| it.height > query.dropped_to())
    {
        Some(place) => Ok(AssetClass::of(&StoredTransaction::at(query, place, None)?.0.terms)),
        None => {
            let class = query.class_reference(record)?;
            Ok(class.map(|it| AssetClass { name: it.name, version: it.version }))
        }
    }
}

/// The asset that the transaction at `place` has created or revised, with its data at `as_of`, and the number of bytes
/// that were read.
pub fn present_asset(
    query: &Query,
    place: Place,
    body: Option<&Arc<[u8]>>,
    as_of: Height,
) -> Result<(Asset, usize), StoreError> {
    let (stored, bytes) = StoredTransaction::at(query, place, body)?;
    let id = stored.asset();
    let last = stored
        .register
        .revision_number()
        .map(|_| query.last_series_entry(Series::Revisions(id), as_of));
    let Some(last) = last.transpose()?.flatten().filter(|it| it.number > 1) else {
        return Ok((asset_of(query, place, stored)?, bytes.len()));
    };
    let first = creation_place(query, &id, as_of)?
        .ok_or_else(|| unreadable(place, "its record is missing"))?;
    let (creation, created_bytes) = StoredTransaction::at(query, first, None)?;
    let (Record { data, erased, .. }, revised_bytes) = revision_at(query, last.place, None)?;
    Ok((
        Asset { data, erased, ..asset_of(query, first, creation)? },
        created_bytes.len() + revised_bytes,
    ))
}
