-- The views of registers, in the notation of views.sql. Only `holdings` counts shares, so the others have each shard as far
-- as its sink has come. Records, expiries and custodians stay on the shard that created them.

CREATE OR REPLACE VIEW class_rules AS {{ SELECT @name@ AS shard, * FROM @shard@.class_rules }};
COMMENT ON VIEW class_rules IS 'The rules of a register in each version of each class, once for each shard that has it.';

CREATE OR REPLACE VIEW revisions AS {{ SELECT @name@ AS shard, * FROM @shard@.revisions }};
COMMENT ON VIEW revisions IS 'The revisions of the records of all shards.';

CREATE OR REPLACE VIEW records AS {{ SELECT @name@ AS shard, * FROM @shard@.records }};
COMMENT ON VIEW records IS 'The records of all shards that are not deleted.';

CREATE OR REPLACE VIEW handovers AS {{ SELECT @name@ AS shard, * FROM @shard@.handovers }};
COMMENT ON VIEW handovers IS 'The changes of custodians on all shards.';

CREATE OR REPLACE VIEW current_assets AS {{
    SELECT @name@ AS shard, id, height, time, issuers, class, class_version, @chain@ AS home_chain, data, decimals, expires_at,
           frozen_by, custodian
    FROM @shard@.current_assets WHERE home_id IS NULL
}};
COMMENT ON VIEW current_assets IS 'The assets that were created on the shards, each as its home has it now.';

-- A shard can freeze a voucher before its first arrival. Until then the freeze has the id of that voucher.
CREATE OR REPLACE VIEW current_freezes AS {{
    SELECT @name@ AS shard, f.id, f.class, coalesce(a.home_id, about_asset) AS about_asset, about_key, f.height, f.time, signers,
           reason
    FROM @shard@.current_freezes f LEFT JOIN @shard@.assets a ON a.id = about_asset AND a.class = f.class
}};
COMMENT ON VIEW current_freezes IS 'The freezes that are in force. Each shard has its own.';

CREATE OR REPLACE VIEW authority_acts AS {{
    SELECT @name@ AS shard, t.id, act, t.class, coalesce(a.home_id, asset_id) AS asset_id, owners, amount, receivers, t.height,
           index, t.time, signers, reason
    FROM @shard@.authority_acts t LEFT JOIN @shard@.assets a ON a.id = asset_id AND a.class = t.class
}};
COMMENT ON VIEW authority_acts IS 'All that the authorities of classes have done on the shards.';

-- A voucher on a shard has the class too, so the sink of its home may be missing.
CREATE OR REPLACE VIEW holdings AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT owner, asset_id, home_chain, class, decimals, own, joint, escrow_in, escrow_out,
       own * unit AS own_decimal, joint * unit AS joint_decimal, escrow_in * unit AS escrow_in_decimal,
       escrow_out * unit AS escrow_out_decimal, expires_at
FROM balances JOIN (
    SELECT DISTINCT ON (asset_id, home_chain) * FROM ({{
        SELECT a.asset_id, a.home_chain, class, decimals, @shard@.in_decimals(1, decimals) AS unit, expires_at
        FROM @shard@.current_assets c JOIN @assets@ a ON a.id = c.id
    }}) copies ORDER BY asset_id, home_chain, class IS NULL
) described USING (asset_id, home_chain);
COMMENT ON VIEW holdings IS 'The rows of balances with their class, in whole shares and in its decimals.';
