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
use cairn_query::{Query, StoreError};
use cairn_search::{Label, Row, Rows, Selection};

use super::{
    filters::{AsOf, Paging},
    lists::{List, RowItem},
    openapi::CommonFailures,
    parameters::{QueryParameters, parse_u32},
    respond,
};
use crate::{
    Api, ApiState, error::ApiError, heights::wait_for_federation, reads::catalog::proposal_at,
    with_height,
};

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
    respond(get_policy(&api, &uri).await)
}

async fn get_policy(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let policy = api.read_blocking(|query| Ok(query.policy()?)).await?;
    Ok(with_height(policy.as_of, Json(policy)))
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
    respond(get_policy_votes(&api, &uri).await)
}

async fn get_policy_votes(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let known = ["number", "classes_only", "class_makers"];
    let parameters = QueryParameters::parse_and_wait(api, uri, &known).await?;
    let requested_number = parameters.parse_value("number", "a whole number", parse_u32)?;
    let classes_only = parameters.boolean("classes_only")?.unwrap_or(false);
    let class_makers = parameters.parse_value(
        "class_makers",
        "public keys or addresses with commas between them",
        parse_keys,
    )?;
    // The count needs the members at `height`. The wait follows the read of `height`, so that the history of the
    // federation has that block.
    let height = api.query.height();
    wait_for_federation(api).await?;
    let counting = api.read_blocking(move |query| {
        let number = match requested_number {
            Some(number) => number,
            None => query.next_policy_number(height)?,
        };
        Ok(query.policy_votes(&Policy { number, classes_only, class_makers }, height)?)
    });
    let votes = counting.await?;
    Ok(with_height(height, Json(votes)))
}

/// An empty text gives an empty list, which means that nobody may declare classes.
fn parse_keys(text: &str) -> Option<Vec<PublicKey>> {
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
    let all_rows = Selection { labels, ..Selection::all(Rows::Assets, Height(0)) };
    let list = List { all_rows, filters: &[], narrow: narrow_to_next_policy };
    respond(list.page(&api, &uri, read_proposal).await)
}

fn narrow_to_next_policy(query: &Query, selection: &mut Selection) -> Result<(), StoreError> {
    selection.labels.push(Label::Vote(query.next_policy_number(selection.as_of)?));
    Ok(())
}

fn read_proposal(
    query: &Query,
    row: &Row,
    as_of: Height,
) -> Result<RowItem<PolicyVotes>, StoreError> {
    // Each vote is a row, and only one row of each policy has an item. The size of the vote is not known here, so it
    // counts with its maximum.
    Ok(RowItem {
        item: proposal_at(query, row, as_of)?,
        read_bytes: DECLARATION_BYTES_MAX,
        text_bytes: 0,
    })
}
