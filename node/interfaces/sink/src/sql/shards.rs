//! The views over the schemas of several shards.
//!
//! Each sink enters its schema into the table `members` of the merged schema, and writes the views for all members.
//! No sink waits for another: the views choose heights at which the shards fit together.

use cairn_ledger::ids::ChainId;

use crate::sql::{
    Connection, Error, Schema, Settings,
    migration::{LEDGER, LEDGER_STEPS, applied, begin_change, migrate},
};

/// The component of the merged schema, and its steps. A step that changes the views drops the view `shards`.
const SHARDS: &str = "shards";
const STEPS: [&str; 3] = [
    include_str!("../../migrations/shards/1-members.sql"),
    include_str!("../../migrations/shared/addresses.sql"),
    include_str!("../../migrations/shared/times.sql"),
];
const VIEWS: &str = include_str!("../../migrations/shards/views.sql");

/// Views that need a later step of each member, each with the name of a view that this step makes.
const LATER_VIEWS: [(&str, &str); 4] = [
    ("holdings", include_str!("../../migrations/shards/registers.sql")),
    ("asset_states", include_str!("../../migrations/shards/states.sql")),
    ("statuses", include_str!("../../migrations/shards/status.sql")),
    ("recalls", include_str!("../../migrations/shards/lots.sql")),
];
const EXPIRED: &str = include_str!("../../migrations/shards/expired.sql");

/// The assets of a shard by their merged ids. Two queries can each use an index, which one with CASE could not.
/// A ledger that is no shard can give its asset the id of any other, so its vouchers keep their own ids.
const ASSETS: [&str; 2] = [
    "(SELECT id, id AS asset_id, coalesce(home_chain, @chain@) AS home_chain FROM @shard@.assets \
      WHERE home_chain IS NULL OR NOT home_chain = ANY (@chains@))",
    "(SELECT id, home_id AS asset_id, home_chain FROM @shard@.assets \
      WHERE home_id IS NOT NULL AND home_chain = ANY (@chains@))",
];

/// Fails if the views would get the schema of a ledger's tables.
pub(crate) async fn check_settings(
    connection: &Connection,
    settings: &Settings,
) -> Result<(), Error> {
    let Some(merged) = &settings.merge_into else { return Ok(()) };
    if *merged == settings.schema
        || applied(connection, merged, LEDGER, &LEDGER_STEPS).await? > Some(0)
    {
        return Err(Error::Config(format!(
            "the schema {} is for the tables of one ledger: give each shard its own `schema`, and all of them \
             a further one to merge into",
            merged.name()
        )));
    }
    Ok(())
}

/// Fails if the tables of a ledger would get the schema of the views.
pub(crate) async fn reject_merged(connection: &Connection, schema: &Schema) -> Result<(), Error> {
    if applied(connection, schema, SHARDS, &STEPS).await? > Some(0) {
        return Err(Error::Config(format!(
            "the schema {0} has the views over all shards: name the `schema` of this shard, which {0}.shards lists",
            schema.name()
        )));
    }
    Ok(())
}

/// Adds the sink's schema to the views. If they have it already, it takes no lock for which a reader would wait.
pub(crate) async fn merge(
    connection: &Connection,
    settings: &Settings,
    chain: ChainId,
) -> Result<(), Error> {
    let Some(merged) = &settings.merge_into else { return Ok(()) };
    let name = settings.schema.name();
    migrate(connection, merged, SHARDS, &STEPS).await?;
    begin_change(connection, merged).await?;
    let is_current = format!(
        "SELECT FROM members WHERE (shard, chain_id) = ('{name}', '{chain}') AND to_regclass('shards') IS NOT NULL"
    );
    let failed =
        |it: Error| it.context(format!("cannot add {name} to the views of {}", merged.name()));
    let is_new = connection.rows(&is_current).await?.is_empty();
    if is_new {
        register(connection, name, chain).await?;
        connection.script(&views(VIEWS, &members(connection).await?)).await.map_err(failed)?;
    }
    // In an upgrade the last sink writes these, and none waits for another. An earlier sink joins without them.
    for (view, text) in LATER_VIEWS {
        let schemas_in_view = format!(
            "SELECT c.relnamespace FROM pg_rewrite r \
             JOIN pg_depend d ON (d.classid, d.objid) = ('pg_rewrite'::regclass, r.oid) \
             JOIN pg_class c ON (d.refclassid, d.refobjid) = ('pg_class'::regclass, c.oid) \
             WHERE r.ev_class = to_regclass('{view}')"
        );
        let is_due = format!(
            "SELECT FROM members \
             HAVING bool_or({is_new} OR to_regnamespace(quote_ident(shard)) NOT IN ({schemas_in_view})) \
             AND bool_and(to_regclass(format('%I.{view}', shard)) IS NOT NULL)"
        );
        if !connection.rows(&is_due).await?.is_empty() {
            connection.script(&views(text, &members(connection).await?)).await.map_err(failed)?;
        }
    }
    connection.script(&views(EXPIRED, &members(connection).await?)).await.map_err(failed)?;
    connection.commit().await
}

/// Enters a schema and forgets the dropped ones.
async fn register(connection: &Connection, name: &str, chain: ChainId) -> Result<(), Error> {
    let change = format!(
        "DELETE FROM members WHERE shard = '{name}' OR to_regclass(format('%I.position', shard)) IS NULL; \
         INSERT INTO members VALUES ('{name}', '{chain}') ON CONFLICT DO NOTHING"
    );
    connection.script(&change).await?;
    let twin =
        format!("SELECT shard FROM members WHERE chain_id = '{chain}' AND shard <> '{name}'");
    if let Some(twin) = connection.texts(&twin).await?.pop() {
        return Err(Error::Config(format!(
            "the schema {twin} has this shard already, and its shares would count twice: set `schema` to {twin}, \
             or drop the schema {name} and let the sink read the right shard"
        )));
    }
    Ok(())
}

async fn members(connection: &Connection) -> Result<Vec<Schema>, Error> {
    let names = connection.texts("SELECT shard FROM members ORDER BY shard").await?;
    names
        .iter()
        .map(|it| it.parse().map_err(|why| Error::Config(format!("members has {it:?}: {why}"))))
        .collect()
}

/// Repeats each query between double braces for all members.
fn views(text: &str, members: &[Schema]) -> String {
    let parts = text.split("{{").map(|part| {
        let Some((query, rest)) = part.split_once("}}") else { return part.to_owned() };
        let mut queries = Vec::from(ASSETS.map(|assets| query.replace("@assets@", assets)));
        queries.dedup();
        let query = queries
            .join("UNION ALL")
            .replace("@chains@", "ARRAY(SELECT chain_id FROM heights)")
            .replace("@chain@", "(SELECT chain_id FROM @shard@.position)")
            .replace("@height@", "(SELECT height FROM heights WHERE shard = @name@)");
        let each = members.iter().map(|it| {
            query
                .replace("@shard@", &it.to_string())
                .replace("@name@", &format!("text '{}'", it.name()))
        });
        each.collect::<Vec<_>>().join("UNION ALL") + rest
    });
    parts.collect()
}
