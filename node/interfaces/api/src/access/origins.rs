//! Cross-origin requests of web pages (CORS).

use axum::{
    extract::Request,
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};

use super::super::error::ApiError;

/// Maximum bytes of an origin in an error.
const ECHO_BYTES_MAX: usize = 100;

/// How long browsers may cache a preflight response, in seconds.
const REMEMBERED_S: u64 = 600;

/// Origins that may read responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origins {
    /// All origins, as in BigchainDB. This is safe because there are no cookies: a page can only
    /// send a key that it has.
    Any,
    /// Only these, spelled as browsers do: `https://app.example`.
    Only(Vec<String>),
}

/// Whether the text is an origin as browsers spell it: scheme, host, a port unless it is the
/// default, and no trailing slash.
pub fn is_origin(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    rest.is_some_and(|rest| {
        let fine = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-:[]_".contains(c);
        !rest.is_empty() && rest.chars().all(fine)
    })
}

impl Origins {
    /// Whether a page may send this request. Browsers send forms and open WebSockets for any page
    /// without asking first, so the headers of the response come too late for them.
    ///
    /// # Errors
    /// When the request is one of these, and comes from another origin than this server's that is not
    /// on the list.
    pub(in super::super) fn check(&self, request: &Request) -> Result<(), ApiError> {
        let Self::Only(list) = self else { return Ok(()) };
        let headers = request.headers();
        let Some(origin) = headers.get(header::ORIGIN) else { return Ok(()) };
        if request.method() != Method::POST && !headers.contains_key(header::UPGRADE) {
            return Ok(());
        }
        let origin = origin.as_bytes();
        let host = headers.get(header::HOST).map(HeaderValue::as_bytes);
        let schemes = [&b"https://"[..], b"http://"];
        let own = schemes.iter().find_map(|scheme| origin.strip_prefix(*scheme));
        if own.is_some() && own == host || list.iter().any(|known| known.as_bytes() == origin) {
            return Ok(());
        }
        let shown = origin.iter().take(ECHO_BYTES_MAX).map(|byte| char::from(*byte)).collect();
        Err(ApiError::ForeignPage(shown))
    }

    /// Adds the headers that allow the requesting page to read the response.
    pub(in super::super) fn say(&self, asks: Option<&HeaderValue>, headers: &mut HeaderMap) {
        let allowed = match self {
            Self::Any => Some(HeaderValue::from_static("*")),
            Self::Only(list) => {
                // Caches must not return this response to a page of another origin.
                headers.append(header::VARY, HeaderValue::from_static("origin"));
                asks.filter(|origin| list.iter().any(|known| known.as_bytes() == origin.as_bytes()))
                    .cloned()
            }
        };
        let Some(allowed) = allowed else { return };
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed);
        headers.insert(
            header::ACCESS_CONTROL_EXPOSE_HEADERS,
            HeaderValue::from_static("cairn-height, retry-after, x-request-id, cairn-incomplete"),
        );
    }
}

/// Responds to a preflight request.
pub(in super::super) fn preflight(request: &Request) -> Response {
    let mut response = StatusCode::OK.into_response();
    let headers = response.headers_mut();
    let methods = HeaderValue::from_static("GET, HEAD, OPTIONS, POST");
    headers.insert(header::ALLOW, methods.clone());
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from(REMEMBERED_S));
    if let Some(asked) = request.headers().get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, asked.clone());
    }
    response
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
        for (method, origin, upgrade, fine, why) in table {
            let mut request = Request::builder().method(method).header("host", "ledger.example");
            if let Some(origin) = origin {
                request = request.header("origin", origin);
            }
            if upgrade {
                request = request.header("upgrade", "websocket");
            }
            let request = request.body(axum::body::Body::empty()).unwrap();
            assert_eq!(only.check(&request).is_ok(), fine, "{why}");
            assert!(Origins::Any.check(&request).is_ok(), "{why}");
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
        for (origins, asks, allowed, varies, why) in table {
            let mut headers = HeaderMap::new();
            origins.say(asks.map(HeaderValue::from_static).as_ref(), &mut headers);
            let said = headers.get(header::ACCESS_CONTROL_ALLOW_ORIGIN);
            assert_eq!(said.map(|value| value.to_str().unwrap()), allowed, "{why}");
            assert_eq!(headers.contains_key(header::VARY), varies, "{why}");
        }
        for (text, fine) in [
            ("https://app.example", true),
            ("http://localhost:3000", true),
            ("https://app.example/", false),
            ("https://App.example", false),
            ("app.example", false),
            ("*", false),
        ] {
            assert_eq!(is_origin(text), fine, "{text}");
        }
    }
}
