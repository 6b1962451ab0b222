-- Steps 7 and 8 are in ../shared.

CREATE OR REPLACE FUNCTION height_at(moment date) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN height_at(day_start(moment + 1, NULL) - interval '1 microsecond');

-- Besides the grammar it takes those forms of PostgreSQL that have one meaning: its words, and a zone after a space.
CREATE OR REPLACE FUNCTION height_at(moment text) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN CASE
    WHEN moment ~ '^[0-9]+$' THEN height_at(moment::bigint)
    WHEN moment ~* '^ *(yesterday|today|tomorrow) *$' THEN height_at(moment::date)
    WHEN moment ~* '^ *(now|epoch|-?infinity|(yesterday|today|tomorrow) [0-9]+:[0-9:.]+) *$' THEN height_at(moment::timestamptz)
    ELSE height_at(upper(time_range(regexp_replace(btrim(moment), ' (UTC|GMT|[-+][0-9:]+|[a-z]+/[^ ]+)$', E'[\\1]', 'i'))))
END;

DO $$
DECLARE
    it record;
BEGIN
    FOR it IN SELECT unnest('{bigint, timestamptz, date, text}'::text[]) AS kind LOOP
        EXECUTE format('COMMENT ON FUNCTION height_at(%s) IS %L', it.kind,
            'The last height in the tables at a moment: a height, a time, or the end of a day. Without a zone, that of the session counts.');
    END LOOP;
    -- The times that writers choose get the limit of src/sql/binary.rs.
    FOR it IN VALUES ('transactions', 'deadline'), ('outputs', 'escrow_until'), ('erasures', 'before'),
                     ('move_steps', 'deadline'), ('deliveries', 'from_time') LOOP
        EXECUTE format('UPDATE %1$I SET %2$I = %3$L WHERE %2$I > %3$L', it.column1, it.column2, '9999-12-31 09:59:59.999+00');
    END LOOP;
END $$;

-- The terms have the exact time, also after an erasure.
CREATE OR REPLACE VIEW escrows AS
SELECT transaction_id, output_index, o.height, o.asset_id, o.amount, j.owner AS sender, o.escrow_receiver AS receiver,
       CASE WHEN o.escrow_until < '9999-12-31 09:59:59.999+00' THEN o.escrow_until ELSE least(
           (SELECT to_timestamp((term->>'until')::numeric / 1000)::timestamptz(3)
            FROM transactions t, jsonb_array_elements(t.metadata #> '{$cairn,escrow}') term
            WHERE t.id = o.transaction_id AND term->'output' = to_jsonb(o.output_index)),
           timestamp '9999-12-31 23:59:59.999'::timestamptz)
       END AS until, s.spent_by
FROM joint_owners j
JOIN outputs o USING (transaction_id, output_index)
LEFT JOIN spends s USING (transaction_id, output_index)
WHERE j.role = 'escrow_out';
