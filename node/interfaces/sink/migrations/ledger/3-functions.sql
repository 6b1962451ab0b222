-- Bodies in standard SQL are bound to their tables here, so they need no search path, and the planner inlines them.

CREATE FUNCTION require_height(wanted bigint, reached bigint) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE AS $$
BEGIN
    IF wanted NOT BETWEEN 0 AND reached THEN
        RAISE invalid_parameter_value USING MESSAGE =
            format('the tables have no height %s: the sink has reached %s', wanted, reached);
    END IF;
    RETURN wanted;
END $$;

CREATE FUNCTION height_at(moment bigint) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN require_height(moment, coalesce((SELECT height FROM position), 0));

CREATE FUNCTION height_at(moment timestamptz) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN coalesce((SELECT height FROM blocks WHERE time <= moment ORDER BY time DESC LIMIT 1), 0);

CREATE FUNCTION height_at(moment date) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN height_at((moment + 1)::timestamptz - interval '1 microsecond');

-- PostgreSQL chooses this one for a literal in quotes.
CREATE FUNCTION height_at(moment text) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN CASE
    WHEN moment ~ '^[0-9]+$' THEN height_at(moment::bigint)
    WHEN moment !~ ':' AND moment::timestamptz = moment::date THEN height_at(moment::date)
    ELSE height_at(moment::timestamptz)
END;

CREATE FUNCTION outputs_at(moment bigint) RETURNS SETOF outputs STABLE PARALLEL SAFE
BEGIN ATOMIC
    SELECT o.* FROM outputs o
    WHERE o.height <= (SELECT height_at(moment)) AND NOT EXISTS (
        SELECT FROM spends s
        WHERE (s.transaction_id, s.output_index) = (o.transaction_id, o.output_index)
          AND s.height <= (SELECT height_at(moment)));
END;

CREATE FUNCTION balances_at(moment bigint) RETURNS SETOF balances STABLE PARALLEL SAFE
BEGIN ATOMIC
    SELECT owner, asset_id,
           coalesce(sum(amount) FILTER (WHERE role = 'own'), 0),
           coalesce(sum(amount) FILTER (WHERE role = 'joint'), 0),
           coalesce(sum(amount) FILTER (WHERE role = 'escrow_in'), 0),
           coalesce(sum(amount) FILTER (WHERE role = 'escrow_out'), 0)
    FROM output_owners o
    WHERE o.height <= (SELECT height_at(moment)) AND NOT EXISTS (
        SELECT FROM spends s
        WHERE (s.transaction_id, s.output_index) = (o.transaction_id, o.output_index)
          AND s.height <= (SELECT height_at(moment)))
    GROUP BY owner, asset_id;
END;

CREATE FUNCTION holders_at(moment bigint) RETURNS SETOF holders STABLE PARALLEL SAFE
BEGIN ATOMIC
    SELECT asset_id, owner, owners, signatures, escrow_receiver, sum(amount)
    FROM outputs_at(moment)
    WHERE asset_id IN (SELECT id FROM assets)
    GROUP BY asset_id, owner, owners, signatures, escrow_receiver;
END;

CREATE FUNCTION supply_at(moment bigint) RETURNS SETOF supply STABLE PARALLEL SAFE
BEGIN ATOMIC
    SELECT t.asset_id,
           sum(amount) FILTER (WHERE NOT retired),
           coalesce(sum(amount) FILTER (WHERE retired), 0),
           sum(CASE WHEN retired THEN -amount ELSE amount END)
    FROM transactions t JOIN outputs o ON o.transaction_id = t.id AND (t.kind <> 'retire' OR o.retired)
    WHERE t.kind IN ('create', 'issue', 'retire')
      AND t.height <= (SELECT height_at(moment)) AND t.asset_id IN (SELECT id FROM assets)
    GROUP BY t.asset_id;
END;

DO $$
DECLARE
    relation text;
    kind text;
BEGIN
    FOREACH relation IN ARRAY '{outputs, balances, holders, supply}'::text[] LOOP
        FOREACH kind IN ARRAY '{timestamptz, date, text}'::text[] LOOP
            EXECUTE format(
                'CREATE FUNCTION %1$s_at(moment %2$s) RETURNS SETOF %1$s STABLE PARALLEL SAFE '
                'BEGIN ATOMIC SELECT * FROM %1$s_at(height_at(moment)); END', relation, kind);
        END LOOP;
    END LOOP;
END $$;

-- No value makes these casts fail, and each result fits into an entry of a B-tree.

CREATE FUNCTION as_text(value jsonb) RETURNS text IMMUTABLE PARALLEL SAFE
RETURN CASE
    WHEN jsonb_typeof(value) IN ('object', 'array') THEN NULL
    WHEN octet_length(value #>> '{}') <= 500 THEN value #>> '{}'
END;

CREATE FUNCTION as_numeric(value jsonb) RETURNS numeric IMMUTABLE PARALLEL SAFE
RETURN CASE WHEN as_text(value) ~ '^[-+]?[0-9]+([.][0-9]+)?$' THEN as_text(value)::numeric END;

CREATE FUNCTION as_date(value jsonb) RETURNS date IMMUTABLE PARALLEL SAFE
RETURN (
    SELECT day
    FROM regexp_match(as_text(value), '^(?!0000)([0-9]{4})-(0[1-9]|1[0-2])-([0-9]{2})($|[T ])') AS part,
         LATERAL (SELECT make_date(part[1]::integer, part[2]::integer, 1) + part[3]::integer - 1 AS day) counted
    WHERE extract(day FROM day) = part[3]::integer);
