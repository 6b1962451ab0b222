//! The row of the table `position`.

use cairn_feed::{Position, SinkError};
use cairn_ledger::ids::ChainId;

use crate::sql::{
    Connection, Error, Schema,
    migration::{LEDGER, LEDGER_STEPS},
};

const COLUMNS: &str = "chain_id, height, block_id, time, time_ms, cursor";

/// `None` if the row is missing, or its columns contradict each other.
pub(crate) async fn read(
    connection: &Connection,
    schema: &Schema,
    chain: ChainId,
) -> Result<Option<Position>, Error> {
    let query = format!(
        "SELECT cursor, concat_ws(' ', chain_id, height, block_id, time_ms), \
                coalesce(extract(epoch FROM time), 0) * 1000 = time_ms FROM {schema}.position"
    );
    let Some(row) = connection.rows(&query).await?.pop() else { return Ok(None) };
    let Ok(stored) = row.try_get::<_, &str>(0)?.parse::<Position>() else { return Ok(None) };
    if stored.chain != chain {
        return Err(other_chain(schema, &stored.chain.to_string(), chain).into());
    }
    let columns = format!("{chain} {} {} {}", stored.height, stored.block, stored.time_ms);
    Ok((row.try_get::<_, &str>(1)? == columns && row.try_get(2)?).then_some(stored))
}

/// The error for tables of another chain. Sink and resolver run in one process, and either may find it first.
pub fn other_chain(schema: &Schema, found: &str, chain: ChainId) -> SinkError {
    SinkError::stop(format!(
        "the schema {} has the chain {found}, and the ledger is another chain, {chain}: \
         choose another `schema`, unless the sink reads the wrong ledger",
        schema.name()
    ))
}

/// The statement that adds the row, unless the tables are in use.
pub(crate) fn initialize(schema: &Schema, beginning: &Position) -> String {
    format!(
        "INSERT INTO {schema}.position ({COLUMNS}) SELECT {} \
         WHERE NOT EXISTS (SELECT FROM {schema}.blocks) ON CONFLICT DO NOTHING",
        values(beginning)
    )
}

/// The statement that returns a row if it moves the position. It does not after a migration by a newer version.
pub(crate) fn advance(schema: &Schema, from: &Position, to: &Position) -> String {
    format!(
        "UPDATE {schema}.position SET ({COLUMNS}) = ({}) WHERE height = {} AND block_id = '{}' \
         AND NOT EXISTS (SELECT FROM {schema}.migrations WHERE component = '{LEDGER}' AND number > {}) \
         RETURNING pg_notify('{}', height::text)::text",
        values(to),
        from.height,
        from.block,
        LEDGER_STEPS.len(),
        schema.name(),
    )
}

/// The statements that write the row, whatever the table has.
pub(crate) fn replace(schema: &Schema, position: &Position) -> String {
    let values = values(position);
    format!(
        "DELETE FROM {schema}.position; INSERT INTO {schema}.position ({COLUMNS}) VALUES ({values})"
    )
}

/// Begins a transaction during which no sink writes. A sink waits for this lock before it takes the snapshot of its
/// statement, which it would not for a lock on the row. Readers do not wait.
pub(crate) async fn lock(connection: &Connection, schema: &Schema) -> Result<(), Error> {
    connection.begin().await?;
    connection.script(&format!("LOCK {schema}.position IN SHARE ROW EXCLUSIVE MODE")).await
}

fn values(position: &Position) -> String {
    let Position { chain, height, block, time_ms, .. } = position;
    let time = format!("timestamptz 'epoch' + nullif({time_ms}, 0) * interval '1 millisecond'");
    let cursor = position.to_string().replace('\\', r"\\").replace('\'', "''");
    format!("'{chain}', {height}, '{block}', {time}, {time_ms}, E'{cursor}'")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_error_for_another_chain_names_no_flag() {
        let said = other_chain(&Schema::default(), "ab", ChainId([0; 32])).to_string();
        assert!(said.contains("another `schema`") && !said.contains("--"), "{said}");
    }
}
