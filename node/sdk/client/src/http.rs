//! Requests to any route, for what the typed calls lack. They fail over as all calls do, and add no
//! `min_height`.

pub(crate) mod connection;
mod frozen;
mod response;
mod root;
pub mod tls;

use std::{borrow::Cow, io, slice, thread, time::Duration};

use cairn_ledger::planted;
use ureq::{RequestBuilder, Timeout, http::header};

pub use self::response::Response;
use crate::{
    Client, ConnectionError, ErrorCode, Height, Notice, Result, Transient,
    api_keys::{self, lack_of_keys},
};

/// The longest delay of `Retry-After` that is accepted.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(10);

/// The HTTP status of a validator whose disk is full.
pub(crate) const STORAGE_FULL: u16 = 507;

/// The content type of a request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyKind {
    /// One JSON value.
    Json,
    /// One JSON value a line.
    Lines,
    /// Bytes that are no text.
    Binary,
}

/// A GET, or with a body a POST.
pub(crate) struct Request<'a> {
    pub(crate) path: &'a str,
    pub(crate) body: Option<(BodyKind, &'a [u8])>,
}

impl Client {
    /// GETs a path with its query, such as `/api/v2/blocks?limit=1`.
    ///
    /// # Errors
    /// Without a response, or for any status but 2xx.
    pub fn get(&self, path: &str) -> Result<Response> {
        self.fetch(path)?.success()
    }

    /// The same as [`Client::get`], but the status 404 is `None`.
    ///
    /// # Errors
    /// Without a response, or for any other status but 2xx.
    pub fn find(&self, path: &str) -> Result<Option<Response>> {
        let answer = self.fetch(path)?;
        if answer.status == 404 { Ok(None) } else { answer.success().map(Some) }
    }

    /// Posts a request that may be sent twice. Returns the response with any status.
    ///
    /// # Errors
    /// Without a response. The request may have arrived then.
    pub fn post(&self, path: &str, kind: BodyKind, body: &[u8]) -> Result<Response> {
        self.request(self.current(), &Request { path, body: Some((kind, body)) })
    }

    /// Tries each URL once, from that with the index `at`, and retries where a server sends
    /// `Retry-After`. A read also passes over a validator that cannot serve it, and a write one
    /// whose disk is full. Both pass over one that denies the client.
    pub(crate) fn request(&self, at: usize, request: &Request<'_>) -> Result<Response> {
        let send = || self.request_noting_loss(at, request, &mut false);
        match &self.2 {
            Some(view) => view.answer(self, request, send),
            None => send(),
        }
    }

    /// The same, and sets `is_lost` if an attempt may have had an effect that no response tells.
    pub(crate) fn request_noting_loss(
        &self,
        mut at: usize,
        request: &Request<'_>,
        is_lost: &mut bool,
    ) -> Result<Response> {
        let mut silent = Vec::new();
        let mut denials = 0;
        let mut retries = 0;
        let mut others = 1..self.urls().len();
        let mut path = Cow::Borrowed(request.path);
        let mut seen = self.seen_height();
        loop {
            let request = &Request { path: &path, body: request.body };
            let answer = match self.exchange(at, request, self.authorization(at)?.as_deref()) {
                Ok(answer) if answer.is_denied() && denials + 1 < self.urls().len() => {
                    denials += 1;
                    silent.push(self.keyless_error(&answer));
                    if silent.len() == self.urls().len() {
                        return Err(Transient::NoAnswer(silent).into());
                    }
                    at = self.fail_over(at);
                    continue;
                }
                Ok(answer) => answer,
                Err(error) => {
                    *is_lost |= may_have_arrived(&error);
                    silent.push(self.connection_error(at, error));
                    if silent.len() == self.urls().len() {
                        return Err(Transient::NoAnswer(silent).into());
                    }
                    at = self.fail_over(at);
                    continue;
                }
            };
            *is_lost |= answer.hides_outcome();
            // A recovery has abandoned the block that the request waits for.
            if answer.has_code(&ErrorCode::HeightNotReached)
                && let Some(lowered) = with_lower_height(&path, seen, self.seen_height())
            {
                path = Cow::Owned(lowered);
                seen = self.seen_height();
                continue;
            }
            let is_unserved = request.body.is_none() && answer.is_unavailable()
                || answer.status == crate::pruned::GONE
                || answer.status == STORAGE_FULL && !planted!(FullDiskStopsWrites);
            if let Some(error) = is_unserved.then(|| answer.error_answer())
                && error.code == Some(ErrorCode::IndexBehind)
            {
                self.notify(&Notice::IndexBehind(&error));
            }
            let is_not_current = answer.has_code(&ErrorCode::NotCurrent);
            // Such a reader does not wait for the end of an outage.
            let takes_old_data =
                is_not_current && self.0.limits.accepts_old_data && request.body.is_none();
            let delay = match answer.retry_after {
                // Another validator is probably current, so each is asked before any pause.
                Some(_) if is_not_current && others.next().is_some() => Duration::ZERO,
                Some(delay) if retries < self.0.limits.retries && !takes_old_data => {
                    retries += 1;
                    delay.min(RETRY_AFTER_MAX)
                }
                None if is_unserved && others.next().is_some() => Duration::ZERO,
                _ => {
                    self.check_root(&answer).inspect_err(|_| *is_lost |= answer.is_success())?;
                    let is_local = is_unserved || answer.is_unavailable() || answer.is_denied();
                    let answer = if is_local { self.naming_keyless(answer) } else { answer };
                    return Ok(Response { follows_lost_attempt: *is_lost, ..answer });
                }
            };
            silent.clear();
            denials = 0;
            at = self.fail_over(at);
            thread::sleep(delay);
        }
    }

    /// The response of exactly this validator, if it gives one. `is_lost` is as above.
    pub(crate) fn ask(
        &self,
        at: usize,
        request: &Request<'_>,
        is_lost: &mut bool,
    ) -> Option<Response> {
        let answer = self.exchange(at, request, self.authorization(at).ok()?.as_deref());
        *is_lost |= answer.as_ref().map_or_else(may_have_arrived, Response::hides_outcome);
        answer.ok().filter(|answer| self.check_root(answer).is_ok())
    }

    /// One request to one validator.
    fn exchange(
        &self,
        at: usize,
        request: &Request<'_>,
        authorization: Option<&str>,
    ) -> Result<Response, ureq::Error> {
        let answer = self.unless_frozen(at, || self.transmit(at, request, authorization));
        self.note_access(at, answer.as_ref().is_ok_and(Response::is_denied));
        let answer = answer?;
        self.note_recovery(&answer);
        Ok(answer)
    }

    fn transmit(
        &self,
        at: usize,
        Request { path, body }: &Request<'_>,
        authorization: Option<&str>,
    ) -> Result<Response, ureq::Error> {
        let root = &self.urls()[at];
        let limits = self.0.limits;
        let agent = &self.0.agent;
        // A block decides a write, and a validator of version 0.4.0 refuses the parameter.
        let is_write = body.is_some() && path.split('?').next() == Some("/api/v2/transactions");
        let url = if is_write { format!("{root}{path}") } else { self.url_of(root, path) };
        let response = match body {
            None => {
                let request = authorized(agent.get(url), root, authorization);
                request.config().timeout_global(Some(limits.request_timeout)).build().call()
            }
            Some((kind, body)) => {
                let kind = match kind {
                    BodyKind::Json => "application/json",
                    BodyKind::Binary => "application/octet-stream",
                    BodyKind::Lines => "application/x-ndjson",
                };
                let request = authorized(agent.post(url), root, authorization);
                let request = request.header(header::CONTENT_TYPE, kind);
                request.config().timeout_global(Some(limits.decision_timeout)).build().send(*body)
            }
        };
        Response::read((at, root), response?)
    }

    /// A validator that denies the client counts as unreachable, so that no member can stop the clients of another.
    pub(crate) fn keyless_error(&self, answer: &Response) -> ConnectionError {
        let url = answer.url.clone();
        let lack = lack_of_keys(slice::from_ref(&url));
        ConnectionError { url, cause: format!("status {}; {lack}", answer.status).into() }
    }

    /// The URL of a read with its query, which asks for old data if this client accepts that.
    pub(crate) fn url_of(&self, root: &str, path: &str) -> String {
        match (self.0.limits.accepts_old_data, path.contains('?')) {
            (false, _) => format!("{root}{path}"),
            (true, false) => format!("{root}{path}?stale=true"),
            (true, true) => format!("{root}{path}&stale=true"),
        }
    }

    pub(crate) fn connection_error(
        &self,
        at: usize,
        cause: impl std::error::Error + Send + Sync + 'static,
    ) -> ConnectionError {
        ConnectionError { url: self.urls()[at].clone(), cause: Box::new(cause) }
    }
}

pub(crate) fn authorized<B>(
    request: RequestBuilder<B>,
    root: &str,
    authorization: Option<&str>,
) -> RequestBuilder<B> {
    let request =
        if api_keys::is_local(root) { request.config().proxy(None).build() } else { request };
    match authorization {
        Some(value) => request.header(header::AUTHORIZATION, value),
        None => request,
    }
}

/// The path with the `min_height` `lower`, if it has `seen`, and that is higher.
fn with_lower_height(path: &str, seen: Height, lower: Height) -> Option<String> {
    let (route, query) = path.split_once('?').filter(|_| lower < seen)?;
    let mut pairs = Vec::from_iter(query.split('&').map(str::to_owned));
    let wanted = format!("min_height={seen}");
    *pairs.iter_mut().find(|pair| **pair == wanted)? = format!("min_height={lower}");
    Some(format!("{route}?{}", pairs.join("&")))
}

/// Whether a request can have reached the server before this error.
fn may_have_arrived(error: &ureq::Error) -> bool {
    match error {
        ureq::Error::Io(error) => error.kind() != io::ErrorKind::ConnectionRefused,
        ureq::Error::HostNotFound
        | ureq::Error::ConnectionFailed
        | ureq::Error::Timeout(Timeout::Resolve | Timeout::Connect) => false,
        _ => true,
    }
}

/// A query string with its question mark, and with percent-encoded values.
pub fn query<'a>(pairs: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let pairs: Vec<String> =
        pairs.into_iter().map(|(name, value)| format!("{name}={}", percent(&value))).collect();
    if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) }
}

/// Percent-encodes a value for a query string.
fn percent(value: &str) -> String {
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

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    #[test]
    fn a_server_error_becomes_one_sentence() {
        #[rustfmt::skip]
        let table = [
            (r#"{"message":"Not found","status":400}"#,      "400: Not found"),
            (r#"{"message":{"asset_id":"Invalid hash"}}"#,   "400: asset_id: Invalid hash"),
            (r#"{"detail":"no quorum","code":"NO_QUORUM"}"#, "400 NO_QUORUM: no quorum"),
            ("null",                                         "400: without saying why"),
        ];
        for (body, expected) in table {
            let stub = Stub::start(vec![(400, body)]);
            let error = client_of(&[&stub]).get("/x").unwrap_err();
            assert_eq!(error.to_string(), format!("{} answered {expected}", stub.url));
            assert!(!error.is_transient());
        }
    }

    #[test]
    fn a_request_goes_on_to_the_validator_that_answers_and_later_ones_begin_there() {
        let silent = Stub::silent();
        let busy = Stub::start(vec![(429, "")]);
        let serving = Stub::start(vec![(200, "1"), (200, "2")]);
        let client = client_of(&[&silent, &busy, &serving]);
        assert_eq!(client.clone().get("/x").unwrap().body, b"1");
        assert_eq!((client.url(), client.fail_over(0)), (&*serving.url, 1));
        assert_eq!(client.url(), serving.url, "a late report of the same failure changes nothing");
        assert_eq!(client.get("/x").unwrap().body, b"2");
    }

    #[test]
    fn retries_end_and_each_has_a_fresh_token() {
        let stub = Stub::start(vec![(429, r#"{"status":429,"code":"RATE_LIMITED"}"#); 3]);
        let number = AtomicU32::new(0);
        let source = move || number.fetch_add(1, Ordering::Relaxed).to_string();
        let client = Client::builder([&stub.url]).retries(1).token_source(source).build().unwrap();
        let error = client.get("/x").unwrap_err();
        assert_eq!((error.is_transient(), error.code()), (true, Some(&ErrorCode::RateLimited)));
        assert_eq!(stub.asked(), [1, 2].map(|it| format!("GET /x [authorization: bearer {it}]")));
    }

    #[test]
    fn a_pending_transaction_is_not_sent_again_and_again() {
        let body = r#"{"detail":"no decision","outcome":"unknown","status":503}"#;
        let answer = format!(
            "HTTP/1.1 503 No\r\nretry-after: 0\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
            body.len()
        );
        let stub = Stub::raw(vec![answer.clone(), answer]);
        let answer = client_of(&[&stub]).post("/x", BodyKind::Json, b"{}").unwrap();
        assert_eq!((answer.status, stub.asked().len()), (503, 1));
    }

    #[test]
    fn only_reads_ask_for_old_data() {
        let answer = "HTTP/1.1 200 OK\r\ncairn-height: 1\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}";
        let stub = Stub::raw(vec![answer.to_owned(); 3]);
        let client = Client::builder([&stub.url]).stale(true).build().unwrap();
        client.get("/api/v2/transactions").unwrap();
        for path in ["/api/v2/lookup", crate::Wait::Committed.path()] {
            client.post(path, BodyKind::Json, b"{}").unwrap();
        }
        let asks_for_old = Vec::from_iter(stub.asked().iter().map(|it| it.contains("stale=true")));
        assert_eq!(asks_for_old, [true, true, false]);
    }

    #[test]
    fn a_list_of_keyed_transfers_waits_once_for_a_ledger_that_is_down() {
        let stub = Stub::start(vec![(503, r#"{"status":503}"#); 3]);
        let client = Client::builder([&stub.url]).retries(0).build().unwrap();
        let key = crate::SigningKey::from_seed([3; 32]);
        let transfer = crate::Transfer::of(crate::TransactionId([1; 32])).to(key.public(), 1);
        let transfers = ["a", "b", "c"].map(|text| transfer.clone().idempotency_key(text));
        let found = client.shards_that_paid(&transfers, &[&key]);
        assert!(found.iter().all(|it| it.as_ref().is_err_and(crate::Error::is_transient)));
        assert_eq!(stub.asked().len(), 1);
    }

    #[test]
    fn query_values_are_percent_encoded() {
        assert_eq!(query([]), "");
        let pairs = [("filter", "a.b = \"ü\" & 1+1".to_owned()), ("limit", "5".to_owned())];
        assert_eq!(query(pairs), "?filter=a.b%20%3D%20%22%C3%BC%22%20%26%201%2B1&limit=5");
    }

    #[test]
    fn a_read_passes_over_each_validator_that_cannot_serve_it_once() {
        let busy = || Stub::start(vec![(503, r#"{"status":503}"#); 2]);
        let serving = Stub::start(vec![(200, "1")]);
        assert_eq!(client_of(&[&busy(), &busy(), &serving]).get("/x").unwrap().body, b"1");
        let stubs = [busy(), busy()];
        assert!(client_of(&stubs.each_ref()).get("/x").unwrap_err().is_transient());
        assert_eq!(stubs.map(|it| it.asked().len()), [1, 1]);
    }
}
