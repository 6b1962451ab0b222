//! Fetches and caches the public keys of the issuer of tokens.
//!
//! One task fetches the keys on its own thread, with limits on time and size; requests only use the
//! cache. A token with an unknown key triggers an earlier fetch, at a limited rate. If the issuer
//! does not respond, the cached keys stay valid for a day.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::Duration,
};

use cairn_base::{clock::Stopwatch, http};
use parking_lot::{Mutex, RwLock};
use serde_json::Value;
use tokio::{
    sync::{Notify, oneshot, watch},
    time::{sleep, timeout},
};

use super::{
    super::files::Watcher,
    tokens::{Bearer, InvalidToken, KeySet, TokenRules, check_token},
};

const LOG_TARGET: &str = "cairn_node::api::access::issuer";

/// Timeout of a request to the issuer.
const FETCH_WITHIN: Duration = Duration::from_secs(5);

/// Maximum size of an issuer's document in bytes.
const DOCUMENT_BYTES_MAX: u64 = 512 * 1024;

/// Minimum time between two fetches that tokens with unknown keys trigger.
const PAUSE: Duration = Duration::from_secs(10);

/// Pause after a failed fetch.
const RETRY: Duration = Duration::from_secs(30);

/// How long keys are valid after the last successful fetch.
const GOOD_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// Source of an issuer's keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// The URL in the issuer's discovery document.
    Discovery,
    /// A URL.
    Url(String),
    /// A file, which is read again when it changes.
    File(PathBuf),
}

/// Settings for tokens of an OpenID Connect issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OidcSettings {
    /// The requirements for tokens.
    pub rules: TokenRules,
    /// The source of the issuer's keys.
    pub keys: KeySource,
    /// PEM file of the certificate authorities that may sign the issuer's certificate, instead of
    /// the public ones.
    pub authorities: Option<PathBuf>,
    /// Interval at which keys are fetched.
    pub refresh: Duration,
}

/// Why a token was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TokenRejection {
    InvalidToken(&'static str),
    /// The issuer's keys could not be fetched.
    KeysUnavailable,
}

/// An issuer of tokens.
pub(super) struct Issuer {
    rules: TokenRules,
    cached: RwLock<Option<CachedKeys>>,
    since: Stopwatch,
    /// How long keys are valid after a fetch; `None` for keys from a file.
    good_for: Option<Duration>,
    fetches: Arc<FetchState>,
}

struct CachedKeys {
    keys: Arc<KeySet>,
    at: Duration,
}

/// Coordinates requests with the task that fetches keys.
struct FetchState {
    wake: Notify,
    /// Number of completed fetches.
    done: watch::Sender<u64>,
    /// Time of the last completed fetch; `None` before the first is complete.
    last: Mutex<Option<Duration>>,
}

impl fmt::Debug for Issuer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Issuer {}", self.rules.issuer)
    }
}

impl Issuer {
    /// Starts to fetch keys. A key file must be valid already.
    pub(super) fn open(settings: OidcSettings) -> Result<Arc<Self>, String> {
        let OidcSettings { rules, keys, authorities, refresh } = settings;
        let fetches =
            FetchState { wake: Notify::new(), done: watch::Sender::new(0), last: Mutex::new(None) };
        let issuer = Arc::new(Self {
            rules,
            cached: RwLock::new(None),
            since: Stopwatch::start(),
            good_for: (!matches!(keys, KeySource::File(_))).then_some(GOOD_FOR),
            fetches: Arc::new(fetches),
        });
        let url = match keys {
            KeySource::File(file) => {
                let watcher = Watcher::of(vec![file.clone()]);
                issuer.cache(read_file(&file)?);
                watcher.follow(&issuer, move |issuer| match read_file(&file) {
                    Ok(keys) => issuer.cache(keys),
                    Err(why) => tracing::warn!(
                        target: LOG_TARGET, why, "the issuer's keys stay as they were"
                    ),
                });
                return Ok(issuer);
            }
            KeySource::Url(url) => Some(url),
            KeySource::Discovery => None,
        };
        let authorities = authorities.map(|file| read_authorities(&file)).transpose()?;
        let source = Source { issuer: issuer.rules.issuer.clone(), url, authorities };
        let fetches = Arc::clone(&issuer.fetches);
        tokio::spawn(keep_fetching(Arc::downgrade(&issuer), fetches, source, refresh));
        Ok(issuer)
    }

    fn cache(&self, keys: KeySet) {
        let cached = CachedKeys { keys: Arc::new(keys), at: self.since.elapsed() };
        *self.cached.write() = Some(cached);
    }

    /// Makes the last fetch appear old enough for another one.
    #[cfg(test)]
    pub(super) fn expire_last_fetch(&self) {
        *self.fetches.last.lock() = None;
    }

    fn keys(&self) -> Option<Arc<KeySet>> {
        let cached = self.cached.read();
        let cached = cached.as_ref()?;
        let age = self.since.elapsed().saturating_sub(cached.at);
        let good = self.good_for.is_none_or(|most| age < most);
        good.then(|| Arc::clone(&cached.keys))
    }

    /// Checks a token. Fetches newer keys if its key is unknown.
    pub(super) async fn check_token(&self, token: &str) -> Result<Bearer, TokenRejection> {
        let mut may_ask = true;
        loop {
            let keys = self.keys();
            let checked = keys.map(|keys| check_token(token, &keys, &self.rules));
            let failure = match checked {
                Some(Ok(bearer)) => return Ok(bearer),
                Some(Err(InvalidToken::Because(why))) => {
                    return Err(TokenRejection::InvalidToken(why));
                }
                Some(Err(InvalidToken::KeyUnknown)) => TokenRejection::InvalidToken(
                    "the token is signed with a key that its issuer does not publish",
                ),
                None => TokenRejection::KeysUnavailable,
            };
            if !may_ask || !self.newer_keys().await {
                return Err(failure);
            }
            may_ask = false;
        }
    }

    /// Waits for a fetch of the keys, unless the last one was a moment ago.
    async fn newer_keys(&self) -> bool {
        if self.good_for.is_none() {
            return false;
        }
        let mut done = self.fetches.done.subscribe();
        let last = *self.fetches.last.lock();
        if last.is_some_and(|last| self.since.elapsed().saturating_sub(last) < PAUSE) {
            return false;
        }
        self.fetches.wake.notify_one();
        // A fetch in progress serves this request too. A fetch makes at most two requests to the
        // issuer.
        timeout(2 * FETCH_WITHIN, done.changed()).await.is_ok_and(|changed| changed.is_ok())
    }
}

async fn keep_fetching(
    issuer: Weak<Issuer>,
    fetches: Arc<FetchState>,
    source: Source,
    refresh: Duration,
) {
    let source = Arc::new(source);
    loop {
        let fetched = source.fetch_elsewhere().await;
        let Some(issuer) = issuer.upgrade() else { return };
        let pause = match fetched {
            Ok(keys) => {
                issuer.cache(keys);
                refresh
            }
            Err(why) => {
                tracing::warn!(
                    target: LOG_TARGET,
                    issuer = issuer.rules.issuer,
                    why,
                    "the issuer's keys cannot be fetched"
                );
                refresh.min(RETRY)
            }
        };
        *fetches.last.lock() = Some(issuer.since.elapsed());
        drop(issuer);
        fetches.done.send_modify(|done| *done += 1);
        tokio::select! {
            () = sleep(pause) => {}
            () = fetches.wake.notified() => {}
        }
    }
}

/// Where and how keys are fetched.
struct Source {
    issuer: String,
    url: Option<String>,
    authorities: Option<http::Authorities>,
}

impl Source {
    /// Runs on a thread of its own that is not joined: a blocking DNS lookup must not delay the
    /// shutdown.
    async fn fetch_elsewhere(self: &Arc<Self>) -> Result<KeySet, String> {
        let (reply, fetched) = oneshot::channel();
        let this = Arc::clone(self);
        let thread = std::thread::Builder::new().name("issuer-keys".to_owned());
        thread.spawn(move || reply.send(this.fetch())).map_err(|error| error.to_string())?;
        fetched.await.map_err(|_| "the thread that asks has ended".to_owned())?
    }

    fn fetch(&self) -> Result<KeySet, String> {
        let agent = self.agent();
        let url = match &self.url {
            Some(url) => url.clone(),
            None => {
                let issuer = self.issuer.trim_end_matches('/');
                let url = format!("{issuer}/.well-known/openid-configuration");
                let text = get(&agent, &url)?;
                keys_url(&text, &self.issuer).map_err(|why| format!("{url}: {why}"))?
            }
        };
        KeySet::parse(&get(&agent, &url)?).map_err(|why| format!("{url}: {why}"))
    }

    fn agent(&self) -> ureq::Agent {
        http::settings(http::tls(self.authorities.as_ref()))
            .timeout_global(Some(FETCH_WITHIN))
            .build()
            .into()
    }
}

fn get(agent: &ureq::Agent, url: &str) -> Result<String, String> {
    let read = || {
        let mut answer = agent.get(url).call()?;
        if answer.status() != 200 {
            return Err(ureq::Error::StatusCode(answer.status().as_u16()));
        }
        answer.body_mut().with_config().limit(DOCUMENT_BYTES_MAX).read_to_string()
    };
    read().map_err(|error: ureq::Error| format!("{url}: {error}"))
}

/// The URL of the keys in a discovery document, whose `issuer` must match (OpenID Connect
/// Discovery, 4.3).
fn keys_url(text: &str, issuer: &str) -> Result<String, String> {
    let document: Value = serde_json::from_str(text).map_err(|error| error.to_string())?;
    let field = |name: &str| {
        let value = document.get(name).and_then(Value::as_str);
        value.map(str::to_owned).ok_or_else(|| format!("lacks {name}"))
    };
    if field("issuer")? != issuer {
        return Err(format!("is of another issuer than {issuer}"));
    }
    let url = field("jwks_uri")?;
    if is_safe(&url) { Ok(url) } else { Err("its jwks_uri is not https".to_owned()) }
}

/// Whether the URL uses TLS or a loopback address, so that the response is authentic.
pub fn is_safe(url: &str) -> bool {
    let Ok(url) = url.parse::<axum::http::Uri>() else { return false };
    match (url.scheme_str(), url.host()) {
        (Some("https"), Some(_)) => true,
        (Some("http"), Some(host)) => matches!(host, "localhost" | "127.0.0.1" | "[::1]"),
        _ => false,
    }
}

fn read_file(file: &PathBuf) -> Result<KeySet, String> {
    let fail = |why: String| format!("{}: {why}", file.display());
    let size = std::fs::metadata(file).map_err(|error| fail(error.to_string()))?.len();
    if size > DOCUMENT_BYTES_MAX {
        return Err(fail(format!("has {size} bytes, at most {DOCUMENT_BYTES_MAX} are read")));
    }
    let text = cairn_base::text::read(file).map_err(|error| fail(error.to_string()))?;
    KeySet::parse(&text).map_err(fail)
}

/// Reads the certificates of authorities from a PEM file.
///
/// # Errors
/// A sentence that names the file.
pub fn read_authorities(file: &Path) -> Result<http::Authorities, String> {
    http::read_authorities(file).map_err(|fault| format!("{}: {fault}", file.display()))
}
