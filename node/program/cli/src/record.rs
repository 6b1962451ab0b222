//! `cairn record`: reads, updates and deletes records. `cairn asset create` makes them.

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{Error, Query, TermsError, TransactionId, Update, api::registers::Standing};
use cairn_ledger::protocol::Protocol;
use cairn_tables::json::Json;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    asset::{Caveats, cells, json_text, sent_as, stops},
    class,
    console::print::{Printed, Row, Rows, cell, clip},
    context::{
        Context,
        client::{Client, failure, repeatable_failure, text},
        dates::{self, Moment},
        ledgers::Ledgers,
        names::{self, AssetName},
        pages,
        profile::Connection,
        seals::SealFlags,
    },
    query,
    signing::{self, Cosigning},
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Show the present data of a record, or an earlier revision
    Get {
        /// The record: its id, or a name such as vehicle/WVW1
        record: AssetName,
        /// The number of a revision [default: the last one]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        revision: Option<u32>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Replace the whole data of a record, unless it has changed since you read it
    Update {
        /// The whole new data: a JSON object, or @FILE
        #[arg(long, value_name = "JSON")]
        data: String,
        /// A sealed field that the new data leaves out on purpose, such as data.price; repeat it for several
        #[arg(long, value_name = "FIELD")]
        remove: Vec<String>,
        #[command(flatten)]
        change: Change,
    },
    /// Delete a record; its history stays, and its unique values are free again
    Delete(Change),
    /// As the owner of records, accept the present editors, authority, rules on erasure and longer retention of their
    /// class
    Accept(Accept),
    /// Show the revisions of a record, oldest first
    History {
        /// The record: its id, or a name such as vehicle/WVW1
        record: AssetName,
        /// Only revisions of this day or later
        #[arg(long, value_name = "DATE", value_parser = dates::moment)]
        since: Option<Moment>,
        /// Only revisions until the end of this day, or until this time
        #[arg(long, value_name = "DATE", value_parser = dates::moment)]
        until: Option<Moment>,
        #[command(flatten)]
        connection: Connection,
    },
    /// Find records by their present data
    List(query::Selection),
}

/// The flags of any next revision.
#[derive(Debug, Args)]
pub(super) struct Change {
    /// The record: its id, or a name such as vehicle/WVW1
    record: AssetName,
    /// The number of the revision that you have read, and that the new revision replaces
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    revision: u32,
    /// Metadata of this revision: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    /// Check the revision against the schemas of the class version that the record has now, and not against those of
    /// the latest version
    #[arg(long)]
    keep_version: bool,
    #[command(flatten)]
    sealed: SealFlags,
    #[command(flatten)]
    signing: Cosigning,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
pub(super) struct Accept {
    /// The records: ids, or names such as vehicle/WVW1
    #[arg(value_name = "RECORD", required = true)]
    records: Vec<AssetName>,
    #[command(flatten)]
    signing: Cosigning,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Get { record, revision, connection } => {
            let (client, id) = at_home(&Ledgers::reading(connection, context)?, record)?;
            get(&client, &id, *revision)
        }
        Command::Update { data, remove, change } => {
            write(change, Some(json_text("--data", data)?), remove, context)
        }
        Command::Delete(change) => write(change, None, &[], context),
        Command::Accept(arguments) => accept(arguments, context),
        Command::History { record, since, until, connection } => {
            let (client, id) = at_home(&Ledgers::reading(connection, context)?, record)?;
            history(&client, &id, (*since, *until), context)
        }
        Command::List(selection) => list(selection, context),
    }
}

/// A record never leaves the shard that has created it.
fn at_home(ledgers: &Ledgers, record: &AssetName) -> Result<(Client, TransactionId), Failure> {
    let id = ledgers.find(record).map_err(|error| match &error {
        Error::Terms(cause) if matches!(**cause, TermsError::UnknownName(_)) => failure(error)
            .advise("a deleted record, and one with another value now, is found by its id"),
        _ => crate::context::names::unresolved(error),
    })?;
    Ok((ledgers.home(record)?, id))
}

/// The same for a write, whose name must never have meant another record.
fn to_change(ledgers: &Ledgers, record: &AssetName) -> Result<(Client, TransactionId), Failure> {
    let (client, id) = at_home(ledgers, record)?;
    if client.library().resolve_for_change(&record.0).map_err(failure)? != id {
        return Err(Failure::general(format!("{record} has just got another record: give the id")));
    }
    Ok((client, id))
}

fn get(client: &Client, id: &TransactionId, revision: Option<u32>) -> Result<Printed, Failure> {
    let last = client.library().record(id).map_err(failure)?;
    let record = match revision {
        Some(number) if number < last.revision => {
            client.library().record_revision(id, number).map_err(failure)?
        }
        Some(number) if number > last.revision => {
            return Err(Failure::general(format!(
                "the last revision of {id} is {}",
                last.revision
            )));
        }
        _ => last,
    };
    let record = serde_json::to_vec(&record).map_err(Failure::general)?;
    let record = Json::parse(&record).map_err(Failure::general)?;
    let mut fields = Caveats::read(client, id)?.stops();
    fields.extend([
        ("record", id.to_string()),
        ("class", cells::class(&record)),
        ("revision", cell(&record["revision"])),
        ("data", data(&record)),
        ("signed by", cells::keys(&record["signers"])),
        ("time", cells::time(&record["decided"]["time_ms"])),
        ("transaction", text(&record["revision_id"])),
    ]);
    fields.extend(cells::erasure(&record).map(|it| ("erased", it)));
    Ok(Printed::fields(&fields, record))
}

/// Without `data` it deletes the record.
fn write(
    change: &Change,
    data: Option<String>,
    removed: &[String],
    context: &Context,
) -> Result<Printed, Failure> {
    let Change { record, revision, metadata, keep_version, sealed, signing, connection } = change;
    let ledgers = Ledgers::open(connection, context)?;
    let keys = signing.own_keys(context)?;
    let (client, id) = to_change(&ledgers, record)?;
    let is_deletion = data.is_none();
    let given = data.as_ref().and_then(|it| Json::parse(it.as_bytes()).ok()).unwrap_or_default();
    if given["id"] == id.to_string().as_str() && !given["revision_id"].is_null() {
        return Err(Failure::general(
            "--data is a whole result of `cairn record get`: pass only its member `data`, as `jq .data` prints it",
        ));
    }
    if cells::has_placeholder(&given) {
        return Err(Failure::general(
            "--data has the text \"(sealed for …)\" in place of a value: give the value itself, which `cairn open` shows",
        ));
    }
    let update = data
        .map_or_else(|| Update::deletion(id, *revision), |data| Update::new(id, *revision, data));
    let update = update.metadata(json_text("--metadata", metadata)?).seals(sealed.seals()?);
    let update = removed.iter().fold(update, Update::remove);
    let update = if *keep_version { update.keep_version() } else { update };
    if signing.is_printed() {
        let prepared = client.library().prepare_update(&update, &signing.all_keys(&keys));
        return signing::printed(prepared.map_err(failure)?, &keys);
    }
    let sent = client
        .library()
        .update_record(&update, &Vec::from_iter(&keys))
        .map_err(repeatable_failure)?;
    let mut subject = vec![("record_id", json!(id)), ("revision", json!(revision + 1))];
    subject.extend(is_deletion.then_some(("deleted", json!(true))));
    Ok(sent_as(&sent, &subject))
}

fn accept(
    Accept { records, signing, connection }: &Accept,
    context: &Context,
) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(connection, context)?;
    let keys = signing.own_keys(context)?;
    if signing.is_printed() {
        let [record] = &records[..] else {
            return Err(Failure::new(ExitCode::Usage, "a printed transaction is for one record"));
        };
        let (client, id) = to_change(&ledgers, record)?;
        let prepared = client.library().prepare_acceptance(&id, &signing.all_keys(&keys));
        let nothing =
            || Failure::general("it has the current version, so there is nothing to sign");
        return signing::printed(prepared.map_err(failure)?.ok_or_else(nothing)?, &keys);
    }
    let mut rows = Rows::new(context.output, &["record", "outcome", "version", "powers over it"]);
    for record in records {
        let (Client(client), id) = to_change(&ledgers, record)?;
        let sent = client.accept_rules(&id, &Vec::from_iter(&keys)).map_err(repeatable_failure)?;
        let standing = client.standing(&id).map_err(failure)?;
        let outcome = if sent.is_some() { "committed" } else { "unchanged" };
        let version = standing.version_of_powers();
        let cells = vec![
            id.to_string(),
            outcome.to_owned(),
            version.to_string(),
            powers(&client, &standing)?,
        ];
        let json = json!({
            "record_id": id, "outcome": outcome, "version": version,
            "transaction_id": sent.map(|it| it.id), "standing": standing,
        });
        // A reader that has gone must not leave the other records out.
        let _ = rows.print(vec![Row::line(cells, &json)])?;
    }
    Ok(Printed::nothing())
}

/// Who can act on a record beside its owner.
fn powers(client: &cairn_client::Client, standing: &Standing) -> Result<String, Failure> {
    let mut all = Vec::new();
    all.extend(standing.editors.as_ref().map(|it| format!("editors: {}", names::all_short(it))));
    all.extend(
        standing
            .authority
            .as_ref()
            .map(|it| format!("{} may {}", names::all_short(&it.keys), class::powers(&it.may))),
    );
    if let Some(class) = &standing.class {
        let found =
            client.class_version(&class.name, standing.version_of_powers()).map_err(failure)?;
        let by = found.and_then(|it| it.parse().ok()).map(|it| it.erasure.by).unwrap_or_default();
        all.extend(by.iter().map(|who| format!("erasable by {who}")));
    }
    Ok(if all.is_empty() { "-".to_owned() } else { all.join("; ") })
}

fn history(
    client: &Client,
    id: &TransactionId,
    (since, until): (Option<Moment>, Option<Moment>),
    context: &Context,
) -> Result<Printed, Failure> {
    // Its error says what else has this id.
    client.library().record(id).map_err(failure)?;
    Caveats::note_stops(client, id);
    since.inspect(|time| time.note_zone("--since"));
    until.inspect(|time| time.note_zone("--until"));
    let query = since.into_iter().fold(Query::new(), |all, it| all.since_ms(it.start_ms()));
    let query = until.into_iter().fold(query, |all, it| all.until_ms(it.end_ms() - 1));
    pages::print_all(
        client.library().pages(&format!("/api/v2/records/{id}/revisions"), query),
        &mut Rows::new(context.output, &["revision", "time", "transaction", "signed by", "data"]),
        |it| {
            let time = cells::time(&it["decided"]["time_ms"]);
            vec![
                cell(&it["revision"]),
                time,
                text(&it["revision_id"]),
                cells::keys(&it["signers"]),
                data(it),
            ]
        },
    )
    .map(|()| Printed::nothing())
}

fn list(selection: &query::Selection, context: &Context) -> Result<Printed, Failure> {
    let client = Ledgers::open(selection.connection(), context)?.first()?;
    client.library().require(Protocol::V4).map_err(failure)?;
    let rows = Rows::new(context.output, &["record", "class", "revision", "time", "data"]);
    let has_rows = selection.print("/api/v2/records", context, rows, |it| {
        let time = cells::time(&it["decided"]["time_ms"]);
        let words = (!it["frozen_by"].is_null()).then_some("frozen");
        let data = stops::marked(words.as_slice(), clip(&data(it)));
        vec![vec![text(&it["id"]), cells::class(it), cell(&it["revision"]), time, data]]
    })?;
    if !has_rows {
        note!("{}", why_empty(&client, selection.class())?);
    }
    Ok(Printed::nothing())
}

fn why_empty(client: &Client, class: Option<&str>) -> Result<String, Failure> {
    let Some(name) = class else { return Ok("no records were found".to_owned()) };
    let rules =
        client.library().class(name).map_err(failure)?.and_then(|it| it.register_rules().ok());
    Ok(match rules {
        Some(rules) if !rules.records => format!(
            "the class {name} has no records, because it was declared without --records: cairn query assets --class {name} lists its assets"
        ),
        _ => format!("no records of the class {name} were found"),
    })
}

/// The data of a revision, with the names of the readers in place of each sealed field.
fn data(revision: &Json) -> String {
    if revision["withdrawn"] == true {
        "(withdrawn by the authority)".to_owned()
    } else if revision["deleted"] == true {
        "(deleted)".to_owned()
    } else {
        cells::whole(&cells::data(revision))
    }
}
