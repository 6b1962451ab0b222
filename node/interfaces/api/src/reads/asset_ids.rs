//! Distinguishes the id of an asset from the ids of its later transactions, which look the same.

use cairn_ledger::ids::{Height, TransactionId};
use cairn_query::Query;

use super::{assets::creation_place, stored::StoredTransaction};
use crate::{Api, error::ApiError};

/// The failure for an id that is no asset's. For the id of a later transaction, it names the id of the asset.
pub fn missing_asset_error(query: &Query, id: TransactionId, as_of: Height) -> ApiError {
    later_transaction_error(query, id, as_of)
        .unwrap_or_else(|| ApiError::missing("asset", id, as_of))
}

/// Rejects the id of a later transaction in the parameter `name`, where it would match nothing. An unknown id passes,
/// because its asset may still be created.
pub fn check_filter(
    query: &Query,
    name: &'static str,
    id: TransactionId,
    as_of: Height,
) -> Result<(), ApiError> {
    match later_transaction_error(query, id, as_of) {
        Some(error) => Err(ApiError::Value { name, wanted: error.to_string() }),
        None => Ok(()),
    }
}

/// Applies [`check_filter`] to several ids, on a thread that may block.
pub(crate) async fn check_filters(
    api: &Api,
    name: &'static str,
    ids: Vec<TransactionId>,
) -> Result<(), ApiError> {
    if ids.is_empty() {
        return Ok(());
    }
    let height = api.latest_height();
    api.read_blocking(move |query| {
        for id in ids {
            check_filter(query, name, id, height)?;
        }
        Ok(())
    })
    .await
}

/// [`ApiError::NotAnAsset`] if the id is that of a later transaction of an asset. A transaction that is pruned or
/// damaged here gives `None` and no error. Otherwise a request for the unspent outputs of its asset would fail,
/// although the state has them and a client needs them to spend.
pub(crate) fn later_transaction_error(
    query: &Query,
    id: TransactionId,
    as_of: Height,
) -> Option<ApiError> {
    if matches!(creation_place(query, &id, as_of), Ok(Some(_))) {
        return None;
    }
    let Ok(Some(place)) = query.committed_at(&id, as_of) else { return None };
    let asset = StoredTransaction::read(query, place, None).ok()?.asset();
    (asset != id).then_some(ApiError::NotAnAsset { id, asset })
}
