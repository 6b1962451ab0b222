//! The links to other ledgers, and how pages mention such a ledger.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters},
    reads::assets::resolve_height,
};
use cairn_api_types::links::LinkStatus;
use cairn_base::text::bare;
use cairn_ledger::{
    class::Class,
    ids::ChainId,
    link::{Link, LinkState},
};
use cairn_search::{Label, Rows, Selection};
use maud::{Markup, html};

use crate::{
    Page, data, layout, lists,
    paging::Trail,
    reader::{self, Reader},
    respond,
};

/// Moves of a page.
const ROWS: usize = 50;

pub(super) async fn list(State(api): ApiState) -> Response {
    let page = reader::page(&api, api.query.height(), |reader| {
        let links = reader.query().in_registry(|registry, view| registry.links(view))?;
        let content = html! {
            h1 { "Links" }
            p.muted { "Shares move between linked ledgers. The members of both elect the link, and their validators carry the proofs." }
            @if !reader.has_terms() { p { "Links need protocol 3, which this chain does not have yet." } }
            @else if links.is_empty() { p { "There are none. " code { "cairn link vote" } " proposes one." } }
            @else {
                table #live {
                    thead { tr { th { "Ledger" } th { "State" } th.extra { "Cap" } th.figure { "Moves under way" } } }
                    tbody { @for link in &links { (row(reader, link)) } }
                }
            }
        };
        Ok(Page::new("Links", reader.height, content))
    });
    respond(&api, page.await)
}

pub(super) async fn one(
    State(api): ApiState,
    PathSegment(name): PathSegment,
    uri: Uri,
) -> Response {
    respond(&api, page(&api, bare(&name).to_lowercase(), &uri).await)
}

/// Another ledger, by the name of its link.
pub(super) fn ledger(reader: &Reader, chain: ChainId) -> Result<Markup, ApiError> {
    Ok(match reader.link(chain)? {
        Some(link) => named(&link),
        None => html! { code title=(chain) { (layout::shortened(&chain.to_string())) } },
    })
}

/// A hyperlink to a page of another ledger's explorer, at an address that the members have elected.
pub(super) fn remote(
    reader: &Reader,
    chain: ChainId,
    path: &str,
    text: &str,
) -> Result<Markup, ApiError> {
    let link = reader.link(chain)?;
    let is_web = |url: &&String| url.starts_with("http://") || url.starts_with("https://");
    Ok(html! {
        @match link.iter().flat_map(|it| &it.urls).find(is_web) {
            Some(url) => a.remote href={ (url.trim_end_matches('/')) "/explorer" (path) } rel="external" { (text) },
            None => (text),
        }
    })
}

/// Says that a page has only the part of this shard, with hyperlinks to the same page of the others.
pub(super) fn other_shards(reader: &Reader, path: &str) -> Result<Markup, ApiError> {
    let mut links = reader.query().in_registry(|registry, view| registry.links(view))?;
    links.retain(|link| link.shard && link.state != LinkState::Closed);
    links.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(html! {
        @if !links.is_empty() {
            p.notice {
                "This page shows one shard. There may be more on "
                @for (at, link) in links.iter().enumerate() { @if at > 0 { ", " } (remote(reader, link.chain, path, &link.name)?) } "."
            }
        }
    })
}

/// A hyperlink to a page of the shard that creates all assets of a class, or else [`other_shards`].
pub(super) fn shards_of(reader: &Reader, class: &Class, path: &str) -> Result<Markup, ApiError> {
    let links = reader.query().in_registry(|registry, view| registry.links(view))?;
    let home = links.iter().find(|link| class.home.map_or(link.classes, |it| it == link.chain));
    let Some(home) = home.filter(|_| !class.unique.is_empty()) else {
        return other_shards(reader, path);
    };
    Ok(html! {
        p.notice { "The assets of the class " (class.name) " and their data are on " (remote(reader, home.chain, path, &home.name)?) "." }
    })
}

/// What it means for moves that a link is not open, or that its proofs are not carried.
pub(super) fn warning(reader: &Reader, link: &Link) -> Markup {
    html! {
        @match link.state {
            LinkState::Open => @if let Some(problem) = status(reader, link).and_then(|it| it.problem) {
                p.warning { b { "The link to " (link.name) " has a problem: " } (data::visible(&problem)) }
            },
            LinkState::Frozen => p.warning {
                b { "The link to " (link.name) " is frozen." }
                " No shares move until the members open or close it by an election."
            },
            LinkState::Closed => p.warning {
                b { "The link to " (link.name) " is closed." }
                " No shares move over it any more. Those that are still locked can be refunded after their deadline."
            },
        }
    }
}

async fn page(api: &Arc<Api>, name: String, uri: &Uri) -> Result<Page, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["after", "as_of"]).await?;
    let trail = Trail::of(&parameters, "after");
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    reader::page(api, height, move |reader| {
        let link = reader.query().in_registry(|registry, view| registry.link_named(view, &name))?;
        let link = link.ok_or(ApiError::NotFound)?;
        let labels = vec![Label::Move(link.chain)];
        let moves = Selection { labels, most: ROWS, ..Selection::all(Rows::Transactions, height) };
        let title = format!("Link to {name}");
        let content = html! {
            h1 { (title) }
            (warning(reader, &link))
            (facts(reader, &link)?)
            h2 { "Moves" }
            (lists::newest(reader, moves, "?", &trail)?)
            p.pages { a href={ "/api/v2/links/" (name) } { "As JSON" } }
        };
        Ok(Page::new(title, height, content))
    })
    .await
}

fn facts(reader: &Reader, link: &Link) -> Result<Markup, ApiError> {
    let declaration = reader.query().entry(link.key(), reader.height)?;
    Ok(html! {
        dl.facts {
            dt { "State" } dd { (state(link)) }
            dt { "Ledger" }
            dd {
                @if link.shard { "A shard of this federation" } @else { "A separate ledger" }
                @if link.classes { ", from which classes and the policy come" } ". "
                @if !link.urls.is_empty() { (remote(reader, link.chain, "", "Its explorer")?) }
            }
            dt { "Chain" } dd { (layout::copied(&link.chain.to_string())) }
            dt { "Cap" } dd { (cap(link)) }
            @if let Some(status) = status(reader, link) { dt { "Under way" } dd { (layout::count(status.open_moves, "move", "moves")) " from this ledger" } }
            dt { "Version" } dd { (link.number) @if let Some(id) = declaration { ", put in force by " (layout::transaction(&id)) } }
        }
    })
}

fn row(reader: &Reader, link: &Link) -> Markup {
    let status = status(reader, link);
    html! {
        tr {
            td { (named(link)) @if link.shard { span.muted { ", a shard" } } }
            td { (state(link)) @if link.is_open() && status.as_ref().is_some_and(|it| it.problem.is_some()) { span.bad { ", with a problem" } } }
            td.extra { (cap(link)) }
            td.figure { @if let Some(status) = status { (status.open_moves) } @else { span.muted { "unknown" } } }
        }
    }
}

fn status(reader: &Reader, link: &Link) -> Option<LinkStatus> {
    reader.api.status.borrow().ledger_links.iter().find(|it| it.name == link.name).cloned()
}

fn named(link: &Link) -> Markup {
    html! { a.ledger href={ "/explorer/links/" (link.name) } { (link.name) } }
}

fn state(link: &Link) -> Markup {
    html! { span class=(if link.is_open() { "good" } else { "bad" }) { (link.state) } }
}

fn cap(link: &Link) -> String {
    link.cap.map_or("none".to_owned(), |it| layout::count(it, "share", "shares") + " of each asset")
}
