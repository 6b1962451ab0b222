//! The lists of assets, of transactions and of revisions, by date, class, issuer and content.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState,
    pages::{ApiError, QueryParameters, last_height_until},
    reads::{asset_ids::check_filter, assets::resolve_height, catalog::apply_types},
};
use cairn_api_types::AssetKind;
use cairn_ledger::ids::TransactionId;
use cairn_search::{Filter, Label, Rows, Selection};
use maud::{Markup, html};

use crate::{
    Page,
    filters::{self, Period},
    forms::Form,
    lines,
    paging::Trail,
    past,
    reader::{self, Reader},
    respond,
};

/// Rows of a page.
const ROWS: usize = 50;

const FILTERS: [&str; 6] = ["class", "issuer", "parent", "since", "until", "zone"];

pub(super) async fn assets(State(api): ApiState, uri: Uri) -> Response {
    page(&api, &uri, Rows::Assets, "Assets").await
}

pub(super) async fn transactions(State(api): ApiState, uri: Uri) -> Response {
    page(&api, &uri, Rows::Transactions, "Transactions").await
}

pub(super) async fn revisions(State(api): ApiState, uri: Uri) -> Response {
    page(&api, &uri, Rows::Revisions, "Revisions").await
}

async fn page(api: &Arc<Api>, uri: &Uri, rows: Rows, title: &'static str) -> Response {
    let known = [&FILTERS[..], &["filter", "after", "as_of"]].concat();
    let parameters = match QueryParameters::parse_and_wait(api, uri, &known).await {
        Ok(parameters) => parameters,
        Err(failure) => return respond(api, Err(failure)),
    };
    match list(api, parameters.clone(), rows, title).await {
        Ok(page) => respond(api, Ok(page)),
        Err(failure) => Form::of(&parameters).refuse(api, failure, title, form),
    }
}

fn form(form: Form<'_>) -> Markup {
    html! {
        form.filters {
            (form.period())
            label { (form.text("class", None)) }
            label { (form.text("issuer", None)) }
            label.wide { (form.text("filter", Some("asset.price < 300"))) }
            (form.hidden("parent"))
            button { "Show" }
        }
    }
}

async fn list(
    api: &Arc<Api>,
    parameters: QueryParameters,
    rows: Rows,
    title: &'static str,
) -> Result<Page, ApiError> {
    let period = Period::of(&parameters)?;
    let class = filters::class(&parameters)?;
    let issuer = filters::key(&parameters, "issuer")?;
    let parent: Option<TransactionId> =
        filters::parsed(&parameters, "parent", "the id of an asset")?;
    let condition =
        parameters.text("filter").map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned);
    let filter = condition.as_deref().map(Filter::parse).transpose();
    let filter = filter.map_err(|it| ApiError::Filter { at: it.at, wanted: it.wanted })?;
    let wanted = parameters.height("as_of")?;
    let mut height = resolve_height(api, wanted).await?;
    // As in the API, the end of the period is also the time of the state.
    if let Some(until_ms) = period.until_ms().filter(|_| wanted.is_none()) {
        height = last_height_until(api, until_ms, height).await?;
    }
    reader::page(api, height, move |reader| {
        parent.map_or(Ok(()), |id| check_filter(reader.query(), "parent", id, height))?;
        let labels = [
            // A class can be one of statements.
            (rows == Rows::Assets && class.is_none()).then_some(Label::Kind(AssetKind::Asset)),
            class.map(Label::Class),
            issuer.map(Label::Issuer),
            parent.map(Label::Parent),
        ];
        let mut selection = Selection {
            filter,
            labels: labels.into_iter().flatten().collect(),
            heights: reader.query().heights_between(
                period.since_ms(),
                period.until_ms(),
                height,
            )?,
                        most: ROWS,
            ..Selection::all(rows, height)
        };
        apply_types(reader.query(), &reader.api.search, &mut selection, height)?;
        let repeated = condition.as_ref().map(|it| format!("filter={}&", filters::escaped(it)));
        let address = filters::repeated(&parameters, &FILTERS) + &repeated.unwrap_or_default();
        let content = html! {
            h1 { (title) }
            (past::notice(reader, wanted, &address)?)
            @if let Some(parent) = &parent { p { "Made from " (reader.asset(parent)?) "." } }
            @if period.until_ms().is_some() && height < reader.query().height() { p.notice { "This is the state at the end of the period." } }
            (form(Form::of(&parameters)))
            (newest(reader, selection, &address, &Trail::of(&parameters, "after"))?)
        };
        Ok(Page::new(title, height, content))
    })
    .await
}

/// The newest rows of a selection. `address` begins the links to other pages, and ends with `?` or `&`.
pub(super) fn newest(
    reader: &Reader,
    selection: Selection,
    address: &str,
    trail: &Trail,
) -> Result<Markup, ApiError> {
    let selection = Selection { after: trail.page_token()?, ..selection };
    let has_assets = selection.rows == Rows::Assets;
    let Some(page) = reader.select(Selection { descending: true, ..selection.clone() })? else {
        return Ok(reader.not_searched("Lists"));
    };
    if page.rows.is_empty() {
        filters::check_paths(reader, &selection)?;
    }
    Ok(html! {
        (reader.unseen(&selection, &page)?)
        @if page.rows.is_empty() { p { "There are none" @if page.next.is_some() { " on this page" } "." } }
        @else if has_assets { ul.lines { @for row in &page.rows { (lines::asset(reader, row.place)?) } } }
        @else { (lines::list(reader, &page.rows.iter().map(|row| row.place).collect::<Vec<_>>())?) }
        (trail.links(address, reader.height, page.next.map(|token| hex::encode(token.0)), ["Newer", "Older"]))
    })
}
