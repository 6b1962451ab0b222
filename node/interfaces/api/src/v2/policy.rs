//! Routes for the federation's policy on who may create, and for the votes on the next one.

use std::sync::Arc;

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_api_types::{AssetKind, Page, PolicyInForce, PolicyVotes, address::parse_key};
use cairn_base::text::bare;
use cairn_ledger::{
    ids::{Height, PublicKey},
    limits::DECLARATION_BYTES_MAX,
    policy::Policy,
};
use cairn_query::{At, Query, StoreError};
use cairn_search::{Label, Row, Rows, Selection};

use super::{
    federation::followed,
    filters::{AsOf, Paging},
    lists::{List, Shown, Size},
    openapi::CommonFailures,
    parameters::{QueryParameters, parse_number},
    respond,
};
use crate::{Api, ApiState, error::ApiError, reads::catalog::proposal_at, with_height};

/// The policy in force
///
/// Whether every new asset needs a class, and who may declare classes.
#[utoipa::path(
    get,
    path = "/api/v2/policy",
    operation_id = "get_policy",
    tag = "classes",
    responses((status = 200, description = "The policy", body = PolicyInForce), CommonFailures),
)]
pub(super) async fn in_force(State(api): ApiState, uri: Uri) -> Response {
    respond(read_policy(&api, &uri).await)
}

async fn read_policy(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let read =
        api.read(|query| query.policy().map(|found| At { height: found.as_of, found })).await?;
    Ok(with_height(read.height, Json(read.found)))
}

/// The votes for a policy
///
/// Which of the current members have voted for the policy that the parameters describe.
#[utoipa::path(
    get,
    path = "/api/v2/policy/votes",
    operation_id = "get_policy_votes",
    tag = "classes",
    params(
        ("number" = Option<u64>, Query, description = "Its number; by default the next one"),
        ("classes_only" = Option<bool>, Query, description = "Whether every new asset needs a class; by default false"),
        ("class_makers" = Option<String>, Query, description = "The keys that may declare classes, with commas between them; empty for nobody; by default anybody"),
    ),
    responses((status = 200, description = "The votes", body = PolicyVotes), CommonFailures),
)]
pub(super) async fn votes(State(api): ApiState, uri: Uri) -> Response {
    respond(count_votes(&api, &uri).await)
}

async fn count_votes(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["number", "classes_only", "class_makers"])
            .await?;
    let named =
        parameters.read("number", "a whole number", |it| parse_number(it)?.try_into().ok())?;
    let classes_only = parameters.boolean("classes_only")?.unwrap_or(false);
    let class_makers = parameters.read(
        "class_makers",
        "public keys or addresses with commas between them",
        keys,
    )?;
    let height = api.query.height();
    followed(api).await?;
    let read = api.read(move |query| {
        let number = named.map_or_else(|| query.next_policy_number(height), Ok)?;
        let found = query.policy_votes(&Policy { number, classes_only, class_makers }, height)?;
        Ok(At { height, found })
    });
    Ok(with_height(height, Json(read.await?.found)))
}

fn keys(text: &str) -> Option<Vec<PublicKey>> {
    text.split_terminator(',').map(|key| parse_key(bare(key)).ok()).collect()
}

/// Proposed policies
///
/// Each policy for which a member has voted to replace the one in force, with its votes.
#[utoipa::path(
    get,
    path = "/api/v2/policy/proposals",
    operation_id = "list_policy_proposals",
    tag = "classes",
    params(Paging, AsOf),
    responses((status = 200, description = "A page", body = Page<PolicyVotes>), CommonFailures),
)]
pub(super) async fn proposals(State(api): ApiState, uri: Uri) -> Response {
    let labels = vec![Label::Kind(AssetKind::PolicyVote)];
    let all = Selection { labels, ..Selection::all(Rows::Assets, Height(0)) };
    respond(List { all, filters: &[], narrow: only_open }.page(&api, &uri, proposal).await)
}

fn only_open(query: &Query, selection: &mut Selection) -> Result<(), StoreError> {
    selection.labels.push(Label::Vote(query.next_policy_number(selection.as_of)?));
    Ok(())
}

fn proposal(query: &Query, row: &Row, as_of: Height) -> Shown<PolicyVotes> {
    Ok((proposal_at(query, row, as_of)?, Size { read: DECLARATION_BYTES_MAX, shown: 0 }))
}
