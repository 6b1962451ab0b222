//! The headers that the user chooses. No message quotes a setting, because a secret can be in any part of a mistyped one.

use std::path::{Path, PathBuf};

use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};

use crate::events::read_credential;

/// The headers of the signature, and those that frame a request.
const RESERVED: [&str; 7] = [
    "connection",
    "content-encoding",
    "content-length",
    "transfer-encoding",
    "webhook-id",
    "webhook-signature",
    "webhook-timestamp",
];

/// A header, and where its value is.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Header {
    name: String,
    value: Source,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Source {
    Text(String),
    File(PathBuf),
    Variable(String),
}

impl Header {
    /// Reads `NAME=REST` or `NAME: REST`. `source` says what the rest is.
    pub(super) fn parse(text: &str, source: impl Fn(&str) -> Source) -> Result<Self, &'static str> {
        let (name, rest) = split(text).ok_or(
            "write `header` as NAME=VALUE, `header_file` as NAME=FILE, and `header_env` as NAME=VARIABLE",
        )?;
        Ok(Self { name: name.to_owned(), value: source(rest) })
    }

    fn read(&self) -> Result<HeaderValue, &'static str> {
        let text =
            match &self.value {
                Source::Text(text) => text.clone(),
                Source::File(path) => read_credential(path)
                    .map_err(|_| "has a `header_file` that is missing, unreadable or empty")?,
                Source::Variable(name) => std::env::var(name)
                    .ok()
                    .filter(|it| !it.trim().is_empty())
                    .ok_or("has a `header_env` that names no variable with a value")?,
            };
        let mut value = HeaderValue::from_str(text.trim())
            .map_err(|_| "must have one line of text as its value")?;
        value.set_sensitive(true);
        Ok(value)
    }
}

/// The headers with their present values.
pub(super) fn read_all(content_type: &str, headers: &[Header]) -> Result<HeaderMap, String> {
    let mut map = HeaderMap::new();
    let content_type = media_type(content_type)
        .ok_or("`content_type` must be a media type such as application/json")?;
    map.insert(CONTENT_TYPE, content_type);
    for header in headers {
        let name = HeaderName::from_bytes(header.name.as_bytes())
            .map_err(|_| "the name of a header must be one word, such as X-Api-Key")?;
        let value = match name.as_str() {
            "content-type" => Err("has its own setting, `content_type`"),
            it if RESERVED.contains(&it) => Err("belongs to the sink: remove it"),
            it if map.contains_key(it) => Err("is set twice: remove one"),
            _ => header.read(),
        };
        map.insert(name, value.map_err(|why| format!("the header {} {why}", header.name))?);
    }
    Ok(map)
}

/// Joins the path in `NAME=FILE` to a directory.
pub(super) fn resolved(text: &str, directory: &Path) -> String {
    match split(text) {
        Some((name, file)) => format!("{name}={}", directory.join(file).display()),
        None => text.to_owned(),
    }
}

fn split(text: &str) -> Option<(&str, &str)> {
    let (name, rest) = text.split_once(['=', ':'])?;
    // A value in base64 without a name ends with `=`.
    (!rest.trim_matches([' ', '=']).is_empty()).then(|| (name.trim(), rest.trim()))
}

fn media_type(text: &str) -> Option<HeaderValue> {
    let (kind, subtype) = text.split(';').next()?.trim().split_once('/')?;
    // These words have the same characters as the name of a header.
    let is_word = |it: &str| HeaderName::from_bytes(it.as_bytes()).is_ok();
    HeaderValue::from_str(text.trim()).ok().filter(|_| is_word(kind) && is_word(subtype))
}
