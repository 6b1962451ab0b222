//! `cairn erasure`: lists erasures, and shows who has carried one out.

mod assets;
mod backups;
mod copies;
mod ledger;
mod nodes;
mod sinks;
mod status;

use std::{thread::sleep, time::Duration};

use cairn_base::{clock::Stopwatch, exit::Failure, terminal::harmless};
use cairn_client::{
    Error, ErrorCode, Height, TransactionId,
    api::erasures::{ErasureEntry, ErasureStatus},
};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    console::{
        number,
        print::{Printed, Row, Rows},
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
    /// Show which validators, observers, sinks and backups have carried out an erasure and all earlier ones
    Status(Box<status::Arguments>),
    /// List the erasures, the oldest first
    List {
        /// Only erasures at this height or later
        #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX), default_value = "0")]
        from: u64,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Debug, Args)]
pub(super) struct Waiting {
    /// Wait until every validator and admitted observer, and every other copy that the command checks, has confirmed the erasure
    #[arg(long = "wait-confirmed")]
    wait: bool,
    /// How long --wait-confirmed waits
    #[arg(long, value_name = "DURATION", value_parser = deadline::duration, default_value = "300s", requires = "wait")]
    timeout: u64,
    /// Succeed even if an admitted observer may still have the data
    #[arg(long)]
    validators_only: bool,
}

impl Waiting {
    pub(super) fn is_asked(&self) -> bool {
        self.wait
    }

    /// Fails if the ledger has admitted observers, which only `cairn erasure status` can ask.
    pub(super) fn require_no_observers(&self, client: &Client) -> Result<(), Failure> {
        if self.validators_only {
            return Ok(());
        }
        let admitted = client.library().observers().map_err(failure)?.observers;
        if admitted.is_empty() {
            return Ok(());
        }
        let names = harmless(&Vec::from_iter(admitted.into_iter().map(|it| it.name)).join(", "));
        Err(Failure::general(format!(
            "the erasure is committed, and all validators have confirmed it, but the observers {names} were not checked: \
             run `cairn erasure status --wait-confirmed --observer URL`, or pass --validators-only"
        )))
    }

    fn goes_on(&self, since: &Stopwatch) -> bool {
        self.wait && since.elapsed() < Duration::from_millis(self.timeout)
    }
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Status(arguments) => status::run(arguments, context)?,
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
            (Ok(None), id) => return Err(unknown(&[client], id)),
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

/// Why none of the ledgers has an erasure for an id.
fn unknown(ledgers: &[&Client], id: Option<TransactionId>) -> Failure {
    let is_marked = |id: TransactionId| {
        let mut reports = ledgers.iter().filter_map(|it| it.library().report(&id).ok().flatten());
        reports.any(|it| it.erased.is_some())
    };
    Failure::general(match id {
        Some(id) if is_marked(id) => format!(
            "transaction {id} lacks its data, and the node does not have its erasure: if a restore has taken that back, run `cairn erase --unproven`"
        ),
        Some(id) => format!("{id} is neither an erasure nor an erased transaction"),
        None => "this chain has no erasure".to_owned(),
    })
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
    let time = dates::utc(it.time_ms);
    let by = authority(&it.ground, &names::all_shown(&it.signers));
    Row::line(
        vec![it.id.to_string(), it.height.to_string(), time, it.targets.len().to_string(), by],
        &json!(it),
    )
}
