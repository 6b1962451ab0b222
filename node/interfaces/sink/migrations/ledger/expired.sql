-- An expired attestation is not in force, and an allowance ends in further ways. As escrows.sql, each start tries this until it has the lock.
SET LOCAL search_path = @schema@;
SET LOCAL lock_timeout = '200ms';
DO $$
BEGIN
    PERFORM FROM pg_class
    WHERE oid = to_regclass('current_statements') AND pg_has_role(relowner, 'USAGE')
      AND pg_get_viewdef(to_regclass('current_statements')) NOT LIKE '%''allow''%';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    CREATE OR REPLACE VIEW current_statements AS
    SELECT * FROM statements
    WHERE id IN (SELECT transaction_id FROM unspent)
      AND NOT EXISTS (SELECT FROM expiries WHERE asset_id = statements.id AND expires_at <= now())
      AND NOT EXISTS (SELECT FROM transactions t WHERE t.id = statements.id AND t.metadata->'$cairn' ? 'allow');
    COMMENT ON VIEW current_statements IS 'The statements that are neither revoked, withdrawn nor expired.';
EXCEPTION WHEN lock_not_available THEN
END $$;
