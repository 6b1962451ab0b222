CREATE TABLE members (
    shard    text PRIMARY KEY,
    chain_id text COLLATE "C" NOT NULL UNIQUE
);
COMMENT ON TABLE members IS 'Internal: the schemas whose sinks merge into this one.';

-- Shares would count twice if the views had an arrival without its lock. So a shard counts only up to its first delivery
-- of locks from a block that does not count, and that can hold back further shards. Blocks of the other shard are
-- compared by their times, which keep growing after a restore, unlike heights.
CREATE FUNCTION shard_heights() RETURNS TABLE (shard text, chain_id text, height bigint, waits_for text)
LANGUAGE plpgsql STABLE PARALLEL SAFE ROWS 8 SET search_path = @schema@, pg_temp SET enable_seqscan = off SET jit = off AS $$
DECLARE
    shards text[];
    chains text[];
    heights bigint[];
    times timestamptz[];
    causes text[];
    pending integer[];
    source integer;
    held record;
BEGIN
    SELECT array_agg(p.shard), array_agg(p.chain_id), array_agg(p.height), array_agg(coalesce(p.time, '-infinity')),
           array_agg(NULL::text)
    INTO shards, chains, heights, times, causes FROM shard_positions p;
    pending := ARRAY(SELECT generate_subscripts(chains, 1));
    WHILE cardinality(pending) > 0 LOOP
        source := pending[1];
        pending := array_remove(pending, source);
        FOR held IN
            SELECT array_position(shards, d.shard) AS target, min(d.height) AS height, min(d.time) AS time
            FROM shard_deliveries d WHERE d.from_chain = chains[source] AND d.from_time > times[source] GROUP BY d.shard
        LOOP
            IF held.height <= heights[held.target] THEN
                heights[held.target] := held.height - 1;
                times[held.target] := held.time - interval '1 microsecond';
                causes[held.target] := coalesce(causes[source], chains[source]);
                pending := pending || held.target;
            END IF;
        END LOOP;
    END LOOP;
    RETURN QUERY SELECT * FROM unnest(shards, chains, heights, causes);
END $$;
COMMENT ON FUNCTION shard_heights IS 'Internal: the greatest heights at which every arrival has its lock.';
