//! The search box: ids, keys, heights, words and conditions.

use std::{collections::HashSet, sync::Arc};

use axum::{
    extract::State,
    http::Uri,
    response::{IntoResponse, Redirect, Response},
};
use cairn_api::{
    Api, ApiState,
    pages::{ApiError, QueryParameters, newest, number, status_of},
};
use cairn_base::text::{bare, is_blank};
use cairn_ledger::{
    block::Place,
    ids::{Height, PublicKey, TransactionId},
};
use cairn_query::Decision;
use cairn_search::{Collection, Filter, Rows, Selection, SortBy};
use maud::html;

use crate::{
    PATH, Page, data,
    layout::count,
    lines::{self, Line},
    respond,
};

/// Most results.
const RESULTS: usize = 100;

pub(super) async fn page(State(api): ApiState, uri: Uri) -> Response {
    match find(&api, &uri).await {
        Ok(Found::Path(path)) => Redirect::to(&path).into_response(),
        Ok(Found::Page(page)) => respond(&api, Ok(page)),
        Err(failure) => respond(&api, Err(failure)),
    }
}

enum Found {
    /// There is exactly one page for it.
    Path(String),
    Page(Page),
}

async fn find(api: &Arc<Api>, uri: &Uri) -> Result<Found, ApiError> {
    let parameters = QueryParameters::ask(api, uri, &["q"]).await?;
    let asked = parameters.text("q").unwrap_or_default().trim_matches(is_blank).to_owned();
    if asked.is_empty() {
        return Ok(Found::Path(PATH.to_owned()));
    }
    if let Ok(id) = bare(&asked).to_lowercase().parse::<TransactionId>()
        && let Some(path) = path_of(api, id).await?
    {
        return Ok(Found::Path(path));
    }
    if let Ok(key) = bare(&asked).parse::<PublicKey>() {
        return Ok(Found::Path(format!("{PATH}/keys/{key}")));
    }
    let block = asked.trim_start_matches(['#', ' ', 'b', 'B', 'l', 'o', 'c', 'k']);
    let block = number(block).map(Height).filter(|it| it.0 > 0 && *it <= api.query.height());
    let height = newest(api).await?;
    let (shared, words) = (Arc::clone(api), asked.clone());
    let search = tokio::task::spawn_blocking(move || results(&shared, &words, height));
    let found = search.await.map_err(|_| ApiError::Internal("a search was given up".to_owned()))?;
    let (found, is_complete) = found?;
    let content = html! {
        h1 { "Search" }
        p {
            @match found.len() {
                some if !is_complete => {
                    "The first " (count(some, "result", "results")) "; there may be more. "
                    "Other words or a condition find fewer, and " code { "cairn query" } " lists more. You searched for "
                }
                0 if block.is_some() => "One block, and no asset, was found for ",
                0 => "Nothing was found for ",
                some => { (count(some, "result", "results")) " for " }
            }
            b { bdi { (data::visible(&asked)) } } "."
        }
        @if let Some(height) = block { p { a href={ "/explorer/blocks/" (height) } { "Block " (height) } } }
        (lines::list(&found))
        @if found.is_empty() {
            p.muted {
                "Whole words are searched, in the data of assets and in metadata; ids and keys are, too. Conditions "
                "find more: " code { "asset.serial ^= \"WVW\"" } " for a beginning, "
                code { "asset.price < 300" } " for numbers. " code { "metadata" } " is that of the transaction "
                "that created the asset."
            }
        }
    };
    Ok(Found::Page(Page { asked, ..Page::new("Search", height, content) }))
}

/// The page of an id: of the asset, if it is one.
async fn path_of(api: &Arc<Api>, id: TransactionId) -> Result<Option<String>, ApiError> {
    let (pending, decision) = status_of(api, id).await?;
    let Some(Decision::Committed(place)) = decision.found else {
        let known = pending || decision.found.is_some();
        return Ok(known.then(|| format!("{PATH}/transactions/{id}")));
    };
    let answer = api.read(move |query| {
        let found = Line::at(query, place, None)?.creates_asset();
        Ok(cairn_query::At { height: place.height, found })
    });
    let kind = if answer.await?.found { "assets" } else { "transactions" };
    Ok(Some(format!("{PATH}/{kind}/{id}")))
}

/// What matches a condition, or contains the words, and whether that is all.
fn results(api: &Api, asked: &str, height: Height) -> Result<(Vec<Line>, bool), ApiError> {
    let (mut places, is_complete): (Vec<Place>, bool) = match Filter::parse(asked) {
        Ok(filter) => {
            let selection = Selection {
                rows: Rows::Assets,
                filter: Some(filter),
                owner: None,
                asset: None,
                spent: None,
                sort: SortBy::Chain,
                descending: true,
                after: None,
                as_of: height,
                most: RESULTS,
            };
            let page = api.search.select(&selection)?.found;
            (page.rows.iter().map(|row| row.place).collect(), page.next.is_none())
        }
        // It is meant as a condition.
        Err(error)
            if ["asset.", "metadata.", "exists ", "not "]
                .iter()
                .any(|it| asked.starts_with(it)) =>
        {
            return Err(ApiError::Filter { at: error.at, wanted: error.wanted });
        }
        Err(_) => {
            let mut found = api.search.text(Collection::Assets, asked, RESULTS)?.found;
            if found.is_complete || found.places.len() < RESULTS {
                let others = api.search.text(Collection::Metadata, asked, RESULTS)?.found;
                found.places.extend(others.places);
                found.is_complete &= others.is_complete;
            }
            (found.places, found.is_complete)
        }
    };
    let mut seen = HashSet::new();
    places.retain(|place| seen.insert((place.height, place.index)));
    let lines = places.iter().take(RESULTS).map(|place| Line::at(&api.query, *place, None));
    Ok((lines.collect::<Result<_, _>>()?, is_complete && places.len() <= RESULTS))
}
