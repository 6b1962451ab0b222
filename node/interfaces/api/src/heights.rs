//! Waits until the store, the search index or the history of the federation has reached a height, and finds the
//! height for a time. Every wait is short: a client that gets an error can ask another validator.

use std::{sync::Arc, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::Height;
use cairn_query::LastChange;

use crate::{Api, error::ApiError};

/// A query without a height waits for the search index only if that is at most this many blocks behind.
const INDEX_LAG_BLOCKS_MAX: u64 = 64;

/// How long a query without a height waits for the search index.
const INDEX_LAG_TIMEOUT: Duration = Duration::from_secs(2);

/// Waits until a block is stored here.
pub(crate) async fn wait_until_stored(api: &Api, wanted: Height) -> Result<(), ApiError> {
    if api.query.reaches(wanted, api.settings.height_timeout).await {
        return Ok(());
    }
    Err(ApiError::HeightNotReached { wanted, reached: api.query.height() })
}

/// Waits until searches are complete up to a height.
pub(crate) async fn wait_until_searchable(api: &Api, wanted: Height) -> Result<(), ApiError> {
    api.require_search()?;
    if api.search.reaches(wanted, api.settings.height_timeout).await {
        return Ok(());
    }
    let reached = api.search.height()?;
    match api.search.stalled_because() {
        Some(reason) => Err(ApiError::StoreUnavailable(format!(
            "its search index stays at block {reached}: {reason}"
        ))),
        None => Err(ApiError::HeightNotReached { wanted, reached }),
    }
}

/// Waits until the history of the federation has the last stored block, and returns that block's height. After a
/// block that changes the validators, this takes until their epoch begins.
pub(crate) async fn wait_for_federation(api: &Api) -> Result<Height, ApiError> {
    let LastChange { height, changed } = api.query.last_change();
    let stopwatch = Stopwatch::start();
    while api.query.history().tip().changed() < changed {
        if stopwatch.elapsed() > api.settings.height_timeout {
            return Err(ApiError::StoreUnavailable("the validators are changing".to_owned()));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(height)
}

/// The height for searches without `as_of`. It is the height of the index, after a short wait for the ledger's last
/// block, so that clients find what they just committed. An index that is far behind is not waited for.
pub async fn newest_searchable_height(api: &Arc<Api>) -> Result<Height, ApiError> {
    api.require_search()?;
    let tip = api.query.height();
    let is_far_behind = api
        .search
        .read_height()
        .is_some_and(|indexed| tip.0.saturating_sub(indexed.0) > INDEX_LAG_BLOCKS_MAX);
    if !is_far_behind {
        // A timeout is no error: the search then answers at the lower height.
        api.search.reaches(tip, INDEX_LAG_TIMEOUT).await;
    }
    Ok(api.search.height()?)
}

/// The height of the last block up to `as_of` whose time is at most `until_ms`; 0 if there is none.
pub async fn last_height_until(
    api: &Arc<Api>,
    until_ms: u64,
    as_of: Height,
) -> Result<Height, ApiError> {
    api.read_blocking(move |query| {
        let heights = query.heights_between(None, Some(until_ms), as_of)?;
        Ok(*heights.end())
    })
    .await
}
