//! Full-text search in assets and metadata.
//!
//! These routes answer as BigchainDB does, which searches its MongoDB collections `assets` and `metadata`. Here the
//! search index finds the transactions, and `collection_document` builds from each what MongoDB would have stored.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    http::{HeaderName, HeaderValue, StatusCode, Uri},
    response::Response,
};

use super::{
    super::{Api, ApiState, error::ApiError, json_text, with_height},
    parameters::Parameters,
    raw_json::field,
    respond,
};
use cairn_ledger::register::DOCUMENT;
use cairn_query::{At, ROWS_BYTES_MAX, ROWS_MAX};
use cairn_search::Collection;

/// How long a search waits until the index has all stored blocks, so that a client finds the asset
/// that it just committed. BigchainDB updates its index in the commit.
const INDEX_TIMEOUT: Duration = Duration::from_secs(5);

/// Marks a list that ended at a limit, so that other rows may match too.
const INCOMPLETE: HeaderName = HeaderName::from_static("cairn-incomplete");

/// `GET /api/v1/assets?search&limit`.
pub(super) async fn assets(State(api): ApiState, uri: Uri) -> Response {
    respond(search_words(&api, &uri, Collection::Assets).await)
}

/// `GET /api/v1/metadata?search&limit`.
pub(super) async fn metadata(State(api): ApiState, uri: Uri) -> Response {
    respond(search_words(&api, &uri, Collection::Metadata).await)
}

async fn search_words(
    api: &Arc<Api>,
    uri: &Uri,
    collection: Collection,
) -> Result<Response, ApiError> {
    let parameters = Parameters::of(uri);
    let words = Parameters::required("search", parameters.text("search")?)?;
    let limit = parameters.integer("limit")?;
    if words.is_empty() {
        return Err(ApiError::SearchEmpty);
    }
    // To BigchainDB a missing limit is 0, which means no limit, and MongoDB treats -5 as 5.
    let rows_max = match limit {
        None | Some(0) => ROWS_MAX,
        Some(limit) => usize::try_from(limit.unsigned_abs()).map_or(ROWS_MAX, |n| n.min(ROWS_MAX)),
    };
    api.require_search()?;
    // If the index is still behind after the wait, the search runs anyway. The response names the index's height.
    api.search.reaches(api.query.height(), INDEX_TIMEOUT).await;
    let search = Arc::clone(&api.search);
    let answer = api.read(move |query| {
        let At { height, found } = search.text(collection, &words, rows_max)?;
        let mut text = vec![b'['];
        let mut is_complete = found.is_complete;
        for place in found.places {
            if text.len() >= ROWS_BYTES_MAX {
                is_complete = false;
                break;
            }
            if let Some(row) = collection_document(collection, &query.body_of(place)?) {
                if text.len() > 1 {
                    text.push(b',');
                }
                text.extend_from_slice(&row);
            }
        }
        text.push(b']');
        Ok(At { height, found: (text, is_complete) })
    });
    let At { height, found: (text, is_complete) } = answer.await?;
    let mut response = with_height(height, json_text(StatusCode::OK, text));
    if !is_complete {
        response.headers_mut().insert(INCOMPLETE, HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// The document in BigchainDB's collection for a transaction; `None` if it cannot be parsed.
fn collection_document(collection: Collection, transaction: &[u8]) -> Option<Vec<u8>> {
    let asset = field(transaction, "asset")?;
    let own_id = field(transaction, "id")?;
    let (name, value, id) = match (collection, field(asset, "id")) {
        (Collection::Assets, None) => ("data", field(asset, "data")?, own_id),
        // A TRANSFER is found among the assets only as the last revision of a record. The record's data is then the
        // document in its metadata, which is gone once the revision is erased.
        (Collection::Assets, Some(record)) => {
            let document =
                field(transaction, "metadata").and_then(|metadata| field(metadata, DOCUMENT));
            ("data", document.unwrap_or(b"null"), record)
        }
        (Collection::Metadata, _) => ("metadata", field(transaction, "metadata")?, own_id),
    };
    let name = format!("{{\"{name}\":");
    Some([name.as_bytes(), value, b",\"id\":", id, b"}"].concat())
}
