//! What others have stated about an asset or a key, and attached files.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters, parse_key_in_path},
    reads::{
        catalog,
        prominent::{Prominent, Search},
    },
};
use cairn_api_types::{AttachedFile, Attestation, registers::AssetStatus};
use cairn_base::text::bare;
use cairn_ledger::{ids::TransactionId, terms::Subject};
use cairn_search::{Filter, Label, PageToken, Row, Selection};
use maud::{Markup, html};

use crate::{
    Page,
    acts::Act,
    data, filters, layout, passport,
    reader::{self, Reader},
    refund, respond,
};

/// Statements of a page.
const ROWS: usize = 20;

/// The statements that the page of their subject has no room for.
pub(super) async fn page(
    State(api): ApiState,
    PathSegment(about): PathSegment,
    uri: Uri,
) -> Response {
    respond(&api, further(&api, bare(&about), &uri).await)
}

async fn further(api: &Arc<Api>, about: &str, uri: &Uri) -> Result<Page, ApiError> {
    let parameters = QueryParameters::parse_and_wait(api, uri, &["after", "class"]).await?;
    let after = filters::mark(&parameters)?;
    let class = filters::class(&parameters)?;
    let subject = about
        .parse()
        .map(Subject::Asset)
        .or_else(|_| parse_key_in_path(about).map(Subject::Key))?;
    reader::page(api, api.query.height(), move |reader| {
        let list = listed(reader, subject, (&Prominent::default(), &[]), class, after)?;
        let content = html! {
            h1 { "Statements" }
            p { "About " (reader.subject(&subject)?) @if list.0.is_empty() { ": none" } "." }
            (list)
        };
        Ok(Page::new("Statements", reader.height, content))
    })
    .await
}

/// Some statements in force of each class. Only the issuers of a class can make one.
pub(super) fn prominent(
    reader: &Reader,
    subject: Subject,
) -> Result<Prominent<Attestation>, ApiError> {
    if !reader.has_terms() {
        return Ok(Prominent::default());
    }
    let class_of = |it: &Attestation| it.class.clone().map(|it| it.name).unwrap_or_default();
    Prominent::find(class_of, |search| {
        in_force(reader, subject, &search, |row| Ok(catalog::statement_at(reader.query(), row)?))
    })
}

/// Reads the statements that a search finds. `None` if it has to give up.
pub(super) fn in_force<T>(
    reader: &Reader,
    subject: Subject,
    &Search { filter, newest_first: descending, most }: &Search<'_>,
    read: impl Fn(&Row) -> Result<T, ApiError>,
) -> Result<Option<Vec<T>>, ApiError> {
    let filter =
        Filter::parse(filter).map_err(|it| ApiError::Filter { at: it.at, wanted: it.wanted })?;
    let all = catalog::statements(vec![Label::About(subject)], reader.height);
    let selection = Selection { filter: Some(filter), spent: Some(false), descending, most, ..all };
    let rows = match reader.select(selection) {
        // Anybody can make and revoke more statements than a search reads.
        Err(ApiError::TooMuch(_)) => return Ok(None),
        page => page?.map(|it| it.rows).unwrap_or_default(),
    };
    rows.iter().map(read).collect::<Result<_, _>>().map(Some)
}

/// A line for each class of the [`prominent`] statements, for the top of a page.
pub(super) fn summary(
    reader: &Reader,
    prominent: &Prominent<Attestation>,
) -> Result<Markup, ApiError> {
    let mut in_force = Vec::new();
    let mut expired = Vec::new();
    for (class, statements) in &prominent.classes {
        let mut valid = Vec::new();
        for statement in statements {
            if reader.attestation_status(statement.id)? == AssetStatus::InForce {
                valid.push(statement);
            }
        }
        let Some(newest) = valid.first().copied().or(statements.first()) else { continue };
        let has_earlier = statements.len() > 1;
        let line = html! {
            p {
                (layout::class(class)) " by " (reader.keys(&newest.issuers)) @if valid.is_empty() { ", issued on " } @else { ", " } (layout::time(newest.created.time_ms))
                @if valid.len() > 1 { ", and earlier" } ". "
                a href={ (path(newest.about)) "?class=" (class) } { @if has_earlier { "Read all" } @else { "Read it" } }
            }
        };
        if valid.is_empty() { expired.push(line) } else { in_force.push(line) }
    }
    Ok(html! {
        @if !in_force.is_empty() || !prominent.is_complete {
            div.stated {
                b { "Statements in force" }
                @for line in in_force { (line) }
                @if !prominent.is_complete { p { "There are too many to name all their classes here. The list below has all statements." } }
            }
        }
        @if !expired.is_empty() { div.warning.lapsed { b { "Expired statements" } @for line in expired { (line) } } }
    })
}

/// A warning for the newest statements that an authority has withdrawn, for the top of a page.
pub(super) fn withdrawn(reader: &Reader, subject: Subject) -> Result<Markup, ApiError> {
    const REVOKED_MAX: usize = 16;
    let filter = Filter::parse(r#"exists metadata."$cairn".class"#).ok();
    let all = catalog::statements(vec![Label::About(subject)], reader.height);
    let revoked =
        Selection { filter, spent: Some(true), descending: true, most: REVOKED_MAX, ..all };
    let rows = match reader.select(revoked) {
        Err(ApiError::TooMuch(_)) => Vec::new(),
        page => page?.map(|page| page.rows).unwrap_or_default(),
    };
    let mut lines = Vec::new();
    for row in &rows {
        let statement = catalog::statement_at(reader.query(), row)?;
        if let (Some(class), Some(revoked)) = (&statement.class, &statement.revoked)
            && reader.attestation_status(statement.id)? == AssetStatus::Withdrawn
        {
            lines.push(html! {
                p { (layout::class(&class.name)) " by " (reader.keys(&statement.issuers)) ", withdrawn on " (layout::time(revoked.decided.time_ms)) " " (layout::transaction(&revoked.id)) }
            });
        }
    }
    Ok(
        html! { @if !lines.is_empty() { div.warning.lapsed { b { "Statements that an authority has withdrawn" } @for line in lines { (line) } } } },
    )
}

fn path(subject: Subject) -> String {
    match subject {
        Subject::Asset(id) => format!("/explorer/statements/{id}"),
        Subject::Key(key) => format!("/explorer/statements/{key}"),
    }
}

/// The [`prominent`] statements and a page of the oldest, which later ones cannot push away, without the `acts` that
/// the page has already. Empty without any.
pub(super) fn section(
    reader: &Reader,
    subject: Subject,
    prominent: &Prominent<Attestation>,
    acts: &[TransactionId],
) -> Result<Markup, ApiError> {
    listed(reader, subject, (prominent, acts), None, None)
}

fn listed(
    reader: &Reader,
    subject: Subject,
    (prominent, acts): (&Prominent<Attestation>, &[TransactionId]),
    class: Option<String>,
    after: Option<PageToken>,
) -> Result<Markup, ApiError> {
    if !reader.has_terms() {
        return Ok(html! {});
    }
    let mut all = catalog::statements(vec![Label::About(subject)], reader.height);
    all.labels.extend(class.clone().map(Label::Class));
    let Some(page) = reader.select(Selection { after, most: ROWS, ..all })? else {
        return Ok(reader.not_searched("Statements about it"));
    };
    let rows = page.rows.iter().map(|row| catalog::statement_at(reader.query(), row));
    let mut others = rows.collect::<Result<Vec<_>, _>>()?;
    others.retain(|it| {
        !acts.contains(&it.id) && prominent.statements().all(|shown| shown.id != it.id)
    });
    others.retain(|it| it.class.is_some() || !refund::is_helping(&it.data));
    others.sort_by_key(|it| !has_class_in_force(it));
    Ok(html! {
        @if !others.is_empty() || !prominent.classes.is_empty() {
            h2 { "Statements about it" }
            p.muted { "Anybody can make a statement. The ledger proves who made it, not that it is true. Those in force with a class are first, then the oldest." }
            ul.statements { @for statement in prominent.statements().chain(&others) { (item(reader, statement)?) } }
        }
        @if let Some(PageToken(mark)) = page.next {
            p { a href={ (path(subject)) "?after=" (hex::encode(mark)) @if let Some(class) = &class { "&class=" (class) } } { "Later statements" } }
        }
    })
}

fn has_class_in_force(statement: &Attestation) -> bool {
    statement.class.is_some() && statement.revoked.is_none()
}

fn item(reader: &Reader, statement: &Attestation) -> Result<Markup, ApiError> {
    let Attestation { id, issuers, data, class, created, revoked, .. } = statement;
    if reader.has_registers() && class.is_none() {
        let whole = reader.created(id)?;
        if let Some(act) = Act::of(reader, &whole)? {
            return act.item(reader, &whole);
        }
    }
    let state = reader.attestation_state(*id)?;
    let status = state.status(reader.now_ms);
    let is_in_force = status == AssetStatus::InForce;
    Ok(html! {
        li.revoked[!is_in_force].classed[is_in_force && class.is_some()] {
            p { (reader.keys(issuers)) " stated" @if let Some(class) = class { " as an issuer of " (layout::class(&class.name)) } ":" }
            (reader.data(id, data, statement.erased.as_ref()))
            (files(&statement.files))
            p.muted { (layout::time(created.time_ms)) " " (layout::transaction(id)) @if is_in_force { ", not revoked" } }
            @if let Some(expires_ms) = state.expires_ms {
                p { @if status == AssetStatus::Expired { b { "Expired." } " It was valid" } @else { "Valid" } " until " (passport::end_of_validity(expires_ms)) }
            }
            @if let Some(revoked) = revoked {
                p { b { @if status == AssetStatus::Withdrawn { "Withdrawn by the authority" } @else { "Revoked" } } " on " (layout::time(revoked.decided.time_ms)) " " (layout::transaction(&revoked.id)) }
            }
        }
    })
}

/// The ledger has only their hashes, so they are no links.
pub(super) fn files(files: &[impl Clone + Into<AttachedFile>]) -> Markup {
    html! {
        @for AttachedFile { name, size, sha256 } in files.iter().cloned().map(Into::into) {
            p.file {
                "File " b { bdi { (data::visible(&name)) } } ", " (layout::count(size, "byte", "bytes")) br;
                span.muted { "SHA-256 " code { (sha256) } }
            }
        }
    }
}
