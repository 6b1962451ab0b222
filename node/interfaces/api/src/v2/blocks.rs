//! Routes for blocks, and for headers with their certificates.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api_types::{
    BlockSummary, CertificateFields, DecidedTransaction, HeaderFields, Page, ProvenHeader, Reason,
    SignatureFields, TransactionStatus, WholeBlock, schema,
};
use cairn_ledger::{
    block::{Block, Header},
    erasure::{mark_of, refused_id},
    execution::Outcome,
    genesis::Genesis,
    ids::Height,
    json::{self, Strictness},
    recovery::is_recovery,
    transaction::claimed_id,
    vote::{VoteKind, vote_sign_bytes},
};

use super::{
    super::{Api, ApiState, PathSegment, error::ApiError, json_text, with_height},
    cursor::{Cursor, CursorScope},
    json,
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_number, stored},
    respond,
};
use cairn_query::{At, Query, StoreError};

fn summary(header: &Header, query: &Query) -> BlockSummary {
    BlockSummary {
        height: header.height,
        id: header.id(),
        time_ms: header.time_ms,
        proposer: validator_name(header.proposer, header.height, query),
        transactions: header.transactions,
        committed: header.committed,
    }
}

/// The name of the validator with this index among those of a block.
pub fn validator_name(validator: u16, height: Height, query: &Query) -> String {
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
        QueryParameters::parse_and_wait(api, uri, &["order", "before", "after", "limit", "cursor"])
            .await?;
    let ascending = parameters.word("order", &[("asc", true), ("desc", false)])?.unwrap_or(false);
    let limit = parameters.limit()? as u64;
    let before = parameters.height("before")?;
    let after = parameters.height("after")?;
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
    // A page ends before the pruned blocks, and its cursor leads to the error.
    let kept = last.saturating_sub(api.query.pruned_to().0).max(1);
    let rows = left.min(limit).min(kept);
    let heights =
        (0..rows).map(move |row| Height(if ascending { first + row } else { last - row }));
    let next_cursor = (left > rows).then(|| {
        let shown = heights.clone().next_back().expect("a limit is at least 1");
        Cursor { as_of, mark: shown.0.to_be_bytes().to_vec() }.text(&scope)
    });
    let answer = api.read(move |query| {
        let headers = heights.filter_map(|height| query.header(height).transpose());
        let items = headers.map(|header| Ok(summary(&header?, query)));
        let items = items.collect::<Result<Vec<_>, StoreError>>()?;
        Ok(At { height: as_of, found: json(&Page { as_of, items, next_cursor, explain: None }) })
    });
    Ok(with_height(as_of, json_text(StatusCode::OK, answer.await?.found)))
}

fn decided_transaction(
    query: &Query,
    index: u32,
    bytes: &[u8],
    outcome: &Outcome,
) -> DecidedTransaction {
    // A refused transaction may be JSON that is nested more deeply than clients can parse.
    let is_json = match outcome {
        Outcome::Committed => true,
        Outcome::Refused(_) => json::parse(bytes, Strictness::Lenient).is_ok(),
    };
    let text = is_json.then(|| serde_json::from_slice(bytes).ok()).flatten();
    let (status, reason) = match outcome {
        Outcome::Committed => (TransactionStatus::Committed, None),
        Outcome::Refused(why) => (TransactionStatus::Refused, Some(Reason::of(why))),
    };
    let bytes_shown = text.is_none().then(|| hex::encode(bytes));
    let id = claimed_id(bytes).or_else(|| refused_id(bytes, outcome));
    let erased = mark_of(bytes, outcome).map(|mark| query.explain_mark(mark));
    DecidedTransaction { index, id, status, reason, transaction: text, bytes: bytes_shown, erased }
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
                .map(|(index, (bytes, outcome))| decided_transaction(query, index, bytes, outcome));
            let header = header_fields(&block.header, query);
            json(&WholeBlock { header, transactions: decided.collect() })
        })
        .await,
    )
}

async fn block(
    api: &Arc<Api>,
    height: &str,
    uri: &Uri,
    show: fn(&Block, &Query) -> String,
) -> Result<Response, ApiError> {
    QueryParameters::parse_and_wait(api, uri, &[]).await?;
    let height = parse_number(height).map(Height).ok_or(ApiError::NotFound)?;
    let answer = api.read(move |query| {
        let block = query.whole_block(height)?;
        Ok(At { height: query.height(), found: block.map(|block| show(&block, query)) })
    });
    let answer = answer.await?;
    let text = answer.found.ok_or_else(|| ApiError::missing("block", height, answer.height))?;
    Ok(with_height(answer.height, json_text(StatusCode::OK, text)))
}

fn header_fields(header: &Header, query: &Query) -> HeaderFields {
    let Header { chain, height, parent, time_ms, proposer, order_from, order_to, .. } = *header;
    let Header { transactions, committed, outcomes_root, state_root, .. } = *header;
    HeaderFields {
        id: header.id(),
        chain_id: chain,
        height,
        parent,
        time_ms,
        proposer: validator_name(proposer, height, query),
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
    respond(block(&api, &height, &uri, |block, query| json(&proven(block, query))).await)
}

fn proven(block: &Block, query: &Query) -> ProvenHeader {
    let Block { header, certificate, .. } = block;
    let genesis: &Genesis = query.genesis();
    let round = certificate.round;
    let id = Some(certificate.block);
    let signed =
        vote_sign_bytes(&genesis.chain(), VoteKind::Precommit, certificate.height, round, id);
    let validators = query.validators_at(header.height);
    let signatures = certificate.signatures.iter().filter_map(|(index, signature)| {
        let validator = validators.validators().get(usize::from(*index))?;
        Some(SignatureFields {
            validator: validator.name.clone(),
            index: *index,
            consensus_key: if is_recovery(header) {
                validator.member_key
            } else {
                validator.consensus_key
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
    ProvenHeader { header: header_fields(header, query), header_bytes, certificate }
}
