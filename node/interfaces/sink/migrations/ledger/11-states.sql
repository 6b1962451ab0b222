-- As step 10, it changes no earlier view. accepted.sql does that.

CREATE VIEW editors AS
SELECT DISTINCT name AS class, version, is_current, editor
FROM classes, unnest(ARRAY(SELECT jsonb_array_elements_text(data #> '{editors,keys}'))
                     || CASE WHEN data #> '{editors,issuers}' = 'true' THEN issuers END) editor;

CREATE VIEW acceptances AS
SELECT id, asset_id, metadata #>> '{$cairn,accept,class}' AS class, (metadata #>> '{$cairn,accept,version}')::bigint AS version,
       height, index, time, signers
FROM transactions WHERE metadata->'$cairn' ? 'accept';

-- The subqueries run only for the columns that are selected, and for the assets whose class has the rule.
CREATE VIEW asset_states AS
SELECT a.id, a.class,
       coalesce(CASE WHEN c.records THEN (SELECT max(version) FROM acceptances WHERE asset_id = a.id) END, a.class_version)
           AS accepted_version,
       a.frozen_by,
       ARRAY(WITH RECURSIVE ancestors (id) AS (
                 SELECT parent_id FROM parents WHERE asset_id = a.id
                 UNION SELECT p.parent_id FROM parents p JOIN ancestors ON p.asset_id = ancestors.id)
             SELECT p.id FROM ancestors JOIN current_assets p USING (id) WHERE p.frozen_by IS NOT NULL ORDER BY p.id) AS frozen_parents,
       CASE WHEN (c.records OR 'withdraw' = ANY (c.powers)) AND NOT EXISTS (SELECT FROM unspent WHERE asset_id = a.id) THEN (
           SELECT CASE WHEN metadata #>> '{$cairn,authority,act}' = 'withdraw' THEN id END
           FROM transactions WHERE asset_id = a.id ORDER BY height DESC, index DESC LIMIT 1) END AS withdrawn_by,
       a.expires_at, coalesce(r.deleted, false) AS deleted, r.revision, r.schema_version, r.signers AS written_by
FROM current_assets a
LEFT JOIN class_rules c ON (c.name, c.version) = (a.class, a.class_version)
LEFT JOIN LATERAL (
    SELECT r.deleted, r.revision, r.signers,
           coalesce((t.metadata #>> '{$cairn,revision,class,version}')::bigint, a.class_version) AS schema_version
    FROM revisions r JOIN transactions t ON t.id = r.transaction_id
    WHERE c.records AND r.record_id = a.id ORDER BY r.height DESC, r.index DESC LIMIT 1) r ON true;

COMMENT ON VIEW editors IS 'Who may revise the records of a class, in each of its versions. Those of the current version sign.';
COMMENT ON COLUMN editors.class IS 'The name of the class.';
COMMENT ON COLUMN editors.version IS 'The version, from 1.';
COMMENT ON COLUMN editors.is_current IS 'Whether this is the last version.';
COMMENT ON COLUMN editors.editor IS 'A public key that the version names as an editor, or as an issuer if those edit.';

COMMENT ON VIEW acceptances IS 'Each time that the owner of a record has accepted the powers in a later version of its class.';
COMMENT ON COLUMN acceptances.id IS 'The id of its transaction.';
COMMENT ON COLUMN acceptances.asset_id IS 'The id of the record.';
COMMENT ON COLUMN acceptances.class IS 'The name of its class.';
COMMENT ON COLUMN acceptances.version IS 'The accepted version.';
COMMENT ON COLUMN acceptances.height IS 'The height of its block.';
COMMENT ON COLUMN acceptances.index IS 'The place of the transaction in its block, from 0.';
COMMENT ON COLUMN acceptances.time IS 'The time of its block.';
COMMENT ON COLUMN acceptances.signers IS 'The public keys that have signed the transaction.';

COMMENT ON VIEW asset_states IS 'What has ended or stops each asset, and who wrote the data of a record.';
COMMENT ON COLUMN asset_states.id IS 'The id of the asset.';
COMMENT ON COLUMN asset_states.class IS 'The name of its class, if any.';
COMMENT ON COLUMN asset_states.accepted_version IS 'The version of the class that gives the powers over it.';
COMMENT ON COLUMN asset_states.frozen_by IS 'The freeze of the asset that is in force, if any.';
COMMENT ON COLUMN asset_states.frozen_parents IS 'The frozen assets from which it was made, also through other parts.';
COMMENT ON COLUMN asset_states.withdrawn_by IS 'The withdrawal that took its last shares on this ledger, if any.';
COMMENT ON COLUMN asset_states.expires_at IS 'The first moment at which the asset is expired, if it expires.';
COMMENT ON COLUMN asset_states.deleted IS 'Whether it is a deleted record.';
COMMENT ON COLUMN asset_states.revision IS 'The number of its last revision; NULL if it is no record.';
COMMENT ON COLUMN asset_states.schema_version IS 'The version of the class that this revision names.';
COMMENT ON COLUMN asset_states.written_by IS 'The public keys that have signed this revision.';
