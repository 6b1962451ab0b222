//! Finds work that only one side has, as after a restore or a failover. It changes nothing.

use std::fmt;

use cairn_feed::{Context, SinkError};
use serde::Serialize;

use crate::{
    outbox::{POLL, query},
    sql::Settings,
};

const LISTED_MAX: usize = 20;
/// How often it looks whether a running sink has reached the ledger.
const POLLS_MAX: usize = 50;

/// How the outbox compares with the sink's tables.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    entries: i64,
    /// Entries and prepared transactions that are open a minute after their deadline.
    overdue: i64,
    /// The blocks that the tables lack.
    unchecked_blocks: u64,
    one_sided: i64,
    /// The first of them.
    listed: Vec<OneSided>,
}

#[derive(Debug, Serialize)]
struct OneSided {
    side: String,
    key: Option<String>,
    transaction_id: Option<String>,
}

/// Compares the outbox with the sink's tables, which `crate::sql::check` compares with the ledger.
///
/// # Errors
/// When the database or the ledger cannot be read.
pub async fn check(settings: &Settings, context: &Context) -> Result<Report, SinkError> {
    let connection = settings.connect().await?;
    let schema = &settings.schema;
    let mut report = Report::default();
    // The function outlasts a table that was dropped, which then fails the check.
    let exists = "SELECT WHERE to_regproc($1) IS NOT NULL";
    if query(&connection, exists, &[&format!("{schema}.one_sided")]).await?.is_empty() {
        return Ok(report);
    }
    // These read whole tables, so they have no time limit.
    let scan = async |statement: String| {
        connection.query_typed(&statement, &[]).await.map_err(crate::sql::Error::from)
    };
    let counts = scan(format!(
        "SELECT (SELECT count(*) FROM {schema}.outbox), count(*) FROM (
            SELECT until_ms FROM {schema}.outbox WHERE state = 'pending'
            UNION ALL SELECT until_ms FROM {schema}.prepared()
         ) waiting WHERE until_ms < {schema}.outbox_clock() - 60000"
    ))
    .await?;
    (report.entries, report.overdue) = (counts[0].get(0), counts[0].get(1));
    let tip = context.ledger.tip().await?.height.0;
    let position = format!("SELECT coalesce(max(height), 0) FROM {schema}.position");
    for _ in 0..POLLS_MAX {
        let reached: i64 = query(&connection, &position, &[]).await?[0].get(0);
        report.unchecked_blocks = tip.saturating_sub(reached.unsigned_abs());
        if !report.is_behind() {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    // Tables that are being loaded would show every entry as lost.
    if report.is_behind() {
        return Ok(report);
    }
    let found = format!("SELECT *, count(*) OVER () FROM {schema}.one_sided() LIMIT {LISTED_MAX}");
    for row in scan(found).await? {
        report.one_sided = row.get(3);
        report.listed.push(OneSided {
            side: row.get(0),
            key: row.get(1),
            transaction_id: row.get(2),
        });
    }
    Ok(report)
}

impl Report {
    /// Whether all work is on both sides, on neither, or within its deadline.
    pub fn is_ok(&self) -> bool {
        self.one_sided == 0 && self.overdue == 0 && !self.is_behind()
    }

    fn is_behind(&self) -> bool {
        self.entries > 0 && self.unchecked_blocks > 0
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entries, overdue, unchecked_blocks, one_sided, listed } = self;
        let mut lines = Vec::new();
        for OneSided { side, key, transaction_id } in listed {
            let entry = key.as_ref().map_or("no entry".to_owned(), |key| format!("entry {key:?}"));
            let id = transaction_id.as_deref().unwrap_or("unknown").escape_debug();
            lines.push(format!("only in the {side}: transaction {id}, {entry}"));
        }
        if *one_sided > 0 {
            lines.push(format!(
                "outbox: {one_sided} on one side only. The function one_sided() lists all, and \
                 docs/guides/both-or-neither.md has the remedies"
            ));
        }
        if *overdue > 0 {
            lines.push(format!(
                "outbox: {overdue} undecided a minute after the deadline: read the resolver's log"
            ));
        }
        if self.is_behind() {
            lines.push(format!(
                "outbox: not compared, because the tables are behind by {unchecked_blocks}: run cairn sink postgres"
            ));
        }
        if *entries > 0 && self.is_ok() {
            lines.push(format!("outbox: nothing is on one side only (entries: {entries})"));
        }
        f.write_str(&lines.join("\n"))
    }
}
