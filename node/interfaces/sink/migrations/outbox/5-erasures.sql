-- A time, because heights repeat after a restore of the chain.
ALTER TABLE outbox_settings ADD erased_to timestamptz NOT NULL DEFAULT '-infinity';
COMMENT ON COLUMN outbox_settings.erased_to IS 'The erasures up to this time have reached all entries.';

-- The sink calls it with each erasure, and must not wait for an application's locks. The resolver calls it until
-- the entries that were locked, pending or prepared have followed. The two may have different roles.
CREATE FUNCTION outbox_erase() RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = @schema@, pg_temp AS $$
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
        UPDATE outbox_settings SET erased_to = newest WHERE salt = (SELECT salt FROM outbox_settings FOR UPDATE SKIP LOCKED);
    END IF;
END $$;
COMMENT ON FUNCTION outbox_erase IS 'Internal: removes erased transactions from settled entries.';
