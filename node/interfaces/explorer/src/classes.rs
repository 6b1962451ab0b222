//! The list of classes, a class with its versions, and the federation's policy.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{StatusCode, Uri},
    response::Response,
};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters, Readable},
    reads::{assets::resolve_height, catalog},
};
use cairn_api_types::{ClassVersion, PolicyInForce};
use cairn_base::text::bare;
use cairn_ledger::{
    class::{Class, RegisterRules},
    ids::PublicKey,
};
use cairn_search::{Label, PageToken, Rows, Selection};
use maud::{Markup, html};

use crate::{
    Page, data,
    downloads::{Turn, csv_file},
    erased, filters, home, layout, lines, links, moves,
    reader::{self, Reader},
    register, respond, respond_failure, schema,
    table::{self, Table},
};

/// Classes of a page.
const ROWS: usize = 50;

/// Versions on each side of the shown one.
const NEAR: u32 = 10;

pub(super) async fn list(State(api): ApiState, uri: Uri) -> Response {
    if !Readable::current().is_everything() {
        return home::page(State(api)).await;
    }
    respond(&api, classes(&api, &uri).await)
}

pub(super) async fn one(
    State(api): ApiState,
    PathSegment(name): PathSegment,
    uri: Uri,
) -> Response {
    let answer = class(&api, bare(&name).to_lowercase(), &uri).await;
    answer.unwrap_or_else(|failure| respond_failure(&api, &failure))
}

/// A page of the first declarations of classes, newest first.
pub(super) fn declarations(
    reader: &Reader,
    after: Option<PageToken>,
) -> Result<Option<cairn_search::Page>, ApiError> {
    let all = Selection::all(Rows::Classes, reader.height);
    reader.select(Selection {
        labels: vec![Label::NewClass],
        descending: true,
        after,
        most: ROWS,
        ..all
    })
}

/// A version of a class, by default the current one, with its rules.
pub(super) fn version(
    reader: &Reader,
    name: &str,
    number: Option<u32>,
) -> Result<(ClassVersion, Class), ApiError> {
    let version = reader.class(name, number)?.ok_or(ApiError::NotFound)?;
    let class = version.parse().map_err(|why| ApiError::Internal(why.to_string()))?;
    Ok((version, class))
}

async fn classes(api: &Arc<Api>, uri: &Uri) -> Result<Page, ApiError> {
    let after = filters::mark(&QueryParameters::parse_and_wait(api, uri, &["after"]).await?)?;
    reader::page(api, api.query.height(), move |reader| {
        let content = html! {
            h1 { "Classes" }
            p.muted { "A class says who may issue its assets, and which data they have. The validators enforce both." }
            @if !reader.has_terms() { p { "Classes need protocol 3, which this chain does not have yet." } }
            @else if let Some(page) = declarations(reader, after)? {
                @if page.rows.is_empty() { p { "There are none. " code { "cairn class create" } " makes one." } }
                ul.lines {
                    @for row in &page.rows {
                        @let ClassVersion { name, definition, .. } = catalog::class_at(reader.query(), row, reader.height)?;
                        @let first = reader.created(&row.transaction)?;
                        @let who = html! { (description(&Some(definition))) "Declared " (moves::declarer(reader, &first.id)?) };
                        (lines::line(&html! { a href={ "/explorer/classes/" (name) } { (name) } }, &who, first.created.time_ms, &first.id))
                    }
                }
                @if let Some(PageToken(mark)) = page.next { p.pages { a href={ "?after=" (hex::encode(mark)) } rel="next" { "Older" } } }
            } @else { (reader.not_searched("Classes")) }
            (policy(reader)?)
        };
        Ok(Page::new("Classes", reader.height, content))
    })
    .await
}

fn description(definition: &cairn_api_types::Raw) -> Markup {
    html! { @if let Some(text) = data::member(definition, "description") { div { (data::words(&text)) } } }
}

fn policy(reader: &Reader) -> Result<Markup, ApiError> {
    let PolicyInForce { policy, id, .. } = reader.query().policy()?;
    Ok(html! {
        h2 #policy { "Policy of the federation" }
        dl.facts {
            dt { "New assets" }
            dd { @if policy.classes_only { "Every new asset needs a class." } @else { "Anybody may create assets without a class." } }
            @if reader.has_terms() {
                dt { "New classes" }
                dd {
                    @match policy.class_makers.as_deref() {
                        None => "Anybody may declare a class under a free name, so judge a class by the key that declared it.",
                        Some([]) => "Nobody may declare a class.",
                        Some(makers) => { "Only these keys may declare a class:" (keys(reader, makers)) }
                    }
                }
            }
            dt { "Election" }
            dd {
                @match id {
                    Some(id) => { "The members elected policy " (policy.number) ": " (layout::transaction(&id)) }
                    None => "The members have elected no policy.",
                }
            }
        }
    })
}

async fn class(api: &Arc<Api>, name: String, uri: &Uri) -> Result<Response, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &[&table::PARAMETERS[..], &["version"]].concat())
            .await?;
    let number = filters::parsed(&parameters, "version", "a whole number")?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    let table = Table::of(name.clone(), &parameters)?;
    let table = reader::read(api, height, move |reader| table.checked(reader)).await?;
    let table = Arc::new(table);
    let format = parameters.text("format");
    if let Some(format) = format.filter(|_| !table.is_refused()) {
        if !["csv", table::PARTIAL_CSV].contains(&format) {
            return Err(ApiError::Parameter {
                name: "format",
                text: "must be `csv` or `partial-csv`",
            });
        }
        let table = Arc::clone(&table);
        let turn = Turn::wait().await?;
        let reading = reader::read(api, height, move |reader| {
            let (text, is_partial) = table::csv_text(reader, &table)?;
            Ok((turn.into_file(text), is_partial))
        });
        let (file, is_partial) = reading.await?;
        // Only the name of a class gets as far as the name of the file.
        if !is_partial {
            return Ok(csv_file(&name, height, file));
        } else if format == table::PARTIAL_CSV {
            return Ok(csv_file(&format!("INCOMPLETE-{name}"), height, file));
        }
    }
    let is_refused = table.is_refused() || format.is_some();
    let has_totals = number.is_none() && parameters.text("after").is_none();
    let totals = if has_totals {
        crate::totals::of_class(api, &name, height).await?
    } else {
        html! {}
    };
    let page =
        reader::page(api, height, move |reader| page(reader, &name, number, (&totals, &*table)));
    let mut response = respond(api, Ok(page.await?));
    if is_refused {
        *response.status_mut() = StatusCode::BAD_REQUEST;
    }
    Ok(response)
}

/// A page that names a version is about its rules, and has no table.
fn page(
    reader: &Reader,
    name: &str,
    number: Option<u32>,
    (totals, table): (&Markup, &Table),
) -> Result<Page, ApiError> {
    let (shown, class) = version(reader, name, number)?;
    let register = reader.query().rules_of_class(name, shown.version)?;
    let content = html! {
        h1 { "Class " (name) }
        (description(&Some(shown.definition.clone())))
        @if shown.version < shown.current_version {
            p.notice {
                "This is an earlier version. Its assets keep its fields" @if register.records { ", until a revision names a later one" } ", and "
                a href={ "/explorer/classes/" (name) "#rules" } { "version " (shown.current_version) } " says who may issue now"
                @if register.authority.is_some() { ", who is the authority, and which of its powers are left" } "."
            }
        }
        (links::shards_of(reader, &class, &format!("/classes/{name}"))?)
        @if number.is_none() { (totals) (table.shown(reader)?) h2 #rules { "Rules" } }
        (rules(reader, &class, &register, &moves::declarer(reader, &shown.id)?))
        (schema::table(&shown, &register, "data_schema", "Data of an asset"))
        (schema::table(&shown, &register, "metadata_schema", "Metadata of each transaction"))
        h2 { "Versions" }
        (versions(reader, &shown)?)
        p.pages {
            @if number.is_some() { a href={ "/explorer/classes/" (name) } { "The table of this class" } }
            a href={ "/explorer/assets?class=" (name) } { "Assets by date" }
            a href={ "/explorer/transactions?class=" (name) } { "Transactions by date" }
            @if register.records { a href={ "/explorer/revisions?class=" (name) } { "Revisions by date" } }
        }
    };
    Ok(Page::new(format!("Class {name}"), reader.height, content))
}

/// A class can list keys without their consent, so its `declarer` is first.
fn rules(reader: &Reader, class: &Class, register: &RegisterRules, declarer: &Markup) -> Markup {
    let Class { version, administrators, threshold, issuers, unique, reissuable, .. } = class;
    html! {
        dl.facts {
            dt { "Version" } dd { (version) ", declared " (declarer) }
            dt { "Issuers" } dd { @if issuers.is_empty() { "Nobody may issue." } (keys(reader, issuers)) }
            dt { "Administrators" }
            dd {
                @if administrators.is_empty() { "Nobody can change this class." }
                @if administrators.len() > 1 { "A change needs " (threshold) " of:" }
                (keys(reader, administrators))
            }
            (register::rules(reader, class, register))
            dt { "Unique fields" }
            dd {
                @if unique.is_empty() { "None: two assets can have the same data." }
                @match register.compare { Some(compare) => (register::unique(unique, compare)), None => bdi { (data::visible(&unique.join(", "))) } }
                @if register.records && !unique.is_empty() { small { "A value is free again when its record drops it or is deleted." } }
            }
            dt { "Supply" }
            dd { @if *reissuable { "Issuers can issue more of an asset." } @else if register.has_one_share() { "An asset is one piece, which cannot be divided." } @else { "It is fixed when an asset is created." } }
            @if !class.sealed.is_empty() {
                dt { "Sealed fields" }
                dd {
                    @for it in &class.sealed {
                        div { code { (data::words(&it.field)) } @if !it.readers.is_empty() { ", at least for:" } }
                        (keys(reader, &it.readers))
                    }
                }
            }
            @if class.salted { dt { "Salt" } dd { "Every transaction with data needs it." } }
            dt { "Erasure" } dd { (erased::rule(&class.erasure)) }
        }
    }
}

fn versions(reader: &Reader, shown: &ClassVersion) -> Result<Markup, ApiError> {
    let first = shown.version.saturating_sub(NEAR).max(1);
    let last = shown.version.saturating_add(NEAR).min(shown.current_version);
    Ok(html! {
        ul.lines {
            @for number in (first..=last).rev() {
                @let id = version(reader, &shown.name, Some(number))?.0.id;
                // The delivery that has brought it to a shard may have other classes too, so it is not read.
                @let place = reader.query().committed_at(&id, reader.height)?.ok_or(ApiError::NotFound)?;
                @let what = html! {
                    a href={ "?version=" (number) } { "Version " (number) } @if number == shown.current_version { ", current" }
                };
                (lines::line(&what, &html! { "Signed " (moves::declarer(reader, &id)?) }, reader.query().time_of(place.height)?, &id))
            }
        }
        @if first > 1 { p { a href={ "?version=" (first - 1) } { "Earlier versions" } } }
    })
}

fn keys(reader: &Reader, keys: &[PublicKey]) -> Markup {
    html! { @for key in keys { div { (reader.key(key)) } } }
}
