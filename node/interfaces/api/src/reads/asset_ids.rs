//! Tells the id of an asset from the ids of its later transactions, which look the same.

use std::sync::Arc;

use cairn_ledger::ids::{Height, TransactionId};
use cairn_query::{At, Query};

use super::{assets::creation_place, stored::StoredTransaction};
use crate::{Api, error::ApiError};

/// The failure for an id of no asset. It names the right id, if this one is of a later transaction.
pub fn missing_asset_error(query: &Query, id: TransactionId, as_of: Height) -> ApiError {
    mistake(query, id, as_of).unwrap_or_else(|| ApiError::missing("asset", id, as_of))
}

/// Refuses the id of a later transaction in a filter, where it would match nothing. An unknown id passes,
/// because its asset may still be created.
pub fn check_filter(
    query: &Query,
    name: &'static str,
    id: TransactionId,
    as_of: Height,
) -> Result<(), ApiError> {
    mistake(query, id, as_of)
        .map_or(Ok(()), |why| Err(ApiError::Value { name, wanted: why.to_string() }))
}

/// The same for several ids, on a thread that may block.
pub(crate) async fn check_filters(
    api: &Arc<Api>,
    name: &'static str,
    ids: Vec<TransactionId>,
) -> Result<(), ApiError> {
    if ids.is_empty() {
        return Ok(());
    }
    let height = api.latest();
    let checked = api.read(move |query| {
        let found = ids.into_iter().try_for_each(|id| check_filter(query, name, id, height));
        Ok(At { height, found })
    });
    checked.await?.found
}

/// A transaction that is pruned or damaged here counts as no mistake, so that its asset stays spendable.
pub(crate) fn mistake(query: &Query, id: TransactionId, as_of: Height) -> Option<ApiError> {
    if matches!(creation_place(query, &id, as_of), Ok(Some(_))) {
        return None;
    }
    let place = query.committed_at(&id, as_of).ok()??;
    let asset = StoredTransaction::at(query, place, None).ok()?.0.asset();
    (asset != id).then_some(ApiError::NotAnAsset { id, asset })
}
