//! The first page: the state of the federation, and what was decided last. A reader of classes gets those instead.

use std::collections::BTreeSet;

use axum::{extract::State, response::Response};
use cairn_api::{ApiState, NodeStatus, pages::ApiError};
use cairn_ledger::{block::Tip, ids::Height};
use cairn_search::{Label, Rows, Selection};
use maud::{Markup, html};

use crate::{
    Page, activity, blocks, classes, data,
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
    if let Some(names) = reader.readable.classes() {
        return of_classes(reader, names);
    }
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

fn of_classes(reader: &Reader, names: &BTreeSet<String>) -> Result<Page, ApiError> {
    let content = html! {
        h1 { (reader.query().genesis().name()) }
        p { "To check an asset, search for its serial number or its id, or look through the table of its class." }
        h2 { "Classes" }
        ul.lines { @for name in names { (class_line(reader, name)?) } }
    };
    Ok(Page::new("Ledger", reader.height, content))
}

fn class_line(reader: &Reader, name: &str) -> Result<Markup, ApiError> {
    let (version, _) = classes::version(reader, name, None)?;
    let description = data::member(&Some(version.definition), "description");
    let labels = vec![Label::Class(name.to_owned())];
    let rows = reader.count(Selection { labels, ..Selection::all(Rows::Assets, reader.height) });
    Ok(html! {
        li {
            span.what { a href={ "/explorer/classes/" (name) } { (name) } }
            @if let Some(text) = description { div.who { (data::words(&text)) } }
            @if let Some(rows) = rows { span.when { (count(rows, "entry", "entries")) } }
        }
    })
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
