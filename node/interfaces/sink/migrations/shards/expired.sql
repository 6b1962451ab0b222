-- As ledger/expired.sql, in the notation of views.sql.
SET LOCAL lock_timeout = '200ms';
DO $$
BEGIN
    PERFORM FROM pg_class
    WHERE oid = to_regclass('current_statements') AND pg_has_role(relowner, 'USAGE')
      AND pg_get_viewdef(to_regclass('current_statements')) NOT LIKE '%''allow''%'
      AND NOT EXISTS (SELECT FROM members WHERE to_regclass(format('%I.expiries', shard)) IS NULL);
    IF NOT FOUND THEN
        RETURN;
    END IF;
    CREATE OR REPLACE VIEW current_statements AS
    WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
    SELECT * FROM ({{
        SELECT @name@ AS shard, id, height, time, signers, about_asset, about_key, class, data FROM @shard@.statements
        WHERE height <= @height@
          AND NOT EXISTS (SELECT FROM @shard@.spends s WHERE s.transaction_id = id AND s.height <= @height@)
          AND NOT EXISTS (SELECT FROM @shard@.expiries e WHERE e.asset_id = id AND e.expires_at <= now())
          AND NOT EXISTS (SELECT FROM @shard@.transactions t WHERE t.id = statements.id AND t.metadata->'$cairn' ? 'allow')
    }}) merged;
    COMMENT ON VIEW current_statements IS 'The statements of all shards that are neither revoked, withdrawn nor expired.';
EXCEPTION WHEN lock_not_available THEN
END $$;
