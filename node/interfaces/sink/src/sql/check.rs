//! Compares every row with the one that the ledger gives, and repairs.
//!
//! The server compares, because only it knows which `jsonb` values are equal. Only an erasure changes rows up to the
//! position, and each comparison of others is one statement.
//! So a check needs no long snapshot, and a sink may run meanwhile.

use cairn_feed::{Context, Position, SinkError};
use cairn_ledger::{block::BlockReference, erasure::ErasureSet, ids::Height};
use cairn_seal::ReaderKeys;

use crate::sql::{
    Connection, Error, Report, Schema, Settings,
    binary::{Parameters, TableRows},
    migration::{self, LEDGER, LEDGER_STEPS},
    position,
    report::{EXAMPLES_MAX, TableDifference},
    rows::Changes,
    tables::{TABLES, Table, UNSPENT},
};

/// The flags of `cairn sink check`.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub struct CheckSettings {
    /// Where the tables are.
    #[command(flatten)]
    pub settings: Settings,
    /// Add missing rows, correct changed ones, and delete extra ones
    #[arg(long)]
    pub repair: bool,
}

/// Compares the tables with the verified blocks up to their position. Without `repair` it only reads.
pub async fn check(settings: &CheckSettings, context: &Context) -> Result<Report, SinkError> {
    let database = settings.settings.database()?;
    let schema = &settings.settings.schema;
    let work = async {
        let connection = &database.connect().await?;
        if migration::applied(connection, schema, LEDGER, &LEDGER_STEPS).await?
            != Some(LEDGER_STEPS.len())
        {
            return Err(Error::Sink(SinkError::stop(format!(
                "the schema {} of {database} has no tables of this version: run `cairn sink postgres` first",
                schema.name()
            ))));
        }
        let keys = settings.settings.reader_keys()?;
        if keys.is_none() && has_opened_fields(connection, schema).await? {
            return Err(Error::Config(
                "the tables have sealed fields in clear: name the sink's --reader-key".to_owned(),
            ));
        }
        let repairs = settings.repair;
        let report = Report::default();
        Check { connection, schema, context, keys, repairs, report, erased_to: Height(0) }
            .run()
            .await
    };
    work.await.map_err(|error| error.in_run(context))
}

async fn has_opened_fields(connection: &Connection, schema: &Schema) -> Result<bool, Error> {
    let query = format!("SELECT FROM {schema}.transactions WHERE opened LIMIT 1");
    connection.begin().await?;
    let rows = connection.watched(connection.query_typed(&query, &[])).await?;
    connection.commit().await.map(|()| !rows.is_empty())
}

struct Check<'a> {
    connection: &'a Connection,
    schema: &'a Schema,
    context: &'a Context,
    keys: Option<ReaderKeys>,
    /// The expected rows reflect the erasures of the tables up to this height.
    erased_to: Height,
    repairs: bool,
    report: Report,
}

/// A part of a table, and the rows that it should have.
struct Comparison {
    table: &'static Table,
    /// The condition that selects the part.
    part: String,
    /// A query.
    expected: String,
    parameters: Parameters,
}

impl Check<'_> {
    async fn run(mut self) -> Result<Report, Error> {
        let Self { schema, context, .. } = self;
        self.report.ledger_height = context.ledger.tip().await?.height;
        let end = self.check_position().await?;
        self.report.height = end.height;
        self.check_blocks(&end).await?;
        let last = format!("(SELECT greatest(max(height), {}) FROM {schema}.position)", end.height);
        let (unspent, others): (Vec<_>, Vec<_>) = TABLES.iter().partition(|it| it.name == UNSPENT);
        for table in others {
            self.compare(Comparison::of(
                &TableRows::new(table),
                format!("height NOT BETWEEN 1 AND {last}"),
            ))
            .await?;
        }
        for table in unspent {
            let expected = format!(
                "SELECT {} FROM {schema}.outputs o WHERE NOT EXISTS (SELECT FROM {schema}.spends s \
                 WHERE (s.transaction_id, s.output_index) = (o.transaction_id, o.output_index))",
                table.names()
            );
            let part = "true".to_owned();
            let parameters = Parameters::default();
            self.compare(Comparison { table, part, expected, parameters }).await?;
        }
        self.report.repaired = self.repairs && !self.report.differences.is_empty();
        Ok(self.report)
    }

    /// The end of the tables, which the ledger confirms. Without a valid position it is their last block.
    async fn check_position(&mut self) -> Result<Position, Error> {
        let Self { connection, schema, context, .. } = *self;
        let stored = self.stored().await?;
        if let Some(ahead) = stored.as_ref().filter(|it| it.height > self.report.ledger_height) {
            // The feed tells a restored chain from a source that is behind.
            context.follow(ahead).next().await?;
        }
        let last = match &stored {
            Some(it) => Some(BlockReference { height: it.height, block_id: it.block }),
            None => self.last_block().await?,
        };
        let end = match last.filter(|it| it.height > Height(0)) {
            Some(block) => context.ledger.position_of(block).await?,
            None => context.ledger.beginning(),
        };
        if stored.as_ref() != Some(&end) {
            self.report.add(TableDifference {
                table: "position",
                changed: 1,
                ..TableDifference::default()
            });
            if self.repairs {
                position::lock(connection, schema).await?;
                if self.stored().await? != stored {
                    return Err(moved());
                }
                connection.script(&position::replace(schema, &end)).await?;
                connection.commit().await?;
            }
        }
        Ok(end)
    }

    async fn check_blocks(&mut self, end: &Position) -> Result<(), Error> {
        let mut position = self.context.ledger.beginning();
        let mut feed = self.context.follow(&position);
        let mut erasures = ErasureSet::default();
        while position.height < end.height {
            let ended =
                || SinkError::stop(format!("the check has ended before block {}", end.height));
            let mut batch = feed.next().await?.ok_or_else(ended)?;
            batch.blocks.retain(|it| it.header.height <= end.height);
            let part =
                format!("height > {} AND height <= {}", position.height, batch.position().height);
            position = batch.position().clone();
            // A source that still has erased data must not bring it back by a repair.
            for height in self.new_erasures().await? {
                erasures.add(self.context.ledger.erasures_at(height).await?);
                self.erased_to = height;
            }
            batch.blocks.iter_mut().for_each(|it| it.erase(&erasures));
            let changes = Changes::compute(batch.blocks, self.keys.clone()).await;
            for rows in changes.tables {
                if rows.table.name != UNSPENT {
                    self.compare(Comparison::of(&rows, part.clone())).await?;
                }
            }
            self.report.transactions += changes.transactions;
            self.context.reporter.delivered(changes.transactions);
            self.context.reporter.reached(&position);
        }
        if position.block == end.block { Ok(()) } else { Err(moved()) }
    }

    async fn compare(&mut self, comparison: Comparison) -> Result<(), Error> {
        let Self { connection, schema, .. } = *self;
        connection.begin().await?;
        let found = self.difference(&comparison).await?;
        connection.commit().await?;
        let Some(found) = found else { return Ok(()) };
        self.report.add(found);
        if !self.repairs {
            return Ok(());
        }
        position::lock(connection, schema).await?;
        if self.stored().await?.is_none_or(|it| it.height < self.report.height) {
            return Err(moved());
        }
        if comparison.table.name != UNSPENT
            && self.new_erasures().await?.last().is_some_and(|it| *it > self.report.height)
        {
            return Err(
                SinkError::stop("an erasure has arrived during the repair: run it again").into()
            );
        }
        for statement in comparison.repairs(schema) {
            connection
                .watched(connection.execute_typed(&statement, &comparison.parameters.typed()))
                .await?;
        }
        if self.difference(&comparison).await?.is_some() {
            return Err(Error::Sink(SinkError::stop(format!(
                "the table {} still differs after its repair: drop the trigger or rule that changes its rows",
                comparison.table.name
            ))));
        }
        connection.commit().await
    }

    async fn difference(&self, comparison: &Comparison) -> Result<Option<TableDifference>, Error> {
        let query = comparison.query(self.schema);
        let parameters = comparison.parameters.typed();
        let rows =
            self.connection.watched(self.connection.query_typed(&query, &parameters)).await?;
        let Some(first) = rows.first() else { return Ok(None) };
        Ok(Some(TableDifference {
            table: comparison.table.name,
            missing: first.try_get(1)?,
            changed: first.try_get(2)?,
            extra: first.try_get(3)?,
            examples: rows.iter().map(|it| it.try_get(0)).collect::<Result<_, _>>()?,
        }))
    }

    /// The heights above `erased_to` at which the tables have erasures.
    async fn new_erasures(&self) -> Result<Vec<Height>, Error> {
        let Self { schema, erased_to, .. } = self;
        let query = format!(
            "SELECT DISTINCT height FROM {schema}.erasures \
             WHERE height > {erased_to} AND height <= (SELECT height FROM {schema}.position) ORDER BY height"
        );
        self.connection
            .rows(&query)
            .await?
            .iter()
            .map(|it| Ok(Height(it.try_get::<_, i64>(0)?.unsigned_abs())))
            .collect()
    }

    async fn stored(&self) -> Result<Option<Position>, Error> {
        position::read(self.connection, self.schema, self.context.ledger.chain()).await
    }

    async fn last_block(&self) -> Result<Option<BlockReference>, Error> {
        let query =
            format!("SELECT height, id FROM {}.blocks ORDER BY height DESC LIMIT 1", self.schema);
        let Some(row) = self.connection.rows(&query).await?.pop() else { return Ok(None) };
        let height = Height(row.try_get::<_, i64>(0)?.try_into().unwrap_or(0));
        Ok(Some(BlockReference {
            height,
            block_id: row.try_get::<_, &str>(1)?.parse().unwrap_or_default(),
        }))
    }
}

impl Comparison {
    fn of(rows: &TableRows, part: String) -> Self {
        let mut parameters = Parameters::default();
        Self { table: rows.table, part, expected: rows.select(&mut parameters), parameters }
    }

    /// Returns the first keys that differ, each with the numbers of missing, changed and extra rows. It has no join,
    /// whose plan would depend on statistics.
    fn query(&self, schema: &Schema) -> String {
        let Self { table, part, expected, .. } = self;
        let name = table.name;
        let key = table.key.join(", ");
        let columns = table.names();
        format!(
            "WITH sides AS (SELECT {columns}, 1 AS side FROM {schema}.{name} WHERE {part} \
                            UNION ALL SELECT *, -1 FROM ({expected}) expected), \
                  unmatched AS (SELECT {key}, sum(side) AS side FROM sides GROUP BY {columns} HAVING sum(side) <> 0), \
                  keys AS (SELECT {key}, sum(side) AS side FROM unmatched GROUP BY {key}) \
             SELECT left(concat_ws(':', {key}), 200), count(*) FILTER (WHERE side < 0) OVER (), \
                    count(*) FILTER (WHERE side = 0) OVER (), count(*) FILTER (WHERE side > 0) OVER () \
             FROM keys ORDER BY {key} LIMIT {EXAMPLES_MAX}"
        )
    }

    /// A changed row is updated, not replaced, because tables of users may refer to it. Its height may be what has
    /// changed: then its own part finds it by its key, and the other part deletes it only if that comes first.
    fn repairs(&self, schema: &Schema) -> [String; 3] {
        let Self { table, part, expected, .. } = self;
        let name = format!("{schema}.{}", table.name);
        let key = table.key.join(", ");
        let columns = table.names();
        let is_same = format!("(t.{}) = (e.{})", table.key.join(", t."), table.key.join(", e."));
        let lacking = format!("(({expected}) EXCEPT SELECT {columns} FROM {name} WHERE {part}) e");
        [
            format!("UPDATE {name} t SET ({columns}) = ROW(e.*) FROM {lacking} WHERE {is_same}"),
            format!(
                "DELETE FROM {name} WHERE ctid IN (SELECT ctid FROM ( \
                     SELECT ctid, {key}, row_number() OVER (PARTITION BY {key}) AS copy FROM {name} WHERE {part}) t \
                 WHERE NOT EXISTS (SELECT FROM ({expected}) e WHERE {is_same} AND copy = 1))"
            ),
            format!("INSERT INTO {name} ({columns}) SELECT * FROM {lacking}"),
        ]
    }
}

fn moved() -> Error {
    SinkError::stop("the ledger or the tables were restored during the check: run it again").into()
}
