//! Answers to requests with an invalid head. hyper rejects them before there is a request, with a
//! status and no body, so a client would not learn the cause.

use super::{super::error::ApiError, ServerLimits};

/// The answer that replaces `bytes`, if these are hyper's answer to an invalid head. All answers of
/// routes with these statuses have a body.
pub(super) fn answer(bytes: &[u8], limits: &ServerLimits) -> Option<Vec<u8>> {
    let status = bytes.strip_prefix(b"HTTP/1.1 ")?.first_chunk::<3>()?;
    let failure = match status {
        b"431" | b"414" => {
            ApiError::HeadTooLarge { bytes: limits.head_bytes, fields: limits.headers }
        }
        b"400" => ApiError::Http("the request line or a header cannot be read"),
        _ => return None,
    };
    let head = std::str::from_utf8(bytes.strip_suffix(b"\r\n\r\n")?).ok()?;
    let is_empty = |line: &str| line.eq_ignore_ascii_case("content-length: 0");
    if !head.lines().any(is_empty) {
        return None;
    }
    let (status, problem) = failure.problem();
    let problem = problem.to_string();
    let answer = format!(
        "HTTP/1.1 {status}\r\ncontent-type: application/problem+json\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n{problem}",
        problem.len()
    );
    Some(answer.into_bytes())
}
