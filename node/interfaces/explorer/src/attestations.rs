//! What others have stated about an asset or a key, and attached files.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters},
    reads::catalog,
};
use cairn_api_types::{AttachedFile, Attestation};
use cairn_base::text::bare;
use cairn_ledger::terms::Subject;
use cairn_search::{Label, PageToken, Selection};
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
    let subject = about.parse().map(Subject::Asset).or_else(|_| about.parse().map(Subject::Key));
    let subject = subject.map_err(|_| ApiError::NotFound)?;
    reader::page(api, api.query.height(), move |reader| {
        let list = section(reader, subject, after)?;
        let content = html! {
            h1 { "Statements" }
            p { "About " (reader.subject(&subject)?) @if list.0.is_empty() { ": none" } "." }
            (list)
        };
        Ok(Page::new("Statements", reader.height, content))
    })
    .await
}

/// The oldest are first, so that later ones cannot push them off the page. Empty without any.
pub(super) fn section(
    reader: &Reader,
    subject: Subject,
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
    Ok(html! {
        @if !page.rows.is_empty() {
            h2 { "Statements about it" }
            p.muted { "Anybody can make a statement. The ledger proves who made it, not that it is true. The oldest is first." }
            ul.statements { @for row in &page.rows { (item(reader, &catalog::statement_at(reader.query(), row)?)) } }
        }
        @if let Some(PageToken(mark)) = page.next {
            p { a href={ "/explorer/statements/" (about) "?after=" (hex::encode(mark)) } { "Later statements" } }
        }
    })
}

fn item(reader: &Reader, statement: &Attestation) -> Markup {
    let Attestation { id, issuers, data, class, created, revoked, .. } = statement;
    html! {
        li.revoked[revoked.is_some()] {
            p { (reader.keys(issuers)) " stated" @if let Some(class) = class { " as an issuer of " (layout::class(&class.name)) } ":" }
            (reader.data(id, data, statement.erased.as_ref()))
            (files(&statement.files))
            p.muted { (layout::time(created.time_ms)) " " (layout::transaction(id)) @if revoked.is_none() { ", not revoked" } }
            @if let Some(revoked) = revoked {
                p.bad { b { "Revoked" } " on " (layout::time(revoked.decided.time_ms)) " " (layout::transaction(&revoked.id)) }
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
