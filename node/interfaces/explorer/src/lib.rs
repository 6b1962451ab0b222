//! `/explorer`: pages with which people look at the ledger in a browser.
//!
//! The server makes plain HTML. Scripts keep pages current, end them with their session, open sealed fields, and sign transactions (`trial`).
//!
//! | modules | job |
//! |---|---|
//! | `home`, `lists`, `classes`, `asset`, `records`, `key`, `movements`, `transaction`, `receipt`, `blocks`, `federation`, `links`, `moves`, `find` | pages |
//! | `verify`, `trial`, `editing`, `session` | people verify receipts, write, edit records, and sign in |
//! | `reader`, `names` | the reads of one page; keys with their names, and assets with their classes |
//! | `downloads` | CSV files, and the limit on how many exist at a time |
//! | `openings` | the pages and links that a reader of classes gets |
//! | `effect`, `event`, `refund` | the senders, shares and recipients of a transaction and of a group; the payment of a refund |
//! | `table`, `activity`, `lines`, `provenance`, `holdings`, `attestations`, `elections`, `schema`, `data`, `sealed`, `erased` | parts of pages |
//! | `endorsement`, `past` | who vouches for an asset; the notice of an earlier state |
//! | `passport`, `acts`, `register` | what stops an asset or a key; freezes and handovers; the rules of a register in words |
//! | `layout`, `forms`, `filters`, `conditions`, `typed`, `paging`, `prefix` | the frame, forms and their parameters, typed comparisons and their values, links between pages, relative links |
//!
//! Data that clients wrote into the ledger is always treated as text: in pages, links and file names.

use std::{convert::Infallible, sync::Arc};

use axum::{
    Router,
    body::Body,
    extract::Request,
    http::{HeaderName, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Redirect, Response},
    routing::{MethodRouter, get, post},
};
use cairn_api::{
    Api, ApiState, PathSegment,
    access::AccessSettings,
    add_route,
    pages::{self, ApiError, Pages, QueryParameters, Readable},
    with_height,
};
use cairn_ledger::ids::Height;
use maud::Markup;

mod activity;
mod acts;
mod asset;
mod attestations;
mod blocks;
mod classes;
mod conditions;
mod data;
mod downloads;
mod editing;
mod effect;
mod elections;
mod endorsement;
mod erased;
mod event;
mod federation;
mod filters;
mod find;
mod forms;
mod holdings;
mod home;
mod key;
mod layout;
mod lineage;
mod lines;
mod links;
mod lists;
mod movements;
mod moves;
mod names;
mod openings;
mod paging;
mod passport;
mod past;
mod prefix;
mod provenance;
mod reader;
mod receipt;
mod records;
mod refund;
mod register;
mod schema;
mod sealed;
mod session;
mod table;
mod totals;
mod transaction;
mod trial;
mod typed;
mod verify;

#[cfg(test)]
mod tests;

/// The path of the first page. All others are below it.
const PATH: &str = "/explorer";

/// Pages load only files of this server, and no other page may contain them.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; \
                      connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Files that pages load, with their types.
const FILES: &[(&str, &str, &str)] = &[
    ("style.css", "text/css; charset=utf-8", include_str!("../files/style.css")),
    ("try.js", "text/javascript; charset=utf-8", include_str!("../files/try.js")),
    ("edit.js", "text/javascript; charset=utf-8", include_str!("../files/edit.js")),
    ("key.js", "text/javascript; charset=utf-8", include_str!("../files/key.js")),
    ("fields.js", "text/javascript; charset=utf-8", include_str!("../files/fields.js")),
    ("types.js", "text/javascript; charset=utf-8", include_str!("../files/types.js")),
    ("payments.js", "text/javascript; charset=utf-8", include_str!("../files/payments.js")),
    ("current.js", "text/javascript; charset=utf-8", include_str!("../files/current.js")),
    ("session.js", "text/javascript; charset=utf-8", include_str!("../files/session.js")),
    ("readers.js", "text/javascript; charset=utf-8", include_str!("../files/readers.js")),
    ("ledger.js", "text/javascript; charset=utf-8", include_str!("../files/ledger.js")),
    ("open.js", "text/javascript; charset=utf-8", include_str!("../files/open.js")),
    ("seal.js", "text/javascript; charset=utf-8", include_str!("../files/seal.js")),
    ("library.min.js", "text/javascript; charset=utf-8", include_str!("../files/library.min.js")),
    ("script.js", "text/javascript; charset=utf-8", include_str!("../files/script.js")),
    ("icon.svg", "image/svg+xml", include_str!("../files/icon.svg")),
];

/// The pages, as the server gives them to the API.
#[derive(Debug)]
pub struct Explorer;

#[async_trait::async_trait]
impl Pages for Explorer {
    fn routes(&self, router: Router<Arc<Api>>, settings: &AccessSettings) -> Router<Arc<Api>> {
        routes(router, settings.explorer_try)
    }

    fn is_page(&self, path: &str) -> bool {
        is_page(path)
    }

    fn is_public(&self, path: &str) -> bool {
        is_public(path)
    }

    fn is_open_to_classes(&self, route: &str) -> bool {
        openings::is_open(route)
    }

    fn credential(&self, request: &Request) -> Option<String> {
        session::credential(request)
    }

    fn failure(&self, api: &Api, failure: &ApiError) -> Response {
        // No handler has run, so the rights are not known. In an outage, operators need the link to the federation.
        let is_refusal = matches!(
            failure,
            ApiError::Unauthorized(_) | ApiError::BadToken(_) | ApiError::Forbidden(_)
        );
        let readable = if is_refusal { Readable::default() } else { Readable::Everything };
        failure_page(api, failure, &readable)
    }

    async fn finish(&self, path: &str, response: Response) -> Response {
        prefix::with_relative_links(path, response).await
    }
}

/// Whether a path is that of a page or its files.
fn is_page(path: &str) -> bool {
    path.strip_prefix(PATH).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether a request may use the key of a signed in person: it reads, or comes from a page of ours.
fn takes_session(method: &Method, path: &str) -> bool {
    let reads = method == Method::GET || method == Method::HEAD;
    is_page(path) && !is_public(path)
        || reads && (path.starts_with("/api/v2/") || path == "/explorer/sign-in")
        || path == "/api/v2/claims"
}

/// Whether a path shows nothing of the ledger, and so needs no rights.
fn is_public(path: &str) -> bool {
    let rest = path.strip_prefix(PATH).unwrap_or_default();
    matches!(rest, "/sign-in" | "/verify") || rest.starts_with("/files/")
}

/// Adds the routes; those with which people write only `with_trial`.
fn routes(router: Router<Arc<Api>>, with_trial: bool) -> Router<Arc<Api>> {
    let submit = if with_trial {
        post(pages::submit_transactions)
    } else {
        post(|api: ApiState| async move { respond_failure(&api, &ApiError::NotFound) })
    };
    let mut pages: Vec<(&str, MethodRouter<Arc<Api>>)> = vec![
        ("/explorer", get(home::page)),
        ("/explorer/assets", get(lists::assets)),
        ("/explorer/assets/{id}", get(asset::page)),
        ("/explorer/assets/{id}/revisions", get(records::page)),
        ("/explorer/blocks", get(blocks::list)),
        ("/explorer/blocks/{height}", get(blocks::one)),
        ("/explorer/classes", get(classes::list)),
        ("/explorer/classes/{name}", get(classes::one)),
        ("/explorer/federation", get(federation::page)),
        ("/explorer/keys/{key}", get(key::page)),
        ("/explorer/keys/{key}/statement", get(movements::page)),
        ("/explorer/keys/{key}/statement.csv", get(movements::download)),
        ("/explorer/links", get(links::list)),
        ("/explorer/links/{name}", get(links::one)),
        ("/explorer/moves/{id}", get(moves::page)),
        ("/explorer/receipts/{id}", get(receipt::page)),
        ("/explorer/revisions", get(lists::revisions)),
        ("/explorer/search", get(find::page)),
        ("/explorer/sign-in", get(session::page).post(session::sign_in)),
        ("/explorer/statements/{about}", get(attestations::page)),
        ("/explorer/transactions", submit.get(lists::transactions)),
        ("/explorer/transactions/{id}", get(transaction::page)),
        ("/explorer/verify", get(verify::page)),
        ("/explorer/verify/{id}", get(verify::with_receipt)),
    ];
    if with_trial {
        pages.extend([
            ("/explorer/outputs", get(pages::find_outputs)),
            ("/explorer/try", get(trial::page)),
        ]);
    }
    let router = pages.into_iter().fold(router, |router, (path, page)| {
        let without_tracking = axum::middleware::map_request(filters::without_tracking);
        add_route(router, path, openings::guarded(path, page).route_layer(without_tracking))
    });
    router.route("/explorer/files/{name}", get(file)).route("/", get(root))
}

/// `GET /`: browsers are sent to the first page, programs get what BigchainDB answers.
async fn root(api: ApiState, request: Request) -> Response {
    let accepted = request.headers().get_all(header::ACCEPT).iter();
    let is_browser = |value: &HeaderValue| value.to_str().is_ok_and(|it| it.contains("text/html"));
    if accepted.into_iter().any(is_browser) {
        // A relative address would lose a prefix that the browser wrote without a slash at its end.
        let root = prefix::forwarded(request.headers()).unwrap_or(".");
        return Redirect::to(&format!("{root}{PATH}")).into_response();
    }
    pages::root(api, request).await
}

/// What a page shows.
struct Page {
    title: String,
    /// The height at which it is valid.
    height: Height,
    content: Markup,
    /// The text of the search box.
    asked: String,
    /// What the page lacks while an index is built.
    notice: Option<String>,
}

impl Page {
    fn new(title: impl Into<String>, height: Height, content: Markup) -> Self {
        Self { title: title.into(), height, content, asked: String::new(), notice: None }
    }
}

/// The number of rows that a page skips: its parameter `from`.
fn skipped(parameters: &QueryParameters) -> Result<usize, ApiError> {
    let from = parameters.height("from")?.map_or(0, |from| from.0);
    Ok(usize::try_from(from).unwrap_or(usize::MAX))
}

/// The page, or a page about the failure.
fn respond(api: &Api, page: Result<Page, ApiError>) -> Response {
    match page {
        Ok(page) => {
            let text = text_for(&Readable::current(), layout::frame(api, &page));
            with_height(page.height, html(StatusCode::OK, text, HeaderValue::from_static(POLICY)))
        }
        Err(failure) => respond_failure(api, &failure),
    }
}

/// A page about a failure, with the status and headers that API v2 gives it.
fn respond_failure(api: &Api, failure: &ApiError) -> Response {
    failure_page(api, failure, &Readable::current())
}

fn failure_page(api: &Api, failure: &ApiError, readable: &Readable) -> Response {
    let (mut head, _) = failure.to_v2_response().into_parts();
    let text = text_for(readable, layout::failure(api, failure));
    let page = html(head.status, text, HeaderValue::from_static(POLICY));
    let (page, body) = page.into_parts();
    head.headers.remove(header::CONTENT_LENGTH);
    head.headers.extend(page.headers);
    Response::from_parts(head, body)
}

/// A whole page, without links to the routes that are closed to its reader.
fn text_for(readable: &Readable, page: Markup) -> String {
    if readable.is_everything() {
        return page.into_string();
    }
    let Ok(text) = openings::with_open_links(&page.0, |_, _| Ok::<_, Infallible>(true));
    text
}

fn html(status: StatusCode, text: impl Into<Body>, policy: HeaderValue) -> Response {
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8")),
        (header::CONTENT_SECURITY_POLICY, policy),
        (header::REFERRER_POLICY, HeaderValue::from_static("same-origin")),
        (HeaderName::from_static("x-content-type-options"), HeaderValue::from_static("nosniff")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    (status, headers, text.into()).into_response()
}

async fn file(PathSegment(name): PathSegment) -> Response {
    let Some((_, kind, text)) = FILES.iter().find(|(known, ..)| *known == name) else {
        return ApiError::NotFound.to_v2_response();
    };
    let headers = [(header::CONTENT_TYPE, *kind), (header::CACHE_CONTROL, "max-age=300")];
    (headers, *text).into_response()
}
