//! The first page: the state of the federation, and what was decided last.

use axum::{extract::State, response::Response};
use cairn_api::{ApiState, NodeStatus, pages::ApiError};
use cairn_ledger::{block::Tip, ids::Height};
use maud::{Markup, html};

use crate::{
    Page, activity, blocks,
    layout::{self, count},
    lines,
    reader::{self, Reader},
    respond,
};

/// How many transactions and blocks are shown.
const LATEST: usize = 10;

pub(super) async fn page(State(api): ApiState) -> Response {
    let Tip { height, time_ms, .. } = api.query.tip();
    respond(&api, reader::page(&api, height, move |reader| home(reader, time_ms)).await)
}

fn home(reader: &Reader, time_ms: u64) -> Result<Page, ApiError> {
    let query = reader.query();
    let height = reader.height;
    let status = reader.api.status.borrow().clone();
    let lines = lines::latest(query, height, LATEST)?;
    let blocks = blocks::summaries(query, height, LATEST)?;
    let content = html! {
        h1 { (query.genesis().name()) }
        // The script replaces this part while the page is open.
        div #live {
            (summary(&status, height, time_ms))
            (activity::chart(reader)?)
            div.columns {
                section {
                    h2 { "Latest transactions" }
                    @if lines.is_empty() && height > Height(LATEST as u64) {
                        p { "The last " (LATEST) " blocks committed none." }
                    } @else if lines.is_empty() {
                        p { "There are none yet. " code { "cairn asset create" } " makes the first one." }
                    } @else {
                        (lines::list(reader, &lines)?)
                        p { a href="/explorer/transactions" { "All transactions" } }
                    }
                }
                section {
                    h2 { "Latest blocks" }
                    (blocks)
                    @if height > Height(LATEST as u64) { p { a href="/explorer/blocks" { "All blocks" } } }
                }
            }
        }
    };
    Ok(Page::new("Ledger", height, content))
}

fn summary(status: &NodeStatus, height: Height, time_ms: u64) -> Markup {
    let voting = status.voting_validators.len();
    let all = status.voting_power.len();
    html! {
        dl.summary {
            div { dt { "Blocks" } dd { (layout::grouped(&height.to_string())) } }
            div { dt { "Last one" } dd { @if height.0 == 0 { "none yet" } @else { (layout::time(time_ms)) } } }
            div { dt { "Voting" } dd { a href="/explorer/federation" { (voting) " of " (all) " validators" } } }
            div { dt { "May still fail" } dd.bad[status.quorum_margin <= 0] { (count(status.quorum_margin.max(0), "validator", "validators")) } }
        }
        @if let Some(why) = &status.no_quorum_because {
            p.warning role="status" { "No new blocks: " (why) "." }
        }
    }
}
