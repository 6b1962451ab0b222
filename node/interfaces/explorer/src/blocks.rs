//! Blocks, and the transactions of one.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters, parse_number, validator_name},
};
use cairn_ledger::{
    block::{Block, Place},
    execution::Outcome,
    ids::Height,
    recovery::is_recovery,
};
use cairn_query::{At, Query, StoreError};
use maud::{Markup, html};

use crate::{
    Page,
    event::Events,
    layout::{self, count},
    lines,
    reader::{self, Reader},
    respond, skipped,
};

/// Rows of a page.
const ROWS: usize = 50;

pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    let page = page_of_blocks(&api, &uri).await;
    respond(&api, page)
}

async fn page_of_blocks(api: &Arc<Api>, uri: &Uri) -> Result<Page, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["before"]).await?;
    let tip = api.query.height();
    let before = parameters.height("before")?.map_or(tip.0 + 1, |before| before.0.min(tip.0 + 1));
    let first = Height(before.saturating_sub(1));
    let answer =
        api.read(move |query| Ok(At { height: tip, found: summaries(query, first, ROWS)? }));
    let older = first.0.saturating_sub(ROWS as u64) + 1;
    let content = html! {
        h1 { "Blocks" }
        (answer.await?.found)
        p.pages {
            @if first < tip { a href="/explorer/blocks" { "Newest" } }
            @if older > 1 { a href={ "/explorer/blocks?before=" (older) } rel="next" { "Older" } }
        }
    };
    Ok(Page::new("Blocks", tip, content))
}

/// A table of blocks, from the one at `first` downwards.
pub(super) fn summaries(query: &Query, first: Height, most: usize) -> Result<Markup, StoreError> {
    let to = query.pruned_to();
    if (1..=to.0).contains(&first.0) {
        return Err(StoreError::Pruned { to });
    }
    let heights = (to.0 + 1..=first.0).rev().take(most).map(Height);
    let headers = query.headers(&Vec::from_iter(heights))?;
    Ok(html! {
        table {
            thead { tr { th { "Block" } th { "Time" } th { "Transactions" } th.extra { "Proposed by" } } }
            tbody {
                @for header in &headers {
                    tr {
                        td { a href={ "/explorer/blocks/" (header.height) } { (header.height) } }
                        td { (layout::time(header.time_ms)) }
                        td {
                            (header.committed)
                            @let refused = header.transactions - header.committed;
                            @if refused > 0 { span.muted { ", " (refused) " refused" } }
                        }
                        td.extra { bdi { (validator_name(header.proposer, header.height, query)) } }
                    }
                }
            }
        }
        @if to.0 > 0 && headers.len() < most { p.notice { "This node has pruned its history up to " (layout::block(to)) "." } }
    })
}

pub(super) async fn one(
    State(api): ApiState,
    PathSegment(height): PathSegment,
    uri: Uri,
) -> Response {
    let page = block(&api, &height, &uri).await;
    respond(&api, page)
}

async fn block(api: &Arc<Api>, height: &str, uri: &Uri) -> Result<Page, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["from"]).await?;
    let from = skipped(&parameters)?;
    let height = parse_number(height).map(Height).ok_or(ApiError::NotFound)?;
    reader::page(api, api.query.height(), move |reader| {
        let block = reader.query().whole_block(height)?.filter(|_| height <= reader.height);
        let content = content(reader, &*block.ok_or(ApiError::NotFound)?, from)?;
        Ok(Page::new(format!("Block {height}"), reader.height, content))
    })
    .await
}

/// The names of the validators in the certificate of a block.
pub(super) fn signers(query: &Query, block: &Block) -> String {
    let validators = query.validators_at(block.header.height);
    let signers = block.certificate.signatures.iter().filter_map(|(index, _)| {
        validators.validators().get(usize::from(*index)).map(|validator| validator.name.as_str())
    });
    signers.collect::<Vec<_>>().join(", ")
}

fn content(reader: &Reader, block: &Block, from: usize) -> Result<Markup, ApiError> {
    let query = reader.query();
    let mut events = Events::default();
    let Block { header, body, outcomes, .. } = block;
    let height = header.height;
    let from = from.min(body.len());
    let mut rows = Vec::new();
    for (index, (bytes, outcome)) in (0..).zip(body.iter().zip(outcomes)).skip(from).take(ROWS) {
        rows.push(match outcome {
            Outcome::Committed => lines::committed(reader, &mut events, Place { height, index })?,
            Outcome::Refused(why) => lines::refused(bytes, outcome, &why.text),
        });
    }
    let next = from + rows.len();
    Ok(html! {
        h1 { "Block " (height) }
        dl.facts {
            dt { "Time" } dd { (layout::time(header.time_ms)) }
            dt { "Proposed by" } dd { (validator_name(header.proposer, height, query)) }
            dt { "Signed by" } dd { (signers(query, block)) }
            @if is_recovery(header) {
                dt { "Recovery" } dd {
                    "Too few validators were left to decide blocks. The members continued the chain here, with new \
                    keys for some of them, and signed this block with their member keys."
                }
            }
            dt { "Id" } dd { (layout::copied(&header.id().to_string())) }
        }
        h2 { (count(body.len(), "transaction", "transactions")) }
        ul.lines { @for row in &rows { (row) } }
        p.pages {
            @if next < body.len() { a href={ "?from=" (next) } rel="next" { "More transactions" } }
            @if height.0 > 1 { a href={ "/explorer/blocks/" (height.0 - 1) } rel="prev" { "Previous block" } }
            @if height < query.height() { a href={ "/explorer/blocks/" (height.0 + 1) } { "Next block" } }
            a href={ "/api/v2/blocks/" (height) } { "As JSON" }
        }
    })
}
