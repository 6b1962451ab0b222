-- As step 10, it changes no earlier view. withdrawn.sql does that.

-- The same as `Query::final_withdrawal`. The outputs of an arrival or a refund are not issued.
CREATE FUNCTION final_withdrawal(asset text) RETURNS text LANGUAGE sql STABLE STRICT PARALLEL SAFE
SET search_path = @schema@, pg_temp SET jit = off AS $$
    WITH steps AS (
        SELECT t.id, t.height, t.index, t.metadata #>> '{$cairn,authority,act}' = 'withdraw' AS is_withdrawal,
               (SELECT sum(CASE WHEN o.retired THEN -o.amount
                                WHEN t.operation = 'CREATE' AND NOT coalesce(t.metadata->'$cairn' ?| '{arrival,refund}', false)
                                THEN o.amount ELSE 0 END)
                FROM outputs o WHERE o.transaction_id = t.id) AS change
        FROM transactions t
        WHERE t.asset_id = asset AND EXISTS (SELECT FROM transactions WHERE asset_id = asset AND metadata->'$cairn' ? 'authority')),
    totals AS (
        SELECT bool_or(is_withdrawal) OVER so_far AND sum(change) OVER so_far = 0 AS has_ended
        FROM steps WINDOW so_far AS (ORDER BY height, index))
    SELECT id FROM steps WHERE is_withdrawal AND EXISTS (SELECT FROM totals WHERE has_ended)
    ORDER BY height DESC, index DESC LIMIT 1
$$;
COMMENT ON FUNCTION final_withdrawal IS 'Internal: the last withdrawal of an asset that has been without shares since its first one.';

-- In a view, PostgreSQL overestimates the walk through the ancestors so much that it compiles the query, which takes
-- seconds. The subqueries in the select list and the OFFSET keep it from reading whole tables for one asset.
-- The same order as `AssetState::status`. A test compares the two.
CREATE OR REPLACE FUNCTION asset_status(asset text) RETURNS text LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE
SET search_path = @schema@, pg_temp SET jit = off SET enable_seqscan = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    lineage_of record;
    member text;
    state record;
BEGIN
    WITH RECURSIVE lineage (id) AS (
        SELECT asset COLLATE "C"
        UNION SELECT parent_id FROM lineage, LATERAL (SELECT parent_id FROM parents WHERE asset_id = lineage.id OFFSET 0) p)
    SELECT array_agg(id ORDER BY id <> asset) FILTER (
               WHERE (SELECT true FROM freezes WHERE about_asset = lineage.id LIMIT 1)
                  OR (SELECT true FROM transactions WHERE asset_id = lineage.id AND metadata->'$cairn' ? 'authority' LIMIT 1))
               AS with_acts,
           bool_or(id <> asset AND (SELECT home_id IS NOT NULL FROM assets WHERE id = lineage.id)) AS has_voucher,
           EXISTS (SELECT FROM unspent WHERE asset_id = asset)
               OR EXISTS (SELECT FROM move_steps WHERE asset_id = asset) AS has_shares,
           bool_or((SELECT expires_at <= now() FROM expiries WHERE asset_id = lineage.id)) AS is_expired
    INTO lineage_of FROM lineage;

    FOREACH member IN ARRAY coalesce(lineage_of.with_acts, '{}') LOOP
        SELECT withdrawn_by, frozen_by INTO state FROM asset_states WHERE id = member;
        IF state.withdrawn_by IS NOT NULL OR state.frozen_by IS NOT NULL THEN
            RETURN CASE WHEN member <> asset THEN 'tainted' WHEN state.withdrawn_by IS NOT NULL THEN 'withdrawn' ELSE 'frozen' END;
        ELSIF member <> asset AND final_withdrawal(member) IS NOT NULL THEN
            RETURN 'tainted';
        END IF;
    END LOOP;
    RETURN CASE WHEN NOT lineage_of.has_shares THEN 'retired'
                WHEN lineage_of.is_expired THEN 'expired'
                WHEN lineage_of.has_voucher THEN 'unchecked'
                ELSE 'in_force' END;
END $$;

CREATE VIEW recalls AS
SELECT f.about_asset AS asset_id, t.metadata #>> '{$cairn,recall}' AS lot_id, f.id AS frozen_by
FROM current_freezes f JOIN transactions t USING (id) JOIN assets a ON (a.id, a.class) = (f.about_asset, f.class)
WHERE t.metadata->'$cairn' ? 'recall';
COMMENT ON VIEW recalls IS 'The assets that the recall of a lot keeps frozen. A freeze from before protocol 7 names its lot only in its reason.';
COMMENT ON COLUMN recalls.asset_id IS 'The id of the frozen asset.';
COMMENT ON COLUMN recalls.lot_id IS 'The id of the lot, as its home has it.';
COMMENT ON COLUMN recalls.frozen_by IS 'The id of the freeze.';
