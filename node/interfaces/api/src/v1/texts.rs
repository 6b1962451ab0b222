//! Full-text search in assets and metadata.
//!
//! These routes answer as BigchainDB does, which searches its MongoDB collections `assets` and `metadata`. Here the
//! search index finds the transactions, and `collection_document` builds from each what MongoDB would have stored.

use std::{sync::Arc, time::Duration};

use axum::{
    extract::State,
    http::{HeaderValue, StatusCode, Uri},
    response::Response,
};
use cairn_ledger::{block::Place, register::DOCUMENT};
use cairn_query::{At, Query, ROWS_BYTES_MAX, ROWS_MAX, StoreError};
use cairn_search::{Collection, Words};

use super::{parameters::V1Parameters, raw_json::field, respond};
use crate::{
    Api, ApiState,
    error::ApiError,
    json_text,
    readable::{INCOMPLETE, Readable},
    with_height,
};

/// How long a search waits until the index has all stored blocks, so that a client finds the asset
/// that it just committed. BigchainDB updates its index in the commit.
const INDEX_TIMEOUT: Duration = Duration::from_secs(5);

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
    let parameters = V1Parameters::parse(uri);
    let words = V1Parameters::required("search", parameters.text("search")?)?;
    let limit = parameters.integer("limit")?;
    if words.is_empty() {
        return Err(ApiError::SearchEmpty);
    }
    // To BigchainDB a missing limit is 0, which means no limit, and MongoDB treats -5 as 5.
    let rows_max = match limit {
        None | Some(0) => ROWS_MAX,
        Some(limit) => usize::try_from(limit.unsigned_abs()).unwrap_or(ROWS_MAX).min(ROWS_MAX),
    };
    api.require_search()?;
    // An index that is a little behind after the wait will do. The response names the index's height.
    api.search.reaches(api.query.height(), INDEX_TIMEOUT).await;
    let search = Arc::clone(&api.search);
    let readable = Readable::current();
    let searching = api.read(move |query| {
        let words = readable.search_text(query, &words)?;
        let words = Words::from(&words).among(readable.classes());
        let At { height, found: matches } = search.text(collection, words, rows_max)?;
        let mut documents = read_documents(query, collection, &matches.places)?;
        documents.is_complete &= matches.is_complete;
        Ok(At { height, found: documents })
    });
    let At { height, found: documents } = searching.await?;
    crate::current::check_index(height)?;
    let mut response = with_height(height, json_text(StatusCode::OK, documents.json));
    if !documents.is_complete {
        response.headers_mut().insert(INCOMPLETE, HeaderValue::from_static("true"));
    }
    Ok(response)
}

/// The result of a search.
struct Documents {
    /// An array of documents.
    json: Vec<u8>,
    /// False if the search or the size of the array has reached a limit.
    is_complete: bool,
}

/// Reads the documents of the transactions at these places, up to [`ROWS_BYTES_MAX`].
fn read_documents(
    query: &Query,
    collection: Collection,
    places: &[Place],
) -> Result<Documents, StoreError> {
    let mut json = vec![b'['];
    let mut is_complete = true;
    for body in query.bodies_of(places) {
        if json.len() >= ROWS_BYTES_MAX {
            is_complete = false;
            break;
        }
        if let Some(document) = collection_document(collection, &body?) {
            if json.len() > 1 {
                json.push(b',');
            }
            json.extend_from_slice(&document);
        }
    }
    json.push(b']');
    Ok(Documents { json, is_complete })
}

/// The document in BigchainDB's collection for a transaction; `None` if the transaction cannot be parsed.
fn collection_document(collection: Collection, transaction: &[u8]) -> Option<Vec<u8>> {
    let asset = field(transaction, "asset")?;
    let transaction_id = field(transaction, "id")?;
    match (collection, field(asset, "id")) {
        (Collection::Assets, None) => {
            Some(join_document("data", field(asset, "data")?, transaction_id))
        }
        // A TRANSFER is found among the assets only as the last revision of a record. The record's data is then the
        // document in its metadata, which is gone once the revision is erased.
        (Collection::Assets, Some(record_id)) => {
            let data =
                field(transaction, "metadata").and_then(|metadata| field(metadata, DOCUMENT));
            Some(join_document("data", data.unwrap_or(b"null"), record_id))
        }
        (Collection::Metadata, _) => {
            Some(join_document("metadata", field(transaction, "metadata")?, transaction_id))
        }
    }
}

/// Writes `{"NAME":VALUE,"id":ID}`. `value` and `id` are JSON already.
fn join_document(name: &str, value: &[u8], id: &[u8]) -> Vec<u8> {
    let parts: [&[u8]; 7] = [b"{\"", name.as_bytes(), b"\":", value, b",\"id\":", id, b"}"];
    parts.concat()
}
