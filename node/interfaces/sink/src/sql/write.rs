//! The transactions that move the position together with the rows. Each returns false, and changes nothing, if the
//! position is not the expected one.

use std::pin::pin;

use cairn_feed::Position;
use futures_util::SinkExt;

use crate::sql::{
    Connection, Error, Schema,
    binary::{Parameters, TableRows},
    position,
    rows::Changes,
    tables::TABLES,
    timed,
};

/// From so many transactions on, the work that COPY saves outweighs its three round trips for each table.
const COPY_FROM: u64 = 500;

/// A move of the position.
pub(crate) struct Step<'a> {
    pub(crate) connection: &'a Connection,
    pub(crate) schema: &'a Schema,
    pub(crate) from: &'a Position,
    pub(crate) to: &'a Position,
}

impl Step<'_> {
    /// Adds the rows of the blocks between the two positions. `erases` says whether they or the tables have an erasure.
    pub(crate) async fn append(&self, mut changes: Changes, erases: bool) -> Result<bool, Error> {
        changes.tables.retain(|it| it.count > 0);
        if changes.transactions < COPY_FROM {
            self.insert(changes, erases).await
        } else {
            self.copy(changes, erases).await
        }
    }

    /// Removes the rows of the blocks after `to`.
    pub(crate) async fn rewind(&self) -> Result<bool, Error> {
        let Self { connection, schema, .. } = self;
        let height = self.to.height;
        position::lock(connection, schema).await?;
        let is_moved = !connection.rows(&self.advance()).await?.is_empty();
        if is_moved {
            let mut script = format!(
                "INSERT INTO {schema}.unspent (transaction_id, output_index, height, asset_id, amount, owner) \
                 SELECT transaction_id, output_index, o.height, o.asset_id, o.amount, o.owner \
                 FROM {schema}.spends s JOIN {schema}.outputs o USING (transaction_id, output_index) \
                 WHERE s.height > {height} AND o.height <= {height} ON CONFLICT DO NOTHING"
            );
            for table in TABLES {
                script += &format!("; DELETE FROM {schema}.{} WHERE height > {height}", table.name);
            }
            connection.watched(connection.batch_execute(&script)).await?;
        }
        connection.commit().await.map(|()| is_moved)
    }

    /// One round trip.
    async fn insert(&self, changes: Changes, erases: bool) -> Result<bool, Error> {
        const IS_MOVED: &str = "EXISTS (SELECT FROM moved)";
        let Self { connection, schema, .. } = self;
        let mut parameters = Parameters::default();
        let mut statement = format!("WITH moved AS ({})", self.advance());
        for rows in changes.tables {
            let name = rows.table.name;
            let columns = rows.table.names();
            let select = rows.select(&mut parameters);
            statement += &format!(
                ", {name} AS (INSERT INTO {schema}.{name} ({columns}) {select} WHERE {IS_MOVED})"
            );
        }
        if changes.spent.count > 0 {
            let delete = self.delete_spent(&changes.spent, &mut parameters);
            statement += &format!(", spent AS ({delete} AND {IS_MOVED})");
        }
        statement += " SELECT FROM moved";
        let parameters = parameters.typed();
        let insert = timed(connection.query_typed(&statement, &parameters));
        let both = async {
            let (moved, erased) = futures_util::future::join(insert, self.erase(erases)).await;
            moved.and_then(|moved| erased.map(|()| moved))
        };
        let moved = connection.pipelined(both).await?;
        Ok(!moved.is_empty())
    }

    async fn copy(&self, changes: Changes, erases: bool) -> Result<bool, Error> {
        let Self { connection, schema, .. } = self;
        connection.begin().await?;
        if connection.rows(&self.advance()).await?.is_empty() {
            return connection.commit().await.map(|()| false);
        }
        for rows in changes.tables {
            let name = rows.table.name;
            let columns = rows.table.names();
            let statement = format!("COPY {schema}.{name} ({columns}) FROM STDIN (FORMAT binary)");
            // The driver prepares a named statement, and closes it before this transaction ends.
            let copy = async {
                let mut input = pin!(connection.copy_in(&statement).await?);
                input.send(rows.into_copy()).await?;
                input.finish().await
            };
            timed(copy).await?;
        }
        let mut parameters = Parameters::default();
        let delete = self.delete_spent(&changes.spent, &mut parameters);
        timed(connection.execute_typed(&delete, &parameters.typed())).await?;
        self.erase(erases).await?;
        connection.commit().await.map(|()| true)
    }

    async fn erase(&self, erases: bool) -> Result<(), Error> {
        if !erases {
            return Ok(());
        }
        self.connection
            .script(&format!("SELECT {}.apply_erasures({})", self.schema, self.from.height))
            .await
    }

    fn advance(&self) -> String {
        position::advance(self.schema, self.from, self.to)
    }

    /// Looks up each row by its key. For a join the planner could choose to read the whole table for each block.
    fn delete_spent(&self, spent: &TableRows, parameters: &mut Parameters) -> String {
        let schema = self.schema;
        let spent = spent.select(parameters);
        format!(
            "DELETE FROM {schema}.unspent WHERE ctid = ANY (ARRAY(SELECT (SELECT ctid FROM {schema}.unspent u \
             WHERE (u.transaction_id, u.output_index) = (s.transaction_id, s.output_index)) FROM ({spent}) s))"
        )
    }
}
