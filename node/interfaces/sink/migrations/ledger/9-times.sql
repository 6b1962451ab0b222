-- Steps 7 and 8 are in ../shared.

CREATE OR REPLACE FUNCTION height_at(moment date) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN height_at(day_start(moment + 1, NULL) - interval '1 microsecond');

-- Besides the grammar it takes PostgreSQL's words and times of day, its days without a zone if day and month cannot
-- be confused, and a day with its zone after a space.
CREATE OR REPLACE FUNCTION height_at(moment text) RETURNS bigint STABLE STRICT PARALLEL SAFE
RETURN CASE
    WHEN moment ~ '^[0-9]+$' THEN height_at(moment::bigint)
    WHEN moment ~* '^ *(yesterday|today|tomorrow) *$' THEN height_at(moment::date)
    WHEN moment ~* '[[]|^[-0-9]{10}[T ]([01][0-9]|2[0-3]):[-+:.,0-9Z]+$' THEN height_at(upper(time_range(moment)))
    WHEN moment ~* '^ *(now|epoch|-?infinity) *$|[T ][0-9]{1,2}:[0-9]{2}'
        -- PostgreSQL would guess the order of day and month, invert the sign of UTC+1, and choose among repeated hours.
        AND moment !~* '^ *[0-9]{1,2}[-/.][0-9]{1,2}[-/.]|(UTC|GMT)[-+]|^[-0-9]{10}[T ][0-9]{2}:[0-9:.]+ [a-z]+/'
        THEN height_at(moment::timestamptz)
    WHEN moment ~* '^ *([0-9]{4}([-/.][0-9]{1,2}){2}|([0-9]+[- ][a-z]+|[a-z]+[- ][0-9]+,?)[- ][0-9]+) *$' THEN height_at(moment::date)
    ELSE height_at(upper(time_range(regexp_replace(btrim(moment), ' (UTC|GMT|[-+][0-9:]+|[a-z]+/[^ ]+)$', E'[\\1]', 'i'))))
END;

DO $$
DECLARE
    it record;
BEGIN
    FOR it IN SELECT unnest('{bigint, timestamptz, date, text}'::text[]) AS kind LOOP
        EXECUTE format('COMMENT ON FUNCTION height_at(%s) IS %L', it.kind,
            'The last height in the tables at a moment: a height, a time, or the end of a day. Without a zone, that of the session counts.');
    END LOOP;
    -- The times that writers choose get the limit of src/sql/binary.rs.
    FOR it IN VALUES ('transactions', 'deadline'), ('outputs', 'escrow_until'), ('erasures', 'before'),
                     ('move_steps', 'deadline'), ('deliveries', 'from_time') LOOP
        BEGIN
            EXECUTE format('UPDATE %1$I SET %2$I = %3$L WHERE %2$I > %3$L', it.column1, it.column2, '9999-12-31 09:59:59.999+00');
        EXCEPTION WHEN object_not_in_prerequisite_state THEN
            -- The table is published, and a prepared transaction delays its replica identity. A repair cuts these times.
        END;
    END LOOP;
END $$;
