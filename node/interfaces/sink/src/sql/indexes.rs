//! The indexes that are built after the first load, because sorting is faster than inserting into them.
//!
//! The catalog says which are missing, so a load that was interrupted needs no state of its own. Nothing here waits
//! for a reader: a prepared transaction that has read the tables ends only when the sink goes on.

use tokio_postgres::error::SqlState;

use crate::sql::{Connection, Error, Schema, position, tables::TABLES};

/// Table, end of the name, and definition; besides the primary keys.
const SECONDARY: [(&str, &str, &str); 24] = [
    ("transactions", "asset_id", "(asset_id)"),
    ("transactions", "time", "USING brin (time) WITH (autosummarize = on)"),
    ("transactions", "group_hash", "(group_hash) WHERE group_hash IS NOT NULL"),
    ("transactions", "idempotency_key", "(idempotency_key) WHERE idempotency_key IS NOT NULL"),
    ("transactions", "revision", "(asset_id, height, index) WHERE metadata->'$cairn' ? 'revision'"),
    ("transactions", "authority", "(asset_id) WHERE metadata->'$cairn' ? 'authority'"),
    ("transactions", "freeze", "(id) WHERE metadata->'$cairn' ? 'freeze'"),
    ("transactions", "custody", "(id) WHERE metadata->'$cairn' ? 'custody'"),
    ("assets", "class", "(class) WHERE class IS NOT NULL"),
    ("assets", "home_id", "(home_id) WHERE home_id IS NOT NULL"),
    ("move_steps", "asset_id", "(asset_id)"),
    ("move_steps", "transaction_id", "(transaction_id)"),
    ("parents", "parent_id", "(parent_id)"),
    ("outputs", "asset_id", "(asset_id)"),
    ("outputs", "owner", "(owner)"),
    ("outputs", "retired", "(asset_id) WHERE retired"),
    ("joint_owners", "owner", "(owner)"),
    ("spends", "spent_by", "(spent_by)"),
    ("unspent", "asset_id", "(asset_id)"),
    ("unspent", "owner", "(owner, asset_id)"),
    ("statements", "about_asset", "(about_asset)"),
    ("statements", "about_key", "(about_key)"),
    ("files", "sha256", "(sha256)"),
    ("blocks", "id", "(id)"),
];

pub(crate) struct Index {
    name: String,
    table: &'static str,
    create: String,
}

/// The missing indexes, table by table.
pub(crate) async fn missing(connection: &Connection, schema: &Schema) -> Result<Vec<Index>, Error> {
    let query =
        format!("SELECT indexname::text FROM pg_indexes WHERE schemaname = '{}'", schema.name());
    let existing = connection.texts(&query).await?;
    let index = |unique, (table, suffix, definition): (&'static str, &str, &str)| {
        let name = format!("{table}_{suffix}");
        let create =
            format!("CREATE {unique} INDEX IF NOT EXISTS {name} ON {schema}.{table} {definition}");
        Index { name, table, create }
    };
    let keys = TABLES
        .iter()
        .map(|it| index("UNIQUE", (it.name, "pkey", &format!("({})", it.key.join(", ")))));
    let mut indexes: Vec<_> = keys.chain(SECONDARY.map(|it| index("", it))).collect();
    indexes.retain(|it| !existing.contains(&it.name));
    indexes.sort_by_key(|it| it.table);
    Ok(indexes)
}

/// Builds the missing indexes and the statistics, in one transaction for each table.
pub(crate) async fn build(
    connection: &Connection,
    schema: &Schema,
    show: impl Fn(&str),
) -> Result<(), Error> {
    let missing = missing(connection, schema).await?;
    let mut number = 0;
    for indexes in missing.chunk_by(|left, right| left.table == right.table) {
        position::lock(connection, schema).await?;
        for Index { name, create, .. } in indexes {
            number += 1;
            show(&format!("building index {number} of {}, {name}", missing.len()));
            connection.watched(connection.batch_execute(create)).await?;
        }
        let analyze = format!("ANALYZE {schema}.{}", indexes[0].table);
        connection.watched(connection.batch_execute(&analyze)).await?;
        connection.commit().await?;
    }
    Ok(())
}

/// Makes the whole row the replica identity of each table without a primary key. PostgreSQL refuses to change the rows
/// of a published table that has no identity. A table that is in use is left for the next start.
pub(crate) async fn identify_rows(connection: &Connection, schema: &Schema) -> Result<(), Error> {
    let names: Vec<_> = TABLES.iter().map(|it| it.name).chain(["outbox_settings"]).collect();
    let script = include_str!("../../migrations/shared/replica-identity.sql")
        .replace("@schema@", &schema.to_string())
        .replace("@tables@", &names.join(","));
    connection.script(&script).await
}

/// Declares the unique indexes as primary keys, for tools that look for those. Returns false if a table is in use.
pub(crate) async fn declare_keys(connection: &Connection, schema: &Schema) -> Result<bool, Error> {
    let query = format!(
        "SELECT relname::text FROM pg_index JOIN pg_class ON oid = indrelid \
         WHERE relnamespace = '{schema}'::regnamespace AND indisprimary"
    );
    let declared = connection.texts(&query).await?;
    let mut is_complete = true;
    for name in TABLES.iter().map(|it| it.name).filter(|name| !declared.iter().any(|it| it == name))
    {
        let table = format!("{schema}.{name}");
        let script = format!(
            "LOCK {table} NOWAIT; ALTER TABLE {table} ADD PRIMARY KEY USING INDEX {name}_pkey, REPLICA IDENTITY DEFAULT"
        );
        // The second code means that another sink was faster.
        let busy = [SqlState::LOCK_NOT_AVAILABLE, SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE];
        match connection.pipelined(connection.script(&script)).await {
            Err(error) if error.code().is_some_and(|it| busy.contains(it)) => is_complete = false,
            other => other?,
        }
    }
    Ok(is_complete)
}

/// The objects of users that can refuse a row. PostgreSQL does not say which expression has failed.
pub(crate) async fn suspects(
    connection: &Connection,
    schema: &Schema,
) -> Result<Vec<String>, Error> {
    let tables: Vec<_> =
        TABLES.iter().map(|it| format!("'{schema}.{}'::regclass", it.name)).collect();
    let tables = tables.join(", ");
    let own = SECONDARY.map(|it| format!("{}_{}", it.0, it.1)).join(",");
    let query = format!(
        "SELECT name FROM ( \
             SELECT indrelid, 'the index ' || relname FROM pg_index JOIN pg_class ON oid = indexrelid \
             WHERE coalesce(indexprs, indpred) IS NOT NULL AND relname <> ALL ('{{transactions_body_hash,{own}}}') \
             UNION SELECT tgrelid, 'the trigger ' || tgname FROM pg_trigger WHERE NOT tgisinternal \
             UNION SELECT conrelid, 'the constraint ' || conname FROM pg_constraint WHERE contype IN ('c', 'f') \
             UNION SELECT attrelid, 'the column ' || attname FROM pg_attribute WHERE attgenerated <> '' \
         ) added (relation, name) WHERE relation IN ({tables}) ORDER BY name"
    );
    connection.texts(&query).await
}
