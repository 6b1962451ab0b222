//! Routes for the validators, the status of this validator, and the list of routes.

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    extract::State,
    http::Uri,
    response::{IntoResponse, Response},
};
use cairn_api_types::{
    ElectionFields, Elections, Links, Status, ValidatorFields, Validators, Versions,
    observers::Observers,
};
use cairn_base::clock::Stopwatch;
use cairn_ledger::{ids::Height, quorum::least_quorum};
use cairn_query::LastChange;

use super::{openapi::CommonFailures, parameters::QueryParameters, respond};
use crate::{Api, ApiState, NodeStatus, error::ApiError, with_height};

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
    respond(who_votes(&api, &uri).await)
}

async fn who_votes(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["height"]).await?;
    let height = match parameters.height("height")? {
        Some(height) => {
            // The validators of a block are known once the previous block is stored.
            crate::reads::assets::resolve_height(api, Some(Height(height.0.saturating_sub(1))))
                .await?;
            height
        }
        None => api.latest().next(),
    };
    followed(api).await?;
    let validators = api.query.validators_at(height);
    let total_power = validators.total_power();
    let fields = validators.validators().iter().map(ValidatorFields::of);
    let quorum = least_quorum(total_power);
    let tip = api.query.history().tip();
    let is_next = parameters.text("height").is_none() && crate::certified::pinned().is_none();
    let elected = tip.record().members().filter(|it| is_next && !it.address.is_empty());
    let addresses = elected.map(|it| (it.validator.name, it.address)).collect();
    let answer =
        Validators { height, total_power, quorum, validators: fields.collect(), addresses };
    Ok(with_height(api.latest(), Json(answer)))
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
    respond(open_elections(&api, &uri).await)
}

async fn open_elections(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let height = followed(api).await?;
    let tip = api.query.history().tip();
    let elections = tip.record().elections().iter().map(|election| ElectionFields {
        id: election.id,
        proposer: election.proposer,
        validator: ValidatorFields::of(&election.change.validator),
        address: election.change.address.clone(),
        votes: election.votes,
    });
    let total_power = tip.set().total_power();
    let answer = Elections {
        total_power,
        quorum: least_quorum(total_power),
        elections: elections.collect(),
    };
    Ok(with_height(height, Json(answer)))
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
    respond(admitted_observers(&api, &uri).await)
}

async fn admitted_observers(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let height = followed(api).await?;
    let tip = api.query.history().tip();
    let height = height.max(tip.changed());
    Ok(with_height(height, Json(Observers::of(tip.record(), height))))
}

/// Waits until the history of the federation has the last stored block, and returns its height. After a block
/// that changes the validators, that takes until their epoch begins.
pub(super) async fn followed(api: &Arc<Api>) -> Result<Height, ApiError> {
    let LastChange { height, changed } = api.query.last_change();
    let waited = Stopwatch::start();
    while api.query.history().tip().changed() < changed {
        if waited.elapsed() > api.settings.height_timeout {
            return Err(ApiError::StoreUnavailable("the validators are changing".to_owned()));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(height)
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
pub(super) async fn status(State(api): ApiState, uri: Uri) -> Response {
    respond(standing(&api, &uri).await)
}

async fn standing(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["current"]).await?;
    if parameters.boolean("current")? == Some(true)
        && let Some(behind) = api.admission.catch_up().await?
    {
        return Err(ApiError::NotCurrent(format!("the others may have more blocks, and {behind}")));
    }
    let current = api.status.borrow().clone();
    let NodeStatus { validator, round, voting, not_voting_because, ready, .. } = current;
    let NodeStatus { not_ready_because, peers, order, version, best_peer, .. } = current;
    let NodeStatus { quorum, no_quorum_because, quorum_margin, voting_validators, .. } = current;
    let NodeStatus { leads, lag_known, clock_offset_ms, reads_only_because, .. } = current;
    // The status is updated periodically, but a response must have the current height.
    let tip = api.query.tip();
    let genesis = api.query.genesis();
    // The error of a sink can name hosts, roles and files of its operator.
    let mut sinks = current.sinks;
    for error in sinks.iter_mut().filter_map(|sink| sink.error.as_mut()) {
        "the cause is in the log, and in /status of the admin port".clone_into(error);
    }
    let answer = Status {
        chain_id: genesis.chain().to_string(),
        chain: genesis.name().to_owned(),
        protocol: api.query.history().protocol(),
        recoveries: current.recoveries,
        joining: current.joining,
        no_election_because: current.no_election_because,
        observers_problem: current.observers_problem,
        ledger_links: current.ledger_links,
        links_problem: current.links_problem,
        signer_problem: current.signer_problem,
        sinks,
        validator,
        height: tip.height,
        block_id: tip.block.to_string(),
        time_ms: tip.time_ms,
        peers,
        lag: best_peer.saturating_sub(tip.height.0),
        lag_known,
        ready,
        not_ready_because,
        reads_only_because,
        voting,
        not_voting_because,
        quorum,
        no_quorum_because,
        quorum_margin,
        voting_validators,
        leads,
        no_leader_because: current.no_leader_because,
        passed_over_proposers: current.passed_over_proposers,
        deposed_leaders: current.deposed_leaders,
        round,
        order,
        clock_offset_ms,
        search_height: api.search.read_height().unwrap_or(Height(0)),
        search_off: api.search.off().cloned(),
        pending: api.mempool.pending_count(),
        observer: current.observer,
        pruning: current.pruning,
        versions: Versions {
            cairn: version,
            api: vec!["1".to_owned(), "2".to_owned()],
            bigchaindb: super::super::v1::UPSTREAM_VERSION.to_owned(),
        },
    };
    Ok(with_height(tip.height, Json(answer)))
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
