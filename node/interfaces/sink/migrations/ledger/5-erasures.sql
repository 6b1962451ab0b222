ALTER TABLE transactions
    ADD erasable boolean NOT NULL DEFAULT true,
    ADD erased   boolean NOT NULL DEFAULT false,
    ADD opened   boolean NOT NULL DEFAULT false;
UPDATE transactions SET erasable = false WHERE kind NOT IN ('create', 'issue', 'transfer', 'retire', 'statement');

ALTER TABLE refusals
    ADD erasable_as text COLLATE "C",
    ADD repeats     text COLLATE "C",
    ADD erased      boolean NOT NULL DEFAULT false,
    ADD claimed_asset text COLLATE "C";
UPDATE refusals SET erasable_as = coalesce(transaction_id, encode(sha256(original), 'hex'));
CREATE INDEX refusals_erasable_as ON refusals (erasable_as);
CREATE INDEX refusals_repeats ON refusals (repeats);

CREATE TABLE erasures (
    id      text COLLATE "C" PRIMARY KEY,
    height  bigint NOT NULL,
    time    timestamptz NOT NULL,
    ground  text NOT NULL,
    signers text[] COLLATE "C" NOT NULL,
    before  timestamptz
);
CREATE INDEX erasures_height ON erasures (height);

CREATE TABLE erasure_targets (
    transaction_id text COLLATE "C" NOT NULL,
    erasure_id     text COLLATE "C" NOT NULL,
    height         bigint NOT NULL,
    asset_id       text COLLATE "C" NOT NULL,
    PRIMARY KEY (transaction_id, erasure_id)
);
CREATE INDEX erasure_targets_height ON erasure_targets (height);

-- It has the rule of `Erasure::covers`, and leaves the rows that src/rows.rs makes of erased transactions.
-- No plan may read a whole table for each block, whatever the statistics say.
CREATE FUNCTION apply_erasures(after bigint) RETURNS void LANGUAGE plpgsql
SET search_path = @schema@, pg_temp SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off AS $$
DECLARE
    named text[];
    covered text[];
BEGIN
    named := ARRAY(
        SELECT transaction_id FROM erasure_targets WHERE height > after
        UNION ALL
        SELECT added.id FROM (
            SELECT id FROM transactions WHERE height > after
            UNION ALL SELECT unnest(ARRAY[erasable_as, repeats]) FROM refusals WHERE height > after
        ) added WHERE EXISTS (SELECT FROM erasure_targets WHERE transaction_id = added.id OFFSET 0));
    IF named = '{}' THEN
        RETURN;
    END IF;
    covered := ARRAY(
        SELECT t.id FROM transactions t WHERE t.id = ANY (named) AND t.erasable AND NOT t.erased AND EXISTS (
            SELECT FROM erasure_targets g JOIN erasures e ON e.id = g.erasure_id
            WHERE (g.transaction_id, g.asset_id) = (t.id, t.asset_id) AND (t.time < e.before) IS NOT FALSE OFFSET 0));
    UPDATE transactions SET erased = true, opened = false, lossy = false, original = NULL, metadata = nullif(
        jsonb_build_object('$cairn', (coalesce(metadata->'$cairn', '{}') - 'salt' - 'files') #- '{idempotency,request}'),
        '{"$cairn": {}}')
    WHERE id = ANY (covered);
    UPDATE assets SET data = NULL WHERE id = ANY (covered);
    UPDATE statements SET data = NULL WHERE id = ANY (covered);
    DELETE FROM files WHERE transaction_id = ANY (covered);
    UPDATE refusals SET erased = true, message = '', original = NULL
    WHERE NOT erased AND (erasable_as = ANY (named) OR repeats = ANY (named)) AND EXISTS (
        SELECT FROM erasure_targets g JOIN erasures e ON e.id = g.erasure_id
        WHERE g.transaction_id = ANY (ARRAY[erasable_as, repeats])
            AND (e.ground = 'election' OR g.asset_id = coalesce(claimed_asset, g.transaction_id)) OFFSET 0);
    IF to_regproc('outbox_erase') IS NOT NULL THEN
        PERFORM outbox_erase();
    END IF;
END $$;

COMMENT ON FUNCTION apply_erasures IS 'Internal: applies the erasures above a height to all rows, and all erasures to the rows above it.';
COMMENT ON COLUMN transactions.erasable IS 'Whether the rules allow an erasure of its data.';
COMMENT ON COLUMN transactions.erased IS 'Whether its data, metadata and files were erased. erasure_targets names the erasure.';
COMMENT ON COLUMN transactions.opened IS 'Whether its data or metadata has a sealed field in clear.';
COMMENT ON COLUMN refusals.erasable_as IS 'The id by which an erasure names it; NULL in blocks of protocol 1.';
COMMENT ON COLUMN refusals.repeats IS 'The committed transaction with the same body or idempotency key, whose erasure covers it too.';
COMMENT ON COLUMN refusals.erased IS 'Whether its bytes and message were erased.';
COMMENT ON COLUMN refusals.claimed_asset IS 'The asset that the bytes claim to transfer or to issue more of.';
COMMENT ON TABLE erasures IS 'The committed erasures.';
COMMENT ON COLUMN erasures.id IS 'The id of its transaction.';
COMMENT ON COLUMN erasures.height IS 'The height of its block.';
COMMENT ON COLUMN erasures.time IS 'The time of that block.';
COMMENT ON COLUMN erasures.ground IS 'issuer, owner, administrator, retention or election.';
COMMENT ON COLUMN erasures.signers IS 'The public keys that signed it.';
COMMENT ON COLUMN erasures.before IS 'For retention: it covers only earlier transactions.';
COMMENT ON TABLE erasure_targets IS 'The transactions that erasures name.';
COMMENT ON COLUMN erasure_targets.transaction_id IS 'The named transaction.';
COMMENT ON COLUMN erasure_targets.erasure_id IS 'The erasure.';
COMMENT ON COLUMN erasure_targets.height IS 'The height of the erasure.';
COMMENT ON COLUMN erasure_targets.asset_id IS 'The asset, to which a committed transaction must belong to be erased.';
