-- Chooses the outputs of payments. A choice that is not committed yet holds advisory locks, which a prepared
-- transaction keeps; a committed one is in outbox_inputs. A wrong choice only makes a payment fail.

CREATE FUNCTION outbox_lock(name text) RETURNS bigint LANGUAGE sql STABLE AS $$
    SELECT hashtextextended(name, tableoid::bigint) FROM @schema@.outbox_settings
$$;
COMMENT ON FUNCTION outbox_lock IS 'Internal: the number of an advisory lock of this outbox.';

CREATE FUNCTION outbox_is_refused(state text, refusal text) RETURNS boolean LANGUAGE sql IMMUTABLE AS $$
    SELECT state = 'failed' OR (refusal NOT IN ('INPUT_NOT_FOUND', 'INPUT_PENDING')) IS TRUE
$$;
COMMENT ON FUNCTION outbox_is_refused IS 'Internal: whether an entry will probably not be committed.';

CREATE FUNCTION outbox_is_reserved(maker text, output integer) RETURNS boolean LANGUAGE plpgsql STABLE AS $$
BEGIN
    RETURN EXISTS (
        SELECT FROM @schema@.outbox_inputs i JOIN @schema@.outbox o USING (key)
        WHERE i.transaction_id = maker AND i.output_index = output AND NOT @schema@.outbox_is_refused(o.state, o.refusal));
END $$;
COMMENT ON FUNCTION outbox_is_reserved IS 'Internal: whether an entry spends this output.';

CREATE FUNCTION outbox_follows_refusal(entry text) RETURNS boolean LANGUAGE plpgsql STABLE
SET search_path = @schema@, pg_temp AS $$
BEGIN
    RETURN EXISTS (
        WITH RECURSIVE ancestors AS (
            SELECT key, state, refusal FROM outbox WHERE key = entry
            UNION
            SELECT parent.* FROM ancestors a, LATERAL (
                SELECT o.key, o.state, o.refusal FROM outbox_inputs i JOIN outbox o USING (transaction_id)
                WHERE i.key = a.key OFFSET 0) parent
            WHERE a.state = 'pending'
        )
        SELECT FROM ancestors WHERE outbox_is_refused(state, refusal));
END $$;
COMMENT ON FUNCTION outbox_follows_refusal IS 'Internal: whether an entry is refused, or depends on the change of a refused one.';

-- It sorts first, so that the costly conditions run only for the rows that the caller reads.
CREATE FUNCTION outbox_spendable(holder text, asset text, wanted numeric)
RETURNS TABLE (transaction_id text, output_index integer, amount bigint, is_pending boolean) LANGUAGE sql STABLE AS $$
    SELECT transaction_id, output_index, amount, key IS NOT NULL FROM (
        SELECT * FROM (
            SELECT transaction_id, change_index AS output_index, change AS amount, key, body_hash, until_ms
            FROM @schema@.outbox WHERE state = 'pending' AND change > 0 AND payer = holder AND asset_id = asset
            UNION ALL
            SELECT transaction_id, output_index, amount, NULL, NULL, NULL
            FROM @schema@.unspent WHERE owner = holder AND asset_id = asset
        ) owned ORDER BY amount < wanted, key IS NOT NULL, amount DESC OFFSET 0
    ) it
    WHERE CASE
        WHEN @schema@.outbox_is_reserved(transaction_id, output_index) THEN false
        WHEN key IS NOT NULL THEN @schema@.verdict(body_hash, until_ms) IS NULL AND NOT @schema@.outbox_follows_refusal(key)
        -- A threshold of one key needs another fulfillment.
        ELSE (SELECT o.condition IS NULL FROM @schema@.outputs o
            WHERE o.transaction_id = it.transaction_id AND o.output_index = it.output_index)
    END
$$;
COMMENT ON FUNCTION outbox_spendable IS 'Internal: the outputs of one key that no entry spends, with the change of pending entries.';

CREATE FUNCTION outbox_error(code text, message text) RETURNS jsonb LANGUAGE sql STABLE AS $$
    SELECT jsonb_build_object('error', jsonb_build_object('code', code, 'message', message))
$$;
COMMENT ON FUNCTION outbox_error IS 'Internal: an error for a library. It leaves the caller''s transaction usable.';

CREATE FUNCTION outbox_choose(holder text, asset text, wanted numeric, takes_pending boolean) RETURNS jsonb
LANGUAGE plpgsql SET search_path = @schema@, pg_temp SET jit = off AS $$
DECLARE
    it record;
    inputs jsonb := '[]';
    taken numeric := 0;
    held numeric := 0;
BEGIN
    FOR it IN SELECT * FROM outbox_spendable(holder, asset, wanted) LOOP
        held := held + it.amount;
        CONTINUE WHEN it.is_pending AND NOT takes_pending OR jsonb_array_length(inputs) = 100;
        CONTINUE WHEN NOT pg_try_advisory_xact_lock(outbox_lock(it.transaction_id || ':' || it.output_index));
        -- The last holder of the lock may have committed since the list was read.
        CONTINUE WHEN outbox_is_reserved(it.transaction_id, it.output_index);
        inputs := inputs || jsonb_build_object('transaction_id', it.transaction_id, 'output_index', it.output_index);
        taken := taken + it.amount;
        IF taken >= wanted THEN
            RETURN jsonb_build_object('inputs', inputs, 'change', (taken - wanted)::text);
        END IF;
    END LOOP;
    -- The exception releases the locks, so that no two payments wait for each other with a part each.
    RAISE no_data_found;
EXCEPTION WHEN no_data_found THEN
    RETURN CASE
        WHEN held < wanted THEN outbox_error('INSUFFICIENT',
            format('%s has only %s of %s after its pending payments, and %s are needed', holder, held, asset, wanted))
        WHEN jsonb_array_length(inputs) = 100 AND wanted > (
            SELECT sum(amount) FROM (SELECT amount FROM outbox_spendable(holder, asset, wanted) ORDER BY 1 DESC LIMIT 100) largest)
        THEN outbox_error('TOO_MANY_OUTPUTS', 'the amount takes more than 100 outputs: first transfer it to its owner')
    END;
END $$;
COMMENT ON FUNCTION outbox_choose IS 'Internal: locks outputs for an amount. NULL if other payments hold them.';

CREATE FUNCTION outbox_fund(request jsonb, holder text, asset text, wanted numeric) RETURNS jsonb
LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    began bigint := outbox_clock();
    sees_commits boolean := current_setting('transaction_isolation') = 'read committed';
    is_behind boolean;
    choice jsonb;
BEGIN
    LOOP
        -- The tables should have the caller's own earlier writes. A sink that is down stops no payment.
        is_behind := (SELECT height FROM @schema@.position) < (request->>'height')::bigint;
        IF NOT (is_behind AND sees_commits) OR outbox_clock() > began + 2000 THEN
            choice := outbox_choose(holder, asset, wanted, request->'two_phase' <> 'true');
            IF choice ? 'inputs' OR choice ? 'error' AND NOT is_behind THEN
                RETURN choice;
            END IF;
        END IF;
        IF NOT sees_commits THEN
            RAISE serialization_failure USING MESSAGE = 'this snapshot has no free outputs for the payment: repeat the transaction';
        ELSIF outbox_clock() > began + 40000 THEN
            RETURN outbox_error('BUSY', CASE WHEN is_behind
                THEN 'the tables are behind the ledger: look at cairn sink postgres'
                ELSE 'other payments have held the outputs for 40 s' END);
        END IF;
        PERFORM pg_sleep(0.01 + 0.04 * random());
    END LOOP;
END $$;
COMMENT ON FUNCTION outbox_fund IS 'Internal: waits until outputs can be chosen.';
