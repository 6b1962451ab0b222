//! Finds the API key or the token in a request.

use axum::{
    extract::Request,
    http::{HeaderMap, Uri, header},
};

use super::{KEY_HEADER, rights};
use crate::error::ApiError;

/// The key or token in `Authorization`, or else the key in `Cairn-Key`.
///
/// # Errors
/// When `Authorization` has another scheme than `Bearer`.
pub(super) fn find_in_headers(headers: &HeaderMap) -> Result<Option<String>, ApiError> {
    if let Some(authorization) = headers.get(header::AUTHORIZATION) {
        let text = authorization.to_str().unwrap_or_default();
        let (scheme, credential) = text.split_once(' ').unwrap_or((text, ""));
        if !scheme.eq_ignore_ascii_case("bearer") {
            return Err(ApiError::Unauthorized("Authorization: Bearer … is what is understood"));
        }
        return Ok(Some(credential.trim().to_owned()));
    }
    Ok(headers.get(KEY_HEADER).map(|key| key.to_str().unwrap_or_default().to_owned()))
}

/// Removes `access_token` from the query of a request for a stream, and returns its value. Browsers cannot set
/// headers for streams.
pub(super) fn take_token_from_query(request: &mut Request) -> Option<String> {
    let uri = request.uri();
    let query = uri.query()?;
    if !query.contains("access_token=") || !rights::is_stream(uri.path()) {
        return None;
    }
    let mut token = None;
    let mut other_pairs = Vec::new();
    for pair in query.split('&') {
        match pair.strip_prefix("access_token=") {
            Some(value) => token = Some(value.to_owned()),
            None => other_pairs.push(pair),
        }
    }
    let path = uri.path();
    let target = if other_pairs.is_empty() {
        path.to_owned()
    } else {
        format!("{path}?{}", other_pairs.join("&"))
    };
    // Parsing cannot fail, because a valid target stays valid when it loses a parameter.
    *request.uri_mut() = target.parse::<Uri>().ok()?;
    token
}
