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
    Measured,
    assets::{asset_from_creation, creation_place},
    stored::{StoredTransaction, decision_time},
};

/// The revision of a record at `place`. `body` has its transaction, if the caller has read it.
pub fn revision_at(
    query: &Query,
    place: Place,
    body: Option<&Arc<[u8]>>,
) -> Result<Measured<Record>, StoreError> {
    let mut stored = StoredTransaction::read(query, place, body)?;
    let bytes = stored.size_bytes;
    let number =
        stored.register.revision_number().ok_or_else(|| unreadable(place, "it is no revision"))?;
    let mut record = Record::new(stored.asset(), (number, stored.id), decision_time(query, place)?);

    // A later revision names its class in the term `revision`, and the creation in the term `class`.
    let named_class = match stored.register.revision.take() {
        Some(revision) => Some(revision.class),
        None => stored.terms.class.take(),
    };
    record.class_version = named_class.as_ref().map_or(0, |class| class.version);
    // `record.class` has the version with which the record was created. A later revision names that version or a newer
    // one, so the creation must be looked up only if it names a version above 1.
    record.class = match named_class {
        Some(class) if number > 1 && class.version > 1 => {
            class_at_creation(query, record.id, place)?
        }
        Some(class) => Some(AssetClass { name: class.name, version: class.version }),
        None => None,
    };
    record.deleted = stored.terms.retire.is_some();
    record.withdrawn = record.deleted && stored.register.authority.is_some();
    record.signers = stored.signers();
    record.erased = stored.erased.take();
    // The creation has the data in its asset, and a later revision in its metadata.
    record.data = match &stored.metadata {
        Some(metadata) if number > 1 => {
            let members = serde_json::from_str::<BTreeMap<String, Raw>>(metadata.get());
            members.map_err(|error| unreadable(place, error))?.remove(DOCUMENT).flatten()
        }
        Some(_) | None => stored.data(),
    };
    Ok(Measured { value: record, bytes })
}

/// The version of its class with which a record was created. From protocol 5 on, a revision can name a later version.
fn class_at_creation(
    query: &Query,
    record: TransactionId,
    revision: Place,
) -> Result<Option<AssetClass>, StoreError> {
    // `class_reference` finds this version in the state, but reads the whole class for it. So the creation is read
    // instead, unless its block is pruned or only in a backup.
    if let Some(creation) = query.committed_at(&record, revision.height)?
        && creation.height > query.dropped_to()
    {
        return Ok(AssetClass::of(&StoredTransaction::read(query, creation, None)?.terms));
    }
    let class = query.class_reference(record)?;
    Ok(class.map(|class| AssetClass { name: class.name, version: class.version }))
}

/// The asset that the transaction at `place` has created or revised, with the data that it has at `as_of`.
pub fn present_asset(
    query: &Query,
    place: Place,
    body: Option<&Arc<[u8]>>,
    as_of: Height,
) -> Result<Measured<Asset>, StoreError> {
    let stored = StoredTransaction::read(query, place, body)?;
    let id = stored.asset();
    let is_record = stored.register.revision_number().is_some();
    let last_revision =
        if is_record { query.last_series_entry(Series::Revisions(id), as_of)? } else { None };
    let Some(last_revision) = last_revision.filter(|revision| revision.number > 1) else {
        let bytes = stored.size_bytes;
        return Ok(Measured { value: asset_from_creation(query, place, stored)?, bytes });
    };

    let first_place = creation_place(query, &id, as_of)?
        .ok_or_else(|| unreadable(place, "its record is missing"))?;
    let creation = StoredTransaction::read(query, first_place, None)?;
    let revision = revision_at(query, last_revision.place, None)?;
    let bytes = creation.size_bytes + revision.bytes;
    let mut asset = asset_from_creation(query, first_place, creation)?;
    asset.data = revision.value.data;
    asset.erased = revision.value.erased;
    Ok(Measured { value: asset, bytes })
}
