//! Sends the entries of the outbox in their order, again and again until they are settled.

use std::collections::HashSet;

use cairn_client::{
    BATCH_BYTES_MAX, BATCH_MAX, ErrorCode,
    api::{Report, TransactionStatus},
};
use cairn_feed::{Context, SinkError};
use serde_json::{Value, json};

use crate::{
    outbox::{entry::Entry, post, printable, query, rejected},
    sql::{Connection, Settings},
};

pub(crate) struct Relay<'a> {
    settings: &'a Settings,
    context: &'a Context,
    connection: Option<Connection>,
    /// The most entries of one request. It adapts to the validators' limits on size and rate.
    window: usize,
    /// The failure of the last request, while entries are pending.
    failure: Option<SinkError>,
}

impl<'a> Relay<'a> {
    pub(crate) fn new(settings: &'a Settings, context: &'a Context) -> Self {
        Self { settings, context, connection: None, window: BATCH_MAX / 4, failure: None }
    }

    /// Sends one request. Returns whether any entry was due.
    pub(crate) async fn step(&mut self) -> Result<bool, SinkError> {
        let schema = &self.settings.schema;
        let connection = match self.connection.take() {
            Some(open) => open,
            None => self.settings.connect().await?,
        };
        let taken = self.take(&connection).await?;
        if let Some(entries @ [_, ..]) = taken.as_deref() {
            let answers = self.confirmed_answers(entries).await;
            if let Ok(answers) = &answers {
                self.window = BATCH_MAX.min(self.window + 1 + self.window / 4);
                let record = format!("SELECT {schema}.outbox_answered($1)");
                query(&connection, &record, &[&answers.to_string()]).await?;
            }
            self.failure = answers.err();
        }
        let pending = format!("SELECT FROM {schema}.outbox WHERE state = 'pending' LIMIT 1");
        if self.failure.is_some() && query(&connection, &pending, &[]).await?.is_empty() {
            self.failure = None;
        }
        self.connection = Some(connection);
        self.failure.clone().map_or(Ok(taken.is_some()), Err)
    }

    /// The valid ones of the next entries, or `None` if none is due.
    async fn take(&self, connection: &Connection) -> Result<Option<Vec<Entry>>, SinkError> {
        let schema = &self.settings.schema;
        let chain = self.context.ledger.chain();
        // A relay of another chain must not call the entries invalid.
        let take = format!(
            "SELECT * FROM {schema}.outbox_take(
                (SELECT {} * count(*)::int FROM {schema}.position WHERE chain_id = $1), {BATCH_BYTES_MAX})",
            self.window
        );
        let rows = query(connection, &take, &[&chain.to_string()]).await?;
        let mut entries: Vec<_> =
            rows.iter().map(|row| Entry { key: row.get(0), transactions: row.get(1) }).collect();
        if entries.is_empty() {
            return Ok(None);
        }
        let findings: Value = entries.iter().map(|entry| entry.finding(chain)).collect();
        let record = format!("SELECT {schema}.outbox_examined($1)");
        let valid = query(connection, &record, &[&findings.to_string()]).await?;
        let valid: HashSet<&str> = valid.iter().map(|row| row.get(0)).collect();
        let mut count = 0;
        entries.retain(|entry| {
            valid.contains(&*entry.key) && {
                count += entry.transactions.len();
                count <= BATCH_MAX
            }
        });
        Ok(Some(entries))
    }

    /// A refusal frees the entry's inputs for other payments, so another validator has to repeat it, if one answers.
    async fn confirmed_answers(&mut self, entries: &[Entry]) -> Result<Value, SinkError> {
        let (first, source) = self.send(entries, None).await?;
        if first.iter().all(|it| it["code"].is_null()) {
            return Ok(first.into());
        }
        let pairs = first.iter().zip(self.send(entries, Some(&source)).await?.0);
        Ok(pairs.filter(|(one, other)| one["code"] == other["code"]).map(|it| it.1).collect())
    }

    /// It waits for the block, so that any validator knows the change that the next entries spend.
    /// Returns the answers and their source.
    async fn send(
        &mut self,
        entries: &[Entry],
        last: Option<&str>,
    ) -> Result<(Vec<Value>, String), SinkError> {
        let texts: Vec<_> = entries.iter().map(|entry| entry.transactions.join(",")).collect();
        let body = format!("[{}]", texts.join(",")).into_bytes();
        let reports = post(self.context, "wait=committed", body, last).await.and_then(|answer| {
            serde_json::from_slice::<Vec<Report>>(&answer.body)
                .map_err(|_| rejected("send the outbox", &answer))
                .map(|reports| (reports.into_iter(), answer.url))
        });
        let (mut reports, source) =
            reports.inspect_err(|_| self.window = entries.len().div_ceil(2))?;
        let answer = |entry: &Entry| {
            let members = reports.by_ref().take(entry.transactions.len());
            let cause = members
                .filter(|report| report.status == TransactionStatus::Refused)
                .filter_map(|report| report.reason)
                // A validator that is busy or behind says nothing about the transaction.
                .filter(|it| it.code.description().is_none_or(|it| it.status < 429))
                .min_by_key(|reason| reason.code == ErrorCode::GroupRefused)
                .filter(|reason| reason.code != ErrorCode::BodyDuplicate);
            let (code, message) =
                cause.map(|it| (printable(&it.code.to_string()), printable(&it.message))).unzip();
            json!({"key": entry.key, "code": code, "message": message})
        };
        Ok((entries.iter().map(answer).collect(), source))
    }
}
