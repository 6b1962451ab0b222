//! Routes for blocks, and for headers with their certificates.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_ledger::{
    block::{Block, Header},
    execution::Outcome,
    genesis::Genesis,
    ids::{BlockId, ChainId, Hash, Height, Position, PublicKey, TransactionId},
    json::{self, Strictness},
    recovery::is_recovery,
    transaction::claimed_id,
    vote::{VoteKind, vote_sign_bytes},
};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

use super::{
    super::{Api, ApiState, PathSegment, at, error::ApiError, json_text},
    cursor::{Cursor, CursorScope},
    openapi::{CommonFailures, NotFound},
    page::Page,
    parameters::{QueryParameters, number, stored},
    respond, schema,
    transactions::Reason,
};
use cairn_query::{At, Query, StoreError};

/// A summary of a block's header.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = BlockInShort)]
pub(super) struct BlockSummary {
    #[schema(value_type = u64)]
    height: Height,
    /// The block's id: SHA-256 of its header.
    #[schema(value_type = schema::Hash)]
    id: BlockId,
    /// The block's time by its proposer's clock, in Unix milliseconds.
    time_ms: u64,
    /// Name of the validator that first proposed it.
    proposer: String,
    /// Number of transactions, including refused ones.
    transactions: u32,
    /// Number of committed transactions.
    committed: u32,
}

impl BlockSummary {
    fn of(header: &Header, query: &Query) -> Self {
        Self {
            height: header.height,
            id: header.id(),
            time_ms: header.time_ms,
            proposer: name_of(header.proposer, header.height, query),
            transactions: header.transactions,
            committed: header.committed,
        }
    }
}

pub(crate) fn name_of(validator: u16, height: Height, query: &Query) -> String {
    let set = query.validators_at(height);
    let validator = set.validators().get(usize::from(validator));
    validator.map_or_else(String::new, |validator| validator.name.clone())
}

/// Blocks
///
/// Summaries of blocks, the newest first unless `order=asc`. All pages are valid at the height of
/// the first.
#[utoipa::path(
    get,
    path = "/api/v2/blocks",
    operation_id = "list_blocks",
    tag = "blocks",
    params(
        ("order" = Option<String>, Query, description = "`desc` (default): the newest first; `asc`: the oldest first", pattern = "^(asc|desc)$"),
        ("before" = Option<u64>, Query, description = "Only blocks below this height"),
        ("after" = Option<u64>, Query, description = "Only blocks above this height"),
        ("limit" = Option<u32>, Query, description = "Maximum number of blocks in a page", minimum = 1, maximum = 1000),
        ("cursor" = Option<schema::Cursor>, Query, description = "`next_cursor` of the previous page, with the same query"),
    ),
    responses((status = 200, description = "A page", body = Page<BlockSummary>), CommonFailures),
)]
pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    respond(page(&api, &uri).await)
}

async fn page(api: &Arc<Api>, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::ask(api, uri, &["order", "before", "after", "limit", "cursor"]).await?;
    let ascending = parameters.word("order", &[("asc", true), ("desc", false)])?.unwrap_or(false);
    let limit = parameters.limit()? as u64;
    let (before, after) = (parameters.height("before")?, parameters.height("after")?);
    let scope = CursorScope::to(api.query.genesis().chain(), "/blocks", &parameters);
    let cursor = Cursor::of(&parameters, &scope, None)?;
    let as_of = match &cursor {
        None => api.query.height(),
        Some(cursor) => {
            stored(api, cursor.as_of).await?;
            cursor.as_of
        }
    };
    // The remaining heights, both ends included.
    let mut first = after.map_or(1, |after| after.0.saturating_add(1)).max(1);
    let mut last = before.map_or(as_of.0, |before| before.0.saturating_sub(1)).min(as_of.0);
    if let Some(Cursor { mark, .. }) = cursor {
        let shown = u64::from_be_bytes(mark.try_into().map_err(|_| ApiError::Cursor)?);
        if ascending {
            first = first.max(shown.saturating_add(1));
        } else {
            last = last.min(shown.saturating_sub(1));
        }
    }
    let left = (last + 1).saturating_sub(first);
    let rows = left.min(limit);
    let heights =
        (0..rows).map(move |row| Height(if ascending { first + row } else { last - row }));
    let next_cursor = (left > rows).then(|| {
        let shown = heights.clone().next_back().expect("a limit is at least 1");
        Cursor { as_of, mark: shown.0.to_be_bytes().to_vec() }.text(&scope)
    });
    let answer = api.read(move |query| {
        let headers = heights.filter_map(|height| query.header(height).transpose());
        let items = headers.map(|header| Ok(BlockSummary::of(&header?, query)));
        let items = items.collect::<Result<Vec<_>, StoreError>>()?;
        Ok(At { height: as_of, found: Page { as_of, items, next_cursor, explain: None }.text() })
    });
    Ok(at(as_of, json_text(StatusCode::OK, answer.await?.found)))
}

/// A block with its transactions.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct WholeBlock {
    /// The block's header.
    header: HeaderFields,
    /// The transactions, in order.
    transactions: Vec<DecidedTransaction>,
}

/// A transaction of a block, with its outcome.
#[derive(Debug, Serialize, ToSchema)]
#[schema(as = Decided)]
pub(super) struct DecidedTransaction {
    /// The index in the block, from 0.
    index: u32,
    /// The transaction's id. For a refused one, the id that it contains, if that can be read.
    #[schema(value_type = Option<schema::Id>)]
    id: Option<TransactionId>,
    /// `committed` or `refused`.
    #[schema(pattern = "^(committed|refused)$")]
    status: &'static str,
    /// Why it was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    reason: Option<Reason>,
    /// The transaction, byte for byte as it was submitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>, nullable = false)]
    transaction: Option<Box<RawValue>>,
    /// The bytes of a refused transaction that is not JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<schema::Hex>, nullable = false)]
    bytes: Option<String>,
}

impl DecidedTransaction {
    fn of(index: u32, bytes: &[u8], outcome: &Outcome) -> Self {
        // A refused transaction may be JSON that is nested more deeply than clients can parse.
        let is_json = match outcome {
            Outcome::Committed => true,
            Outcome::Refused(_) => json::parse(bytes, Strictness::Lenient).is_ok(),
        };
        let text = is_json.then(|| serde_json::from_slice(bytes).ok()).flatten();
        let (status, reason) = match outcome {
            Outcome::Committed => ("committed", None),
            Outcome::Refused(why) => ("refused", Some(Reason::of(why))),
        };
        let bytes_shown = text.is_none().then(|| hex::encode(bytes));
        let id = claimed_id(bytes);
        Self { index, id, status, reason, transaction: text, bytes: bytes_shown }
    }
}

/// A block
///
/// The header and all transactions of the block, refused ones with the reason that every validator
/// recorded.
#[utoipa::path(
    get,
    path = "/api/v2/blocks/{height}",
    operation_id = "get_block",
    tag = "blocks",
    params(("height" = u64, Path, description = "The block's height; the first is 1")),
    responses((status = 200, description = "The block", body = WholeBlock), NotFound, CommonFailures),
)]
pub(super) async fn one(
    State(api): ApiState,
    PathSegment(height): PathSegment,
    uri: Uri,
) -> Response {
    respond(
        block(&api, &height, &uri, |block, query| {
            let pairs = (0..).zip(block.body.iter().zip(&block.outcomes));
            let decided = pairs
                .map(|(index, (bytes, outcome))| DecidedTransaction::of(index, bytes, outcome));
            let header = HeaderFields::of(&block.header, query);
            text(&WholeBlock { header, transactions: decided.collect() })
        })
        .await,
    )
}

fn text(answer: &impl Serialize) -> String {
    serde_json::to_string(answer).expect("text keys and plain fields always serialise")
}

async fn block(
    api: &Arc<Api>,
    height: &str,
    uri: &Uri,
    show: fn(&Block, &Query) -> String,
) -> Result<Response, ApiError> {
    QueryParameters::ask(api, uri, &[]).await?;
    let height = number(height).map(Height).ok_or(ApiError::NotFound)?;
    let answer = api.read(move |query| {
        let block = query.whole_block(height)?;
        Ok(At { height: query.height(), found: block.map(|block| show(&block, query)) })
    });
    let answer = answer.await?;
    let text = answer.found.ok_or(ApiError::NotFound)?;
    Ok(at(answer.height, json_text(StatusCode::OK, text)))
}

/// All fields of a header.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct HeaderFields {
    /// The block's id: SHA-256 of the header's bytes.
    #[schema(value_type = schema::Hash)]
    id: BlockId,
    /// The chain's id: hash of its genesis record.
    #[schema(value_type = schema::Hash)]
    chain_id: ChainId,
    #[schema(value_type = u64)]
    height: Height,
    /// The id of the previous block; for the first block, the chain's id.
    #[schema(value_type = schema::Hash)]
    parent: BlockId,
    /// The block's time by its proposer's clock, in Unix milliseconds.
    time_ms: u64,
    /// Name of the validator that first proposed it.
    proposer: String,
    /// The proposer's index in the list of validators.
    proposer_index: u16,
    /// The block contains the part of the ordered log after this position …
    #[schema(value_type = u64)]
    order_from: Position,
    /// … up to and including this one.
    #[schema(value_type = u64)]
    order_to: Position,
    /// Number of transactions, including refused ones.
    transactions: u32,
    /// Number of committed transactions.
    committed: u32,
    /// Merkle root over all transactions and their outcomes.
    #[schema(value_type = schema::Hash)]
    outcomes_root: Hash,
    /// Hash of the state after the previous block.
    #[schema(value_type = schema::Hash)]
    state_root: Hash,
    /// `true` for a block with which the members continued the chain after the loss of a quorum. Its
    /// signatures are made with member keys.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    #[schema(nullable = false, required = false)]
    recovery: bool,
}

impl HeaderFields {
    fn of(header: &Header, query: &Query) -> Self {
        let Header { chain, height, parent, time_ms, proposer, order_from, order_to, .. } = *header;
        let Header { transactions, committed, outcomes_root, state_root, .. } = *header;
        Self {
            id: header.id(),
            chain_id: chain,
            height,
            parent,
            time_ms,
            proposer: name_of(proposer, height, query),
            proposer_index: proposer,
            order_from,
            order_to,
            transactions,
            committed,
            outcomes_root,
            state_root,
            recovery: is_recovery(header),
        }
    }
}

/// A header and its certificate.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct ProvenHeader {
    header: HeaderFields,
    /// The header's bytes; their SHA-256 is the block's id.
    #[schema(value_type = schema::Hex)]
    header_bytes: String,
    /// The certificate.
    certificate: CertificateFields,
}

/// Signatures of more than two thirds of the voting power.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CertificateFields {
    /// The round in which the block was decided.
    round: u32,
    /// The bytes that all signatures cover: a vote for this block in this round.
    #[schema(value_type = schema::Hex)]
    signed_bytes: String,
    /// The signatures, in the order of the list of validators.
    signatures: Vec<SignatureFields>,
}

/// One validator's signature.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct SignatureFields {
    /// The validator's name.
    validator: String,
    /// The validator's index in the list of validators.
    index: u16,
    /// The key of the signature; in a recovery the member key.
    #[schema(value_type = schema::PublicKey)]
    consensus_key: PublicKey,
    /// The validator's voting power.
    power: u64,
    /// An ed25519 signature of 64 bytes.
    #[schema(value_type = schema::Hex)]
    signature: String,
}

/// A block's header with its certificate
///
/// This is enough to check, without trusting this server, that validators with more than two thirds
/// of the voting power decided the block: hash `header_bytes` and compare the result with `id`,
/// then verify each signature over `signed_bytes`, which contain the block's id.
#[utoipa::path(
    get,
    path = "/api/v2/headers/{height}",
    operation_id = "get_header",
    tag = "blocks",
    params(("height" = u64, Path, description = "The block's height; the first is 1")),
    responses((status = 200, description = "The header", body = ProvenHeader), NotFound, CommonFailures),
)]
pub(super) async fn header(
    State(api): ApiState,
    PathSegment(height): PathSegment,
    uri: Uri,
) -> Response {
    respond(block(&api, &height, &uri, |block, query| text(&proven(block, query))).await)
}

fn proven(block: &Block, query: &Query) -> ProvenHeader {
    let Block { header, certificate, .. } = block;
    let genesis: &Genesis = query.genesis();
    let (round, id) = (certificate.round, Some(certificate.block));
    let signed =
        vote_sign_bytes(&genesis.chain(), VoteKind::Precommit, certificate.height, round, id);
    let validators = query.validators_at(header.height);
    let signatures = certificate.signatures.iter().filter_map(|(index, signature)| {
        let validator = validators.validators().get(usize::from(*index))?;
        Some(SignatureFields {
            validator: validator.name.clone(),
            index: *index,
            consensus_key: match is_recovery(header) {
                true => validator.member_key,
                false => validator.consensus_key,
            },
            power: validator.power,
            signature: hex::encode(signature),
        })
    });
    let certificate = CertificateFields {
        round,
        signed_bytes: hex::encode(signed),
        signatures: signatures.collect(),
    };
    let header_bytes = hex::encode(header.encode());
    ProvenHeader { header: HeaderFields::of(header, query), header_bytes, certificate }
}
