-- As step 10, it changes no earlier view. statuses.sql does that.

-- In a view, PostgreSQL overestimates the walk through the ancestors so much that it compiles the query, which takes
-- seconds. The subqueries in the select list and the OFFSET keep it from reading whole tables for one asset.
-- The same order as `AssetState::status`. A test compares the two.
CREATE FUNCTION asset_status(asset text) RETURNS text LANGUAGE plpgsql STABLE STRICT PARALLEL SAFE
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
           EXISTS (SELECT FROM expiries WHERE asset_id = asset AND expires_at <= now()) AS is_expired
    INTO lineage_of FROM lineage;

    FOREACH member IN ARRAY coalesce(lineage_of.with_acts, '{}') LOOP
        SELECT withdrawn_by, frozen_by INTO state FROM asset_states WHERE id = member;
        IF state.withdrawn_by IS NOT NULL OR state.frozen_by IS NOT NULL THEN
            RETURN CASE WHEN member <> asset THEN 'tainted' WHEN state.withdrawn_by IS NOT NULL THEN 'withdrawn' ELSE 'frozen' END;
        END IF;
    END LOOP;
    RETURN CASE WHEN NOT lineage_of.has_shares THEN 'retired'
                WHEN lineage_of.is_expired THEN 'expired'
                WHEN lineage_of.has_voucher THEN 'unchecked'
                ELSE 'in_force' END;
END $$;
COMMENT ON FUNCTION asset_status IS 'Internal: the status of an asset, for the view statuses.';
