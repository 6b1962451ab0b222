//! Ends prepared transactions and settles entries, by the verdict of the sink's tables.

use std::{collections::HashMap, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_feed::{Context, Pending, SinkError};
use tokio_postgres::error::SqlState;

use crate::{
    outbox::{POLL, RETRY, query},
    sql::{Connection, Settings, other_chain, timed},
};

/// The pause while an application waits for a decision.
const BUSY_POLL: Duration = Duration::from_millis(20);
/// The time for a sink that starts with the resolver to record its chain.
const SINK_START: Duration = Duration::from_secs(10);

pub(crate) struct Resolver<'a> {
    settings: &'a Settings,
    context: &'a Context,
    connection: Connection,
    started: Stopwatch,
    /// When erasures were last applied to the entries.
    erased: Option<Stopwatch>,
    /// Only its role or a superuser may end a prepared transaction. Each other role gets a connection, because
    /// `SET ROLE` would reach other clients of a PgBouncer.
    roles: HashMap<String, Result<Connection, (Stopwatch, SinkError)>>,
}

pub(crate) struct Pass {
    /// The earliest deadline that the clock has passed, and the tables have not.
    pub(crate) overdue_ms: Option<u64>,
    /// Why a prepared transaction with a verdict remains, or why there are no verdicts.
    pub(crate) blocked: Option<SinkError>,
    /// The time until the next pass.
    pub(crate) pause: Duration,
}

impl<'a> Resolver<'a> {
    /// Records its role, so that no application prepares what no resolver can end.
    pub(crate) async fn register(
        connection: Connection,
        settings: &'a Settings,
        context: &'a Context,
    ) -> Result<Self, SinkError> {
        let schema = &settings.schema;
        let is_new = "current_user <> ALL (resolvers)";
        // A published table refuses even an update of no row, while a prepared transaction delays its replica identity.
        let lacking = format!("SELECT FROM {schema}.outbox_settings WHERE {is_new}");
        if !query(&connection, &lacking, &[]).await?.is_empty() {
            let register = format!(
                "UPDATE {schema}.outbox_settings SET resolvers = current_user || resolvers WHERE {is_new}"
            );
            query(&connection, &register, &[]).await?;
        }
        Ok(Self {
            settings,
            context,
            connection,
            started: Stopwatch::start(),
            erased: None,
            roles: HashMap::new(),
        })
    }

    pub(crate) async fn pass(&mut self) -> Result<Pass, SinkError> {
        let schema = &self.settings.schema;
        let reporter = &self.context.reporter;
        let began = Stopwatch::start();
        let chain = self.context.ledger.chain().to_string();
        let mut pass = Pass { overdue_ms: None, blocked: None, pause: POLL };
        let waiting = format!("SELECT * FROM {schema}.outbox_waiting()");
        for row in query(&self.connection, &waiting, &[]).await? {
            let followed: Option<&str> = row.get("chain");
            if followed.is_none() && (self.context.once || self.started.elapsed() > SINK_START) {
                let error = if self.context.once { SinkError::config } else { SinkError::retry };
                pass.blocked = Some(error(format!(
                    "no sink writes into the schema {schema}: correct the schema or the database, or run cairn sink postgres"
                )));
            }
            if let Some(other) = followed.filter(|it| *it != chain) {
                return Err(other_chain(schema, other, self.context.ledger.chain()));
            }
            let number = |column| row.get::<_, Option<i64>>(column).map(i64::unsigned_abs);
            let is_prepared = row.get("is_prepared");
            let count = number("count").unwrap_or(0);
            let kind = if is_prepared { Pending::Prepared } else { Pending::Outbox };
            reporter.pending(kind, count, Duration::from_millis(number("age_ms").unwrap_or(0)));
            pass.overdue_ms = pass.overdue_ms.into_iter().chain(number("overdue_ms")).min();
            if count > 0 && is_prepared {
                (pass.blocked, pass.pause) = (self.end_decided().await?, BUSY_POLL);
            } else if count > 0 {
                let settle = format!("SELECT {schema}.outbox_settle()");
                let settled: i64 = query(&self.connection, &settle, &[]).await?[0].get(0);
                reporter.delivered(settled.unsigned_abs());
            }
        }
        if self.erased.as_ref().is_none_or(|it| it.elapsed() >= RETRY) {
            query(&self.connection, &format!("SELECT {schema}.outbox_erase()"), &[]).await?;
            self.erased = Some(Stopwatch::start());
        }
        // A large backlog does not keep the database busy.
        pass.pause = (2 * began.elapsed()).clamp(pass.pause, RETRY);
        Ok(pass)
    }

    /// Returns the error of a role, which does not hold up the others.
    async fn end_decided(&mut self) -> Result<Option<SinkError>, SinkError> {
        let schema = &self.settings.schema;
        let decided = format!(
            "SELECT quote_literal(name), verdict = 'committed',
                CASE WHEN current_setting('is_superuser') = 'off' THEN nullif(owner, current_user)::text END
             FROM {schema}.prepared(), {schema}.verdict(body_hash, until_ms) WHERE verdict IS NOT NULL"
        );
        let mut blocked = None;
        for row in query(&self.connection, &decided, &[]).await? {
            let action = if row.get(1) { "COMMIT" } else { "ROLLBACK" };
            let statement = format!("{action} PREPARED {}", row.get::<_, &str>(0));
            match row.get(2) {
                None => self.end(&self.connection, &statement).await?,
                Some(role) => blocked = blocked.or(self.end_as(role, &statement).await.err()),
            }
        }
        Ok(blocked)
    }

    async fn end_as(&mut self, role: &str, statement: &str) -> Result<(), SinkError> {
        if let Some(Err((since, error))) = self.roles.get(role)
            && since.elapsed() < RETRY
        {
            return Err(error.clone());
        }
        let open = self.roles.remove(role);
        let ended = async {
            let connection = match open {
                Some(Ok(open)) => open,
                _ => self.settings.database()?.acting_as(role).connect().await?,
            };
            self.end(&connection, statement).await.map(|()| connection)
        };
        let ended = ended.await.map_err(|cause| {
            SinkError::retry(format!(
                "cannot end a prepared transaction of the role {role:?}: {cause}; GRANT that role to the \
                 resolver's, or behind PgBouncer connect as that role"
            ))
        });
        let result = ended.as_ref().map(drop).map_err(SinkError::clone);
        self.roles.insert(role.to_owned(), ended.map_err(|error| (Stopwatch::start(), error)));
        result
    }

    async fn end(&self, connection: &Connection, statement: &str) -> Result<(), SinkError> {
        // Another resolver has ended it, or is ending it, by the same verdict.
        let taken = [SqlState::UNDEFINED_OBJECT, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE];
        match timed(connection.batch_execute(statement)).await {
            Ok(()) => self.context.reporter.delivered(1),
            Err(error) if error.code().is_some_and(|code| taken.contains(code)) => {}
            Err(error) => return Err(SinkError::retry(error)),
        }
        Ok(())
    }
}
