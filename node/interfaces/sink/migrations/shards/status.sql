-- The views of ledger/12-status.sql, in the notation of views.sql.

CREATE OR REPLACE VIEW statuses AS {{
    SELECT @name@ AS shard, s.* FROM @shard@.statuses s
    WHERE NOT EXISTS (SELECT FROM @shard@.assets a WHERE a.id = s.id AND a.home_id IS NOT NULL)
}};
COMMENT ON VIEW statuses IS 'The status of the assets and attestations of all shards, each as its home has it now.';

CREATE OR REPLACE VIEW retirements AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, r.id, a.asset_id, amount, withdrawn, late, height, time, signers
    FROM @shard@.retirements r JOIN @assets@ a ON a.id = r.asset_id WHERE height <= @height@
}}) merged;
COMMENT ON VIEW retirements IS 'The retirements and withdrawals of all shards.';
