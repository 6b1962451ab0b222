//! The search box: ids, also short ones, keys, heights, classes, hashes of files, words and conditions.

use std::{collections::HashSet, sync::Arc};

use axum::{
    extract::State,
    http::Uri,
    response::{IntoResponse, Redirect, Response},
};
use cairn_api::{
    Api, ApiState,
    pages::{ApiError, QueryParameters, newest, number, status_of},
    reads::stored::StoredTransaction,
};
use cairn_api_types::address::{AddressError, parse_key};
use cairn_base::text::{bare, is_blank};
use cairn_ledger::{
    block::Place,
    ids::{Hash, Height, TransactionId},
    link::{MoveState, voucher_id},
    transaction::Operation,
};
use cairn_query::{At, Decision, Query, StoreError};
use cairn_search::{Collection, Filter, IdPrefix, Label, Rows, Selection};
use maud::{Markup, html};

use crate::{
    PATH, Page, data,
    event::Events,
    filters,
    layout::count,
    lines, links,
    reader::{self, Reader},
    records, respond,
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
    match parse_key(bare(&asked)) {
        Ok(key) => return Ok(Found::Path(format!("{PATH}/keys/{key}"))),
        // A shorter text can be a word that begins like an address.
        Err(why @ AddressError::Mistyped) if asked.len() > 40 => {
            return Err(ApiError::Value { name: "search", wanted: why.to_string() });
        }
        Err(_) => {}
    }
    let name = asked.clone();
    let named = api.read(move |query| {
        Ok(At { height: query.height(), found: by_unique_value(query, &name)? })
    });
    if let [asset] = named.await?.found[..] {
        return Ok(Found::Path(format!("{PATH}/assets/{asset}")));
    }
    if let Some(height) = api.search.off().and(block_named(&asked, api.query.height())) {
        return Ok(Found::Path(format!("{PATH}/blocks/{height}")));
    }
    newest(api).await?;
    reader::page(api, api.query.height(), move |reader| listed(reader, asked))
        .await
        .map(Found::Page)
}

fn listed(reader: &mut Reader, asked: String) -> Result<Page, ApiError> {
    let (places, is_complete) = results(reader, &asked)?;
    // The search of words has no height, so it can find later transactions.
    reader.height = places.iter().map(|it| it.height).fold(reader.height, Height::max);
    let (height, found) = (reader.height, lines_of(reader, &places)?);
    let block = block_named(&asked, height);
    let class = reader.query().class(&asked.to_lowercase(), None, height)?;
    let content = html! {
        h1 { "Search" }
        (on_other_shards(reader, &asked)?)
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
        @if let Some(class) = class { p { a href={ "/explorer/classes/" (class.name) } { "Class " (class.name) } } }
        ul.lines { @for line in &found { (line) } }
        @if found.is_empty() {
            p.muted {
                "Whole words are searched, in the data of assets and in metadata; so are whole keys and addresses, the first 8 or more digits of an id, "
                "and the SHA-256 of an attached file. Conditions "
                "find more: " code { "asset.serial ^= \"WVW\"" } " for a beginning, "
                code { "asset.price < 300" } " for numbers. " code { "metadata" } " is that of the transaction "
                "that created the asset. Decimal strings are compared as numbers only in "
                a href="/explorer/assets" { "the list of assets" } ", with their class."
            }
        }
    };
    Ok(Page { asked, ..Page::new("Search", height, content) })
}

fn on_other_shards(reader: &Reader, asked: &str) -> Result<Markup, ApiError> {
    let path = format!("/search?q={}", filters::escaped(asked));
    let name = asked.split('/').next().unwrap_or_default().to_lowercase();
    match reader.query().class(&name, None, reader.height)?.and_then(|it| it.parse().ok()) {
        Some(class) => links::shards_of(reader, &class, &path),
        None => links::other_shards(reader, &path),
    }
}

fn block_named(asked: &str, tip: Height) -> Option<Height> {
    let digits = asked.trim_start_matches(['#', ' ', 'b', 'B', 'l', 'o', 'c', 'k']);
    number(digits).map(Height).filter(|it| it.0 > 0 && *it <= tip)
}

fn lines_of(reader: &Reader, places: &[Place]) -> Result<Vec<Markup>, ApiError> {
    let (mut events, mut found) = (Events::default(), Vec::new());
    for place in places {
        let (stored, _) = StoredTransaction::at(reader.query(), *place, None)?;
        // An earlier revision of a record matches with data that the record no longer has.
        let is_present = match stored.register.revision_number() {
            Some(number) => {
                stored.terms.retire.is_none()
                    && number == records::count(reader, stored.asset(), reader.height)?
            }
            None => creates_asset(&stored),
        };
        found.push(match is_present {
            true => lines::asset(reader, *place)?,
            false => lines::committed(reader, &mut events, *place)?,
        });
    }
    found.retain(|line| !line.0.is_empty());
    Ok(found)
}

fn creates_asset(stored: &StoredTransaction) -> bool {
    stored.operation == Operation::Create
        && stored.asset() == stored.id
        && stored.terms.has_shares()
}

/// The page of an id: of the asset, if it is one.
async fn path_of(api: &Arc<Api>, id: TransactionId) -> Result<Option<String>, ApiError> {
    let (pending, decision) = status_of(api, id).await?;
    let Some(Decision::Committed(place)) = decision.found else {
        let known = pending || decision.found.is_some();
        let moved = api
            .read(move |query| Ok(At { height: query.height(), found: path_across(query, id)? }));
        return Ok(moved.await?.found.or(known.then(|| format!("{PATH}/transactions/{id}"))));
    };
    let answer = api.read(move |query| {
        let found = creates_asset(&StoredTransaction::at(query, place, None)?.0);
        Ok(At { height: place.height, found })
    });
    let kind = if answer.await?.found { "assets" } else { "transactions" };
    Ok(Some(format!("{PATH}/{kind}/{id}")))
}

/// The page of a move, of a linked chain, or of the only voucher with this id here or at its home.
fn path_across(query: &Query, id: TransactionId) -> Result<Option<String>, StoreError> {
    query.in_registry(|registry, view| {
        let links = registry.links(view);
        if let Some(link) = links.iter().find(|it| it.chain.0 == id.0) {
            return Some(format!("{PATH}/links/{}", link.name));
        } else if registry.move_state(view, Hash(id.0)) != MoveState::default() {
            return Some(format!("{PATH}/moves/{id}"));
        }
        let mut vouchers: Vec<_> =
            links.iter().map(|it| voucher_id(it.chain, id)).chain([id]).collect();
        vouchers.retain(|it| registry.voucher(view, *it).is_some());
        (vouchers.len() == 1).then(|| format!("{PATH}/assets/{}", vouchers[0]))
    })
}

/// The assets that `CLASS/VALUE` names.
fn by_unique_value(query: &Query, asked: &str) -> Result<Vec<TransactionId>, StoreError> {
    let Some((name, value)) = asked.split_once('/') else { return Ok(Vec::new()) };
    let (height, mut found) = (query.height(), Vec::new());
    let class = query.class(&name.to_lowercase(), None, height)?.and_then(|it| it.parse().ok());
    let Some(class) = class else { return Ok(found) };
    for field in &class.unique {
        let assets = query.unique_assets(&class.name, field, &[value.to_owned()], height)?;
        found.extend(assets.into_iter().flatten());
    }
    found.dedup();
    Ok(found)
}

/// The transactions with a short id such as `0123abcd…89ef`, or with a file of this hash, and whether these are all.
fn by_digits(reader: &Reader, asked: &str) -> Result<(Vec<Place>, bool), ApiError> {
    let digits = bare(asked).to_lowercase().replace("...", "…");
    let (start, end) = digits.split_once('…').unwrap_or((&digits, ""));
    let label =
        start.parse().ok().map(Label::File).or_else(|| IdPrefix::parse(start).map(Label::Id));
    let Some(label) = label else { return Ok((Vec::new(), true)) };
    let all = Selection::all(Rows::Transactions, reader.height);
    let Some(page) = reader.select(Selection { labels: vec![label], most: RESULTS, ..all })? else {
        return Ok((Vec::new(), false));
    };
    let rows = page.rows.iter().filter(|row| row.transaction.to_string().ends_with(end));
    Ok((rows.map(|row| row.place).collect(), page.next.is_none()))
}

/// What matches a condition, or has the digits or the words, and whether that is all.
fn results(reader: &Reader, asked: &str) -> Result<(Vec<Place>, bool), ApiError> {
    let api = &reader.api;
    let (mut places, has_all_ids) = by_digits(reader, asked)?;
    let (matches, is_complete): (Vec<Place>, bool) = match Filter::parse(asked) {
        Ok(filter) => {
            let all = Selection::all(Rows::Assets, reader.height);
            let selection =
                Selection { filter: Some(filter), descending: true, most: RESULTS, ..all };
            let Some(page) = reader.select(selection)? else { return Ok((places, false)) };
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
    places.extend(matches);
    let mut seen = HashSet::new();
    places.retain(|place| seen.insert((place.height, place.index)));
    let is_complete = is_complete && has_all_ids && places.len() <= RESULTS;
    places.truncate(RESULTS);
    Ok((places, is_complete))
}
