-- A withdrawal counts also if an owner retires the last shares. As escrows.sql, each start tries this until it has the lock.
SET LOCAL search_path = @schema@;
SET LOCAL lock_timeout = '200ms';
DO $$
BEGIN
    PERFORM FROM pg_class
    WHERE oid = to_regclass('asset_states') AND pg_has_role(relowner, 'USAGE')
      AND pg_get_viewdef(to_regclass('asset_states')) NOT LIKE '%final_withdrawal(%';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    CREATE OR REPLACE VIEW asset_states AS
    SELECT a.id, a.class,
           coalesce(CASE WHEN c.records THEN (SELECT max(version) FROM acceptances WHERE asset_id = a.id) END, a.class_version)
               AS accepted_version,
           a.frozen_by,
           ARRAY(WITH RECURSIVE ancestors (id) AS (
                     SELECT parent_id FROM parents WHERE asset_id = a.id
                     UNION SELECT p.parent_id FROM parents p JOIN ancestors ON p.asset_id = ancestors.id)
                 SELECT p.id FROM ancestors JOIN current_assets p USING (id) WHERE p.frozen_by IS NOT NULL ORDER BY p.id) AS frozen_parents,
           CASE WHEN (c.records OR 'withdraw' = ANY (c.powers)) AND NOT EXISTS (SELECT FROM unspent WHERE asset_id = a.id) THEN (
               SELECT CASE WHEN metadata #>> '{$cairn,authority,act}' = 'withdraw' THEN id ELSE final_withdrawal(a.id) END
               FROM transactions WHERE asset_id = a.id ORDER BY height DESC, index DESC LIMIT 1) END AS withdrawn_by,
           a.expires_at, coalesce(r.deleted, false) AS deleted, r.revision, r.schema_version, r.signers AS written_by
    FROM current_assets a
    LEFT JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version)
    LEFT JOIN LATERAL (
        SELECT r.deleted, r.revision, r.signers,
               coalesce((t.metadata #>> '{$cairn,revision,class,version}')::bigint, a.class_version) AS schema_version
        FROM revisions r JOIN transactions t ON t.id = r.transaction_id
        WHERE c.records AND r.record_id = a.id ORDER BY r.height DESC, r.index DESC LIMIT 1) r ON true;
    COMMENT ON COLUMN asset_states.withdrawn_by IS 'The last withdrawal of its shares, if none is left on this ledger.';
EXCEPTION WHEN lock_not_available THEN
END $$;
