//! HTTP client for the API of validators. It tries the next URL when a validator does not respond,
//! and turns error responses into one sentence.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    fs,
    io::Read,
    path::Path,
    sync::Arc,
    thread,
    time::Duration,
};

use cairn_ledger::{
    ids::TransactionId,
    json::Strictness,
    transaction::{self, Parsed},
};
use ureq::{
    Agent, Body,
    http::{Response, header},
    tls::{Certificate, PemItem, RootCerts, TlsConfig, parse_pem},
};

use super::{
    Context,
    json::Json,
    print::{clip, harmless},
    profile::{Connection, Settings},
};
use cairn_base::exit::{ExitCode, Failure};

/// The path that tells an API of Cairn from other servers.
const STATUS: &str = "/api/v2/status";

/// Timeout for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for a request that does not wait for a decision.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for a request that waits for a decision; longer than the validator's own timeout.
const DECISION_TIMEOUT: Duration = Duration::from_secs(150);

/// Read timeout of an event stream. Servers send a keep-alive comment more often than this.
const STREAM_TIMEOUT: Duration = Duration::from_secs(45);

/// Most retries that a server may ask for with `Retry-After`, and the longest delay that is
/// accepted.
const RETRIES_MAX: u32 = 5;
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

/// Largest response body, in bytes.
const RESPONSE_BYTES_MAX: u64 = 64 << 20;

/// Largest file of CA certificates, in bytes.
const CA_FILE_BYTES_MAX: u64 = 4 << 20;

/// The content type of a request body.
#[derive(Clone, Copy)]
pub(super) enum BodyKind {
    Json,
    Lines,
}

/// Sends requests to one of several validators.
pub(super) struct Client {
    agent: Agent,
    urls: Vec<String>,
    /// Index of the current URL.
    at: Cell<usize>,
    authorization: Option<String>,
    /// URLs that are known to be the root of an API.
    roots: RefCell<BTreeSet<String>>,
}

/// The header with the height at which a response is valid. Every response of an API has it.
const HEIGHT: &str = "cairn-height";

/// A response of the API.
pub(super) struct ApiResponse {
    /// The URL that responded.
    pub(super) url: String,
    pub(super) status: u16,
    retry_after: Option<Duration>,
    /// The height at which it is true. Every response of an API of Cairn has one.
    pub(super) height: Option<u64>,
    /// Whether its list ended at a limit.
    pub(super) is_incomplete: bool,
    pub(super) body: Vec<u8>,
}

impl Client {
    pub(super) fn new(connection: &Connection, context: &Context) -> Result<Self, Failure> {
        Self::with(context.profile.settings(connection)?)
    }

    pub(super) fn with(settings: Settings) -> Result<Self, Failure> {
        let Settings { urls, ca, api_key } = settings;
        let tls = tls(ca.as_deref())?;
        let config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .user_agent(concat!("cairn/", env!("CARGO_PKG_VERSION")))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .tls_config(tls)
            .build();
        let authorization = api_key.map(|key| format!("Bearer {}", key.0));
        if authorization.as_ref().is_some_and(|text| !text.bytes().all(|b| (32..127).contains(&b)))
        {
            return Err(Failure::new(ExitCode::Config, "the API key contains invalid characters"));
        }
        Ok(Self {
            agent: config.into(),
            urls,
            at: Cell::new(0),
            authorization,
            roots: RefCell::default(),
        })
    }

    /// All configured URLs.
    pub(super) fn urls(&self) -> &[String] {
        &self.urls
    }

    /// The current URL.
    pub(super) fn url(&self) -> &str {
        &self.urls[self.at.get()]
    }

    /// Switches to the next URL.
    pub(super) fn use_next_url(&self) {
        self.at.set((self.at.get() + 1) % self.urls.len());
    }

    /// GETs a path; 404 is an error.
    pub(super) fn get(&self, path: &str) -> Result<ApiResponse, Failure> {
        self.ask(|url| self.send_get(url, path))?.success()
    }

    /// GETs a path; 404 is `None`.
    pub(super) fn find(&self, path: &str) -> Result<Option<ApiResponse>, Failure> {
        let answer = self.ask(|url| self.send_get(url, path))?;
        if answer.status == 404 { Ok(None) } else { answer.success().map(Some) }
    }

    /// A height with every block that was decided before this call; 0 if the validator is too old to say.
    pub(super) fn current_height(&self) -> Result<u64, Failure> {
        let answer = self.ask(|url| self.send_get(url, &format!("{STATUS}?current=true")))?;
        if answer.status == 400 { Ok(0) } else { Ok(answer.success()?.height.unwrap_or(0)) }
    }

    /// Posts an idempotent request, which may be sent twice. Responses with an error status are
    /// returned too.
    pub(super) fn post(
        &self,
        path: &str,
        kind: BodyKind,
        body: &[u8],
    ) -> Result<ApiResponse, Failure> {
        self.ask(|url| self.send_post(url, path, kind, body))
    }

    fn send_get(&self, url: &str, path: &str) -> Result<Response<Body>, ureq::Error> {
        let mut request = self.agent.get(format!("{url}{path}"));
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        request.config().timeout_global(Some(REQUEST_TIMEOUT)).build().call()
    }

    fn send_post(
        &self,
        url: &str,
        path: &str,
        kind: BodyKind,
        body: &[u8],
    ) -> Result<Response<Body>, ureq::Error> {
        let kind = match kind {
            BodyKind::Json => "application/json",
            BodyKind::Lines => "application/x-ndjson",
        };
        let mut request = self.agent.post(format!("{url}{path}"));
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let request = request.header(header::CONTENT_TYPE, kind);
        request.config().timeout_global(Some(DECISION_TIMEOUT)).build().send(body)
    }

    /// Tries each URL once, and retries where a server sends `Retry-After`.
    fn ask(
        &self,
        send: impl Fn(&str) -> Result<Response<Body>, ureq::Error>,
    ) -> Result<ApiResponse, Failure> {
        let (mut silent, mut returns) = (Vec::new(), 0);
        loop {
            let url = self.url().to_owned();
            match send(&url).and_then(|response| read(&url, response)) {
                Err(error) => {
                    silent.push(format!("{url}: {error}"));
                    if silent.len() == self.urls.len() {
                        return Err(Failure::general(format!(
                            "no answer from {}",
                            silent.join("; ")
                        )));
                    }
                    self.use_next_url();
                }
                Ok(answer) => match answer.retry_after {
                    Some(later) if returns < RETRIES_MAX => {
                        returns += 1;
                        silent.clear();
                        self.use_next_url();
                        thread::sleep(later.min(RETRY_AFTER_MAX));
                    }
                    _ => {
                        self.check_root(&answer)?;
                        return Ok(answer);
                    }
                },
            }
        }
    }

    /// Checks that a response is that of an API of Cairn at its root. Otherwise a 404 would mean that
    /// an asset does not exist, when it is the path that does not.
    fn check_root(&self, answer: &ApiResponse) -> Result<(), Failure> {
        let url = &answer.url;
        // Without access no answer tells, but the URL does.
        let has_version = url.ends_with("/api/v1") || url.ends_with("/api/v2");
        let doubtful = match answer.status {
            200..300 => answer.height.is_none(),
            404 | 405 => true,
            401 | 403 => has_version,
            // Failures of Cairn are JSON with their status.
            _ => Json::parse(&answer.body).unwrap_or_default()["status"].is_null(),
        };
        if !doubtful || self.roots.borrow().contains(url) {
            return Ok(());
        }
        let status = self.send_get(url, STATUS).and_then(|response| read(url, response));
        // Without an answer nothing is known.
        let is_root = status.ok().is_none_or(|status| match status.status {
            200 => status.json().is_ok_and(|status| !status["chain_id"].is_null()),
            404 | 405 => false,
            _ => !has_version,
        });
        if !is_root {
            return Err(Failure::general(format!(
                "{url} is not the root of a Cairn API: try {}",
                suggested_root(url)
            )));
        }
        self.roots.borrow_mut().insert(url.clone());
        Ok(())
    }

    /// Opens a stream of server-sent events at the current URL, after the event with the given id.
    pub(super) fn stream(
        &self,
        path: &str,
        last_event: Option<&str>,
    ) -> Result<impl Read + use<>, StreamError> {
        let mut request = self.agent.get(format!("{}{path}", self.url()));
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        if let Some(id) = last_event {
            request = request.header("last-event-id", id);
        }
        // A client that accepts only events gets no reason for a failure.
        let accept = "text/event-stream, application/problem+json";
        let request = request.header(header::ACCEPT, accept);
        let sent = request.config().timeout_per_read(Some(STREAM_TIMEOUT)).build().call();
        let transient =
            |error: ureq::Error| StreamError::Transient(format!("{}: {error}", self.url()));
        let response = sent.map_err(transient)?;
        if response.status().is_success() {
            let kind = response.headers().get(header::CONTENT_TYPE);
            if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream")) {
                return Ok(response.into_body().into_reader());
            }
            let why = format!("{} has no event stream: is it the root of a Cairn API?", self.url());
            return Err(StreamError::Permanent(Failure::general(why)));
        }
        let answer = read(self.url(), response).map_err(transient)?;
        self.check_root(&answer).map_err(StreamError::Permanent)?;
        let failure = answer.error();
        // The next URL, or a later attempt, may succeed.
        if matches!(answer.status, 408 | 429) || answer.status >= 500 {
            Err(StreamError::Transient(failure.message))
        } else {
            Err(StreamError::Permanent(failure))
        }
    }

    /// Checks that there is an asset with this id.
    pub(super) fn check_asset(&self, id: &TransactionId) -> Result<(), Failure> {
        let found = self.find(&format!("/api/v2/assets/{id}/history?limit=1"))?;
        found.map(|_| ()).ok_or_else(|| self.missing_asset(id))
    }

    /// Why there is no asset with this id. People confuse it with that of a transfer.
    pub(super) fn missing_asset(&self, id: &TransactionId) -> Failure {
        let found = self.find(&format!("/api/v2/transactions/{id}"));
        let report = found.and_then(|found| found.map(|found| found.json()).transpose());
        let report = match report {
            Ok(report) => report.unwrap_or_default(),
            Err(failure) => return failure,
        };
        Failure::general(match report["transaction"]["asset"]["id"].as_str() {
            Some(asset) => {
                format!("{id} is a transfer of asset {asset}: use the id of the asset")
            }
            None if report["status"] == "pending" => {
                format!("transaction {id} waits for a decision")
            }
            None if report["status"] == "refused" => {
                format!("transaction {id} was refused: cairn tx show {id} says why")
            }
            None => format!("there is no asset {id}"),
        })
    }

    /// Fetches a committed transaction and checks its id.
    pub(super) fn transaction(&self, id: &TransactionId) -> Result<Parsed, Failure> {
        let answer = self.find(&format!("/api/v1/transactions/{id}"))?;
        let answer = answer
            .ok_or_else(|| Failure::general(format!("there is no committed transaction {id}")))?;
        let wrong = |why: String| {
            Failure::general(format!("{} returned another transaction for {id}: {why}", answer.url))
        };
        let parsed = transaction::parse(Arc::from(&*answer.body), Strictness::Lenient)
            .map_err(|refusal| wrong(refusal.to_string()))?;
        if parsed.id() == *id { Ok(parsed) } else { Err(wrong(parsed.id().to_string())) }
    }
}

/// Why a stream could not be opened.
#[derive(Debug)]
pub(super) enum StreamError {
    /// A retry may help.
    Transient(String),
    /// A retry cannot help.
    Permanent(Failure),
}

/// TLS settings that trust the CA certificates of a file, or the public ones.
pub(super) fn tls(ca: Option<&Path>) -> Result<TlsConfig, Failure> {
    let tls = TlsConfig::builder();
    Ok(match ca {
        Some(path) => tls.root_certs(authorities(path)?).build(),
        None => tls.build(),
    })
}

/// Reads CA certificates from a PEM file.
fn authorities(path: &Path) -> Result<RootCerts, Failure> {
    let fail = |why: String| Failure::new(ExitCode::Config, format!("{}: {why}", path.display()));
    let unreadable = |error: std::io::Error| fail(format!("cannot be read: {error}"));
    let size = fs::metadata(path).map_err(unreadable)?.len();
    if size > CA_FILE_BYTES_MAX {
        return Err(fail(format!("{size} bytes are too many for a file of certificates")));
    }
    let text = fs::read(path).map_err(unreadable)?;
    let mut found: Vec<Certificate<'static>> = Vec::new();
    for item in parse_pem(&text) {
        if let PemItem::Certificate(certificate) = item.map_err(|error| fail(error.to_string()))? {
            found.push(certificate);
        }
    }
    if found.is_empty() {
        let missing = "contains no PEM certificate, which begins with -----BEGIN CERTIFICATE-----";
        return Err(fail(missing.to_owned()));
    }
    Ok(RootCerts::new_with_certs(&found))
}

fn read(url: &str, mut response: Response<Body>) -> Result<ApiResponse, ureq::Error> {
    let number = |name: &str| response.headers().get(name)?.to_str().ok()?.parse().ok();
    let later = number("retry-after");
    let height = number(HEIGHT);
    let is_incomplete = response.headers().contains_key("cairn-incomplete");
    let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_vec()?;
    let status = response.status().as_u16();
    // The transaction was taken: the user decides how long to wait for it.
    let is_pending =
        status >= 500 && Json::parse(&body).is_ok_and(|problem| problem["outcome"] == "unknown");
    let retry_after = later.filter(|_| !is_pending).map(Duration::from_secs);
    Ok(ApiResponse { url: url.to_owned(), status, retry_after, height, is_incomplete, body })
}

impl ApiResponse {
    /// The response itself if its status is a success, else its error.
    pub(super) fn success(self) -> Result<Self, Failure> {
        if (200..300).contains(&self.status) { Ok(self) } else { Err(self.error()) }
    }

    pub(super) fn json(&self) -> Result<Json, Failure> {
        Json::parse(&self.body).map_err(|error| {
            Failure::general(format!("{} returned invalid JSON: {error}", self.url))
        })
    }

    /// The server's error as a failure.
    pub(super) fn error(&self) -> Failure {
        let body = Json::parse(&self.body).unwrap_or_default();
        let said = sentence(self.status, &body);
        let hint = match self.status {
            401 => "; --api-key, CAIRN_API_KEY or `api_key` in the profile sets the API key",
            301 | 302 | 307 | 308 => "; redirects are not followed: use the URL that it names",
            _ => "",
        };
        Failure::general(format!("{} answered {said}{hint}", self.url))
    }
}

/// The server's error as one sentence: v1 has it in `message`, v2 in `detail`, with a `code`.
fn sentence(status: u16, body: &Json) -> String {
    let said = match (&body["message"], &body["detail"]) {
        (Json::String(text), _) | (_, Json::String(text)) => text.clone(),
        (Json::Object(fields), _) => {
            let said = |(field, text): &(String, Json)| {
                format!("{field}: {}", text.as_str().unwrap_or_default())
            };
            fields.iter().map(said).collect::<Vec<_>>().join("; ")
        }
        _ => "without saying why".to_owned(),
    };
    let code = body["code"].as_str().map_or_else(String::new, |code| format!(" {code}"));
    let said: String = format!("{status}{code}: {said}").chars().take(1000).collect();
    harmless(&said)
}

/// The URL that is probably meant instead of one that is not the root of an API: without a path, or
/// at the usual port.
fn suggested_root(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    if !path.is_empty() {
        let prefix = path.find("api/v").map_or("", |at| path[..at].trim_end_matches('/'));
        let separator = if prefix.is_empty() { "" } else { "/" };
        return format!("{scheme}://{authority}{separator}{prefix}");
    }
    let has_port = |(_, port): &(&str, &str)| port.bytes().all(|byte| byte.is_ascii_digit());
    let host = authority.rsplit_once(':').filter(has_port).map_or(authority, |(host, _)| host);
    format!("{scheme}://{host}:9984")
}

/// Percent-encodes a value for a query string.
pub(super) fn percent(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for byte in value.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            text.push(char::from(byte));
        } else {
            text.push_str(&format!("%{byte:02X}"));
        }
    }
    text
}

/// A query string with its question mark.
pub(super) fn query<'a>(pairs: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let pairs: Vec<String> =
        pairs.into_iter().map(|(name, value)| format!("{name}={}", percent(&value))).collect();
    if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) }
}

/// The text of a JSON value, or a dash if it is not a string.
pub(super) fn text(value: &Json) -> String {
    value.as_str().map_or_else(|| "-".to_owned(), clip_id)
}

/// Shortens text that is longer than an id.
fn clip_id(text: &str) -> String {
    if text.len() <= 64 { text.to_owned() } else { clip(text) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{
        super::stub::{Stub, client_of},
        *,
    };

    #[test]
    fn a_server_error_becomes_one_sentence() {
        #[rustfmt::skip]
        let table = [
            (json!({ "message": "Not found", "status": 404 }),       "404: Not found"),
            (json!({ "message": { "asset_id": "Invalid hash" } }),   "404: asset_id: Invalid hash"),
            (json!({ "detail": "no quorum", "code": "NO_QUORUM" }),  "404 NO_QUORUM: no quorum"),
            (json!({ "detail": "a\u{1b}[1mb" }),                     "404: a\u{fffd}[1mb"),
            (json!(null),                                            "404: without saying why"),
        ];
        for (body, expected) in table {
            assert_eq!(sentence(404, &body.into()), expected);
        }
    }

    #[test]
    fn a_server_that_is_no_api_is_recognised() {
        const PAGE: &str = "<html>welcome</html>";
        const STATUS: &str = r#"{"chain_id":"ab","height":3}"#;
        let missing = (404, r#"{"message":"Not found","status":404}"#);
        #[rustfmt::skip]
        let table = [
            (vec![missing, missing],        false, "a path before that of the API"),
            (vec![(404, ""), (404, "")],    false, "the admin port, or any web server"),
            (vec![missing, (200, PAGE)],    false, "a page for every path"),
            (vec![missing, (200, STATUS)],  true,  "there is no such asset"),
            (vec![missing, (401, "")],      true,  "who is asking?"),
            (vec![missing],                 true,  "it went away"),
        ];
        for (answers, is_root, why) in table {
            let stub = Stub::start(answers);
            let found = stub.client().find("/api/v2/assets/a").map(|found| found.is_some());
            match found {
                Ok(found) => assert!(is_root && !found, "{why}"),
                Err(failure) => {
                    let wanted =
                        format!("{} is not the root of a Cairn API: try http://", stub.url);
                    assert!(!is_root && failure.message.starts_with(&wanted), "{why}: {failure}");
                }
            }
        }
        let stub = Stub::start(vec![(401, r#"{"status":401}"#); 2]);
        let closed = client_of(&[&format!("{}/api/v1", stub.url)]).get("/api/v2/assets");
        assert!(closed.is_err_and(|failure| failure.message.contains("is not the root")));
        let page = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}".to_owned();
        let stub = Stub::raw(vec![page.clone(), page]);
        let failure =
            stub.client().get("/api/v2/assets").err().expect("that is no answer of Cairn");
        assert!(failure.message.contains("is not the root"), "{failure}");
    }

    #[test]
    fn another_root_is_suggested() {
        #[rustfmt::skip]
        let table = [
            ("http://a:9984/api/v1",          "http://a:9984"),
            ("https://a/ledger/api/v2/x",     "https://a/ledger"),
            ("https://a.example/docs",        "https://a.example"),
            ("http://127.0.0.1:9986",         "http://127.0.0.1:9984"),
            ("http://[::1]:80",               "http://[::1]:9984"),
            ("http://a",                      "http://a:9984"),
        ];
        for (url, expected) in table {
            assert_eq!(suggested_root(url), expected);
        }
    }

    #[test]
    fn a_pending_transaction_is_not_sent_again_and_again() {
        let body = r#"{"detail":"no decision","outcome":"unknown","status":503}"#;
        let answer = format!(
            "HTTP/1.1 503 No\r\nretry-after: 0\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
            body.len()
        );
        let stub = Stub::raw(vec![answer.clone(), answer]);
        let answer = stub.client().post("/x", BodyKind::Json, b"{}").unwrap();
        assert_eq!((answer.status, stub.asked().len()), (503, 1));
    }

    #[test]
    fn query_values_are_percent_encoded() {
        assert_eq!(query([]), "");
        let pairs = [("filter", "a.b = \"ü\" & 1+1".to_owned()), ("limit", "5".to_owned())];
        assert_eq!(query(pairs), "?filter=a.b%20%3D%20%22%C3%BC%22%20%26%201%2B1&limit=5");
    }
}
