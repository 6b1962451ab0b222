//! Both or neither, across the ledger and PostgreSQL.
//!
//! An application ties its work to a signed transaction with a deadline. It either commits the work as pending
//! together with an entry of the outbox, which the *relay* sends; or it prepares the work, and sends the
//! transaction itself. The *resolver* ends both kinds by one rule, the SQL function `verdict`: the sink's tables
//! have the body, or they have a block at or after the deadline. The sink has verified those blocks, and both
//! facts are final. So no clock and no answer of a validator decides anything, and any number of relays and
//! resolvers may run or die.
//!
//! The SQL functions in `migrations/` also hold the logic that the three libraries share.

mod check;
mod entry;
mod idle;
mod relay;
mod resolver;

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use cairn_client::http::BodyKind;
use cairn_feed::{Answer, Context, SinkError};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_postgres::{Row, types::Type};

pub use self::check::{Report, check};
use self::{relay::Relay, resolver::Resolver};
use crate::sql::{Connection, Settings, migrate, migrate_ledger, timed};

const MIGRATIONS: &[&str] = &[
    include_str!("../migrations/outbox/1-tables.sql"),
    include_str!("../migrations/outbox/2-decisions.sql"),
    include_str!("../migrations/outbox/3-wallet.sql"),
    include_str!("../migrations/outbox/4-applications.sql"),
    include_str!("../migrations/outbox/5-erasures.sql"),
    include_str!("../migrations/outbox/6-roles-and-publications.sql"),
    include_str!("../migrations/outbox/7-sealed-references.sql"),
];

/// The tables are polled, because neither PgBouncer nor a prepared transaction can pass a notification.
const POLL: Duration = Duration::from_millis(100);
const RETRY: Duration = Duration::from_secs(1);
/// After this time another validator gets the transactions.
const POST_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs relay and resolver until the context stops. With `once` it makes one pass.
///
/// # Errors
/// When the resolver's connection fails, or the tables are those of another chain.
pub async fn run(settings: &Settings, context: &Context) -> Result<(), SinkError> {
    let connection = settings.connect().await?;
    migrate_ledger(&connection, &settings.schema).await?;
    migrate(&connection, &settings.schema, "outbox", MIGRATIONS).await?;
    let mut resolver = Resolver::register(connection, settings, context).await?;
    let mut relay = Relay::new(settings, context);
    if context.once {
        let pass = resolver.pass().await?;
        while relay.step().await? {}
        idle::pass_deadline(context, pass.overdue_ms).await?;
        return pass.blocked.map_or(Ok(()), Err);
    }
    // Three loops, so that a ledger that does not answer delays no decision.
    let failing: [AtomicBool; 3] = Default::default();
    let report = |task: usize, error: Option<SinkError>| {
        failing[task].store(error.is_some(), Relaxed);
        match error {
            // Errors that alternate would each be logged again.
            Some(_) if failing[..task].iter().any(|it| it.load(Relaxed)) => {}
            Some(error) => context.reporter.trouble(error),
            None if failing.iter().any(|it| it.load(Relaxed)) => {}
            None => context.reporter.working(),
        }
    };
    let overdue = watch::Sender::new(None);
    let resolving = async {
        loop {
            let pass = resolver.pass().await?;
            overdue.send_replace(pass.overdue_ms);
            report(0, pass.blocked);
            sleep(pass.pause).await;
        }
    };
    let relaying = async {
        loop {
            let sent = relay.step().await;
            let pause = match sent {
                Ok(true) => Duration::ZERO,
                Ok(false) => POLL,
                Err(_) => RETRY,
            };
            report(2, sent.err());
            sleep(pause).await;
        }
    };
    let expiring = async {
        loop {
            sleep(RETRY / 2).await;
            let deadline = *overdue.borrow();
            report(1, idle::pass_deadline(context, deadline).await.err());
        }
    };
    tokio::select! {
        ended = resolving => ended,
        ended = relaying => ended,
        ended = expiring => ended,
        () = context.stopping() => Ok(()),
    }
}

/// Every error is retried: a resolver that stopped would leave the locks of applications in place.
async fn query(on: &Connection, statement: &str, texts: &[&str]) -> Result<Vec<Row>, SinkError> {
    let values: Vec<_> = texts.iter().map(|text| (text as _, Type::TEXT)).collect();
    timed(on.query_typed(statement, &values)).await.map_err(SinkError::retry)
}

async fn post(
    context: &Context,
    query: &str,
    body: Vec<u8>,
    last: Option<&str>,
) -> Result<Answer, SinkError> {
    let path = format!("/api/v2/transactions?{query}");
    let answer =
        timeout(POST_TIMEOUT, context.ledger.post(&path, BodyKind::Json, body, last)).await;
    answer.map_err(|_| SinkError::retry(format!("no block was decided in {POST_TIMEOUT:?}")))?
}

fn rejected(what: &str, Answer { status, body, url, .. }: &Answer) -> SinkError {
    let problem: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    let detail = match status {
        401 | 403 => "the resolver needs an API key with the right `write`".to_owned(),
        _ => printable(problem["detail"].as_str().unwrap_or("it gives no reason")),
    };
    SinkError::retry(format!("cannot {what}: {url} answers {status}: {detail}"))
}

/// A stranger's text, for a terminal or a column.
fn printable(text: &str) -> String {
    text.chars().take(1000).map(|it| if it.is_control() { '\u{fffd}' } else { it }).collect()
}
