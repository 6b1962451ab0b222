//! Lets the pages work behind a proxy that serves them below a path prefix.
//!
//! Such a proxy removes the prefix, and need not report it. Pages write their links as paths of this server, and
//! [`with_relative_links`] makes them relative to the page. Only the cookie and the QR code of a receipt need the
//! prefix itself.

use axum::{
    body::{Body, to_bytes},
    extract::Request,
    http::{HeaderMap, HeaderValue, Uri, header},
    response::Response,
};
use cairn_api::{
    ApiSettings,
    pages::{ApiError, origin},
};

use crate::{PATH, is_page};

/// Maximum length of a prefix in bytes.
const PREFIX_BYTES_MAX: usize = 256;

/// The response to a request for `path`, with its links and its redirect relative to that path.
pub(crate) async fn with_relative_links(path: &str, response: Response) -> Response {
    let root = match path.matches('/').count() {
        0 | 1 => "./".to_owned(),
        slashes => "../".repeat(slashes - 1),
    };
    let (mut head, body) = response.into_parts();
    let target = text(&head.headers, "location").and_then(|target| target.strip_prefix('/'));
    if let Some(Ok(target)) = target.map(|rest| HeaderValue::try_from(format!("{root}{rest}"))) {
        head.headers.insert(header::LOCATION, target);
    }
    if !text(&head.headers, "content-type").is_some_and(|kind| kind.starts_with("text/html")) {
        return Response::from_parts(head, body);
    }
    let Ok(page) = to_bytes(body, usize::MAX).await else {
        return ApiError::Internal("a page could not be read".to_owned()).to_v2_response();
    };
    // Quotation marks in the text of clients are escaped, so these are always attributes.
    let mut page = String::from_utf8_lossy(&page).into_owned();
    for name in ["href", "src", "action", "formaction"] {
        page = page.replace(&format!(" {name}=\"/"), &format!(" {name}=\"{root}"));
    }
    head.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(head, Body::from(page))
}

/// The page of an explorer from which a request comes, as the browser addresses it.
pub(super) struct Referrer {
    /// Scheme, host and port.
    pub(super) origin: String,
    pub(super) prefix: String,
    /// The path and query on this server.
    pub(super) page: String,
}

impl Referrer {
    pub(super) fn of(headers: &HeaderMap) -> Option<Self> {
        let address: Uri = text(headers, "referer")?.parse().ok()?;
        let path = address.path();
        let (at, _) = path.rmatch_indices(PATH).find(|(at, _)| is_page(&path[*at..]))?;
        Some(Self {
            origin: format!("{}://{}", address.scheme()?, address.authority()?),
            prefix: checked(&path[..at])?.to_owned(),
            page: address.path_and_query()?.as_str().get(at..)?.to_owned(),
        })
    }
}

/// The prefix that a proxy reports, without a slash at its end.
pub(super) fn forwarded(headers: &HeaderMap) -> Option<&str> {
    checked(text(headers, "x-forwarded-prefix")?)
}

/// The URL at which the browser reaches this server, without a slash at its end.
pub(super) fn root_url(settings: &ApiSettings, request: &Request) -> String {
    let own = origin(settings, request);
    let headers = request.headers();
    let is_same_origin = text(headers, "sec-fetch-site") == Some("same-origin");
    let is_own = |from: &Referrer| {
        from.origin == own || is_same_origin && from.origin.len() <= PREFIX_BYTES_MAX
    };
    match Referrer::of(headers).filter(is_own) {
        Some(Referrer { origin, prefix, .. }) => format!("{origin}{prefix}"),
        None => format!("{own}{}", forwarded(headers).unwrap_or_default()),
    }
}

/// The prefix, if it is a path that can be copied into a cookie or a redirect.
fn checked(prefix: &str) -> Option<&str> {
    let prefix = prefix.trim_end_matches('/');
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"/-._~%+:@=".contains(&byte);
    let is_path = prefix.is_empty() || prefix.starts_with('/') && !prefix.starts_with("//");
    (is_path && prefix.len() <= PREFIX_BYTES_MAX && prefix.bytes().all(fits)).then_some(prefix)
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}
