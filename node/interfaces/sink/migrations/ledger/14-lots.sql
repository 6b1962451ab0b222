-- As step 10, it changes no earlier view. withdrawn.sql does that.

-- The outputs of an arrival or a refund are not issued.
CREATE FUNCTION lot_steps(asset text)
RETURNS TABLE (id text, number bigint, is_withdrawal boolean, retires boolean, leaves_none boolean, away numeric)
LANGUAGE sql STABLE STRICT PARALLEL SAFE SET search_path = @schema@, pg_temp SET jit = off AS $$
    SELECT t.id, row_number() OVER so_far, t.metadata #>> '{$cairn,authority,act}' = 'withdraw',
           o.issued_less_retired < 0, sum(o.issued_less_retired - o.moved_out) OVER so_far = 0, sum(o.moved_out) OVER so_far
    FROM transactions t, LATERAL (
        SELECT sum(CASE WHEN retired THEN -amount
                        WHEN t.operation = 'CREATE' AND NOT coalesce(t.metadata->'$cairn' ?| '{arrival,refund}', false)
                        THEN amount ELSE 0 END) AS issued_less_retired,
               sum(CASE WHEN t.metadata->'$cairn' ?| '{arrival,refund}' THEN -amount
                        WHEN output_index = (t.metadata #>> '{$cairn,move,output}')::numeric THEN amount ELSE 0 END) AS moved_out
        FROM outputs WHERE transaction_id = t.id) o
    WHERE t.asset_id = asset WINDOW so_far AS (ORDER BY t.height, t.index)
$$;
COMMENT ON FUNCTION lot_steps IS 'Internal: after each transaction of an asset, whether it has shares here, and elsewhere.';

-- The same as `Ending::withdrawal`.
CREATE FUNCTION final_withdrawal(asset text) RETURNS text LANGUAGE sql STABLE STRICT PARALLEL SAFE
SET search_path = @schema@, pg_temp SET jit = off AS $$
    WITH steps AS (
        SELECT *, retires AND leaves_none AND away = min(away) OVER (ORDER BY number DESC) AS ends FROM lot_steps(asset)
        WHERE EXISTS (SELECT FROM transactions WHERE asset_id = asset AND metadata->'$cairn' ? 'authority'))
    SELECT id FROM steps
    WHERE is_withdrawal AND (SELECT min(number) FILTER (WHERE is_withdrawal) <= max(number) FILTER (WHERE ends) FROM steps)
    ORDER BY number DESC LIMIT 1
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
           array_agg(id) FILTER (WHERE (id <> asset OR NOT EXISTS (SELECT FROM unspent WHERE asset_id = asset))
                                   AND (SELECT true FROM move_steps WHERE asset_id = lineage.id LIMIT 1)) AS with_moves,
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
                -- The same as `Ending::is_elsewhere`.
                WHEN lineage_of.with_moves IS NOT NULL AND EXISTS (
                    SELECT FROM assets a JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version)
                    WHERE a.id = ANY (lineage_of.with_moves) AND 'withdraw' = ANY (c.powers)
                      AND (SELECT max(number) FILTER (WHERE leaves_none) > max(number) FILTER (WHERE away <= 0) FROM lot_steps(a.id))
                ) THEN 'unchecked'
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
