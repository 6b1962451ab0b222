//! The pages that a reader of classes may open, and so the links that it gets.
//!
//! A page that is not in [`OPEN`] is closed to such a reader. One that is there must read through the
//! [`Reader`](crate::reader::Reader), which leaves out all other assets.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    handler::Handler,
    http::StatusCode,
    response::Response,
    routing::{MethodRouter, get},
};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, Readable},
};
use cairn_base::text::bare;
use cairn_query::{Query, StoreError};
use maud::html;

use crate::{PATH, Page, is_page, is_public, respond, respond_failure, session};

/// The open routes, each with what its part in braces names.
const OPEN: &[(&str, Names)] = &[
    ("/explorer", Names::Nothing),
    ("/explorer/assets/{id}", Names::Id),
    ("/explorer/assets/{id}/revisions", Names::Id),
    ("/explorer/classes", Names::Nothing),
    ("/explorer/classes/{name}", Names::Class),
    ("/explorer/receipts/{id}", Names::Transaction),
    ("/explorer/search", Names::Nothing),
    ("/explorer/statements/{about}", Names::Nothing),
    ("/explorer/transactions/{id}", Names::Transaction),
    ("/explorer/verify/{id}", Names::Transaction),
];

/// What must be readable for a page to be shown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    /// The page only lists what is readable.
    Nothing,
    /// An asset or a transaction.
    Id,
    /// A committed transaction.
    Transaction,
    Class,
}

impl Names {
    /// Whether the thing that a part of a path names is readable. It may block.
    pub(super) fn is_readable(
        self,
        query: &Query,
        readable: &Readable,
        part: &str,
    ) -> Result<bool, StoreError> {
        match self {
            Self::Nothing => Ok(true),
            Self::Id => bare(part).parse().map_or(Ok(false), |id| readable.shows(query, &id)),
            Self::Transaction => {
                bare(part).parse().map_or(Ok(false), |id| readable.shows_transaction(query, &id))
            }
            Self::Class => Ok(readable.shows_class(&bare(part).to_lowercase())),
        }
    }
}

fn names_of(route: &str) -> Option<Names> {
    OPEN.iter().find(|(open, _)| *open == route).map(|(_, names)| *names)
}

pub(super) fn is_open(route: &str) -> bool {
    names_of(route).is_some()
}

/// The page, which a reader of classes reaches only for what it may read. What is hidden and what is missing both end
/// here, so no page can tell them apart.
pub(super) fn guarded(route: &str, page: MethodRouter<Arc<Api>>) -> MethodRouter<Arc<Api>> {
    let Some(names) = names_of(route).filter(|names| *names != Names::Nothing) else { return page };
    get(move |State(api): ApiState, PathSegment(part): PathSegment, request: Request| {
        let page = page.clone();
        async move {
            match may_read(&api, names, part).await {
                Ok(true) => Handler::call(page, request, api).await,
                Ok(false) => not_shown(&api),
                Err(failure) => respond_failure(&api, &failure),
            }
        }
    })
}

/// Whether the client of this request may read the thing that a part of a path names.
pub(super) async fn may_read(api: &Api, names: Names, part: String) -> Result<bool, ApiError> {
    let readable = Readable::current();
    if readable.is_everything() {
        return Ok(true);
    }
    api.read_blocking(move |query| Ok(names.is_readable(query, &readable, &part)?)).await
}

/// It has the form, so that signing in leads back to this address.
fn not_shown(api: &Api) -> Response {
    let content = html! {
        h1 { "Not found" }
        p { "Nothing in " a href=(PATH) { "the classes that you may read" } " has this address. If it was made a moment ago, try again." }
        @if api.settings.access.settings().has_credentials() { h2 { "Sign in to see more" } (session::form(false)) }
    };
    let mut response = respond(api, Ok(Page::new("Not found", api.query.height(), content)));
    *response.status_mut() = StatusCode::NOT_FOUND;
    response
}

/// HTML without the links that a reader of classes cannot follow. A link to a closed part of the explorer, such as its
/// blocks, is left out. One to a single thing, such as a key, keeps its text. `is_readable` judges the things on open
/// pages.
pub(super) fn with_open_links<E>(
    html: &str,
    mut is_readable: impl FnMut(Names, &str) -> Result<bool, E>,
) -> Result<String, E> {
    // The text of clients has its brackets and quotation marks escaped, so these are always tags and attributes.
    let mut pieces = html.split("<a ");
    let mut kept = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let tag = piece.split('>').next().unwrap_or_default();
        let address = tag.split("href=\"").nth(1).and_then(|rest| rest.split('"').next());
        let address = address.unwrap_or_default();
        let path = address.split(['?', '#']).next().unwrap_or_default();
        let is_followed = !is_page(path)
            || is_public(path)
            || opening(path).map_or(Ok(false), |(names, part)| is_readable(names, part))?;
        if is_followed {
            kept.extend(["<a ", piece]);
        } else if path.matches('/').count() > 2 {
            kept.push_str("<a ");
            kept.push_str(&piece.replacen(&format!("href=\"{address}\""), "", 1));
        } else {
            kept.push_str(piece.split_once("</a>").unwrap_or_default().1);
        }
    }
    Ok(kept)
}

/// What the open page at a path is about, and the part of the path that names it.
fn opening(path: &str) -> Option<(Names, &str)> {
    OPEN.iter().find_map(|(route, names)| {
        let Some((before, rest)) = route.split_once('{') else {
            return (path == *route).then_some((*names, ""));
        };
        let part = path.strip_prefix(before)?.strip_suffix(rest.split_once('}')?.1)?;
        (!part.contains('/')).then_some((*names, part))
    })
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    #[test]
    fn only_the_links_to_open_pages_stay() {
        #[rustfmt::skip]
        let table = [ // the address, what is left of its link
            ("/explorer",                         None),
            ("/explorer/search?q=a",              None),
            ("/explorer/sign-in",                 None),
            ("/explorer/assets/shown/revisions",  None),
            ("/explorer/classes/shown#rules",     None),
            ("?after=1",                          None),
            ("https://other.example/explorer/a",  None),
            ("/explorer/assets/other",            Some("<a >text</a>")),
            ("/explorer/assets/shown/new",        Some("<a >text</a>")),
            ("/explorer/keys/shown",              Some("<a >text</a>")),
            ("/explorer/blocks",                  Some("")),
            ("/explorer/try?class=shown/a",       Some("")),
        ];
        for (address, left) in table {
            let link = html! { a href=(address) { "text" } }.into_string();
            let is_readable =
                |names, part: &str| Ok::<_, Infallible>(names == Names::Nothing || part == "shown");
            let Ok(kept) = with_open_links(&format!("<p>{link}</p>"), is_readable);
            assert_eq!(kept, format!("<p>{}</p>", left.unwrap_or(&link)), "{address}");
        }
    }
}
