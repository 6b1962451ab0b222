//! Cross-origin requests of web pages (CORS).

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};

use crate::error::ApiError;

/// Maximum bytes of an origin in an error.
const ECHO_BYTES_MAX: usize = 100;

/// How long browsers may cache a preflight response, in seconds.
const PREFLIGHT_MAX_AGE_S: u64 = 600;

/// Origins that may read responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origins {
    /// All origins, as in BigchainDB. This is safe, because a page can only use a key that it has: the explorer's
    /// cookie is `SameSite=Strict`, and browsers show no response with `*` to a request that had cookies.
    Any,
    /// Only these, spelled as browsers do: `https://app.example`.
    Only(Vec<String>),
}

/// Whether the text has the form in which browsers send an origin: scheme, host in lower case, optional port, and no
/// trailing slash. Only the scheme and the characters are checked.
pub fn is_origin(text: &str) -> bool {
    let Some(authority) = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"))
    else {
        return false;
    };
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-:[]_".contains(c);
    !authority.is_empty() && authority.chars().all(is_allowed)
}

impl Origins {
    /// Checks that a page may send this request. Browsers send forms and open WebSockets for any page
    /// without a preflight, so the headers of the response come too late for them.
    ///
    /// # Errors
    /// When a `POST` or an upgrade comes from an origin that is neither listed nor this server's own.
    pub(crate) fn check(&self, request: &Request) -> Result<(), ApiError> {
        let Self::Only(listed_origins) = self else { return Ok(()) };
        let headers = request.headers();
        let Some(origin) = headers.get(header::ORIGIN) else { return Ok(()) };
        // A `GET` or `HEAD` changes nothing, and the browser hides its response from a page that is not listed. The
        // remaining methods need a preflight.
        if request.method() != Method::POST && !headers.contains_key(header::UPGRADE) {
            return Ok(());
        }
        if is_own_origin(origin, headers) || is_listed(origin, listed_origins) {
            return Ok(());
        }
        let echo = origin.as_bytes().iter().take(ECHO_BYTES_MAX).map(|byte| char::from(*byte));
        Err(ApiError::OriginForbidden(echo.collect()))
    }

    /// Adds the headers that allow a page of `origin` to read the response.
    pub(crate) fn add_headers(&self, origin: Option<&HeaderValue>, headers: &mut HeaderMap) {
        let allowed_origin = match self {
            Self::Any => HeaderValue::from_static("*"),
            Self::Only(listed_origins) => {
                // Caches must not return this response to a page of another origin.
                headers.append(header::VARY, HeaderValue::from_static("origin"));
                match origin {
                    Some(origin) if is_listed(origin, listed_origins) => origin.clone(),
                    _ => return,
                }
            }
        };
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed_origin);
        headers.insert(
            header::ACCESS_CONTROL_EXPOSE_HEADERS,
            HeaderValue::from_static("cairn-height, retry-after, x-request-id, cairn-incomplete"),
        );
    }
}

/// Allows all methods of the API, and all headers that the page asks for. The preflight of an unlisted origin still
/// fails, because [`Origins::add_headers`] does not allow that origin.
pub(crate) fn answer_preflight(request: &Request) -> Response {
    let mut response = StatusCode::OK.into_response();
    let headers = response.headers_mut();
    let methods = HeaderValue::from_static("GET, HEAD, OPTIONS, POST");
    headers.insert(header::ALLOW, methods.clone());
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(PREFLIGHT_MAX_AGE_S));
    if let Some(requested_headers) = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, requested_headers.clone());
    }
    response
}

fn is_listed(origin: &HeaderValue, listed_origins: &[String]) -> bool {
    listed_origins.iter().any(|listed| origin == listed || origin == without_default_port(listed))
}

/// Browsers omit the default port of the scheme, which a person may write.
fn without_default_port(origin: &str) -> &str {
    let default_port = if origin.starts_with("https://") { ":443" } else { ":80" };
    origin.strip_suffix(default_port).unwrap_or(origin)
}

/// Whether the origin has the host to which the request was sent.
fn is_own_origin(origin: &HeaderValue, headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST) else { return false };
    let origin = origin.as_bytes();
    let authority = origin.strip_prefix(b"https://").or_else(|| origin.strip_prefix(b"http://"));
    authority == Some(host.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_and_websockets_of_unlisted_pages_are_rejected() {
        let only = Origins::Only(vec!["https://app.example".to_owned()]);
        #[rustfmt::skip]
        let table = [
            ("POST", Some("https://evil.example"),   false, false, "a stranger's form"),
            ("GET",  Some("https://evil.example"),   true,  false, "a stranger's WebSocket"),
            ("GET",  Some("https://evil.example"),   false, true,  "reads are bound by the response's headers"),
            ("POST", Some("null"),                   false, false, "a page from nowhere"),
            ("POST", Some("https://app.example"),    false, true,  "the page on the list"),
            ("GET",  Some("https://app.example"),    true,  true,  "its WebSocket"),
            ("POST", Some("http://ledger.example"),  false, true,  "this server's own page"),
            ("POST", Some("http://ledger.example:1"), false, false, "another port is another origin"),
            ("POST", None,                           false, true,  "no page at all"),
        ];
        for (method, origin, upgrade, is_allowed, why) in table {
            let mut request = Request::builder().method(method).header("host", "ledger.example");
            if let Some(origin) = origin {
                request = request.header("origin", origin);
            }
            if upgrade {
                request = request.header("upgrade", "websocket");
            }
            let request = request.body(axum::body::Body::empty()).unwrap();
            assert_eq!(only.check(&request).is_ok(), is_allowed, "{why}");
            assert!(Origins::Any.check(&request).is_ok(), "{why}");
        }
    }

    #[test]
    fn a_listed_origin_may_name_the_default_port_of_its_scheme() {
        for (listed, page_origin, is_allowed) in [
            ("https://app.example:443", "https://app.example", true),
            ("http://app.example:80", "http://app.example", true),
            ("https://app.example:80", "https://app.example", false),
            ("http://app.example:443", "http://app.example", false),
        ] {
            let page_origin = HeaderValue::from_static(page_origin);
            assert_eq!(is_listed(&page_origin, &[listed.to_owned()]), is_allowed, "{listed}");
        }
    }

    #[test]
    fn cors_headers_match_the_configuration() {
        let only = Origins::Only(vec!["https://app.example".to_owned()]);
        #[rustfmt::skip]
        let table = [
            (&Origins::Any, None,                        Some("*"),                   false, "any origin, like BigchainDB"),
            (&Origins::Any, Some("https://evil.example"), Some("*"),                  false, "a page"),
            (&only,         Some("https://app.example"), Some("https://app.example"), true,  "the page on the list"),
            (&only,         Some("https://app.example:8443"), None,                   true,  "another port is another origin"),
            (&only,         Some("null"),                None,                        true,  "a page from nowhere"),
            (&only,         None,                        None,                        true,  "no page at all"),
        ];
        for (origins, page_origin, allowed, varies, why) in table {
            let mut headers = HeaderMap::new();
            origins.add_headers(page_origin.map(HeaderValue::from_static).as_ref(), &mut headers);
            let value = headers.get(header::ACCESS_CONTROL_ALLOW_ORIGIN);
            assert_eq!(value.map(|value| value.to_str().unwrap()), allowed, "{why}");
            assert_eq!(headers.contains_key(header::VARY), varies, "{why}");
        }
        for (text, is_valid) in [
            ("https://app.example", true),
            ("http://localhost:3000", true),
            ("https://app.example/", false),
            ("https://App.example", false),
            ("app.example", false),
            ("*", false),
        ] {
            assert_eq!(is_origin(text), is_valid, "{text}");
        }
    }
}
