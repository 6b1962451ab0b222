-- The view of ledger/14-lots.sql, in the notation of views.sql.

CREATE OR REPLACE VIEW recalls AS {{
    SELECT @name@ AS shard, r.* FROM @shard@.recalls r JOIN @shard@.assets a ON a.id = r.asset_id WHERE a.home_id IS NULL
}};
COMMENT ON VIEW recalls IS 'The assets that the recall of a lot keeps frozen, each as its home has it now.';
