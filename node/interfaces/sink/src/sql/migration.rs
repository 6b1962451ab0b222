//! Numbered changes of the schema. A step that was released never changes.

use tokio_postgres::types::Type;

use crate::sql::{Connection, Error, Schema, indexes::identify_rows, shards, timed};

/// The component of the sink's tables, and its steps.
pub(crate) const LEDGER: &str = "ledger";
pub(crate) const LEDGER_STEPS: [&str; 14] = [
    include_str!("../../migrations/ledger/1-tables.sql"),
    include_str!("../../migrations/ledger/2-views.sql"),
    include_str!("../../migrations/ledger/3-functions.sql"),
    include_str!("../../migrations/ledger/4-comments.sql"),
    include_str!("../../migrations/ledger/5-erasures.sql"),
    include_str!("../../migrations/ledger/6-moves.sql"),
    include_str!("../../migrations/shared/addresses.sql"),
    include_str!("../../migrations/shared/times.sql"),
    include_str!("../../migrations/ledger/9-times.sql"),
    include_str!("../../migrations/ledger/10-registers.sql"),
    include_str!("../../migrations/ledger/11-states.sql"),
    include_str!("../../migrations/ledger/12-status.sql"),
    include_str!("../../migrations/ledger/13-status-function.sql"),
    include_str!("../../migrations/ledger/14-lots.sql"),
];

/// Applies the steps of `component` that the schema lacks, all or none. They run with the schema as their search
/// path, and `@schema@` in them stands for its name. A current schema needs no right but that to read.
///
/// # Errors
/// [`Error::Config`] if the schema has later steps, or the database is too old or not in UTF-8.
pub async fn migrate(
    connection: &Connection,
    schema: &Schema,
    component: &str,
    steps: &[&str],
) -> Result<(), Error> {
    check_server(connection).await?;
    if applied(connection, schema, component, steps).await? == Some(steps.len()) {
        return connection.pipelined(identify_rows(connection, schema)).await;
    }
    let name = schema.name();
    begin_change(connection, schema).await?;
    let done = applied(connection, schema, component, steps).await?;
    let apply = async {
        // IF NOT EXISTS would need the right to create a schema even if it exists.
        if connection
            .rows(&format!("SELECT FROM pg_namespace WHERE nspname = '{name}'"))
            .await?
            .is_empty()
        {
            connection.script(&format!("CREATE SCHEMA {schema}")).await?;
        }
        if done.is_none() {
            connection.script(include_str!("../../migrations/ledger/0-migrations.sql")).await?;
        }
        for (number, step) in (1_i32..).zip(steps).skip(done.unwrap_or(0)) {
            identify_rows(connection, schema).await?;
            let step = step.replace("@schema@", &schema.to_string());
            connection.watched(connection.batch_execute(&step)).await?;
            let insert = "INSERT INTO migrations (component, number) VALUES ($1, $2)";
            timed(
                connection
                    .execute_typed(insert, &[(&component, Type::TEXT), (&number, Type::INT4)]),
            )
            .await?;
        }
        identify_rows(connection, schema).await?;
        connection.commit().await
    };
    apply
        .await
        .map_err(|error| error.context(format!("cannot create or migrate the schema {name}")))
}

/// Begins the only transaction that changes a schema, with that schema as its search path.
pub(crate) async fn begin_change(connection: &Connection, schema: &Schema) -> Result<(), Error> {
    let name = schema.name();
    connection.begin().await?;
    let lock = format!("SELECT pg_advisory_xact_lock(hashtext('cairn'), hashtext('{name}'))");
    connection.script(&format!("{lock}; SET LOCAL search_path = {schema}")).await
}

/// Creates or migrates the tables of the ledger.
pub async fn migrate_ledger(connection: &Connection, schema: &Schema) -> Result<(), Error> {
    shards::reject_merged(connection, schema).await?;
    migrate(connection, schema, LEDGER, &LEDGER_STEPS).await?;
    for views in [
        include_str!("../../migrations/ledger/escrows.sql"),
        include_str!("../../migrations/ledger/accepted.sql"),
        include_str!("../../migrations/ledger/expired.sql"),
        include_str!("../../migrations/ledger/statuses.sql"),
        include_str!("../../migrations/ledger/withdrawn.sql"),
    ] {
        let views = views.replace("@schema@", &schema.to_string());
        connection.pipelined(connection.script(&views)).await?;
    }
    Ok(())
}

/// The number of steps that the schema has; `None` without the table of migrations.
pub(crate) async fn applied(
    connection: &Connection,
    schema: &Schema,
    component: &str,
    steps: &[&str],
) -> Result<Option<usize>, Error> {
    let name = schema.name();
    let table =
        format!("SELECT FROM pg_tables WHERE schemaname = '{name}' AND tablename = 'migrations'");
    if connection.rows(&table).await?.is_empty() {
        return Ok(None);
    }
    let query = format!("SELECT FROM {schema}.migrations WHERE component = $1");
    let count = timed(connection.query_typed(&query, &[(&component, Type::TEXT)])).await?.len();
    if count > steps.len() {
        return Err(Error::Config(format!(
            "a newer version of cairn has migrated the schema {name}: use that version, or another `schema`"
        )));
    }
    Ok(Some(count))
}

async fn check_server(connection: &Connection) -> Result<(), Error> {
    let query = "SELECT current_setting('server_version_num')::int / 10000, current_setting('server_encoding')";
    let row = timed(connection.query_typed_one(query, &[])).await?;
    let why = match (row.try_get::<_, i32>(0)?, row.try_get(1)?) {
        (14.., "UTF8") => return Ok(()),
        (14.., encoding) => format!(
            "the database has the encoding {encoding}, which cannot hold every text: create one with ENCODING 'UTF8'"
        ),
        (version, _) => format!("the server is PostgreSQL {version}: use 14 or later"),
    };
    Err(Error::Config(why))
}
