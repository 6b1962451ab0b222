//! Responses to requests with an invalid head. hyper rejects them before there is a request, with a
//! status and no body, so a client would not learn the cause.

use super::ServerLimits;
use crate::error::ApiError;

/// The response that replaces `bytes`, if these are hyper's response to an invalid head. Only that response has
/// one of these statuses and no body.
pub(super) fn replacement_response(bytes: &[u8], limits: &ServerLimits) -> Option<Vec<u8>> {
    let status = bytes.strip_prefix(b"HTTP/1.1 ")?.first_chunk::<3>()?;
    let failure = match status {
        b"431" | b"414" => {
            ApiError::HeadTooLarge { bytes: limits.head_bytes, fields: limits.headers }
        }
        b"400" => ApiError::Http("the request line or a header cannot be read"),
        _ => return None,
    };
    let head = std::str::from_utf8(bytes.strip_suffix(b"\r\n\r\n")?).ok()?;
    let has_empty_body = head.lines().any(|line| line.eq_ignore_ascii_case("content-length: 0"));
    if !has_empty_body {
        return None;
    }
    let status = failure.status();
    let problem = failure.problem_document().to_string();
    let response = format!(
        "HTTP/1.1 {status}\r\ncontent-type: application/problem+json\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n{problem}",
        problem.len()
    );
    Some(response.into_bytes())
}
