-- It changes no earlier view, because a prepared transaction that has read one keeps its lock until the sink runs.
-- The conditions with `?` are those of the partial indexes in src/sql/indexes.rs.

-- The ledger keeps an expiry when the data is erased, so no view of the data could have it.
CREATE TABLE expiries (
    asset_id   text COLLATE "C" NOT NULL,
    height     bigint NOT NULL,
    expires_at timestamptz NOT NULL
);
CREATE INDEX expiries_height ON expiries (height);

-- A product keeps all digits, and a division would round.
CREATE FUNCTION in_decimals(shares numeric, decimals integer) RETURNS numeric IMMUTABLE STRICT PARALLEL SAFE
RETURN shares * ('1e' || (-decimals)::text)::numeric;

CREATE VIEW class_rules AS
SELECT DISTINCT ON (name, version) name, version, is_current,
       coalesce((data->>'decimals')::integer, 0) AS decimals,
       data @> '{"records": true}' AS records,
       data @> '{"custody": true}' AS custody,
       data @> ANY (ARRAY['{"one_share": true}', '{"records": true}', '{"custody": true}']::jsonb[])
           OR data->>'conserved_field' IS NOT NULL AS one_share,
       ARRAY(SELECT jsonb_array_elements_text(data->'unique')) AS unique_fields,
       data->>'compare' AS compare, data->>'expires_field' AS expires_field, data->>'conserved_field' AS conserved_field,
       ARRAY(SELECT jsonb_array_elements_text(data #> '{authority,keys}')) AS authority_keys,
       coalesce((data #>> '{authority,threshold}')::integer, jsonb_array_length(data #> '{authority,keys}')) AS authority_threshold,
       ARRAY(SELECT jsonb_array_elements_text(data #> '{authority,may}')) AS powers
FROM classes ORDER BY name, version;

CREATE VIEW revisions AS
SELECT a.id AS record_id, bigint '1' AS revision, t.id AS transaction_id, a.class, a.class_version,
       t.height, t.index, t.time, t.signers, false AS deleted, t.erased, a.data
FROM assets a JOIN transactions t ON t.id = a.id
WHERE a.class IS NOT NULL AND t.metadata #> '{$cairn,register,records}' = 'true'
UNION ALL
SELECT a.id, (t.metadata #>> '{$cairn,revision,number}')::bigint, t.id, a.class, a.class_version,
       t.height, t.index, t.time, t.signers, t.kind = 'retire', t.erased, t.metadata->'document'
FROM assets a JOIN transactions t ON t.asset_id = a.id
WHERE t.metadata->'$cairn' ? 'revision';

-- A deletion retires the only share, so a deleted record has no unspent output.
CREATE VIEW records AS
SELECT a.id, a.class, a.class_version, a.time AS created_at,
       coalesce((t.metadata #>> '{$cairn,revision,number}')::bigint, 1) AS revision, t.id AS transaction_id,
       t.height, t.time, u.owner, o.owners, t.erased,
       CASE WHEN t.id = a.id THEN a.data ELSE t.metadata->'document' END AS data
FROM assets a
JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version) AND c.records
JOIN unspent u ON u.asset_id = a.id
JOIN outputs o USING (transaction_id, output_index)
JOIN transactions t ON t.id = coalesce((
    SELECT id FROM transactions WHERE asset_id = a.id AND metadata->'$cairn' ? 'revision'
    ORDER BY height DESC, index DESC LIMIT 1), a.id);

CREATE VIEW freezes AS
SELECT s.id, t.metadata #>> '{$cairn,freeze,class}' AS class, s.about_asset, s.about_key,
       (t.metadata #>> '{$cairn,freeze,number}')::bigint AS number, t.metadata #> '{$cairn,freeze,frozen}' = 'true' AS frozen,
       s.height, t.index, s.time, s.signers, s.data->>'reason' AS reason
FROM statements s JOIN transactions t USING (id)
WHERE t.metadata->'$cairn' ? 'freeze';

-- Dropping the power ends all freezes.
CREATE VIEW current_freezes AS
SELECT id, class, about_asset, about_key, height, time, signers, reason FROM (
    SELECT DISTINCT ON (about_asset, about_key, class) * FROM freezes ORDER BY about_asset, about_key, class, number DESC
) latest
WHERE frozen AND class IN (SELECT name FROM class_rules WHERE is_current AND 'freeze' = ANY (powers));

CREATE VIEW authority_acts AS
SELECT t.id, t.metadata #>> '{$cairn,authority,act}' AS act, a.class, t.asset_id, former.owners, taken.amount,
       ARRAY(SELECT DISTINCT key FROM outputs o, unnest(o.owners) key
             WHERE o.transaction_id = t.id AND NOT o.retired AND o.owners <> former.owners ORDER BY key) AS receivers,
       t.height, t.index, t.time, t.signers, t.metadata->>'reason' AS reason
FROM transactions t JOIN assets a ON a.id = t.asset_id,
     LATERAL (SELECT o.owners FROM spends s JOIN outputs o USING (transaction_id, output_index)
              WHERE s.spent_by = t.id AND s.input_index = 0) former,
     LATERAL (SELECT coalesce(sum(amount), 0) AS amount FROM outputs o
              WHERE o.transaction_id = t.id AND (o.retired OR o.owners <> former.owners)) taken
WHERE t.metadata->'$cairn' ? 'authority'
UNION ALL
SELECT id, CASE WHEN frozen THEN 'freeze' ELSE 'unfreeze' END, class, about_asset, array_remove(ARRAY[about_key], NULL), NULL,
       '{}', height, index, time, signers, reason
FROM freezes;

CREATE VIEW handovers AS
SELECT s.id, s.about_asset AS asset_id, (t.metadata #>> '{$cairn,custody,number}')::bigint AS number,
       t.metadata #>> '{$cairn,custody,custodian}' AS custodian, s.height, s.time, s.signers, s.data
FROM statements s JOIN transactions t USING (id)
WHERE t.metadata->'$cairn' ? 'custody';

-- The subqueries run only for the columns that are selected, and for the assets whose class has the rule.
CREATE VIEW current_assets AS
SELECT a.id, a.height, a.time, a.issuers, a.class, a.class_version, a.home_chain, a.home_id,
       CASE WHEN c.records THEN (
           SELECT data FROM revisions WHERE record_id = a.id ORDER BY height DESC, index DESC LIMIT 1) ELSE a.data END AS data,
       coalesce(c.decimals, 0) AS decimals,
       CASE WHEN c.expires_field IS NOT NULL THEN (SELECT expires_at FROM expiries WHERE asset_id = a.id) END AS expires_at,
       CASE WHEN 'freeze' = ANY (c.powers) THEN (
           SELECT id FROM current_freezes WHERE about_asset = a.id AND class = a.class) END AS frozen_by,
       CASE WHEN c.custody THEN (
           SELECT custodian FROM handovers WHERE asset_id = a.id ORDER BY number DESC LIMIT 1) END AS custodian
FROM assets a LEFT JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version);

CREATE VIEW holdings AS
SELECT owner, asset_id, a.class, a.decimals, own, joint, escrow_in, escrow_out,
       in_decimals(own, a.decimals) AS own_decimal, in_decimals(joint, a.decimals) AS joint_decimal,
       in_decimals(escrow_in, a.decimals) AS escrow_in_decimal, in_decimals(escrow_out, a.decimals) AS escrow_out_decimal,
       expires_at,
       CASE WHEN 'freeze' = ANY (c.powers) THEN coalesce(frozen_by, (
           SELECT id FROM current_freezes WHERE about_key = owner AND class = a.class)) END AS frozen_by
FROM balances JOIN current_assets a ON a.id = asset_id
LEFT JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version);

COMMENT ON TABLE expiries IS 'When assets expire. No erasure removes it.';
COMMENT ON VIEW class_rules IS 'The rules of a register in each version of each class.';
COMMENT ON VIEW revisions IS 'Each revision of each record, from its CREATE to its deletion.';
COMMENT ON VIEW records IS 'Each record that is not deleted, with its last revision and its owners.';
COMMENT ON VIEW freezes IS 'Each freeze of an asset or a key, and each end of one.';
COMMENT ON VIEW current_freezes IS 'The freezes that are in force.';
COMMENT ON VIEW authority_acts IS 'All that the authorities of classes have done, with their reasons.';
COMMENT ON VIEW handovers IS 'Each change of the custodian of an asset.';
COMMENT ON VIEW current_assets IS 'Each asset with its present data, and with what the rules of its class say about it now.';
COMMENT ON VIEW holdings IS 'The rows of balances with their class, in whole shares and in its decimals.';
COMMENT ON FUNCTION in_decimals IS 'A number of shares with so many decimal places, exactly: 1250 and 2 give 12.50.';

-- A comment without relations is for the columns of its name in the new relations.
DO $$ BEGIN EXECUTE (
    WITH comments (relations, name, comment) AS (VALUES
        ('{}', 'id', 'The id of its transaction.'),
        ('{}', 'height', 'The height of its block.'),
        ('{}', 'index', 'The place of the transaction in its block, from 0.'),
        ('{}', 'time', 'The time of its block.'),
        ('{}', 'signers', 'The public keys that have signed the transaction.'),
        ('{}', 'asset_id', 'The id of the asset.'),
        ('{}', 'class', 'The name of its class.'),
        ('{}', 'class_version', 'The version of the class at its creation.'),
        ('{}', 'expires_at', 'The first moment at which the asset is expired, if it expires.'),
        ('{}', 'name', 'The name of the class.'),
        ('{}', 'version', 'The version, from 1.'),
        ('{}', 'is_current', 'Whether this is the last version.'),
        ('{}', 'decimals', 'The decimal places of amounts; 0 without any.'),
        ('{}', 'records', 'Whether its assets are records.'),
        ('{}', 'custody', 'Whether an asset can have a custodian.'),
        ('{}', 'one_share', 'Whether each asset has one share, also if another rule implies it.'),
        ('{}', 'unique_fields', 'The elements of its member unique.'),
        ('{}', 'compare', 'How unique values are compared: exact, looks, or NULL for the rule of protocol 3.'),
        ('{}', 'expires_field', 'The path of the field that says when an asset expires, if any.'),
        ('{}', 'conserved_field', 'The path of the field whose sum a split cannot raise, if any.'),
        ('{}', 'authority_keys', 'The public keys of its authority. Those of the current version sign.'),
        ('{}', 'authority_threshold', 'How many of them must sign; NULL without an authority.'),
        ('{}', 'powers', 'Some of freeze, reassign and withdraw. A power holds if the version of an asset and the current one have it.'),
        ('{}', 'record_id', 'The id of the record.'),
        ('{}', 'revision', 'The number of the revision, from 1.'),
        ('{}', 'transaction_id', 'The transaction of the revision.'),
        ('{}', 'deleted', 'Whether the revision deletes the record.'),
        ('{}', 'erased', 'Whether the data of the revision was erased.'),
        ('{}', 'data', 'The whole data of the revision; NULL if it is erased, or a deletion.'),
        ('{}', 'created_at', 'The time of its first revision.'),
        ('{}', 'owner', 'The public key of the only owner; NULL if there are several.'),
        ('{}', 'owners', 'The public keys of all owners.'),
        ('{}', 'about_asset', 'The asset that it is about, or NULL.'),
        ('{}', 'about_key', 'The public key that it is about, or NULL.'),
        ('{}', 'number', 'Its place among those of the same subject, from 1.'),
        ('{}', 'frozen', 'True in a freeze, and false at its end.'),
        ('{}', 'reason', 'Why the authority has acted; NULL if that is erased.'),
        ('{}', 'act', 'freeze, unfreeze, reassign or withdraw.'),
        ('{}', 'amount', 'The shares that were withdrawn, or went to other keys; NULL for a freeze or its end.'),
        ('{}', 'receivers', 'The public keys that got shares by a reassignment.'),
        ('{}', 'custodian', 'The public key that has the asset in custody.'),
        ('{}', 'issuers', 'The public keys that have signed its CREATE; none for a voucher.'),
        ('{}', 'home_chain', 'For a voucher: the ledger that has created the asset, and has its data.'),
        ('{}', 'home_id', 'For a voucher: the id of the asset there.'),
        ('{}', 'frozen_by', 'The freeze of the asset that is in force, if any.'),
        ('{}', 'own', 'The shares in outputs of this key alone.'),
        ('{}', 'joint', 'The shares in outputs with other keys, except escrows. Each key has the whole amount.'),
        ('{}', 'escrow_in', 'The shares in escrows whose receiver is this key, also after their deadline.'),
        ('{}', 'escrow_out', 'The shares in escrows that this key can take back from their deadline on.'),
        ('{}', 'own_decimal', 'own in the decimals of the class.'),
        ('{}', 'joint_decimal', 'joint in the decimals of the class.'),
        ('{}', 'escrow_in_decimal', 'escrow_in in the decimals of the class.'),
        ('{}', 'escrow_out_decimal', 'escrow_out in the decimals of the class.'),
        ('{records}', 'id', 'The id of the record.'),
        ('{records}', 'height', 'The height of its last revision.'),
        ('{records}', 'time', 'The time of its last revision.'),
        ('{freezes, current_freezes}', 'class', 'The class within which it holds.'),
        ('{authority_acts}', 'asset_id', 'The id of the asset; NULL for the freeze of a key.'),
        ('{authority_acts}', 'owners', 'The former owners, or the key of a freeze; none for the freeze of an asset.'),
        ('{authority_acts}', 'signers', 'The public keys of the authority that have signed.'),
        ('{handovers}', 'data', 'The asset.data of its transaction; NULL without any.'),
        ('{current_assets}', 'id', 'The id of the asset.'),
        ('{current_assets}', 'data', 'That of the last revision of a record, and otherwise that of its CREATE; NULL without any.'),
        ('{current_assets, holdings}', 'class', 'The name of its class, if any.'),
        ('{holdings}', 'owner', 'A public key.'),
        ('{holdings}', 'frozen_by', 'The freeze of the asset, or else of this key, that is in force, if any.'))
    SELECT string_agg(format('COMMENT ON COLUMN %s.%I IS %L', attrelid::regclass, attname, comment), ';'
                      ORDER BY relations <> '{}')
    FROM comments JOIN pg_attribute ON attname = name
    WHERE attrelid = ANY (coalesce(nullif(relations, '{}'), '{
        expiries, class_rules, revisions, records, freezes, current_freezes, authority_acts, handovers, current_assets, holdings
    }')::regclass[])
); END $$;
