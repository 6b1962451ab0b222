//! Follows what the federation decides. After a lost connection a stream continues with the next
//! event, at another validator if needed.

mod events;

use std::{
    fmt,
    io::{self, BufReader},
    thread,
    time::Duration,
};

use cairn_base::{backoff::Backoff, clock::Stopwatch};
use ureq::{BodyReader, http::header};

use self::events::Events;
pub use self::events::RawEvent;
use crate::{
    Client, Error, Event, EventId, Fault, Height, Notice, Operation, PublicKey, Result,
    SettingsError, TransactionId, Transient,
    http::{self, Response, authorized},
};

/// Read timeout of a stream. Servers send a keep-alive comment more often than this.
const READ_TIMEOUT: Duration = Duration::from_secs(45);

/// The pauses after a lost connection.
const BACKOFF: Backoff = Backoff::from_millis(250, 10_000);

/// Selects the events of a [`Stream`]. Several values of one kind are alternatives.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Subscription {
    filter: Vec<(&'static str, String)>,
    from: Option<String>,
    after: Option<EventId>,
    reconnect_timeout: Option<Duration>,
}

impl Subscription {
    /// Every committed transaction and every block, from the next block on.
    pub fn new() -> Self {
        Self::default()
    }

    /// Begins with the block at this height. The first block has the height 1.
    pub fn from_height(self, height: Height) -> Self {
        self.parameter("from", height)
    }

    /// Begins after this event, whichever validator has sent it.
    pub fn after(self, event: EventId) -> Self {
        Self { after: Some(event), ..self }
    }

    /// Only transactions of this asset.
    pub fn asset(self, id: &TransactionId) -> Self {
        self.parameter("asset_id", id)
    }

    /// Only transactions with this operation.
    pub fn operation(self, operation: Operation) -> Self {
        self.parameter("operation", operation.name())
    }

    /// Only transactions that spend or create an output of this key.
    pub fn owner(self, key: &PublicKey) -> Self {
        self.parameter("public_key", key)
    }

    /// Only committed transactions of assets of this class.
    pub fn class(self, name: &str) -> Self {
        self.parameter("class", name)
    }

    /// Only committed transactions of assets that this key has issued.
    pub fn issuer(self, key: &PublicKey) -> Self {
        self.parameter("issuer", key)
    }

    /// Events have the class and the issuers of their asset.
    pub fn with_assets(self) -> Self {
        self.parameter("include", "asset")
    }

    /// Events have their transaction.
    pub fn with_transactions(self) -> Self {
        self.parameter("include", "transaction")
    }

    /// No events of blocks.
    pub fn only_transactions(self) -> Self {
        self.parameter("events", "transaction")
    }

    /// No events of transactions.
    pub fn only_blocks(self) -> Self {
        self.parameter("events", "block")
    }

    /// Refused transactions too.
    pub fn with_refused(self) -> Self {
        self.parameter("refused", true)
    }

    /// Makes the stream return a transient error when it has had no connection for so long. The
    /// next call continues without a gap. By default it tries for ever.
    pub fn reconnect_timeout(self, timeout: Duration) -> Self {
        Self { reconnect_timeout: Some(timeout), ..self }
    }

    /// Adds any parameter of the route. The validator checks it.
    pub fn parameter(mut self, name: &'static str, value: impl fmt::Display) -> Self {
        match name {
            "from" => self.from = Some(value.to_string()),
            _ => self.filter.push((name, value.to_string())),
        }
        self
    }

    /// The position before the first event that `from` selects.
    fn start(&self) -> Option<EventId> {
        let from: EventId = self.from.as_ref()?.parse().ok()?;
        let before = EventId::block(Height(from.height.0.saturating_sub(1)));
        Some(if from.index.is_some() { from } else { before })
    }
}

/// Sorts ids as the chain has their events: that of a block follows those of its transactions.
fn order(id: EventId) -> (Height, u64) {
    (id.height, id.index.map_or(u64::MAX, u64::from))
}

/// The events of the chain in their order, each once. The iterator blocks until the next event, and
/// ends only after an error that is not transient.
pub struct Stream {
    client: Client,
    subscription: Subscription,
    /// The position after which it continues; without one, the subscription says where it begins.
    last: Option<EventId>,
    /// The index of the URL of the last attempt to connect.
    at: usize,
    connection: Option<Events<BufReader<BodyReader<'static>>>>,
    backoff: Backoff,
    has_ended: bool,
}

impl Client {
    /// Opens a stream.
    ///
    /// # Errors
    /// If no validator opens it at the first attempt: the URLs are more likely wrong than down.
    pub fn stream(&self, subscription: Subscription) -> Result<Stream> {
        let mut stream = Stream {
            client: self.clone(),
            last: subscription.after,
            subscription,
            at: self.current(),
            connection: None,
            backoff: BACKOFF,
            has_ended: false,
        };
        let mut failed = Vec::new();
        while failed.len() < self.urls().len() {
            match stream.connect() {
                Ok(()) => return Ok(stream),
                Err(error) if error.is_transient() => failed.push(error),
                Err(error) => return Err(error),
            }
            stream.at = self.fail_over(stream.at);
        }
        Err(Transient::NoStream(failed).into())
    }
}

impl Stream {
    /// The position of the stream. A program that stores it continues with [`Subscription::after`].
    /// It is `None` before the first event was read, unless the subscription has `after`.
    pub fn last_event_id(&self) -> Option<EventId> {
        self.last
    }

    /// The next event as the validator has sent it.
    pub fn next_raw(&mut self) -> Result<RawEvent> {
        let mut outage = None;
        loop {
            let cause = match self.read() {
                Ok(None) => {
                    outage = None;
                    continue;
                }
                Ok(Some(event)) => return Ok(event),
                Err(error) if error.is_transient() => error,
                Err(error) => return Err(error),
            };
            self.connection = None;
            self.at = self.client.fail_over(self.at);
            let lasted = outage.get_or_insert_with(Stopwatch::start).elapsed();
            if self.subscription.reconnect_timeout.is_some_and(|timeout| lasted >= timeout) {
                return Err(cause);
            }
            let last = self.last.map(|id| id.to_string());
            let after = last.as_deref();
            let url = &self.client.urls()[self.at];
            self.client.notify(&Notice::Reconnecting { cause: &cause, after, url });
            thread::sleep(self.backoff.next_pause());
        }
    }

    /// Connects if needed, and reads one event. `None` for a mere position, or a repeated event.
    fn read(&mut self) -> Result<Option<RawEvent>> {
        if self.connection.is_none() {
            self.connect()?;
        }
        let event = self.connection.as_mut().map_or(Ok(None), Events::next);
        let event = event.map_err(|error| self.broken(error))?;
        let event = event.ok_or_else(|| Transient::StreamEnded(self.url().to_owned()))?;
        let Some(id) = event.id.as_ref().and_then(|id| id.parse::<EventId>().ok()) else {
            return Err(self.broken(io::Error::other("an event has no valid id")));
        };
        let passed = self.last.or_else(|| self.subscription.start());
        if passed.is_some_and(|passed| order(id) <= order(passed)) {
            return Ok(None);
        }
        self.backoff.reset();
        if event.data.is_empty() {
            // A false position would make the next validator skip events.
            if passed.is_none() || self.client.urls().len() == 1 {
                self.last = Some(id);
            }
            return Ok(None);
        }
        self.last = Some(id);
        self.client.advance_to(id.height);
        Ok(Some(event))
    }

    /// Passes over the nodes that have pruned the next block.
    fn connect(&mut self) -> Result<()> {
        for _ in 1..self.client.urls().len() {
            match self.connect_here() {
                Err(error) if error.is_pruned() => self.at = self.client.fail_over(self.at),
                result => return result,
            }
        }
        self.connect_here()
    }

    fn connect_here(&mut self) -> Result<()> {
        let Subscription { filter, from, .. } = &self.subscription;
        let from = from.clone().filter(|_| self.last.is_none()).map(|from| ("from", from));
        let query = http::query(filter.iter().cloned().chain(from));
        let url = self.client.url_of(self.url(), &format!("/api/v2/stream{query}"));
        let request = self.client.0.agent.get(url);
        let authorization = self.client.authorization(self.at)?;
        let mut request = authorized(request, self.url(), authorization.as_deref());
        self.client.note_access(self.at, false);
        if let Some(id) = &self.last {
            request = request.header("last-event-id", id.to_string());
        }
        // A client that accepts only events gets no reason for a failure.
        let request = request.header(header::ACCEPT, "text/event-stream, application/problem+json");
        let request = request.config().timeout_per_read(Some(READ_TIMEOUT)).build();
        let response = self.client.unless_frozen(self.at, || request.call());
        let response = response.map_err(|error| self.broken(error))?;
        if !response.status().is_success() {
            let answer = Response::read((self.at, self.url()), response);
            let answer = answer.map_err(|error| self.broken(error))?;
            self.client.check_root(&answer)?;
            self.client.note_access(self.at, answer.is_denied());
            if answer.is_denied() && self.client.keyless_urls().len() < self.client.urls().len() {
                return Err(Transient::StreamBroken(self.client.keyless_error(&answer)).into());
            }
            return Err(self.client.naming_keyless(answer).error());
        }
        let kind = response.headers().get(header::CONTENT_TYPE);
        if !kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream")) {
            return Err(SettingsError::NoEventStream(self.url().to_owned()).into());
        }
        self.connection = Some(Events::new(BufReader::new(response.into_body().into_reader())));
        Ok(())
    }

    fn url(&self) -> &str {
        &self.client.urls()[self.at]
    }

    fn broken(&self, cause: impl std::error::Error + Send + Sync + 'static) -> Error {
        Transient::StreamBroken(self.client.connection_error(self.at, cause)).into()
    }
}

impl Iterator for Stream {
    type Item = Result<Event>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_ended {
            return None;
        }
        let event = self.next_raw().and_then(|raw| {
            let event = serde_json::from_str(&raw.data);
            event.map_err(|error| Error::invalid(self.url(), Fault::Json(error)))
        });
        self.has_ended = event.as_ref().is_err_and(|error| !error.is_transient());
        Some(event)
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let url = &self.url();
        let last = &self.last;
        f.debug_struct("Stream").field("url", url).field("last", last).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;

    use super::*;
    use crate::client_of;

    /// A response that ends after its events.
    fn stream(events: &str) -> String {
        let chunk = format!("{:x}\r\n{events}\r\n", events.len());
        format!(
            "HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\ntransfer-encoding: chunked\r\nconnection: close\r\n\r\n{chunk}"
        )
    }

    #[test]
    fn a_lost_stream_continues_at_another_validator_after_the_last_event() {
        let first = Stub::raw(vec![stream(
            "retry: 1\nid: 4\n\nid: 5\nevent: block\ndata: five\n\nid: 6\nevent: block\ndata: si",
        )]);
        let second = Stub::raw(vec![stream(
            "id: 6\nevent: block\ndata: six\n\nid: 7\nevent: block\ndata: seven\n\n",
        )]);
        let client = client_of(&[&first, &second]);
        let blocks = Subscription::new().only_blocks().from_height(Height(5));
        let mut events = client.stream(blocks).unwrap();
        let seen = [(); 3].map(|()| events.next_raw().unwrap().data);
        assert_eq!(seen, ["five", "six", "seven"], "half an event is none");
        assert_eq!(first.asked(), ["GET /api/v2/stream?events=block&from=5"]);
        assert_eq!(second.asked(), ["GET /api/v2/stream?events=block [last-event-id: 5]"]);
        assert_eq!(client.seen_height(), Height(7), "a read after an event finds its block");
    }

    #[test]
    fn a_stream_continues_after_the_error_of_its_timeout() {
        let stub = Stub::raw(vec![stream("id: 4\n\n"), stream("id: 5\ndata: five\n\n")]);
        let impatient = Subscription::new().reconnect_timeout(Duration::ZERO);
        let mut events = client_of(&[&stub]).stream(impatient).unwrap();
        assert!(events.next().unwrap().unwrap_err().is_transient());
        assert!(matches!(events.next(), Some(Err(Error::InvalidAnswer(_)))), "it is no JSON");
        assert!(events.next().is_none());
        assert_eq!(stub.asked()[1], "GET /api/v2/stream [last-event-id: 4]");
    }

    #[test]
    fn an_interrupted_stream_has_the_cause_that_the_validator_names() {
        let stub = Stub::raw(vec![stream("id: 4\n\n: error: the backup is away\n\n")]);
        let impatient = Subscription::new().reconnect_timeout(Duration::ZERO);
        let error = client_of(&[&stub]).stream(impatient).unwrap().next_raw().unwrap_err();
        assert!(
            error.is_transient() && error.to_string().ends_with("the backup is away"),
            "{error}"
        );
    }

    #[test]
    fn a_stream_that_cannot_be_opened_is_an_error() {
        let refusing = Stub::start(vec![(400, r#"{"detail":"from: a height is wanted"}"#)]);
        let invalid = Subscription::new().parameter("from", "x");
        let error = client_of(&[&refusing]).stream(invalid).unwrap_err();
        assert!(error.to_string().contains("400: from: a height is wanted"), "{error}");
        let silent = client_of(&[&Stub::silent(), &Stub::silent()]);
        let error = silent.stream(Subscription::new()).unwrap_err();
        assert!(error.to_string().contains("no stream"), "{error}");
    }

    #[test]
    fn a_false_position_neither_skips_nor_repeats_events() {
        #[rustfmt::skip]
        let table = [
            ("id: 9\n\n",                                  "?from=3"),
            ("id: 0\n\nid: 2\ndata: old\n\n",              "?from=3"),
            ("id: 3:0\ndata: a\n\nid: 9\n\nid: 1\n\n",     " [last-event-id: 3:0]"),
        ];
        for (lie, resumed) in table {
            let honest = Stub::raw(vec![stream("id: 3:0\ndata: a\n\nid: 3\ndata: b\n\n")]);
            let client = client_of(&[&Stub::raw(vec![stream(lie)]), &honest]);
            let mut events = client.stream(Subscription::new().from_height(Height(3))).unwrap();
            assert_eq!([(); 2].map(|()| events.next_raw().unwrap().data), ["a", "b"], "{lie}");
            assert_eq!(honest.asked(), [format!("GET /api/v2/stream{resumed}")]);
        }
    }
}
