//! `/api/v1`: the API of BigchainDB 2.2.2 with the same messages, so that its drivers work.
//!
//! `parameters` parses queries, `links` serves the root documents, `transactions` submits and reads
//! transactions, and `awaited` tracks those for which a client waits. `reads` serves outputs, blocks and
//! validators, `streams` the event stream, and `texts` the search in assets and metadata, which `raw_json`
//! copies from stored transactions. The reference is BigchainDB's `bigchaindb/web/views`.
//!
//! Differences to BigchainDB, and their reasons:
//! * Bodies are compact JSON, and transactions are returned byte for byte as they were submitted;
//!   `POST` returns the request's body.
//! * A transaction that is pending already is accepted again (202) with the same outcome, so that a
//!   client that lost the response can retry. Only a request with `mode=commit` is refused, while
//!   another such request waits for the transaction. BigchainDB responds with 500, or with 400
//!   `Tx already exists in cache`.
//! * For invalid JSON, and JSON that is not an object, the response (400) has the position of the
//!   error, instead of a general message or 500.
//! * The response for an unknown route is the JSON of every other 404, not an HTML page.
//! * The status is 429 when the mempool is full, and 503 without a decision in time. BigchainDB has
//!   no equivalent.
//! * Results of a search end after [`cairn_query::ROWS_MAX`] rows or
//!   [`cairn_query::ROWS_BYTES_MAX`] bytes, with the header `Cairn-Incomplete`. Other lists are
//!   complete, or an error.
//! * Messages contain at most 100 bytes of an invalid parameter.

use std::sync::Arc;

use axum::{Router, response::Response, routing::get};
use hyper::ext::ReasonPhrase;

use crate::{Api, add_route, error::ApiError};

mod awaited;
mod links;
mod parameters;
mod raw_json;
mod reads;
mod streams;
mod texts;
mod transactions;

pub(super) use awaited::AwaitedTransactions;
pub(super) use links::forwarded_host;
pub use links::{origin, root};
pub(super) use transactions::one as transaction;

/// The version of BigchainDB with the same API.
pub(super) const UPSTREAM_VERSION: &str = "2.2.2";

/// Adds the routes.
pub(super) fn routes(router: Router<Arc<Api>>) -> Router<Arc<Api>> {
    let router = add_route(router, "/api/v1", get(links::index));
    let transaction_routes = get(transactions::list).post(transactions::post);
    let router = add_route(router, "/api/v1/transactions", transaction_routes);
    let router = add_route(router, "/api/v1/transactions/{id}", get(transactions::one));
    let router = add_route(router, "/api/v1/outputs", get(reads::outputs));
    let router = add_route(router, "/api/v1/assets", get(texts::assets));
    let router = add_route(router, "/api/v1/metadata", get(texts::metadata));
    let router = add_route(router, "/api/v1/blocks", get(reads::blocks));
    let router = add_route(router, "/api/v1/blocks/{height}", get(reads::block));
    let router = add_route(router, "/api/v1/validators", get(reads::validators));
    streams::routes(router)
}

/// Adds the routes of the port for events. Load balancers ask for its root.
pub(super) fn event_routes(router: Router<Arc<Api>>) -> Router<Arc<Api>> {
    streams::routes(router.route("/", get(root)))
}

/// The response or the failure, in BigchainDB's format.
fn respond(result: Result<Response, ApiError>) -> Response {
    result.unwrap_or_else(|failure| failure.to_v1_response())
}

/// Writes the phrase of the status as BigchainDB does: `404 NOT FOUND`. Its drivers show it.
pub(super) fn set_reason_phrase(response: &mut Response) {
    let phrase = response.status().canonical_reason().unwrap_or_default().to_ascii_uppercase();
    if let Ok(phrase) = ReasonPhrase::try_from(phrase) {
        response.extensions_mut().insert(phrase);
    }
}
