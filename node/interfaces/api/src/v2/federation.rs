//! Routes for the validators, the elections, the observers, the status of this validator, and the list of routes.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Extension, Json,
    extract::State,
    http::Uri,
    response::{IntoResponse, Response},
};
use cairn_api_types::{
    ElectionFields, Elections, Links, NodeStatus, Status, ValidatorFields, Validators, Versions,
    observers::Observers,
};
use cairn_ledger::{ids::Height, quorum::least_quorum};

use super::{openapi::CommonFailures, parameters::QueryParameters, respond};
use crate::{
    Api, ApiState,
    admission::Behind,
    certified,
    current::AcceptsOldData,
    error::ApiError,
    heights::wait_for_federation,
    readable::{Readable, public_turn},
    reads::assets::resolve_height,
    v1::UPSTREAM_VERSION,
    with_height,
};

/// Validators
///
/// The validators that vote on the block at `height`, by default the next block.
#[utoipa::path(
    get,
    path = "/api/v2/validators",
    operation_id = "list_validators",
    tag = "federation",
    params(("height" = Option<u64>, Query, description = "The block's height, at most that of the next block")),
    responses((status = 200, description = "The validators", body = Validators), CommonFailures),
)]
pub(super) async fn validators(State(api): ApiState, uri: Uri) -> Response {
    respond(list_validators(&api, &uri).await)
}

async fn list_validators(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["height"]).await?;
    let requested_height = parameters.height("height")?;
    let height = match requested_height {
        Some(height) => {
            // The validators of a block are known once the previous block is stored.
            resolve_height(api, Some(Height(height.0.saturating_sub(1)))).await?;
            height
        }
        None => api.latest_height().next(),
    };
    wait_for_federation(api).await?;
    let set = api.query.validators_at(height);
    let total_power = set.total_power();
    let mut response = Validators {
        height,
        total_power,
        quorum: least_quorum(total_power),
        validators: set.validators().iter().map(ValidatorFields::of).collect(),
        addresses: BTreeMap::new(),
    };
    // The history has only the present addresses. They would be wrong for a requested height, and could differ between
    // the validators that sign a certified read.
    let is_about_next_block = requested_height.is_none() && certified::pinned_height().is_none();
    if is_about_next_block {
        let tip = api.query.history().tip();
        let with_address = tip.record().members().filter(|member| !member.address.is_empty());
        response.addresses =
            with_address.map(|member| (member.validator.name, member.address)).collect();
    }
    Ok(with_height(api.latest_height(), Json(response)))
}

/// Elections
///
/// The open elections, which add, change or remove a validator. There are none in a chain of protocol
/// 1.
#[utoipa::path(
    get,
    path = "/api/v2/elections",
    operation_id = "list_elections",
    tag = "federation",
    responses((status = 200, description = "The open elections", body = Elections), CommonFailures),
)]
pub(super) async fn elections(State(api): ApiState, uri: Uri) -> Response {
    respond(list_elections(&api, &uri).await)
}

async fn list_elections(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let height = wait_for_federation(api).await?;
    let tip = api.query.history().tip();
    // A further block may have changed the federation since `height` was read.
    let height = height.max(tip.changed());
    let elections = tip.record().elections().iter().map(|election| ElectionFields {
        id: election.id,
        proposer: election.proposer,
        validator: ValidatorFields::of(&election.change.validator),
        address: election.change.address.clone(),
        votes: election.votes,
    });
    let total_power = tip.set().total_power();
    let response = Elections {
        total_power,
        quorum: least_quorum(total_power),
        elections: elections.collect(),
    };
    Ok(with_height(height, Json(response)))
}

/// Observers
///
/// The keys that members have admitted to follow the chain without a vote. There are none before protocol 3.
#[utoipa::path(
    get,
    path = "/api/v2/observers",
    operation_id = "list_observers",
    tag = "federation",
    responses((status = 200, description = "The admissions", body = Observers), CommonFailures),
)]
pub(super) async fn observers(State(api): ApiState, uri: Uri) -> Response {
    respond(list_observers(&api, &uri).await)
}

async fn list_observers(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let height = wait_for_federation(api).await?;
    let tip = api.query.history().tip();
    // A further block may have changed the federation since `height` was read.
    let height = height.max(tip.changed());
    Ok(with_height(height, Json(Observers::of(tip.record(), height))))
}

/// Status
///
/// The height of this validator, its peers, whether it votes, and its versions.
#[utoipa::path(
    get,
    path = "/api/v2/status",
    operation_id = "get_status",
    tag = "federation",
    params(("current" = Option<bool>, Query, description = "Waits until this validator has every block that a quorum has, or fails with `NOT_CURRENT`. The height can be the `min_height` of other reads")),
    responses((status = 200, description = "The status", body = Status), CommonFailures),
)]
pub(super) async fn status(
    State(api): ApiState,
    uri: Uri,
    stale: Option<Extension<AcceptsOldData>>,
) -> Response {
    respond(get_status(&api, &uri, stale.is_some()).await)
}

async fn get_status(
    api: &Arc<Api>,
    uri: &Uri,
    accepts_old_data: bool,
) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["current"]).await?;
    if parameters.boolean("current")? == Some(true) {
        // Writers need the same places to wait for a quorum.
        let _turn = public_turn()?;
        // A reader of old data does not wait for the end of an outage.
        let behind = if accepts_old_data && api.confirmations.ask().await.is_none() {
            Some(Behind::NoQuorum)
        } else {
            api.admission.catch_up().await?
        };
        if let Some(behind) = behind {
            let reason = format!("the others may have more blocks, and {behind}");
            return Err(ApiError::NotCurrent(reason));
        }
    }
    let mut node = crate::admin::present_status(&api.status, &api.metrics);
    let is_whole = Readable::current().is_everything();
    if !is_whole {
        node = only_health(node);
    }
    // The error of a sink can name hosts, roles and files of its operator.
    for error in node.sinks.iter_mut().filter_map(|sink| sink.error.as_mut()) {
        "the cause is in the log, and in /status of the admin port".clone_into(error);
    }
    // The node's status is updated periodically, but a response must have the current height.
    let tip = api.query.tip();
    let genesis = api.query.genesis();
    let status = Status {
        chain_id: genesis.chain().to_string(),
        chain: genesis.name().to_owned(),
        protocol: api.query.history().protocol(),
        recoveries: node.recoveries,
        joining: node.joining,
        no_election_because: node.no_election_because,
        observers_problem: node.observers_problem,
        ledger_links: node.ledger_links,
        links_problem: node.links_problem,
        store_problem: node.store_problem,
        signer_problem: node.signer_problem,
        sinks: node.sinks,
        validator: node.validator,
        height: tip.height,
        block_id: tip.block.to_string(),
        time_ms: tip.time_ms,
        peers: node.peers,
        lag: node.best_peer.saturating_sub(tip.height.0),
        lag_known: node.lag_known,
        ready: node.ready,
        not_ready_because: node.not_ready_because,
        reads_only_because: node.reads_only_because,
        voting: node.voting,
        not_voting_because: node.not_voting_because,
        quorum: node.quorum,
        no_quorum_because: node.no_quorum_because,
        quorum_margin: node.quorum_margin,
        voting_validators: node.voting_validators,
        leads: node.leads,
        no_leader_because: node.no_leader_because,
        passed_over_proposers: node.passed_over_proposers,
        deposed_leaders: node.deposed_leaders,
        round: node.round,
        order: node.order,
        clock_offset_ms: node.clock_offset_ms,
        search_height: api.search.read_height().unwrap_or(Height(0)),
        search_off: api.search.off().cloned(),
        pending: if is_whole { api.mempool.pending_count() } else { 0 },
        observer: node.observer,
        pruning: node.pruning,
        clock_jump_seconds: node.clock_jump_seconds,
        ledger_ahead_seconds: node.ledger_ahead_seconds,
        expiry_wait_seconds: node.expiry_wait_seconds,
        tikv_unreachable: node.tikv_unreachable,
        tikv_behind_blocks: node.tikv_behind_blocks,
        tikv_behind_seconds: node.tikv_behind_seconds,
        versions: Versions {
            cairn: node.version,
            api: vec!["1".to_owned(), "2".to_owned()],
            bigchaindb: UPSTREAM_VERSION.to_owned(),
        },
    };
    Ok(with_height(tip.height, Json(status)))
}

/// The status for a reader of classes. The rest tells of other assets, or names machines and files.
fn only_health(node: NodeStatus) -> NodeStatus {
    NodeStatus {
        validator: node.validator,
        version: node.version,
        recoveries: node.recoveries,
        ready: node.ready,
        voting: node.voting,
        peers: node.peers,
        best_peer: node.best_peer,
        lag_known: node.lag_known,
        quorum: node.quorum,
        quorum_margin: node.quorum_margin,
        voting_validators: node.voting_validators,
        leads: node.leads,
        round: node.round,
        order: node.order,
        ..NodeStatus::default()
    }
}

/// Routes
///
/// The paths of this API. `{…}` is a parameter.
#[utoipa::path(
    get,
    path = "/api/v2",
    operation_id = "get_index",
    tag = "federation",
    responses((status = 200, description = "Paths", body = Links), CommonFailures),
)]
pub(super) async fn index(State(api): ApiState, uri: Uri) -> Response {
    if let Err(failure) = QueryParameters::parse_and_wait(&api, &uri, &[]).await {
        return failure.to_v2_response();
    }
    Json(Links {
        assets: "/api/v2/assets".to_owned(),
        blocks: "/api/v2/blocks".to_owned(),
        docs: "/api/v2/docs/".to_owned(),
        headers: "/api/v2/headers/{height}".to_owned(),
        openapi: "/api/v2/openapi.json".to_owned(),
        outputs: "/api/v2/outputs".to_owned(),
        status: "/api/v2/status".to_owned(),
        transactions: "/api/v2/transactions".to_owned(),
        validators: "/api/v2/validators".to_owned(),
    })
    .into_response()
}
