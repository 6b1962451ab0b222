//! `cairn watch`: prints decided transactions and blocks. After a lost connection it continues with
//! the next event, at another validator if needed.

mod events;

use std::{
    io::{BufReader, Read},
    thread,
    time::Duration,
};

use cairn_ledger::ids::{PublicKey, TransactionId};
use clap::{Args, ValueEnum};

use self::events::{Event, Events};
use super::{
    Context, Output,
    client::{Client, StreamError, query, text},
    json::Json,
    names,
    pasted::pasted,
    print::{self, Printed, Row, Rows, cell},
    profile::Connection,
};
use cairn_base::exit::Failure;

/// Backoff after a lost connection: the first delay and the longest.
const FIRST_WAIT: Duration = Duration::from_millis(250);
const LONGEST_WAIT: Duration = Duration::from_secs(10);

/// Follow what the federation decides, one event a line, until Ctrl-C
#[derive(Debug, Args)]
#[command(after_help = "\
The id of an event is its position in the chain: HEIGHT:INDEX for a transaction, HEIGHT for a block. If the
connection fails, the command reconnects, to another validator if several URLs are given, and continues
after the last event that was printed, so that no event is missed.

Ctrl-C ends the command with exit code 130.

Examples:
  cairn watch                                     starts with the next event
  cairn watch --from 1 --events transaction       all transactions, then new ones
  cairn watch --asset ID --output json | jq .id
  cairn watch --from 1042:7                       starts after that event")]
pub(super) struct Arguments {
    /// Start at this height, or after this event [default: with the next event]
    #[arg(long, value_name = "HEIGHT[:INDEX]")]
    from: Option<String>,
    /// Only transactions of this asset; repeat it for several
    #[arg(long, value_name = "ID", value_parser = pasted::<TransactionId>)]
    asset: Vec<TransactionId>,
    /// Only transactions with this operation, as in CREATE
    #[arg(long, value_name = "OPERATION")]
    operation: Vec<String>,
    /// Only transactions that spend or create an output of this key
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    public_key: Vec<PublicKey>,
    /// Only these events
    #[arg(long, value_enum)]
    events: Option<EventKind>,
    /// Refused transactions too
    #[arg(long)]
    refused: bool,
    #[command(flatten)]
    connection: Connection,
}

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum EventKind {
    /// A transaction was decided.
    Transaction,
    /// A block was decided.
    Block,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let client = Client::new(&arguments.connection, context)?;
    let mut follower = EventFollower {
        client: &client,
        filter: filter(arguments),
        from: arguments.from.clone(),
        last: None,
        reached: false,
    };
    let mut rows =
        Rows::new(context.output, &["event", "operation", "transaction", "asset", "status"]);
    follower.follow(|event| match context.output {
        // Printed as received.
        Output::Json => print::out(&format!("{}\n", event.data)),
        Output::Table => rows.print(vec![Row::table(lines(event))]),
    })?;
    Ok(Printed::nothing())
}

fn filter(arguments: &Arguments) -> Vec<(&'static str, String)> {
    let Arguments { from: _, asset, operation, public_key, events, refused, connection: _ } =
        arguments;
    let mut pairs = Vec::new();
    pairs.extend(asset.iter().map(|id| ("asset_id", id.to_string())));
    pairs.extend(operation.iter().map(|word| ("operation", word.to_ascii_uppercase())));
    pairs.extend(public_key.iter().map(|key| ("public_key", key.to_string())));
    pairs.extend(events.map(|kind| {
        let word = match kind {
            EventKind::Transaction => "transaction",
            EventKind::Block => "block",
        };
        ("events", word.to_owned())
    }));
    pairs.extend(refused.then(|| ("refused", "true".to_owned())));
    pairs
}

fn lines(event: &Event) -> Vec<Vec<String>> {
    let data = Json::parse(event.data.as_bytes()).unwrap_or_default();
    let id = event.id.clone().unwrap_or_else(|| "-".to_owned());
    let cells = if event.name == "block" {
        let count = &data["transactions"];
        let what = match count.as_u64() {
            Some(1) => "1 transaction".to_owned(),
            _ => format!("{count} transactions"),
        };
        vec![id, "block".to_owned(), text(&data["id"]), "-".to_owned(), what]
    } else {
        let status = match data["reason"]["message"].as_str() {
            Some(why) => format!("{}: {why}", text(&data["status"])),
            None => text(&data["status"]),
        };
        let of = |name: &str| cell(&data[name]);
        vec![id, of("operation"), of("id"), of("asset_id"), status]
    };
    vec![cells]
}

/// Why reading a stream ended.
enum StreamEnd {
    /// The reader of stdout has closed it.
    Unread,
    /// The connection failed, or the validator closed it.
    Lost(String),
}

/// Follows the event stream over several connections.
struct EventFollower<'a> {
    client: &'a Client,
    filter: Vec<(&'static str, String)>,
    from: Option<String>,
    /// Id of the last event that was handled.
    last: Option<String>,
    /// Whether any validator has responded yet.
    reached: bool,
}

impl EventFollower<'_> {
    /// Passes every event to a function, until stdout is closed or a retry cannot help.
    fn follow(
        &mut self,
        mut take: impl FnMut(&Event) -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let mut wait = FIRST_WAIT;
        let mut failed = Vec::new();
        loop {
            let before = self.last.clone();
            let why = match self.connect() {
                Err(StreamError::Permanent(failure)) => return Err(failure),
                Err(StreamError::Transient(why)) => why,
                Ok(stream) => match self.read(stream, &mut take)? {
                    StreamEnd::Unread => return Ok(()),
                    StreamEnd::Lost(why) => why,
                },
            };
            failed.push(why.clone());
            // If no URL has ever responded, they are more likely wrong than temporarily down.
            if !self.reached && failed.len() == self.client.urls().len() {
                return Err(Failure::general(format!("no stream: {}", failed.join("; "))));
            }
            self.client.use_next_url();
            if self.last != before {
                wait = FIRST_WAIT;
                failed.clear();
            }
            if self.reached {
                let behind = self.last.as_deref().unwrap_or("nothing yet");
                note!(
                    "{}; going on behind {behind} at {}",
                    print::harmless(&why),
                    self.client.url()
                );
                thread::sleep(wait);
                wait = (wait * 2).min(LONGEST_WAIT);
            }
        }
    }

    fn connect(&self) -> Result<impl Read + use<>, StreamError> {
        let mut pairs = self.filter.clone();
        if self.last.is_none() {
            pairs.extend(self.from.clone().map(|from| ("from", from)));
        }
        let path = format!("/api/v2/stream{}", query(pairs));
        self.client.stream(&path, self.last.as_deref())
    }

    fn read(
        &mut self,
        stream: impl Read,
        take: &mut impl FnMut(&Event) -> Result<bool, Failure>,
    ) -> Result<StreamEnd, Failure> {
        self.reached = true;
        let url = self.client.url().to_owned();
        let mut events = Events::new(BufReader::new(stream));
        loop {
            match events.next() {
                Err(error) => return Ok(StreamEnd::Lost(format!("{url}: {error}"))),
                Ok(None) => return Ok(StreamEnd::Lost(format!("{url} ended the stream"))),
                Ok(Some(event)) => {
                    if !event.data.is_empty() && !take(&event)? {
                        return Ok(StreamEnd::Unread);
                    }
                    // Only handled events are skipped after a reconnect.
                    if event.id.is_some() {
                        self.last = event.id;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::stub::{Stub, client_of},
        *,
    };

    fn follower<'a>(client: &'a Client, from: &str) -> EventFollower<'a> {
        let from = Some(from.to_owned());
        EventFollower {
            client,
            filter: vec![("events", "block".to_owned())],
            from,
            last: None,
            reached: false,
        }
    }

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
        let client = client_of(&[&first.url, &second.url]);
        let mut seen = Vec::new();
        let followed = follower(&client, "5").follow(|event| {
            seen.push(event.data.clone());
            Ok(seen.len() < 3)
        });
        followed.unwrap();
        assert_eq!(seen, ["five", "six", "seven"], "half an event is none");
        assert_eq!(first.asked(), ["GET /api/v2/stream?events=block&from=5"]);
        assert_eq!(second.asked(), ["GET /api/v2/stream?events=block [last-event-id: 5]"]);
    }

    #[test]
    fn a_permanent_error_ends_the_command() {
        let refusing = Stub::start(vec![(400, r#"{"detail":"from: a height is wanted"}"#)]);
        let client = refusing.client();
        let failure = follower(&client, "x").follow(|_| Ok(true)).unwrap_err();
        assert!(failure.message.contains("400: from: a height is wanted"), "{failure}");
        let nobody = client_of(&["http://127.0.0.1:9", "http://127.0.0.1:9"]);
        let failure = follower(&nobody, "1").follow(|_| Ok(true)).unwrap_err();
        assert!(failure.message.contains("no stream"), "{failure}");
    }

    #[test]
    fn each_event_takes_one_line() {
        let event = |name: &str, data: &str| Event {
            id: Some("3:1".to_owned()),
            name: name.to_owned(),
            data: data.to_owned(),
        };
        let row = lines(&event(
            "transaction",
            r#"{"operation":"CREATE","id":"a","asset_id":"a","status":"committed"}"#,
        ));
        assert_eq!(row, [["3:1", "CREATE", "a", "a", "committed"]]);
        for (count, text) in [(1, "1 transaction"), (2, "2 transactions")] {
            let row = lines(&event("block", &format!(r#"{{"id":"b","transactions":{count}}}"#)));
            assert_eq!(row, [["3:1", "block", "b", "-", text]]);
        }
    }
}
