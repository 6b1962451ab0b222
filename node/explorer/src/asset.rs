//! An asset: its data, its owners and its provenance.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters},
    reads::{
        assets::{self, AssetTransaction},
        owners::Owners,
        unspent::{self, UnspentLimits},
    },
};
use cairn_api_types::Asset;
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
};
use cairn_query::{At, Query, StoreError, Stretch};
use maud::{Markup, html};

use crate::{
    Page, data, holdings,
    layout::{self, count},
    provenance, respond, skipped,
};

/// Transactions of a page.
const ROWS: usize = 50;

/// More owners are folded.
const OWNERS_UNFOLDED: usize = 12;

/// Owners of a page.
const OWNERS_MAX: usize = if cfg!(test) { 100 } else { 5000 };

pub(super) async fn page(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    let page = asset(&api, &id, &uri).await;
    respond(&api, page)
}

async fn asset(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Page, ApiError> {
    let parameters = QueryParameters::ask(api, uri, &["after", "from", "as_of"]).await?;
    let after = parameters.text("after").map(|text| place(text).ok_or(ApiError::Cursor));
    let (after, from) = (after.transpose()?, skipped(&parameters)?);
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let to = assets::as_of(api, parameters.height("as_of")?).await?;
    let limits = api.settings.unspent;
    let answer = api.read(move |query| {
        let stretch = Stretch { to, newest_first: true, after, most: ROWS + 1 };
        let steps = assets::transactions_along(query, &id, &stretch)?;
        let Some((create, (steps, next))) = assets::made(query, &id, to)?.zip(steps) else {
            return Ok(At { height: to, found: None });
        };
        let (asset, _) = assets::created_at(query, create, None)?;
        let owners =
            after.is_none().then(|| owners(query, &asset, from, (to, limits))).transpose()?;
        let title = data::title(&asset.data).unwrap_or_else(|| "Asset".to_owned());
        let content = content(&title, &asset, owners, (&steps, next));
        Ok(At { height: to, found: Some(Page::new(title, to, content)) })
    });
    answer.await?.found.ok_or(ApiError::NotFound)
}

/// Parses `HEIGHT.INDEX`.
fn place(text: &str) -> Option<Place> {
    let (height, index) = text.split_once('.')?;
    Some(Place { height: Height(height.parse().ok()?), index: index.parse().ok()? })
}

/// The owners at a height, the largest first, without the first `from`.
fn owners(
    query: &Query,
    asset: &Asset,
    from: usize,
    (as_of, limits): (Height, UnspentLimits),
) -> Result<Markup, StoreError> {
    let (id, total) = (asset.id, asset.amount.parse::<u128>().unwrap_or_default());
    let (outputs, is_complete) = unspent::of_asset(query, asset, as_of, limits)?;
    if !is_complete {
        let command = format!("cairn asset show {id}");
        return Ok(holdings::not_shown(&command, &format!("asset_id={id}")));
    }
    let mut all = holdings::of(&outputs);
    all.sort_by_key(|holding| std::cmp::Reverse(holding.amount));
    let shown: Vec<_> = all.iter().skip(from).take(OWNERS_MAX).collect();
    let list = |shown: &[&holdings::Holding]| {
        html! {
            ul.owners {
                @for holding in shown {
                    (holding.item(&html! { (layout::owners(&holding.owners)) @if total > 1 { " " (holding.amount()) } }))
                }
            }
        }
    };
    let (first, rest) = shown.split_at(shown.len().min(OWNERS_UNFOLDED));
    Ok(html! {
        @if from > 0 { p.muted { "Without the " (count(from, "largest owner", "largest owners")) ":" } }
        (list(first))
        @if !rest.is_empty() {
            details {
                summary { "and " (all.len() - from - first.len()) " more" }
                (list(rest))
                (holdings::more(from + shown.len(), all.len(), as_of))
            }
        }
    })
}

/// Only the first page of the provenance has the `owners`.
fn content(
    title: &str,
    asset: &Asset,
    owners: Option<Markup>,
    (steps, next): (&[AssetTransaction], Option<Place>),
) -> Markup {
    let total: u128 = asset.amount.parse().unwrap_or_default();
    html! {
        h1 { bdi { (title) } }
        (layout::copied(&asset.id.to_string()))
        @if let Some(owners) = &owners {
            div.columns {
                section {
                    h2 { "Data" }
                    (data::shown(&asset.data))
                    p.muted {
                        "Created by " (layout::owners(&Owners::all_of(&asset.issuers))) " on " (layout::time(asset.created.time_ms))
                        @if total > 1 { ", " (count(&asset.amount, "share", "shares")) }
                        "."
                    }
                }
                section {
                    h2 { "Owners" }
                    (owners)
                }
            }
        }
        h2 { "Provenance" }
        p.muted { "The newest transaction is first. A line is an output on its way to the transaction that spent it, in "
            "the colour of its owner; a wider one has more shares. At most eight are drawn beside each other." }
        (provenance::picture(steps, total))
        p.pages {
            @if owners.is_none() { a href={ "/explorer/assets/" (asset.id) } { "Newest" } }
            @if let Some(Place { height, index }) = next {
                a href={ "?after=" (height) "." (index) } rel="next" { "Older" }
            }
            a href={ "/api/v2/assets/" (asset.id) } { "As JSON" }
        }
    }
}
