//! Normalizes the paths that clients write with doubled slashes, or with an API key.

use axum::{
    extract::Request,
    http::{HeaderValue, Uri},
};

use crate::access::KEY_HEADER;

/// `/key/KEY/api/…` is for clients that cannot send headers, such as BigchainDB's JavaScript driver.
const KEY_PREFIX: &str = "/key/";

/// Removes doubled slashes from the path, which BigchainDB's drivers send after a URL that ends with
/// a slash. Moves an API key from the path to its header.
pub(super) fn normalize(request: &mut Request) {
    let path = request.uri().path();
    if !path.contains("//") && !path.starts_with(KEY_PREFIX) {
        return;
    }
    let mut path = path.to_owned();
    while path.contains("//") {
        path = path.replace("//", "/");
    }
    if let Some(after_prefix) = path.strip_prefix(KEY_PREFIX)
        && let Some((key, rest)) = after_prefix.split_once('/')
    {
        if let Ok(mut key) = HeaderValue::from_str(key) {
            key.set_sensitive(true);
            request.headers_mut().insert(KEY_HEADER, key);
        }
        path = format!("/{rest}");
    }
    if let Some(query) = request.uri().query() {
        path = format!("{path}?{query}");
    }
    // Parsing cannot fail, because the parts of a valid path are valid.
    if let Ok(uri) = path.parse::<Uri>() {
        *request.uri_mut() = uri;
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    #[test]
    fn slashes_and_keys_are_taken_out_of_paths() {
        #[rustfmt::skip]
        let table = [
            ("/api/v1/assets?search=a//b",   "/api/v1/assets?search=a//b", None),
            ("//api/v1/transactions?a=1",    "/api/v1/transactions?a=1",   None),
            ("/api//v1///blocks/1",          "/api/v1/blocks/1",           None),
            ("/key/ck_abc/api/v1/blocks?b=", "/api/v1/blocks?b=",          Some("ck_abc")),
            ("/key/ck_abc//api/v1/",         "/api/v1/",                   Some("ck_abc")),
            ("/key/ck_abc",                  "/key/ck_abc",                None),
        ];
        for (written, path, key) in table {
            let mut request = Request::builder().uri(written).body(Body::empty()).unwrap();
            normalize(&mut request);
            assert_eq!(request.uri().to_string(), path);
            let header = request.headers().get(KEY_HEADER).map(|key| key.to_str().unwrap());
            assert_eq!(header, key, "{written}");
        }
    }
}
