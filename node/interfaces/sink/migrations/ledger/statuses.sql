-- The status of an asset comes from the function of step 13. As escrows.sql, each start tries this until it has the lock.
SET LOCAL search_path = @schema@;
SET LOCAL lock_timeout = '200ms';
DO $$
BEGIN
    PERFORM FROM pg_class
    WHERE oid = to_regclass('statuses') AND pg_has_role(relowner, 'USAGE')
      AND pg_get_viewdef(to_regclass('statuses')) NOT LIKE '%successor%';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    CREATE OR REPLACE VIEW statuses AS
    SELECT a.id, text 'asset' AS kind, a.class, e.expires_at, asset_status(a.id) COLLATE "default" AS status
    FROM assets a LEFT JOIN expiries e ON e.asset_id = a.id
    UNION ALL
    SELECT s.id, 'attestation', s.class, e.expires_at,
           CASE WHEN ending.metadata->'$cairn' ? 'authority' THEN 'withdrawn'
                WHEN ending.id IS NOT NULL THEN 'retired'
                WHEN e.expires_at <= now() THEN 'expired'
                ELSE 'in_force' END
    FROM statements s JOIN transactions t USING (id)
    LEFT JOIN expiries e ON e.asset_id = s.id
    LEFT JOIN spends ON spends.transaction_id = s.id
    LEFT JOIN transactions ending ON ending.id = spends.spent_by
    WHERE NOT t.metadata->'$cairn' ?| '{freeze,custody,motion,successor,allow}';
EXCEPTION WHEN lock_not_available THEN
END $$;
