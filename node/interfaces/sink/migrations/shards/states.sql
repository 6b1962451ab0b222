-- The views of ledger/11-states.sql, in the notation of views.sql.

CREATE OR REPLACE VIEW editors AS {{ SELECT @name@ AS shard, * FROM @shard@.editors }};
COMMENT ON VIEW editors IS 'Who may revise the records of a class, once for each shard that has the version.';

CREATE OR REPLACE VIEW acceptances AS {{ SELECT @name@ AS shard, * FROM @shard@.acceptances }};
COMMENT ON VIEW acceptances IS 'The later versions that the owners of records have accepted on all shards.';

CREATE OR REPLACE VIEW asset_states AS {{
    SELECT @name@ AS shard, s.* FROM @shard@.asset_states s JOIN @shard@.assets a USING (id) WHERE a.home_id IS NULL
}};
COMMENT ON VIEW asset_states IS 'The states of the assets that were created on the shards, each as its home has it now.';
