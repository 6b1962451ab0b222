//! `cairn watch`: prints decided transactions and blocks. After a lost connection it continues with
//! the next event, at another validator if needed.

use cairn_client::{PublicKey, RawEvent, Subscription, TransactionId};
use clap::{Args, ValueEnum};

use super::{
    Context, Output,
    client::{Client, failure, text},
    json::Json,
    names,
    pasted::pasted,
    print::{self, Printed, Row, Rows, cell},
    profile::Connection,
};
use cairn_base::exit::Failure;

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
    let mut stream = client.library().stream(subscription(arguments)).map_err(failure)?;
    let mut rows =
        Rows::new(context.output, &["event", "operation", "transaction", "asset", "status"]);
    loop {
        let event = stream.next_raw().map_err(failure)?;
        let has_reader = match context.output {
            // Printed as received.
            Output::Json => print::out(&format!("{}\n", event.data))?,
            Output::Table => rows.print(vec![Row::table(lines(&event))])?,
        };
        if !has_reader {
            return Ok(Printed::nothing());
        }
    }
}

/// The validator checks `--from` and `--operation`: it may know operations that this program does not.
fn subscription(arguments: &Arguments) -> Subscription {
    let Arguments { from, asset, operation, public_key, events, refused, connection: _ } =
        arguments;
    let all = asset.iter().fold(Subscription::new(), Subscription::asset);
    let all =
        operation.iter().fold(all, |all, it| all.parameter("operation", it.to_ascii_uppercase()));
    let all = public_key.iter().fold(all, Subscription::owner);
    let all = from.iter().fold(all, |all, from| all.parameter("from", from));
    let all = match events {
        Some(EventKind::Transaction) => all.only_transactions(),
        Some(EventKind::Block) => all.only_blocks(),
        None => all,
    };
    if *refused { all.with_refused() } else { all }
}

fn lines(event: &RawEvent) -> Vec<Vec<String>> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_event_takes_one_line() {
        let event = |name: &str, data: &str| RawEvent {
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
