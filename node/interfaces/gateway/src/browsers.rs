//! Refuses requests that a web page could send. Without credentials, any page that the user opens could otherwise pay.

use std::net::IpAddr;

use axum::http::{HeaderMap, header, uri::Authority};
use cairn_client::ErrorCode;

use crate::rejection::Rejection;

/// `is_open` is whether the gateway has no credentials. A page can then reach it under the page's own host name, by DNS
/// rebinding. Log shippers choose their own media types, so for them only `Origin` tells a page.
pub(crate) fn check(needs_json: bool, headers: &HeaderMap, is_open: bool) -> Result<(), Rejection> {
    let text = |name: &str| headers.get(name).map(|it| it.to_str().unwrap_or("invalid"));
    let host = text("host").unwrap_or_default();
    if is_open && !is_loopback(host) {
        let why = "a gateway without credentials answers only if `Host` is localhost or a loopback address";
        return Err(Rejection::new(ErrorCode::OriginForbidden, why));
    }
    let is_own = |origin: &[u8]| {
        ["http", "https"].iter().any(|scheme| origin == format!("{scheme}://{host}").as_bytes())
    };
    if !headers.get_all(header::ORIGIN).iter().all(|it| is_own(it.as_bytes()))
        || text("sec-fetch-site").is_some_and(|it| !matches!(it, "none" | "same-origin"))
    {
        let why = "the gateway serves no web pages: call it from your back end";
        return Err(Rejection::new(ErrorCode::OriginForbidden, why));
    }
    let media_type = text("content-type").unwrap_or_default().split(';').next().unwrap_or_default();
    if needs_json && !media_type.trim().eq_ignore_ascii_case("application/json") {
        let why = "send the body with `Content-Type: application/json`, as `curl --json` does";
        return Err(Rejection::new(ErrorCode::MediaType, why));
    }
    Ok(())
}

fn is_loopback(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']);
    !host.contains('@')
        && (name.eq_ignore_ascii_case("localhost")
            || name.parse::<IpAddr>().is_ok_and(|it| it.is_loopback()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_of_web_pages_are_refused() {
        #[rustfmt::skip]
        let table = [
            ("host",           "localhost:9980",                  [true, true]),
            ("host",           "[::1]:9980",                      [true, true]),
            ("host",           "shop.example:9980",               [false, true]),
            ("host",           "localhost.shop.example",          [false, true]),
            ("origin",         "http://127.0.0.1:9980",           [true, true]),
            ("origin",         "http://127.0.0.1:3000",           [false, false]),
            ("origin",         "null",                            [false, false]),
            ("sec-fetch-site", "cross-site",                      [false, false]),
            ("sec-fetch-site", "none",                            [true, true]),
            ("content-type",   "Application/JSON; charset=utf-8", [true, true]),
            ("content-type",   "text/plain; application/json",    [false, false]),
        ];
        for (name, value, expected) in table {
            let mut headers = HeaderMap::new();
            headers.insert("host", "127.0.0.1:9980".parse().unwrap());
            headers.insert("content-type", "application/json".parse().unwrap());
            headers.insert(name, value.parse().unwrap());
            let found = [true, false].map(|is_open| check(true, &headers, is_open).is_ok());
            assert_eq!(found, expected, "{name}: {value}");
        }
    }
}
