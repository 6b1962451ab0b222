-- The view takes a time that the table has cut from the terms, which also outlast an erasure.
-- This is no numbered step, because a prepared transaction that has read the view keeps its lock until sink and resolver
-- run. So each start tries it, until the view reads the terms.
SET LOCAL search_path = @schema@;
SET LOCAL lock_timeout = '200ms';
DO $$
BEGIN
    PERFORM FROM pg_class
    WHERE oid = to_regclass('escrows') AND pg_has_role(relowner, 'USAGE') AND pg_get_viewdef(to_regclass('escrows')) NOT LIKE '%metadata%';
    IF NOT FOUND THEN
        RETURN;
    END IF;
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
EXCEPTION WHEN lock_not_available THEN
END $$;
