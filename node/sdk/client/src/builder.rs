//! The settings of a client.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use crate::{
    Client, Notice, Result, SettingsError, Trust,
    api_keys::{ApiKeys, split_key},
    client::{Observer, Shared},
    credentials::{Credentials, TokenSource},
    http::{
        connection,
        tls::{self, Authorities},
    },
};

/// The settings of a [`Client`]; [`Client::builder`] makes them.
#[derive(Clone)]
#[must_use]
pub struct Builder {
    urls: Vec<String>,
    authorities: Authorities,
    credential: Credential,
    plaintext: bool,
    /// The URLs of all shards, if this is the client of one.
    pub(crate) shard_urls: Vec<String>,
    observer: Option<Observer>,
    certified: Option<(Trust, Duration)>,
    pub(crate) limits: Limits,
    connect_timeout: Duration,
    idle_connections: usize,
}

/// The form in which the API keys are given.
#[derive(Clone)]
enum Credential {
    Text(String),
    Source(TokenSource),
    Parsed(ApiKeys),
}

/// The limits of one call.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) request_timeout: Duration,
    pub(crate) decision_timeout: Duration,
    pub(crate) retries: u32,
    /// The time that a validator has for a second opinion, before the next one is asked too.
    pub(crate) hedge_after: Duration,
    /// Whether a merge may get a made-up text for a pattern, or one of several values of an `enum`.
    pub(crate) invents_metadata: bool,
    /// Whether reads ask for old data too.
    pub(crate) accepts_old_data: bool,
}

impl Builder {
    pub(crate) fn new(urls: Vec<String>) -> Self {
        let limits = Limits {
            request_timeout: Duration::from_secs(30),
            decision_timeout: Duration::from_secs(150),
            retries: 5,
            // Tests expect the validators to answer in their order, however slow the machine is.
            hedge_after: Duration::from_secs(if cfg!(test) { 600 } else { 2 }),
            invents_metadata: false,
            accepts_old_data: false,
        };
        Self {
            urls,
            authorities: Authorities::Public,
            credential: Credential::Text(String::new()),
            plaintext: false,
            shard_urls: Vec::new(),
            observer: None,
            certified: None,
            limits,
            connect_timeout: Duration::from_secs(5),
            idle_connections: 32,
        }
    }

    /// The API keys or tokens, as entries `URL=KEY` that are separated by commas or lines. Each is sent only to its
    /// URL. A client with one URL also takes the bare key.
    pub fn api_key(self, key: impl Into<String>) -> Self {
        Self { credential: Credential::Text(key.into()), ..self }
    }

    /// Calls `source` for each request, so that tokens can be renewed. It returns a text as for [`Builder::api_key`].
    pub fn token_source(self, source: impl Fn() -> String + Send + Sync + 'static) -> Self {
        Self { credential: Credential::Source(Arc::new(source)), ..self }
    }

    /// Keys that already have their URLs.
    #[doc(hidden)]
    pub fn api_keys(self, keys: ApiKeys) -> Self {
        Self { credential: Credential::Parsed(keys), ..self }
    }

    /// Whether a key may go to an `http://` URL of another machine, in clear. The default is false.
    pub fn plaintext(self, plaintext: bool) -> Self {
        Self { plaintext, ..self }
    }

    /// Trusts the CA certificates in this PEM file instead of the public ones.
    pub fn ca_file(self, path: impl Into<PathBuf>) -> Self {
        Self { authorities: Authorities::File(path.into()), ..self }
    }

    /// Trusts the CA certificates in this PEM text instead of the public ones.
    pub fn ca_pem(self, pem: impl Into<Vec<u8>>) -> Self {
        Self { authorities: Authorities::Pem(pem.into()), ..self }
    }

    /// The time to connect to one validator. The default is 5 seconds.
    pub fn connect_timeout(self, connect_timeout: Duration) -> Self {
        Self { connect_timeout, ..self }
    }

    /// The time for one validator to answer a read. The default is 30 seconds.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.limits.request_timeout = timeout;
        self
    }

    /// The time for one validator to answer a write. The default of 150 seconds is longer than the
    /// validator's own timeout.
    pub fn decision_timeout(mut self, timeout: Duration) -> Self {
        self.limits.decision_timeout = timeout;
        self
    }

    /// How often a request is repeated after an answer with `Retry-After`. The default is 5.
    pub fn retries(mut self, retries: u32) -> Self {
        self.limits.retries = retries;
        self
    }

    /// Whether reads accept old data from a node that no quorum confirms. By default a read is at most five seconds
    /// old, or fails with `NOT_CURRENT` after each URL was tried.
    pub fn stale(mut self, stale: bool) -> Self {
        self.limits.accepts_old_data = stale;
        self
    }

    /// The number of unused connections that stay open. The default is 32.
    pub fn idle_connections(self, idle_connections: usize) -> Self {
        Self { idle_connections, ..self }
    }

    /// Lets automatic merges make up the metadata that a class requires, for callers that know nothing of outputs.
    #[doc(hidden)]
    pub fn inventing_merge_metadata(self) -> Self {
        Self { limits: Limits { invents_metadata: true, ..self.limits }, ..self }
    }

    /// Calls `observer` with each [`Notice`], on a thread that uses the client. It must not pay with this client.
    pub fn on_notice(self, observer: impl Fn(&Notice<'_>) + Send + Sync + 'static) -> Self {
        Self { observer: Some(Arc::new(observer)), ..self }
    }

    /// Proves every read and every page as [`Client::certified_read`] does. A read whose route cannot be
    /// certified fails. The status, streams and the answers to writes stay the word of one validator.
    pub fn certified(self, trust: Trust, max_age: Duration) -> Self {
        Self { certified: Some((trust, max_age)), ..self }
    }

    /// Makes the client. It connects at its first request.
    ///
    /// # Errors
    /// [`crate::Error::Settings`] for an invalid URL, API key or CA certificate, and for a key that cannot be sent safely.
    pub fn build(self) -> Result<Client> {
        let Self { urls, authorities, credential, observer, limits, certified, .. } = self;
        let urls = urls.iter().filter(|url| !url.trim().is_empty());
        let mut urls: Vec<_> = urls.map(|url| root(url)).collect::<Result<_>>()?;
        if urls.is_empty() {
            return Err(SettingsError::NoUrl.into());
        }
        let owners = if self.shard_urls.is_empty() { urls.clone() } else { self.shard_urls };
        let (mut keys, source) = match credential {
            Credential::Text(text) => (ApiKeys::parse(&text, &owners, false)?, None),
            Credential::Source(source) => (ApiKeys::default(), Some((source, owners))),
            Credential::Parsed(keys) => (keys, None),
        };
        keys.plaintext |= self.plaintext;
        for url in &mut urls {
            *url = keys.take_from(url).to_owned();
        }
        // A validator that is listed twice would confirm its own word.
        let mut seen = BTreeSet::new();
        urls.retain(|url| seen.insert(url.to_ascii_lowercase()));
        let credentials = Arc::new(Credentials::new(keys, source));
        credentials.check(&urls)?;
        let tls = tls::config(&authorities)?;
        let agent = connection::agent(tls, self.connect_timeout, self.idle_connections);
        let (parent, state) = Default::default();
        let shared =
            Shared { agent, urls, credentials, observer, limits, certified, parent, state };
        Ok(Client(Arc::new(shared), None, None))
    }
}

/// The URL without a trailing slash.
fn root(url: &str) -> Result<String> {
    let root = url.trim().trim_end_matches('/');
    let host = root.strip_prefix("http://").or_else(|| root.strip_prefix("https://"));
    if host.is_some_and(|host| !host.contains(['?', '#', '@', ' '])) {
        Ok(root.to_owned())
    } else {
        Err(SettingsError::Url(split_key(url).0.to_owned()).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Error;

    #[test]
    fn invalid_settings_are_found_before_a_request() {
        let valid = || Client::builder([" https://a.example/ledger/"]);
        assert_eq!(valid().build().unwrap().urls(), ["https://a.example/ledger"]);
        #[rustfmt::skip]
        let table = [
            (Client::builder([""; 0]),            "no URL"),
            (Client::builder(["a.example:9984"]), "is not supported"),
            (Client::builder(["http://"]),        "is not supported"),
            (valid().api_key("a\nb"),             "invalid characters"),
            (valid().ca_pem("text"),              "contains no PEM certificate"),
            (valid().ca_file("/no/ca.pem"),       "/no/ca.pem: cannot be read"),
        ];
        for (builder, wanted) in table {
            let error = builder.build().unwrap_err();
            assert!(matches!(error, Error::Settings(_)), "{error}");
            assert!(error.to_string().contains(wanted), "{error}");
        }
        let shown = format!("{:?}", valid().api_key("secret").build().unwrap());
        assert!(shown.contains("a.example") && !shown.contains("secret"), "{shown}");
    }

    #[test]
    fn a_url_counts_once() {
        let client = Client::new(["http://a", "http://b", "http://A/"]).unwrap();
        assert_eq!(client.urls(), ["http://a", "http://b"]);
    }

    #[test]
    fn empty_urls_and_white_space_around_a_key_are_ignored() {
        let client = Client::builder("https://a, ,".split(',')).api_key(" key\n").build().unwrap();
        assert_eq!(client.urls(), ["https://a"]);
        assert_eq!(client.authorization(0).unwrap().unwrap(), "Bearer key");
        assert!(matches!(Client::new([""]), Err(Error::Settings(SettingsError::NoUrl))));
    }
}
