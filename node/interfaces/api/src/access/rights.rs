//! The rights of clients, and the right that each request needs.

use axum::http::Method;

/// The routes that take a `POST` and change nothing.
const READS_BY_POST: &[&str] = &[
    "/api/v2/lookups",
    "/api/v2/reads",
    "/api/v2/funds",
    "/api/v2/receipts/verify",
    "/api/v2/claims",
    "/api/v2/unique-values",
    "/api/v2/erasure-plans",
    "/api/v2/link-votes",
    "/api/v2/notices",
];

/// The rights of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rights {
    /// Read the ledger and its streams.
    pub read: bool,
    /// Submit transactions.
    pub write: bool,
}

impl Rights {
    /// All rights.
    pub const ALL: Self = Self { read: true, write: true };
    /// No rights: only routes that need none, such as the OpenAPI document.
    pub const NONE: Self = Self { read: false, write: false };

    /// Parses the names of rights.
    ///
    /// # Errors
    /// The unknown name.
    pub fn from_names<'a>(names: impl IntoIterator<Item = &'a str>) -> Result<Self, &'a str> {
        let mut rights = Self::NONE;
        for name in names {
            match name {
                "read" => rights.read = true,
                "write" => rights.write = true,
                other => return Err(other),
            }
        }
        Ok(rights)
    }

    pub(super) fn includes(self, right: Right) -> bool {
        match right {
            Right::None => true,
            Right::Read => self.read,
            Right::Write => self.write,
        }
    }
}

/// The right that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Right {
    None,
    Read,
    Write,
}

/// Requests that are not known to be reads need the right to write.
pub(super) fn required_right(method: &Method, path: &str) -> Right {
    let path = path.trim_end_matches('/');
    let is_read_method = method == Method::GET || method == Method::HEAD;
    let describes_api = matches!(path, "" | "/api/v1" | "/api/v2" | "/api/v2/openapi.json")
        || path == "/api/v2/docs"
        || path.starts_with("/api/v2/docs/");
    if method == Method::OPTIONS || (is_read_method && describes_api) {
        Right::None
    } else if is_read_method || READS_BY_POST.contains(&path) {
        Right::Read
    } else {
        Right::Write
    }
}

/// Whether a request is not known to be a read.
pub(crate) fn is_write(method: &Method, path: &str) -> bool {
    required_right(method, path) == Right::Write
}

/// Whether the path is that of a stream, where the token may be in the query because browsers
/// cannot set headers.
pub(super) fn is_stream(path: &str) -> bool {
    let path = path.trim_end_matches('/');
    path == "/api/v2/stream" || path.starts_with("/api/v1/streams/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_marks_each_post_that_only_reads() {
        let page = include_str!("../../../../../docs/reference/api-v2.md");
        let posts = page.split("`POST ").filter_map(|rest| rest.split_once('`'));
        let marked = posts.filter(|(_, after)| after.starts_with(" †")).map(|(path, _)| path);
        let sorted = std::collections::BTreeSet::<&str>::from_iter;
        assert_eq!(sorted(Vec::from_iter(marked)), sorted(READS_BY_POST.to_vec()));
    }

    #[test]
    fn submitting_needs_the_right_to_write() {
        #[rustfmt::skip]
        let table = [
            ("GET",     "/",                               Right::None,  "says what this is"),
            ("GET",     "/api/v1/",                        Right::None,  "says where everything is"),
            ("GET",     "/api/v2/openapi.json",            Right::None,  "says how to ask"),
            ("GET",     "/api/v2/docs/",                   Right::None,  "says it on a page"),
            ("GET",     "/api/v2/docsomething",            Right::Read,  "a path that begins alike"),
            ("OPTIONS", "/api/v1/transactions",            Right::None,  "a browser shows no token there"),
            ("GET",     "/api/v1/transactions/abc",        Right::Read,  ""),
            ("HEAD",    "/api/v2/blocks",                  Right::Read,  ""),
            ("GET",     "/api/v2/stream",                  Right::Read,  "following is reading"),
            ("POST",    "/api/v2/receipts/verify",         Right::Read,  "changes nothing"),
            ("POST",    "/api/v2/claims",                  Right::Read,  "changes nothing"),
            ("POST",    "/api/v2/unique-values",           Right::Read,  "changes nothing"),
            ("POST",    "/api/v2/notices",                 Right::Read,  "another ledger reads proofs"),
            ("POST",    "/api/v2/links/b/deliveries",      Right::Write, ""),
            ("POST",    "/api/v1/transactions/",           Right::Write, ""),
            ("POST",    "/api/v2/transactions",            Right::Write, ""),
            ("POST",    "/",                               Right::Write, "not known to be harmless"),
            ("DELETE",  "/api/v2/docs",                    Right::Write, "not known to be harmless"),
        ];
        for (method, path, right, why) in table {
            assert_eq!(
                required_right(&method.parse().unwrap(), path),
                right,
                "{method} {path} {why}"
            );
        }
    }

    #[test]
    fn rights_have_names() {
        assert_eq!(Rights::from_names(["write", "read"]), Ok(Rights::ALL));
        assert_eq!(Rights::from_names([]), Ok(Rights::NONE));
        assert_eq!(Rights::from_names(["read", "admin"]), Err("admin"));
    }
}
