ALTER TABLE assets ADD home_chain text COLLATE "C", ADD home_id text COLLATE "C";

CREATE TABLE link_versions (
    transaction_id text COLLATE "C" PRIMARY KEY,
    chain_id       text COLLATE "C" NOT NULL,
    number         bigint NOT NULL,
    height         bigint NOT NULL,
    time           timestamptz NOT NULL,
    name           text NOT NULL,
    state          text NOT NULL,
    cap            bigint,
    is_shard       boolean NOT NULL
);

CREATE TABLE move_steps (
    move_id        text COLLATE "C" NOT NULL,
    step           text NOT NULL,
    height         bigint NOT NULL,
    time           timestamptz NOT NULL,
    transaction_id text COLLATE "C" NOT NULL,
    output_index   integer,
    other_chain    text COLLATE "C" NOT NULL,
    lock_id        text COLLATE "C" NOT NULL,
    asset_id       text COLLATE "C" NOT NULL,
    amount         bigint NOT NULL,
    receivers      text[] COLLATE "C" NOT NULL,
    deadline       timestamptz NOT NULL
);
CREATE INDEX move_steps_height ON move_steps (height);

CREATE TABLE deliveries (
    id         text COLLATE "C" NOT NULL,
    height     bigint NOT NULL,
    time       timestamptz NOT NULL,
    from_chain text COLLATE "C" NOT NULL,
    from_time  timestamptz NOT NULL,
    locks      integer NOT NULL
);
CREATE INDEX deliveries_height ON deliveries (height);
CREATE INDEX deliveries_from ON deliveries (from_chain, from_time);

CREATE TABLE carried_declarations (
    id           text COLLATE "C" NOT NULL,
    notice_index integer NOT NULL,
    height       bigint NOT NULL,
    time         timestamptz NOT NULL,
    from_chain   text COLLATE "C" NOT NULL,
    kind         text NOT NULL,
    data         jsonb NOT NULL,
    PRIMARY KEY (id, notice_index)
);

-- A closed link is final, whatever its number.
CREATE VIEW links AS SELECT DISTINCT ON (chain_id) * FROM link_versions ORDER BY chain_id, state = 'closed' DESC, number DESC;

CREATE VIEW moves AS
SELECT move_id AS id,
       CASE coalesce(ending.step, m.step)
           WHEN 'lock' THEN 'locked' WHEN 'settlement' THEN 'settled' WHEN 'refund' THEN 'refunded' ELSE 'arrived'
       END AS state,
       m.height, m.time, other_chain, lock_id, asset_id, amount, receivers, deadline,
       coalesce(ending.transaction_id, nullif(m.transaction_id, lock_id)) AS ended_by
FROM move_steps m
LEFT JOIN (SELECT move_id, step, transaction_id FROM move_steps WHERE step IN ('settlement', 'refund')) ending USING (move_id)
WHERE m.step IN ('lock', 'arrival');

CREATE OR REPLACE VIEW supply AS
SELECT a.id AS asset_id, circulating + retired + moved_out - moved_in AS issued, retired, circulating, moved_out, moved_in
FROM assets a,
     LATERAL (SELECT coalesce(sum(amount), 0) AS circulating FROM unspent WHERE asset_id = a.id) c,
     LATERAL (SELECT coalesce(sum(amount), 0) AS retired FROM outputs WHERE asset_id = a.id AND retired) r,
     LATERAL (SELECT coalesce(sum(CASE step WHEN 'lock' THEN amount WHEN 'refund' THEN -amount END), 0) AS moved_out,
                     coalesce(sum(amount) FILTER (WHERE step = 'arrival'), 0) AS moved_in
              FROM move_steps WHERE asset_id = a.id) m;

CREATE OR REPLACE FUNCTION supply_at(moment bigint) RETURNS SETOF supply STABLE PARALLEL SAFE
BEGIN ATOMIC
    SELECT asset_id,
           coalesce(sum(amount) FILTER (WHERE kind IN ('create', 'issue')), 0),
           coalesce(sum(amount) FILTER (WHERE kind = 'retire'), 0),
           sum(CASE WHEN kind IN ('retire', 'lock') THEN -amount ELSE amount END),
           coalesce(sum(CASE kind WHEN 'lock' THEN amount WHEN 'refund' THEN -amount END), 0),
           coalesce(sum(amount) FILTER (WHERE kind = 'arrival'), 0)
    FROM (
        SELECT t.asset_id, t.height, t.kind, amount
        FROM transactions t JOIN outputs o ON o.transaction_id = t.id AND (t.kind <> 'retire' OR o.retired)
        WHERE t.kind IN ('create', 'issue', 'retire')
        UNION ALL
        SELECT asset_id, height, step, amount FROM move_steps WHERE step <> 'settlement'
    ) changes
    WHERE height <= (SELECT height_at(moment)) AND asset_id IN (SELECT id FROM assets)
    GROUP BY asset_id;
END;

-- These functions were bound to the former columns.
DO $$ BEGIN EXECUTE (
    SELECT string_agg(format(
        'CREATE OR REPLACE FUNCTION supply_at(moment %s) RETURNS SETOF supply STABLE PARALLEL SAFE '
        'BEGIN ATOMIC SELECT * FROM supply_at(height_at(moment)); END', kind), ';')
    FROM unnest('{timestamptz, date, text}'::text[]) kind
); END $$;

CREATE OR REPLACE VIEW provenance AS
SELECT o.asset_id, t.height, t.index, t.time, o.transaction_id, o.output_index, t.kind, t.signers,
       o.owner, o.owners, o.amount, o.retired, s.spent_by, b.time AS spent_at, t.metadata, m.move_id, m.other_chain
FROM outputs o
JOIN transactions t ON t.id = o.transaction_id
LEFT JOIN move_steps m USING (transaction_id, output_index)
LEFT JOIN spends s USING (transaction_id, output_index)
LEFT JOIN blocks b ON b.height = s.height;

CREATE OR REPLACE VIEW classes AS
SELECT name, version, version = max(version) OVER (PARTITION BY name) AS is_current, id, height, time, signers,
       ARRAY(SELECT jsonb_array_elements_text(data->'administrators')) AS administrators,
       ARRAY(SELECT jsonb_array_elements_text(data->'issuers')) AS issuers,
       data @> '{"reissuable": true}' AS reissuable, data, from_chain
FROM (
    SELECT id, height, time, signers, data, NULL AS from_chain FROM declarations WHERE kind = 'class'
    UNION ALL
    SELECT id, height, time, NULL, data, from_chain FROM carried_declarations WHERE kind = 'class'
) versions, LATERAL (SELECT data->>'name' AS name, (data->>'version')::bigint AS version) named;
CREATE INDEX declarations_kind ON declarations (kind);

COMMENT ON TABLE assets IS 'The assets whose shares can be owned, and the vouchers from their first arrival on.';
COMMENT ON TABLE spends IS 'The outputs that are spent, retired, or locked for another ledger.';
COMMENT ON TABLE declarations IS 'Classes, policies, erasures, links, votes, admissions of observers, notices and deliveries.';
COMMENT ON TABLE link_versions IS 'Each version of each link to another ledger.';
COMMENT ON TABLE move_steps IS 'The steps of moves that this ledger has committed.';
COMMENT ON TABLE deliveries IS 'The declarations that prove notices of another ledger.';
COMMENT ON TABLE carried_declarations IS 'The versions of classes and the policies that came from the first shard.';
COMMENT ON VIEW links IS 'The links to other ledgers now.';
COMMENT ON VIEW moves IS 'The moves that were locked here, or have arrived here.';

-- A comment without relations is for the columns of its name in the new relations.
DO $$ BEGIN EXECUTE (
    WITH comments (relations, name, comment) AS (VALUES
        ('{}', 'id', 'The id of the delivery.'),
        ('{}', 'height', 'The height of its block.'),
        ('{}', 'time', 'The time of its block.'),
        ('{}', 'transaction_id', 'The id of its transaction.'),
        ('{}', 'chain_id', 'The id of the other ledger.'),
        ('{}', 'number', 'The version, from 1.'),
        ('{}', 'name', 'The name of the link.'),
        ('{}', 'state', 'open, frozen or closed.'),
        ('{}', 'cap', 'The most shares of an asset that may be away over this link, if limited; cut to the largest bigint.'),
        ('{}', 'is_shard', 'Whether both ledgers are shards of one federation.'),
        ('{}', 'move_id', 'The id of the move, which is the same on both ledgers.'),
        ('{}', 'step', 'lock, arrival, settlement or refund.'),
        ('{}', 'output_index', 'The output with the shares; NULL in a settlement.'),
        ('{}', 'other_chain', 'The ledger from which the shares have arrived, or for which they were locked.'),
        ('{}', 'lock_id', 'The transaction that has locked the shares, on the ledger that they leave.'),
        ('{}', 'asset_id', 'The id of the asset or the voucher on this ledger.'),
        ('{}', 'amount', 'The number of shares.'),
        ('{}', 'receivers', 'The public keys that get the shares at their arrival.'),
        ('{}', 'deadline', 'The time from which the shares cannot arrive.'),
        ('{}', 'ended_by', 'The arrival, the refund, or the delivery that has settled it.'),
        ('{}', 'from_chain', 'The ledger from which it came.'),
        ('{}', 'from_time', 'The time of the block of that ledger that has the notices.'),
        ('{}', 'locks', 'The number of locks that it proves.'),
        ('{}', 'notice_index', 'The place among the notices of the delivery, from 0.'),
        ('{}', 'kind', 'class or policy.'),
        ('{}', 'data', 'The asset.data of the declaration.'),
        ('{moves}', 'id', 'The id of the move, which is the same on both ledgers.'),
        ('{moves}', 'state', 'locked, then settled or refunded, if the shares leave this ledger; otherwise arrived.'),
        ('{assets}', 'id', 'The id of the asset, and of its CREATE. A voucher has no CREATE.'),
        ('{assets}', 'issuers', 'The public keys that have signed its CREATE; none for a voucher.'),
        ('{assets}', 'home_chain', 'For a voucher: the ledger that has created the asset, and has its data.'),
        ('{assets}', 'home_id', 'For a voucher: the id of the asset there.'),
        ('{classes}', 'from_chain', 'The shard that has declared it, if that is another. id is then a delivery, and signers is NULL.'),
        ('{declarations}', 'kind', 'The value of its term declares, such as class or delivery.'),
        ('{declarations}', 'data', 'The asset.data of its transaction; NULL for the binary kinds link_proof, notices and delivery.'),
        ('{provenance}', 'move_id', 'The move that has locked the output, or has made it by its arrival or refund.'),
        ('{provenance}', 'other_chain', 'The ledger at the other end of that move.'),
        ('{provenance, spends}', 'spent_by', 'The transaction that has spent, retired or locked the output, if any.'),
        ('{spends}', 'input_index', 'The place among the inputs of spent_by, from 0; NULL if retired or locked.'),
        ('{supply}', 'moved_out', 'The shares that were locked for other ledgers, less those that were refunded.'),
        ('{supply}', 'moved_in', 'The shares that have arrived from other ledgers.'),
        ('{transactions, provenance, movements}', 'kind',
         'What the transaction does: create, issue, transfer, retire, lock, arrival, refund, statement, election, vote, '
         'or a kind of declaration.'))
    SELECT string_agg(format('COMMENT ON COLUMN %s.%I IS %L', attrelid::regclass, attname, comment), ';'
                      ORDER BY relations <> '{}')
    FROM comments JOIN pg_attribute ON attname = name
    WHERE attrelid = ANY (coalesce(nullif(relations, '{}'),
        '{link_versions, move_steps, deliveries, carried_declarations, links, moves}')::regclass[])
); END $$;
