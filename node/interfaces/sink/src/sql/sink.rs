//! Follows the ledger into the tables.

use std::time::Duration;

use cairn_feed::{Batch, Context, Feed, Position, SinkError};
use cairn_ledger::ids::Height;
use tokio::time::{Instant, timeout};
use tokio_postgres::error::SqlState;

use crate::sql::{
    Connection, Error, Schema, Settings, indexes, migrate_ledger, position, rows::Changes, shards,
    write::Step,
};

/// Without blocks the position is read this often, to notice a database that is restored or frozen.
const IDLE_CHECK: Duration = Duration::from_secs(1);

/// The pause after a primary key could not be declared.
const KEYS_PAUSE: Duration = Duration::from_secs(60);

/// Migrates the schema, and writes blocks until the feed ends. The caller runs it again after [`SinkError::Retry`].
pub async fn run(settings: &Settings, context: &Context) -> Result<(), SinkError> {
    let database = settings.database()?;
    let schema = &settings.schema;
    let work = async {
        settings.reader_keys()?;
        let connection = &database.connect().await?;
        shards::check_settings(connection, settings).await?;
        migrate_ledger(connection, schema).await?;
        Sink::open(connection, settings, context).await?.run().await
    };
    work.await.map_err(|error| error.in_run(context))
}

struct Sink<'a> {
    connection: &'a Connection,
    schema: &'a Schema,
    context: &'a Context,
    settings: &'a Settings,
    stage: Stage,
    /// Whether an erasure is known, which can also cover later rows.
    erases: bool,
}

enum Stage {
    /// The missing indexes are built at this height.
    Loading(Height),
    /// The primary keys are declared at this time.
    Indexed(Instant),
    Complete,
}

impl<'a> Sink<'a> {
    async fn open(
        connection: &'a Connection,
        settings: &'a Settings,
        context: &'a Context,
    ) -> Result<Self, Error> {
        let schema = &settings.schema;
        let initialize = position::initialize(schema, &context.ledger.beginning());
        connection.pipelined(connection.script(&initialize)).await?;
        let stage = if indexes::missing(connection, schema).await?.is_empty() {
            Stage::Indexed(Instant::now())
        } else {
            Stage::Loading(context.ledger.tip().await?.height)
        };
        Ok(Self { connection, schema, context, settings, stage, erases: false })
    }

    async fn run(&mut self) -> Result<(), Error> {
        let mut position = self.stored().await?;
        shards::merge(self.connection, self.settings, position.chain).await?;
        let mut feed = self.follow(&position).await?;
        loop {
            self.complete_load(position.height).await?;
            match timeout(IDLE_CHECK, feed.next()).await {
                Ok(Ok(Some(batch))) => {
                    self.erases |= batch.blocks.iter().any(|it| it.erasures().next().is_some());
                    if self.erases {
                        // An erasure finds its rows by the indexes.
                        self.complete_load(Height(u64::MAX)).await?;
                    }
                    let from = std::mem::replace(&mut position, batch.position().clone());
                    if self.append(&from, batch).await? {
                        self.context.reporter.reached(&position);
                        continue;
                    }
                }
                Ok(Ok(None)) if self.context.is_stopping() => return Ok(()),
                Ok(Ok(None)) => return self.complete_load(Height(u64::MAX)).await,
                Ok(Err(SinkError::Restored { .. })) if self.context.rewind => {
                    self.rewind(&position).await?;
                }
                Ok(Err(error)) => return Err(error.into()),
                Err(_idle) => {}
            }
            let stored = self.stored().await?;
            if stored.block != position.block {
                position = stored;
                feed = self.follow(&position).await?;
            }
        }
    }

    async fn follow(&mut self, position: &Position) -> Result<Feed, Error> {
        let query = format!("SELECT FROM {}.erasures LIMIT 1", self.schema);
        self.erases = !self.connection.pipelined(self.connection.rows(&query)).await?.is_empty();
        Ok(self.context.follow(position))
    }

    async fn stored(&self) -> Result<Position, Error> {
        let read = position::read(self.connection, self.schema, self.context.ledger.chain());
        let why = "the row of the table position is missing or was changed: run `cairn sink check --repair`";
        self.connection.pipelined(read).await?.ok_or_else(|| SinkError::retry(why).into())
    }

    /// Returns whether the tables end with the batch now, by this sink or by another one.
    async fn append(&self, from: &Position, batch: Batch) -> Result<bool, Error> {
        let Self { connection, schema, context, .. } = self;
        let to = &batch.position().clone();
        // A rotation adds a key to the file.
        let changes = Changes::compute(batch.blocks, self.settings.reader_keys()?).await;
        let step = Step { connection, schema, from, to };
        let count = changes.transactions;
        match step.append(changes, self.erases).await {
            Ok(true) => {
                context.reporter.delivered(count);
                Ok(true)
            }
            Ok(false) => {
                let stored = self.stored().await?;
                if stored.block == from.block {
                    // The next attempt finds the migration that has stopped this write.
                    return Err(SinkError::retry("the schema has changed").into());
                }
                Ok(stored.block == to.block)
            }
            Err(error) => {
                let remedy =
                    self.remedy(&error).await.map(|it| format!(" ({it})")).unwrap_or_default();
                Err(error.context(format!("cannot write the blocks after {}{remedy}", from.height)))
            }
        }
    }

    async fn remedy(&self, error: &Error) -> Option<String> {
        match *error.code()? {
            SqlState::UNIQUE_VIOLATION => Some(
                "drop this index if you have added it, or run `cairn sink check --repair`"
                    .to_owned(),
            ),
            SqlState::LOCK_NOT_AVAILABLE => Some("another session has locked a table".to_owned()),
            // Data, constraints, limits, PL/pgSQL.
            _ if error.is_of_class(&["22", "23", "54", "P0"]) => {
                self.connection.script("ROLLBACK").await.ok()?;
                let names =
                    indexes::suspects(self.connection, self.schema).await.ok()?.join(" or ");
                (!names.is_empty()).then(|| {
                    format!("the cause may be {names}: drop it, or use as_text, as_numeric or as_date in it")
                })
            }
            _ => None,
        }
    }

    async fn rewind(&self, from: &Position) -> Result<(), Error> {
        let Self { connection, schema, .. } = self;
        let to = &self.last_common_block(from.height).await?;
        if (Step { connection, schema, from, to }).rewind().await? {
            tracing::warn!(target: "cairn_node::sink", height = from.height.0, to = to.height.0, "the tables were rewound");
            return Ok(());
        }
        Err(SinkError::retry("another sink has changed the tables before the rewind").into())
    }

    /// Bisects below `lost`. The id of a block covers all blocks before it.
    async fn last_common_block(&self, lost: Height) -> Result<Position, Error> {
        let ledger = &self.context.ledger;
        let schema = self.schema;
        let mut common = ledger.beginning();
        let mut other = ledger.tip().await?.height.next().min(lost);
        while common.height.next() < other {
            let middle = ledger.position_at(Height(common.height.0.midpoint(other.0))).await?;
            let Position { height, block, .. } = middle;
            let query =
                format!("SELECT FROM {schema}.blocks WHERE height = {height} AND id = '{block}'");
            if self.connection.rows(&query).await?.is_empty() {
                other = height;
            } else {
                common = middle;
            }
        }
        Ok(common)
    }

    async fn complete_load(&mut self, height: Height) -> Result<(), Error> {
        let Self { connection, schema, context, .. } = *self;
        if matches!(self.stage, Stage::Loading(end) if height >= end) {
            let built = indexes::build(connection, schema, |it| context.reporter.phase(it)).await;
            context.reporter.phase("");
            built.map_err(|error| error.context("cannot build the indexes".to_owned()))?;
            self.stage = Stage::Indexed(Instant::now());
        }
        if matches!(self.stage, Stage::Indexed(due) if due <= Instant::now()) {
            self.stage = if indexes::declare_keys(connection, schema).await? {
                Stage::Complete
            } else {
                Stage::Indexed(Instant::now() + KEYS_PAUSE)
            };
        }
        Ok(())
    }
}
