-- Only the payer can compute the key of a payment that seals it. Such a transaction must have the mark of this outbox.
CREATE OR REPLACE FUNCTION adopt(key text, transaction_id text) RETURNS void
LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
BEGIN
    DELETE FROM outbox o WHERE o.key = $1 AND o.state = 'failed';
    INSERT INTO outbox (key, transactions, state, acknowledged, transaction_id, body_hash, until_ms)
    SELECT $1, '{}', 'committed', true, t.id, t.body_hash, (t.metadata #>> '{$cairn,until}')::bigint
    FROM transactions t, outbox_settings s
    WHERE t.id = $2 AND t.body_hash IS NOT NULL AND (
        t.idempotency_key = encode(sha256(convert_to($1, 'UTF8')), 'hex')
        OR jsonb_path_exists(t.metadata, '$.**.sealed ? (@ == "cairn/1")')
            AND t.metadata #>> '{$cairn,idempotency,request}' = outbox_mark(s.salt, t.payer, t.idempotency_key));
    IF NOT FOUND THEN
        RAISE invalid_parameter_value USING MESSAGE = format('the ledger has no transaction %s with a deadline and the key %L', $2, $1);
    END IF;
END $$;
