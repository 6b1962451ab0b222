-- The functions of relay and resolver.

CREATE FUNCTION outbox_clock() RETURNS bigint LANGUAGE sql AS $$
    SELECT (extract(epoch FROM clock_timestamp()) * 1000)::bigint
$$;
COMMENT ON FUNCTION outbox_clock IS 'Internal: milliseconds since 1970. No outcome depends on it.';

-- One snapshot has the position and all rows up to it. A block at the deadline or later cannot commit the body.
CREATE FUNCTION verdict(body_hash text, until_ms bigint) RETURNS text LANGUAGE plpgsql STABLE STRICT AS $$
BEGIN
    RETURN CASE
        WHEN EXISTS (SELECT FROM @schema@.transactions t WHERE t.body_hash = $1) THEN 'committed'
        WHEN EXISTS (SELECT FROM @schema@.position p WHERE p.time_ms >= $2) THEN 'failed'
    END;
END $$;
COMMENT ON FUNCTION verdict IS 'What the verified blocks prove of a body: committed, failed, or NULL while both are possible.';

CREATE FUNCTION prepared()
RETURNS TABLE (name text, owner name, since timestamptz, body_hash text, until_ms bigint) LANGUAGE sql AS $$
    SELECT x.gid, x.owner, x.prepared, part[2], part[3]::bigint
    FROM pg_prepared_xacts x, regexp_match(x.gid, '^cairn:([0-9a-f]{16}):([0-9a-f]{64}):([0-9]{1,18})$') part
    WHERE x.database = current_database() AND part[1] = (SELECT left(chain_id, 16) FROM @schema@.position)
$$;
COMMENT ON FUNCTION prepared IS 'The prepared transactions of this database that wait for this chain.';

CREATE FUNCTION outbox_waiting()
RETURNS TABLE (chain text, is_prepared boolean, count bigint, age_ms bigint, overdue_ms bigint)
LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    reached_ms bigint;
    now_ms bigint := outbox_clock();
BEGIN
    SELECT chain_id, time_ms INTO chain, reached_ms FROM @schema@.position;
    RETURN QUERY
    SELECT chain, kind, count(since), (extract(epoch FROM clock_timestamp() - min(since) FILTER (WHERE isfinite(since))) * 1000)::bigint,
        min(until_ms) FILTER (WHERE until_ms > reached_ms AND until_ms <= now_ms)
    FROM (
        SELECT true AS kind, since, until_ms FROM prepared()
        UNION ALL SELECT false, created_at, until_ms FROM outbox WHERE state = 'pending'
        UNION ALL SELECT unnest('{true,false}'::boolean[]), NULL, NULL
    ) waiting GROUP BY kind ORDER BY kind DESC;
END $$;
COMMENT ON FUNCTION outbox_waiting IS 'Internal: one row on the prepared transactions, and one on the pending entries.';

CREATE FUNCTION outbox_settle() RETURNS bigint LANGUAGE sql SET search_path = @schema@, pg_temp AS $$
    WITH decided AS (
        SELECT key, verdict(body_hash, until_ms) FROM outbox
        WHERE state = 'pending' AND examined AND verdict(body_hash, until_ms) IS NOT NULL
        ORDER BY number LIMIT 5000 FOR NO KEY UPDATE SKIP LOCKED
    ), settled AS (
        UPDATE outbox o SET state = d.verdict,
            -- A co-signer can have had the body committed under another id.
            transaction_id = coalesce((SELECT t.id FROM transactions t WHERE t.body_hash = o.body_hash), o.transaction_id),
            refusal = CASE d.verdict WHEN 'failed' THEN coalesce(o.refusal, 'EXPIRED') END,
            message = CASE d.verdict WHEN 'failed' THEN coalesce(o.message, 'no block committed it before its deadline') END
        FROM decided d WHERE o.key = d.key RETURNING 1
    )
    SELECT count(*) FROM settled
$$;
COMMENT ON FUNCTION outbox_settle IS 'Internal: gives pending entries their verdicts, and counts them.';

CREATE FUNCTION outbox_take(most integer, bytes integer)
RETURNS TABLE (key text, transactions text[]) LANGUAGE sql SET search_path = @schema@, pg_temp AS $$
    WITH due AS (
        SELECT key, number, octet_length(array_to_string(transactions, ',')) AS size FROM outbox
        WHERE state = 'pending' AND send_after <= now() AND (NOT examined OR until_ms > outbox_clock())
        -- Entries that are refused again and again do not hold up new ones.
        ORDER BY refusal IS NOT NULL AND attempts > 3, number LIMIT most FOR NO KEY UPDATE SKIP LOCKED
    ), taken AS (
        UPDATE outbox o SET attempts = attempts + 1, send_after = now() + least(attempts + 1, 5) * interval '1 s'
        FROM (SELECT key, sum(size) OVER (ORDER BY number) AS total FROM due) d
        WHERE o.key = d.key AND d.total <= bytes RETURNING o.key, o.number, o.transactions
    )
    SELECT key, ARRAY(SELECT coalesce(it, '') FROM unnest(transactions) it) FROM taken ORDER BY number
$$;
COMMENT ON FUNCTION outbox_take IS 'Internal: the entries to send now. Other relays skip them for some seconds.';

CREATE FUNCTION outbox_examined(findings text) RETURNS SETOF text LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    it record;
BEGIN
    -- This commit makes the entries durable before they are sent, also those of an asynchronous commit.
    IF current_setting('synchronous_commit') = 'off' THEN
        PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    FOR it IN SELECT * FROM json_to_recordset(findings::json) AS f(key text, id text, body_hash text, until_ms bigint, fault text) LOOP
        it.fault := coalesce(it.fault, (
            SELECT format('the entry %L has the same transaction', key) FROM outbox WHERE body_hash = it.body_hash AND key <> it.key));
        IF it.fault IS NULL THEN
            UPDATE outbox SET examined = true, transaction_id = it.id, body_hash = it.body_hash, until_ms = it.until_ms
            WHERE key = it.key AND state = 'pending' AND NOT examined;
            RETURN QUERY SELECT key FROM outbox
            WHERE key = it.key AND state = 'pending' AND body_hash = it.body_hash AND until_ms > outbox_clock();
        ELSE
            UPDATE outbox SET state = 'failed', refusal = 'ENTRY_INVALID', message = it.fault
            WHERE key = it.key AND state = 'pending' AND NOT examined;
        END IF;
    END LOOP;
END $$;
COMMENT ON FUNCTION outbox_examined IS 'Internal: records what the relay has read in entries, and returns the keys of those to send.';

CREATE FUNCTION outbox_answered(answers text) RETURNS void LANGUAGE sql SET search_path = @schema@, pg_temp AS $$
    WITH changed AS (
        SELECT a.* FROM json_to_recordset(answers::json) AS a(key text, code text, message text) JOIN outbox o USING (key)
        WHERE o.state = 'pending' AND o.refusal IS DISTINCT FROM a.code AND a.code IS DISTINCT FROM 'EXPIRED'
        FOR NO KEY UPDATE OF o SKIP LOCKED
    )
    UPDATE outbox o SET refusal = c.code, message = c.message FROM changed c WHERE o.key = c.key
$$;
COMMENT ON FUNCTION outbox_answered IS 'Internal: records the refusals of a validator. They decide nothing.';

CREATE FUNCTION outbox_mark(salt uuid, payer text, idempotency_key text) RETURNS text LANGUAGE sql STABLE AS $$
    SELECT encode(sha256(convert_to(salt::text || payer || idempotency_key, 'UTF8')), 'hex')
$$;
COMMENT ON FUNCTION outbox_mark IS 'Internal: the term idempotency.request of a transaction from this outbox.';

CREATE FUNCTION one_sided() RETURNS TABLE (side text, key text, transaction_id text)
LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    -- In this order: a body up to this height was prepared before, so it is in the list, or its entry is visible.
    reached bigint := (SELECT height FROM @schema@.position);
    waiting text[] := ARRAY(SELECT body_hash FROM prepared());
BEGIN
    RETURN QUERY
    SELECT CASE WHEN t.id IS NULL THEN 'database' ELSE 'ledger' END, o.key, coalesce(t.id, o.transaction_id)
    FROM outbox o LEFT JOIN transactions t USING (body_hash)
    WHERE o.state = CASE WHEN t.id IS NULL THEN 'committed' ELSE 'failed' END
    UNION ALL
    SELECT 'ledger', NULL, t.id FROM transactions t, outbox_settings s
    WHERE t.height <= reached AND t.deadline >= s.forgotten_before AND t.body_hash <> ALL (waiting)
        AND t.metadata #>> '{$cairn,idempotency,request}' = outbox_mark(s.salt, t.payer, t.idempotency_key)
        AND NOT EXISTS (SELECT FROM outbox o WHERE o.body_hash = t.body_hash);
END $$;
COMMENT ON FUNCTION one_sided IS 'The work that only the database has, or only the ledger, as after a restore of one of them.';
