-- A record also has the powers that its owner has accepted. As escrows.sql, each start tries this until it has the locks.
SET LOCAL search_path = @schema@;
SET LOCAL lock_timeout = '200ms';
DO $$
BEGIN
    PERFORM FROM pg_class
    WHERE oid = to_regclass('holdings') AND pg_has_role(relowner, 'USAGE') AND pg_get_viewdef(to_regclass('holdings')) NOT LIKE '%acceptances%';
    IF NOT FOUND THEN
        RETURN;
    END IF;
    CREATE OR REPLACE VIEW current_assets AS
    SELECT a.id, a.height, a.time, a.issuers, a.class, a.class_version, a.home_chain, a.home_id,
           CASE WHEN c.records THEN (
               SELECT data FROM revisions WHERE record_id = a.id ORDER BY height DESC, index DESC LIMIT 1) ELSE a.data END AS data,
           coalesce(c.decimals, 0) AS decimals,
           CASE WHEN c.expires_field IS NOT NULL THEN (SELECT expires_at FROM expiries WHERE asset_id = a.id) END AS expires_at,
           CASE WHEN 'freeze' = ANY (c.powers) OR c.records THEN (
               SELECT id FROM current_freezes WHERE about_asset = a.id AND class = a.class) END AS frozen_by,
           CASE WHEN c.custody OR c.records THEN (
               SELECT custodian FROM handovers WHERE asset_id = a.id ORDER BY number DESC LIMIT 1) END AS custodian
    FROM assets a LEFT JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version);

    CREATE OR REPLACE VIEW holdings AS
    SELECT owner, asset_id, a.class, a.decimals, own, joint, escrow_in, escrow_out,
           in_decimals(own, a.decimals) AS own_decimal, in_decimals(joint, a.decimals) AS joint_decimal,
           in_decimals(escrow_in, a.decimals) AS escrow_in_decimal, in_decimals(escrow_out, a.decimals) AS escrow_out_decimal,
           expires_at,
           CASE WHEN 'freeze' = ANY (c.powers) OR c.records AND EXISTS (
                    SELECT FROM acceptances p JOIN class_rules r ON (r.name, r.version) = (p.class, p.version)
                    WHERE p.asset_id = a.id AND 'freeze' = ANY (r.powers))
           THEN coalesce(frozen_by, (
               SELECT id FROM current_freezes WHERE about_key = owner AND class = a.class)) END AS frozen_by
    FROM balances JOIN current_assets a ON a.id = asset_id
    LEFT JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version);
EXCEPTION WHEN lock_not_available THEN
END $$;
