//! Event streams of browsers. An `EventSource` connects again after a response ends, but never after a
//! status other than 200 (HTML standard, section 9.2.3). So it gets transient failures as a stream that
//! ends and says when to connect again.

use axum::{
    body::to_bytes,
    extract::Request,
    http::{HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};

/// Maximum size of a failure's body in bytes. A longer body is left out of the stream.
const FAILURE_BYTES_MAX: usize = 16 * 1024;

/// Whether a request is that of an `EventSource`: it accepts nothing but events. Clients that also
/// accept `application/problem+json` get the status.
pub(super) fn is_event_source(request: &Request) -> bool {
    let accept = request.headers().get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    request.method() == Method::GET
        && accept.is_some_and(|accept| accept.trim().eq_ignore_ascii_case("text/event-stream"))
}

/// Replaces a transient failure by a stream without events. Other responses pass unchanged.
pub(super) async fn turn_failure_into_retry(response: Response) -> Response {
    let is_transient = matches!(
        response.status(),
        StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE
    );
    if !is_transient {
        return response;
    }
    let (head, body) = response.into_parts();
    let retry_after = head.headers.get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
    let retry_s = retry_after.and_then(|value| value.parse::<u64>().ok()).unwrap_or(1);
    let failure = to_bytes(body, FAILURE_BYTES_MAX).await.unwrap_or_default();
    let failure = String::from_utf8_lossy(&failure).replace(['\r', '\n'], " ");
    // Lines that begin with a colon are comments.
    let text = format!("retry: {}\n: {failure}\n\n", retry_s.saturating_mul(1000));
    let mut stream = (StatusCode::OK, text).into_response();
    let headers = stream.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    stream
}
