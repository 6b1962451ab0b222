//! `cairn erasure`: lists erasures, and verifies which validators confirm one.

use std::{thread::sleep, time::Duration};

use cairn_base::{
    clock::Stopwatch,
    exit::Failure,
    terminal::{harmless, table},
};
use cairn_client::{
    Error, ErrorCode, Height, TransactionId,
    api::erasures::{ErasureEntry, ErasureStatus},
};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    certified::ReadSource,
    console::{
        number,
        pasted::pasted,
        print::{self, Printed, Row, Rows},
    },
    context::{
        Context,
        client::{Client, failure},
        dates, deadline,
        ledgers::Ledgers,
        names,
        profile::Connection,
    },
};

const ASK_EVERY: Duration = Duration::from_millis(400);

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Verify which validators have carried out an erasure and all earlier ones; exits with 0 if all have
    #[command(after_help = "\
Each validator signs its answer now, and this command verifies the signatures. With --certified it also proves
who the validators are. Observers, sinks and backups erase by themselves, and are not asked.

Examples:
  cairn erasure status --wait
  cairn erasure status ID --certified --trust genesis.json")]
    Status {
        /// The id of an erasure, or of a transaction that it has erased [default: the newest erasure]
        #[arg(value_parser = pasted::<TransactionId>)]
        id: Option<TransactionId>,
        #[command(flatten)]
        waiting: Waiting,
        #[command(flatten)]
        source: ReadSource,
    },
    /// List the erasures, the oldest first
    #[command(after_help = "Example:\n  cairn erasure list")]
    List {
        /// Only those in this block and later ones
        #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX), default_value = "0")]
        from: u64,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Args)]
pub(super) struct Waiting {
    /// Wait until every validator has confirmed
    #[arg(long)]
    wait: bool,
    /// How long --wait waits
    #[arg(long, value_name = "DURATION", value_parser = deadline::duration, default_value = "300s", requires = "wait")]
    timeout: u64,
}

impl Waiting {
    pub(super) fn is_asked(&self) -> bool {
        self.wait
    }

    fn goes_on(&self, since: &Stopwatch) -> bool {
        self.wait && since.elapsed() < Duration::from_millis(self.timeout)
    }
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Status { id, waiting, source } => {
            let client = source.client(context, Client::new)?;
            let status = awaited(&client, *id, waiting, &Stopwatch::start())?;
            print::out(&printed(&status).text(context.output))?;
            require_all(&status)?;
        }
        Command::List { from, connection } => {
            let rows =
                Rows::new(context.output, &["ERASURE", "BLOCK", "TIME", "TRANSACTIONS", "BY"]);
            Ledgers::reading(connection, context)?.print_each(None, rows, |part, rows| {
                for page in part.client.library().erasures(Height(*from)) {
                    if !rows.print(page.map_err(failure)?.items.iter().map(row).collect())? {
                        break;
                    }
                }
                Ok(())
            })?;
        }
    }
    Ok(Printed::nothing())
}

/// The status when all validators have confirmed, or when the time is over.
pub(super) fn awaited(
    client: &Client,
    mut id: Option<TransactionId>,
    waiting: &Waiting,
    since: &Stopwatch,
) -> Result<ErasureStatus, Failure> {
    loop {
        let goes_on = waiting.goes_on(since);
        match (status_of(client.library(), id), id) {
            (Ok(Some(status)), _) if status.complete || !goes_on => return Ok(status),
            (Ok(Some(status)), _) => id = Some(status.erasure.id),
            (Ok(None), None) => return Err(Failure::general("this chain has no erasure")),
            (Ok(None), Some(id)) => {
                return Err(Failure::general(format!(
                    "{id} is neither an erasure nor an erased transaction"
                )));
            }
            (Err(error), _) if goes_on && error.is_transient() => {}
            (Err(error), None) if error.code() == Some(&ErrorCode::NotCurrent) => {
                return Err(failure(error)
                    .advise("without a quorum, name an erasure from `cairn erasure list`"));
            }
            (Err(error), _) => return Err(failure(error)),
        }
        sleep(ASK_EVERY);
    }
}

pub(super) fn require_all(status: &ErasureStatus) -> Result<(), Failure> {
    let missing = status
        .validators
        .iter()
        .filter_map(|it| Some(format!("{} ({})", it.name, it.reason.as_ref()?)));
    let why = || {
        Failure::general(format!(
            "not confirmed by {}",
            harmless(&Vec::from_iter(missing).join(", "))
        ))
    };
    status.complete.then_some(()).ok_or_else(why)
}

fn status_of(
    client: &cairn_client::Client,
    id: Option<TransactionId>,
) -> Result<Option<ErasureStatus>, Error> {
    let erasure = match id {
        None => client.newest_erasure()?.map(|it| it.id),
        Some(id) => match client.erasure_status(&id)? {
            None => client.report(&id)?.and_then(|it| it.erased).map(|it| it.erasure),
            found => return Ok(found),
        },
    };
    erasure.map_or(Ok(None), |id| client.erasure_status(&id))
}

/// On whose word data was erased. The signers do not matter where anybody may sign.
pub(crate) fn authority(ground: &str, signers: &str) -> String {
    match ground {
        "retention" => "the class's period of retention".to_owned(),
        "election" => "an election of the members".to_owned(),
        _ => format!("the {ground} {signers}"),
    }
}

fn row(it: &ErasureEntry) -> Row {
    let (time, by) =
        (dates::utc(it.time_ms), authority(&it.ground, &names::all_shown(&it.signers)));
    Row::line(
        vec![it.id.to_string(), it.height.to_string(), time, it.targets.len().to_string(), by],
        &json!(it),
    )
}

fn printed(status: &ErasureStatus) -> Printed {
    let ErasureEntry { id, height, time_ms, ground, signers, targets, .. } = &status.erasure;
    let fields = [
        ("erasure", id.to_string()),
        ("committed", format!("{}, in block {height}", dates::utc(*time_ms))),
        ("by", authority(ground, &names::all_shown(signers))),
        ("transactions", targets.len().to_string()),
    ];
    let mut rows = vec![vec!["VALIDATOR".to_owned(), "CONFIRMED".to_owned()]];
    for it in &status.validators {
        let answer = match &it.confirmation {
            Some(signed) => format!("yes, by signature, up to block {}", signed.height),
            None => format!("no: {}", it.reason.as_deref().unwrap_or_default()),
        };
        rows.push(vec![it.name.clone(), answer]);
    }
    let head = Printed::fields(&fields, json!(status));
    Printed { table: format!("{}\n{}", head.table, table(&rows)), ..head }
}
