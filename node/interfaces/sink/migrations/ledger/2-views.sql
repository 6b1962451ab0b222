-- The outputs of elections, statements and declarations are no shares, and their `asset_id` is not in `assets`.

CREATE VIEW output_owners AS
SELECT * FROM (
    SELECT transaction_id, output_index, height, asset_id, amount, owner, text 'own' AS role, retired
    FROM outputs WHERE owner IS NOT NULL
    UNION ALL
    SELECT transaction_id, output_index, o.height, o.asset_id, o.amount, j.owner, j.role, o.retired
    FROM joint_owners j JOIN outputs o USING (transaction_id, output_index)
) owned
WHERE asset_id IN (SELECT id FROM assets);

CREATE VIEW balances AS
SELECT owner, asset_id,
       coalesce(sum(amount) FILTER (WHERE role = 'own'), 0) AS own,
       coalesce(sum(amount) FILTER (WHERE role = 'joint'), 0) AS joint,
       coalesce(sum(amount) FILTER (WHERE role = 'escrow_in'), 0) AS escrow_in,
       coalesce(sum(amount) FILTER (WHERE role = 'escrow_out'), 0) AS escrow_out
FROM (
    SELECT owner, asset_id, amount, text 'own' AS role FROM unspent WHERE owner IS NOT NULL
    UNION ALL
    SELECT j.owner, u.asset_id, u.amount, j.role
    FROM joint_owners j JOIN unspent u USING (transaction_id, output_index)
    WHERE u.owner IS NULL
) owned
WHERE asset_id IN (SELECT id FROM assets)
GROUP BY owner, asset_id;

CREATE VIEW holders AS
SELECT u.asset_id, u.owner, o.owners, o.signatures, o.escrow_receiver, sum(u.amount) AS amount
FROM unspent u JOIN outputs o USING (transaction_id, output_index)
WHERE u.asset_id IN (SELECT id FROM assets)
GROUP BY u.asset_id, u.owner, o.owners, o.signatures, o.escrow_receiver;

CREATE VIEW supply AS
SELECT a.id AS asset_id, circulating + retired AS issued, retired, circulating
FROM assets a,
     LATERAL (SELECT coalesce(sum(amount), 0) AS circulating FROM unspent WHERE asset_id = a.id) c,
     LATERAL (SELECT coalesce(sum(amount), 0) AS retired FROM outputs WHERE asset_id = a.id AND retired) r;

CREATE VIEW provenance AS
SELECT o.asset_id, t.height, t.index, t.time, o.transaction_id, o.output_index, t.kind, t.signers,
       o.owner, o.owners, o.amount, o.retired, s.spent_by, b.time AS spent_at, t.metadata
FROM outputs o
JOIN transactions t ON t.id = o.transaction_id
LEFT JOIN spends s USING (transaction_id, output_index)
LEFT JOIN blocks b ON b.height = s.height;

CREATE VIEW movements AS
SELECT net.owner, net.asset_id, t.height, t.index, t.time, net.transaction_id, t.kind,
       own, joint, escrow_in, escrow_out
FROM (
    SELECT owner, asset_id, transaction_id,
           coalesce(sum(amount) FILTER (WHERE role = 'own'), 0) AS own,
           coalesce(sum(amount) FILTER (WHERE role = 'joint'), 0) AS joint,
           coalesce(sum(amount) FILTER (WHERE role = 'escrow_in'), 0) AS escrow_in,
           coalesce(sum(amount) FILTER (WHERE role = 'escrow_out'), 0) AS escrow_out
    FROM (
        SELECT owner, asset_id, transaction_id, role, amount FROM output_owners
        UNION ALL
        SELECT owner, asset_id, spent_by, role, -amount
        FROM output_owners JOIN spends USING (transaction_id, output_index)
    ) changes
    GROUP BY owner, asset_id, transaction_id
) net
JOIN transactions t ON t.id = net.transaction_id
WHERE (own, joint, escrow_in, escrow_out) <> (0, 0, 0, 0);

CREATE VIEW escrows AS
SELECT transaction_id, output_index, o.height, o.asset_id, o.amount,
       j.owner AS sender, o.escrow_receiver AS receiver, o.escrow_until AS until, s.spent_by
FROM joint_owners j
JOIN outputs o USING (transaction_id, output_index)
LEFT JOIN spends s USING (transaction_id, output_index)
WHERE j.role = 'escrow_out';

CREATE VIEW current_statements AS
SELECT * FROM statements WHERE id IN (SELECT transaction_id FROM unspent);

CREATE VIEW classes AS
SELECT data->>'name' AS name,
       (data->>'version')::bigint AS version,
       data->'version' = first_value(data->'version')
           OVER (PARTITION BY data->>'name' ORDER BY data->'version' DESC) AS is_current,
       id, height, time, signers,
       ARRAY(SELECT jsonb_array_elements_text(data->'administrators')) AS administrators,
       ARRAY(SELECT jsonb_array_elements_text(data->'issuers')) AS issuers,
       data @> '{"reissuable": true}' AS reissuable,
       data
FROM declarations WHERE kind = 'class';

CREATE VIEW votes AS
SELECT e.id AS election_id, o.transaction_id, t.height, t.time, t.signers, o.amount AS power
FROM elections e
JOIN outputs o ON o.asset_id = e.id AND o.owner = e.ballot_key AND o.condition IS NULL
JOIN transactions t ON t.id = o.transaction_id AND t.kind = 'vote';

CREATE VIEW validators AS
SELECT name, member_key, consensus_key, power FROM validator_sets
WHERE from_height = (SELECT max(from_height) FROM validator_sets);
