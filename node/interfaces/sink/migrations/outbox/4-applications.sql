-- What applications call. A library calls outbox_claim, signs, and calls outbox_store; after PREPARE TRANSACTION it
-- polls outbox_outcome. These three take and return JSON as text, which every driver can pass.

-- PostgreSQL reads no JSON with a null character. Only ids, terms and hashes are taken from the result.
CREATE FUNCTION outbox_json(transaction text) RETURNS json LANGUAGE sql IMMUTABLE AS $$
    SELECT replace(transaction, E'\\u0000', E'\\ufffd')::json
$$;
COMMENT ON FUNCTION outbox_json IS 'Internal: reads a transaction.';

CREATE FUNCTION outbox_request_hash(template jsonb) RETURNS bytea LANGUAGE sql STABLE STRICT AS $$
    SELECT sha256(convert_to(jsonb_build_array(
        template->'asset',
        jsonb_path_query_array(template, '$.outputs[*].amount'),
        jsonb_path_query_array(template, '$.outputs[*].condition.uri'),
        jsonb_path_query_array(template, '$.metadata."$cairn".escrow[*].receiver'),
        template->'metadata' #- '{$cairn,until}' #- '{$cairn,chain}' #- '{$cairn,class,version}' #- '{$cairn,escrow}'
    )::text, 'UTF8'))
$$;
COMMENT ON FUNCTION outbox_request_hash IS 'Internal: a hash of a transaction without the parts that depend on the moment of a call.';

CREATE FUNCTION outbox_obstacle(request jsonb, terms jsonb) RETURNS jsonb LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    chain text := (SELECT chain_id FROM @schema@.position);
    resolvers name[] := (SELECT s.resolvers FROM outbox_settings s);
BEGIN
    RETURN CASE
        WHEN chain IS NULL THEN outbox_error('BUSY', 'the tables have no chain yet: start cairn sink postgres')
        WHEN (terms ?& '{chain,until}') IS NOT TRUE THEN outbox_error('ENTRY_INVALID',
            'the transaction needs the terms chain and until: without a deadline no failure is final')
        WHEN terms->>'chain' <> chain THEN outbox_error('CHAIN_MISMATCH',
            format('the transaction is for the chain %s, and this database follows %s', terms->>'chain', chain))
        WHEN jsonb_path_exists(terms, '$.**.until ? (@ <= $now)', jsonb_build_object('now', outbox_clock()))
        THEN outbox_error('DEADLINE_PASSED', 'a deadline has passed by the clock of the database')
        WHEN request->'two_phase' <> 'true' THEN NULL
        WHEN (terms->>'until')::numeric > outbox_clock() + 600000 THEN outbox_error('ENTRY_INVALID',
            'a two-phase commit can keep its locks until the deadline: set one within 10 minutes, or use the outbox')
        WHEN current_setting('max_prepared_transactions') = '0' THEN outbox_error('SETUP',
            'max_prepared_transactions is 0: raise it and restart PostgreSQL, or use the outbox')
        WHEN NOT EXISTS (SELECT FROM pg_roles WHERE rolname = ANY (resolvers) AND pg_has_role(oid, current_user, 'MEMBER'))
        THEN outbox_error('SETUP', format('no resolver may end the prepared transactions of this role: GRANT %I TO %I',
            current_user, coalesce(resolvers[1], 'resolver')))
    END;
END $$;
COMMENT ON FUNCTION outbox_obstacle IS 'Internal: why work with these terms could not be decided.';

CREATE FUNCTION outbox_earlier(request jsonb, hash bytea, idempotency jsonb) RETURNS jsonb
LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    name text := request->>'key';
    it record;
BEGIN
    -- It waits for an earlier call, also for one that is prepared.
    PERFORM pg_advisory_xact_lock(outbox_lock('key ' || name));
    SELECT o.key, o.state, o.transaction_id AS id, o.request <> hash AS differs INTO it FROM outbox o WHERE o.key = name;
    IF FOUND THEN
        RETURN CASE
            WHEN it.differs THEN outbox_error('IDEMPOTENCY_KEY_USED',
                format('the entry %L has another payer, asset, recipient, amount or metadata', name))
            WHEN request->'two_phase' = 'true' AND it.state <> 'committed'
            THEN outbox_error('IDEMPOTENCY_KEY_USED', format('the outbox has a %s entry %L', it.state, name))
            ELSE jsonb_build_object('earlier', to_jsonb(it) - 'differs')
        END;
    END IF;
    IF current_setting('transaction_isolation') <> 'read committed' THEN
        -- An entry that this snapshot does not show causes a serialization failure.
        BEGIN
            INSERT INTO outbox (key, transactions) VALUES (name, '{}') ON CONFLICT DO NOTHING;
            RAISE no_data_found;
        EXCEPTION WHEN no_data_found THEN
        END;
    END IF;
    RETURN (
        SELECT outbox_error('IDEMPOTENCY_KEY_USED', format('transaction %s has used this idempotency key, and the outbox has '
            'no entry %L: if the database was restored, run cairn sink check', t.id, name))
        FROM transactions t WHERE t.idempotency_key = idempotency->>'key' AND t.payer = idempotency->>'payer');
END $$;
COMMENT ON FUNCTION outbox_earlier IS 'Internal: locks a key, and returns its earlier use.';

-- The request has key, two_phase, and either `signed`, the first signed transaction, or chain, height and
-- `template`, an unsigned one without its inputs and change. The answer has error, earlier, or the claim.
CREATE FUNCTION outbox_claim(argument text) RETURNS text LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    request jsonb := argument;
    template jsonb := outbox_json(request->>'template');
    terms jsonb := outbox_json(coalesce(request->>'template', request->>'signed')) #> '{metadata,$cairn}';
    payer text := template #>> '{metadata,$cairn,idempotency,payer}';
    lifetime_ms integer := CASE request->'two_phase' WHEN 'true' THEN 30000 ELSE 300000 END;
    hash bytea := outbox_request_hash(template);
    defaults jsonb := '{}';
    answer jsonb;
BEGIN
    IF coalesce(btrim(request->>'key'), '') = '' OR octet_length(request->>'key') > 1000 THEN
        RETURN outbox_error('ENTRY_INVALID', 'name the work by an idempotency key of 1 to 1,000 bytes');
    ELSIF request->'two_phase' = 'true' AND pg_current_xact_id_if_assigned() IS NOT NULL THEN
        RETURN outbox_error('SETUP', 'a two-phase commit begins its own transaction, and one was open');
    END IF;
    answer := outbox_earlier(request, hash, terms->'idempotency');
    IF template IS NOT NULL THEN
        defaults := jsonb_build_object('chain', request->'chain', 'until', outbox_clock() + lifetime_ms);
    END IF;
    answer := coalesce(answer, outbox_obstacle(request, defaults || terms));
    IF answer IS NULL AND template->>'operation' = 'TRANSFER' THEN
        answer := outbox_fund(request, payer, template #>> '{asset,id}',
            (SELECT sum((it->>'amount')::numeric) FROM jsonb_array_elements(template->'outputs') it));
    END IF;
    IF answer ?| '{error,earlier}' THEN
        RETURN answer;
    ELSIF template IS NOT NULL THEN
        -- The wait for outputs does not count against the deadline.
        terms := defaults || jsonb_build_object('until', outbox_clock() + lifetime_ms) || jsonb_set(terms, '{idempotency,request}',
            (SELECT to_jsonb(outbox_mark(salt, payer, terms #>> '{idempotency,key}')) FROM outbox_settings));
    END IF;
    RETURN coalesce(answer, '{"inputs": [], "change": "0"}') || jsonb_build_object(
        'key', request->'key', 'two_phase', request->'two_phase', 'terms', terms, 'payer', payer,
        'request', encode(hash, 'hex'), 'xid', pg_current_xact_id()::text);
END $$;
COMMENT ON FUNCTION outbox_claim IS 'For libraries: locks a key, and chooses the terms and inputs of its transaction.';

-- The argument is the claim, with transactions and body_hash. The answer has error, or the name to prepare.
CREATE FUNCTION outbox_store(argument text) RETURNS text LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    claim jsonb := argument;
    texts text[] := ARRAY(SELECT jsonb_array_elements_text(claim->'transactions'));
    head json := outbox_json(texts[1]);
    terms json := head #> '{metadata,$cairn}';
    two_phase boolean := claim->'two_phase';
BEGIN
    IF claim->>'xid' <> pg_current_xact_id()::text THEN
        RETURN outbox_error('SETUP', 'the work and its entry must be one transaction on one connection; nothing was sent');
    END IF;
    INSERT INTO outbox (key, transactions, state, acknowledged, transaction_id, body_hash, until_ms,
        request, payer, asset_id, change_index, change)
    VALUES (claim->>'key', texts, CASE WHEN two_phase THEN 'committed' ELSE 'pending' END, two_phase, head->>'id',
        claim->>'body_hash', (terms->>'until')::bigint, decode(claim->>'request', 'hex'), claim->>'payer',
        head #>> '{asset,id}', json_array_length(head->'outputs') - 1, (claim->>'change')::bigint)
    ON CONFLICT (body_hash) DO NOTHING;
    IF NOT FOUND THEN
        RETURN outbox_error('BODY_DUPLICATE', 'an entry with another key has the same transaction');
    END IF;
    INSERT INTO outbox_inputs
    SELECT DISTINCT it #>> '{fulfills,transaction_id}', (it #>> '{fulfills,output_index}')::integer, claim->>'key'
    FROM unnest(texts) member, json_array_elements(outbox_json(member)->'inputs') it WHERE it->>'fulfills' IS NOT NULL
    ON CONFLICT (transaction_id, output_index) DO UPDATE SET key = excluded.key;
    RETURN jsonb_build_object('name', concat_ws(':', 'cairn', left(terms->>'chain', 16), claim->>'body_hash', terms->>'until'));
END $$;
COMMENT ON FUNCTION outbox_store IS 'For libraries: adds the entry of a claim.';

-- The argument is the answer of outbox_store. The state is prepared, committed, failed, or null for a moment.
CREATE FUNCTION outbox_outcome(argument text) RETURNS text LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    name text := argument::json->>'name';
    body text := split_part(name, ':', 3);
    until bigint := split_part(name, ':', 4);
BEGIN
    RETURN jsonb_build_object(
        'state', CASE
            WHEN EXISTS (SELECT FROM outbox WHERE body_hash = body AND state = 'committed') THEN 'committed'
            WHEN EXISTS (SELECT FROM pg_prepared_xacts WHERE gid = name) THEN 'prepared'
            ELSE nullif(verdict(body, until), 'committed')
        END,
        'id', (SELECT id FROM transactions WHERE body_hash = body),
        'height', (SELECT height FROM transactions WHERE body_hash = body),
        'is_late', outbox_clock() > until + 30000);
END $$;
COMMENT ON FUNCTION outbox_outcome IS 'For libraries: the state of a two-phase commit.';

CREATE FUNCTION enqueue(key text, VARIADIC transactions text[]) RETURNS boolean LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    answer jsonb := outbox_claim(jsonb_build_object('key', key, 'two_phase', false, 'signed', transactions[1])::text);
BEGIN
    IF answer ? 'xid' THEN
        answer := outbox_store((answer || jsonb_build_object('transactions', transactions))::text);
    END IF;
    IF answer ? 'error' THEN
        RAISE invalid_parameter_value USING MESSAGE = answer #>> '{error,message}';
    END IF;
    RETURN NOT answer ? 'earlier';
END $$;
COMMENT ON FUNCTION enqueue IS 'Adds a signed transaction or group to the outbox. False if the key has an entry already.';

CREATE FUNCTION acknowledge(prefix text DEFAULT '', most integer DEFAULT 1000)
RETURNS TABLE (key text, state text, transaction_id text, refusal text, message text)
LANGUAGE sql SET search_path = @schema@, pg_temp AS $$
    UPDATE outbox SET acknowledged = true WHERE key = ANY (ARRAY(
        SELECT key FROM outbox WHERE state <> 'pending' AND NOT acknowledged AND starts_with(key, prefix)
        ORDER BY number LIMIT most FOR NO KEY UPDATE SKIP LOCKED))
    RETURNING key, state, transaction_id, refusal, message
$$;
COMMENT ON FUNCTION acknowledge IS 'Returns each outcome once. Confirm or undo the work in the same transaction.';

CREATE FUNCTION adopt(key text, transaction_id text) RETURNS void LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
BEGIN
    DELETE FROM outbox o WHERE o.key = $1 AND o.state = 'failed';
    INSERT INTO outbox (key, transactions, state, acknowledged, transaction_id, body_hash, until_ms)
    SELECT $1, '{}', 'committed', true, t.id, t.body_hash, (t.metadata #>> '{$cairn,until}')::bigint FROM transactions t
    WHERE t.id = $2 AND t.body_hash IS NOT NULL AND t.idempotency_key = encode(sha256(convert_to($1, 'UTF8')), 'hex');
    IF NOT FOUND THEN
        RAISE invalid_parameter_value USING MESSAGE = format('the ledger has no transaction %s with a deadline and the key %L', $2, $1);
    END IF;
END $$;
COMMENT ON FUNCTION adopt IS 'Records a transaction whose entry a restore has lost. Do its work in the same transaction.';

CREATE FUNCTION forget(before timestamptz) RETURNS bigint LANGUAGE sql STRICT SET search_path = @schema@, pg_temp AS $$
    UPDATE outbox_settings SET forgotten_before = greatest(forgotten_before, least(before, now()));
    WITH deleted AS (
        DELETE FROM outbox WHERE state <> 'pending' AND acknowledged
            AND coalesce(until_ms, extract(epoch FROM created_at) * 1000) < extract(epoch FROM least(before, now())) * 1000
        RETURNING 1
    )
    SELECT count(*) FROM deleted
$$;
COMMENT ON FUNCTION forget IS 'Deletes the acknowledged entries with an earlier deadline, and counts them.';

CREATE FUNCTION grant_outbox(role regrole) RETURNS void LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
BEGIN
    EXECUTE format('GRANT USAGE ON SCHEMA %2$I TO %1$s;
        GRANT SELECT ON "position", transactions, outputs, unspent, outbox_settings TO %1$s;
        GRANT SELECT, INSERT, UPDATE (acknowledged) ON outbox TO %1$s;
        GRANT SELECT, INSERT, UPDATE ON outbox_inputs TO %1$s', role, current_schema());
END $$;
COMMENT ON FUNCTION grant_outbox IS 'Gives the role of an application the privileges for the outbox and for two-phase commits.';
