//! API keys and tokens, each with the URL that it belongs to.
//!
//! The validators of a ledger belong to different organisations. One that got the key for another could act as the
//! client there.

use std::{collections::BTreeMap, fmt, net::IpAddr};

use ureq::http::Uri;

use crate::SettingsError;

/// The variable that lets credentials cross a network in clear.
pub const PLAINTEXT_VARIABLE: &str = "CAIRN_PLAINTEXT";

/// The keys of a client. `Debug` shows only their URLs.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct ApiKeys {
    /// By [`normalized`] URL.
    keys: BTreeMap<String, String>,
    /// Whether a key may cross a network in clear.
    pub plaintext: bool,
}

impl ApiKeys {
    /// Reads entries `URL=KEY`, separated by commas or lines, or a bare key. That belongs to the only one of `urls`.
    ///
    /// # Errors
    /// For a malformed text, or a bare key with several URLs. No error quotes the text.
    pub fn parse(
        text: &str,
        urls: &[impl AsRef<str>],
        plaintext: bool,
    ) -> Result<Self, SettingsError> {
        let mut keys = BTreeMap::new();
        if is_bare(text) {
            let key = checked_key(text)?;
            keys.extend(
                urls.iter().filter_map(|url| Some((normalized(url.as_ref())?, key.into()))),
            );
            if keys.len() > 1 {
                return Err(SettingsError::KeyWithoutUrl);
            }
            return Ok(Self { keys, plaintext });
        }
        for entry in text.split([',', '\n']).filter(|it| !it.trim().is_empty()) {
            let (url, key) = entry.split_once('=').ok_or(SettingsError::KeyEntries)?;
            let url = normalized(url).ok_or(SettingsError::KeyEntries)?;
            let key = checked_key(key)?;
            if keys.insert(url, key.to_owned()).is_some_and(|earlier| earlier != key) {
                return Err(SettingsError::KeyEntries);
            }
        }
        Ok(Self { keys, plaintext })
    }

    /// Takes the key of a URL that ends with `/key/KEY`. Returns the URL without it, which messages may name.
    pub fn take_from<'a>(&mut self, url: &'a str) -> &'a str {
        let (root, key) = split_key(url);
        self.keys.extend(normalized(root).zip(key.map(str::to_owned)));
        root
    }

    /// The key for the API at a URL: that of the same scheme, host and port, with the longest path that leads to it.
    ///
    /// # Errors
    /// If it would cross a network in clear, and that is not allowed.
    pub fn key_for(&self, url: &str) -> Result<Option<&str>, SettingsError> {
        let Some(root) = (!self.is_empty()).then(|| normalized(url)).flatten() else {
            return Ok(None);
        };
        let leads_there = |own: &str| {
            root.strip_prefix(own).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let key = self.keys.iter().rev().find(|(own, _)| leads_there(own));
        if key.is_some() && !self.plaintext && is_clear(url) {
            return Err(SettingsError::KeyInClear(split_key(url).0.to_owned()));
        }
        Ok(key.map(|(_, key)| key.as_str()))
    }

    /// Whether no URL has a key.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// The entries with their keys, as [`ApiKeys::parse`] reads them.
    pub fn expose(&self) -> String {
        Vec::from_iter(self.keys.iter().map(|(url, key)| format!("{url}={key}"))).join(",")
    }
}

impl fmt::Debug for ApiKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.keys.keys()).finish()
    }
}

/// The cause and the remedy for URLs that deny a client.
pub(crate) fn lack_of_keys(urls: &[String]) -> String {
    let urls = urls.join(", ");
    format!(
        "the API key for {urls} is missing or was refused: give one with the needed right as URL=KEY"
    )
}

/// Whether a text is a key without a URL.
pub fn is_bare(text: &str) -> bool {
    !text.trim().is_empty() && !text.contains("://")
}

/// Whether a request to a URL crosses a network without TLS.
pub fn is_clear(url: &str) -> bool {
    let has_tls = url.trim().get(..8).is_some_and(|it| it.eq_ignore_ascii_case("https://"));
    !has_tls && !is_local(url)
}

/// Whether a URL leads to this machine. A request to it must bypass any proxy, which would see its credential.
pub fn is_local(url: &str) -> bool {
    url.trim().parse::<Uri>().is_ok_and(|uri| uri.host().is_some_and(is_local_host))
}

/// Whether a name or an address is that of the loopback interface.
pub fn is_local_host(host: &str) -> bool {
    let host = host.trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost")
        || host.parse().is_ok_and(|ip: IpAddr| ip.to_canonical().is_loopback())
}

/// Reads a value of [`PLAINTEXT_VARIABLE`].
///
/// # Errors
/// For a text that is neither true nor false.
pub fn parse_plaintext(text: &str) -> Result<bool, &'static str> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "1" => Ok(true),
        "false" | "0" | "" => Ok(false),
        _ => Err("must be true or false"),
    }
}

/// Whether [`PLAINTEXT_VARIABLE`] is true, for the parts of a node, which have no flag for it.
pub fn environment_allows_plaintext() -> bool {
    std::env::var(PLAINTEXT_VARIABLE).is_ok_and(|it| parse_plaintext(&it) == Ok(true))
}

/// A URL without its end `/key/KEY`, and that key.
pub fn split_key(url: &str) -> (&str, Option<&str>) {
    match url.trim_end_matches('/').rsplit_once("/key/") {
        Some((root, key)) if !key.contains('/') && !root.ends_with('/') => (root, Some(key)),
        _ => (url, None),
    }
}

/// One spelling for the URLs of the same API, with its port.
fn normalized(url: &str) -> Option<String> {
    let uri: Uri = split_key(url.trim()).0.parse().ok()?;
    let scheme = uri.scheme_str()?.to_ascii_lowercase();
    let default_port = match scheme.as_str() {
        "http" => 80,
        "https" => 443,
        _ => return None,
    };
    let host = uri.host().filter(|it| !it.is_empty())?.to_ascii_lowercase();
    let port = uri.port_u16().unwrap_or(default_port);
    let path = uri.path().trim_end_matches('/').trim_end_matches("/api/v2");
    Some(format!("{scheme}://{host}:{port}{path}"))
}

/// A key has `=` only at its end. Anything else is a mistyped list, which would give one URL the keys of the others.
fn checked_key(text: &str) -> Result<&str, SettingsError> {
    let key = text.trim();
    if !key.bytes().all(|byte| (32..127).contains(&byte)) {
        Err(SettingsError::ApiKey)
    } else if key.is_empty() || key.trim_end_matches('=').contains(['=', ',']) {
        Err(SettingsError::KeyEntries)
    } else {
        Ok(key)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn all_languages_give_a_url_the_same_key() {
        let vectors = include_str!("../../../../clients/api-key-vectors.json");
        for case in serde_json::from_str::<Vec<Value>>(vectors).unwrap() {
            let urls: Vec<String> = serde_json::from_value(case["urls"].clone()).unwrap();
            let text = case["text"].as_str().unwrap();
            let found =
                ApiKeys::parse(text, &urls, case["plaintext"] == true).and_then(|mut keys| {
                    let roots = Vec::from_iter(urls.iter().map(|url| keys.take_from(url)));
                    assert!(!format!("{keys:?}").contains("hush"), "{case}");
                    roots
                        .iter()
                        .map(|url| Ok(Value::from(keys.key_for(url)?)))
                        .collect::<Result<Value, _>>()
                });
            match found.map_err(|error| error.to_string()) {
                Ok(keys) => assert_eq!(keys, case["keys"], "{case}"),
                Err(said) => {
                    assert!(case["error"].as_str().is_some_and(|it| said.contains(it)), "{case}");
                    assert!(!said.contains("hush"), "{said}");
                }
            }
        }
    }
}
