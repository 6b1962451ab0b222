-- src/shards.rs repeats each query between double braces for all shards, and joins the results by UNION ALL. In it:
--   shard   the schema                 height  the last block that counts      assets  id, asset_id and home_chain
--   name    the schema as a text       chain   the id of the shard's chain     chains  the ids of all shards

CREATE OR REPLACE VIEW shard_positions AS
SELECT shard, name, chain_id, coalesce(height, 0) AS height, time
FROM ({{ SELECT @name@ AS shard, chain_id, height, time FROM @shard@.position }}) sinks
FULL JOIN (
    SELECT chain_id, min(name) AS name FROM ({{ SELECT chain_id, name FROM @shard@.links WHERE is_shard }}) links
    GROUP BY chain_id
) linked USING (chain_id);
COMMENT ON VIEW shard_positions IS 'Internal: how far each sink has come. A shard without a sink is at height 0.';

CREATE OR REPLACE VIEW shard_deliveries AS {{
    SELECT @name@ AS shard, height, time, from_chain, from_time FROM @shard@.deliveries
    WHERE locks > 0 AND from_chain NOT IN (SELECT chain_id FROM @shard@.links WHERE state = 'closed')
}};
COMMENT ON VIEW shard_deliveries IS 'Internal: the blocks of other ledgers on which arrivals depend.';

CREATE OR REPLACE VIEW shards AS
WITH positions AS (SELECT * FROM shard_positions)
SELECT p.shard, p.name, p.chain_id, h.height, p.height AS sink_height, coalesce(cause.shard, cause.name) AS waits_for
FROM positions p JOIN shard_heights() h USING (chain_id) LEFT JOIN positions cause ON cause.chain_id = h.waits_for;
COMMENT ON VIEW shards IS 'Each shard with the height up to which the views have its blocks, and the sink that holds it back.';

-- The conditions are outside the union, so that a join looks up single rows.
CREATE OR REPLACE VIEW assets AS
SELECT shard, id, height, time, issuers, class, class_version, data, home_chain FROM ({{
    SELECT @name@ AS shard, id, height, time, issuers, class, class_version, data, home_id, @chain@ AS home_chain
    FROM @shard@.assets
}}) merged
WHERE home_id IS NULL
  AND height <= ((SELECT jsonb_object_agg(shard, height) FROM shard_heights() WHERE shard IS NOT NULL) -> shard)::bigint;
COMMENT ON VIEW assets IS 'The assets that were created on the shards, each on its home.';

CREATE OR REPLACE VIEW transactions AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, t.id, t.height, index, time, operation, kind, a.asset_id, home_chain, signers, metadata,
           group_hash, idempotency_key, payer, erased
    FROM @shard@.transactions t JOIN @assets@ a ON a.id = t.asset_id WHERE t.height <= @height@
}} UNION ALL {{
    SELECT @name@, id, height, index, time, operation, kind, asset_id, NULL, signers, metadata,
           group_hash, idempotency_key, payer, erased
    FROM @shard@.transactions t
    WHERE height <= @height@ AND NOT EXISTS (SELECT FROM @shard@.assets a WHERE a.id = t.asset_id)
}}) merged;
COMMENT ON VIEW transactions IS 'The committed transactions of all shards.';

-- The second bound of the heights of spends makes the planner expect few rows.
CREATE OR REPLACE VIEW unspent AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, transaction_id, output_index, u.height, a.asset_id, home_chain, u.amount, u.owner,
           owners, signatures, escrow_receiver, escrow_until
    FROM @shard@.unspent u JOIN @assets@ a ON a.id = u.asset_id
    LEFT JOIN @shard@.outputs USING (transaction_id, output_index)
    WHERE u.height <= @height@
}} UNION ALL {{
    SELECT @name@, transaction_id, output_index, o.height, a.asset_id, home_chain, amount, owner,
           owners, signatures, escrow_receiver, escrow_until
    FROM @shard@.spends s JOIN @shard@.outputs o USING (transaction_id, output_index) JOIN @assets@ a ON a.id = o.asset_id
    WHERE s.height > @height@ AND s.height <= (SELECT height FROM @shard@.position) AND o.height <= @height@
      AND @height@ < (SELECT height FROM @shard@.position)
}}) merged;
COMMENT ON VIEW unspent IS 'The unspent outputs with shares, on all shards.';

CREATE OR REPLACE VIEW balances AS
SELECT owner, asset_id, home_chain,
       coalesce(sum(amount) FILTER (WHERE is_own), 0) AS own,
       coalesce(sum(amount) FILTER (WHERE NOT is_own AND receiver IS NULL), 0) AS joint,
       coalesce(sum(amount) FILTER (WHERE receiver = owner), 0) AS escrow_in,
       coalesce(sum(amount) FILTER (WHERE receiver <> owner), 0) AS escrow_out
FROM (
    SELECT owner, asset_id, home_chain, amount, true AS is_own, NULL AS receiver FROM unspent WHERE owner IS NOT NULL
    UNION ALL
    SELECT key, asset_id, home_chain, amount, false, escrow_receiver FROM unspent, unnest(owners) key WHERE owner IS NULL
) owned
GROUP BY owner, asset_id, home_chain;
COMMENT ON VIEW balances IS 'What each key has of each asset on all shards. Shares in transit belong to no key.';

CREATE OR REPLACE VIEW holders AS
SELECT asset_id, home_chain, owner, owners, signatures, escrow_receiver, sum(amount) AS amount FROM unspent
GROUP BY asset_id, home_chain, owner, owners, signatures, escrow_receiver;
COMMENT ON VIEW holders IS 'Who holds each asset on all shards. The amounts add up to the circulating shares.';

CREATE OR REPLACE VIEW move_steps AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, move_id, step, height, time, transaction_id, @chain@ AS chain_id, other_chain,
           other_chain = ANY (@chains@) AS between_shards, lock_id, a.asset_id, home_chain, amount, receivers, deadline
    FROM @shard@.move_steps m JOIN @assets@ a ON a.id = m.asset_id WHERE height <= @height@
}}) merged;
COMMENT ON VIEW move_steps IS 'The locks, arrivals, settlements and refunds of all shards.';

CREATE OR REPLACE VIEW moves AS
SELECT move_id AS id,
       CASE WHEN bool_or(step = 'refund') THEN 'refunded'
            WHEN bool_or(step = 'arrival' OR step = 'settlement' AND NOT between_shards) THEN 'arrived'
            ELSE 'locked' END AS state,
       min(CASE step WHEN 'arrival' THEN other_chain ELSE chain_id END) AS from_chain,
       min(CASE step WHEN 'arrival' THEN chain_id ELSE other_chain END) AS to_chain,
       asset_id, home_chain, amount, receivers, deadline, lock_id,
       min(transaction_id) FILTER (WHERE step = 'arrival') AS arrival_id,
       min(transaction_id) FILTER (WHERE step = 'refund') AS refund_id,
       min(time) FILTER (WHERE step = 'lock') AS locked_at,
       min(time) FILTER (WHERE step = 'arrival') AS arrived_at
FROM move_steps GROUP BY move_id, asset_id, home_chain, amount, receivers, deadline, lock_id;
COMMENT ON VIEW moves IS 'Each move once, with both of its ends.';

CREATE OR REPLACE VIEW supply AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT asset_id, home_chain, sum(retired + circulating + in_transit + outside) AS issued, sum(retired) AS retired,
       sum(circulating) AS circulating, sum(in_transit) AS in_transit, sum(outside) AS outside
FROM (
    SELECT asset_id, home_chain, 0::bigint AS retired, amount AS circulating, 0::bigint AS in_transit, 0::bigint AS outside
    FROM unspent
    UNION ALL
    SELECT asset_id, home_chain, 0::bigint, 0::bigint, net * between_shards::integer, net * (NOT between_shards)::integer
    FROM move_steps, LATERAL (SELECT CASE step WHEN 'lock' THEN amount ELSE -amount END AS net) signed
    WHERE step <> 'settlement'
    UNION ALL {{
    SELECT a.asset_id, home_chain, amount, 0::bigint, 0::bigint, 0::bigint
    FROM @shard@.outputs o JOIN @assets@ a ON a.id = o.asset_id WHERE retired AND height <= @height@
}}) parts
GROUP BY asset_id, home_chain;
COMMENT ON VIEW supply IS 'The shares of each asset: retired, circulating, in transit between shards, and outside the shards.';

CREATE OR REPLACE VIEW provenance AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, a.asset_id, home_chain, height, index, time, transaction_id, output_index, kind, signers,
           owner, owners, amount, retired, CASE WHEN counts THEN spent_by END AS spent_by,
           CASE WHEN counts THEN spent_at END AS spent_at, metadata, move_id, other_chain
    FROM @shard@.provenance p JOIN @assets@ a ON a.id = p.asset_id,
         LATERAL (SELECT spent_at <= (SELECT time FROM @shard@.blocks WHERE height = @height@) AS counts) spend
    WHERE height <= @height@
}}) merged;
COMMENT ON VIEW provenance IS 'Each output of an asset on any shard. A lock and its arrival or refund have the same move_id.';

CREATE OR REPLACE VIEW movements AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, owner, a.asset_id, home_chain, height, index, time, transaction_id, kind,
           own, joint, escrow_in, escrow_out
    FROM @shard@.movements m JOIN @assets@ a ON a.id = m.asset_id WHERE height <= @height@
}}) merged;
COMMENT ON VIEW movements IS 'The changes of balances on all shards.';

CREATE OR REPLACE VIEW current_statements AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, id, height, time, signers, about_asset, about_key, class, data FROM @shard@.statements
    WHERE height <= @height@
      AND NOT EXISTS (SELECT FROM @shard@.spends s WHERE s.transaction_id = id AND s.height <= @height@)
}}) merged;
COMMENT ON VIEW current_statements IS 'The statements of all shards that are not revoked.';

CREATE OR REPLACE VIEW parents AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT * FROM ({{
    SELECT @name@ AS shard, p.asset_id, a.asset_id AS parent_id, height
    FROM @shard@.parents p JOIN @assets@ a ON a.id = p.parent_id WHERE height <= @height@
}}) merged;
COMMENT ON VIEW parents IS 'The assets from which an asset was made.';

CREATE OR REPLACE VIEW files AS
SELECT * FROM ({{
    SELECT @name@ AS shard, transaction_id, file_index, height, name, size, sha256 FROM @shard@.files
}}) merged
WHERE height <= ((SELECT jsonb_object_agg(shard, height) FROM shard_heights() WHERE shard IS NOT NULL) -> shard)::bigint;
COMMENT ON VIEW files IS 'The files that the transactions of all shards name.';

CREATE OR REPLACE VIEW classes AS
WITH heights AS MATERIALIZED (SELECT * FROM shard_heights())
SELECT *, version = max(version) OVER (PARTITION BY chain_id, name) AS is_current FROM (
    SELECT DISTINCT ON (chain_id, name, version) * FROM ({{
        SELECT @name@ AS shard, name, version, coalesce(from_chain, @chain@) AS chain_id, id, height, time, signers,
               administrators, issuers, reissuable, data
        FROM @shard@.classes WHERE height <= @height@
    }}) copies ORDER BY chain_id, name, version, signers IS NULL, shard
) merged;
COMMENT ON VIEW classes IS 'Each version of each class once, if possible from the shard that declared it.';
