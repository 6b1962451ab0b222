//! `/api/v2`: Cairn's own API. The crate `cairn-api-types` declares its responses.
//!
//! Most modules have the routes of one subject. Each route has a handler, from whose doc comment and attribute
//! `openapi` generates the OpenAPI document. The handler calls a function that can fail with an [`ApiError`].
//!
//! * `batch` submits transactions, and `transactions` returns the status of one.
//! * `select` finds assets, outputs, transactions and statements.
//!
//! These modules have the parts that the routes share:
//!
//! * `parameters` parses queries.
//! * `cursor` encodes the position in a list.
//! * `filters` describes the parameters that select rows of the search index, and `criteria` parses them.
//! * `lists` reads a page of such rows, or counts them.

use std::sync::Arc;

use axum::{
    Router,
    response::Response,
    routing::{MethodRouter, get, post},
};

use crate::{Api, add_route, error::ApiError};

mod accounts;
mod assets;
pub(super) mod batch;
pub(super) mod blocks;
mod bulk;
pub(crate) mod certify;
mod classes;
pub(super) mod criteria;
mod cursor;
mod digests;
pub(crate) mod erasures;
mod federation;
mod feed;
mod filters;
mod funds;
mod idempotency;
mod lineage;
mod links;
mod lists;
mod lookups;
mod motions;
mod moves;
pub(crate) mod openapi;
mod output_reader;
pub(super) mod parameters;
mod policy;
mod receipts;
mod records;
mod refunds;
mod related;
pub(super) mod select;
mod signers;
mod standing;
mod state_outputs;
mod stream;
pub(super) mod transactions;

/// Every documented route, with its path in the OpenAPI document.
pub(super) fn documented_routes() -> Vec<(&'static str, MethodRouter<Arc<Api>>)> {
    vec![
        ("/api/v2", get(federation::index)),
        ("/api/v2/transactions", post(batch::post).get(select::transactions)),
        ("/api/v2/transactions/count", get(select::count_transactions)),
        ("/api/v2/transactions/{id}", get(transactions::one)),
        ("/api/v2/transactions/{id}/receipt", get(transactions::receipt)),
        ("/api/v2/transactions/{id}/group", get(related::group)),
        ("/api/v2/transactions/{id}/refunds", get(refunds::of_payment)),
        ("/api/v2/bodies/{hash}", get(related::body)),
        ("/api/v2/idempotency-keys/{payer}/{key}", get(idempotency::one)),
        ("/api/v2/receipts/verify", post(receipts::verify)),
        ("/api/v2/trust", get(receipts::trust)),
        ("/api/v2/digest", get(digests::certified)),
        ("/api/v2/digest/inclusion", get(digests::inclusion)),
        ("/api/v2/digest/consistency", get(digests::consistency)),
        ("/api/v2/assets", get(select::assets)),
        ("/api/v2/assets/count", get(select::count_assets)),
        ("/api/v2/assets/{id}", get(assets::one)),
        ("/api/v2/assets/{id}/history", get(assets::history)),
        ("/api/v2/assets/{id}/ancestors", get(lineage::ancestors)),
        ("/api/v2/assets/{id}/descendants", get(lineage::descendants)),
        ("/api/v2/assets/{id}/standing", get(standing::of_asset)),
        ("/api/v2/records", get(records::list)),
        ("/api/v2/records/count", get(records::count)),
        ("/api/v2/records/{id}", get(records::one)),
        ("/api/v2/records/{id}/revisions", get(records::revisions)),
        ("/api/v2/revisions", get(records::all_revisions)),
        ("/api/v2/claims", post(records::claims)),
        ("/api/v2/classes/{name}/admissions", get(standing::admissions)),
        ("/api/v2/classes/{name}/freezes", get(standing::freezes)),
        ("/api/v2/outputs", get(select::outputs)),
        ("/api/v2/outputs/{id}/{index}/spender", get(related::spender)),
        ("/api/v2/statements", get(select::statements)),
        ("/api/v2/classes", get(classes::list)),
        ("/api/v2/classes/{name}", get(classes::one)),
        ("/api/v2/lookups", post(lookups::many)),
        ("/api/v2/reads", post(bulk::many)),
        ("/api/v2/funds", post(funds::many)),
        ("/api/v2/unique-values", get(classes::unique_value).post(classes::unique_values)),
        ("/api/v2/motion-votes", get(motions::votes)),
        ("/api/v2/policy", get(policy::in_force)),
        ("/api/v2/policy/votes", get(policy::votes)),
        ("/api/v2/policy/proposals", get(policy::proposals)),
        ("/api/v2/assets/{id}/holders", get(accounts::holders)),
        ("/api/v2/assets/{id}/supply", get(accounts::supply)),
        ("/api/v2/accounts/{key}/balances", get(accounts::balances)),
        ("/api/v2/accounts/{key}/statement", get(accounts::statement)),
        ("/api/v2/accounts/{key}/escrows", get(accounts::escrows)),
        ("/api/v2/accounts/{key}/signer", get(signers::signer)),
        ("/api/v2/allowances", get(signers::allowances)),
        ("/api/v2/allowances/{id}", get(signers::allowance)),
        ("/api/v2/erasures", get(erasures::list)),
        ("/api/v2/erasures/unproven", get(erasures::unproven)),
        ("/api/v2/erasures/{id}", get(erasures::one)),
        ("/api/v2/erasure-plans", post(erasures::plan)),
        ("/api/v2/links", get(links::list)),
        ("/api/v2/links/{name}", get(links::one)),
        ("/api/v2/links/{name}/deliveries", post(links::deliver)),
        ("/api/v2/link-votes", post(links::votes)),
        ("/api/v2/notices", post(links::notices)),
        ("/api/v2/moves", get(moves::list)),
        ("/api/v2/moves/{id}", get(moves::one)),
        ("/api/v2/blocks", get(blocks::list)),
        ("/api/v2/blocks/{height}", get(blocks::one)),
        ("/api/v2/blocks/{height}/receipts/{index}", get(receipts::at_place)),
        ("/api/v2/headers/{height}", get(blocks::header)),
        ("/api/v2/feed", get(feed::get)),
        ("/api/v2/stream", get(stream::get)),
        ("/api/v2/validators", get(federation::validators)),
        ("/api/v2/elections", get(federation::elections)),
        ("/api/v2/observers", get(federation::observers)),
        ("/api/v2/status", get(federation::status)),
        ("/api/v2/openapi.json", get(openapi::openapi)),
    ]
}

/// Adds all routes of API v2.
pub(super) fn routes(mut router: Router<Arc<Api>>) -> Router<Arc<Api>> {
    for (path, handlers) in documented_routes() {
        router = add_route(router, path, handlers);
    }
    router
        .route("/api/v2/docs", get(openapi::redirect_to_page))
        .route("/api/v2/docs/", get(openapi::page))
        .route("/api/v2/docs/{*file}", get(openapi::page_file))
}

/// The response, or the failure as a problem document.
fn respond(result: Result<Response, ApiError>) -> Response {
    result.unwrap_or_else(|failure| failure.to_v2_response())
}

fn to_json(response: &impl serde::Serialize) -> String {
    serde_json::to_string(response).expect("text keys and plain fields always serialise")
}
