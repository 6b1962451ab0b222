-- From PostgreSQL 16 on, a member of a role needs the option SET to act as it. The creator of a role lacks that option.
CREATE OR REPLACE FUNCTION outbox_obstacle(request jsonb, terms jsonb) RETURNS jsonb LANGUAGE plpgsql SET search_path = @schema@, pg_temp AS $$
DECLARE
    chain text := (SELECT chain_id FROM @schema@.position);
    resolvers name[] := (SELECT s.resolvers FROM outbox_settings s);
    needed text := CASE WHEN current_setting('server_version_num')::integer >= 160000 THEN 'SET' ELSE 'MEMBER' END;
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
        WHEN NOT EXISTS (SELECT FROM pg_roles WHERE rolname = ANY (resolvers) AND pg_has_role(oid, current_user, needed))
        THEN outbox_error('SETUP', format('no resolver may end the prepared transactions of this role: GRANT %I TO %I%s',
            current_user, coalesce(resolvers[1], 'resolver'), CASE needed WHEN 'SET' THEN ' WITH SET TRUE' END))
    END;
END $$;

-- A published outbox_settings refuses updates while a prepared transaction delays its replica identity. That must not
-- stop the sink, for which that transaction waits. Without the update, the next call only repeats the work.
CREATE OR REPLACE FUNCTION outbox_erase() RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = @schema@, pg_temp AS $$
DECLARE
    done timestamptz := (SELECT erased_to FROM outbox_settings);
    newest timestamptz := (SELECT time FROM erasures ORDER BY height DESC LIMIT 1);
    ids text[];
    bodies text[];
    is_prepared boolean;
BEGIN
    IF (newest > done) IS NOT TRUE THEN
        RETURN;
    END IF;
    -- Only an election erases a transaction that no block has.
    ids := ARRAY(
        SELECT g.transaction_id FROM erasure_targets g JOIN erasures e ON e.id = g.erasure_id
        WHERE g.height > height_at(done) AND coalesce(
            (SELECT erased FROM transactions WHERE id = g.transaction_id),
            e.ground = 'election' OR EXISTS (SELECT FROM refusals WHERE erasable_as = g.transaction_id)));
    -- The entry of a group has the id of its first member.
    ids := ids || ARRAY(SELECT m.id FROM transactions t JOIN transactions m USING (group_hash) WHERE t.id = ANY (ids))
        || ARRAY(SELECT erasable_as FROM refusals WHERE repeats = ANY (ids));
    bodies := ARRAY(SELECT body_hash FROM transactions WHERE id = ANY (ids));
    is_prepared := EXISTS (SELECT FROM prepared() WHERE body_hash = ANY (bodies));
    UPDATE outbox SET transactions = '{}', request = NULL, message = NULL WHERE key = ANY (ARRAY(
        SELECT key FROM outbox
        WHERE (transaction_id = ANY (ids) OR body_hash = ANY (bodies)) AND transactions <> '{}' AND state <> 'pending'
        FOR NO KEY UPDATE SKIP LOCKED));
    IF NOT is_prepared AND NOT EXISTS (
        SELECT FROM outbox WHERE (transaction_id = ANY (ids) OR body_hash = ANY (bodies)) AND transactions <> '{}'
    ) THEN
        BEGIN
            UPDATE outbox_settings SET erased_to = newest WHERE salt = (SELECT salt FROM outbox_settings FOR UPDATE SKIP LOCKED);
        EXCEPTION WHEN object_not_in_prerequisite_state THEN
        END;
    END IF;
END $$;
