//! Routes for the validators, the status of this validator, and the list of routes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use axum::{
    Json,
    extract::State,
    http::Uri,
    response::{IntoResponse, Response},
};
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    genesis::Validator,
    ids::{Height, PublicKey, TransactionId},
    quorum::least_quorum,
};
use serde::Serialize;
use utoipa::ToSchema;

use super::{
    super::{Api, ApiState, NodeStatus, at, error::ApiError},
    openapi::CommonFailures,
    parameters::{QueryParameters, stored},
    respond, schema,
};

/// The validators of a block.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Validators {
    /// The block's height.
    #[schema(value_type = u64)]
    height: Height,
    /// Their total voting power.
    total_power: u64,
    /// The voting power that a certificate needs: more than two thirds.
    quorum: u64,
    /// The validators, in the order that certificates use.
    validators: Vec<ValidatorFields>,
    /// The addresses that elections have given them, by name. Only without the parameter `height`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    addresses: BTreeMap<String, String>,
}

/// A validator.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct ValidatorFields {
    /// Its name, unique in the chain.
    name: String,
    /// The key for proposals and votes.
    #[schema(value_type = schema::PublicKey)]
    consensus_key: PublicKey,
    /// The key that identifies it to its peers.
    #[schema(value_type = schema::PublicKey)]
    member_key: PublicKey,
    /// Its voting power.
    power: u64,
}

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
    let parameters = QueryParameters::ask(api, uri, &["height"]).await?;
    let height = match parameters.height("height")? {
        Some(height) => {
            // The validators of a block are known once the previous block is stored.
            stored(api, Height(height.0.saturating_sub(1))).await?;
            height
        }
        None => api.query.height().next(),
    };
    followed(api).await?;
    let validators = api.query.validators_at(height);
    let total_power = validators.total_power();
    let fields = validators.validators().iter().map(ValidatorFields::of);
    let quorum = least_quorum(total_power);
    let tip = api.query.history().tip();
    let is_next = parameters.text("height").is_none();
    let elected = tip.record().members().filter(|it| is_next && !it.address.is_empty());
    let addresses = elected.map(|it| (it.validator.name, it.address)).collect();
    let answer =
        Validators { height, total_power, quorum, validators: fields.collect(), addresses };
    Ok(at(api.query.height(), Json(answer)))
}

/// The open elections.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Elections {
    /// Total voting power.
    total_power: u64,
    /// The voting power with which an election concludes: more than two thirds.
    quorum: u64,
    /// The elections, oldest first.
    elections: Vec<ElectionFields>,
}

/// An election that can still conclude.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct ElectionFields {
    /// Id of its transaction.
    #[schema(value_type = schema::Hash)]
    id: TransactionId,
    /// Member key of the validator that proposed it.
    #[schema(value_type = schema::PublicKey)]
    proposer: PublicKey,
    /// The validator as it will be; its power is 0 if it will be removed.
    validator: ValidatorFields,
    /// Where other validators connect to it; empty if only their configuration says so.
    address: String,
    /// Voting power of the votes for it.
    votes: u64,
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
    QueryParameters::ask(api, uri, &[]).await?;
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
    Ok(at(height, Json(answer)))
}

/// Waits until the history of the federation has the last stored block, and returns its height. After a block
/// that changes the validators, that takes until their era begins.
pub(super) async fn followed(api: &Arc<Api>) -> Result<Height, ApiError> {
    let (height, changed) = api.query.last_change();
    let waited = Stopwatch::start();
    while api.query.history().tip().changed() < changed {
        if waited.elapsed() > api.settings.height_patience {
            return Err(ApiError::StoreUnavailable("the validators are changing".to_owned()));
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(height)
}

impl ValidatorFields {
    fn of(validator: &Validator) -> Self {
        Self {
            name: validator.name.clone(),
            consensus_key: validator.consensus_key,
            member_key: validator.member_key,
            power: validator.power,
        }
    }
}

/// The status of a validator.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Status {
    /// The chain's id: hash of its genesis record.
    #[schema(value_type = schema::Hash)]
    chain_id: String,
    /// The chain's name.
    chain: String,
    /// The protocol of the next block.
    protocol: u16,
    /// Heights of the blocks with which the chain continued after the loss of a quorum.
    recoveries: Vec<u64>,
    /// Why a change of the validators or of the protocol that this validator's member wants cannot go
    /// on.
    no_election_because: Option<String>,
    /// The consensus keys of the connected peers that are no validators, by name.
    #[schema(value_type = BTreeMap<String, schema::PublicKey>)]
    joining: BTreeMap<String, PublicKey>,
    /// Name of this validator.
    validator: String,
    /// Height of the last stored block; 0 before the first.
    #[schema(value_type = u64)]
    height: Height,
    /// Id of the last stored block; before the first, the chain's id.
    #[schema(value_type = schema::Hash)]
    block_id: String,
    /// Time of the last stored block in Unix milliseconds; 0 before the first.
    time_ms: u64,
    /// Names of the connected validators.
    peers: Vec<String>,
    /// How many blocks this validator is behind the best peer.
    lag: u64,
    /// Whether `lag` is reliable. If false, so many validators are disconnected that they may have
    /// decided more blocks.
    lag_known: bool,
    /// Whether it serves requests and is not far behind its peers.
    ready: bool,
    /// Why it is not ready.
    not_ready_because: Option<String>,
    /// Why it takes no transactions and serves reads only; null if it takes them.
    reads_only_because: Option<String>,
    /// Whether it votes: it may use its key and takes part in consensus.
    voting: bool,
    /// Why it does not vote.
    not_voting_because: Option<String>,
    /// Whether the federation can decide blocks, as seen from here: the reachable validators that
    /// vote have enough voting power, and the leader of the log is reachable.
    quorum: bool,
    /// Why there is no quorum.
    no_quorum_because: Option<String>,
    /// How many of the voting validators may fail before the quorum is lost; -1 without a quorum.
    quorum_margin: i64,
    /// Names of the reachable validators that vote, including this one.
    voting_validators: Vec<String>,
    /// Whether this validator leads the log.
    leads: bool,
    /// Round of the height that is being decided.
    round: u32,
    /// Role, leader and term of the ordered log, in one line.
    order: String,
    /// Offset of this machine's clock from the median of its peers' clocks, in milliseconds;
    /// negative if it is behind, null while no peer reports its time.
    clock_offset_ms: Option<i64>,
    /// Height up to which the search index has the blocks. Searches fail while it is checked or
    /// built.
    #[schema(value_type = u64)]
    search_height: Height,
    /// Number of transactions that are pending here.
    pending: usize,
    /// Versions of the validator and its APIs.
    versions: Versions,
}

/// Versions of the validator and its APIs.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Versions {
    /// The version of Cairn.
    cairn: String,
    /// The served versions of the API.
    api: Vec<&'static str>,
    /// The version of BigchainDB with the same API as v1.
    bigchaindb: &'static str,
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
    if QueryParameters::ask(api, uri, &["current"]).await?.boolean("current")? == Some(true) {
        let behind =
            |why| ApiError::NotCurrent(format!("the others may have more blocks, and {why}"));
        api.admission.catch_up().await?.map_err(behind)?;
    }
    let current = api.status.borrow().clone();
    let NodeStatus { validator, round, voting, not_voting_because, ready, .. } = current;
    let NodeStatus { not_ready_because, peers, order, version, best_peer, .. } = current;
    let NodeStatus { quorum, no_quorum_because, quorum_margin, voting_validators, .. } = current;
    let NodeStatus { leads, lag_known, clock_offset_ms, reads_only_because, .. } = current;
    // The status is updated periodically, but a response must have the current height.
    let tip = api.query.tip();
    let genesis = api.query.genesis();
    let answer = Status {
        chain_id: genesis.chain().to_string(),
        chain: genesis.name().to_owned(),
        protocol: api.query.history().protocol(),
        recoveries: current.recoveries,
        joining: current.joining,
        no_election_because: current.no_election_because,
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
        round,
        order,
        clock_offset_ms,
        search_height: api.search.nearly().unwrap_or(Height(0)),
        pending: api.mempool.waiting(),
        versions: Versions {
            cairn: version,
            api: vec!["1", "2"],
            bigchaindb: super::super::v1::UPSTREAM_VERSION,
        },
    };
    Ok(at(tip.height, Json(answer)))
}

/// The routes of the API.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Links {
    assets: &'static str,
    blocks: &'static str,
    /// An interactive page with this documentation.
    docs: &'static str,
    headers: &'static str,
    openapi: &'static str,
    outputs: &'static str,
    status: &'static str,
    transactions: &'static str,
    validators: &'static str,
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
    if let Err(failure) = QueryParameters::ask(&api, &uri, &[]).await {
        return failure.v2();
    }
    Json(Links {
        assets: "/api/v2/assets",
        blocks: "/api/v2/blocks",
        docs: "/api/v2/docs/",
        headers: "/api/v2/headers/{height}",
        openapi: "/api/v2/openapi.json",
        outputs: "/api/v2/outputs",
        status: "/api/v2/status",
        transactions: "/api/v2/transactions",
        validators: "/api/v2/validators",
    })
    .into_response()
}
