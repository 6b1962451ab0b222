//! What others have stated about an asset or a key, and attached files.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters, key_in_path},
    reads::{asset_ids::check_filter, catalog},
};
use cairn_api_types::{AttachedFile, Attestation};
use cairn_base::text::bare;
use cairn_ledger::terms::Subject;
use cairn_search::{Filter, Label, PageToken, Selection};
use maud::{Markup, html};

use crate::{
    Page, data, filters, layout,
    reader::{self, Reader},
    respond,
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
    let after = filters::mark(&QueryParameters::ask(api, uri, &["after"]).await?)?;
    let subject =
        about.parse().map(Subject::Asset).or_else(|_| key_in_path(about).map(Subject::Key))?;
    reader::page(api, api.query.height(), move |reader| {
        if let Subject::Asset(id) = subject {
            check_filter(reader.query(), "about", id, reader.height)?;
        }
        let first = if after.is_none() { prominent(reader, subject)? } else { Vec::new() };
        let list = section(reader, subject, &first, after)?;
        let content = html! {
            h1 { "Statements" }
            p { "About " (reader.subject(&subject)?) @if list.0.is_empty() { ": none" } "." }
            (list)
        };
        Ok(Page::new("Statements", reader.height, content))
    })
    .await
}

/// The newest statement in force of each class. Only the issuers of a class can make one.
pub(super) fn prominent(reader: &Reader, subject: Subject) -> Result<Vec<Attestation>, ApiError> {
    if !reader.has_terms() {
        return Ok(Vec::new());
    }
    catalog::one_of_each_class(|filter| {
        let filter = Filter::parse(filter)
            .map_err(|it| ApiError::Filter { at: it.at, wanted: it.wanted })?;
        let all = catalog::statements(vec![Label::About(subject)], reader.height);
        let newest = Selection {
            filter: Some(filter),
            spent: Some(false),
            descending: true,
            most: 1,
            ..all
        };
        let Some(row) = reader.select(newest)?.and_then(|mut page| page.rows.pop()) else {
            return Ok(None);
        };
        let statement = catalog::statement_at(reader.query(), &row)?;
        Ok(statement.class.clone().map(|class| (class.name, statement)))
    })
}

/// A line for each of the [`prominent`] statements, for the top of a page.
pub(super) fn summary(reader: &Reader, prominent: &[Attestation]) -> Markup {
    html! {
        @if !prominent.is_empty() {
            div.stated {
                b { "Statements in force" }
                @for Attestation { id, issuers, class, created, .. } in prominent {
                    p {
                        @if let Some(class) = class { (layout::class(&class.name)) }
                        " by " (reader.keys(issuers)) ", " (layout::time(created.time_ms)) ". "
                        a href={ "/explorer/transactions/" (id) } { "Read it" }
                    }
                }
                @if prominent.len() == catalog::STATEMENT_CLASSES_MAX { p { "There may be statements of further classes." } }
            }
        }
    }
}

/// The [`prominent`] statements and a page of the oldest, which later ones cannot push away. Empty without any.
pub(super) fn section(
    reader: &Reader,
    subject: Subject,
    prominent: &[Attestation],
    after: Option<PageToken>,
) -> Result<Markup, ApiError> {
    if !reader.has_terms() {
        return Ok(html! {});
    }
    let all = catalog::statements(vec![Label::About(subject)], reader.height);
    let Some(page) = reader.select(Selection { after, most: ROWS, ..all })? else {
        return Ok(reader.not_searched("Statements about it"));
    };
    let about = match subject {
        Subject::Asset(id) => id.to_string(),
        Subject::Key(key) => key.to_string(),
    };
    let rows = page.rows.iter().map(|row| catalog::statement_at(reader.query(), row));
    let mut others = rows.collect::<Result<Vec<_>, _>>()?;
    others.retain(|it| prominent.iter().all(|shown| shown.id != it.id));
    others.sort_by_key(|it| !has_class_in_force(it));
    Ok(html! {
        @if !page.rows.is_empty() {
            h2 { "Statements about it" }
            p.muted { "Anybody can make a statement. The ledger proves who made it, not that it is true. Those in force with a class are first, then the oldest." }
            ul.statements { @for statement in prominent.iter().chain(&others) { (item(reader, statement)) } }
        }
        @if let Some(PageToken(mark)) = page.next {
            p { a href={ "/explorer/statements/" (about) "?after=" (hex::encode(mark)) } { "Later statements" } }
        }
    })
}

fn has_class_in_force(statement: &Attestation) -> bool {
    statement.class.is_some() && statement.revoked.is_none()
}

fn item(reader: &Reader, statement: &Attestation) -> Markup {
    let Attestation { id, issuers, data, class, created, revoked, .. } = statement;
    html! {
        li.revoked[revoked.is_some()].classed[has_class_in_force(statement)] {
            p { (reader.keys(issuers)) " stated" @if let Some(class) = class { " as an issuer of " (layout::class(&class.name)) } ":" }
            (reader.data(id, data, statement.erased.as_ref()))
            (files(&statement.files))
            p.muted { (layout::time(created.time_ms)) " " (layout::transaction(id)) @if revoked.is_none() { ", not revoked" } }
            @if let Some(revoked) = revoked {
                p { b { "Revoked" } " on " (layout::time(revoked.decided.time_ms)) " " (layout::transaction(&revoked.id)) }
            }
        }
    }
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
