-- As step 10, it changes no earlier view. expired.sql does that.

-- Earlier versions kept the expiries of assets only. That of an attestation which is erased by now stays unknown.
DO $$
DECLARE
    attestation record;
BEGIN
    FOR attestation IN
        SELECT s.id, s.height, s.data #>> string_to_array(t.metadata #>> '{$cairn,register,expires_field}', '.') AS expiry
        FROM statements s JOIN transactions t USING (id)
        WHERE s.class IS NOT NULL AND t.metadata #> '{$cairn,register}' ? 'expires_field' AND NOT t.erased
    LOOP
        -- PostgreSQL takes no offset above 16 hours, so the offset is subtracted as an interval.
        INSERT INTO expiries
        SELECT attestation.id, attestation.height, timezone('UTC', CASE
                   WHEN part[2] IS NULL THEN part[1]::date + interval '1 day'
                   ELSE date_trunc('milliseconds', part[1]::date + part[2]::interval)
                        - coalesce((part[3] || part[4] || ':' || coalesce(part[5], '00'))::interval, '0') END)
        FROM regexp_match(attestation.expiry, '^(.{10})(?:.([0-9:.]+)(?:[Zz]|([+-])(\d\d):?(\d\d)?))?$') part
        WHERE part IS NOT NULL;
    END LOOP;
END $$;

-- The same order as `AssetState::status`. A test compares the two.
CREATE VIEW statuses AS
SELECT s.id, text 'asset' AS kind, s.class, s.expires_at,
       CASE WHEN s.withdrawn_by IS NOT NULL THEN 'withdrawn'
            WHEN s.frozen_by IS NOT NULL THEN 'frozen'
            WHEN origin.is_tainted THEN 'tainted'
            WHEN NOT EXISTS (SELECT FROM unspent WHERE asset_id = s.id)
                 AND NOT EXISTS (SELECT FROM move_steps WHERE asset_id = s.id) THEN 'retired'
            WHEN s.expires_at <= now() THEN 'expired'
            WHEN origin.has_voucher THEN 'unchecked'
            ELSE 'in_force' END AS status
FROM asset_states s, LATERAL (
    WITH RECURSIVE ancestors (id) AS (
        SELECT parent_id FROM parents WHERE asset_id = s.id
        UNION SELECT p.parent_id FROM parents p JOIN ancestors ON p.asset_id = ancestors.id)
    SELECT bool_or(p.frozen_by IS NOT NULL OR p.withdrawn_by IS NOT NULL) AS is_tainted,
           bool_or(a.home_id IS NOT NULL) AS has_voucher
    FROM ancestors JOIN assets a USING (id), LATERAL (SELECT * FROM asset_states WHERE id = a.id OFFSET 0) p) origin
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
WHERE NOT t.metadata->'$cairn' ?| '{freeze,custody,motion}';

CREATE VIEW retirements AS
SELECT t.id, o.asset_id, o.amount, coalesce(t.metadata->'$cairn' ? 'authority', false) AS withdrawn,
       coalesce(e.expires_at <= t.time, false) AS late, t.height, t.time, t.signers
FROM outputs o JOIN transactions t ON t.id = o.transaction_id JOIN assets a ON a.id = o.asset_id
LEFT JOIN expiries e ON e.asset_id = o.asset_id
WHERE o.retired;

COMMENT ON VIEW statuses IS 'The status of each asset and attestation now, as the API gives it.';
COMMENT ON COLUMN statuses.id IS 'The id of the asset or the attestation.';
COMMENT ON COLUMN statuses.kind IS 'asset or attestation.';
COMMENT ON COLUMN statuses.class IS 'The name of its class, if any.';
COMMENT ON COLUMN statuses.expires_at IS 'The first moment at which it is expired, if it expires.';
COMMENT ON COLUMN statuses.status IS 'withdrawn, frozen, tainted, retired, expired, unchecked or in_force.';

COMMENT ON VIEW retirements IS 'Each time that shares have left circulation. Their sum is the retired of supply.';
COMMENT ON COLUMN retirements.id IS 'The id of its transaction.';
COMMENT ON COLUMN retirements.asset_id IS 'The id of the asset.';
COMMENT ON COLUMN retirements.amount IS 'The number of shares.';
COMMENT ON COLUMN retirements.withdrawn IS 'Whether the authority has withdrawn them. Otherwise their owners have retired them.';
COMMENT ON COLUMN retirements.late IS 'Whether the asset had expired by then.';
COMMENT ON COLUMN retirements.height IS 'The height of its block.';
COMMENT ON COLUMN retirements.time IS 'The time of its block.';
COMMENT ON COLUMN retirements.signers IS 'The public keys that have signed the transaction.';
